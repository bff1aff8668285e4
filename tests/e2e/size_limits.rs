//! Imports through a proxy that limits the size of requests.

use crate::support::{Node, event, hourmark, request, serve, single};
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
