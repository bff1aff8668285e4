//! Apps that are counted from their request histograms. `tests/data/histograms` has the recordings of real senders.

use crate::support::{Answer, Node, eventually, hourmark, request, single, three_with};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;

const FROM: &str = "2027-01-05T08:00:00Z";
const DAY: &str = "from=2027-01-05&to=2027-01-06";

/// The recordings are accepted whatever the date is.
const ANY_TIME: [&str; 2] = ["--max-future", "off"];

/// The recordings that count, whether they have each extreme, and the tolerated error of their percentiles.
const COUNTED: [(&str, [bool; 2], f64); 4] = [
    ("python-exponential", [true, true], 0.1),
    ("node-json", [true, true], 0.3),
    ("spring-exponential", [false, true], 0.1),
    ("collector-scrape", [false, false], 0.3),
];

fn lines(file: &str) -> Option<Vec<String>> {
    let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/histograms").join(file));
    Some(text.ok()?.lines().map(str::to_owned).collect())
}

/// Sends the exports of one signal as the app `name`. Returns their responses as text.
fn send(node: &Node, name: &str, signal: &str) -> String {
    let json = lines(&format!("{name}.{signal}.ndjson")).into_iter().flatten();
    let protobuf = lines(&format!("{name}.{signal}.base64")).into_iter().flatten();
    let bodies = (json.map(|line| ("application/json", line.into_bytes())))
        .chain(protobuf.map(|line| ("application/x-protobuf", STANDARD.decode(line).unwrap())));
    let responses = bodies.map(|(media_type, body)| {
        let headers = [("Content-Type", media_type), ("Hourmark-App", name)];
        let post = || request(&node.http, "POST", &format!("/v1/{signal}"), &headers, &body);
        let answer = eventually("the export is answered", || post().filter(|answer| answer.status != 503));
        assert_eq!(answer.status, 200, "{}", answer.body);
        answer.body.to_string()
    });
    responses.collect()
}

fn summary(node: &Node, app: &str, parameters: &str) -> Value {
    node.query(&format!("/v1/summary?app_id={app}&{DAY}&q=0.5,0.95,0.99{parameters}"))
}

fn quantile(sorted: &[f64], q: f64) -> f64 {
    let place = q * (sorted.len() - 1) as f64;
    sorted[place as usize] + place.fract() * (sorted[place.ceil() as usize] - sorted[place as usize])
}

/// Checks a summary against the true requests. Returns the largest relative error of its percentiles.
fn check(found: &Value, requests: &[&Value], [has_min, has_max]: [bool; 2]) -> f64 {
    let number = |value: &Value| value.as_f64().unwrap();
    let mut times: Vec<f64> = requests.iter().map(|request| number(&request["duration_ms"])).collect();
    times.sort_by(f64::total_cmp);
    let mut statuses = BTreeMap::new();
    requests.iter().for_each(|request| *statuses.entry(request["status"].to_string()).or_insert(0) += 1);
    let errors = statuses.get("500").copied().unwrap_or(0);
    assert_eq!(
        json!([found["from_buckets"], found["count"], found["error_count"], found["statuses"]]),
        json!([true, times.len(), errors, statuses])
    );
    assert!((number(&found["sum_ms"]) - times.iter().sum::<f64>()).abs() < 0.01, "{found}");
    assert!((has_min || found["min_unknown"] == true) && (has_max || found["max_unknown"] == true), "{found}");
    assert!(!has_min || !has_max || (found["min_unknown"].is_null() && found["max_unknown"].is_null()), "{found}");
    assert!(!has_min || (number(&found["min_ms"]) - times[0]).abs() < 0.001, "{found}");
    assert!(!has_max || (number(&found["max_ms"]) - times[times.len() - 1]).abs() < 0.001, "{found}");
    let errors = found["quantiles"].as_array().unwrap().iter().map(|estimate| {
        let truth = quantile(&times, number(&estimate["q"]));
        assert!(number(&estimate["low_ms"]) < truth && truth < number(&estimate["high_ms"]) + 0.001, "{truth} {found}");
        (number(&estimate["value_ms"]) / truth - 1.0).abs()
    });
    errors.fold(0.0, f64::max)
}

#[test]
fn the_recordings_of_real_senders_count_once_and_have_bounds_that_hold() {
    let cluster = three_with(&ANY_TIME);
    let nodes = &cluster.nodes;
    nodes.iter().for_each(Node::wait_for_breakdowns);
    let names = COUNTED.map(|(name, ..)| name).join(",");
    nodes[0].run(0, &format!("otlp histograms --app {names} --from {FROM}"));
    eventually("all nodes have the switch", || {
        nodes.iter().all(|node| node.query("/v1/otlp/settings")["histograms"].is_array()).then_some(())
    });
    for (name, extremes, tolerated) in COUNTED {
        for (node, signal) in [(0, "metrics"), (1, "traces"), (2, "metrics")] {
            assert!(!send(&nodes[node], name, signal).contains("rejected"), "{name}");
        }
        let truth = lines(&format!("{name}.truth.ndjson")).unwrap();
        let truth: Vec<Value> = truth.iter().map(|line| serde_json::from_str(line).unwrap()).collect();
        let those =
            |wanted: &dyn Fn(&Value) -> bool| truth.iter().filter(|request| wanted(request)).collect::<Vec<_>>();
        let error = check(&summary(&nodes[0], name, ""), &those(&|_| true), extremes);
        assert!(error < tolerated, "{name} is off by {error}");
        check(&summary(&nodes[0], name, "&outcome=error"), &those(&|request| request["status"] == 500), extremes);
        let orders = those(&|request| request["route"] == "POST /orders");
        check(&summary(&nodes[0], name, "&route=POST%20/orders"), &orders, extremes);
    }
    let exemplars =
        nodes[1].query(&format!("/v1/exemplars?app_id=python-exponential&{DAY}&kind=slowest"))["exemplars"].take();
    assert!(exemplars.as_array().unwrap().iter().any(|exemplar| exemplar["trace_id"].is_string()), "{exemplars}");
}

#[test]
fn the_recording_of_a_default_sdk_counts_with_no_command() {
    let cluster = single(&ANY_TIME);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    for _ in 0..2 {
        assert!(!send(node, "python-cumulative", "metrics").contains("rejected"));
    }
    let truth = lines("python-cumulative.truth.ndjson").unwrap();
    let truth: Vec<Value> = truth.iter().map(|line| serde_json::from_str(line).unwrap()).collect();
    check(&summary(node, "python-cumulative", ""), &Vec::from_iter(&truth), [false, false]);
}

#[test]
fn every_result_of_a_switched_app_says_so_after_switching_back_and_after_a_restore() {
    let (original, restored) = (single(&ANY_TIME), single(&ANY_TIME));
    let (old, new) = (&original.nodes[0], &restored.nodes[0]);
    [old, new].into_iter().for_each(Node::wait_for_breakdowns);
    old.post_surely("measured", 1, &crate::support::event("measured", "2027-01-05T08:10:00Z", "12"));
    let paths = |app: &str| {
        [
            format!("/v1/apps/{app}/hours/2027-01-05T08"),
            format!("/v1/apps/{app}/hours?{DAY}"),
            format!("/v1/summary?app_id={app}&from=2027-01-05T08:01:00Z&to=2027-01-05T08:59:00Z"),
            format!("/v1/series?app_id={app}&{DAY}&step=1h"),
            format!("/v1/series?prefix={}&{DAY}&step=1h", &app[..2]),
            format!("/v1/top?app_id={app}&{DAY}&group_by=route"),
            format!("/v1/export?app_id={app}&{DAY}&format=ndjson"),
        ]
    };
    let get = |node: &Node, path: &str| eventually(path, || node.get(path).filter(|answer| answer.status == 200));
    let is_marked = |answer: &Answer| {
        let has_field = answer.body.to_string().replace('\\', "").contains(r#""from_buckets":true"#);
        assert_eq!(has_field, answer.header("hourmark-from-buckets") == Some("true"), "{}", answer.body);
        has_field
    };
    let measured = |node: &Node| summary(node, "measured", "&below=12ms");
    let before = measured(old);

    old.run(0, &format!("otlp histograms --app node-* --from {FROM}"));
    send(old, "node-json", "metrics");
    old.run(0, "otlp histograms --app node-* --off --from 2127-01-01");
    let target = original.directory.path().join("backup");
    old.run(0, &format!("backup {}", target.display()));
    new.run(0, &format!("restore {}", target.display()));

    for node in [old, new] {
        paths("node-json").iter().for_each(|path| assert!(is_marked(&get(node, path)), "{path}"));
        paths("measured").iter().for_each(|path| assert!(!is_marked(&get(node, path)), "{path}"));
        assert_eq!(measured(node), before);
        let top = node.query(&format!("/v1/top?{DAY}&by=count"));
        let flags = [&top["total"], &top["apps"][0], &top["apps"][1]].map(|row| row["from_buckets"].as_bool());
        assert_eq!(flags, [Some(true), Some(true), None], "{top}");

        let promql = "/api/v1/query?time=2027-01-05T09:00:00Z&query=increase(hourmark_requests_total%5B2h%5D)";
        assert!(node.query(promql)["warnings"].to_string().contains("from_buckets"));
        for (format, has_label) in [("table", false), ("csv", true)] {
            let command =
                format!("labels node-json --from 2027-01-05 --to 2027-01-06 -o {format} --server {}", node.http);
            let output = hourmark(&Vec::from_iter(command.split(' ')));
            assert_eq!(String::from_utf8_lossy(&output.stdout).contains("from_buckets"), has_label, "{output:?}");
        }
        for command in ["query node-json", "top", "export"] {
            let range = ["--from", "2027-01-05", "--to", "2027-01-06", "--server", &node.http];
            let output = hourmark(&command.split(' ').chain(range).collect::<Vec<_>>());
            assert!(String::from_utf8_lossy(&output.stderr).contains("histogram buckets"), "{command}: {output:?}");
        }
    }
}

#[test]
fn a_switch_that_would_silence_an_app_or_count_it_twice_is_refused_with_advice() {
    let cluster = three_with(&ANY_TIME);
    let nodes = &cluster.nodes;
    nodes.iter().for_each(Node::wait_for_breakdowns);
    let refusal = |line: &str| {
        let output = hourmark(&line.split(' ').chain(["--server", &nodes[1].http]).collect::<Vec<_>>());
        assert!(!output.status.success(), "{line}");
        String::from_utf8(output.stderr).unwrap()
    };
    let (name, advice) = ("spring-without-buckets", "percentiles-histogram");
    assert!(!send(&nodes[0], name, "metrics").contains(advice), "points that cannot count are only discarded");
    eventually("another node has the advice", || {
        let listed = nodes[1].query("/v1/otlp/metrics-only")["histograms"].take();
        listed[name]["advice"].as_str()?.contains(advice).then_some(())
    });
    assert!(refusal(&format!("otlp histograms --app {name}")).contains(advice));
    nodes[0].run(0, &format!("otlp histograms --app {name} --from {FROM} --force"));
    assert!(send(&nodes[0], name, "metrics").contains(advice));
    let coverage = nodes[1].query(&format!("/v1/top?app_id={name}&{DAY}"))["coverage"].take();
    assert!(coverage["lost_by_reason"]["histogram"].as_u64() > Some(0), "{coverage}");
    assert_eq!(nodes[0].query("/v1/apps")["apps"], json!([]));

    nodes[0].post_surely("spans", 1, &crate::support::event("shop", "2023-11-14T10:00:00Z", "12"));
    assert!(refusal("otlp histograms --app sh* --from 2023-11-14").contains("count twice"));
    nodes[1].run(0, "otlp histograms --app sh* --from 2023-11-15");
    assert!(refusal("otlp histograms --app sh* --off --from 2023-11-16").contains("switched back from"));
    assert!(refusal("otlp histograms --app shop --off").contains(r#"switch "sh*" back"#));
    assert!(refusal("otlp histograms --app mail --off").contains("no setting"));
}

#[test]
fn a_switch_says_which_apps_would_lose_their_errors_or_their_requests() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let export = lines("cases/histogram-without-a-status.none.json").unwrap().concat();
    let post =
        || request(&node.http, "POST", "/v1/metrics", &[("Content-Type", "application/json")], export.as_bytes());
    eventually("the export is answered", || post().filter(|answer| answer.status == 200));
    let now_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
    let event = json!({"app_id": "shop-traced", "timestamp": now_ms as u64, "response_time_ms": 12});
    node.post_surely("spans", 1, &format!("{event}\n"));

    eventually("the switch names both apps", || {
        let output = hourmark(&["otlp", "histograms", "--app", "shop*", "--server", &node.http]);
        let told = String::from_utf8(output.stderr).unwrap();
        assert!(told.contains(r#"the errors of "shop" will be unknown"#) && !told.contains("no routes"), "{told}");
        told.contains(r#"no request histogram of "shop-traced""#).then_some(())
    });
    let listed = node.query("/v1/otlp/metrics-only")["histograms"]["shop"].take();
    assert!(listed["outcome_advice"].as_str().unwrap().contains("label `status`"), "{listed}");
}
