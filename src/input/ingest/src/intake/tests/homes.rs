//! The homes of requests that are identified by their body.

use super::*;
use crate::intake::body_identity::first_app_id;
use Homes::{Own, Shared, Upgraded};
use std::sync::atomic::Ordering;

/// The cluster that an attempt meets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Homes {
    /// One of an old release, which has given all bodies the same home.
    Shared,
    /// Such a cluster after its upgrade.
    Upgraded,
    /// One whose shared home has no requests.
    Own,
}

async fn send_body(site: &Site, homes: Homes, body: &str) -> Result<Receipt, Error> {
    site.log.needs_handover.store(homes == Upgraded, Ordering::Relaxed);
    let sent = undeclared(body);
    if homes == Shared {
        let (sent, permit, key) = site.intake.identify_by_body(sent, "", usize::MAX, permit(), |_| None).await?;
        let RequestKey::HomedBody { hash, .. } = key else { panic!("{key:?} is not of a body") };
        let body = Body { format: Format::Lines, encoding: sent.encoding, bytes: sent.bytes };
        return site.submit(body, Some(RequestKey::SharedBody { hash }), permit).await;
    }
    let by_body = Deduplication::ByBody("".into());
    Ok(site.intake.detect_and_submit(RouteKind::Raw, sent, None, None, by_body, permit()).await?.0)
}

#[tokio::test(start_paused = true)]
async fn the_body_of_one_app_needs_one_append_to_its_own_partition() {
    for (homes, lookups) in [(Own, 0), (Upgraded, 1)] {
        let site = Site::new();
        for partition in 0..PARTITIONS {
            assert_eq!(send_body(&site, homes, &line(&app_at(partition), NOON_MS)).await.unwrap().accepted, 1);
        }
        assert_eq!(site.log.appends(), usize::from(PARTITIONS) + lookups);
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_counts_once_across_the_upgrade_and_a_change_of_names_wherever_its_first_attempt_stopped() {
    for (first, second) in [(Shared, Upgraded), (Upgraded, Upgraded), (Own, Own)] {
        for (home, failing) in (0..PARTITIONS).flat_map(|home| (0..PARTITIONS).map(move |failing| (home, failing))) {
            for is_split in [false, true] {
                let site = Site::new();
                let body =
                    (line(&app_at(home), NOON_MS - 1) + &lines(3)).replace('}', r#","labels":{"environment":"prod"}}"#);
                site.log.partition(failing, |partition| partition.faults.push_back(Fault::Garbled));
                site.log.splits_environments.store(is_split, Ordering::Relaxed);
                let _ = send_body(&site, first, &body).await;
                site.log.partition(failing, |partition| partition.faults.clear());
                site.log.splits_environments.store(!is_split, Ordering::Relaxed);
                send_body(&Site::ahead(&site.log, 1), second, &body).await.unwrap();
                assert_eq!((site.log.events().len(), site.times_counted()), (4, vec![1]), "{first:?} {home} {failing}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_end_of_the_handover_is_recorded_only_if_the_shared_home_has_no_requests() {
    for (first, is_needed) in [(Shared, true), (Own, false)] {
        let site = Site::new();
        send_body(&site, first, &lines(1)).await.unwrap();
        send_body(&site, Upgraded, &lines(2)).await.unwrap();
        assert_eq!(site.log.needs_handover(), is_needed);
    }
}

#[test]
fn the_rule_for_the_first_app_never_changes() {
    let late = format!(r#"{{"a":"{}","app_id":"shop"}}"#, "x".repeat(4096));
    for (body, app) in
        [(r#"[{"app_id" : "a\/b"},{"app_id":"c"}]"#, Some(r"a\/b")), ("app_id,ms\nshop,1", None), (&late, None)]
    {
        assert_eq!(first_app_id(body.as_bytes()).as_deref(), app);
    }
}
