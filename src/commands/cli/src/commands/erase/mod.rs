//! `hourmark erase`: permanently removes apps, some of their hours or losses, the name of a route, or values of a label.

mod file;

use crate::confirm::{Confirmation, amount, counted, new_key, tell_outcome, tell_pending};
use crate::environments::{is_split, on_or_off};
use clap::{Arg, ArgGroup};
use file::FileHours;
use hourmark_admin_api::{AppRange, EraseRequest, EraseResponse, ObjectiveList};
use hourmark_client::{Client, Error, Method, encode, join_tokens};
use hourmark_console::connection::Connection;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::output::{Format, Output, Table, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::domain::ErasedDetails;
use hourmark_model::zone::Zone;
use hourmark_query::response::AppsResponse;
use hourmark_send::Fields;
use jiff::Timestamp;
use jiff::civil::DateTime;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The list only gives a warning, so it must not delay an erasure for long.
const OBJECTIVES_TIMEOUT: Duration = Duration::from_secs(5);

/// How many apps are listed before the confirmation prompt.
const NAMED_MAX: usize = 20;

/// Permanently delete apps, time ranges, routes or label values
///
/// Shows how much data would be erased and prompts for confirmation. All matching events that were acknowledged before
/// the command are erased from every replica. Events sent afterwards are counted as usual.
///
/// Only whole UTC hours can be erased. The exit code is 3 if nothing matches.
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("apps").required(true), mut_args(hide_label_field), after_help = "\
Examples:
  # Erase a misspelled app
  hourmark erase chekout

  # Erase two hours of an app
  hourmark erase checkout --from 2026-11-22T20 --to 2026-11-22T22

  # Erase all apps of a customer, without a confirmation prompt
  hourmark erase --prefix acme- --yes

  # Erase events that a wrong clock placed in 1970
  hourmark erase --all --to 1971-01-01

  # Erase a route whose name has a secret
  hourmark erase checkout --route 'GET /reset/hunter2'

  # Erase one value of a label
  hourmark erase checkout --label tenant:acme

  # Clear the lost requests of an hour, after sending the corrected lines
  hourmark erase --losses checkout --from 2026-11-22T20 --to 2026-11-22T21

  # Undo an import
  hourmark erase --file events.ndjson")]
pub struct Arguments {
    /// Name of the app to erase
    #[arg(group = "apps")]
    app: Option<String>,
    /// Erase all apps with this name prefix
    #[arg(long, group = "apps")]
    prefix: Option<String>,
    /// Erase all apps
    #[arg(long, group = "apps")]
    all: bool,
    /// Undo an import: for each app, erase the hours in which this file has events. Use - for stdin
    #[arg(long, group = "apps", conflicts_with_all = ["from", "to"], value_hint = clap::ValueHint::FilePath)]
    file: Option<PathBuf>,
    /// Erase only the record of this app's lost requests, and keep its events. Can be repeated
    #[arg(long, value_name = "APP", group = "apps", conflicts_with_all = ["route", "erased_labels"])]
    losses: Vec<String>,
    /// Erase only the route with exactly this name. Its events move to (other), and the app's totals stay
    #[arg(long, conflicts_with = "file", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    route: Option<String>,
    /// Erase only this value of a label, or all values of the label NAME. Their events move to (other), and the app's totals stay
    #[arg(long = "label", value_name = "NAME[:VALUE]", conflicts_with = "route")]
    erased_labels: Vec<String>,
    /// With --file, erase the hours even if they contain more or fewer events than the file
    #[arg(long, conflicts_with_all = ["app", "prefix", "all", "losses"])]
    force: bool,
    /// With --file, the number of events that were accepted, if some were rejected because of their timestamps.
    /// `hourmark send` prints this number [default: all events in the file]
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["app", "prefix", "all", "losses", "force"])]
    events: Option<u64>,
    /// With --file, whether the cluster split environments during the import [default: its current setting]
    #[arg(long, value_name = "on|off", value_parser = on_or_off, conflicts_with_all = ["app", "prefix", "all", "losses"])]
    split_environments: Option<bool>,
    /// Start of the time range, inclusive: 2026-11-22, 2026-11-22T20 (both UTC, or in --timezone) or RFC 3339 [default: no limit]
    #[arg(long, value_name = "TIME")]
    from: Option<String>,
    /// End of the time range, exclusive [default: no limit]
    #[arg(long, value_name = "TIME")]
    to: Option<String>,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    fields: Fields,
}

/// One request for what is to go.
enum Request {
    Ranges(EraseRequest),
    /// The query string that selects apps by prefix.
    Apps(String),
}

/// Counts the events, prompts for confirmation, erases them, and prints how much was erased.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let (client, confirmation) =
        (arguments.connection.client_with(arguments.confirmation.timeout)?, &arguments.confirmation);
    arguments.check_labels()?;
    let (requests, file_events) = arguments.requests(&client).await?;
    let expected = arguments.events.or(file_events).filter(|_| !arguments.force);
    // Also with --yes, because only a dry run counts the details.
    let counted = send(&client, &requests, true, arguments).await;
    if confirmation.yes && !confirmation.dry_run && expected.is_none() && counted.as_ref().is_err_and(cannot_count) {
        tell(
            "The disk is too full for a dry run, so calls, exemplars and retained events are erased without being counted.",
        );
        return arguments.show(&client, &send(&client, &requests, false, arguments).await?).await;
    }
    let mut found = counted?;
    if let Some(events) = expected.filter(|events| ![0, *events].contains(&found.events)) {
        return Err(Failure::new(Exit::Failed, not_the_files(events, found.events)));
    }
    arguments.tell_objectives(&client).await;
    if confirmation.dry_run || !confirmation.yes || expected.is_some() {
        arguments.name_apps(&client).await?;
        if confirmation.dry_run || is_empty(&found) {
            found.dry_run = confirmation.dry_run;
            arguments.tell_periods(&client).await;
            return arguments.show(&client, &found).await;
        }
        confirmation.prompt(&arguments.what(&found))?;
    }
    let erased = EraseResponse { details: found.details, ..send(&client, &requests, false, arguments).await? };
    arguments.tell_periods(&client).await;
    arguments.show(&client, &erased).await?;
    if arguments.file.is_some() {
        tell("To import this file again, use `hourmark send` with --again.");
    }
    Ok(())
}

fn cannot_count(error: &Error) -> bool {
    matches!(error, Error::Refused(response) if response.code == "cannot_count")
}

fn is_empty(erasure: &EraseResponse) -> bool {
    erasure.events == 0
        && erasure.hours == 0
        && erasure.incidents.unwrap_or(0) == 0
        && erasure.details.is_none_or(|details| details.matches_nothing())
}

/// Frees the name `--label`, which [`Fields`] also has.
fn hide_label_field(flag: Arg) -> Arg {
    if flag.get_long() == Some("label") && flag.get_id().as_str() != "erased_labels" {
        flag.long("label-field").hide(true)
    } else {
        flag
    }
}

/// Converts a time without an offset from `zone` to UTC. The node validates all other values.
fn in_utc(time: &str, zone: Option<&Zone>) -> Result<String, Failure> {
    let local = time.parse::<DateTime>().ok().filter(|_| time.parse::<Timestamp>().is_err());
    let Some((local, zone)) = local.zip(zone) else { return Ok(time.to_owned()) };
    // Erasing cannot be undone, so a time that the clocks skip or repeat is not guessed.
    let utc = zone.rules.to_ambiguous_timestamp(local).unambiguous().map_err(|_| {
        Failure::new(Exit::Usage, format!("{time} is skipped or repeated in {zone}; give the time in UTC"))
    })?;
    Ok(utc.to_string())
}

fn not_the_files(file: u64, found: u64) -> String {
    format!(
        "nothing was erased: expected {file} events from the file, but the same apps and hours contain {found}\n\
         Pass the same flags as for the import, including --label.\n\
         If only some of the file's events were accepted, or some were erased earlier, pass the remaining number with \
         --events. Otherwise, the file was counted twice, or other clients sent events for these apps and hours. Their events cannot be separated from \
         the file's. To erase all {found} events, add --force."
    )
}

impl Arguments {
    /// With --file, accepts only the `NAME=FIELD` of an import, so that the flags of `send` can be repeated.
    fn check_labels(&self) -> Outcome {
        let is_field = |label: &String| label.split_once('=').is_some_and(|(name, _)| !name.contains(':'));
        let problem = match self.file {
            Some(_) if !self.erased_labels.iter().all(is_field) => {
                "--file erases whole hours; to erase a label, name its app"
            }
            None if self.erased_labels.len() > 1 => "erase one --label at a time",
            _ => return Ok(()),
        };
        Err(Failure::new(Exit::Usage, problem))
    }

    /// Returns the name and the value of the parameter that limits the erasure to a route or a label.
    fn series(&self) -> Option<(&'static str, &str)> {
        let label = self.erased_labels.first().filter(|_| self.file.is_none());
        self.route.as_deref().map(|route| ("route", route)).or(label.map(|label| ("label", label.as_str())))
    }

    /// The requests, and how many events the file has.
    async fn requests(&self, client: &Client) -> Result<(Vec<Request>, Option<u64>), Failure> {
        if let Some(path) = &self.file {
            let hours = self.hours_of(path, client).await?;
            return Ok((hours.requests().into_iter().map(Request::Ranges).collect(), Some(hours.events)));
        }
        let mut fields = self.fields.clone();
        let zone = fields.timezone.take();
        if !fields.flags().is_empty() {
            return Err(Failure::new(
                Exit::Usage,
                format!("{} can only be used with --file", fields.flags().trim_start()),
            ));
        }
        let from = self.from.as_deref().map(|time| in_utc(time, zone.as_ref())).transpose()?;
        let to = self.to.as_deref().map(|time| in_utc(time, zone.as_ref())).transpose()?;
        let range = |app: &String| AppRange { app_id: app.clone(), from: from.clone(), to: to.clone() };
        let ranges = Vec::from_iter(self.app.iter().chain(&self.losses).map(range));
        if !ranges.is_empty() {
            return Ok((vec![Request::Ranges(EraseRequest { ranges })], None));
        }
        let given = [("prefix", &self.prefix), ("from", &from), ("to", &to)].into_iter();
        let given: String =
            given.filter_map(|(name, value)| Some(format!("&{name}={}", encode(value.as_ref()?)))).collect();
        Ok((vec![Request::Apps(format!("all={}{given}", self.all))], None))
    }

    /// Returns the hours of a file, under the names that the cluster has given its apps.
    async fn hours_of(&self, path: &Path, client: &Client) -> Result<FileHours, Failure> {
        let mut fields = self.fields.clone();
        for label in &self.erased_labels {
            fields
                .add_label(label.parse().map_err(|why| Failure::new(Exit::Usage, format!("invalid --label: {why}")))?);
        }
        let (as_sent, split) = FileHours::read(path, &fields)?;
        let Some(split) = split else { return Ok(as_sent) };
        if let Some(is_split) = self.split_environments {
            return Ok(if is_split { split } else { as_sent });
        }
        let advice = "cannot read whether the cluster splits environments; add --split-environments on or off";
        let is_split = is_split(client, self.confirmation.timeout.duration).await.inspect_err(|_| tell(advice))?;
        let (hours, how, other) = if is_split { (split, "with", "off") } else { (as_sent, "without", "on") };
        tell(format_args!(
            "The apps are named {how} their environments. If that setting has changed since the import, add \
             --split-environments {other}."
        ));
        Ok(hours)
    }

    /// Says which apps go whole, because a prefix may fit more than was meant.
    async fn name_apps(&self, client: &Client) -> Outcome {
        if !(self.all || self.prefix.is_some()) || self.from.is_some() || self.to.is_some() || self.series().is_some() {
            return Ok(());
        }
        let path = format!("/v1/apps?limit={NAMED_MAX}&prefix={}", encode(self.prefix.as_deref().unwrap_or_default()));
        let page: AppsResponse = client.ask(&path, self.confirmation.timeout.duration).await?;
        let names = page.apps.iter().map(|app| app.app_id.as_str());
        names.chain(page.next.is_some().then_some("…")).for_each(|name| tell(format_args!("  {name}")));
        Ok(())
    }

    /// Warns of the objectives that have the name of the erased route. A cluster that cannot list them can still erase.
    async fn tell_objectives(&self, client: &Client) {
        let Some(route) = &self.route else { return };
        let list = client.ask::<ObjectiveList>("/v1/objectives", OBJECTIVES_TIMEOUT).await;
        let mut objectives = list.iter().flat_map(|list| &list.objectives);
        if objectives.any(|objective| objective.definition.route.as_deref() == Some(route.as_str())) {
            tell(
                "warning: an objective keeps the name of this route; find it with `hourmark slo list`, and remove it first",
            );
        }
    }

    /// Warns of the periods of histograms that have the name of a completely erased app.
    async fn tell_periods(&self, client: &Client) {
        let is_partial = self.from.is_some() || self.to.is_some() || self.route.is_some() || !self.losses.is_empty();
        if is_partial || self.file.is_some() || !self.erased_labels.is_empty() {
            return;
        }
        let is_erased = |apps: &str| match &self.app {
            Some(app) => app == apps,
            None => apps.starts_with(self.prefix.as_deref().unwrap_or_default()) && !apps.ends_with('*'),
        };
        let settings = client.ask::<serde_json::Value>("/v1/otlp/settings", OBJECTIVES_TIMEOUT).await;
        let periods = settings.iter().filter_map(|settings| settings["histograms"].as_array()).flatten();
        if let Some(app) = periods.filter_map(|period| period["apps"].as_str()).find(|apps| is_erased(apps)) {
            tell(format_args!(
                "warning: a switch to histograms keeps the name {app:?}; end it with `hourmark otlp histograms --off`, and erase \
                 the app with --yes once it has ended"
            ));
        }
    }

    fn what(&self, found: &EraseResponse) -> String {
        let details = found.details.unwrap_or_default();
        let others = [
            (found.incidents.unwrap_or(0), "incident"),
            (details.calls, "call"),
            (details.exemplars, "exemplar"),
            (details.retained_events, "retained event"),
            (details.quarantined_entries, "quarantined request"),
        ];
        let mut parts = Vec::from_iter((found.events > 0 || found.hours > 0).then(|| self.what_of_rollups(found)));
        parts.extend(others.into_iter().filter(|(count, _)| *count > 0).map(|(count, noun)| counted(count, noun)));
        parts.extend(details.incomplete.then(|| "any matching data that could not be counted".to_owned()));
        match parts.split_last() {
            Some((last, earlier @ [_, ..])) => format!("{}, and {last}", earlier.join(", ")),
            _ => parts.concat(),
        }
    }

    fn what_of_rollups(&self, found: &EraseResponse) -> String {
        match self.series() {
            Some(("label", name)) if !name.contains(':') => {
                format!("all values of the label {name:?}, moving {} to (other)", amount(found))
            }
            Some((kind, text)) => format!("the {kind} {text:?}, moving {} to (other)", amount(found)),
            None if found.events == 0 => {
                format!("the lost requests in {} of {}", counted(found.hours, "hour"), counted(found.apps, "app"))
            }
            None => amount(found),
        }
    }

    async fn show(&self, client: &Client, response: &EraseResponse) -> Outcome {
        let mut table = Table::new(["apps", "hours", "events"]);
        table.rows.push([response.apps, response.hours, response.events].map(|count| count.to_string()).into());
        match self.output.format() {
            Format::Json => output::print(&json(response))?,
            Format::Csv => output::print(&table.to_csv())?,
            Format::Table => {}
        }
        if is_empty(response) {
            tell_pending(client, response).await;
            // Without --yes, an erasure that matches nothing is not sent.
            if let Some(ErasedDetails { exemplars: count @ 1.., .. }) =
                response.details.filter(|_| self.confirmation.yes || response.dry_run)
            {
                let verb = if response.dry_run { "with --yes, this would still erase" } else { "erased" };
                tell(format_args!(
                    "{verb} {} of these apps and hours, because any error message may have the name",
                    counted(count, "exemplar")
                ));
            }
            let has_star = self.app.iter().chain(&self.prefix).any(|name| name.contains('*'));
            let hint = match self.series() {
                _ if has_star => "; * is not a wildcard, so use --prefix without it",
                Some(("label", _)) => "; --label needs the exact NAME or NAME:VALUE",
                Some(_) => {
                    "; --route needs the exact name, with the method, as `hourmark top --app APP --group-by route` shows it"
                }
                None => "",
            };
            let what = if self.losses.is_empty() { "events" } else { "lost requests" };
            return Err(Failure::new(Exit::NotFound, format!("no matching {what} to erase{hint}")));
        }
        tell_outcome(client, response, &self.what(response)).await;
        Ok(())
    }
}

/// Sends all requests, and adds up their responses.
async fn send(
    client: &Client,
    requests: &[Request],
    dry_run: bool,
    arguments: &Arguments,
) -> Result<EraseResponse, Error> {
    let limit = arguments.series().or((!arguments.losses.is_empty()).then_some(("losses", "true")));
    let limit = limit.map_or(String::new(), |(name, text)| format!("&{name}={}", encode(text)));
    let mut all = EraseResponse { dry_run, incidents: Some(0), ..EraseResponse::default() };
    for (number, request) in (1..).zip(requests) {
        if requests.len() > 1 {
            tell(format_args!("{} part {number} of {}", if dry_run { "counting" } else { "erasing" }, requests.len()));
        }
        let (method, path, body) = match request {
            Request::Ranges(ranges) => (Method::Post, format!("/v1/erase?dry_run={dry_run}"), json(ranges)),
            Request::Apps(query) => (Method::Delete, format!("/v1/apps?dry_run={dry_run}&{query}"), String::new()),
        };
        let response: EraseResponse = client
            .change_once(method, &(path + &limit), &body, &new_key(), arguments.confirmation.timeout.duration)
            .await?;
        *all.incidents.get_or_insert(0) += response.incidents.unwrap_or(0);
        if let Some(details) = response.details {
            *all.details.get_or_insert_default() += details;
        }
        all.apps += response.apps;
        all.hours += response.hours;
        all.events += response.events;
        all.token = join_tokens([all.token.as_str(), &response.token].into_iter());
        all.pending_nodes.extend(response.pending_nodes);
    }
    all.pending_nodes.sort_unstable();
    all.pending_nodes.dedup();
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        arguments: Arguments,
    }

    #[test]
    fn a_label_limits_an_erasure_unless_it_is_the_field_of_an_import() {
        let parse = |line: &str| Command::try_parse_from(line.split(' ')).unwrap().arguments;
        assert_eq!(parse("erase shop --label tenant:acme").series(), Some(("label", "tenant:acme")));
        let import = parse("erase --file f --label version=release --label instance=host");
        assert!(import.check_labels().is_ok() && import.series().is_none());
        for line in ["erase --file f --label tenant:a=", "erase --file f --label a", "erase shop --label a --label b"] {
            assert!(parse(line).check_labels().is_err(), "{line}");
        }
    }

    #[test]
    fn losses_are_erased_apart_from_anything_else() {
        let parse = |line: &str| Command::try_parse_from(line.split(' ')).map(|command| command.arguments.losses);
        assert_eq!(parse("erase --losses shop --losses=-cart").unwrap(), ["shop", "-cart"]);
        for other in ["cart", "--all", "--route a", "--label a", "--force"] {
            assert!(parse(&format!("erase --losses shop {other}")).is_err(), "{other}");
        }
    }

    #[test]
    fn a_local_time_is_converted_unless_it_is_ambiguous() {
        let paris: Zone = "Europe/Paris".parse().unwrap();
        for (time, utc) in [
            ("2026-11-22", "2026-11-21T23:00:00Z"),
            ("2026-07-01T20", "2026-07-01T18:00:00Z"),
            ("2026-07-01T20:00:00+09:00", "2026-07-01T20:00:00+09:00"),
            ("2026-07-01T20:00:00Z", "2026-07-01T20:00:00Z"),
        ] {
            assert_eq!(in_utc(time, Some(&paris)).unwrap(), utc);
            assert_eq!(in_utc(time, None).unwrap(), time);
        }
        for time in ["2026-10-25T02", "2026-03-29T02"] {
            assert_eq!(in_utc(time, Some(&paris)).unwrap_err().exit, Exit::Usage);
        }
    }
}
