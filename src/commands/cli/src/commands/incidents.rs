//! `hourmark incidents`: lists the open and past incidents, and acknowledges or closes them.

use crate::finding_view;
use crate::queries::client::{failure, with_query};
use crate::queries::flags::{Range, Selection};
use hourmark_attention::IncidentList;
use hourmark_client::Method;
use hourmark_console::connection::{Connection, DEFAULT_TIMEOUT};
use hourmark_console::escape::escaped_lines;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::screen::Screen;
use hourmark_console::output::table::{Cell, Color, Column, NEEDED};
use hourmark_console::output::times::Clock;
use hourmark_console::output::{self, Format, Output, Table, json, table};
use hourmark_console::process::{quoted, tell};
use hourmark_console::runtime::block_on;
use hourmark_detect::{Ending, FindingView, IncidentId, IncidentView};

/// The usual width of the ID, the problem, the severity, the start and the state, with their gaps.
const OTHER_COLUMNS_WIDTH: usize = 68;
const APP_WIDTH_MIN: usize = 12;

/// List open and past incidents with their causes
///
/// The cluster opens an incident when an app has a problem, and closes it when the app has recovered. The list has the incidents
/// that overlap the time range, newest first. The default range is the last 7 days.
#[derive(Debug, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    mut_arg("last", |flag| flag.help("Time range ending now: 30m, 24h, 7d, 2w")),
    mut_arg("to", |flag| flag.help("End of the range, exclusive")),
    after_help = "\
Examples:
  # The open incidents
  hourmark incidents --open
  # Yesterday's incidents of one app
  hourmark incidents --app checkout --from yesterday --to today
  # Take the open incidents of an app
  hourmark incidents ack checkout
  # Close an incident, because the change is intended
  hourmark incidents close 9f2c4e07b1d85a36

The exit code is 0 whether or not there are incidents."
)]
pub struct Arguments {
    #[command(subcommand)]
    action: Option<Action>,
    /// List only open incidents
    #[arg(long)]
    open: bool,
    /// Number of incidents to show, up to 1000
    #[arg(short = 'n', long, value_name = "NUMBER", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    range: Range,
    #[command(flatten)]
    selection: Selection,
    /// Select only this app
    #[arg(long, value_name = "APP", conflicts_with_all = ["prefix", "contains"])]
    app: Option<String>,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Describe one incident, and why it has its severity
    Show(Choice),
    /// Say that you are working on an incident, and stop its reminders. Needs a key that can respond
    #[command(visible_alias = "ack")]
    Acknowledge(Choice),
    /// Close an incident although the app has not recovered. Needs a key that can respond
    Close(Target),
}

#[derive(Debug, clap::Args)]
struct Target {
    /// ID of the incident
    #[arg(value_parser = incident_id)]
    id: IncidentId,

    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, clap::Args)]
struct Choice {
    /// ID of the incident. For open incidents, the start of the ID or the name of their app is enough
    #[arg(value_name = "ID|APP")]
    id: String,

    #[command(flatten)]
    connection: Connection,
}

/// Lists the incidents, or runs the subcommand.
pub fn run(arguments: &Arguments) -> Outcome {
    arguments.range.tell_if_empty();
    match &arguments.action {
        None => block_on(list(arguments)),
        Some(Action::Show(choice)) => block_on(show(choice)),
        Some(Action::Acknowledge(choice)) => block_on(async {
            for id in choice.ids().await? {
                act(&id, &choice.connection, "acknowledge").await?;
            }
            Ok(())
        }),
        Some(Action::Close(Target { id, connection })) => block_on(act(&id.to_string(), connection, "close")),
    }
}

async fn list(arguments: &Arguments) -> Outcome {
    let own = vec![
        ("app_id", arguments.app.clone()),
        ("open", arguments.open.then(|| "true".to_owned())),
        ("limit", Some(arguments.limit.to_string())),
    ];
    let path =
        with_query("/v1/incidents", [own, arguments.selection.parameters(), arguments.range.parameters(None)].concat());
    let list: IncidentList = arguments.connection.client()?.ask(&path, DEFAULT_TIMEOUT).await.map_err(failure)?;
    output::print(&match arguments.output.format() {
        Format::Table if list.incidents.is_empty() && !list.caveats.gaps.is_empty() => {
            "No incidents are visible, but the list may be incomplete.\n".to_owned()
        }
        Format::Table => text(&list.incidents, &arguments.range.clock(), &Screen::of_stdout()),
        Format::Csv => csv(&list.incidents),
        Format::Json => json(&list),
    })?;
    list.caveats.notes(&arguments.range.clock()).rest().for_each(tell);
    if list.truncated {
        tell("note: there are more incidents; raise --limit, or choose a shorter range");
    }
    Ok(())
}

impl Choice {
    /// Returns the IDs of the incidents that it names.
    async fn ids(&self) -> Result<Vec<String>, Failure> {
        let word = &self.id;
        if IncidentId::parse(word).is_some() {
            return Ok(vec![word.clone()]);
        }
        let open: IncidentList =
            self.connection.client()?.ask("/v1/incidents?open=true&limit=1000", DEFAULT_TIMEOUT).await?;
        let ids = |fits: &dyn Fn(&&IncidentView) -> bool| -> Vec<String> {
            open.incidents.iter().filter(fits).map(|incident| incident.id.clone()).collect()
        };
        let of_app = ids(&|incident| incident.finding.app_id == *word);
        let by_start = ids(&|incident| !word.is_empty() && incident.id.starts_with(word));
        match by_start.len() {
            _ if !of_app.is_empty() => Ok(of_app),
            0 => Err(Failure::new(
                Exit::NotFound,
                format!("no open incident has the app or the ID {word:?}; see `hourmark incidents`"),
            )),
            1 => Ok(by_start),
            _ => Err(Failure::new(Exit::Usage, format!("several IDs begin with {word}: {}", by_start.join(", ")))),
        }
    }
}

async fn show(choice: &Choice) -> Outcome {
    for id in choice.ids().await? {
        let incident: IncidentView =
            choice.connection.client()?.ask(&format!("/v1/incidents/{id}"), DEFAULT_TIMEOUT).await?;
        let taken =
            incident.acknowledged.map(|taken| format!(" It is acknowledged{}.", taken.by_whom())).unwrap_or_default();
        let muted = if incident.muted { " It is muted; `hourmark notify list` shows the mutes." } else { "" };
        output::print(&escaped_lines(&format!(
            "{id}: {}\n{}{taken}{muted}\n",
            incident.finding.summary, incident.severity_reason
        )))?;
    }
    Ok(())
}

async fn act(id: &str, connection: &Connection, action: &str) -> Outcome {
    let path = format!("/v1/incidents/{id}/{action}");
    let incident: IncidentView = connection.client()?.change(Method::Post, &path, DEFAULT_TIMEOUT).await?;
    let taken = incident.acknowledged.filter(|_| incident.until.is_none());
    let state = taken.map_or("closed".to_owned(), |taken| format!("acknowledged{}", taken.by_whom()));
    tell(format_args!("incident {id} is {state}: {}", incident.finding.summary));
    if incident.ending == Some(Ending::Dismissed) && incident.notice.is_none() {
        tell(format_args!(
            "it can page again if it returns; to prevent that, run: {}",
            mute_command(&incident.finding)
        ));
    }
    Ok(())
}

/// Returns the command that mutes only this problem of this route.
fn mute_command(finding: &FindingView) -> String {
    let route = finding.route.as_ref().map(|route| format!(" --route={}", quoted(route))).unwrap_or_default();
    let separator = if finding.app_id.starts_with('-') { "-- " } else { "" };
    format!("hourmark notify mute --problem {}{route} {separator}{}", quoted(&finding.problem), quoted(&finding.app_id))
}

fn text(incidents: &[IncidentView], clock: &Clock, screen: &Screen) -> String {
    if incidents.is_empty() {
        return "No incidents found.\n".to_owned();
    }
    let findings = || incidents.iter().map(|incident| &incident.finding);
    let since = findings().map(|finding| {
        let time = clock.minute(&finding.since);
        if finding.began_earlier { format!("before {time}") } else { time }
    });
    let state = incidents.iter().map(|incident| match (&incident.until, incident.ending) {
        (Some(until), Some(ending)) => {
            let is_same_day = clock.at(until).date() == clock.at(&incident.finding.since).date();
            let time = if is_same_day { clock.at(until).strftime("%R").to_string() } else { clock.minute(until) };
            Cell::from(format!("{} {time}", if ending == Ending::Recovered { "ended" } else { ending_name(ending) }))
        }
        _ => {
            let taken = incident.acknowledged.as_ref().map(|taken| format!(", acknowledged{}", taken.by_whom()));
            let taken = taken.unwrap_or_default() + if incident.muted { ", muted" } else { "" };
            match incident.finding.recovering_since {
                Some(_) => Cell::from(format!("recovering{taken}")),
                None => Cell { text: format!("open{taken}"), tone: Color::Bad },
            }
        }
    });
    // One long name must not push the other columns of every incident into the second line.
    let app_width_max = screen.width.saturating_sub(OTHER_COLUMNS_WIDTH).max(APP_WIDTH_MIN);
    let columns = vec![
        Column::left("app", NEEDED, findings().map(|finding| screen.clip(&finding.app_id, app_width_max))),
        Column::left(
            "problem",
            NEEDED,
            incidents.iter().map(|incident| incident.notice.as_ref().unwrap_or(&incident.finding.problem).clone()),
        ),
        Column::left("severity", NEEDED, incidents.iter().map(|incident| incident.severity.clone())),
        Column::left(format!("since ({})", clock.zone()), NEEDED, since),
        Column::left("state", NEEDED, state),
        Column::left("cause", NEEDED, findings().map(cause_beside_detail)),
    ];
    let ids = Column::left("id", NEEDED, incidents.iter().map(|incident| incident.id.clone()));
    let details: Vec<_> = findings().map(|finding| finding.detail.as_str()).collect();
    table::text_with_details(&ids, &columns, &details, screen)
}

/// Returns the cause, unless the detail begins with it, as in "cart-2 fails 59% of its requests".
fn cause_beside_detail(finding: &FindingView) -> String {
    let is_named = finding.cause.as_ref().is_some_and(|cause| finding.detail.starts_with(&format!("{} ", cause.value)));
    if is_named { String::new() } else { finding_view::cause(finding) }
}

fn csv(incidents: &[IncidentView]) -> String {
    let mut table = Table::new(finding_view::CSV_HEADER);
    table.header.extend(["until", "ending"].map(str::to_owned));
    for incident in incidents {
        let mut row = finding_view::csv_row(&incident.finding, Some(&incident.id));
        row.push(incident.until.clone().unwrap_or_default());
        row.push(incident.ending.map_or("", ending_name).to_owned());
        table.rows.push(row);
    }
    table.to_csv()
}

fn ending_name(ending: Ending) -> &'static str {
    match ending {
        Ending::Recovered => "recovered",
        Ending::Withdrawn => "withdrawn",
        Ending::Dismissed => "dismissed",
        Ending::Expired => "expired",
        Ending::Superseded => "superseded",
    }
}

fn incident_id(text: &str) -> Result<IncidentId, &'static str> {
    IncidentId::parse(text).ok_or("expected 16 hexadecimal digits, as shown by `hourmark incidents`")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_names_in_a_suggested_mute_stay_text() {
        let finding = json!({"app_id": "-a $b", "problem": "rejecting", "since": "2026-11-22T20:05:00Z", "began_earlier": false,
            "route": "GET /it's", "of_route": true, "current": {"count": 9}});
        assert_eq!(
            mute_command(&serde_json::from_value(finding).unwrap()),
            r"hourmark notify mute --problem rejecting --route='GET /it'\''s' -- '-a $b'"
        );
    }

    #[test]
    fn an_incident_has_two_lines_at_80_columns_and_no_width_drops_its_message_or_cause() {
        let detail = "cart-2 fails 59% of its requests (mostly 503), the other instances none";
        let open = json!({
            "id": "9f2c4e07b1d85a36", "app_id": "storefront", "problem": "failing", "since": "2026-11-22T20:05:00Z",
            "began_earlier": false, "of_route": false, "current": {"count": 9}, "detail": detail, "severity": "critical",
            "cause": {"label": "instance", "value": "cart-2"},
        });
        let mut closed = open.clone();
        closed["until"] = json!("2026-11-22T20:30:00Z");
        closed["ending"] = json!("recovered");
        closed["app_id"] = json!("payments-gateway-europe-west1-production-canary");
        closed["detail"] = json!("p95 871 ms, usually 156 ms");
        closed["cause"] = json!({"label": "version", "value": "1.31.1"});
        let incidents: Vec<IncidentView> = serde_json::from_value(json!([open, closed])).unwrap();
        for width in 40..140 {
            let table = text(&incidents, &Clock::new(None), &Screen::plain(width, false));
            let words = table.split_whitespace().collect::<Vec<_>>().join(" ");
            let parts = [detail, "p95 871 ms, usually 156 ms", "version 1.31.1", "ended 20:30"];
            assert!(parts.iter().all(|part| words.contains(part)), "{table}");
            assert!(table.lines().all(|line| line.len() <= width), "{table}");
            assert!(width < 80 || table.lines().count() == 5, "{table}");
        }
    }

    #[test]
    fn a_closed_incident_shows_its_end_in_the_time_zone_and_its_app_as_text() {
        let incidents = json!([{
            "id": "9f2c4e07b1d85a36", "app_id": "=a\u{202e}", "problem": "quieter", "since": "2026-11-22T20:05:00Z",
            "began_earlier": false, "of_route": false, "current": {"count": 9}, "on_all_routes": true, "detail": "few",
            "until": "2026-11-22T20:30:00Z", "ending": "dismissed", "severity": "warning",
        }]);
        let incidents: Vec<IncidentView> = serde_json::from_value(incidents).unwrap();
        let table = text(&incidents, &Clock::new("+01:00".parse().ok()), &Screen::plain(140, false));
        assert_eq!(
            table.lines().skip(1).collect::<Vec<_>>(),
            [
                r"9f2c4e07b1d85a36  =a\u{202e}  quieter  warning   2026-11-22 21:05  dismissed 21:30  all routes",
                "  few"
            ]
        );
        let csv = csv(&incidents);
        assert!(csv.contains(",until,ending\n'=a") && csv.ends_with(",2026-11-22T20:30:00Z,dismissed\n"), "{csv}");
    }
}
