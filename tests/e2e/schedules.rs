//! Business hours and the report of a week, with a real node.

use crate::support::{Node, single};
use serde_json::{Value, json};

const WEEK: &str = "--from 2026-03-09 --to 2026-03-16";
const BUSINESS_HOURS: &str = "--hours 9-17 --days mon-fri --tz Europe/Berlin";

/// Sends 50 requests for each hour of two weeks. Those outside business hours fail, and the second week is slower.
fn send(node: &Node) {
    node.wait_for_breakdowns();
    let mut body = String::new();
    for (day, hour) in (2..16).flat_map(|day| (0..23).map(move |hour| (day, hour))) {
        let is_open = (day - 2) % 7 < 5 && (8..16).contains(&hour);
        let event = json!({"app_id": "shop", "timestamp": format!("2026-03-{day:02}T{hour:02}:30:00Z"), "route": "/cart",
            "response_time_ms": if day < 9 { 100 } else { 300 }, "status": if is_open { 200 } else { 500 }});
        body += &format!("{event}\n").repeat(50);
    }
    node.post_surely("schedules", 1, &body);
}

fn result(node: &Node, line: &str) -> Value {
    node.run(0, &format!("{line} -o json")).parse().unwrap()
}

#[test]
fn queries_and_objectives_count_only_the_selected_hours() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    send(node);
    let total = result(node, &format!("query shop --step total {WEEK} {BUSINESS_HOURS}"));
    assert_eq!((&total["count"], &total["error_count"]), (&json!(2000), &json!(0)));
    assert_eq!(result(node, &format!("query shop {WEEK} {BUSINESS_HOURS}"))["hours"].as_array().unwrap().len(), 40);

    node.run(0, &format!("slo set shop --objective 99 {BUSINESS_HOURS}"));
    let budgets = node.run(0, &format!("slo list {WEEK} -o csv"));
    assert!(budgets.ends_with(",2000,0,1,met,0,0,9-17 mon-fri Europe/Berlin\n"), "{budgets}");
    node.run(2, "slo set shop --objective 99 --tz Europe/Berlin");

    let file = tempfile::NamedTempFile::new().unwrap();
    let exported = node.run(0, "apply --export");
    std::fs::write(&file, exported.replace("9-17", "8-17")).unwrap();
    let changes = node.run(0, &format!("apply {}", file.path().display()));
    assert!(changes.ends_with("99% during 8-17 mon-fri Europe/Berlin\n"), "{changes}");
}

#[test]
fn the_report_of_a_week_names_what_got_worse_and_what_it_cannot_know() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    send(node);
    node.post_surely("schedules", 2, &crate::support::event("*old*", "2026-03-03T10:00:00Z", "5"));
    node.run(0, "slo set shop --objective 99");
    let markdown = node.run(0, &format!("report --cluster {WEEK} -o markdown"));
    for part in [
        "`all apps` from 2026-03-09 00:00 to 2026-03-16 00:00 UTC",
        "Total: count 8050,",
        "- Stopped: `*old*` has no requests",
        "- Worse: `shop` average 100 → 300 ms,",
        "- Missed: `shop` 99%: ",
        "Nothing is visible, but the list may be incomplete.",
    ] {
        assert!(markdown.contains(part), "{part}:\n{markdown}");
    }

    let page = tempfile::NamedTempFile::new().unwrap();
    let report = result(node, &format!("report --cluster {WEEK} {BUSINESS_HOURS} --html {}", page.path().display()));
    assert_eq!((&report["total"]["count"], &report["active_seconds"]), (&json!(2000), &json!(40.0 * 3600.0)));
    assert!(std::fs::read_to_string(&page).unwrap().contains("What got worse"));

    let first = node.run(0, "report --cluster --from 2026-03-02 --to 2026-03-09 -o table");
    assert!(first.contains("Nothing was compared") && !first.contains("Compared with"), "{first}");
    node.run(3, "report --last 7d");
    for misuse in ["report --last 7d events.log", "report --cluster --fail-if p95>1s", "report --hours 9-17"] {
        node.run(2, misuse);
    }
}

#[test]
fn a_comparison_of_versions_divides_by_the_selected_time() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let event = |(day, hour, version)| {
        let timestamp = format!("2026-03-{day:02}T{hour:02}:30:00Z");
        json!({"app_id": "shop", "timestamp": timestamp, "response_time_ms": 5, "labels": {"version": version}})
            .to_string()
            + "\n"
    };
    let events = (9..16).flat_map(|day| (0..24).flat_map(move |hour| ["1", "2"].map(|version| (day, hour, version))));
    node.post_surely("schedules", 1, &String::from_iter(events.map(event)));
    let report = result(node, &format!("compare shop --version 2 --baseline 1 {WEEK} {BUSINESS_HOURS}"));
    assert_eq!((&report["total"]["count"], &report["active_seconds"]), (&json!(40), &json!(40.0 * 3600.0)));
}
