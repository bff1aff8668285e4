//! The spans of web frameworks give the numbers that their client has observed, on a node and in a report.

use super::{counts, documents, export, path, routes, sorted};
use crate::support::{Node, hourmark, single};
use serde_json::Value;
use std::collections::BTreeSet;

/// A timer of Node.js can fire this early, and a span can end this long after its response has arrived.
const EARLY_MS: f64 = 1.0;
const LATE_MS: f64 = 10.0;

fn frameworks() -> Vec<String> {
    let files = std::fs::read_dir(path("spans/frameworks")).unwrap().map(|entry| entry.unwrap().file_name());
    let names = sorted(files.filter_map(|name| Some(name.to_str()?.strip_suffix(".facts.json")?.to_owned())));
    assert!(names.len() >= 13, "{names:?}");
    names
}

fn array(value: &Value) -> Vec<Value> {
    value.as_array().unwrap_or_else(|| panic!("{value}")).clone()
}

/// Returns the operations of all targets, and asserts that no call lacks one.
fn operations(node: &Node, app: &str) -> Vec<Value> {
    let targets = array(&node.query(&format!("/v1/calls?last=3h&operations=50&app_id={app}"))["calls"]);
    let operations = Vec::from_iter(targets.iter().flat_map(|target| array(&target["operations"])));
    assert_eq!(super::total(&operations), super::total(&targets), "{app}");
    operations
}

/// Compares a row with the observations that have the same value of `key`.
fn check(framework: &str, row: &Value, key: &str, observations: &[Value]) {
    let own = Vec::from_iter(observations.iter().filter(|observation| observation[key] == row[key]));
    let failed = own.iter().filter(|observation| observation["failed"] == true).count();
    assert_eq!(counts(row), [own.len() as u64, failed as u64], "{framework}: {row}");
    for (statistic, combine) in [("min_ms", f64::min as fn(_, _) -> _), ("max_ms", f64::max), ("sum_ms", |a, b| a + b)]
    {
        let [low, high] = [("sleep_ms", -EARLY_MS), ("observed_ms", LATE_MS)]
            .map(|(field, slack)| own.iter().map(|one| one[field].as_f64().unwrap() + slack).reduce(combine).unwrap());
        assert!((low..=high).contains(&row[statistic].as_f64().unwrap()), "{framework}: {statistic} of {row}");
    }
}

fn reported(file: &str) -> [u64; 2] {
    let output = hourmark(&["report", "-o", "json", path(file).to_str().unwrap()]);
    counts(&serde_json::from_slice::<Value>(&output.stdout).unwrap()["total"])
}

#[test]
fn each_framework_gives_the_requests_and_queries_that_its_client_observed() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    for name in frameworks() {
        let file = format!("spans/frameworks/{name}.json");
        export(node, &file, &name);
        let facts = documents(&format!("spans/frameworks/{name}.facts.json")).remove(0);
        let [requests, queries] = ["requests", "queries"].map(|list| array(&facts[list]));
        let rows = array(&node.query(&format!("/v1/top?last=3h&group_by=route&app_id={name}/shop"))["routes"]);
        let names = |rows: &[Value]| BTreeSet::from_iter(rows.iter().map(|row| row["route"].to_string()));
        assert_eq!(names(&rows), names(&requests), "{name}");
        rows.iter().for_each(|row| check(&name, row, "route", &requests));
        assert_eq!(reported(&file), super::total(&rows), "{name}");

        // A driver also sends statements of its own when it connects.
        let operations = operations(node, &format!("{name}/shop"));
        let query = operations.iter().find(|row| row["operation"] == queries[0]["operation"]).expect(&name);
        check(&name, query, "operation", &queries);
        assert_eq!(super::total(&operations)[1], 0, "{name}");
    }
}

#[test]
fn four_requests_keep_their_routes_their_failure_and_their_time() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let usual = ["GET /items/{slug}", "POST /orders"];
    for (case, apps) in [
        ("140-attributes-of-spring-boot", vec![usual; 2]),
        ("141-middleware-replaces-the-request", vec![["GET /items/[slug]", "POST /orders"]; 3]),
        ("142-panic-without-a-status", vec![usual]),
        ("143-route-is-not-in-http-route", vec![usual, ["GET /Items/Show", "GET /Orders/Export"]]),
        ("144-scheduled-jobs", vec![["task jobs.refresh", "task jobs.invoice"], usual]),
    ] {
        let file = format!("spans/cases/{case}.json");
        export(node, &file, case);
        assert_eq!(reported(&file), [4, 1].map(|count| count * apps.len() as u64), "{case}");
        for (service, [healthy, failed]) in ["shop", "shop-b", "shop-c"].into_iter().zip(apps) {
            let app = format!("{case}/{service}");
            assert_eq!(routes(node, &app), [(healthy.to_owned(), [3, 0]), (failed.to_owned(), [1, 1])].into(), "{app}");
            assert_eq!(node.query(&format!("/v1/top?last=3h&app_id={app}"))["apps"][0]["average_ms"], 500.0, "{app}");
        }
    }
}

#[test]
fn each_query_and_each_call_of_a_model_counts_once_in_its_operation() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    for (case, expected) in [
        ("145-query-has-two-spans.json", "SELECT orders 4 x 200, SELECT prices 2 x 29"),
        ("146-streamed-llm-call.json", "chat large 4 x 2000, embeddings small 4 x 30"),
        ("147-mongodb-and-elasticsearch.json", "aggregate orders 4 x 600, find carts 4 x 2, search 4 x 300"),
        ("148-schema-for-each-tenant.json.gz", "SELECT orders 120 x 900, SELECT prices 120 x 2"),
    ] {
        export(node, &format!("spans/cases/{case}"), case);
        let describe = |row: &Value| {
            format!(
                "{} {} x {:.0}",
                row["operation"].as_str().unwrap(),
                row["count"],
                row["average_ms"].as_f64().unwrap()
            )
        };
        assert_eq!(sorted(operations(node, &format!("{case}/shop")).iter().map(describe)).join(", "), expected);
    }
}
