//! Tests how `hourmark query` prints a result.

use super::fetch::{Found, Kind};
use super::show::View;
use crate::queries::flags::Filter;
use hourmark_console::output::Format;
use hourmark_console::output::screen::Screen;
use hourmark_console::output::times::{Clock, Step};
use hourmark_result_rows::Caveats;
use serde_json::value::RawValue;

const HOURS: [&str; 2] =
    [r#""hour": "2026-11-22T20:00:00Z", "state": "open""#, r#""hour": "2026-11-22T21:00:00Z", "state": "open""#];
const DAY: &str = r#""from": "2026-11-22T00:00:00Z", "to": "2026-11-23T00:00:00Z", "hours": 2"#;

fn render(heads: &[&str], step: Step, format: Format, has_charts: bool) -> String {
    render_on(Screen::plain(80, has_charts), heads, step, format)
}

fn render_on(screen: Screen, heads: &[&str], step: Step, format: Format) -> String {
    let rollup = |head: &&str| {
        let text = format!(
            r#"{{"app_id": "checkout", {head}, "revision": 1, "count": 1234, "late": 0,
                "average_ms": 18.400000000000002, "min_ms": 0.9, "max_ms": 812.003, "median_ms": 12.75, "sum_ms": 22705600000000.000001,
                "quantiles": [{{"q": 0.5, "value_ms": 12.75, "low_ms": 12.62, "high_ms": 12.88}},
                              {{"q": 0.99, "value_ms": 700.0, "low_ms": 693.0, "high_ms": 707.0}}], "relative_accuracy": 0.01}}"#
        );
        RawValue::from_string(text.replace('\n', "")).unwrap()
    };
    let clock = &Clock::new("Europe/Paris".parse().ok());
    let kind = match step {
        Step::Hour => Kind::Hours,
        Step::Day | Step::Total => Kind::Summaries,
        _ => Kind::Points,
    };
    let found =
        Found { kind, rollups: heads.iter().map(rollup).collect(), caveats: Caveats::default(), overflowed: None };
    View { app: "checkout", filter: &Filter::default(), step, has_quantiles: false, has_zone: false, clock, screen }
        .render(&found, format)
        .unwrap()
}

#[test]
fn a_table_is_for_people_and_has_a_curve_where_that_works() {
    let table = "checkout by hour (Europe/Paris), times in ms\n\
                 hour              state  count  average    min  median  p99  max\n\
                 2026-11-22 21:00  open    1234     18.4  0.900    12.8  700  812\n\
                 2026-11-22 22:00  open    1234     18.4  0.900    12.8  700  812\n";
    assert_eq!(render(&HOURS, Step::Hour, Format::Table, false), table);
    let with_curve = render(&HOURS, Step::Hour, Format::Table, true);
    assert!(with_curve.starts_with(&format!("{table}\np99 in ms by hour\n700 ┤█████ █████\n")), "{with_curve}");
}

#[test]
fn a_table_has_the_basic_statistics_at_any_width() {
    for width in [40, 55, 80] {
        let table = render_on(Screen::plain(width, false), &HOURS, Step::Hour, Format::Table);
        assert!(["count", "average", "min", "median", "max"].iter().all(|title| table.contains(title)), "{table}");
    }
}

#[test]
fn a_total_has_a_line_for_each_statistic_and_the_bounds_of_shares() {
    let below = r#""below": {"limit_ms": 300.0, "count": 1200, "count_low": 1197, "count_high": 1203,
        "share": 0.9724, "share_low": 0.97, "share_high": 0.975}"#;
    let text = render(&[&format!("{DAY}, {below}")], Step::Total, Format::Table, false);
    assert!(
        text.starts_with("checkout from 2026-11-22 01:00 to 2026-11-23 01:00 Europe/Paris, times in ms\n"),
        "{text}"
    );
    assert!(text.ends_with("\nmax         812.0\n<300ms     97.24%  97.00% to 97.50%\n"), "{text}");
}

#[test]
fn csv_has_every_digit_and_times_in_utc() {
    let (names, numbers) = (
        "count,late,average_ms,min_ms,max_ms,median_ms,sum_ms,q0.5,q0.99,\
         error_count,error_rate,outcome_count,statuses,sample_count",
        "1234,0,18.400000000000002,0.9,812.003,12.75,22705600000000.000001,12.75,700.0,,,,,",
    );
    assert_eq!(
        render(&HOURS[..1], Step::Hour, Format::Csv, true),
        format!("hour,state,{names}\n2026-11-22T20:00:00Z,open,{numbers}\n")
    );
    assert_eq!(
        render(&[DAY], Step::Day, Format::Csv, true),
        format!("from,to,hours,{names}\n2026-11-22T00:00:00Z,2026-11-23T00:00:00Z,2,{numbers}\n")
    );
}

#[test]
fn errors_are_shown_where_they_are_known() {
    let unknown =
        r#""from": "2026-11-22T20:16:00Z", "to": "2026-11-22T20:17:00Z", "error_count": null, "statuses": null"#;
    let known = r#""from": "2026-11-22T20:17:00Z", "to": "2026-11-22T20:18:00Z", "hours": 1,
        "error_count": 3, "error_rate": 0.25, "outcome_count": 12, "statuses": {"200": 9, "500": 3}"#;
    let table = render(&[unknown, known], Step::Minute, Format::Table, false);
    let cells = |line: usize| table.lines().nth(line).unwrap().split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(cells(1).starts_with("minute count errors error rate average "), "{table}");
    assert!(cells(2).starts_with("2026-11-22 21:16 1234 18.4 "), "{table}");
    assert!(cells(3).starts_with("2026-11-22 21:17 1234 3 25.00% 18.4 "), "{table}");
    assert!(render(&[known], Step::Total, Format::Table, false).ends_with("\n\nstatuses: 200=9 500=3\n"));
    assert!(render(&[known], Step::Minute, Format::Csv, false).ends_with(",700.0,3,0.25,12,200=9 500=3,\n"));
}

#[test]
fn json_is_what_the_server_sent() {
    let text = render(&HOURS, Step::Hour, Format::Json, true);
    assert!(text.contains("22705600000000.000001"), "{text}");
    let document: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(document["app_id"], "checkout");
    assert_eq!(document["hours"][1]["hour"], "2026-11-22T21:00:00Z");
    assert!(render(&[DAY], Step::Day, Format::Json, true).contains("\"days\""));
    assert!(render(&[DAY], Step::Quarter, Format::Json, true).contains("\"quarters\""));
    let total: serde_json::Value = serde_json::from_str(&render(&[DAY], Step::Total, Format::Json, true)).unwrap();
    assert_eq!(total["count"], 1234);
}
