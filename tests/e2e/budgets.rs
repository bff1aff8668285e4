//! Which requests spend an error budget: not those of staging, and those of a cut hour only as a bound.

use crate::mcp::call;
use crate::support::{Node, Nodes, single};
use serde_json::{Value, json};

/// The day is too old to have minutes.
const RANGE: &str = "--from 2026-03-10 --to 2026-03-11";

fn events(count: usize, app: &str, time: &str, environment: Option<&str>, status: u16) -> String {
    let mut event = json!({"app_id": app, "timestamp": format!("2026-03-10T{time}:00Z"), "response_time_ms": 20,
        "route": "/pay", "status": status});
    if let Some(environment) = environment {
        event["labels"] = json!({"environment": environment});
    }
    format!("{event}\n").repeat(count)
}

/// Returns these fields of an app's first budget.
fn budget(node: &Node, app: &str, fields: &str) -> Value {
    let list = node.query(&format!("/v1/objectives?app_id={app}&from=2026-03-10&to=2026-03-11"));
    fields.split(' ').map(|field| list["objectives"][0]["budget"][field].clone()).collect()
}

/// What the readers of the API show of all budgets.
struct Shown {
    table: String,
    csv: String,
    report: String,
    html: String,
    assistant: String,
}

fn shown(node: &Node) -> Shown {
    let page = tempfile::NamedTempFile::new().unwrap();
    Shown {
        table: node.run(0, &format!("slo list {RANGE} -o table")),
        csv: node.run(0, &format!("slo list {RANGE} -o csv")),
        report: node.run(0, &format!("report --cluster {RANGE} -o markdown --html {}", page.path().display())),
        html: std::fs::read_to_string(&page).unwrap(),
        assistant: call(node, "", "objectives", json!({"from": "2026-03-10", "to": "2026-03-11"})).unwrap(),
    }
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part}:\n{text}");
}

/// Checks a node, the same node after a crash, and a new node with its backup.
fn check_with_restart_and_restore(mut cluster: Nodes, check: fn(&Node)) {
    let node = &mut cluster.nodes[0];
    check(node);
    node.signal("KILL");
    node.start();
    check(node);

    let backup = cluster.directory.path().join("backup");
    node.run(0, &format!("backup {}", backup.display()));
    let restored = single(&[]);
    restored.nodes[0].wait_for_breakdowns();
    restored.nodes[0].run(0, &format!("restore {}", backup.display()));
    check(&restored.nodes[0]);
}

#[test]
fn a_load_test_in_staging_does_not_rescue_the_objective_of_production() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let body = [
        events(900, "shop", "10:00", Some("production"), 200),
        events(80, "shop", "10:00", None, 200),
        events(20, "shop", "10:00", None, 500),
        events(9000, "shop", "10:00", Some("staging"), 200),
    ];
    node.post_surely("budgets", 1, &body.concat());
    node.run(0, "slo set shop --objective 99");

    check_with_restart_and_restore(cluster, |node| {
        let fields = "state count bad_count remaining staging_count coverage";
        assert_eq!(budget(node, "shop", fields), json!(["missed", 1000, 20, -1.0, 9000, null]));
        let Shown { table, csv, report, html, assistant } = shown(node);
        let spending = "200.0% spent (20 of 1000 bad, without 9000 in staging)";
        assert_has(&table, &format!("missed: {spending}"));
        assert_has(&csv, ",staging_count\nshop,,,99,,1,1000,20,-1,missed,20,20,9000\n");
        assert_has(&report, &format!("- Missed: `shop` 99%: {spending}"));
        assert_has(&html, spending);
        assert_has(&assistant, ",missed,1000,0,0,9000,20,20,20,-100,");
    });
}

#[test]
fn staging_counts_only_for_an_objective_that_names_it() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.run(0, "settings --environment sandbox=staging --yes");
    let apps = ["only", "named", "sandbox/split"];
    node.post_surely("budgets", 1, &apps.map(|app| events(100, app, "10:00", Some("sandbox"), 200)).concat());
    for target in ["only", "named --environment sandbox", "sandbox/split"] {
        node.run(0, &format!("slo set {target} --objective 99"));
    }

    let budgets = apps.map(|app| budget(node, app, "state count staging_count"));
    assert_eq!(budgets, [json!([null, 0, 100]), json!(["met", 100, null]), json!(["met", 100, null])]);
    assert_has(&shown(node).table, "no requests (without 100 in staging)");
}

#[test]
fn staging_cannot_meet_the_objective_of_a_query() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let requests = [(980, "production", 200), (20, "production", 500), (9000, "staging", 200)];
    let requests =
        requests.map(|(count, environment, status)| events(count, "shop", "10:00", Some(environment), status));
    node.post_surely("budgets", 1, &requests.concat());

    for (query, row, state) in [
        ("summary?", "", "missed"),
        ("series?", "/points/0", "missed"),
        ("top?", "/apps/0", "missed"),
        ("top?", "/total", "missed"),
        ("summary?route=/pay&", "", "within_bounds"),
        ("top?group_by=route&", "/routes/0", "within_bounds"),
        ("summary?label=environment:production&", "", "missed"),
        ("summary?label=environment:staging&", "", "met"),
    ] {
        let result = node.query(&format!("/v1/{query}app_id=shop&from=2026-03-10&to=2026-03-11&below=300&slo=99"));
        assert_eq!(result.pointer(&format!("{row}/slo/state")), Some(&json!(state)), "{query}: {result}");
    }
}

#[test]
fn the_objective_of_a_route_is_undecided_if_staging_could_overturn_it() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    // Staging uses only `/list`, but the stored data does not show that.
    let of_app = |(app, staging_count)| {
        let successes = events(1000, app, "10:00", Some("production"), 200);
        let failures = events(5, app, "10:00", Some("production"), 500);
        let staging = events(staging_count, app, "10:00", Some("staging"), 200);
        [successes.clone(), successes.replace("/pay", "/list"), failures, staging.replace("/pay", "/list")].concat()
    };
    node.post_surely("budgets", 1, &[("shop-quiet", 10), ("shop-tested", 900)].map(of_app).concat());
    node.run(0, "slo set --prefix shop- --route /pay --objective 99");

    let fields = "state undecided_reason bad_count";
    assert_eq!(budget(node, "shop-quiet", fields), json!(["met", null, 5]));
    assert_eq!(budget(node, "shop-tested", fields), json!(["within_bounds", "mixed_environments", 5]));
}

#[test]
fn an_outage_in_the_first_half_hour_of_the_service_hours_is_not_met() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    // The service hours are from 03:30 to 11:30 in UTC.
    let event = |minute: u32| {
        let time = format!("{:02}:{:02}", minute / 60, minute % 60);
        events(1, "shop", &time, None, if minute < 4 * 60 { 500 } else { 200 })
    };
    node.post_surely("budgets", 1, &String::from_iter((3 * 60 + 30..11 * 60 + 30).map(event)));
    node.run(0, "slo set shop --objective 99 --hours 9-17 --tz Asia/Kolkata");

    check_with_restart_and_restore(cluster, |node| {
        let fields = "state undecided_reason remaining bad_count_high hours_rounded";
        assert_eq!(budget(node, "shop", fields), json!(["within_bounds", "cut_hours", null, 30, true]));
        let Shown { table, csv, report, html, assistant } = shown(node);
        let spending = "rounded service hours (between 0 and 30 bad, 450 counted)";
        assert_has(&table, &format!("undecided: {spending}"));
        assert_has(&csv, ",450,0,,within_bounds,0,30,9-17 mon-sun Asia/Kolkata,cut_hours\n");
        assert_has(&report, &format!("- Undecided: `shop` 99% during 9-17 mon-sun Asia/Kolkata: {spending}"));
        assert_has(&html, spending);
        assert_has(&assistant, ",undecided: rounded service hours,450,0,0,0,,0,30,,");
    });
}
