//! The store of a node: opening, damage, automatic flushes, removal.

use super::disk::{Crash, MemoryDisk};
use super::world::{
    CACHE_BYTES, Event, Log, PARTITION, Replica, SKETCH, app, environment, events, journal, open_state,
};
use crate::dedup::Limits;
use crate::rows::damage::Damage;
use crate::rows::guarded::GuardedRows;
use crate::rows::sled::SledRows;
use crate::rows::{Row, RowBatch, RowStore, Visit, keys};
use crate::state::open::StoredPartition;
use crate::{Engine, Error, Policy, Store};
use cluster_base::environment::{Disk, Environment, SystemDisk};
use cluster_base::{Begun, Pace, PartitionId, StateMachine};
use hourmark_metrics::Metrics;
use hourmark_model::domain::Hour;
use hourmark_model::format::codec;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

async fn open(disk: &MemoryDisk, policy: Policy) -> (Store, Metrics) {
    let (environment, metrics) = (environment(disk), Metrics::new());
    let store = Store::open(&environment, Engine::Journal, SKETCH.clone(), policy, metrics.store.clone());
    (store.await.unwrap(), metrics)
}

/// A checkpoint of one event.
fn count_one(log: &mut Log, replica: &Replica) {
    count(log, replica, vec![(1, 1, 5)]);
}

/// A checkpoint of some events.
fn count(log: &mut Log, replica: &Replica, all: Vec<Event>) {
    let sequence = log.entries.len() as u64;
    log.push_events(&events(1, sequence, 1, &[(Some((1, sequence, 1)), all)]));
    log.feed(replica);
    let base = replica.state.consumed().through.map(|consumed| consumed.0);
    let checkpoint = log.fold(replica, base, replica.state.applied().unwrap().0, &BTreeSet::new());
    log.push_checkpoint(&checkpoint);
    log.feed(replica);
}

async fn replica_of(store: &Store, disk: &MemoryDisk, id: u16) -> Replica {
    Replica::of(disk.clone(), store.open_partition(PartitionId(id)).await.unwrap())
}

#[tokio::test(start_paused = true)]
async fn partitions_are_flushed_after_the_interval_and_can_be_purged_then() {
    let disk = MemoryDisk::default();
    let (store, metrics) = open(&disk, Policy::default()).await;
    let replica = replica_of(&store, &disk, 1).await;
    let (mut log, mut durable) = (Log::default(), replica.state.watch_durable());
    count_one(&mut log, &replica);
    let begin = tokio::time::Instant::now();
    durable.changed().await.unwrap();
    let waited = begin.elapsed();
    assert!(waited >= Duration::from_secs(60) && waited <= Duration::from_secs(62), "{waited:?}");
    assert_eq!(replica.state.durable().position.map(|at| at.offset), replica.state.consumed().through);
    assert!(metrics.store.rows_written.get() >= 2);

    count_one(&mut log, &replica);
    store.request_flush();
    let begin = tokio::time::Instant::now();
    durable.changed().await.unwrap();
    assert!(begin.elapsed() <= Duration::from_secs(2), "the log asked for it");
}

#[tokio::test(start_paused = true)]
async fn many_dirty_rows_are_written_at_once_and_a_full_disk_is_waited_for() {
    let disk = MemoryDisk::default();
    let (store, _) = open(&disk, Policy { rows_max: 1, ..Policy::default() }).await;
    let replica = replica_of(&store, &disk, 1).await;
    let (mut log, mut durable) = (Log::default(), replica.state.watch_durable());
    disk.set_full(true);
    count_one(&mut log, &replica);
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(replica.state.durable().position, None);
    log.compare(&replica);
    disk.set_full(false);
    durable.changed().await.unwrap();
    assert_eq!(replica.state.durable().position.map(|at| at.offset), replica.state.consumed().through);
}

#[tokio::test(start_paused = true)]
async fn a_checkpoint_waits_while_memory_is_full_of_earlier_ones_but_not_for_a_full_disk() {
    for is_full in [false, true] {
        let disk = MemoryDisk::default();
        let (store, _) = open(&disk, Policy { row_bytes_max: 100, ..Policy::default() }).await;
        let (replica, mut log) = (replica_of(&store, &disk, 1).await, Log::default());
        disk.set_full(is_full);
        count_one(&mut log, &replica);
        log.push_checkpoint(&log.fold(&replica, Some(0), 1, &BTreeSet::new()));
        let Ok(Begun::Deferred(next)) = replica.state.begin(log.entries[2].clone()) else { panic!("it is skipped") };
        assert!(!next.is_ready());
        tokio::time::sleep(Duration::from_millis(1)).await;
        assert!(next.is_ready());
        assert_eq!(replica.state.durable().position.is_none(), is_full);
    }
}

#[tokio::test]
async fn one_flush_makes_all_partitions_durable_and_closing_flushes() {
    let disk = MemoryDisk::default();
    let (store, _) = open(&disk, Policy::default()).await;
    let replicas = [replica_of(&store, &disk, 0).await, replica_of(&store, &disk, 5).await];
    let digests: Vec<_> = replicas
        .iter()
        .map(|replica| {
            count_one(&mut Log::default(), replica);
            replica.state.digest()
        })
        .collect();
    let operations = disk.operations();
    assert!(store.flush().await.unwrap() > 4);
    assert_eq!(disk.operations() - operations, 3 + 2 * 3, "two batches, one sync, and two manifests");
    assert_eq!(store.flush().await.unwrap(), 0);
    store.close().await.unwrap();
    let disk = disk.after(Crash::PowerCut);
    let (store, _) = open(&disk, Policy::default()).await;
    for (id, digest) in [0, 5].into_iter().zip(digests) {
        assert_eq!(store.open_partition(PartitionId(id)).await.unwrap().verify().await.unwrap(), digest);
    }
    assert_eq!(store.partitions().len(), 2);
}

#[tokio::test]
async fn a_failed_sync_of_a_removal_stops_the_node_and_nothing_is_durable_after_it() {
    let disk = MemoryDisk::default();
    let (environment, metrics) = (environment(&disk), Metrics::new());
    let store = Store::open(&environment, Engine::Journal, SKETCH.clone(), Policy::default(), metrics.store.clone());
    let store = store.await.unwrap();
    let [stays, goes] = [replica_of(&store, &disk, 1).await, replica_of(&store, &disk, 2).await];
    count_one(&mut Log::default(), &stays);
    count_one(&mut Log::default(), &goes);
    disk.fail_sync();
    assert!(store.remove_partition(PartitionId(2)).await.is_err());
    assert!(environment.tasks.failed().await.contains("cannot delete rollups"));
    assert!(store.flush().await.is_err(), "what the removal could not sync may have been other partitions' rows");
    assert_eq!(stays.state.durable().position, None);
}

#[tokio::test]
async fn a_removed_partition_is_empty_when_it_comes_back() {
    let disk = MemoryDisk::default();
    let (store, _) = open(&disk, Policy::default()).await;
    for id in [1, 2] {
        count_one(&mut Log::default(), &replica_of(&store, &disk, id).await);
    }
    store.flush().await.unwrap();
    store.remove_partition(PartitionId(1)).await.unwrap();
    assert!(store.find(PartitionId(1)).is_none());
    assert_eq!(store.open_partition(PartitionId(1)).await.unwrap().durable().position, None);
    assert!(store.open_partition(PartitionId(2)).await.unwrap().verify().await.unwrap().consumed.is_some());
}

#[tokio::test(start_paused = true)]
async fn the_time_of_a_scrub_excludes_its_wait_for_other_upkeep() {
    let disk = MemoryDisk::default();
    let (store, _) = open(&disk, Policy::default()).await;
    count_one(&mut Log::default(), &replica_of(&store, &disk, 1).await);
    store.flush().await.unwrap();
    store.remove_partition(PartitionId(1)).await.unwrap();
    let turn = store.upkeep().lock().await;
    let check = async move {
        tokio::time::sleep(Duration::from_secs(5)).await;
        drop(turn);
    };
    let ((is_copied, copying), ()) = tokio::join!(store.begin_scrub(), check);
    assert_eq!((is_copied.unwrap(), copying), (true, Duration::ZERO));
}

#[tokio::test]
async fn a_read_of_a_partition_that_is_removed_meanwhile_says_so() {
    let disk = MemoryDisk::default();
    let (store, _) = open(&disk, Policy::default()).await;
    let replica = replica_of(&store, &disk, 1).await;
    count_one(&mut Log::default(), &replica);
    store.flush().await.unwrap();
    let (reader, hours) = (replica.state.reader(), Hour(490_001)..Hour(490_002));
    assert_eq!(reader.range(&app("app 1"), hours.clone(), 9).unwrap().rows.len(), 1);
    store.remove_partition(PartitionId(1)).await.unwrap();
    let read = reader.range(&app("app 1"), hours, 9);
    assert!(matches!(read, Err(Error::Closed)), "{read:?}");
}

#[tokio::test]
async fn a_partition_that_is_opened_again_is_as_it_was_flushed_and_the_one_before_writes_no_more() {
    let disk = MemoryDisk::default();
    let (store, _) = open(&disk, Policy::default()).await;
    let (mut log, id) = (Log::default(), PartitionId(1));
    let before = replica_of(&store, &disk, 1).await;
    count_one(&mut log, &before);
    store.flush().await.unwrap();
    let written = before.state.durable().position.map(|at| at.offset);
    count_one(&mut log, &before);

    let again = store.open_partition(id).await.unwrap();
    assert_eq!(again.applied(), written);
    before.state.flush().await.unwrap();
    assert_eq!(store.open_partition(id).await.unwrap().applied(), written);

    let again = replica_of(&store, &disk, 1).await;
    log.feed(&again);
    assert_eq!(again.state.digest(), before.state.digest());
}

#[tokio::test]
async fn a_flush_that_waits_brings_nothing_back_that_was_removed() {
    let disk = MemoryDisk::default();
    let (store, _) = open(&disk, Policy::default()).await;
    let replica = replica_of(&store, &disk, 1).await;
    let (mut log, id) = (Log::default(), PartitionId(1));
    count_one(&mut log, &replica);
    let exclusive = Arc::clone(&replica.state.shared.writing).lock_owned().await;
    let waiting = replica.state.flush();
    tokio::pin!(waiting);
    assert!(futures::poll!(&mut waiting).is_pending());
    drop(exclusive);
    let (removed, written) = tokio::join!(store.remove_partition(id), waiting);
    removed.unwrap();
    written.unwrap();
    count_one(&mut log, &replica);
    replica.state.flush().await.unwrap();
    assert!(replica.state.snapshot().await.is_err(), "nobody is sent what is removed");
    assert_eq!(store.open_partition(id).await.unwrap().durable().position, None);
}

#[tokio::test]
async fn a_partition_whose_rows_are_being_replaced_holds_up_no_other() {
    let disk = MemoryDisk::default();
    let (store, _) = open(&disk, Policy::default()).await;
    let replicas = [replica_of(&store, &disk, 1).await, replica_of(&store, &disk, 2).await];
    replicas.iter().for_each(|replica| count_one(&mut Log::default(), replica));
    let _installing = Arc::clone(&replicas[0].state.shared.writing).lock_owned().await;
    let mut durable = replicas[1].state.watch_durable();
    store.request_flush();
    durable.changed().await.unwrap();
    assert_eq!(replicas[0].state.durable().position, None);
}

#[tokio::test]
async fn partitions_that_cannot_be_opened_are_rebuilt_without_a_restart() {
    let disk = MemoryDisk::default();
    let (store, _) = open(&disk, Policy::default()).await;
    for id in [1, 2] {
        let replica = replica_of(&store, &disk, id).await;
        count_one(&mut Log::default(), &replica);
        store.flush().await.unwrap();
        let mut damage = RowBatch::default();
        damage.remove(keys::key(PartitionId(id), 1, &keys::state()));
        replica.state.shared.rows.apply(damage).unwrap();
        replica.state.shared.rows.flush().unwrap();
    }
    drop(store);

    let (store, metrics) = open(&disk, Policy::default()).await;
    for id in [1, 2] {
        assert_eq!(store.open_partition(PartitionId(id)).await.unwrap().durable().position, None);
    }
    assert_eq!(metrics.store.rebuilds.get(), 2);
}

#[tokio::test]
async fn a_damaged_store_is_moved_aside_at_the_next_start() {
    let disk = MemoryDisk::default();
    let (store, _) = open(&disk, Policy::default()).await;
    count_one(&mut Log::default(), &replica_of(&store, &disk, 1).await);
    store.close().await.unwrap();
    Damage::of_store(&environment(&disk)).stop("a page does not check out");
    let disk = disk.after(Crash::PowerCut);
    for is_first in [true, false] {
        let (store, metrics) = open(&disk, Policy::default()).await;
        assert_eq!(metrics.store.rebuilds.get(), u64::from(is_first));
        assert_eq!(store.open_partition(PartitionId(1)).await.unwrap().durable().position, None);
        store.close().await.unwrap();
    }
    let names = disk.list(Path::new("rollups")).unwrap();
    assert_eq!(names, ["rows.journal", "rows.journal.aside-1795464903000-damaged"]);
}

#[tokio::test(start_paused = true)]
async fn a_partition_with_a_damaged_row_begins_anew_and_no_other() {
    let disk = MemoryDisk::default();
    let (store, _) = open(&disk, Policy::default()).await;
    let [damaged, sound] = [replica_of(&store, &disk, 1).await, replica_of(&store, &disk, 2).await];
    let mut log = Log::default();
    count_one(&mut log, &damaged);
    count_one(&mut Log::default(), &sound);
    let digests = [damaged.state.digest(), sound.state.digest()];
    store.flush().await.unwrap();
    // Removes the rollups from the store alone: as if the engine had silently returned to older rows.
    let (rows, prefix) = (&damaged.state.shared.rows, keys::prefix(PartitionId(1), 1));
    let rollups = rows.scan(&[&prefix[..], &[2]].concat(), &[&prefix[..], &[3]].concat(), 9).unwrap();
    let mut older = RowBatch::default();
    rollups.into_iter().for_each(|(key, _)| older.remove(key));
    rows.apply(older).unwrap();
    rows.flush().unwrap();
    drop((damaged, sound, store));

    let environment = environment(&disk);
    let open = async |environment: &Environment| {
        let metrics = Metrics::new();
        let store = Store::open(environment, Engine::Journal, SKETCH.clone(), Policy::default(), metrics.store.clone());
        let store = store.await.unwrap();
        let replicas = [replica_of(&store, &disk, 1).await, replica_of(&store, &disk, 2).await];
        (store, replicas, metrics.store.rebuilds.get())
    };
    let (store, [damaged, _sound], rebuilds) = open(&environment).await;
    assert_eq!((damaged.state.digest(), rebuilds), (digests[0], 0), "nobody has looked yet");
    assert!(environment.tasks.failed().await.contains("partition 1"));
    assert_eq!(markers(&disk), ["rollups.damaged-1-1"]);
    // Also leaves a row of an unfinished snapshot, as a crash would.
    let unfinished = keys::key(PartitionId(1), 7, &[2]);
    let mut some = RowBatch::default();
    some.put(unfinished.clone(), vec![1]);
    damaged.state.shared.rows.apply(some).unwrap();
    damaged.state.shared.rows.flush().unwrap();
    drop((damaged, store));

    let environment = self::environment(&disk);
    let (store, [damaged, sound], rebuilds) = open(&environment).await;
    assert_eq!((damaged.state.durable().position, sound.state.digest(), rebuilds), (None, digests[1], 1));
    let count = || damaged.state.shared.rows.scan(&prefix, &keys::prefix(PartitionId(1), 2), 9).unwrap().len();
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_ne!(count(), 0, "the old rows may be all there is");
    assert_eq!(damaged.state.shared.rows.get(&unfinished).unwrap(), None);
    log.feed(&damaged);
    store.flush().await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!((damaged.state.verify().await.unwrap(), count()), (digests[0], 0));
    drop(store);

    let (_store, [damaged, _], rebuilds) = open(&self::environment(&disk)).await;
    assert_eq!((damaged.state.digest(), rebuilds), (digests[0], 0));
    assert!(markers(&disk).is_empty(), "it is over");
}

#[tokio::test]
async fn sled_is_moved_aside_only_when_it_does_not_open() {
    let directory = tempfile::tempdir().unwrap();
    let mut environment = environment(&MemoryDisk::default());
    environment.disk = Arc::new(SystemDisk::new(directory.path()).unwrap());
    let open = async || {
        let (engine, metrics) =
            (Engine::Sled { data_directory: directory.path().to_owned(), cache_bytes: CACHE_BYTES }, Metrics::new());
        let store =
            Store::open(&environment, engine, SKETCH.clone(), Policy::default(), metrics.store.clone()).await.unwrap();
        (store, metrics.store.rebuilds.get())
    };
    let (store, rebuilds) = open().await;
    assert_eq!(rebuilds, 0);
    let replica = Replica::of(MemoryDisk::default(), store.open_partition(PartitionId(1)).await.unwrap());
    count_one(&mut Log::default(), &replica);
    let digest = replica.state.digest();
    store.close().await.unwrap();
    let (store, _) = open().await;
    assert_eq!(store.open_partition(PartitionId(1)).await.unwrap().verify().await.unwrap(), digest);
    store.close().await.unwrap();
    for name in ["rollups/snap.9999999999999999", "rollups/conf", "rollups.damaged", "rollups.digest"] {
        std::fs::write(directory.path().join(name), b"this is damaged").unwrap();
        let (store, rebuilds) = open().await;
        assert_eq!(
            (store.open_partition(PartitionId(1)).await.unwrap().verify().await.unwrap(), rebuilds),
            (digest, 0)
        );
        store.close().await.unwrap();
    }

    let unknown = b"unknown: configuration\n";
    let with_checksum = [&unknown[..], &crc32fast::hash(unknown).to_le_bytes()].concat();
    std::fs::write(directory.path().join("rollups/conf"), with_checksum).unwrap();
    let (store, rebuilds) = open().await;
    assert_eq!(rebuilds, 1);
    assert_eq!(store.open_partition(PartitionId(1)).await.unwrap().durable().position, None);
    assert!(directory.path().join("rollups.aside-1795464903000-unopenable/db").exists());
}

fn markers(disk: &MemoryDisk) -> Vec<String> {
    disk.list(Path::new("")).unwrap().into_iter().filter(|name| name.starts_with("rollups.damaged")).collect()
}

/// Rows whose files are damaged.
struct DamagedRows;

impl RowStore for DamagedRows {
    fn get(&self, _: &[u8]) -> io::Result<Option<Vec<u8>>> {
        Err(io::ErrorKind::InvalidData.into())
    }

    fn visit(&self, _: &[u8], _: &[u8], _: &mut Visit<'_>) -> io::Result<()> {
        Err(io::ErrorKind::InvalidData.into())
    }

    fn last(&self, _: &[u8], _: &[u8]) -> io::Result<Option<Row>> {
        Err(io::ErrorKind::InvalidData.into())
    }

    fn apply(&self, _: RowBatch) -> io::Result<()> {
        Err(io::ErrorKind::StorageFull.into())
    }

    fn flush(&self) -> io::Result<()> {
        Ok(())
    }

    fn close(&self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn a_page_that_the_engine_finds_damaged_stops_the_node_and_leaves_a_marker() {
    type Read = fn(&GuardedRows<DamagedRows>) -> bool;
    let reads: [Read; 3] = [
        |rows| rows.get(b"k").is_err(),
        |rows| rows.scan(b"a", b"z", 1).is_err(),
        |rows| rows.last(b"a", b"z").is_err(),
    ];
    for read in reads {
        let disk = MemoryDisk::default();
        let environment = environment(&disk);
        let rows =
            GuardedRows { rows: DamagedRows, directory: "rollups".into(), damage: Damage::of_store(&environment) };
        assert!(rows.apply(RowBatch::default()).is_err() && rows.flush().is_ok());
        assert!(markers(&disk).is_empty(), "a full disk is no damage");
        assert!(read(&rows));
        assert!(environment.tasks.failed().await.contains("corrupt"));
        assert_eq!(markers(&disk), ["rollups.damaged"]);
    }
}

#[tokio::test]
async fn rows_that_a_crash_left_of_a_removal_count_nothing() {
    let disk = MemoryDisk::default();
    let (store, _) = open(&disk, Policy::default()).await;
    let replica = replica_of(&store, &disk, 1).await;
    let mut log = Log::default();
    count_one(&mut log, &replica);
    store.flush().await.unwrap();
    let mut removed = RowBatch::default();
    removed.remove(keys::current(PartitionId(1)));
    replica.state.shared.rows.apply(removed).unwrap();

    let again = replica_of(&store, &disk, 1).await;
    assert_eq!(again.state.durable().position, None);
    log.feed(&again);
    assert_eq!(again.state.digest(), replica.state.digest());
    log.compare(&again);
}

#[tokio::test]
async fn a_state_of_a_newer_build_is_left_alone() {
    let disk = MemoryDisk::default();
    let (store, _) = open(&disk, Policy::default()).await;
    let replica = replica_of(&store, &disk, 1).await;
    count_one(&mut Log::default(), &replica);
    store.flush().await.unwrap();
    let (rows, key) = (&replica.state.shared.rows, replica.state.shared.key(1, &keys::state()));
    let mut newer = codec::begin(99);
    newer.extend_from_slice(&rows.get(&key).unwrap().unwrap()[5..]);
    let mut batch = RowBatch::default();
    batch.put(key, codec::seal(newer).into());
    rows.apply(batch).unwrap();
    let refusal = store.open_partition(PartitionId(1)).await.map(drop).unwrap_err();
    assert!(matches!(refusal, Error::Newer { .. }), "{refusal}");
    assert!(markers(&disk).is_empty(), "no marker");
}

#[test]
fn only_large_checkpoints_are_applied_off_the_async_threads() {
    let disk = MemoryDisk::default();
    let state = open_state(&disk, journal(&disk), &Limits::default());
    let payload = |kind: u8, bytes: usize| [vec![kind], vec![0; bytes]].concat().into();
    assert_eq!(state.pace(&payload(2, 16 << 10)), Pace::Long);
    assert_eq!(state.pace(&payload(2, 100)), Pace::InTurn);
    assert_eq!(state.pace(&payload(1, 16 << 10)), Pace::Quick, "of events only the headers are read");
}

/// Whatever bit is flipped in its files, a store either has a state that was flushed once, or reports damage. sled itself
/// opens some of these files without an error, with the newest head of the state and older rollups.
#[tokio::test]
async fn a_flipped_bit_in_the_files_of_sled_is_found_out() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("rollups");
    let open = || {
        let rows: Arc<dyn RowStore> = Arc::new(SledRows::open(&path, 1, CACHE_BYTES).unwrap());
        let environment = environment(&MemoryDisk::default());
        (
            StoredPartition {
                id: PARTITION,
                rows: rows.clone(),
                environment,
                sketch: SKETCH.clone(),
                limits: Limits::default(),
            }
            .open(),
            rows,
        )
    };
    let (state, rows) = open();
    let replica = Replica::of(MemoryDisk::default(), state.unwrap());
    let (mut log, mut written) = (Log::default(), vec![replica.state.digest()]);
    for round in 0..120u8 {
        // Many pages at first, then a change of one page at a time.
        let few = || vec![(round.wrapping_mul(37) % 250, round % 20, 5)];
        let all = || (0..250).flat_map(|app| (0..20).map(move |hour| (app, hour, 5))).collect();
        count(&mut log, &replica, if round == 0 { all() } else { few() });
        replica.state.flush().await.unwrap();
        written.push(replica.state.digest());
        // Another partition's rows, so that the file has many parts.
        let mut others = RowBatch::default();
        (0..200u8).for_each(|row| others.put(vec![9, 9, row], vec![round; 300]));
        rows.apply(others).unwrap();
        rows.flush().unwrap();
    }
    drop((replica, rows));
    let files = |path: &Path| -> Vec<_> {
        let files = std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_file());
        files.map(|path| (path.clone(), std::fs::read(path).unwrap())).collect()
    };
    let sound = files(&path);
    let length = std::fs::metadata(path.join("db")).unwrap().len() as usize;
    for place in (1000..length).step_by(length / 50) {
        std::fs::remove_dir_all(&path).unwrap();
        std::fs::create_dir(&path).unwrap();
        for (file, bytes) in &sound {
            let mut bytes = bytes.clone();
            if file.ends_with("db") {
                bytes[place] ^= 16;
            }
            std::fs::write(file, bytes).unwrap();
        }
        let (state, _rows) = open();
        let verified = match state {
            Ok(state) => state.verify().await,
            Err(error) => Err(error),
        };
        match verified {
            Ok(digest) => assert!(written.contains(&digest), "a bit flipped at {place}"),
            Err(Error::Damaged { .. }) => {}
            Err(error) => {
                let kind = io::Error::from(error).kind();
                assert_eq!(kind, io::ErrorKind::InvalidData, "a bit flipped at {place}");
            }
        }
    }
}
