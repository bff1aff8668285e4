//! `hourmark settings`: shows and changes how long hours, minutes and instances are kept, and whether hours have quarters.

use crate::alert_targets::warn_of_split;
use crate::confirm::{Confirmation, amount, new_key, prompt_for, require_yes, tell_outcome, tell_pending_settings};
use crate::{environments, replication, tiers};
use clap::builder::{PossibleValuesParser, StringValueParser, TypedValueParser as _};
use clap::{Arg, ArgAction, ArgGroup, ArgMatches, Command};
use hourmark_client::Method;
use hourmark_cluster_settings::table::{
    ENVIRONMENTS, ERROR_MESSAGES, MINUTE_RETENTION, SECTIONS, SETTINGS, SEVERITY_BY_HARM, SPLIT_ENVIRONMENTS,
};
use hourmark_cluster_settings::{Document, Kind, Setting, SettingsChange, Unit, Value, Values};
use hourmark_console::connection::Connection;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::output::{Format, Output, Table, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::domain::Window;
use std::io::IsTerminal as _;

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
    #[command(flatten)]
    flags: Flags,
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

/// The flags that the table of settings generates.
#[derive(Debug, Default)]
struct Flags {
    values: Values,
    /// `--environment` edits single entries of its setting.
    rules: Vec<tiers::Rule>,
}

impl clap::Args for Flags {
    fn augment_args(command: Command) -> Command {
        command.args(SETTINGS.iter().map(|setting| flag(setting)))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Flags::augment_args(command)
    }
}

impl clap::FromArgMatches for Flags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Flags, clap::Error> {
        let mut flags = Flags::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        for setting in SETTINGS {
            if matches!(setting.kind, Kind::Environments) {
                self.rules.extend(matches.get_many(setting.name).into_iter().flatten().cloned());
            } else if let Some(value) = matches.get_one::<Value>(setting.name) {
                self.values.set(setting, value.clone());
            }
        }
        Ok(())
    }
}

fn flag(setting: &Setting) -> Arg {
    let flag = Arg::new(setting.name).long(setting.name.replace('_', "-")).help(setting.help).conflicts_with("change");
    match setting.kind {
        Kind::Amount { unit, .. } => {
            let value_name = match unit {
                Unit::Duration => "DURATION",
                Unit::Size => "SIZE",
            };
            flag.value_name(value_name).value_parser(StringValueParser::new().map(Value::Amount))
        }
        Kind::Switch { .. } => {
            flag.value_name("on|off").value_parser(|text: &str| environments::on_or_off(text).map(Value::Switch))
        }
        Kind::Window => {
            let window = |name: String| Value::Window(if name == "1h" { Window::Hour } else { Window::Quarter });
            flag.value_name("WINDOW").value_parser(PossibleValuesParser::new(["1h", "15m"]).map(window))
        }
        Kind::Environments => flag
            .long("environment")
            .value_name("NAME=production|staging|auto")
            .value_parser(tiers::parse_rule)
            .action(ArgAction::Append),
    }
}

/// Applies the requested changes, if any, and prints the settings.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let (client, confirmation) =
        (arguments.connection.client_with(arguments.confirmation.timeout)?, &arguments.confirmation);
    let sections = Vec::from_iter(SECTIONS.iter().map(|section| format!("{}=true", section.parameter)));
    let path = format!("/v1/settings?{}", sections.join("&"));
    let current: Document = client.ask(&path, confirmation.timeout.duration).await?;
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
    let Flags { values, rules } = &arguments.flags;
    let split = values.switch(&SPLIT_ENVIRONMENTS);
    let may_disconnect = match split {
        Some(is_split) if current.values.switch(&SPLIT_ENVIRONMENTS) != split => warn_of_split(&client, is_split).await,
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
        if let Some(loss) = preview.settings.values.loss_since(&current.values) {
            prompt_for(&loss)?;
        }
    }
    let change = put(confirmation.dry_run).await?;
    if confirmation.dry_run
        && let Some(loss) = change.settings.values.loss_since(&current.values)
    {
        tell(format_args!("would {loss}"));
    } else if change.expired.events > 0 || confirmation.dry_run {
        tell_outcome(&client, &change.expired, &amount(&change.expired)).await;
    } else {
        tell_pending_settings(&client, &change.expired.pending_nodes).await;
    }
    if values.is_off(&MINUTE_RETENTION) {
        tell("warning: without minutes, the cluster detects no incidents and sends no notifications about them");
    }
    if !rules.is_empty() && change.settings.values.switch(&SEVERITY_BY_HARM) == Some(false) {
        tell("warning: all environments page alike until you run `hourmark settings --severity-by-harm on`");
    }
    if values.switch(&ERROR_MESSAGES) == Some(false) {
        tell(
            "stored messages stay until they expire; to delete them now, pass --exemplar-disk-max off --event-retention off",
        );
    }
    show(&change.settings, arguments.output.format())?;
    let Some(is_split) = split else { return Ok(()) };
    tell(environments::explain(is_split));
    if confirmation.dry_run {
        return Ok(());
    }
    environments::update_sources(&client, is_split, confirmation.timeout.duration).await
}

impl Arguments {
    /// Applies the flags to the settings; `None` if no flag changes a setting.
    fn changed(&self, mut settings: Document) -> Result<Option<Document>, Failure> {
        let Flags { values, rules } = &self.flags;
        for (setting, value) in values.iter() {
            settings.values.set(setting, value.clone());
        }
        if !rules.is_empty() {
            let mut tiers = tiers::assigned(&settings.values);
            rules.iter().for_each(|rule| rule.apply(&mut tiers));
            settings.values.set(&ENVIRONMENTS, Value::Environments(tiers));
        }
        match (self.retention.clone(), self.prefix.clone()) {
            (None, None) if values.iter().next().is_none() && rules.is_empty() => return Ok(None),
            (None, None) => {}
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

fn show(settings: &Document, format: Format) -> Outcome {
    let mut table = Table::new(["prefix", "retention"]);
    table.rows.push(vec![if format == Format::Table { "(any)" } else { "" }.to_owned(), settings.retention.clone()]);
    table.rows.extend(settings.retention_by_prefix.iter().map(|(prefix, kept)| vec![prefix.clone(), kept.clone()]));
    output::print(&match format {
        Format::Table => format!("{}\n{}", table.to_text(), lines(&settings.values)),
        Format::Csv => table.to_csv(),
        Format::Json => json(settings),
    })
}

/// Returns a line for each setting, and for each environment.
fn lines(values: &Values) -> String {
    let line = |(setting, value): (&Setting, &Value)| {
        let label = setting.name.replace('_', " ");
        match value {
            Value::Amount(text) => format!("{label}: {text}\n"),
            Value::Switch(is_on) => format!("{label}: {}\n", if *is_on { "on" } else { "off" }),
            Value::Window(window) => format!("{label}: {window}\n"),
            Value::Environments(tiers) => {
                tiers.iter().map(|(name, tier)| format!("environment {name:?}: {tier}\n")).collect()
            }
        }
    };
    values.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args as _, FromArgMatches as _};

    fn parse(line: &str) -> Result<Arguments, clap::Error> {
        let matches = Arguments::augment_args(Command::new("settings")).try_get_matches_from(line.split(' '))?;
        Arguments::from_arg_matches(&matches)
    }

    #[test]
    fn flags_change_only_their_settings() {
        let current = r#"{"retention":"1d","retention_by_prefix":{},"minute_retention":"8d","calls":true,
            "environments":{"a":"staging","b":"staging"}}"#;
        let changed = |line| parse(line).unwrap().changed(serde_json::from_str(current).unwrap()).ok().unwrap();
        assert!(changed("settings").is_none());
        let line =
            "settings --window 15m --calls off --event-disk-max 1GiB --environment a=auto --environment c=production";
        assert_eq!(
            lines(&changed(line).unwrap().values),
            "window: 15m\nminute retention: 8d\ncalls: off\nevent disk max: 1GiB\n\
             environment \"b\": staging\nenvironment \"c\": production\n"
        );
        assert!(parse("settings --calls off --retention 1d").is_err());
    }
}
