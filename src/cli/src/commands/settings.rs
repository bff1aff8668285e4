//! `hourmark settings`: shows and changes how long hours and minutes are kept, and whether hours have quarters.

use crate::confirm::{Confirmation, amount, new_key, require_yes, tell_outcome, tell_pending_settings};
use clap::ArgGroup;
use hourmark_api::{ChangeableSettings, SettingsUpdate};
use hourmark_client::Method;
use hourmark_console::connection::Connection;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::output::{Format, Output, Table, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::domain::{Window, parse_bytes, parse_duration};
use std::io::IsTerminal as _;

/// What lower limits for minutes do.
const MINUTES_DELETED: &str = "permanently delete the minutes beyond the new limits (their events stay in the hours)";

/// Show or change retention and time resolution
///
/// Data is kept forever by default. With a retention period, an hour is erased when its end is older than that period,
/// and new events for the hour are rejected. If several prefixes match an app, the longest one wins.
///
/// Recent data is also stored by minute: by default for 8 days, in at most 2 GiB per node. The oldest minutes are deleted
/// when either limit is reached.
///
/// If a change would erase data or lowers a limit for minutes, the command prompts for confirmation.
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
  hourmark settings --window 15m

  # Keep minutes for 14 days, in at most 5 GiB per node
  hourmark settings --minute-retention 14d --minute-disk-max 5GiB")]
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
    /// How long minutes are kept: hours or days up to 31d, or off
    #[arg(long, value_name = "DURATION", conflicts_with = "change")]
    minute_retention: Option<String>,
    /// Disk space that minutes may use on each node, such as 500MiB or 2GiB. The newest two hours may exceed it
    #[arg(long, value_name = "SIZE", conflicts_with = "change")]
    minute_disk_max: Option<String>,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
}

/// Applies the requested changes, if any, and prints the settings.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let (client, confirmation) = (arguments.connection.client()?, &arguments.confirmation);
    let current: ChangeableSettings = client.ask("/v1/settings?minutes=true", confirmation.timeout).await?;
    let Some(settings) = arguments.changed(current.clone())? else {
        return show(&current, arguments.output.format());
    };
    let put = async |dry_run: bool| {
        let path = format!("/v1/settings?dry_run={dry_run}");
        client
            .change_once::<SettingsUpdate>(Method::Put, &path, &json(&settings), &new_key(), confirmation.timeout)
            .await
    };
    if !confirmation.yes && !confirmation.dry_run {
        let preview = put(true).await?;
        if preview.expired.events > 0 {
            confirmation.prompt(&amount(&preview.expired))?;
        }
        if keeps_fewer_minutes(&preview.settings, &current) {
            prompt_for_minutes()?;
        }
    }
    let change = put(confirmation.dry_run).await?;
    if confirmation.dry_run && keeps_fewer_minutes(&change.settings, &current) {
        tell(format_args!("would {MINUTES_DELETED}"));
    } else if change.expired.events > 0 || confirmation.dry_run {
        tell_outcome(&client, &change.expired, &amount(&change.expired)).await;
    } else {
        tell_pending_settings(&client, &change.expired.pending_nodes).await;
    }
    show(&change.settings, arguments.output.format())
}

impl Arguments {
    /// Applies the flags to the settings; `None` if no flag changes a setting.
    fn changed(&self, mut settings: ChangeableSettings) -> Result<Option<ChangeableSettings>, Failure> {
        let has_minutes = self.minute_retention.is_some() || self.minute_disk_max.is_some();
        if has_minutes && settings.minute_retention.is_none() {
            let advice = "run `hourmark status` to find them, and upgrade them";
            return Err(Failure::new(Exit::Failed, format!("some nodes are too old to store minutes: {advice}")));
        }
        match (self.retention.clone(), self.prefix.clone()) {
            (None, None) if self.window.is_none() && !has_minutes => return Ok(None),
            (None, None) => {
                let window =
                    self.window.as_deref().map(|name| if name == "1h" { Window::Hour } else { Window::Quarter });
                settings.window = window.or(settings.window);
                settings.minute_retention = self.minute_retention.clone().or(settings.minute_retention);
                settings.minute_disk_max = self.minute_disk_max.clone().or(settings.minute_disk_max);
            }
            (Some(retention), None) => settings.retention = retention,
            (Some(retention), Some(prefix)) => drop(settings.retention_by_prefix.insert(prefix, retention)),
            (None, Some(prefix)) => {
                let message =
                    format!("no retention rule for prefix {prefix:?}; run `hourmark settings` to list the rules");
                let unknown = || Failure::new(Exit::NotFound, message);
                settings.retention_by_prefix.remove(&prefix).ok_or_else(unknown)?;
            }
        }
        Ok(Some(settings))
    }
}

/// Compares two responses of a node. `off` is not a duration, so it is less than every retention.
fn keeps_fewer_minutes(new: &ChangeableSettings, old: &ChangeableSettings) -> bool {
    let retention = |settings: &ChangeableSettings| settings.minute_retention.as_deref().and_then(parse_duration);
    let bytes_max = |settings: &ChangeableSettings| settings.minute_disk_max.as_deref().and_then(parse_bytes);
    retention(old).is_some() && (retention(new) < retention(old) || bytes_max(new) < bytes_max(old))
}

fn prompt_for_minutes() -> Outcome {
    if !std::io::stdin().is_terminal() {
        return Err(Failure::new(Exit::Usage, format!("this would {MINUTES_DELETED}; add --yes to confirm")));
    }
    require_yes(&format!("This will {MINUTES_DELETED}. Continue?"))
}

fn show(settings: &ChangeableSettings, format: Format) -> Outcome {
    let mut table = Table::new(["prefix", "retention"]);
    table.rows.push(vec![if format == Format::Table { "(any)" } else { "" }.to_owned(), settings.retention.clone()]);
    table.rows.extend(settings.retention_by_prefix.iter().map(|(prefix, kept)| vec![prefix.clone(), kept.clone()]));
    let minutes = match (&settings.minute_retention, &settings.minute_disk_max) {
        (Some(retention), Some(size)) => format!("minute retention: {retention}\nminute disk max: {size}\n"),
        _ => String::new(),
    };
    output::print(&match format {
        Format::Table => format!("{}\nwindow: {}\n{minutes}", table.to_text(), settings.window.unwrap_or_default()),
        Format::Csv => table.to_csv(),
        Format::Json => json(settings),
    })
}
