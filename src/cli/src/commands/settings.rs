//! `hourmark settings`: shows and changes how long hours are kept, and whether they have quarters.

use crate::confirm::{Confirmation, new_key, tell_outcome};
use crate::connection::Connection;
use crate::failure::{Exit, Failure, Outcome};
use crate::output;
use crate::output::{Format, Output, Table, json};
use clap::ArgGroup;
use hourmark_api::{Settings, SettingsChange};
use hourmark_client::Method;
use hourmark_model::domain::Window;

/// Show or change how long hours are kept, and whether they have quarters
///
/// An hour is erased when it ended longer ago than the retention of its app, and events for it are refused from then on. Of several
/// prefixes that fit an app, the longest decides. A change that erases anything shows it first, and asks.
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("change"), after_help = "\
Examples:
  hourmark settings
  hourmark settings --retention 400d                     all apps
  hourmark settings --retention 7d --prefix staging-     except these
  hourmark settings --unset --prefix staging-
  hourmark settings --window 15m                         quarters of an hour from now on")]
pub struct Arguments {
    /// Keep hours for so long: hours or days like 36h or 90d, or forever
    #[arg(long, value_name = "DURATION", group = "change")]
    retention: Option<String>,
    /// Remove the retention of --prefix
    #[arg(long, group = "change", requires = "prefix")]
    unset: bool,
    /// Only for apps whose names begin so
    #[arg(long, requires = "change")]
    prefix: Option<String>,
    /// 15m: hours whose events all come from now on have quarters too, which take more room; 1h: they have none
    #[arg(long, value_parser = ["1h", "15m"], conflicts_with = "change")]
    window: Option<String>,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
}

/// Changes the settings if that is asked for, and prints them.
pub async fn run(arguments: &Arguments) -> Outcome {
    let (client, confirmation) = (arguments.connection.client()?, &arguments.confirmation);
    let mut settings: Settings = client.ask("/v1/settings", confirmation.timeout).await?;
    match (arguments.retention.clone(), arguments.prefix.clone()) {
        (None, None) if let Some(window) = &arguments.window => {
            settings.window = Some(if window == "1h" { Window::Hour } else { Window::Quarter });
        }
        (None, None) => return show(&settings, arguments.output.format()),
        (Some(retention), None) => settings.retention = retention,
        (Some(retention), Some(prefix)) => drop(settings.retention_by_prefix.insert(prefix, retention)),
        (None, Some(prefix)) => {
            let unknown = || Failure::new(Exit::NotFound, format!("the prefix {prefix:?} has no retention of its own"));
            settings.retention_by_prefix.remove(&prefix).ok_or_else(unknown)?;
        }
    }
    let put = async |dry_run: bool| {
        let path = format!("/v1/settings?dry_run={dry_run}");
        client
            .change_once::<SettingsChange>(Method::Put, &path, &json(&settings), &new_key(), confirmation.timeout)
            .await
    };
    if !confirmation.yes && !confirmation.dry_run {
        let expired = put(true).await?.expired;
        if expired.events > 0 {
            confirmation.prompt(&expired)?;
        }
    }
    let change = put(confirmation.dry_run).await?;
    if change.expired.events > 0 || confirmation.dry_run {
        tell_outcome(&change.expired);
    }
    show(&change.settings, arguments.output.format())
}

fn show(settings: &Settings, format: Format) -> Outcome {
    let mut table = Table::new(["prefix", "retention"]);
    table.rows.push(vec![if format == Format::Table { "(any)" } else { "" }.to_owned(), settings.retention.clone()]);
    table.rows.extend(settings.retention_by_prefix.iter().map(|(prefix, kept)| vec![prefix.clone(), kept.clone()]));
    output::print(&match format {
        Format::Table => format!("{}\nwindow: {}\n", table.to_text(), settings.window.unwrap_or_default()),
        Format::Csv => table.to_csv(),
        Format::Json => json(settings),
    })
}
