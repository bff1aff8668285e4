//! `hourmark apps`: lists the apps that have events.

use crate::cluster_view::NodeNames;
use crate::queries::client::{QueryClient, QueryFlags};
use crate::queries::flags::Selection;
use hourmark_console::failure::Outcome;
use hourmark_console::output;
use hourmark_console::output::screen::Screen;
use hourmark_console::output::table::{Column, NEEDED};
use hourmark_console::output::times::Clock;
use hourmark_console::output::{Format, Output, Table, json, table};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::zone::Zone;
use hourmark_query::response::AppResponse;
use std::collections::BTreeMap;
use std::num::NonZeroUsize;

/// List apps, with their hours, partition and leader
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  hourmark apps
  hourmark apps --contains pay
  hourmark apps --prefix shop- -o csv

Use `hourmark top` to rank apps, and `hourmark query APP` to show one app.")]
pub struct Arguments {
    /// Number of apps to show, in name order [default: all]
    #[arg(short = 'n', long, value_name = "NUMBER")]
    limit: Option<NonZeroUsize>,
    /// Time zone for the table: Europe/Paris or +05:30 [default: UTC]
    #[arg(long, visible_alias = "timezone", value_name = "ZONE", allow_hyphen_values = true)]
    tz: Option<Zone>,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    query_flags: QueryFlags,
}

/// Fetches and prints the apps.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let (client, selection) = (QueryClient::new(&arguments.query_flags)?, &arguments.selection);
    let limit = arguments.limit.map_or(usize::MAX, NonZeroUsize::get);
    let (mut apps, mut cursor) = (Vec::new(), None);
    let caveats = loop {
        let page = client.apps(selection.prefix.as_deref(), cursor).await?;
        apps.extend(page.apps.into_iter().filter(|app| selection.is_contained_in(&app.app_id)));
        cursor = page.next;
        if cursor.is_none() || apps.len() >= limit {
            break page.caveats;
        }
    };
    apps.truncate(limit);
    let clock = Clock::new(arguments.tz.clone());
    output::print(&match arguments.output.format() {
        Format::Json => json(&BTreeMap::from([("apps", &apps)])),
        Format::Csv => csv(&apps),
        Format::Table => table(&apps, &client.node_names().await, &clock, &Screen::of_stdout()),
    })?;
    caveats.notes(&clock).rest().for_each(tell);
    if apps.is_empty() && caveats.gaps.is_empty() && selection.prefix.is_none() && selection.contains.is_none() {
        tell(format_args!("The cluster has no events yet. To send a file:\n  {}", client.command("send FILE")));
    }
    Ok(())
}

fn csv(apps: &[AppResponse]) -> String {
    let mut table = Table::new(["app_id", "first_hour", "last_hour"]);
    table.rows.extend(apps.iter().map(|app| vec![app.app_id.clone(), app.first_hour.clone(), app.last_hour.clone()]));
    table.to_csv()
}

fn table(apps: &[AppResponse], names: &NodeNames, clock: &Clock, screen: &Screen) -> String {
    let columns = [
        Column::left("first hour", 1, apps.iter().map(|app| clock.minute(&app.first_hour))),
        Column::left(
            format!("last hour ({})", clock.zone()),
            NEEDED,
            apps.iter().map(|app| clock.minute(&app.last_hour)),
        ),
        Column::left("partition", 2, apps.iter().map(|app| app.partition.to_string())),
        Column::left("leader", 2, apps.iter().map(|app| app.leader.map(|id| names.name(id)).unwrap_or_default())),
    ];
    table::text(&Column::left("app", NEEDED, apps.iter().map(|app| app.app_id.clone())), &columns, screen)
}
