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

/// Show or change retention and time resolution
///
/// Data is kept forever by default. With a retention period, an hour is erased when its end is older than that period,
/// and new events for the hour are rejected. If several prefixes match an app, the longest one wins.
///
/// If a change would erase data, the command shows how much and prompts for confirmation.
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("change"), after_help = "\
Examples:
  # Show the current settings
  hourmark settings

  # Keep all apps for 400 days, but staging apps for only 7 days
  hourmark settings --retention 400d
  hourmark settings --retention 7d --prefix staging-

  # Remove the rule for staging apps
  hourmark settings --unset --prefix staging-

  # Store new data at 15-minute resolution
  hourmark settings --window 15m")]
pub struct Arguments {
    /// Retention period in hours or days, such as 36h or 90d, or forever
    #[arg(long, value_name = "DURATION", group = "change")]
    retention: Option<String>,
    /// Remove the retention rule for --prefix
    #[arg(long, group = "change", requires = "prefix")]
    unset: bool,
    /// Apply the change only to apps with this name prefix
    #[arg(long, requires = "change")]
    prefix: Option<String>,
    /// Time resolution for new data. 15m stores 15-minute windows in addition to hours, and uses more disk space. Hours
    /// that already have events do not gain 15-minute windows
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
            let message = format!("no retention rule for prefix {prefix:?}; run `hourmark settings` to list the rules");
            let unknown = || Failure::new(Exit::NotFound, message);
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
        tell_outcome(&client, &change.expired).await;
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
