//! Crashes at every operation of a flush and of an installation: the old state or the new one must be left.

use super::disk::{Crash, MemoryDisk};
use super::world::{Given, Log, Replica, app, events, journal, open_state};
use crate::dedup::Limits;
use crate::rows::{Row, RowBatch, RowStore, Visit, keys};
use crate::snapshot::install::Checker;
use crate::state::summary::{Digest, StateSummary, row_hash};
use crate::{Error, PartitionState};
use bytes::Bytes;
use cluster_base::environment::is_exhausted;
use cluster_base::{Payload, StateMachine};
use hourmark_model::format::{codec, golden};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// Appends entries and then a checkpoint to the log; the replica applies all of them.
fn feed(log: &mut Log, replica: &Replica, entries: u64) {
    for number in 0..entries {
        let sequence = log.entries.len() as u64;
        let event = |app, value| (app, (number % 3) as u8, value);
        let identified = (Some((1, sequence, 7)), vec![event(1, 5_000_000 + number), event(2, 1)]);
        log.push_events(&events(1, sequence, 1000 + number, &[identified, (None, vec![event(3, number)])]));
        log.feed(replica);
    }
    let base = replica.state.consumed().through.map(|consumed| consumed.0);
    let through = replica.state.applied().unwrap().0;
    let is_large =
        |offset: &u64| matches!(&log.entries[*offset as usize].payload, Payload::Data(data) if data.len() > 100_000);
    let poisoned = (0..=through).filter(|offset| *offset == through || is_large(offset)).collect();
    let checkpoint = log.fold(replica, base, through, &poisoned);
    log.push_checkpoint(&checkpoint);
    log.feed(replica);
}

/// Opens the state that a crash has left, and verifies all its rows.
async fn reopened(disk: &MemoryDisk, crash: Crash) -> (PartitionState, Digest) {
    let survivor = disk.after(crash);
    let state = open_state(&survivor, journal(&survivor), &Limits::default());
    let digest = state.verify().await.unwrap();
    (state, digest)
}

/// Does `work` on copies of the replica's disk. Each fails one operation later than the one before, until `work` succeeds. After
/// each failure and a crash, the state must be the one before or the one after. Returns the number of operations.
async fn cut_everywhere<F>(original: &MemoryDisk, before: Digest, after: Digest, work: F) -> u64
where
    F: AsyncFn(&PartitionState) -> bool,
{
    let mut seen = BTreeSet::new();
    for cut in 0.. {
        let disk = original.after(Crash::Kill);
        let state = open_state(&disk, journal(&disk), &Limits::default());
        disk.cut_at(disk.operations() + cut);
        let is_done = work(&state).await;
        for crash in [Crash::Kill, Crash::PowerCut] {
            let (state, digest) = reopened(&disk, crash).await;
            assert!(digest == before || digest == after, "cut {cut}, {crash:?}: {digest:?}");
            assert_eq!(state.durable().position.map(|at| at.offset), digest.consumed);
            if is_done {
                assert_eq!(digest, after, "it was durable");
            }
            seen.insert(digest == after);
        }
        if is_done {
            assert_eq!(seen.len(), 2, "the cuts reached both states");
            return cut;
        }
    }
    unreachable!("the work ends")
}

#[tokio::test]
async fn a_crash_at_any_operation_of_a_flush_leaves_the_state_before_or_after() {
    let mut log = Log::default();
    let mut replica = Replica::new(&Limits::default());
    feed(&mut log, &replica, 20);
    replica.state.flush().await.unwrap();
    let before = replica.state.digest();
    feed(&mut log, &replica, 30);
    let after = replica.state.digest();
    let disk = replica.disk.after(Crash::PowerCut);
    replica.restart(Crash::PowerCut);
    let log = std::cell::RefCell::new(log);
    cut_everywhere(&disk, before, after, async |state| {
        let replaying = Replica::of(MemoryDisk::default(), state.clone());
        log.borrow_mut().feed(&replaying);
        assert_eq!(state.digest(), after);
        state.flush().await.is_ok()
    })
    .await;
}

#[tokio::test]
async fn a_crash_at_any_operation_of_an_installation_leaves_the_state_before_or_after() {
    let (mut log, mut others) = (Log::default(), Log::default());
    let (replica, source) = (Replica::new(&Limits::default()), Replica::new(&Limits::default()));
    feed(&mut others, &replica, 20);
    replica.state.flush().await.unwrap();
    let large = (0..60_000).map(|number| (9, 1, number * number)).collect();
    log.push_events(&events(2, 0, 1, &[(None, large)]));
    feed(&mut log, &source, 70);
    let (before, after) = (replica.state.digest(), source.state.digest());
    let operations = cut_everywhere(&replica.disk.after(Crash::PowerCut), before, after, async |state| {
        let snapshot = source.state.snapshot().await.unwrap();
        state.install(snapshot.durable, snapshot.chunks).await.is_ok()
    })
    .await;
    assert!(operations >= 5, "chunks, flush, flip, flush: {operations}");
}

#[tokio::test]
async fn what_an_aborted_installation_left_is_not_in_the_next_one() {
    let mut log = Log::default();
    let (replica, source) = (Replica::new(&Limits::default()), Replica::new(&Limits::default()));
    feed(&mut log, &source, 40);
    let snapshot = source.state.snapshot().await.unwrap();
    replica.disk.cut_at(replica.disk.operations() + 1);
    assert!(replica.state.install(snapshot.durable, snapshot.chunks).await.is_err());

    let disk = replica.disk.after(Crash::Kill);
    let state = open_state(&disk, journal(&disk), &Limits::default());
    let (mut other_log, other) = (Log::default(), Replica::new(&Limits::default()));
    feed(&mut other_log, &other, 3);
    let snapshot = other.state.snapshot().await.unwrap();
    state.install(snapshot.durable, snapshot.chunks).await.unwrap();
    assert_eq!(state.verify().await.unwrap(), other.state.digest());
    let (_, digest) = reopened(&disk, Crash::PowerCut).await;
    assert_eq!(digest, other.state.digest());
}

#[tokio::test]
async fn rows_of_old_generations_are_removed() {
    let mut log = Log::default();
    let (replica, source) = (Replica::new(&Limits::default()), Replica::new(&Limits::default()));
    feed(&mut log, &source, 40);
    for _ in 0..3 {
        replica.install_from(&source).await;
        replica.state.clone().remove_old_generations().await;
    }
    source.state.flush().await.unwrap();
    let rows = |replica: &Replica| replica.state.shared.rows.scan(&[], &[0xff; 8], usize::MAX).unwrap();
    let suffixes = |replica: &Replica| -> Vec<_> {
        rows(replica).into_iter().map(|(key, value)| (key[6..].to_vec(), value)).collect()
    };
    assert_eq!(suffixes(&replica)[1..], suffixes(&source)[1..], "nothing but the installed state");
}

#[tokio::test]
async fn a_snapshot_that_does_not_fit_together_changes_nothing() {
    let mut log = Log::default();
    let (replica, source) = (Replica::new(&Limits::default()), Replica::new(&Limits::default()));
    feed(&mut log, &source, 40);
    let before = replica.state.digest();
    let mut chunks = Vec::new();
    let mut capture = source.state.capture().unwrap();
    while let Some(chunk) = capture.next_chunk().unwrap() {
        chunks.push(chunk);
    }
    let durable = capture.summary().durable();
    let announced = |offset| {
        let mut durable = durable.clone();
        durable.position =
            durable.position.map(|at| cluster_base::LogPosition { offset: cluster_base::Offset(offset), ..at });
        durable
    };
    let without = |index: usize| {
        let mut rest = chunks.clone();
        rest.remove(index);
        rest
    };
    let doubled = [&chunks[..2], &chunks[1..]].concat();
    let mut damaged = chunks.clone();
    damaged[1] = damaged[1].iter().enumerate().map(|(at, byte)| byte ^ u8::from(at == 99)).collect::<Vec<_>>().into();
    for (wrong, durable) in [
        (without(0), durable.clone()),
        (without(1), durable.clone()),
        (without(chunks.len() - 1), durable.clone()),
        (doubled, durable.clone()),
        (damaged, durable.clone()),
        (chunks.clone(), announced(7)),
    ] {
        let wrong = Box::new(Given(wrong.into_iter()));
        assert!(replica.state.install(durable, wrong).await.is_err());
        assert_eq!(replica.state.digest(), before);
    }
    replica.state.install(durable, Box::new(Given(chunks.into_iter()))).await.unwrap();
    assert_eq!(replica.state.verify().await.unwrap(), source.state.digest());
}

/// The chunks of a snapshot with this header and these rows, consistent or not.
fn forged(header: &StateSummary, rows: &[Row]) -> Given {
    let mut chunks = Vec::new();
    let mut chunk = |content: &[u8]| {
        let mut out = codec::begin(1);
        out.extend_from_slice(content);
        chunks.push(codec::seal(out));
    };
    let mut content = vec![0];
    codec::put_bytes(&mut content, &header.encode());
    chunk(&content);
    content = vec![1];
    codec::put_varint(&mut content, rows.len() as u128);
    for (suffix, value) in rows {
        codec::put_bytes(&mut content, suffix);
        codec::put_bytes(&mut content, value);
    }
    chunk(&content);
    content = vec![2];
    codec::put_varint(&mut content, rows.len() as u128);
    chunk(&content);
    Given(chunks.into_iter())
}

#[tokio::test]
async fn a_snapshot_with_a_row_thrice_or_one_behind_its_end_is_refused_though_its_digest_fits() {
    let mut log = Log::default();
    let (replica, source) = (Replica::new(&Limits::default()), Replica::new(&Limits::default()));
    feed(&mut log, &source, 40);
    let (mut capture, mut checker) =
        (source.state.capture().unwrap(), Checker::new(Limits::default(), &super::world::SKETCH));
    let header = capture.summary().clone();
    let mut rows = Vec::new();
    while let Some(chunk) = capture.next_chunk().unwrap() {
        rows.extend(checker.read(&chunk).unwrap());
    }

    let first = rows.iter().position(|(suffix, _)| keys::split_rollup(suffix).is_some()).unwrap();
    let mut thrice = rows.clone();
    thrice.splice(first..first, [rows[first].clone(), rows[first].clone()]);
    let with_thrice = StateSummary { rollups: header.rollups + 2, ..header.clone() };

    let mut swapped = rows.clone();
    swapped.swap(first, first + 1);

    let behind = (keys::quarantined(header.offset().unwrap().0 + 1, 0), b"piece".to_vec());
    let with_behind =
        StateSummary { rows_digest: header.rows_digest ^ row_hash(&behind.0, &behind.1), ..header.clone() };
    let and_behind = [&rows[..], &[behind]].concat();

    let before = replica.state.digest();
    for (summary, rows, reason) in [
        (&with_thrice, &thrice, "out of order"),
        (&header, &swapped, "out of order"),
        (&with_behind, &and_behind, "is beyond the end of the snapshot"),
    ] {
        let refused = replica.state.install(header.durable(), Box::new(forged(summary, rows))).await.unwrap_err();
        assert!(refused.to_string().contains(reason), "{refused}");
        assert_eq!(replica.state.digest(), before);
    }
    replica.state.install(header.durable(), Box::new(forged(&header, &rows))).await.unwrap();
    assert_eq!(replica.state.verify().await.unwrap(), source.state.digest());
}

#[tokio::test]
async fn layout_of_snapshots_never_changes() {
    let (mut log, source) = (Log::default(), Replica::new(&Limits::default()));
    log.push(Payload::Membership("members".into()));
    feed(&mut log, &source, 5);
    let mut bytes = Vec::new();
    let mut capture = source.state.capture().unwrap();
    while let Some(chunk) = capture.next_chunk().unwrap() {
        bytes.extend_from_slice(&u32::try_from(chunk.len()).unwrap().to_le_bytes());
        bytes.extend_from_slice(&chunk);
    }
    golden::check("snapshot-v2", &bytes);

    for name in ["snapshot-v1", "snapshot-v2"] {
        let golden = golden::read(name);
        let mut rest = &golden[..];
        let mut chunks = Vec::new();
        while let Some((length, behind)) = rest.split_first_chunk::<4>() {
            let (chunk, behind) = behind.split_at(u32::from_le_bytes(*length) as usize);
            chunks.push(Bytes::copy_from_slice(chunk));
            rest = behind;
        }
        let replica = Replica::new(&Limits::default());
        replica.state.install(capture.summary().durable(), Box::new(Given(chunks.into_iter()))).await.unwrap();
        assert_eq!(replica.state.verify().await.unwrap(), source.state.digest());
        log.compare(&replica);
    }
}

#[tokio::test]
async fn a_full_disk_loses_nothing_and_the_next_flush_has_it_all() {
    let mut log = Log::default();
    let mut replica = Replica::new(&Limits::default());
    feed(&mut log, &replica, 20);
    replica.state.flush().await.unwrap();
    let durable = replica.state.durable();
    feed(&mut log, &replica, 20);
    replica.disk.set_full(true);
    replica.state.flush().await.unwrap_err();
    assert_eq!(replica.state.durable(), durable);
    log.compare(&replica);
    feed(&mut log, &replica, 5);
    replica.disk.set_full(false);
    replica.state.flush().await.unwrap();
    let digest = replica.state.digest();
    replica.restart(Crash::PowerCut);
    assert_eq!(replica.state.verify().await.unwrap(), digest);
}

/// Rows of which a full disk loses the next batch: another writer gets the error, and this one learns of it only from `losses`.
struct Forgetful {
    rows: Arc<dyn RowStore>,
    losses: AtomicU64,
    forgets: AtomicBool,
}

impl RowStore for Forgetful {
    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.rows.get(key)
    }

    fn visit(&self, from: &[u8], to: &[u8], each: &mut Visit<'_>) -> io::Result<()> {
        self.rows.visit(from, to, each)
    }

    fn last(&self, from: &[u8], to: &[u8]) -> io::Result<Option<Row>> {
        self.rows.last(from, to)
    }

    fn apply(&self, batch: RowBatch) -> io::Result<()> {
        if self.forgets.load(Relaxed) { Ok(()) } else { self.rows.apply(batch) }
    }

    fn flush(&self) -> io::Result<()> {
        self.losses.fetch_add(u64::from(self.forgets.swap(false, Relaxed)), Relaxed);
        self.rows.flush()
    }

    fn losses(&self) -> u64 {
        self.losses.load(Relaxed)
    }

    fn close(&self) -> io::Result<()> {
        self.rows.close()
    }
}

#[tokio::test]
async fn what_another_writers_full_disk_lost_is_written_again_and_no_installation_counts_without_it() {
    let (mut log, disk) = (Log::default(), MemoryDisk::default());
    let (losses, forgets) = (AtomicU64::new(0), AtomicBool::new(false));
    let rows = Arc::new(Forgetful { rows: journal(&disk), losses, forgets });
    let mut replica = Replica::of(disk.clone(), open_state(&disk, rows.clone(), &Limits::default()));
    feed(&mut log, &replica, 20);
    rows.forgets.store(true, Relaxed);
    assert!(matches!(replica.state.flush().await, Err(Error::Rows(error)) if is_exhausted(&error)));
    assert_eq!(replica.state.durable().position, None);
    replica.state.flush().await.unwrap();

    let source = Replica::new(&Limits::default());
    feed(&mut log, &replica, 20);
    log.feed(&source);
    let before = replica.state.durable().position;
    rows.forgets.store(true, Relaxed);
    let snapshot = source.state.snapshot().await.unwrap();
    replica.state.install(snapshot.durable, snapshot.chunks).await.unwrap_err();
    assert_eq!(replica.state.durable().position, before);
    replica.install_from(&source).await;
    replica.restart(Crash::PowerCut);
    log.compare(&replica);
}

#[tokio::test]
async fn a_checkpoint_that_loses_an_event_stops_the_replica() {
    let mut log = Log::default();
    let replica = Replica::new(&Limits::default());
    log.push_events(&events(1, 1, 1, &[(None, vec![(1, 1, 5), (1, 1, 6)])]));
    log.feed(&replica);
    let good = log.fold(&replica, None, 0, &BTreeSet::new());
    replica.state.check(&good).unwrap();
    let mut wrong = good.clone();
    wrong.tally.counted = 1;
    wrong.tally.duplicate = 1;
    let mut lost = good.clone();
    lost.deltas.clear();
    for bad in [wrong, lost] {
        assert!(replica.state.check(&bad).is_err());
        let payload = hourmark_model::format::Entry::Checkpoint(bad.encode()).encode();
        let position = cluster_base::LogPosition { offset: cluster_base::Offset(1), ..log.entries[0].position };
        let entry = cluster_base::Committed { position, payload: Payload::Data(payload) };
        assert!(replica.state.apply(entry).is_err());
        assert!(replica.state.snapshot().await.is_err(), "nobody is sent what contradicts itself");
    }
}

#[tokio::test]
async fn a_state_that_a_panic_left_half_changed_is_neither_sent_nor_written() {
    let mut log = Log::default();
    let replica = Replica::new(&Limits::default());
    log.push_events(&events(1, 1, 1, &[(None, vec![(1, 1, 5)])]));
    log.feed(&replica);
    log.push_checkpoint(&log.fold(&replica, None, 0, &BTreeSet::new()));
    log.feed(&replica);
    replica.state.shared.lock().is_changing = true;
    assert!(replica.state.snapshot().await.is_err());
    replica.state.flush().await.unwrap();
    assert_eq!(replica.state.durable().position, None);
}

#[tokio::test]
async fn a_damaged_row_stops_the_node_and_leaves_a_marker() {
    let mut log = Log::default();
    let mut replica = Replica::new(&Limits::default());
    feed(&mut log, &replica, 20);
    replica.state.flush().await.unwrap();
    replica.restart(Crash::PowerCut);
    let rows = &replica.state.shared.rows;
    let suffix = crate::rows::series::Series::of_app(&app("app 1")).suffix(hourmark_model::domain::Hour(490_002));
    let key = replica.state.shared.key(1, &suffix);
    let mut value = rows.get(&key).unwrap().unwrap();
    value[9] ^= 4;
    let mut batch = crate::rows::RowBatch::default();
    batch.put(key, value);
    rows.apply(batch).unwrap();

    let reader = replica.state.reader();
    let read = reader.get(&app("app 1"), hourmark_model::domain::Hour(490_001));
    assert!(matches!(read, Err(crate::Error::Damaged { .. })), "{read:?}");
    assert!(replica.state.verify().await.is_err());
    let failed = replica.state.shared.environment.tasks.failed().await;
    assert!(failed.contains("corrupt"), "{failed}");
    let names = cluster_base::environment::Disk::list(&replica.disk, std::path::Path::new("")).unwrap();
    assert_eq!(names, ["rollups.damaged-3-1"]);
}

#[tokio::test]
async fn a_state_that_hashed_rollups_otherwise_gets_its_digest_from_the_rows() {
    let (mut log, mut replica) = (Log::default(), Replica::new(&Limits::default()));
    feed(&mut log, &replica, 20);
    replica.state.flush().await.unwrap();
    let digest = replica.state.digest();
    {
        let shared = &replica.state.shared;
        let (generation, summary) = {
            let inner = shared.lock();
            (inner.generation, StateSummary { rows_digest: 1, ..inner.summary.clone() })
        };
        let mut old = codec::begin(1);
        old.extend_from_slice(&summary.encode()[5..]);
        let mut batch = RowBatch::default();
        batch.put(shared.key(generation, &keys::state()), codec::seal(old).into());
        shared.rows.apply(batch).unwrap();
        shared.rows.flush().unwrap();
    }
    replica.restart(Crash::PowerCut);
    assert_eq!(replica.state.digest(), digest);
    assert_eq!(replica.state.verify().await.unwrap(), digest);
    assert!(replica.state.backlog().since.is_some(), "the next write-out brings it up to date");
}
