//! Retries whose apps would have other names than in the first attempt.

use super::*;
use hourmark_model::domain::Coverage;
use hourmark_model::format::BatchBuilder;
use std::sync::atomic::Ordering;

const APPS: u64 = 24;

fn producers() -> [ProducerId; 3] {
    [ProducerId::new("p").unwrap(), ProducerId::of_bodies(), ProducerId::of_kafka(1, 0, 2, 3)]
}

async fn attempt(site: &Site, producer: &ProducerId, is_split: bool) -> Result<Receipt, Error> {
    site.log.splits_environments.store(is_split, Ordering::Relaxed);
    let body = lines(APPS).replace('}', r#","labels":{"environment":"prod"}}"#);
    site.send_as(&body, Some((producer.as_str(), 1))).await
}

fn assert_counted_once(site: &Site, apps: impl Iterator<Item = String>) {
    let counted: BTreeMap<String, u64> = site.log.events().into_iter().map(|((app, ..), times)| (app, times)).collect();
    assert_eq!(counted, apps.map(|app| (app, 1)).collect::<BTreeMap<String, u64>>());
}

fn names(is_split: bool) -> impl Iterator<Item = String> {
    let prefix = if is_split { "prod/" } else { "" };
    (0..APPS).map(move |app| format!("{prefix}app-{app}"))
}

#[tokio::test(start_paused = true)]
async fn a_retry_on_another_node_has_the_names_of_its_first_attempt() {
    for producer in producers() {
        for (first, second) in [(false, true), (true, false), (true, true)] {
            let site = Site::new();
            let home = producer.slot() % PARTITIONS;
            site.log.partition(home, |partition| partition.faults.push_back(Fault::Garbled));
            assert!(attempt(&site, &producer, first).await.is_err());
            let receipt = attempt(&Site::ahead(&site.log, 1), &producer, second).await.unwrap();
            assert!(receipt.accepted > 0 && receipt.accepted + receipt.duplicate == APPS, "{receipt:?}");
            assert_counted_once(&site, names(first));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_remainder_has_the_names_of_the_first_attempt() {
    for producer in producers() {
        for first in [false, true] {
            let site = Site::new();
            attempt(&site, &producer, first).await.unwrap();
            for restored in 0..2 {
                site.log.restore(Coverage::of(restored, 4));
                for is_split in [!first, first] {
                    attempt(&site, &producer, is_split).await.unwrap();
                    assert_counted_once(&site, names(first).filter(|app| slot_of(app) % 4 > restored));
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_is_sent_again_with_other_labels_counts_once() {
    for (first, name) in [("", "shop"), ("prod", "prod/shop")] {
        let site = Site::new();
        site.log.splits_environments.store(true, Ordering::Relaxed);
        for environment in [first, "", "a", "b", "c", "d"] {
            let mut builder = BatchBuilder::default();
            builder.add("shop", EventTime(NOON_MS), ResponseTime(1));
            let labels = builder.label_sets().number([("environment", environment)]);
            builder.label_last(labels);
            let body = Body { format: Format::Batch, encoding: Encoding::Identity, bytes: builder.finish() };
            site.submit(body, Some(key_of("p", 1)), permit()).await.unwrap();
        }
        assert_counted_once(&site, std::iter::once(name.to_owned()));
    }
}

#[tokio::test(start_paused = true)]
async fn events_wait_for_confirmed_settings_and_are_read_with_them() {
    let site = Site::new();
    let body = lines(APPS).replace('}', r#","labels":{"environment":"prod"}}"#);
    for confirmation in [Confirmation::Outdated, Confirmation::Missing] {
        site.log.confirmation.send_replace(confirmation);
        let error = site.send_as(&body, None).await.unwrap_err();
        assert!(matches!(error, Error::Append(AppendError::Unavailable(_))), "{error}");
    }
    assert_eq!(site.log.appends(), 0);

    let catch_up = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        site.log.splits_environments.store(true, Ordering::Relaxed);
        site.log.confirmation.send_replace(Confirmation::ByReachableNodes);
    };
    tokio::join!(site.send_as(&body, None), catch_up).0.unwrap();
    assert_counted_once(&site, names(true));
}
