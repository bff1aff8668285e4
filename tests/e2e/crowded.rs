//! A table of producers that is full.

use crate::support::{event, eventually, hourmark, request, serve, single};
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const TIME: &str = "2026-03-01T10:15:03Z";

/// With 24 replicas, a node has the smallest tables, and so many producers of one request fill one.
const PRODUCERS: usize = 31_000;
const THREADS: usize = 100;

/// The node's address, and the highest sequence that it has answered.
type Proxy = Arc<(String, watch::Sender<u64>)>;

/// Holds the request with sequence 1 until the table would have forgotten that number, or until the sender has stopped.
async fn forward(
    State(proxy): State<Proxy>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> (StatusCode, String) {
    let sequence = headers.get("hourmark-sequence").map_or(0, |value| value.to_str().unwrap().parse().unwrap());
    // The claims of the file's beginning have hashes as their numbers.
    let sequence = if sequence > u64::from(u32::MAX) { 0 } else { sequence };
    let mut answered = proxy.1.subscribe();
    while sequence == 1
        && *answered.borrow_and_update() < 20
        && tokio::time::timeout(Duration::from_secs(2), answered.changed()).await.is_ok()
    {}
    let address = proxy.0.clone();
    let call = move || {
        let kept = headers.iter().filter(|(name, _)| name.as_str().starts_with("hourmark") || *name == "content-type");
        let kept: Vec<_> = kept.map(|(name, value)| (name.as_str(), value.to_str().unwrap())).collect();
        request(&address, method.as_str(), &uri.to_string(), &kept, &body).unwrap()
    };
    let response = tokio::task::spawn_blocking(call).await.unwrap();
    proxy.1.send_modify(|highest| *highest = sequence.max(*highest));
    (StatusCode::from_u16(response.status).unwrap(), response.body.to_string())
}

#[test]
fn an_import_with_a_slow_request_finishes_in_a_full_table() {
    let cluster = single(&["--partitions", "24"]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    std::thread::scope(|scope| {
        for thread in 0..THREADS {
            let workers = (thread..PRODUCERS).step_by(THREADS);
            scope.spawn(|| {
                workers.for_each(|worker| _ = node.post_surely(&format!("w{worker}"), 0, &event("shop", TIME, "1")))
            });
        }
    });

    let file = cluster.directory.path().join("events.ndjson");
    std::fs::write(&file, (0..5000).map(|number| event("shop", TIME, &number.to_string())).collect::<String>())
        .unwrap();
    let proxy =
        serve(axum::Router::new().fallback(forward).with_state(Arc::new((node.http.clone(), watch::Sender::new(0)))));
    let sent = hourmark(&["send", file.to_str().unwrap(), "--body-bytes", "8KiB", "--server", &proxy]);
    assert!(sent.status.success(), "{sent:?}");
    assert_eq!(node.query("/v1/apps/shop/summary")["count"], PRODUCERS + 5000);
    eventually("the warning", || node.run(0, "status -o table").contains("only the last 8 requests").then_some(()));
}
