//! Clients are told to connect again, so that a load balancer can move them.

use super::*;
use crate::http::connections::AGE_MAX;
use tokio::time::{Instant, sleep};

const GO_AWAY: u8 = 7;

#[tokio::test(start_paused = true)]
async fn a_node_that_cannot_serve_ends_the_connection_after_its_response() {
    let site = Site::start(Limits::default()).await;
    let start = Instant::now();
    let mut response = String::new();
    site.begin(&request("GET /unavailable")).await.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 503") && response.contains("connection: close"), "{response}");

    let mut stream = site.connect().await;
    stream.write_all(&[PREFACE, &frame(1, 5, 1, b"\x82\x86\x04\x0c/unavailable\x01\x01x")].concat()).await.unwrap();
    read_frame(&mut stream, GO_AWAY).await;
    assert_eq!(start.elapsed().as_secs(), 0);
}

#[tokio::test(start_paused = true)]
async fn an_old_connection_ends_with_its_next_response_unless_its_requests_are_pipelined() {
    let site = Site::start(Limits::default()).await;
    for (depth, expected) in [(1, [false, false, true]), (2, [false; 3])] {
        let mut stream = site.connect().await;
        for is_last in expected {
            stream.write_all(&HELLO.repeat(depth)).await.unwrap();
            for _ in 0..depth {
                let response = read_until(&mut stream, "hello").await;
                assert!(response.starts_with("HTTP/1.1 200"), "{response}");
                assert_eq!(response.contains("connection: close"), is_last, "{response}");
            }
            sleep(AGE_MAX / 2).await;
        }
    }
}
