//! Queries for some hours of the day and days of the week.

use super::Router as _;
use hourmark_model::domain::{Details, Event, Hour, Minute, ResponseTime};
use hourmark_query_testing::Fake;
use hourmark_server_testing::ask;
use serde_json::{Value, json};

/// From a Friday to a Tuesday. On the Sunday, the clocks of Berlin go back.
const RANGE: &str = "from=2026-10-23&to=2026-10-27";

fn minute(time: &str) -> Minute {
    Minute::at(Hour::parse_border(time).unwrap())
}

/// Has an event every ten minutes from October 16 to 28.
fn fake() -> Fake {
    let mut fake = Fake::new(2);
    let minutes = minute("2026-10-16T00:00:00Z").0..minute("2026-10-28T00:00:00Z").0;
    fake.now = Minute(minutes.end).start();
    fake.minutes_from = Some(Hour(0));
    for minute in minutes.step_by(10) {
        let details = Details { route: "/cart", ..Details::default() };
        fake.record_event(&Event::new("shop", Minute(minute).start(), ResponseTime(1), details));
    }
    fake
}

async fn get(fake: &Fake, path: &str) -> Value {
    ask(&fake.router(), &format!("/v1/{path}")).await.json()
}

#[tokio::test]
async fn all_queries_count_the_same_local_hours() {
    let fake = fake();
    for (selection, hours) in [
        ("hours=9-17&days=mon-fri&tz=Europe/Berlin", 16),
        ("hours=22-6&tz=Europe/Berlin", 33),
        ("days=sun&tz=Europe/Berlin", 25),
        ("hours=9-17&days=sat&tz=Asia/Kolkata", 8),
    ] {
        let given = format!("app_id=shop&{RANGE}&{selection}");
        let count = json!(6 * hours);
        let summary = get(&fake, &format!("summary?{given}")).await;
        assert_eq!((&summary["count"], &summary["hours"]), (&count, &json!(hours)), "{summary}");
        assert_eq!(summary["selected"], json!({"seconds": 3600 * hours}));
        let top = get(&fake, &format!("top?{given}&group_by=route&consistency=local")).await;
        assert_eq!((&top["total"]["count"], &top["routes"][0]["count"]), (&count, &count), "{top}");
        let series = get(&fake, &format!("series?{given}&step=day")).await;
        let counts = series["points"].as_array().unwrap().iter().map(|point| point["count"].as_u64().unwrap());
        assert_eq!(counts.sum::<u64>(), count, "{series}");
        assert_eq!(get(&fake, &format!("export?{given}&format=ndjson")).await["count"], count);
    }
}

#[tokio::test]
async fn half_hours_without_minutes_are_rounded_and_the_result_says_so() {
    let mut fake = fake();
    fake.minutes_from = Some(minute("2026-10-25T00:00:00Z").hour());
    let given = format!("app_id=shop&{RANGE}&hours=9-17&tz=Asia/Kolkata");
    let series = get(&fake, &format!("series?{given}")).await;
    let points = series["points"].as_array().unwrap();
    assert_eq!(
        (&points[0]["from"], &points[31]["to"]),
        (&json!("2026-10-23T04:00:00Z"), &json!("2026-10-26T11:30:00Z"))
    );
    for response in [series, get(&fake, &format!("summary?{given}")).await, get(&fake, &format!("top?{given}")).await] {
        assert!(response["selected"]["rounding"].is_string(), "{response}");
    }
    let export = ask(&fake.router(), &format!("/v1/export?{given}")).await;
    assert!(export.headers["hourmark-selected"].to_str().unwrap().contains("rounding"));
}

#[tokio::test]
async fn counts_are_compared_by_the_selected_time() {
    let given = format!("app_id=shop&{RANGE}&days=mon-fri&compare=previous");
    for path in ["summary", "top"] {
        let change = get(&fake(), &format!("{path}?{given}")).await["change"].take();
        assert_eq!((&change["before"]["count"], &change["count"]["ratio"]), (&json!(4 * 144), &json!(1.0)), "{path}");
    }
}

#[tokio::test]
async fn a_selection_without_events_is_not_an_unknown_app() {
    for (app, code) in [("shop", "no_events"), ("other", "unknown_app")] {
        assert_eq!(get(&fake(), &format!("summary?app_id={app}&{RANGE}&days=wed")).await["code"], code);
    }
}

#[tokio::test]
async fn a_selection_that_cannot_be_applied_is_rejected() {
    let fake = fake();
    for (path, parameter) in [
        ("top?hours=9-9", "hours"),
        ("series?days=weekend", "days"),
        ("summary?app_id=shop&hours=9-17", "from"),
        ("export?from=2016-01-01&days=mon", "from"),
        ("hours?app_id=shop&hours=9-17", "hours"),
    ] {
        assert_eq!(get(&fake, path).await["parameter"], parameter, "{path}");
    }
}
