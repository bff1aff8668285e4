//! The records that a source cannot count become losses.

use super::*;

const BINARY: &str = "Obj\x01";

fn event(app: &str, hour: u8, response_time: &str) -> String {
    format!(r#"{{"app_id":"{app}","timestamp":"2026-11-22T{hour:02}:00:00Z","response_time_ms":{response_time}}}"#)
}

impl World {
    fn append(&self, values: &[impl AsRef<[u8]>]) {
        self.partition(0, |partition| partition.append(0, -1, None, values));
    }

    /// `expected` has the app, the hour of the day, the reason and the number of requests.
    fn assert_lost(&self, expected: &[(&str, u8, &str, u64)]) {
        let expected = expected
            .iter()
            .map(|(app, hour, reason, requests)| (format!("{app} 2026-11-22T{hour:02}:00:00Z {reason}"), *requests));
        assert_eq!(lock(&self.log.0).lost, expected.collect());
    }
}

#[tokio::test(start_paused = true)]
async fn each_bad_record_is_lost_once_although_appends_fail() {
    for failure_interval in [0, 4, 5] {
        let world = World::new(1);
        lock(&world.log.0).failure_interval = failure_interval;
        for id in 0..10 {
            // The empty value is a tombstone.
            world.append(&[event("shop", 9, &id.to_string()).as_str(), BINARY, "", "{", &event("cart", 10, "-1")]);
        }
        reading(&world.reader(), world.catch_up()).await;
        world.assert_counted(0..10);
        world.assert_lost(&[("cart", 10, "invalid", 10), ("shop", 9, "invalid", 20)]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_bad_record_that_is_fetched_alone_is_lost_for_the_app_before_it() {
    let world = World::new(1);
    world.append(&[event("shop", 9, "1")]);
    let reader = world.reader();
    let story = async {
        for bad in [BINARY, "{"] {
            world.reaches_the_end(&reader).await;
            world.append(&[bad]);
        }
        world.reaches_the_end(&reader).await;
    };
    reading(&reader, story).await;
    world.assert_lost(&[("shop", 12, "invalid", 2)]);
    assert_eq!((reader.progress().accepted, world.writer.ranges.intake.metrics().accepted.get()), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_stop_loses_nothing_and_the_next_apps_share_the_skipped_records() {
    let mut world = World::new(1);
    world.append(&[event("shop", 9, "0")]);
    world.append(&vec![event("shop", 9, "9"); 8]);
    world.partition(0, |partition| partition.corrupt(70));
    world.append(&[event("cart", 10, "1"), event("shop", 10, "2"), event("shop", 11, "3"), event("shop", 11, "4")]);
    assert!(world.reason_to_stop().await.ends_with("--skip-to 0:9"));
    world.assert_lost(&[]);

    world.definition.start = [(0, 9)].into();
    for id in 5..7 {
        world.catch_up().await;
        world.assert_counted(0..id);
        world.assert_lost(&[("cart", 10, "skipped", 2), ("shop", 10, "skipped", 6)]);
        world.append(&[event("shop", 11, &id.to_string())]);
    }
}

#[tokio::test(start_paused = true)]
async fn what_precedes_the_start_of_a_source_is_not_lost() {
    let mut world = World::new(1);
    world.definition.start = [(0, 1)].into();
    world.definition.fields.mapping.insert("since".into(), "2026-11-22T11".into());
    world.append(&[event("shop", 11, "7"), event("shop", 10, "8"), event("shop", 10, "-1")]);
    world.append(&[event("shop", 11, "0"), event("shop", 11, "-1")]);
    world.catch_up().await;
    world.assert_counted(0..1);
    world.assert_lost(&[("shop", 11, "invalid", 1)]);
}
