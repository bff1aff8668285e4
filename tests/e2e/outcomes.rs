//! Every interface gives the true error rate, however a sender marks its failures.

use crate::support::{Node, eventually, hourmark, request, single};
use serde_json::{Value, json};

const RANGE: &str = "from=2026-01-01T12:00:00Z&to=2026-01-01T14:00:00Z";

/// Returns 1,000 events in the 100 minutes from 12:00. The first ten have the fields of `failure` and the route `/pay`, as 90 others do.
fn events(app: &str, failure: &str, other: &str) -> String {
    let event = |number: u32| {
        let (minute, route) = (number / 10, if number < 100 { "pay" } else { "list" });
        let time = format!("2026-01-01T{}:{:02}:00Z", 12 + minute / 60, minute % 60);
        let fields = if number < 10 { failure } else { other };
        format!(
            r#"{{"app_id":"{app}","timestamp":"{time}","response_time_ms":5,"route":"{route}","labels":{{"zone":"{route}"}}{fields}}}"#
        )
    };
    (0..1000).map(|number| event(number) + "\n").collect()
}

fn rates(rows: &Value) -> Vec<Option<f64>> {
    rows.as_array().unwrap_or_else(|| panic!("{rows}")).iter().map(|row| row["error_rate"].as_f64()).collect()
}

/// Returns the first array of a response whose rows have an error rate.
fn rows(node: &Node, path: &str) -> Vec<Option<f64>> {
    let response = node.query(path);
    let found = response.as_object().unwrap().values().find(|value| value[0].get("error_rate").is_some());
    rates(found.unwrap_or_else(|| panic!("{path}: {response}")))
}

#[test]
fn one_percent_of_failures_is_one_percent_everywhere() {
    let cluster = single(&["--partitions", "1"]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let apps = [
        ("a", r#","error":"timeout""#, ""),
        ("b", r#","status":0"#, r#","status":200"#),
        ("c", r#","status":14"#, r#","status":0"#),
    ];
    for (sequence, (app, failure, other)) in (0..).zip(apps) {
        let body = events(app, failure, other);
        node.post_surely("test", sequence, &body);
        for range in [RANGE, "from=2026-01-01T11:58:00Z&to=2026-01-01T13:50:00Z"] {
            assert_eq!(node.query(&format!("/v1/apps/{app}/summary?{range}"))["error_rate"], 0.01, "{app}");
        }

        let file = cluster.directory.path().join(app);
        std::fs::write(&file, body).unwrap();
        let report = |condition| hourmark(&["report", file.to_str().unwrap(), "-o", "json", "--fail-if", condition]);
        assert_eq!(
            ["errors>1%", "errors>0.9%"].map(|condition| report(condition).status.success()),
            [true, false],
            "{app}"
        );
        assert_eq!(serde_json::from_slice::<Value>(&report("errors>1%").stdout).unwrap()["total"]["error_rate"], 0.01);
    }
    node.post_surely("test", 3, &events("d", "", ""));
    node.post_surely("test", 4, &events("e", r#","error":true"#, r#","error":true"#));
    node.post_surely("test", 5, &events("f", r#","error":true"#, "").replacen("}}\n", "},\"status\":200}\n", 190));

    // Apps are decided one by one: `d` stays unknown, and `f` has only 200 outcomes.
    let total = 1040.0 / 4200.0;
    let one = Some(0.01);
    assert_eq!(node.query(&format!("/v1/top?{RANGE}"))["total"]["error_rate"], total);
    assert_eq!(rows(node, &format!("/v1/top?{RANGE}&by=error_rate")), [Some(1.0), Some(0.05), one, one, one, None]);
    assert_eq!(rows(node, &format!("/v1/apps/a/hours?{RANGE}")), [Some(10.0 / 600.0), Some(0.0)]);
    assert_eq!(rows(node, &format!("/v1/series?{RANGE}&app_id=a&step=hour")), [Some(10.0 / 600.0), Some(0.0)]);
    assert_eq!(rows(node, &format!("/v1/series?{RANGE}&step=hour"))[1], Some(400.0 / 1600.0));
    for group in ["route", "zone"] {
        let path = format!("/v1/top?{RANGE}&app_id=a&group_by={group}&by=error_rate");
        assert_eq!(rows(node, &path), [Some(0.1), Some(0.0)]);
    }
    assert_eq!(node.query(&format!("/v1/top?{RANGE}&route=list"))["total"]["outcome_count"], 3700);
    assert_eq!(node.query(&format!("/v1/apps/a/summary?{RANGE}&route=list"))["error_rate"], 0.0);
    assert_eq!(node.query(&format!("/v1/top?{RANGE}&prefix=a&outcome=ok"))["total"]["count"], 990);

    let printed: Value = serde_json::from_str(&node.run(0, "query a --date 2026-01-01 --step total -o json")).unwrap();
    assert_eq!(printed["error_rate"], 0.01, "{printed}");

    let sum =
        |outcome: &str| format!("sum(increase(hourmark_requests_total%7Bapp_id=%22a%22,outcome{outcome}%7D%5B2h%5D))");
    for (query, expected) in
        [(sum("=%22ok%22"), "990"), (format!("{}/{}", sum("=%22error%22"), sum("!=%22unknown%22")), "0.01")]
    {
        let response = node.query(&format!("/api/v1/query?time=2026-01-01T14:00:00Z&query={query}"));
        assert_eq!(response["data"]["result"][0]["value"][1], expected, "{response}");
    }

    let parameters = json!({"name": "statistics", "arguments": {"app": "a", "from": "2026-01-01", "to": "2026-01-02"}});
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": parameters}).to_string();
    let answer = request(&node.http, "POST", "/mcp", &[("content-type", "application/json")], call.as_bytes()).unwrap();
    let text = answer.body["result"]["content"][0]["text"].as_str().unwrap();
    assert!(text.contains("1000,10,1") && !text.contains("1000,10,100"), "{text}");
}

/// Like [`Node::run`], but returns stderr.
fn stderr_of(node: &Node, code: i32, line: &str) -> String {
    let output = hourmark(&Vec::from_iter(line.split(' ').chain(["--server", &node.http])));
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// Returns the error rate and the stderr of a report.
fn report_of(body: &str) -> (Option<f64>, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, body).unwrap();
    let output = hourmark(&["report", file.path().to_str().unwrap(), "-o", "json"]);
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    (report["total"]["error_rate"].as_f64(), String::from_utf8(output.stderr).unwrap())
}

#[test]
fn a_few_successes_keep_the_true_error_rate_and_more_get_a_note() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    for (sequence, (app, successes, rate)) in (0..).zip([("few", 1, 0.01), ("more", 190, 0.05)]) {
        let body = events(app, r#","error":true"#, "").replacen("}}\n", "},\"status\":200}\n", successes);
        node.post_surely("test", sequence, &body);
        assert_eq!(node.query(&format!("/v1/apps/{app}/summary?{RANGE}"))["error_rate"], rate, "{app}");
        let (reported, stderr) = report_of(&body);
        assert_eq!(reported, Some(rate), "{app}");
        let [query, top] =
            ["query", "top --prefix"].map(|words| stderr_of(node, 0, &format!("{words} {app} --date 2026-01-01")));
        assert_eq!(stderr.contains("error rate covers only 200 of 1000 requests"), app == "more", "{stderr}");
        for text in [query, top] {
            assert_eq!(text.contains("The outcome of 800 requests is unknown"), app == "more", "{text}");
        }
    }
}

#[test]
fn status_0_is_a_success_only_if_something_shows_grpc() {
    let (rate, stderr) = report_of(&events("a", r#","status":0"#, ""));
    assert!(rate.is_none() && stderr.contains("events with status 0 have no outcome"), "{rate:?} {stderr}");

    // Only the first request shows gRPC, so the zeros of the second have no outcome.
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.post_surely("test", 0, &events("a", r#","status":14"#, r#","status":0"#));
    node.post_surely("test", 1, &events("a", r#","status":0"#, r#","status":0"#));
    assert_eq!(node.query(&format!("/v1/apps/a/summary?{RANGE}"))["error_rate"], 0.005);
}

#[test]
fn the_first_failures_of_an_app_that_marks_only_failures_are_a_regression() {
    // Version 1 runs from 12:00 without failures, version 2 from 13:00 with 10%, and version 3 from 14:00 without failures.
    let bodies = [1, 2, 3].map(|version: u32| {
        let event = |number: u32| {
            let time = format!("2026-01-01T{}:{:02}:00Z", 11 + version, number / 20);
            let mut event = json!({"app_id": "a", "timestamp": time, "response_time_ms": 5, "route": "pay"});
            event["labels"] = json!({"version": version.to_string()});
            if version == 2 && number.is_multiple_of(10) {
                event["error"] = true.into();
            }
            format!("{event}\n")
        };
        (0..1000).map(event).collect::<String>()
    });
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.post_surely("test", 0, &bodies.concat());
    let file = |version: usize| {
        let path = cluster.directory.path().join(format!("version-{version}"));
        std::fs::write(&path, &bodies[version - 1]).unwrap();
        path.to_str().unwrap().to_owned()
    };
    for (version, verdict, code) in [(2, "worse", 1), (3, "better", 0)] {
        let baseline = version - 1;
        let path = format!("/v1/compare?app_id=a&version={version}&baseline={baseline}&from=2026-01-01&to=2026-01-02");
        assert_eq!(node.query(&path)["verdict"], verdict);

        let hour = format!("from=2026-01-01T{}:00:00Z&to=2026-01-01T{}:00:00Z", 11 + version, 12 + version);
        for (path, pointer) in [("apps/a/summary", "/change/verdict"), ("top", "/apps/0/change/verdict")] {
            let found = node.query(&format!("/v1/{path}?{hour}&compare=hour"));
            assert_eq!(found.pointer(pointer), Some(&json!(verdict)), "{found}");
        }

        let gate =
            format!("compare a --version {version} --baseline {baseline} --date 2026-01-01 --fail-if errors>+1%");
        let text = stderr_of(node, code, &gate);
        assert!(!text.contains("cannot be checked"), "{text}");

        let report = hourmark(&["report", &file(version), "--baseline", &file(baseline), "-o", "json"]);
        assert_eq!(serde_json::from_slice::<Value>(&report.stdout).unwrap()["change"]["verdict"], verdict);
    }
}

#[test]
fn a_failure_without_a_duration_counts_only_as_a_request_and_an_error() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let row =
        |number| if number % 10 == 0 { "a,2026-01-01T12:00:00Z,504,-1\n" } else { "a,2026-01-01T12:00:00Z,200,50\n" };
    let table = "service,time,status,duration_ms\n".to_owned() + &(0..1000).map(row).collect::<String>();
    eventually("an ack", || node.post(&[("content-type", "text/csv")], &table).filter(|answer| answer.status == 200));
    let found = node.query("/v1/apps/a/summary?q=0.05");
    let numbers = [
        &found["count"],
        &found["error_count"],
        &found["min_ms"],
        &found["average_ms"],
        &found["quantiles"][0]["value_ms"],
    ];
    assert_eq!(numbers.map(Value::as_f64), [1000.0, 100.0, 50.0, 50.0, 50.0].map(Some));
}

#[test]
fn a_form_is_rejected_as_a_form() {
    let cluster = single(&[]);
    let form = b"app_id=shop&timestamp=2026-12-22T20%3A15%3A03Z&response_time_ms=20&route=GET+%2Fcart%2F7&status=200";
    for content_type in ["application/x-www-form-urlencoded", "application/json"] {
        let post = || request(&cluster.nodes[0].http, "POST", "/v1/events", &[("content-type", content_type)], form);
        let answer = eventually("a response", || post().filter(|answer| answer.status != 503));
        assert!(answer.status == 400 && answer.body.to_string().contains("json=event"), "{answer:?}");
    }
}
