//! `hourmark settings`: shows and changes how long hours, minutes and instances are kept, and whether hours have quarters.

use crate::alert_targets::warn_of_split;
use crate::confirm::{Confirmation, amount, new_key, prompt_for, require_yes, tell_outcome, tell_pending_settings};
use crate::{environments, replication, tiers};
use clap::ArgGroup;
use hourmark_admin_api::{Settings, SettingsChange, parse_retention};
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

/// What lower limits for retained events do.
const EVENTS_DELETED: &str = "permanently delete the retained events beyond the new limits (their statistics stay)";
/// What a lower retention for instances does.
const INSTANCES_MERGED: &str = "permanently merge the instances beyond the new retention into (other)";

/// Show or change retention, time resolution and replication
///
/// Data is kept forever by default. With a retention period, an hour is erased when its end is older than that period,
/// and new events for the hour are rejected. If several prefixes match an app, the longest one wins.
///
/// Recent data is also stored by minute: by default for 8 days, in at most 2 GiB per node. The oldest minutes are deleted
/// when either limit is reached.
///
/// If a change would erase data or lowers a limit for minutes, instances, exemplars or events, the command prompts for confirmation.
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
  hourmark settings --minute-retention 14d --minute-disk-max 5GiB

  # Keep single events for a day, for `hourmark events`
  hourmark settings --event-retention 24h

  # Page for the environment pr-eu1, although its name suggests a preview
  hourmark settings --environment pr-eu1=production")]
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
    /// How long the values of the label instance are kept before they are merged into (other): hours or days, or forever.
    /// A new cluster keeps them for 90d
    #[arg(long, value_name = "DURATION", conflicts_with = "change")]
    instance_retention: Option<String>,
    /// Count new events with the label environment for the app ENVIRONMENT/APP. Key scopes, quotas, the limit of apps and
    /// retention apply to that name
    #[arg(long, value_name = "on|off", value_parser = environments::on_or_off, conflicts_with = "change")]
    split_environments: Option<bool>,
    /// Store the error messages of new events, for exemplars. This is on in a new cluster, and off in an upgraded one
    #[arg(long, value_name = "on|off", value_parser = environments::on_or_off, conflicts_with = "change")]
    error_messages: Option<bool>,
    /// Disk space that exemplars may use on each node, such as 1GiB, or off to delete them all. The newest hour may exceed it
    #[arg(long, value_name = "SIZE", conflicts_with = "change")]
    exemplar_disk_max: Option<String>,
    /// Store the outgoing calls of apps. This is on in a new cluster, and off in an upgraded one
    #[arg(long, value_name = "on|off", value_parser = environments::on_or_off, conflicts_with = "change")]
    calls: Option<bool>,
    /// How long new events are kept whole, for `hourmark events`: a duration up to 31d, or off to delete them all. A new cluster keeps none
    #[arg(long, value_name = "DURATION", conflicts_with = "change")]
    event_retention: Option<String>,
    /// Disk space that these events may use on each node, such as 4GiB
    #[arg(long, value_name = "SIZE", conflicts_with = "change")]
    event_disk_max: Option<String>,
    /// Make new incidents critical by the harm that they do, instead of by their kind. This is on in a new cluster, and off in an upgraded one
    #[arg(long, value_name = "on|off", value_parser = environments::on_or_off, conflicts_with = "change")]
    severity_by_harm: Option<bool>,
    /// Set whether the incidents of an environment can page (production) or not (staging). With auto, its name decides. Repeat for several
    #[arg(long, value_name = "NAME=production|staging|auto", value_parser = tiers::parse_rule, conflicts_with = "change")]
    environment: Vec<tiers::Rule>,
    /// Number of nodes that keep a copy of each partition. The command waits for the copies. A lower number needs a confirmation, and all
    /// nodes that have copies must be running
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=i64::from(cluster::REPLICATION_FACTOR_MAX)))]
    replication_factor: Option<u8>,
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
    let (client, confirmation) =
        (arguments.connection.client_with(arguments.confirmation.timeout)?, &arguments.confirmation);
    let current: Settings = client
        .ask(
            "/v1/settings?minutes=true&labels=true&exemplars=true&incidents=true&environments=true",
            confirmation.timeout.duration,
        )
        .await?;
    let settings = match (arguments.changed(current.clone())?, arguments.replication_factor) {
        (None, None) => return show(&current, arguments.output.format()),
        (None, Some(factor)) => {
            return replication::change(&client, factor, confirmation, arguments.output.format()).await;
        }
        (Some(_), Some(_)) => {
            return Err(Failure::new(Exit::Usage, "change --replication-factor in a command of its own"));
        }
        (Some(settings), None) => settings,
    };
    let put = async |dry_run: bool| {
        let path = format!("/v1/settings?dry_run={dry_run}");
        client
            .change_once::<SettingsChange>(
                Method::Put,
                &path,
                &json(&settings),
                &new_key(),
                confirmation.timeout.duration,
            )
            .await
    };
    let may_disconnect = match arguments.split_environments {
        Some(is_split) if current.split_environments != Some(is_split) => warn_of_split(&client, is_split).await,
        _ => false,
    };
    if !confirmation.yes && !confirmation.dry_run {
        // Scripts have always made this change without `--yes`.
        if may_disconnect && std::io::stdin().is_terminal() {
            require_yes("Change the app names anyway?")?;
        }
        let preview = put(true).await?;
        if preview.expired.events > 0 {
            confirmation.prompt(&amount(&preview.expired))?;
        }
        if let Some(loss) = loss_of_detail(&preview.settings, &current) {
            prompt_for(&loss)?;
        }
    }
    let change = put(confirmation.dry_run).await?;
    if confirmation.dry_run
        && let Some(loss) = loss_of_detail(&change.settings, &current)
    {
        tell(format_args!("would {loss}"));
    } else if change.expired.events > 0 || confirmation.dry_run {
        tell_outcome(&client, &change.expired, &amount(&change.expired)).await;
    } else {
        tell_pending_settings(&client, &change.expired.pending_nodes).await;
    }
    if arguments.minute_retention.as_deref() == Some("off") {
        tell("warning: without minutes, the cluster detects no incidents and sends no notifications about them");
    }
    if !arguments.environment.is_empty() && change.settings.severity_by_harm == Some(false) {
        tell("warning: all environments page alike until you run `hourmark settings --severity-by-harm on`");
    }
    if arguments.error_messages == Some(false) {
        tell(
            "stored messages stay until they expire; to delete them now, pass --exemplar-disk-max off --event-retention off",
        );
    }
    show(&change.settings, arguments.output.format())?;
    let Some(is_split) = arguments.split_environments else { return Ok(()) };
    tell(environments::explain(is_split));
    if confirmation.dry_run {
        return Ok(());
    }
    environments::update_sources(&client, is_split, confirmation.timeout.duration).await
}

impl Arguments {
    /// Applies the flags to the settings; `None` if no flag changes a setting.
    fn changed(&self, mut settings: Settings) -> Result<Option<Settings>, Failure> {
        let has_minutes = self.minute_retention.is_some() || self.minute_disk_max.is_some();
        let has_labels = self.instance_retention.is_some() || self.split_environments.is_some();
        if !self.environment.is_empty() {
            let current = settings.environments.get_or_insert_default();
            self.environment.iter().for_each(|rule| rule.apply(current));
        }
        let has_exemplars = self.error_messages.is_some() || self.exemplar_disk_max.is_some();
        let has_events = self.event_retention.is_some() || self.event_disk_max.is_some();
        match (self.retention.clone(), self.prefix.clone()) {
            (None, None)
                if self.window.is_none()
                    && self.calls.is_none()
                    && self.severity_by_harm.is_none()
                    && self.environment.is_empty()
                    && !has_minutes
                    && !has_labels
                    && !has_exemplars
                    && !has_events =>
            {
                return Ok(None);
            }
            (None, None) => {
                let window =
                    self.window.as_deref().map(|name| if name == "1h" { Window::Hour } else { Window::Quarter });
                settings.window = window.or(settings.window);
                settings.minute_retention = self.minute_retention.clone().or(settings.minute_retention);
                settings.minute_disk_max = self.minute_disk_max.clone().or(settings.minute_disk_max);
                settings.instance_retention = self.instance_retention.clone().or(settings.instance_retention);
                settings.split_environments = self.split_environments.or(settings.split_environments);
                settings.event_retention = self.event_retention.clone().or(settings.event_retention);
                settings.event_disk_max = self.event_disk_max.clone().or(settings.event_disk_max);
                settings.calls = self.calls.or(settings.calls);
                settings.severity_by_harm = self.severity_by_harm.or(settings.severity_by_harm);
                settings.error_messages = self.error_messages.or(settings.error_messages);
                settings.exemplar_disk_max = self.exemplar_disk_max.clone().or(settings.exemplar_disk_max);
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

/// Says what a change deletes besides events; `None` if nothing.
fn loss_of_detail(new: &Settings, old: &Settings) -> Option<String> {
    let instance_hours = |settings: &Settings| {
        settings.instance_retention.as_deref().and_then(|text| parse_retention(text).ok()).flatten().unwrap_or(u32::MAX)
    };
    let minutes = keeps_less(new, old, |all| (&all.minute_retention, &all.minute_disk_max)).then_some(MINUTES_DELETED);
    let events = keeps_less(new, old, |all| (&all.event_retention, &all.event_disk_max)).then_some(EVENTS_DELETED);
    let instances = (instance_hours(new) < instance_hours(old)).then_some(INSTANCES_MERGED);
    let exemplar_bytes = |settings: &Settings| settings.exemplar_disk_max.as_deref().and_then(parse_bytes);
    let exemplars =
        (exemplar_bytes(new) < exemplar_bytes(old)).then_some("permanently delete the exemplars beyond the new limit");
    let losses: Vec<&str> = minutes.into_iter().chain(instances).chain(exemplars).chain(events).collect();
    (!losses.is_empty()).then(|| losses.join(", and "))
}

/// Selects a retention and its disk space among the settings.
type Limits = fn(&Settings) -> (&Option<String>, &Option<String>);

/// Compares two responses of a node. `off` is not a duration, so it is less than every retention.
fn keeps_less(new: &Settings, old: &Settings, limits: Limits) -> bool {
    let retention = |settings| limits(settings).0.as_deref().and_then(parse_duration);
    let bytes_max = |settings| limits(settings).1.as_deref().and_then(parse_bytes);
    retention(old).is_some() && (retention(new) < retention(old) || bytes_max(new) < bytes_max(old))
}

fn show(settings: &Settings, format: Format) -> Outcome {
    let mut table = Table::new(["prefix", "retention"]);
    table.rows.push(vec![if format == Format::Table { "(any)" } else { "" }.to_owned(), settings.retention.clone()]);
    table.rows.extend(settings.retention_by_prefix.iter().map(|(prefix, kept)| vec![prefix.clone(), kept.clone()]));
    let minutes = match (&settings.minute_retention, &settings.minute_disk_max) {
        (Some(retention), Some(size)) => format!("minute retention: {retention}\nminute disk max: {size}\n"),
        _ => String::new(),
    };
    let events = match (&settings.event_retention, &settings.event_disk_max) {
        (Some(retention), Some(size)) => format!("event retention: {retention}\nevent disk max: {size}\n"),
        _ => String::new(),
    };
    let split = if settings.split_environments == Some(true) { "on" } else { "off" };
    let labels = settings
        .instance_retention
        .as_ref()
        .map_or(String::new(), |kept| format!("instance retention: {kept}\nsplit environments: {split}\n"));
    let calls = settings.calls.map_or("", |is_on| if is_on { "calls: on\n" } else { "calls: off\n" });
    let harm = settings
        .severity_by_harm
        .map_or("", |is_on| if is_on { "severity by harm: on\n" } else { "severity by harm: off\n" });
    let tiers: String =
        settings.environments.iter().flatten().map(|(name, tier)| format!("environment {name:?}: {tier}\n")).collect();
    let messages = if settings.error_messages == Some(true) { "on" } else { "off" };
    let exemplars = settings
        .exemplar_disk_max
        .as_ref()
        .map_or(String::new(), |size| format!("error messages: {messages}\nexemplar disk max: {size}\n"));
    output::print(&match format {
        Format::Table => {
            format!(
                "{}\nwindow: {}\n{minutes}{labels}{exemplars}{calls}{events}{harm}{tiers}",
                table.to_text(),
                settings.window.unwrap_or_default()
            )
        }
        Format::Csv => table.to_csv(),
        Format::Json => json(settings),
    })
}
