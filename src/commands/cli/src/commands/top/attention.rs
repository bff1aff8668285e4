//! `hourmark top --attention`: shows the apps that have a problem, and the causes.

use crate::finding_view;
use crate::queries::client::QueryClient;
use crate::queries::flags::Parameters;
use hourmark_console::escape::escaped;
use hourmark_console::failure::unreadable;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::screen::Screen;
use hourmark_console::output::statistics::{Statistic, decimals};
use hourmark_console::output::table::{Cell, Color, Column, NEEDED};
use hourmark_console::output::times::Clock;
use hourmark_console::output::{self, Format, Table, json, table};
use hourmark_console::process::tell;
use hourmark_detect::{FindingView, Numbers};
use serde::Deserialize;
use serde_json::value::RawValue;

/// The response of `/v1/attention`.
#[derive(Deserialize)]
struct List {
    at: String,
    app_count: u64,
    flagged_count: u64,
    all_silent: bool,
    apps: Vec<Entry>,
    #[serde(default)]
    watching: Vec<FindingView>,
    unchecked: Option<Unchecked>,
    unavailable: Option<String>,
}

#[derive(Deserialize)]
struct Unchecked {
    partitions: Vec<u16>,
    detail: String,
}

#[derive(Deserialize)]
struct Entry {
    #[serde(flatten)]
    finding: FindingView,
    id: Option<String>,
}

/// Requests the list and prints it.
pub async fn run(client: &QueryClient<'_>, parameters: Parameters, format: Format, clock: &Clock) -> Outcome {
    let response: Box<RawValue> = client.get("attention", parameters).await?;
    let list: List = serde_json::from_str(response.get()).map_err(unreadable)?;
    if let Some(unchecked) = &list.unchecked {
        tell(format_args!("warning: {}", unchecked.detail));
    }
    if let Some(reason) = &list.unavailable {
        return Err(Failure::new(Exit::Failed, reason.as_str()));
    }
    output::print(&match format {
        Format::Json => json(&response),
        Format::Csv => csv(&list),
        Format::Table => text(&list, clock, &Screen::of_stdout()),
    })?;
    match list.unchecked {
        None => Ok(()),
        Some(Unchecked { partitions, .. }) if partitions.is_empty() => Ok(()),
        Some(_) => Err(Failure::new(Exit::Unavailable, "the list is incomplete; run `hourmark status`")),
    }
}

fn csv(list: &List) -> String {
    let mut table = Table::new(finding_view::CSV_HEADER);
    table.rows.extend(list.apps.iter().map(|entry| finding_view::csv_row(&entry.finding, entry.id.as_deref())));
    table.to_csv()
}

fn text(list: &List, clock: &Clock, screen: &Screen) -> String {
    let watching = list.watching.iter().map(|finding| screen.wrap(&format!("Watching: {}", escaped(&finding.summary))));
    problems_text(list, clock, screen) + &watching.collect::<String>()
}

fn problems_text(list: &List, clock: &Clock, screen: &Screen) -> String {
    let List { app_count, flagged_count, apps, .. } = list;
    let at = format!("{} {}", clock.minute(&list.at), clock.zone());
    let checked = if *app_count == 1 { "1 app".to_owned() } else { format!("{app_count} apps") };
    if *app_count == 0 {
        return screen.wrap(&format!("No apps to check at {at}: none has recent events."));
    }
    if apps.is_empty() && !list.watching.is_empty() {
        return screen.wrap(&format!("No problem is confirmed yet at {at} ({checked} checked)."));
    }
    if apps.is_empty() {
        return screen.wrap(&format!("Nothing needs attention at {at} ({checked} checked)."));
    }
    let verb = if *flagged_count == 1 { "needs" } else { "need" };
    let shown = if (apps.len() as u64) < *flagged_count { format!(", {} shown", apps.len()) } else { String::new() };
    let mut title = screen.wrap(&format!("{flagged_count} of {checked} {verb} attention at {at}{shown}"));
    if list.all_silent {
        title += &screen.wrap("No app is sending events. Check the senders and their connection to the cluster.");
    }
    let findings = || apps.iter().map(|entry| &entry.finding);
    let problems = findings().map(|finding| match finding.recovering_since {
        Some(_) => Cell::from("recovering".to_owned()),
        None => Cell { text: finding.problem.clone(), tone: Color::Bad },
    });
    let since = findings().map(|finding| {
        let start = clock.at(&finding.since);
        let time = start.strftime(if start.date() == clock.at(&list.at).date() { "%R" } else { "%F %R" }).to_string();
        if finding.began_earlier { format!("before {time}") } else { time }
    });
    let mut columns = vec![Column::left("problem", NEEDED, problems), Column::left("since", NEEDED, since)];
    let is_older_node = findings().all(|finding| finding.detail.is_empty());
    if is_older_node {
        columns.extend([
            Column::left("now", NEEDED, findings().map(|finding| describe(&finding.problem, Some(finding.current)))),
            Column::left("usual", NEEDED, findings().map(|finding| describe(&finding.problem, finding.usual))),
            Column::left("route", NEEDED, findings().map(finding_view::cause)),
        ]);
    } else {
        columns.push(Column::left("cause", NEEDED, findings().map(finding_view::cause)));
    }
    let names = Column::left("app", NEEDED, findings().map(|finding| finding.app_id.clone()));
    let details: Vec<_> = findings().map(|finding| finding.detail.as_str()).collect();
    title + &table::text_with_details(&names, &columns, &details, screen)
}

/// Formats the number that shows a problem, for a node that sends no `detail`.
fn describe(problem: &str, numbers: Option<Numbers>) -> String {
    let text = numbers.and_then(|numbers| match problem {
        "failing" => numbers.error_rate.map(|rate| format!("{} errors", Statistic::ErrorRate.text(rate, 0))),
        "slower" => numbers.p95_ms.map(|ms| format!("p95 {ms:.*} ms", decimals(std::iter::once(ms)))),
        _ => Some(format!("{} events", numbers.count)),
    });
    text.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn list(apps: &[Value]) -> List {
        let list = json!({"at": "2026-11-22T20:20:31Z", "app_count": 30, "flagged_count": apps.len(),
            "all_silent": false, "apps": apps});
        serde_json::from_value(list).unwrap()
    }

    #[test]
    fn the_table_shows_the_detail_and_the_cause() {
        let entry = |route: Value, cause: Value| {
            json!({"app_id": "a", "problem": "rejecting", "since": "2026-11-21T20:05:00Z", "began_earlier": false,
                "on_all_routes": route.is_null(), "route": route, "of_route": false, "current": {"count": 9}, "cause": cause,
                "detail": "40% 4xx", "id": "9f2c4e07b1d85a36", "summary": "=a"})
        };
        let flagged = list(&[
            entry(Value::Null, Value::Null),
            entry(json!("/pay"), json!({"label": "route", "value": "/pay"})),
            entry(json!("/pay"), json!({"label": "version", "value": "=2"})),
        ]);
        let table = text(&flagged, &Clock::new(None), &Screen::plain(100, false));
        for cause in ["all routes", "/pay", "version =2 on /pay"] {
            assert!(table.contains(&format!("rejecting  2026-11-21 20:05  {cause}\n  40% 4xx\n")), "{table}");
        }
        assert!(csv(&flagged).ends_with(",/pay,false,9,,,,,,version,'=2,9f2c4e07b1d85a36,'=a\n"));
    }

    #[test]
    fn a_waiting_state_is_neither_an_all_clear_nor_a_current_problem() {
        let entry = json!({"app_id": "a", "problem": "failing", "since": "2026-11-22T20:05:00Z", "began_earlier": false,
            "of_route": false, "current": {"count": 9}, "detail": "0% errors now", "summary": "a has been failing.",
            "recovering_since": "2026-11-22T20:18:00Z"});
        let show = |list: &List| text(list, &Clock::new(None), &Screen::plain(100, false));
        let watched = List { watching: vec![serde_json::from_value(entry.clone()).unwrap()], ..list(&[]) };
        assert_eq!(
            show(&watched),
            "No problem is confirmed yet at 2026-11-22 20:20 UTC (30 apps checked).\nWatching: a has been failing.\n"
        );
        let recovering = show(&list(&[entry]));
        assert!(recovering.contains("recovering") && !recovering.contains("failing"), "{recovering}");
    }

    #[test]
    fn a_problem_of_a_later_release_is_shown_by_its_name() {
        let entry = json!({"app_id": "a", "problem": "flapping", "since": "2026-11-22T20:05:00Z", "began_earlier": false,
            "of_route": false, "current": {"count": 9}});
        assert!(csv(&list(&[entry])).contains("\na,flapping,"));
    }

    #[test]
    fn the_table_shows_the_number_behind_each_problem() {
        let entry = |problem: &str| {
            json!({"app_id": "=a", "problem": problem, "since": "2026-11-22T20:05:00Z", "began_earlier": problem == "silent",
                "route": "/pay", "of_route": false, "current": {"count": 0, "error_rate": 0.6, "p95_ms": 631.0},
                "usual": {"count": 90, "error_rate": null, "p95_ms": 176.0}})
        };
        let show = |list: &List| text(list, &Clock::new(None), &Screen::plain(100, false));
        let flagged = list(&["failing", "silent", "slower"].map(entry));
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(
            show(&flagged).lines().map(words).collect::<Vec<_>>(),
            [
                "3 of 30 apps need attention at 2026-11-22 20:20 UTC",
                "app problem since now usual route",
                "=a failing 20:05 60.00% errors /pay",
                "=a silent before 20:05 0 events 90 events /pay",
                "=a slower 20:05 p95 631 ms p95 176 ms /pay",
            ]
        );
        assert!(
            csv(&flagged).contains("\n'=a,failing,2026-11-22T20:05:00Z,false,/pay,false,0,0.6,631.0,90,,176.0,,,,\n")
        );
        assert_eq!(show(&list(&[])), "Nothing needs attention at 2026-11-22 20:20 UTC (30 apps checked).\n");
    }
}
