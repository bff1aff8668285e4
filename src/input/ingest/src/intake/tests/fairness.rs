//! Whose writes are rejected when several API keys wait for a slow partition and the node's budget is nearly used up.

use super::*;
use cluster_base::SecretHash;
use hourmark_auth::key::Key;
use hourmark_auth::quota::Quota;
use hourmark_auth::{Account, RequestQuota, Scope};

/// The node's budget in events. Rejections begin above 240. Keys with at most 20 are spared up to 300.
const BUDGET: usize = 320;

/// Sends one request for each `(key, events)`, in that order, to a partition that takes a second to respond. The first eight are in
/// flight when the partition counts as silent, and the others are queued. Returns the positions of the rejected requests.
async fn rejected(requests: &[(usize, usize)], in_flight_requests_max: u64) -> Vec<usize> {
    let event = line(&app_at(3), NOON_MS);
    let in_flight_bytes_max = (BUDGET * event.len()) as u64;
    let site = Site::with(Settings { in_flight_bytes_max, in_flight_requests_max, ..Settings::default() });
    site.log.partition(3, |partition| partition.faults.extend([Fault::Late(Duration::from_secs(1)); 100]));
    let accounts: Vec<_> = requests.iter().map(|_| account()).collect();
    let send = async |(position, &(key, events)): (usize, &(usize, usize))| {
        tokio::time::sleep(Duration::from_millis((24 * position.min(8) + position) as u64)).await;
        let bytes = Bytes::from(event.repeat(events));
        let mut permit = site.intake.admit().unwrap().within(RequestQuota::of(Some(accounts[key].clone())));
        permit.grow(bytes.len()).unwrap();
        let body = Body { format: Format::Lines, encoding: Encoding::Identity, bytes };
        match site.submit(body, None, permit).await {
            Ok(_) => None,
            Err(Error::Append(AppendError::Unavailable(_))) => Some(position),
            Err(error) => panic!("request {position}: {error:?}"),
        }
    };
    join_all(requests.iter().enumerate().map(send)).await.into_iter().flatten().collect()
}

fn account() -> Arc<Account> {
    let (hash, permissions) = (SecretHash::of(b""), [].into());
    let key = Key { hash, permissions, apps: Scope::all(), created_ms: 0, expires_ms: None, quota: Quota::default() };
    Arc::new(Account::new("key", key))
}

#[tokio::test(start_paused = true)]
async fn a_large_key_loses_its_own_newest_writes() {
    let requests = [&[(0, 10); 26][..], &[(1, 1), (2, 1)]].concat();
    assert_eq!(rejected(&requests, 100).await, [23, 24, 25]);
}

#[tokio::test(start_paused = true)]
async fn small_keys_keep_their_writes_beside_one_large_request_in_flight() {
    let requests = [&[(0, 250)][..], &[(1, 1); 10]].concat();
    assert!(rejected(&requests, 100).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_only_request_of_a_key_is_rejected_if_it_is_large() {
    let requests = [&[(0, 1); 8][..], &[(1, 250), (0, 1)]].concat();
    assert_eq!(rejected(&requests, 100).await, [8]);
}

#[tokio::test(start_paused = true)]
async fn many_small_keys_cannot_use_up_the_bytes() {
    let requests: Vec<_> = (0..31).map(|key| (key, 10)).collect();
    assert!(rejected(&requests[..30], 100).await.is_empty());
    assert_eq!(rejected(&requests, 100).await, Vec::from_iter(24..31));
}

#[tokio::test(start_paused = true)]
async fn a_small_key_cannot_use_up_the_requests() {
    assert_eq!(rejected(&[(0, 1); 14], 16).await, [12, 13]);
}
