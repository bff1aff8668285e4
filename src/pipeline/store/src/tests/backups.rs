//! Exports, and restores of their records into any number of partitions.

use super::disk::Crash;
use super::world::{Event, Log, Replica, SKETCH, app, events};
use crate::dedup::Limits;
use crate::error::Error;
use crate::rows::RowBatch;
use crate::rows::keys::{self, RowKind};
use cluster_base::Payload;
use hourmark_model::domain::{
    Coverage, DedupResult, Hour, Minute, ResponseTime, Rollup, Route, SLOTS, Selection, TimeLimits,
};
use hourmark_model::format::{
    Baseline, Breakdowns, Cell, Command, CommandEntry, Entry, Envelope, MinuteLimits, PartitionHead, Period,
    RESTORING_RESPONSE, Record, RecordTotals, RestoreAction, RestoreId, RestorePhase, RestoreStep, RollupsRecord,
    StoredRollup,
};
use hourmark_scan::{AppFilter, RouteFilter, SeriesSelection, Spans};
use std::collections::BTreeSet;

const ID: RestoreId = RestoreId(7);
/// The number of partitions of the original cluster.
const PARTITIONS: u16 = 4;

/// A partition with two replicas. Only the second one flushes and restarts.
struct World {
    log: Log,
    replicas: [Replica; 2],
}

impl World {
    fn new() -> World {
        World { log: Log::default(), replicas: [(); 2].map(|()| Replica::new(&Limits::default())) }
    }

    fn feed(&mut self) {
        self.replicas.iter().for_each(|replica| self.log.feed(replica));
    }

    fn push_events(&mut self, sequence: u64, added: Vec<Event>) -> Option<DedupResult> {
        let entry = events(1, self.log.entries.len() as u64, 1, &[(Some((0, sequence, 99)), added)]);
        let offset = self.log.push_events(&entry);
        self.feed();
        (self.log.response(offset) != RESTORING_RESPONSE).then(|| self.log.verdicts(offset).parts[0])
    }

    /// Consumes the whole log. Each hour gets a route and a minute, and minutes before `first_hour` expire.
    fn checkpoint(&mut self, first_hour: Hour) {
        self.feed();
        let base = self.replicas[0].state.consumed().through.map(|offset| offset.0);
        let checkpoint = self.log.fold(&self.replicas[0], base, self.log.entries.len() as u64 - 1, &BTreeSet::new());
        let cell = |rollup: &Rollup| Cell { route: Route::new("GET /"), minute: Some(5), rollup: rollup.clone() };
        let cells = checkpoint.deltas.iter().map(|(_, _, delta)| vec![cell(delta)]).collect();
        let breakdowns = Breakdowns { limits: Some(MinuteLimits { first_hour, bytes_max: u64::MAX }), cells };
        self.log.push(Payload::Data(Entry::encode_checkpoint(&checkpoint, Some(&breakdowns))));
        self.feed();
    }

    /// Appends a step twice, as after a lost response, and returns the phase.
    fn push_step(&mut self, action: RestoreAction) -> RestorePhase {
        let entry = RestoreStep { id: ID, action }.encode();
        self.log.push(Payload::Data(entry.clone()));
        self.log.push(Payload::Data(entry));
        self.feed();
        self.replicas[0].state.restore_phase()
    }

    /// Carries a step out, under limits that would expire all minutes, and then disturbs a replica.
    async fn step(&mut self, action: RestoreAction) {
        self.push_step(action);
        assert!(self.replicas.iter().all(|replica| replica.state.is_restoring()));
        self.checkpoint(Hour(u32::MAX));
        match self.log.entries.len() / 3 % 4 {
            0 => self.replicas[1].install_from(&self.replicas[0]).await,
            1 => self.replicas[1].restart(Crash::PowerCut),
            _ => self.replicas[1].state.flush().await.unwrap(),
        }
        self.feed();
    }

    async fn verify(&self) {
        for replica in &self.replicas {
            assert_eq!(replica.state.verify().await.unwrap(), self.replicas[0].state.digest());
        }
    }
}

fn export(replica: &Replica) -> Result<(PartitionHead, Vec<Record>, RecordTotals), Error> {
    let mut exporter = replica.state.export(PARTITIONS)?;
    let mut records = Vec::new();
    while let Some(page) = exporter.next_records()? {
        records.extend(page);
    }
    Ok((exporter.head(), records, exporter.totals()))
}

/// Returns a replica into which a backup of `original` was restored.
pub async fn restored_copy(original: &Replica) -> Replica {
    let (head, records, totals) = export(original).unwrap();
    let count = records.len() as u64;
    let mut world = World::new();
    world.step(RestoreAction::Begin).await;
    world.step(RestoreAction::Add { range: 0..count, records }).await;
    assert_eq!(world.replicas[1].state.restored_totals(), totals);
    world.step(RestoreAction::Finish { records: count, baseline: head.baseline }).await;
    world.verify().await;
    let [_, copy] = world.replicas;
    copy
}

/// The records of rollups, ordered by period as in a backup.
fn rollups(records: Vec<Record>) -> Vec<RollupsRecord> {
    let rollups = records.into_iter().filter_map(|record| match record {
        Record::Rollups(record) => Some(record),
        Record::Requests(_) | Record::Points(_) => None,
    });
    let mut rollups: Vec<RollupsRecord> = rollups.collect();
    rollups.sort_by_key(|record| (record.period, record.app.clone(), record.route.clone()));
    rollups
}

/// More rollups than a page of the store, with an erased app and expired minutes.
async fn original() -> World {
    let mut world = World::new();
    for round in 0..3_u64 {
        let added = (0..8_u8).flat_map(|app| (0..110_u8).map(move |hour| (app, hour, round * 1000 + u64::from(hour))));
        world.push_events(round, added.filter(|(_, hour, _)| u64::from(*hour) % 4 != round).collect());
        world.checkpoint(Hour(490_107));
        if round < 2 {
            world.replicas[1].state.flush().await.unwrap();
        }
    }
    let command = Command::Erase(Selection::Prefix("app 2".to_owned(), Hour(0)..Hour(u32::MAX)));
    let envelope = Envelope { edge: 2, edge_sequence: 0, stamp_ms: 1, identities: vec![None] };
    world.log.push(Payload::Data(CommandEntry { envelope, command }.encode(None)));
    world.feed();
    world.push_events(0, vec![(0, 0, 0)]);
    world.checkpoint(Hour(0));
    world
}

#[tokio::test]
async fn an_export_depends_neither_on_the_replica_nor_on_later_changes() {
    let mut world = original().await;
    let expected = export(&world.replicas[0]).unwrap();
    let mut exporter = world.replicas[1].state.export(PARTITIONS).unwrap();
    let mut records = exporter.next_records().unwrap().unwrap();
    world.push_events(9, vec![(7, 100, 5), (9, 1, 5)]);
    world.checkpoint(Hour(0));
    world.replicas[1].state.flush().await.unwrap();
    while let Some(page) = exporter.next_records().unwrap() {
        records.extend(page);
    }
    assert_eq!((exporter.head(), records, exporter.totals()), expected);
}

#[tokio::test]
async fn an_export_that_waits_for_its_turn_keeps_only_its_share_of_the_old_rollups() {
    let mut world = original().await;
    world.replicas[1].state.flush().await.unwrap();
    let [mut waiting, mut reading] = [(); 2].map(|()| world.replicas[1].state.export(SLOTS).unwrap());
    reading.next_records().unwrap();
    world.push_events(9, (0..8_u8).flat_map(|app| (0..110_u8).map(move |hour| (app, hour, 5))).collect());
    world.checkpoint(Hour(0));
    world.replicas[1].state.flush().await.unwrap();
    assert!(matches!(waiting.next_records(), Err(Error::Busy)));
    while reading.next_records().unwrap().is_some() {}
}

#[tokio::test]
async fn a_replica_that_has_lost_a_row_gives_no_complete_export() {
    let world = original().await;
    let shared = &world.replicas[1].state.shared;
    world.replicas[1].state.flush().await.unwrap();
    let generation = shared.lock().generation;
    let (from, to) = (shared.key(generation, &[RowKind::Rollup as u8]), shared.key(generation, &keys::APPS_END));
    let mut batch = RowBatch::default();
    batch.remove(shared.rows.scan(&from, &to, 1).unwrap().remove(0).0);
    shared.rows.apply(batch).unwrap();
    assert!(matches!(export(&world.replicas[1]), Err(Error::Damaged { .. })));
}

#[tokio::test]
async fn a_restore_into_any_number_of_partitions_gives_the_same_rollups_and_counters() {
    let original = original().await;
    let (head, records, totals) = export(&original.replicas[0]).unwrap();
    for partitions in [1_u16, 3, 8] {
        let mut exported = Vec::new();
        let mut restored = RecordTotals::default();
        for partition in 0..partitions {
            let mut world = World::new();
            world.step(RestoreAction::Begin).await;
            let is_own = |record: &&Record| record.slot().is_none_or(|slot| slot % partitions == partition);
            let mut next = 0;
            for chunk in records.chunks(20) {
                let range = next..next + chunk.len() as u64;
                next = range.end;
                let records = chunk.iter().rev().filter(is_own).cloned().collect();
                world.step(RestoreAction::Add { range, records }).await;
            }
            restored += world.replicas[1].state.restored_totals();
            world.step(RestoreAction::Finish { records: next, baseline: head.baseline }).await;
            world.verify().await;
            let (own_head, own_records, _) = export(&world.replicas[1]).unwrap();
            assert_eq!(own_head.baseline, head.baseline);
            if partitions == 1 {
                assert_eq!(own_records, records);
                assert_eq!(world.replicas[1].state.account().tally, original.replicas[0].state.account().tally);
            }
            exported.extend(own_records);
        }
        assert_eq!((rollups(exported), restored), (rollups(records.clone()), totals));
    }
}

#[tokio::test]
async fn routes_and_minutes_that_a_backup_has_as_rollups_are_restored() {
    let (hour, name, route) = (Hour(490_100), app("shop"), Route::new("/cart"));
    let mut rollup = Rollup::default();
    rollup.record(ResponseTime(5), false, &SKETCH);
    let minute = [(Hour(7), StoredRollup { revision: 1, rollup: rollup.clone() })];
    rollup.set_has_minutes(true);
    let whole = [(hour, StoredRollup { revision: 1, rollup })];
    let records = [
        RollupsRecord::encode_all(Period::of_hour(hour), &name, None, &whole),
        RollupsRecord::encode_all(Period::RouteHours(hour.day()), &name, route.as_ref(), &whole),
        RollupsRecord::encode_all(Period::Minutes(hour), &name, None, &minute),
        RollupsRecord::encode_all(Period::Minutes(hour), &name, route.as_ref(), &minute),
    ];
    let records = records.into_iter().flatten().map(Record::Rollups).collect();

    let mut world = World::new();
    world.step(RestoreAction::Begin).await;
    world.step(RestoreAction::Add { range: 0..1, records }).await;
    assert_eq!(world.replicas[1].state.restored_totals(), RecordTotals { rollups: 4, events: 1 });
    world.step(RestoreAction::Finish { records: 1, baseline: Baseline::default() }).await;
    let first = Minute::of(hour).0;
    for period in [Minute::all_of(hour), Minute(first + 7)..Minute(first + 8)] {
        let selection = SeriesSelection::new(AppFilter::named(&name), Spans(vec![period]), 4096);
        let selection = SeriesSelection { routes: RouteFilter::Each, ..selection };
        let page = world.replicas[1].state.reader().series(&selection).unwrap().page;
        let counts = page.series.iter().map(|series| (series.route.clone(), series.of(0).unwrap().count()));
        assert_eq!(Vec::from_iter(counts), [(None, 1), (route.clone(), 1)]);
    }
}

#[tokio::test]
async fn scans_find_restored_routes_and_minutes_whichever_records_were_flushed() {
    let original = original().await;
    let (head, records, _) = export(&original.replicas[0]).unwrap();
    let records: Vec<Record> = rollups(records).into_iter().map(Record::Rollups).collect();
    let scan = |replica: &Replica| {
        let apps = AppFilter::all();
        let periods = [490_100, 490_108].map(|hour| Minute::of(Hour(hour))..Minute(Minute::of(Hour(hour + 1)).0 + 30));
        let selection = SeriesSelection::new(apps, Spans(periods.to_vec()), 4096);
        replica.state.reader().series(&SeriesSelection { routes: RouteFilter::Each, ..selection }).unwrap().page
    };
    let expected = scan(&original.replicas[0]);
    assert!(expected.series.iter().any(|series| series.route.is_some()));
    for quarters in 1..4 {
        let (flushed, in_memory) = records.split_at(records.len() * quarters / 4);
        let mut world = World::new();
        world.step(RestoreAction::Begin).await;
        world.step(RestoreAction::Add { range: 0..1, records: flushed.to_vec() }).await;
        world.replicas[1].state.flush().await.unwrap();
        world.replicas[1].restart(Crash::PowerCut);
        world.push_step(RestoreAction::Add { range: 1..2, records: in_memory.to_vec() });
        world.checkpoint(Hour(0));
        world.push_step(RestoreAction::Finish { records: 2, baseline: head.baseline });
        world.checkpoint(Hour(0));
        for replica in &world.replicas {
            assert_eq!(scan(replica), expected, "{quarters} quarters were flushed");
        }
        world.verify().await;
    }
}

#[tokio::test]
async fn events_count_only_outside_a_restore_and_a_used_partition_is_not_restored() {
    let mut world = World::new();
    assert_eq!(world.push_step(RestoreAction::Begin), RestorePhase::Restoring { id: ID, next: 0 });
    assert_eq!(world.push_events(1, vec![(0, 0, 5)]), None);
    assert!(matches!(export(&world.replicas[0]), Err(Error::Busy)));
    world.checkpoint(Hour(0));
    assert_eq!(world.push_step(RestoreAction::Cancel), RestorePhase::None);
    assert!(world.replicas[0].state.is_unused());
    assert_eq!(world.push_events(1, vec![(0, 0, 5)]), Some(DedupResult::Accepted));
    assert_eq!(world.push_step(RestoreAction::Begin), RestorePhase::None);
    world.checkpoint(Hour(0));
    assert_eq!(export(&world.replicas[0]).unwrap().2.events, 1);
    world.verify().await;
}

#[tokio::test]
async fn events_in_the_checkpoint_of_the_last_step_build_on_the_baseline() {
    let (_, records, _) = export(&original().await.replicas[0]).unwrap();
    let mut world = World::new();
    world.step(RestoreAction::Begin).await;
    world.step(RestoreAction::Add { range: 0..1, records }).await;
    let baseline = Baseline { minutes_from: Hour(490_109), revision_floor: 50, ..Baseline::default() };
    world.push_step(RestoreAction::Finish { records: 1, baseline });
    let offset = Coverage::of(world.replicas[0].state.id().0, PARTITIONS).to_offset();
    let duplicate = DedupResult::Duplicate { offset, limits: TimeLimits::NONE };
    assert_eq!(world.push_events(2, vec![(0, 0, 5)]), Some(duplicate));
    world.push_events(3, vec![(2, 108, 5)]);
    world.checkpoint(Hour(0));
    world.verify().await;
    let state = &world.replicas[1].state;
    assert_eq!(state.minutes().first, Some(Hour(490_109)));
    assert_eq!(state.reader().get(&app("app 2"), Hour(490_108)).unwrap().1.unwrap().revision, 51);
}

#[tokio::test]
async fn invalid_and_repeated_records_are_not_counted() {
    let record = |hour: u32, revision: u64, events: u64| {
        let mut rollup = Rollup::default();
        (0..events).for_each(|value| rollup.record(ResponseTime(value), false, &SKETCH));
        let rollups = [(Hour(hour), StoredRollup { revision, rollup })];
        RollupsRecord::encode_all(Period::of_hour(Hour(hour)), &app("a"), None, &rollups).remove(0)
    };
    let mut undecodable = record(2, 1, 1);
    undecodable.period = Period::RouteHours(Hour(0));
    let good = record(1, 1, 3);
    let records = [good.clone(), good, undecodable, record(3, 1, 0), record(4, u64::MAX, 1), record(u32::MAX, 1, 1)];
    let records = records.map(Record::Rollups).to_vec();
    let mut world = World::new();
    world.step(RestoreAction::Begin).await;
    for next in 0..5 {
        world.step(RestoreAction::Add { range: next..next + 1, records: records.clone() }).await;
        assert_eq!(world.replicas[1].state.restored_totals(), RecordTotals { rollups: 1, events: 3 });
    }
    world.verify().await;
}

#[tokio::test]
async fn an_export_leaves_out_exactly_the_periods_that_have_not_changed_on_any_replica() {
    let export_after = |replica: &Replica, earlier: &[hourmark_model::segment::PeriodSummary]| {
        let mut exporter = replica.state.export(PARTITIONS).unwrap();
        while exporter.skip_unchanged(earlier).unwrap().is_none() {}
        let checksums = exporter.skip_unchanged(earlier).unwrap().unwrap();
        (checksums, rollups(std::iter::from_fn(|| exporter.next_records().unwrap()).flatten().collect()))
    };
    let mut world = World::new();
    world.push_events(0, (0..4_u8).flat_map(|app| (0..110_u8).map(move |hour| (app, hour, 5))).collect());
    world.checkpoint(Hour(0));
    world.replicas[1].state.flush().await.unwrap();
    let (before, old) = export_after(&world.replicas[0], &[]);
    let summary = |&(period, checksum)| hourmark_model::segment::PeriodSummary { period, checksum, rollups: 0 };
    let earlier: Vec<_> = before.iter().map(summary).collect();

    world.push_events(1, (0..4_u8).map(|app| (app, 3, 7)).collect());
    world.checkpoint(Hour(0));
    let erased = Command::Erase(Selection::Prefix("app 2".to_owned(), Hour(490_050)..Hour(490_052)));
    let envelope = Envelope { edge: 2, edge_sequence: 0, stamp_ms: 1, identities: vec![None] };
    world.log.push(Payload::Data(CommandEntry { envelope, command: erased }.encode(None)));
    world.feed();
    world.checkpoint(Hour(0));

    for replica in &world.replicas {
        let (after, new) = export_after(replica, &earlier);
        let unchanged: Vec<_> = after.iter().filter(|entry| before.contains(entry)).map(|entry| entry.0).collect();
        assert!(unchanged.len() > 1 && unchanged.len() < before.len(), "{} of {}", unchanged.len(), before.len());
        let shared = old.iter().filter(|record| unchanged.contains(&record.period)).cloned();
        assert_eq!(rollups(shared.chain(new).map(Record::Rollups).collect()), rollups(export(replica).unwrap().1));
    }
}
