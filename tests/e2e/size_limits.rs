//! Requests that are too large for a proxy or for a batch.

use crate::support::{Node, Nodes, event, eventually, hourmark, request, serve, single};
use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode, Uri};
use serde_json::{Value, json};

fn proxy(node: &Node, bytes_max: usize) -> String {
    let upstream = node.http.clone();
    serve(Router::new().fallback(async move |uri: Uri, headers: HeaderMap, body: Bytes| {
        if body.len() > bytes_max {
            return (StatusCode::PAYLOAD_TOO_LARGE, "<html>too large</html>".to_owned());
        }
        let headers = headers.iter().map(|(name, value)| (name.as_str(), value.to_str().unwrap()));
        let headers =
            Vec::from_iter(headers.filter(|(name, _)| name.starts_with("hourmark") || *name == "content-type"));
        let response = request(&upstream, "POST", &uri.to_string(), &headers, &body).unwrap();
        (StatusCode::from_u16(response.status).unwrap(), response.body.to_string())
    }))
}

#[test]
fn an_import_completes_and_counts_once_whatever_limits_its_attempts_meet() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    for format in ["ndjson", "binary"] {
        // The later lines make larger batches.
        let line = |number: u64| match number {
            700 => "not an event\n".to_owned(),
            _ => event(&format!("{format}-{:040}", number.saturating_sub(500)), "2026-03-01T10:15:03Z", "1"),
        };
        let file = cluster.directory.path().join(format);
        std::fs::write(&file, (1..=1000).map(line).collect::<String>()).unwrap();
        let send = |bytes_max| {
            let server = proxy(node, bytes_max);
            hourmark(&["send", file.to_str().unwrap(), "--format", format, "--body-bytes=32KiB", "--server", &server])
        };
        for (bytes_max, expected) in [(5000, [999, 0]), (5000, [0, 999]), (usize::MAX, [0, 999])] {
            let output = send(bytes_max);
            let totals: Value = serde_json::from_slice(&output.stdout).unwrap();
            assert_eq!(json!([totals["accepted"], totals["duplicate"]]), json!(expected), "{output:?}");
            assert!(String::from_utf8_lossy(&output.stderr).contains("line 700"), "{output:?}");
        }
        let output = send(500);
        assert!(String::from_utf8_lossy(&output.stderr).contains("was sent before"), "{output:?}");
        assert_eq!(serde_json::from_slice::<Value>(&output.stdout).unwrap()["accepted"], 0);
    }
}

/// Returns a route of 230 bytes that has no ID.
fn long_route(number: u32) -> String {
    let name: String = format!("{number:05}").bytes().map(|digit| char::from(digit - b'0' + b'g')).collect();
    format!("/{name}-page-of-the-shop").repeat(10)
}

/// Posts a table, which must be rejected for its size, and then imports it twice with `hourmark send` and these flags.
fn reject_and_send(cluster: &Nodes, table: &str, query: &str, flags: &str) {
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let headers = [("content-type", "text/csv")];
    let response = request(&node.http, "POST", &format!("/v1/events{query}"), &headers, table.as_bytes()).unwrap();
    assert_eq!(response.refusal(), (413, "too_large"), "{response:?}");
    assert!(response.body["detail"].as_str().unwrap().contains("split"), "{response:?}");
    assert_eq!(node.query("/v1/apps")["apps"], json!([]));

    let file = cluster.directory.path().join("table.csv");
    std::fs::write(&file, table).unwrap();
    let events = table.lines().count() - 1;
    for expected in [[events, 0], [0, events]] {
        let totals: Value = serde_json::from_str(&node.run(0, &format!("send {}{flags}", file.display()))).unwrap();
        assert_eq!(json!([totals["accepted"], totals["duplicate"]]), json!(expected));
    }
}

#[test]
fn a_request_that_fits_only_without_its_outcomes_is_rejected_and_send_keeps_them() {
    let cluster = single(&[]);
    // A row takes nine bytes of a batch, and two more for its status.
    let row = |number: u64| {
        let time = 1_772_359_200_000 + number % 2 * 3_000_000;
        format!("a,{time},{}.123457,{}\n", 300 + number % 7, if number.is_multiple_of(100) { 500 } else { 200 })
    };
    let table = format!("app,time,took_ms,status\n{}", (0..420_000).map(row).collect::<String>());
    reject_and_send(&cluster, &table, "", "");
    let hour = cluster.nodes[0].query("/v1/apps/a/hours/2026-03-01T10");
    assert_eq!(json!([hour["count"], hour["error_count"]]), json!([420_000, 4200]), "{hour}");
}

#[test]
fn a_request_whose_routes_or_labels_do_not_fit_is_rejected_and_send_keeps_them() {
    // No app reaches its limit of routes or label values, but together they have 5 MB of names.
    let row = |number: u32| format!("app-{},2026-03-01T10:15:03Z,1,{}\n", number % 25, long_route(number));
    let rows: String = (0..22_500).map(row).collect();
    for (column, query, flags, rows_by) in
        [("route", "", "", "group_by=route"), ("x", "?label=x%3Dx", " --label x=x", "group_by=x")]
    {
        let cluster = single(&["--partitions", "1"]);
        let table = format!("app,time,took_ms,{column}\n{rows}");
        reject_and_send(&cluster, &table, query, &format!("{flags} --body-bytes 16MiB"));
        for app in ["app-0", "app-24"] {
            let path = format!("/v1/top?app_id={app}&from=2026-03-01T10:00:00Z&to=2026-03-01T11:00:00Z&{rows_by}");
            assert_eq!(cluster.nodes[0].query(&path)["overflowed"], false);
        }
    }
}

#[test]
fn an_export_whose_routes_do_not_fit_counts_with_its_outcomes_because_exporters_do_not_split() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let span = |number: u32| {
        json!({
            "kind": 2,
            "startTimeUnixNano": "1772360103000000000",
            "endTimeUnixNano": "1772360104000000000",
            "status": {"code": if number.is_multiple_of(100) { 2 } else { 1 }},
            "attributes": [{"key": "http.route", "value": {"stringValue": long_route(number)}}],
        })
    };
    let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": "a"}}]});
    let spans = Vec::from_iter((0..22_500).map(span));
    let export = json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]}).to_string();
    let headers = [("content-type", "application/json")];
    // Like an exporter, it repeats a request that a slow machine has not answered in time.
    let send = || request(&node.http, "POST", "/v1/traces", &headers, export.as_bytes()).unwrap();
    let response = eventually("the export", || Some(send()).filter(|response| response.status != 503));
    assert_eq!(response.status, 200, "{response:?}");
    let hour = node.query("/v1/apps/a/hours/2026-03-01T10");
    assert_eq!(json!([hour["count"], hour["error_count"]]), json!([22_500, 225]), "{hour}");
}
