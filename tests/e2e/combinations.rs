//! Combinations of labels in an app that has too many instances in one hour, and comparisons of any two groups.

use crate::support::{Node, eventually, hourmark, request, single};
use jiff::Timestamp;
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

fn time(minute: i64) -> String {
    Timestamp::from_second(minute * 60).unwrap().to_string()
}

/// Returns requests of the app `shop` in one minute, which its pods serve in turn. Even pods are in `eu`.
fn requests(minute: i64, count: u64, pods: u64, ms: impl Fn(u64) -> u64) -> String {
    let line = |number: u64| {
        let pod = number % pods;
        let labels =
            json!({"instance": format!("pod-{pod}"), "region": (["eu", "us"][pod as usize % 2]), "tier": "gold"});
        let event = json!({"app_id": "shop", "timestamp": time(minute), "response_time_ms": ms(pod) + number % 7,
            "status": 200, "route": "/cart", "labels": labels});
        format!("{event}\n")
    };
    (0..count).map(line).collect()
}

/// Runs a command that must exit with `code`. Returns its stdout and its stderr.
fn run(node: &Node, line: &str, code: i32) -> String {
    let output = hourmark(&line.split(' ').chain(["--server", node.http.as_str()]).collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

fn wait_until_stored(node: &Node) {
    let is_stored =
        || node.query("/v1/cluster")["partitions"].as_array().unwrap().iter().all(|one| one["lag_events"] == 0);
    eventually("a checkpoint", || is_stored().then_some(()));
}

fn counts(rows: &Value) -> Vec<u64> {
    rows.as_array().unwrap().iter().map(|row| row["count"].as_u64().unwrap()).collect()
}

/// The second of three hours has 600 requests from 300 pods, and the others have 40 from 4.
fn check_three_hours(node: &Node, start: i64, consistency: &str) {
    let range = format!("app_id=shop&from={}&to={}&{consistency}", time(start), time(start + 180));
    let get = |path: &str| node.query(&format!("/v1/{path}&{range}"));
    let apart = json!({"labels_apart": [{"label": "instance", "hours": [{"from": time(start + 60), "to": time(start + 120)}]}]});

    // Single labels, and the combination of the others, have all hours.
    for (path, expected) in [("label=instance:pod-0", [10, 3, 10]), ("label=region:eu&label=tier:gold", [20, 300, 20])]
    {
        let series = get(&format!("series?{path}"));
        assert_eq!((counts(&series["points"]), series.get("coverage")), (expected.into(), None), "{path}");
    }

    let both = "label=instance:pod-0&label=region:eu";
    let series = get(&format!("series?{both}"));
    assert_eq!((counts(&series["points"]), &series["coverage"]), (vec![10, 10], &apart));
    assert_eq!(series["missing_points"][0]["coverage"], apart);
    let top = get("top?group_by=instance&label=region:eu");
    assert_eq!((counts(&top["groups"]), &top["total"]["count"], &top["coverage"]), (vec![20, 20], &json!(40), &apart));
    let budget = get(&format!("summary?{both}&below=500&slo=99"));
    assert_eq!((&budget["count"], &budget["slo"]["undecided_reason"]), (&json!(20), &json!("labels_apart")));
}

#[test]
fn a_combination_names_the_hours_in_which_a_label_had_too_many_values_and_has_no_part_of_them() {
    let mut cluster = single(&["--checkpoint-interval", "50ms"]);
    let node = &mut cluster.nodes[0];
    let start = (Timestamp::now().as_second() / 3600 - 4) * 60;
    // In the second hour, the first pod is stored in a set. Its later events are apart, and are read while they are open and once stored.
    let early =
        [requests(start, 40, 4, |_| 10), requests(start + 120, 40, 4, |_| 10), requests(start + 60, 100, 100, |_| 10)];
    node.post_surely("p", 1, &early.concat());
    wait_until_stored(node);
    node.signal("KILL");
    node.set("--checkpoint-interval", "60s");
    node.start();
    node.post_surely("p", 2, &String::from_iter(requests(start + 61, 500, 300, |_| 10).split_inclusive('\n').rev()));
    check_three_hours(node, start, "consistency=linearizable");
    node.signal("KILL");
    node.set("--checkpoint-interval", "50ms");
    node.start();
    wait_until_stored(node);
    check_three_hours(node, start, "consistency=local");

    let range = format!("--from {} --to {}", time(start), time(start + 180));
    let note = format!("leaves out the hours from {} to {}", time(start + 60), time(start + 120));
    let only_that_hour = format!("--from {} --to {}", time(start + 60), time(start + 120));
    for (line, code) in [
        (format!("query shop --label instance:pod-0 --label region:eu {range}"), 0),
        (format!("query shop --step total --label instance:pod-0 --label region:eu {only_that_hour}"), 3),
        (format!("top --group-by instance --label region:eu {range}"), 0),
        (format!("top --group-by instance --label region:eu {only_that_hour}"), 3),
        (format!("export --group-by instance --label region:eu {range}"), 0),
        (
            format!(
                "compare shop --group-by instance --value pod-0 --baseline pod-2 --label tier:gold --fail-if p95>+20% {range}"
            ),
            1,
        ),
    ] {
        let text = run(node, &line, code);
        assert!(text.contains(&note) && text.contains("\"instance\""), "{line}: {text}");
    }

    let earlier = format!("--from {} --to {} --compare previous -o table", time(start + 120), time(start + 180));
    let text = run(node, &format!("top --app shop --group-by instance --label region:eu {earlier}"), 0);
    assert!(text.contains("before: no known events") && text.contains("unknown") && !text.contains(" new"), "{text}");
    let matcher = hourmark_client::encode("hourmark_requests_total{region='eu'}");
    let list = node.query(&format!("/api/v1/label/instance/values?match[]={matcher}&start={}", start * 60));
    assert!(list["warnings"].to_string().contains(&note), "{list}");

    let promql = |query: &str| {
        let query = hourmark_client::encode(&query.replace("ALL", "hourmark_requests_total"));
        request(&node.http, "GET", &format!("/api/v1/query?query={query}&time={}", (start + 180) * 60), &[], &[])
            .unwrap()
            .body
    };
    let whole = promql("sum by (region, tier) (increase(ALL[3h]))");
    assert_eq!((&whole["data"]["result"][0]["value"][1], whole.get("warnings")), (&json!("340"), None), "{whole}");
    let partial = promql("sum(increase(ALL{region='eu', instance='pod-0'}[3h]))");
    assert!(
        partial["data"]["result"][0]["value"][1] == "20" && partial["warnings"].to_string().contains(&note),
        "{partial}"
    );
    let unknown = promql("sum by (region, instance) (increase(ALL[3h]))");
    assert!(unknown["error"].as_str().unwrap().contains("cannot be combined with others"), "{unknown}");

    let arguments =
        json!({"app": "shop", "label": ["instance:pod-0", "region:eu"], "from": time(start), "to": time(start + 180)});
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "statistics", "arguments": arguments}});
    let headers = [("content-type", "application/json"), ("accept", "application/json, text/event-stream")];
    let response = request(&node.http, "POST", "/mcp", &headers, call.to_string().as_bytes()).unwrap().body;
    let text = response["result"]["content"][0]["text"].as_str().unwrap();
    assert!(text.contains(&note) && text.contains("\n20,"), "{text}");
}

#[test]
fn no_verdict_rests_on_the_hours_in_which_a_value_or_a_name_had_a_place() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let start = (Timestamp::now().as_second() / 3600 - 6) * 60;
    let event = |app: &str, minute: i64, status: u16, labels: Value| {
        let event = json!({"app_id": app, "timestamp": time(start + minute), "response_time_ms": 10, "status": status, "labels": labels});
        format!("{event}\n")
    };
    let tenants = |app, minute, status| {
        ["a", "b"].map(|name| event(app, minute, status, json!({"tenant": name})).repeat(400)).concat()
    };
    let values =
        String::from_iter((0..1000).map(|number| event("values", 180, 200, json!({"tenant": format!("t{number}")}))));
    let names = event("names", 180, 200, Value::from_iter((0..8).map(|number| (format!("k{number}"), "x"))));
    node.post_surely("p", 1, &[tenants("values", 0, 200), tenants("names", 0, 200), values, names].concat());
    node.post_surely("p", 2, &[tenants("values", 190, 500), tenants("names", 190, 500)].concat());

    let note =
        format!("leaves out the hours from {} to {}. Some events have lost", time(start + 180), time(start + 240));
    for app in ["values", "names"] {
        let line = format!("compare {app} --group-by tenant --value a --baseline b --fail-if errors>1%");
        let text = run(node, &line, 1);
        assert!(text.contains(&note) && text.contains("cannot be checked"), "{text}");
        run(node, &format!("{line} --from {} --to {}", time(start), time(start + 120)), 0);
    }
    let budget = |path: &str| node.query(&format!("/v1/{path}&app_id=values&below=500&slo=99&from={}", time(start)));
    assert_eq!(budget("summary?label=tenant:a")["slo"]["undecided_reason"], "labels_apart");
    assert_eq!(budget("top?label=tenant:a")["coverage"]["labels_apart"][0]["dropped"], true);
    assert_eq!(budget("series?step=1h&label=tenant:a")["missing_points"][0]["from"], time(start + 180));
    assert_eq!(budget("summary?label=tenant:t7").get("coverage"), None);
}

#[test]
fn compare_takes_two_values_of_any_label_or_the_times_around_a_moment() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let start = Timestamp::now().as_second() / 60 - 30;
    // Pod 1 becomes three times as slow within the eleventh minute.
    let minute =
        |minute: i64| requests(start + minute, 200, 4, move |pod| if pod == 1 && minute >= 10 { 300 } else { 100 });
    node.post_surely("p", 1, &String::from_iter((0..16).map(minute)));

    let moment = Timestamp::from_second((start + 10) * 60 + 30).unwrap();
    let around = node.query(&format!("/v1/compare?app_id=shop&at={moment}"));
    let [before, after] = ["baseline", "current"].map(|side| &around["total"][side]["count"]);
    assert_eq!((before, after, &around["verdict"]), (&json!(2000), &json!(1000), &json!("worse")), "{around}");
    assert_eq!(around["routes"][0]["route"], "/cart");

    for (line, code, part) in [
        (format!("--at {moment} --fail-if route:p95>+20%"), 1, "in route \"/cart\""),
        (format!("--at {moment} --label region:us --fail-if p95>+20%"), 1, "FAILED"),
        (format!("--at {moment} --label region:eu --fail-if p95>+20%"), 0, "passed"),
        (format!("--at {moment} --label region:eu --fail-if route:p95>+20%"), 2, "remove the conditions on routes"),
        (format!("--at {moment} --last 5m"), 2, "is not within the time range"),
        ("--at 2261-01-01".to_owned(), 2, "--at: "),
        ("--group-by instance --value pod-1 --baseline pod-3 --last 21m --fail-if p95>+20%".to_owned(), 1, "FAILED"),
        ("--group-by instance --value pod-0 --baseline pod-3 --fail-if p95>+20%".to_owned(), 0, "passed"),
        ("--group-by instance --value pod-9 --baseline pod-3".to_owned(), 3, "Values in this range: \"pod-0\""),
        ("--version 2 --baseline 1 --fail-if p95>+20%".to_owned(), 1, "To compare two times, use --at"),
        (format!("--at {moment} --wait 0 --fail-if count<5000"), 1, "too early to tell: after 0"),
    ] {
        let text = run(node, &format!("compare shop {line}"), code);
        assert!(text.contains(part), "{line}: {text}");
    }
}

#[test]
fn compare_waits_until_enough_requests_have_arrived() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let start = Timestamp::now().as_second() / 60 - 10;
    node.post_surely("p", 1, &(requests(start, 400, 1, |_| 100) + &requests(start + 5, 60, 1, |_| 100)));
    let line = format!("compare shop --at {} --wait 10m --fail-if p95>+20% --server {}", time(start + 5), node.http);
    let mut command = Command::new(crate::support::binary());
    let mut child = command.args(line.split(' ')).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.next().unwrap().starts_with("waiting: 60 of 100 requests since"));
    node.post_surely("p", 2, &requests(start + 6, 60, 1, |_| 100));
    let rest = Vec::from_iter(lines);
    assert!(child.wait().unwrap().success() && rest.iter().any(|line| line.starts_with("passed")), "{rest:?}");
}
