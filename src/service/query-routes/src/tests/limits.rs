//! The limits on large queries, as clients see them.

use crate::tests::Router as _;
use axum::body::Body;
use axum::http::Request;
use futures::FutureExt as _;
use hourmark_metrics::Resource;
use hourmark_query::limits::SMALL_BYTES_MAX;
use hourmark_query_testing::{Fake, Leaders};
use hourmark_server::http::Routes;
use hourmark_server_testing::{Seen, ask, send, with_key};
use std::time::Duration;
use tokio::time::Instant;

#[tokio::test(start_paused = true)]
async fn local_ranges_wait_neither_for_a_leader_nor_for_others_writes() {
    let mut fake = Fake::new(3);
    fake.settings.ranges_max = 1;
    fake.record("a", 0, 1);
    fake.checkpoint();
    fake.set_leaders(Leaders::Missing);
    let router = fake.router();
    let local = async {
        tokio::time::sleep(Duration::from_millis(1)).await;
        let begin = Instant::now();
        let seen = ask(&router, "/v1/apps/a/summary?consistency=local").await;
        (seen.status, begin.elapsed())
    };
    let without_leader = ask(&router, "/v1/apps/a/summary");
    let without_write = ask(&router, "/v1/apps?consistency=local&after=0.99");
    let (without_leader, without_write, (status, waited)) = tokio::join!(without_leader, without_write, local);
    assert_eq!((without_leader.refusal().0, without_write.refusal().0), (503, 503));
    assert_eq!((status.as_u16(), waited), (200, Duration::ZERO));
}

#[tokio::test]
async fn large_responses_that_nobody_reads_leave_room_for_small_ones_alone() {
    let mut fake = Fake::new(1);
    (0..200).for_each(|hour| fake.record("a", hour, 1));
    let page = "/v1/apps/a/hours";
    let bytes = ask(&fake.router(), page).await.body.len();
    assert!(bytes > SMALL_BYTES_MAX, "{bytes} bytes");
    // Large responses may use three quarters of this.
    fake.settings.memory_bytes_max = 3 * bytes;
    let router = fake.router();
    // A response counts as unread as long as its bytes are held.
    let (first, second) = (ask(&router, page).await, ask(&router, page).await);
    assert_eq!((first.status.as_u16(), second.status.as_u16()), (200, 200));
    let rejected = ask(&router, page).await;
    assert_eq!(rejected.refusal(), (503, "unavailable".to_owned()));
    assert_eq!(rejected.headers["retry-after"], "1");
    for small in ["/v1/apps/a/hours?limit=10", "/v1/apps/a/summary", "/v1/apps/a/hours/1970-01-01T00"] {
        assert_eq!(ask(&router, small).await.status, 200, "{small}");
    }
    drop(first);
    assert_eq!(ask(&router, page).await.body, second.body);
}

fn get(key: &str, path: &str) -> Request<Body> {
    with_key(key, Request::get(path).body(Body::empty()).unwrap())
}

async fn get_as(router: &Routes, key: &str, path: &str) -> Seen {
    send(router, get(key, path)).await
}

/// One request of each kind that is subject to admission control.
const LARGE: [&str; 8] = [
    "/v1/apps",
    "/v1/apps/a/hours",
    "/v1/apps/a/summary",
    "/v1/series?from=1970-01-01&to=1970-01-02",
    "/v1/top?from=1970-01-01",
    "/v1/export?from=1970-01-01",
    "/api/v1/query?query=hourmark_responses&time=0",
    "/api/v1/labels",
];

#[tokio::test(start_paused = true)]
async fn queries_of_one_key_leave_slots_for_other_keys() {
    for greedy in LARGE {
        let mut fake = Fake::new(1);
        fake.settings.ranges_max = 2;
        fake.record("a", 0, 1);
        let router = fake.router();
        fake.set_leaders(Leaders::Missing);
        let mut stuck: Vec<_> = (0..4).map(|_| router.answer(get("greedy", greedy))).collect();
        stuck.iter_mut().for_each(|request| assert!(request.now_or_never().is_none(), "{greedy}"));
        fake.set_leaders(Leaders::Respond);
        for path in LARGE {
            assert_eq!(get_as(&router, "other", path).await.status, 200, "{path} beside {greedy}");
        }
        assert_eq!(get_as(&router, "greedy", "/v1/apps").await.refusal(), (503, "unavailable".to_owned()), "{greedy}");
        assert_eq!(fake.metrics.overload.count(Resource::Queries), 1, "{greedy}");
    }
}

#[tokio::test]
async fn slow_exports_of_one_key_leave_room_for_those_of_others() {
    let fake = Fake::new(1);
    fake.record("a", 0, 1);
    let router = fake.router();
    let mut unread = Vec::new();
    for _ in 0..8 {
        unread.push(router.answer(get("greedy", "/v1/export")).await);
    }
    assert_eq!(unread.iter().filter(|response| response.status() == 200).count(), 4);
    assert_eq!(get_as(&router, "other", "/v1/export").await.status, 200);
    assert_eq!(fake.metrics.overload.count(Resource::Exports), 4);
}

#[tokio::test(start_paused = true)]
async fn promql_and_other_queries_share_one_memory_budget_of_which_a_key_gets_half() {
    let mut fake = Fake::new(1);
    (0..200).for_each(|hour| fake.record("a", hour, 1));
    let promql = "/api/v1/query_range?query=hourmark_response_time_quantile_seconds&start=0&end=719999&step=600";
    let page = "/v1/apps/a/hours";
    fake.settings.memory_bytes_max = 5 * ask(&fake.router(), page).await.body.len();
    let router = fake.router();
    let unread = [get_as(&router, "greedy", page).await, get_as(&router, "greedy", page).await];
    assert!(unread.iter().all(|seen| seen.status == 200));
    assert_eq!(get_as(&router, "greedy", promql).await.status, 503);
    assert_eq!(fake.metrics.overload.count(Resource::QueryMemory), 1);
    assert_eq!(get_as(&router, "other", page).await.status, 200);
    drop(unread);
    assert_eq!(get_as(&router, "greedy", promql).await.status, 200);
    assert_eq!(fake.metrics.query_memory_bytes.get(), 0);
}
