//! The limits on large queries, as clients see them.

use crate::http::testing::ask;
use crate::query::tests::Router as _;
use hourmark_query::limits::SMALL_BYTES_MAX;
use hourmark_query::testing::{Fake, Leaders};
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
async fn large_answers_that_nobody_reads_leave_room_for_small_ones_alone() {
    let mut fake = Fake::new(1);
    (0..200).for_each(|hour| fake.record("a", hour, 1));
    let page = "/v1/apps/a/hours";
    let bytes = ask(&fake.router(), page).await.body.len();
    assert!(bytes > SMALL_BYTES_MAX, "{bytes} bytes");
    fake.settings.unread_bytes_max = 2 * bytes;
    let router = fake.router();
    // An answer counts as unread as long as its bytes are held.
    let (first, second) = (ask(&router, page).await, ask(&router, page).await);
    assert_eq!((first.status.as_u16(), second.status.as_u16()), (200, 200));
    let refused = ask(&router, page).await;
    assert_eq!(refused.refusal(), (503, "unavailable".to_owned()));
    assert_eq!(refused.headers["retry-after"], "1");
    for small in ["/v1/apps/a/hours?limit=10", "/v1/apps/a/summary", "/v1/apps/a/hours/1970-01-01T00"] {
        assert_eq!(ask(&router, small).await.status, 200, "{small}");
    }
    drop(first);
    assert_eq!(ask(&router, page).await.body, second.body);
}
