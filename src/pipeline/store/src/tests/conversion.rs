//! Routes and minutes that format version 3 has stored as rows, or sends as rows in a snapshot.

use super::breakdowns::{NO_LIMITS, World, files, hour, minute, name, record, route};
use super::disk::{Crash, MemoryDisk};
use super::world::{Given, PARTITION, Replica, SKETCH, environment, journal};
use crate::PartitionState;
use crate::dedup::Limits;
use crate::error::Error;
use crate::rows::keys::{self, RowKind};
use crate::rows::{Row, RowBatch};
use crate::snapshot::{TYPE_END, TYPE_HEADER, TYPE_ROWS, VERSION};
use crate::state::open::StoredPartition;
use crate::state::recent_row::rollup_hash;
use crate::state::summary::StateSummary;
use crate::stored::series_rows::OldKey;
use cluster_base::StateMachine;
use hourmark_model::domain::{Hour, Selection};
use hourmark_model::format::codec::{self, put_bytes, put_varint};
use hourmark_model::format::{MinuteLimits, StoredRollup};
use std::collections::BTreeMap;

/// Has an erasure that is not swept yet, and expired minutes. Also returns the events before these.
async fn world() -> (World, Vec<super::breakdowns::Event>) {
    let mut world = World::new();
    let events: Vec<_> = (0..900)
        .map(|number| ((number % 2) as u8, (number / 2 % 4) as u8, number % 7 * 50, u64::from(number)))
        .collect();
    world.checkpoint(None, &events, NO_LIMITS);
    world.replicas[1].state.flush().await.unwrap();
    let erased = Selection::Named([(name(1), vec![hour(1)..hour(3)])].into());
    world.checkpoint(Some(erased), &[], MinuteLimits { first_hour: hour(1), ..NO_LIMITS });
    world.replicas[1].state.flush().await.unwrap();
    (world, events)
}

fn old_rollups(events: &[super::breakdowns::Event], minutes_from: Hour) -> BTreeMap<Vec<u8>, StoredRollup> {
    let mut rollups: BTreeMap<Vec<u8>, StoredRollup> = BTreeMap::new();
    for (app, number, at, value) in events {
        let (at, label) = (minute(*at), route(*number).map(|route| format!("\x01{}", route.as_str())));
        let suffix = |kind: RowKind, first: Hour, label: &str, window: u32| {
            [
                &[kind as u8][..],
                &first.0.to_be_bytes(),
                format!("{}\0{label}\0", name(*app)).as_bytes(),
                &window.to_be_bytes(),
            ]
            .concat()
        };
        let minutes = label.as_deref().into_iter().chain(["\0"]).filter(|_| at.hour() >= minutes_from);
        let minutes = minutes.map(|label| suffix(RowKind::Minutes, at.hour(), label, at.place().into()));
        for suffix in
            minutes.chain(label.as_ref().map(|label| suffix(RowKind::LabelHours, at.hour().day(), label, at.hour().0)))
        {
            record(
                &mut rollups.entry(suffix).or_insert(StoredRollup { revision: 1, ..StoredRollup::default() }).rollup,
                *value,
            );
        }
    }
    rollups
}

/// The state of the second replica in version 4, which is version 3 followed by the totals of the rows.
fn old_state(world: &World) -> Vec<u8> {
    let summary = world.replicas[1].state.shared.lock().summary.clone();
    let rollups = old_rollups(&world.events, summary.minutes_from());
    let digest = rollups.iter().fold(0, |digest, (suffix, stored)| digest ^ rollup_hash(suffix, stored));
    let totals = ([0, 0, digest], BTreeMap::<Hour, [u64; 3]>::new(), summary.minutes_from());
    let mut bytes = StateSummary { breakdowns: None, ..summary }.encode();
    bytes[0] = 4;
    codec::seal(codec::with_value(bytes, &totals)).into()
}

/// The disk of the second replica, as that version would have left it.
fn old_disk(world: &World, all: &[super::breakdowns::Event], change: impl Fn(&mut RowBatch, Vec<u8>)) -> MemoryDisk {
    let (disk, mut batch) = (MemoryDisk::default(), RowBatch::default());
    let rows = world.replicas[1].state.shared.rows.scan(&[], &keys::partition_end(PARTITION), usize::MAX).unwrap();
    let is_kept = |(key, _): &Row| keys::kind(keys::split(key).unwrap().1) != Some(RowKind::Segments);
    rows.into_iter().filter(is_kept).for_each(|(key, value)| batch.put(key, value));
    let mut last = Vec::new();
    for (suffix, stored) in old_rollups(all, Hour(0)) {
        last = keys::key(PARTITION, 1, &suffix);
        batch.put(last.clone(), stored.encode().into());
    }
    batch.put(keys::key(PARTITION, 1, &keys::state()), old_state(world));
    change(&mut batch, last);
    let rows = journal(&disk);
    rows.apply(batch).and_then(|()| rows.flush()).unwrap();
    disk
}

fn open(disk: &MemoryDisk) -> Result<PartitionState, Error> {
    StoredPartition {
        id: PARTITION,
        rows: journal(disk),
        environment: environment(disk),
        sketch: SKETCH.clone(),
        limits: Limits::default(),
    }
    .open()
}

/// Replicas compare their minutes from the next checkpoint with runs on.
async fn compare(world: &mut World, replica: Replica) {
    assert_eq!(replica.state.digest().rollups, world.replicas[0].state.digest().rollups);
    world.replicas[0].install_from(&replica).await;
    world.compare_all(&replica).await;
}

#[tokio::test]
async fn a_conversion_keeps_every_result_wherever_it_is_interrupted() {
    let (mut world, all) = world().await;
    let old = old_disk(&world, &all, |_, _| {});
    let whole = old.after(Crash::Kill);
    let rows = journal(&whole);
    let first = whole.operations();
    StoredPartition {
        id: PARTITION,
        rows,
        environment: environment(&whole),
        sketch: SKETCH.clone(),
        limits: Limits::default(),
    }
    .open()
    .unwrap();
    for cut_at in first..=whole.operations() {
        let disk = old.after(Crash::Kill);
        disk.cut_at(cut_at);
        assert_eq!(open(&disk).is_ok(), cut_at == whole.operations());
        let disk = disk.after(if cut_at.is_multiple_of(2) { Crash::Kill } else { Crash::PowerCut });
        let replica = Replica::of(disk.clone(), open(&disk).unwrap());
        replica.state.flush().await.unwrap();
        assert_eq!(files(&replica).len(), super::segments::listed_files(&replica));

        replica.state.sweep().await.unwrap();
        let [from, to] = [RowKind::LabelHours, RowKind::Segments].map(|kind| keys::key(PARTITION, 1, &[kind as u8]));
        assert_eq!(replica.state.shared.rows.scan(&from, &to, 1).unwrap(), []);
        compare(&mut world, replica).await;
    }
}

#[tokio::test]
async fn rows_that_do_not_match_their_digest_are_not_converted() {
    let (world, all) = world().await;
    let disk = old_disk(&world, &all, RowBatch::remove);
    assert!(matches!(open(&disk), Err(Error::Damaged { .. })));
}

#[tokio::test]
async fn a_snapshot_of_that_version_is_converted_as_it_is_installed() {
    let (mut world, _) = world().await;
    let mut snapshot = world.replicas[1].state.snapshot().await.unwrap();
    let mut checker = crate::snapshot::install::Checker::new(Limits::default(), &SKETCH);
    let mut rows = Vec::new();
    while let Some(chunk) = snapshot.chunks.next().await.unwrap() {
        rows.extend(
            checker
                .read(&chunk)
                .unwrap()
                .into_iter()
                .filter(|(suffix, _)| keys::kind(suffix) != Some(RowKind::Segments)),
        );
    }
    rows.extend(
        old_rollups(&world.events, hour(1)).into_iter().map(|(suffix, stored)| (suffix, stored.encode().into())),
    );
    let mut chunks = [TYPE_HEADER, TYPE_ROWS, TYPE_END].map(|kind| [codec::begin(VERSION), vec![kind]].concat());
    put_bytes(&mut chunks[0], &old_state(&world));
    chunks[1..].iter_mut().for_each(|chunk| put_varint(chunk, rows.len() as u128));
    rows.iter().flat_map(|(suffix, value)| [suffix, value]).for_each(|bytes| put_bytes(&mut chunks[1], bytes));

    let mut replica = Replica::new(&Limits::default());
    let chunks = Box::new(Given(Vec::from(chunks.map(codec::seal)).into_iter()));
    replica.state.install(snapshot.durable, chunks).await.unwrap();
    replica.restart(Crash::PowerCut);
    compare(&mut world, replica).await;
}

/// A snapshot's receiver tries every row as an old one, and the keys of other rows have numbers with any bytes.
#[test]
fn only_the_keys_of_old_rollups_are_read_as_such() {
    let mut found = Vec::new();
    for kind in 0..16 {
        for length in 0..=5 {
            for number in 0..3_usize.pow(length) {
                let names: Vec<u8> = (0..length).map(|place| [0, 1, b'a'][number / 3_usize.pow(place) % 3]).collect();
                if OldKey::split(&[&[kind, 0, 0, 0, 0][..], &names, &[0; 4]].concat()).is_some() {
                    found.push((kind, String::from_utf8(names).unwrap()));
                }
            }
        }
    }
    let (hours, minutes) = (RowKind::LabelHours as u8, RowKind::Minutes as u8);
    let expected = [(hours, "a\0\x01a\0"), (minutes, "a\0\0\0"), (minutes, "aa\0\0\0"), (minutes, "a\0\x01a\0")];
    assert_eq!(found, expected.map(|(kind, names)| (kind, names.to_owned())));
}
