//! The error messages that `hourmark report` lists, and that a node stores.

use crate::support::{hourmark, request, single};
use serde_json::Value;

fn path(case: &str) -> String {
    format!("{}/tests/data/formats/messages/{case}", env!("CARGO_MANIFEST_DIR"))
}

/// Returns the count and the message of each kind of error.
fn errors(case: &str) -> Vec<(u64, String)> {
    let report: Value = serde_json::from_slice(&hourmark(&["report", "-o", "json", &path(case)]).stdout).unwrap();
    let entry = |error: &Value| (error["count"].as_u64().unwrap(), error["error_message"].as_str().unwrap().to_owned());
    report["errors"].as_array().unwrap().iter().map(entry).collect()
}

/// Asserts that the errors have these counts, and messages with these parts.
fn assert_errors(case: &str, expected: &[(u64, &str)]) {
    let found = errors(case);
    let is_found = |(count, part): &(u64, &str)| found.iter().any(|error| error.0 == *count && error.1.contains(part));
    assert!(found.len() == expected.len() && expected.iter().all(is_found), "{case}: {found:#?}");
}

#[test]
fn values_go_and_the_kind_of_error_stays() {
    let case = "120-values-in-error-messages.ndjson";
    let kinds = ["not-null", "users_name", "users.full_name", "name_1", "Deadlock", "insert into", "14 characters"];
    assert_errors(
        case,
        &[&kinds[..], &["rejected value", "rate limit"]].concat().into_iter().map(|kind| (1, kind)).collect::<Vec<_>>(),
    );
    for (_, message) in errors(case) {
        assert!(
            ["Marta", "Quill", "Tulip", "1984", "Elm", "2001:"].iter().all(|value| !message.contains(value)),
            "{message}"
        );
    }
}

#[test]
fn reasons_stay() {
    let case = "121-reason-taken-for-a-secret.ndjson";
    let text = std::fs::read_to_string(path(case)).unwrap();
    let events: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_errors(case, &Vec::from_iter(events.iter().map(|event| (1, event["error_message"].as_str().unwrap()))));
}

#[test]
fn errors_are_grouped_by_their_causes_and_codes() {
    assert_errors("122-cause-at-the-end.ndjson", &[(1, "Connection refused"), (3, "No route to host")]);
    assert_errors("123-kinds-of-errors.ndjson", &[(1, "code 401"), (9, "code 503"), (20, "rejected")]);
}

#[test]
fn an_exception_is_more_telling_than_a_status_in_a_file_and_on_a_node() {
    let case = "124-status-hides-the-exception.json";
    let parts = ["TypeError: price is undefined", "System.InvalidOperationException", "KeyError: currency"];
    assert_errors(case, &parts.map(|part| (1, part)));

    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    // Exemplars expire, and only two failures of a route are kept in five minutes. So each span gets a recent time and its own app.
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos().to_string();
    let export: Value = serde_json::from_str(&std::fs::read_to_string(path(case)).unwrap()).unwrap();
    for (span, expected) in export["resourceSpans"][0]["scopeSpans"][0]["spans"].as_array().unwrap().iter().zip(parts) {
        let mut span = span.clone();
        span["startTimeUnixNano"] = now.as_str().into();
        span["endTimeUnixNano"] = now.as_str().into();
        let app = span["spanId"].as_str().unwrap();
        let body = serde_json::json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}).to_string();
        let headers = [("Content-Type", "application/json"), ("Hourmark-App", app)];
        assert_eq!(request(&node.http, "POST", "/v1/traces", &headers, body.as_bytes()).unwrap().status, 200);
        let stored = &node.query(&format!("/v1/exemplars?app_id={app}&last=1h"))["exemplars"][0];
        assert_eq!([&stored["error_message"], &stored["error_group"]], [expected; 2]);
    }
}
