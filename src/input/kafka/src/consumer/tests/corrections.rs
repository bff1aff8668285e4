//! Topics that change behind a reader, and the operator's corrections.

use super::*;
use crate::consumer::{preview, rewind};
use cluster_base::PartitionId;

impl World {
    fn produce(&self, ids: std::ops::Range<u64>) {
        for first in ids.step_by(10) {
            self.partition(0, |partition| partition.produce(0, -1, first..first + 10));
        }
    }

    /// Moves the stored offsets into the definition, as a restore does.
    fn restore(&mut self) {
        hourmark_model::format::continue_at(
            &mut self.definition.start,
            &mut self.definition.counted,
            std::mem::take(&mut lock(&self.log.0).offsets),
        );
    }

    async fn accept_loss(&mut self) {
        self.restore();
        rewind(&mut self.open().await.unwrap(), &mut self.definition).await.unwrap();
    }

    /// Reads the events `0..20`, and then `20..40` into all Hourmark partitions but the first.
    async fn read_unevenly(&self) {
        self.produce(0..20);
        self.catch_up().await;
        let behind = lock(&self.log.0).offsets[&PartitionId(0)].clone();
        self.produce(20..40);
        self.catch_up().await;
        let mut log = lock(&self.log.0);
        log.offsets.insert(PartitionId(0), behind);
        log.counted.retain(|id| *id < 20 || !is_in_first_partition(*id));
    }
}

fn is_in_first_partition(id: u64) -> bool {
    slot_of(&format!("app-{}", id % 13)).is_multiple_of(3)
}

fn recreate(world: &World) {
    lock(&world.kafka).topic_id += 1;
    world.partition(0, |partition| *partition = Partition::default());
}

#[tokio::test(start_paused = true)]
async fn reused_offsets_stop_the_reader_until_the_loss_is_accepted() {
    let losses: [fn(&World); 4] = [
        recreate,
        |world| world.partition(0, |partition| partition.elect(30)),
        |world| world.partition(0, |partition| partition.elect(20)),
        |world| world.partition(0, |partition| partition.elect(10)),
    ];
    for (lose, end) in losses.into_iter().flat_map(|lose| [40, 50, 100].map(|end| (lose, end))) {
        let mut world = World::new(1);
        lock(&world.kafka).topic_id = 1;
        let reader = world.reader();
        let story = async {
            world.produce(0..20);
            world.reaches_the_end(&reader).await;
            world.partition(0, |partition| partition.elect(20));
            world.produce(20..40);
            world.reaches_the_end(&reader).await;
            lose(&world);
            world.produce(40..end);
        };
        let (reason, ()) = timeout(PATIENCE, futures::future::join(reader.run(), story)).await.unwrap();
        assert!(reason.starts_with(SourceMode::DIVERGED) && reason.contains("--accept-loss"), "{reason}");
        world.produce(end..120);
        assert_eq!(world.reason_to_stop().await, reason, "after the topic has grown");
        world.restore();
        assert_eq!(world.reason_to_stop().await, reason, "after a restore");
        world.assert_counted(0..40);

        world.accept_loss().await;
        world.catch_up().await;
        world.assert_counted(0..120);
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_false_divergence_the_source_continues_at_its_offsets() {
    let mut world = World::new(1);
    lock(&world.kafka).topic_id = 1;
    world.produce(0..20);
    world.catch_up().await;
    // A migration gives the same records another topic ID.
    lock(&world.kafka).topic_id = 2;
    world.produce(20..40);
    assert!(world.reason_to_stop().await.starts_with(SourceMode::DIVERGED));

    world.restore();
    let topic = world.open().await.unwrap();
    crate::consumer::keep_offsets(&topic, &mut world.definition).unwrap();
    world.catch_up().await;
    world.assert_counted(0..40);
}

#[tokio::test(start_paused = true)]
async fn a_recreation_before_the_first_record_is_noticed() {
    let mut world = World::new(1);
    lock(&world.kafka).topic_id = 1;
    world.produce(0..10);
    world.start_at(Position::Stable).await;
    recreate(&world);
    world.produce(0..30);
    assert!(world.reason_to_stop().await.contains("recreated"));
}

#[tokio::test(start_paused = true)]
async fn accepting_a_loss_with_uneven_offsets_counts_each_remaining_record_once() {
    let mut world = World::new(1);
    world.read_unevenly().await;
    world.partition(0, |partition| partition.elect(30));
    world.produce(40..80);
    assert!(world.reason_to_stop().await.contains("from offset 30"));
    world.accept_loss().await;
    world.catch_up().await;
    world.assert_counted((0..80).filter(|id| !((30..40).contains(id) && is_in_first_partition(*id))));
}

#[tokio::test(start_paused = true)]
async fn after_levelling_another_mapping_counts_each_record_once() {
    for is_restored in [false, true] {
        let mut world = World::new(1);
        world.read_unevenly().await;
        world.produce(40..60);
        if is_restored {
            world.restore();
        }
        world.reader().level().await.unwrap();
        world.assert_counted(0..40);
        world.definition.fields.mapping.insert("fixed_app".into(), "shop".into());
        world.catch_up().await;
        world.assert_counted(0..60);
    }
}

#[tokio::test(start_paused = true)]
async fn earlier_hours_and_compacted_offsets_are_counted_apart_from_bad_records() {
    for time_field in [None, Some(("time".into(), "timestamp".into()))] {
        let mut world = World::new(1);
        world.definition.fields.mapping.insert("since".into(), "2026-11-22T11".into());
        world.definition.fields.mapping.extend(time_field);
        let early = r#"{"app_id":"a","timestamp":"2026-11-22T10:59:59.999Z","response_time_ms":99}"#;
        world.partition(0, |partition| {
            partition.append(0, -1, None, &[early, early, "{"]);
            partition.end_transaction(7, None);
            partition.end += 100;
        });
        world.produce(0..10);
        let reader = world.reader();
        reading(&reader, world.reaches_the_end(&reader)).await;
        world.assert_counted(0..10);
        let counts = reader.counts();
        assert_eq!([counts.read, counts.before_since, counts.discarded, counts.compacted], [13, 2, 1, 100]);
        assert_eq!(world.bad_records.list().len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_preview_shows_records_and_warns_of_what_the_topic_lacks() {
    let world = World::new(2);
    world.produce(0..20);
    world.partition(0, |partition| partition.log_start = 10);
    for (policy, since, warnings) in
        [("delete", "2026-11-22T11", 0), ("compact,delete", "2026-11-22T11", 1), ("compact", "2026-11-22T10", 2)]
    {
        lock(&world.kafka).topic_id = 1;
        lock(&world.kafka).cleanup_policy = policy;
        let fields = SourceFields {
            mapping: [("since".into(), since.into()), ("route_field".into(), "pth".into())].into(),
            ..SourceFields::default()
        };
        let found =
            preview(&world.writer, world.open().await.unwrap(), &fields, &[], Position::Earliest).await.unwrap();
        assert!(found.records[0].ends_with("app app-10, 10 ms, no route, no status"), "{found:?}");
        assert_eq!((found.records.len(), found.counts.no_route_field, found.warnings.len()), (5, 5, warnings));
    }
    world.assert_counted(0..0);
}

#[tokio::test(start_paused = true)]
async fn a_preview_of_a_replay_warns_of_an_emptied_partition() {
    let world = World::new(2);
    world.produce(0..20);
    world.partition(0, |partition| partition.log_start = 20);
    let fields = SourceFields { mapping: [("since".into(), "2026-11-22T11".into())].into(), ..SourceFields::default() };
    let found = preview(&world.writer, world.open().await.unwrap(), &fields, &[], Position::Earliest).await.unwrap();
    assert!(found.warnings.concat().contains("all records of partition 0"), "{found:?}");
    assert!(found.warnings.concat().contains("no topic ID"), "{found:?}");
}

#[tokio::test(start_paused = true)]
async fn a_late_event_does_not_hide_that_a_replay_is_incomplete() {
    let world = World::new(1);
    world.produce(0..10);
    let late = r#"{"app_id":"a","timestamp":"2026-11-22T09:00:00Z","response_time_ms":99}"#;
    world.partition(0, |partition| {
        partition.log_start = 10;
        partition.append(0, -1, None, &[late]);
    });
    world.produce(10..20);
    let fields = SourceFields {
        mapping: [("since".into(), "2026-11-22T10".into()), ("weight_field".into(), "wieght".into())].into(),
        ..SourceFields::default()
    };
    let found = preview(&world.writer, world.open().await.unwrap(), &fields, &[], Position::Earliest).await.unwrap();
    assert!(found.warnings.concat().contains("may be incomplete"), "{found:?}");
    assert_eq!(found.counts.no_weight_field, 5);
}

#[tokio::test(start_paused = true)]
async fn a_recreation_between_two_fetches_is_noticed() {
    let world = World::new(1);
    lock(&world.kafka).topic_id = 1;
    let reader = world.reader();
    let story = async {
        world.produce(0..20);
        world.reaches_the_end(&reader).await;
        recreate(&world);
        world.produce(20..80);
    };
    let (reason, ()) = timeout(PATIENCE, futures::future::join(reader.run(), story)).await.unwrap();
    assert!(reason.contains("recreated"), "{reason}");
    world.assert_counted(0..20);
}

#[tokio::test(start_paused = true)]
async fn a_preview_warns_of_a_label_without_values() {
    let world = World::new(1);
    world.produce(0..10);
    lock(&world.kafka).topic_id = 1;
    lock(&world.kafka).cleanup_policy = "delete";
    let fields = SourceFields {
        mapping: [("label.name".into(), "app_id".into()), ("label.version".into(), "verison".into())].into(),
        ..SourceFields::default()
    };
    let found = preview(&world.writer, world.open().await.unwrap(), &fields, &[], Position::Earliest).await.unwrap();
    assert_eq!(found.warnings, ["no event in this sample has a value for --label version=verison"]);
}

#[tokio::test(start_paused = true)]
async fn a_source_splits_environments_only_once_its_definition_says_so() {
    for is_restored in [false, true] {
        let mut world = World::new(1);
        world.definition.fields.mapping.insert("label.environment".into(), "app_id".into());
        world.read_unevenly().await;
        lock(&world.log.0).splits_environments = true;
        world.produce(40..60);
        if is_restored {
            world.restore();
        }
        world.reader().level().await.unwrap();
        world.assert_counted(0..40);
        world
            .definition
            .fields
            .mapping
            .insert(hourmark_model::format::source_fields::SPLIT_ENVIRONMENTS.into(), "true".into());
        lock(&world.log.0).splits_environments = false;
        world.catch_up().await;
        world.assert_counted(0..60);
        assert_eq!(lock(&world.log.0).renamed, 20);
    }
}
