//! `hourmark top --attention`: shows the apps that have a problem, and the causes.

use crate::finding_view;
use crate::queries::client::QueryClient;
use crate::queries::flags::Parameters;
use hourmark_attention::{AttentionApp, AttentionResponse};
use hourmark_console::escape::escaped;
use hourmark_console::failure::unreadable;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::screen::Screen;
use hourmark_console::output::table::{Cell, Color, Column, NEEDED};
use hourmark_console::output::times::Clock;
use hourmark_console::output::{self, Format, Table, json, table};
use hourmark_console::process::tell;
use serde_json::value::RawValue;

/// Requests the list and prints it.
pub async fn run(client: &QueryClient<'_>, parameters: Parameters, format: Format, clock: &Clock) -> Outcome {
    let response: Box<RawValue> = client.get("attention", parameters).await?;
    let list: AttentionResponse = serde_json::from_str(response.get()).map_err(unreadable)?;
    if let Some(unchecked) = &list.unchecked {
        tell(format_args!("warning: {}", unchecked.detail));
    }
    if list.unavailable.is_none() || !list.others.is_empty() {
        output::print(&match format {
            Format::Json => json(&response),
            Format::Csv => csv(&list),
            Format::Table => text(&list, clock, &Screen::of_stdout()),
        })?;
        list.caveats.notes(clock).rest().for_each(tell);
    }
    if format == Format::Csv && !list.others.is_empty() {
        tell(
            "note: CSV has only the worst problem of each app; run `hourmark incidents --open` for all open incidents",
        );
    }
    match (list.unavailable, list.unchecked) {
        (Some(reason), _) => Err(Failure::new(Exit::Failed, reason.as_str())),
        (None, Some(unchecked)) if !unchecked.partitions.is_empty() => {
            Err(Failure::new(Exit::Unavailable, "the list is incomplete; run `hourmark status`"))
        }
        (None, _) => Ok(()),
    }
}

fn csv(list: &AttentionResponse) -> String {
    let mut table = Table::new(finding_view::CSV_HEADER);
    table.rows.extend(list.apps.iter().map(|entry| finding_view::csv_row(&entry.finding, entry.id.as_deref())));
    table.to_csv()
}

fn text(list: &AttentionResponse, clock: &Clock, screen: &Screen) -> String {
    let mut text = screen.wrap(&title(list, clock));
    if list.all_silent {
        text += &screen.wrap("No app is sending events. Check the senders and their connection to the cluster.");
    }
    let problems = list.problems();
    if !problems.is_empty() {
        text += &problem_table(&problems, &list.at, clock, screen);
    }
    text.extend(list.watching.iter().map(|finding| screen.wrap(&format!("Watching: {}", escaped(&finding.summary)))));
    text
}

fn title(list: &AttentionResponse, clock: &Clock) -> String {
    let AttentionResponse { app_count, flagged_count, apps, .. } = list;
    let at = format!("{} {}", clock.minute(&list.at), clock.zone());
    let checked = if *app_count == 1 { "1 app".to_owned() } else { format!("{app_count} apps") };
    if !apps.is_empty() {
        let verb = if *flagged_count == 1 { "needs" } else { "need" };
        let shown =
            if (apps.len() as u64) < *flagged_count { format!(", {} shown", apps.len()) } else { String::new() };
        format!("{flagged_count} of {checked} {verb} attention at {at}{shown}")
    } else if !list.others.is_empty() {
        format!("Open incidents at {at} ({checked} checked)")
    } else if *app_count == 0 {
        format!("No apps to check at {at}: none has recent events.")
    } else if !list.watching.is_empty() {
        format!("No problem is confirmed yet at {at} ({checked} checked).")
    } else if list.unchecked.is_some() {
        format!("No problem was found at {at}, but not all apps could be checked ({checked} checked).")
    } else {
        format!("Nothing needs attention at {at} ({checked} checked).")
    }
}

fn problem_table(entries: &[&AttentionApp], at: &str, clock: &Clock, screen: &Screen) -> String {
    let findings = || entries.iter().map(|entry| &entry.finding);
    let problems = entries.iter().map(|entry| match entry.finding.recovering_since {
        Some(_) => Cell::from("recovering".to_owned()),
        None => Cell { text: entry.notice.as_ref().unwrap_or(&entry.finding.problem).clone(), tone: Color::Bad },
    });
    let severities = entries.iter().map(|entry| entry.severity.as_deref().unwrap_or("-").to_owned());
    let since = findings().map(|finding| {
        let start = clock.at(&finding.since);
        let time = start.strftime(if start.date() == clock.at(at).date() { "%R" } else { "%F %R" }).to_string();
        if finding.began_earlier { format!("before {time}") } else { time }
    });
    let columns = [
        Column::left("problem", NEEDED, problems),
        Column::left("severity", NEEDED, severities),
        Column::left("since", NEEDED, since),
        Column::left("cause", NEEDED, findings().map(finding_view::cause)),
    ];
    let names = Column::left("app", NEEDED, findings().map(|finding| finding.app_id.clone()));
    let details: Vec<_> = findings().map(|finding| finding.detail.as_str()).collect();
    table::text_with_details(&names, &columns, &details, screen)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn list(apps: &[Value]) -> AttentionResponse {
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
            assert!(table.contains(&format!("rejecting  -         2026-11-21 20:05  {cause}\n  40% 4xx\n")), "{table}");
        }
        assert!(csv(&flagged).ends_with(",/pay,false,9,,,,,,version,'=2,9f2c4e07b1d85a36,'=a\n"));
    }

    #[test]
    fn a_waiting_state_is_neither_an_all_clear_nor_a_current_problem() {
        let entry = json!({"app_id": "a", "problem": "failing", "since": "2026-11-22T20:05:00Z", "began_earlier": false,
            "of_route": false, "current": {"count": 9}, "detail": "0% errors now", "summary": "a has been failing.",
            "recovering_since": "2026-11-22T20:18:00Z"});
        let show = |list: &AttentionResponse| text(list, &Clock::new(None), &Screen::plain(100, false));
        let watched = AttentionResponse { watching: vec![serde_json::from_value(entry.clone()).unwrap()], ..list(&[]) };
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
    fn every_open_incident_has_a_row_and_the_critical_ones_come_first() {
        let entry = |app: &str, problem: &str, route: &str, severity: &str| {
            json!({"app_id": app, "problem": problem, "since": "2026-11-22T20:05:00Z", "began_earlier": problem == "silent",
                "route": route, "of_route": false, "current": {"count": 0, "error_rate": 0.6, "p95_ms": 631.0},
                "usual": {"count": 90, "error_rate": null, "p95_ms": 176.0}, "severity": severity})
        };
        let show = |list: &AttentionResponse| text(list, &Clock::new(None), &Screen::plain(100, false));
        let mut flagged = list(&[entry("=a", "failing", "/me", "critical"), entry("b", "slower", "/pay", "warning")]);
        flagged.others = serde_json::from_value(json!([entry("=a", "silent", "/avatar", "critical")])).unwrap();
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(
            show(&flagged).lines().map(words).filter(|line| !line.is_empty()).collect::<Vec<_>>(),
            [
                "2 of 30 apps need attention at 2026-11-22 20:20 UTC",
                "app problem severity since cause",
                "=a failing critical 20:05 /me",
                "=a silent critical before 20:05 /avatar",
                "b slower warning 20:05 /pay",
            ]
        );
        assert!(
            csv(&flagged).contains("\n'=a,failing,2026-11-22T20:05:00Z,false,/me,false,0,0.6,631.0,90,,176.0,,,,\n")
        );
        assert!(show(&AttentionResponse { others: flagged.others, ..list(&[]) }).starts_with("Open incidents at"));
        assert_eq!(show(&list(&[])), "Nothing needs attention at 2026-11-22 20:20 UTC (30 apps checked).\n");
    }
}
