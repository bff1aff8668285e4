//! `hourmark top --attention`: shows the apps that are failing, silent, or slower than usual.

use crate::queries::client::QueryClient;
use crate::queries::flags::Parameters;
use hourmark_console::failure::unreadable;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::screen::Screen;
use hourmark_console::output::statistics::{Statistic, decimals};
use hourmark_console::output::table::{Cell, Color, Column, NEEDED};
use hourmark_console::output::times::Clock;
use hourmark_console::output::{self, Format, Table, json, table};
use hourmark_table::csv::escape_formula;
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
    unavailable: Option<String>,
}

#[derive(Deserialize)]
struct Entry {
    app_id: String,
    problem: String,
    since: String,
    began_earlier: bool,
    route: Option<String>,
    of_route: bool,
    current: Numbers,
    usual: Option<Numbers>,
}

#[derive(Clone, Copy, Deserialize)]
struct Numbers {
    count: u64,
    error_rate: Option<f64>,
    p95_ms: Option<f64>,
}

/// Requests the list and prints it.
pub async fn run(client: &QueryClient<'_>, parameters: Parameters, format: Format, clock: &Clock) -> Outcome {
    let response: Box<RawValue> = client.get("attention", parameters).await?;
    let list: List = serde_json::from_str(response.get()).map_err(unreadable)?;
    if let Some(reason) = &list.unavailable {
        return Err(Failure::new(Exit::Failed, reason.as_str()));
    }
    output::print(&match format {
        Format::Json => json(&response),
        Format::Csv => csv(&list),
        Format::Table => text(&list, clock, &Screen::of_stdout()),
    })
}

fn csv(list: &List) -> String {
    let mut table = Table::new([
        "app_id",
        "problem",
        "since",
        "began_earlier",
        "route",
        "of_route",
        "count",
        "error_rate",
        "p95_ms",
        "usual_count",
        "usual_error_rate",
        "usual_p95_ms",
    ]);
    let decimal = |value: Option<f64>| value.map(|value| format!("{value:?}")).unwrap_or_default();
    let fields = |numbers: Numbers| [numbers.count.to_string(), decimal(numbers.error_rate), decimal(numbers.p95_ms)];
    for entry in &list.apps {
        let mut row = vec![
            escape_formula(&entry.app_id),
            entry.problem.clone(),
            entry.since.clone(),
            entry.began_earlier.to_string(),
            escape_formula(entry.route.as_deref().unwrap_or_default()),
            entry.of_route.to_string(),
        ];
        row.extend(fields(entry.current));
        row.extend(entry.usual.map(fields).unwrap_or_default());
        table.rows.push(row);
    }
    table.to_csv()
}

fn text(list: &List, clock: &Clock, screen: &Screen) -> String {
    let List { app_count, flagged_count, apps, .. } = list;
    let at = format!("{} {}", clock.minute(&list.at), clock.zone());
    let checked = if *app_count == 1 { "1 app".to_owned() } else { format!("{app_count} apps") };
    if *app_count == 0 {
        return screen.wrap(&format!("No apps to check at {at}: none has recent events."));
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
    let since = |entry: &Entry| {
        let time = clock.at(&entry.since).strftime("%R").to_string();
        if entry.began_earlier { format!("before {time}") } else { time }
    };
    let columns = [
        Column::left(
            "problem",
            NEEDED,
            apps.iter().map(|entry| Cell { text: entry.problem.clone(), tone: Color::Bad }),
        ),
        Column::left("since", NEEDED, apps.iter().map(since)),
        Column::left("now", NEEDED, apps.iter().map(|entry| entry.describe(Some(entry.current)))),
        Column::left("usual", NEEDED, apps.iter().map(|entry| entry.describe(entry.usual))),
        Column::left("route", NEEDED, apps.iter().map(|entry| entry.route.clone().unwrap_or_default())),
    ];
    title + &table::text(&Column::left("app", NEEDED, apps.iter().map(|entry| entry.app_id.clone())), &columns, screen)
}

impl Entry {
    /// Formats the number that shows the problem.
    fn describe(&self, numbers: Option<Numbers>) -> String {
        let text = numbers.and_then(|numbers| match self.problem.as_str() {
            "failing" => numbers.error_rate.map(|rate| format!("{} errors", Statistic::ErrorRate.text(rate, 0))),
            "slower" => numbers.p95_ms.map(|ms| format!("p95 {ms:.*} ms", decimals(std::iter::once(ms)))),
            _ => Some(format!("{} events", numbers.count)),
        });
        text.unwrap_or_default()
    }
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
        assert!(csv(&flagged).contains("\n'=a,failing,2026-11-22T20:05:00Z,false,/pay,false,0,0.6,631.0,90,,176.0\n"));
        assert_eq!(show(&list(&[])), "Nothing needs attention at 2026-11-22 20:20 UTC (30 apps checked).\n");
    }
}
