//! The procedures, between a cluster and a target in memory.

mod fakes;

use crate::chunk::Chunk;
use crate::manifest::Manifest;
use crate::{Context, Error, Loaded, Pruned, back_up, inspect, read_manifest, verify};
use bytes::Bytes;
use cluster_base::environment::lock;
use fakes::{Faults, Fresh, Memory, Original};
use futures::FutureExt as _;
use futures::future::join;
use hourmark_model::domain::{AppId, Coverage, EventTime, Hour, ProducerId, Rollup, TimeLimits};
use hourmark_model::format::{
    Period, Record, RememberedRequest, RequestsRecord, RestorePhase, RollupsRecord, StoredRollup, golden,
};
use std::num::NonZeroUsize;
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const ONE: NonZeroUsize = NonZeroUsize::MIN;

/// Three partitions. Each has a command, which every new partition needs, and the hours of its apps.
fn original(apps: u64, hours: Range<u32>) -> Original {
    let mut partitions: Vec<_> = (0..3).map(|partition| vec![command(partition)]).collect();
    for number in 0..apps {
        let app = AppId::new(&format!("app-{number}")).unwrap();
        let rollups: Vec<_> = hours.clone().map(|hour| (Hour(hour), rollup(number, hour))).collect();
        for rollups in rollups.chunk_by(|one, next| Period::of_hour(one.0) == Period::of_hour(next.0)) {
            let records = RollupsRecord::encode_all(Period::of_hour(rollups[0].0), &app, None, rollups);
            partitions[usize::from(app.slot() % 3)].extend(records.into_iter().map(Record::Rollups));
        }
    }
    Original { id: "one", partitions, page_records: 3, faults: Faults::default(), exports: Mutex::default() }
}

fn rollup(app: u64, hour: u32) -> StoredRollup {
    let noise = ((app << 32) | u64::from(hour)).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 36;
    StoredRollup { revision: 1, rollup: Rollup::of_exact(0, vec![noise, 2 * noise]).unwrap() }
}

fn command(partition: u16) -> Record {
    let limits = TimeLimits { earliest: EventTime(0), latest: EventTime(1000) };
    let request = RememberedRequest { sequence: 7, body_hash: 7, limits, coverage: Coverage::of(partition, 3) };
    let producer = ProducerId::new("operator").unwrap();
    Record::Requests(RequestsRecord { producer, floor: 0, seen_hour: 5, requests: vec![request] })
}

/// Asserts that each partition is open, and has each of its records once.
fn assert_restored(fresh: &Fresh, original: &Original) {
    let partitions = lock(&fresh.partitions);
    let hash = |record: &Record| Chunk::new(std::slice::from_ref(record)).reference.sha256;
    for (index, (phase, records)) in partitions.iter().enumerate() {
        assert!(matches!(phase, RestorePhase::Restored(_)), "{phase:?}");
        let is_own = |record: &&Record| record.slot().is_none_or(|slot| usize::from(slot) % partitions.len() == index);
        let mut expected: Vec<_> = original.partitions.iter().flatten().filter(is_own).map(hash).collect();
        let mut found: Vec<_> = records.iter().map(hash).collect();
        expected.sort();
        found.sort();
        assert_eq!(found, expected, "partition {index}");
    }
}

async fn restore(context: &Context, name: Option<&str>, fresh: &Fresh) -> Result<Manifest, Error> {
    let backup = verify(context, name).await?;
    crate::restore(context, &backup, fresh).await?;
    Ok(backup.intact)
}

async fn prune(context: &Context, cluster_id: &str, keep: NonZeroUsize) -> Result<Pruned, Error> {
    crate::prune(context, cluster_id, keep, &Default::default()).await
}

/// Verifies every backup, and returns their names.
async fn verify_all(context: &Context) -> Vec<String> {
    let mut names = Vec::new();
    for backup in crate::name::list_backups(context).await.unwrap() {
        verify(context, Some(&backup.name)).await.unwrap();
        names.push(backup.name);
    }
    names
}

#[tokio::test(start_paused = true)]
async fn a_backup_restores_into_any_number_of_partitions() {
    let empty = Original { partitions: vec![Vec::new(); 3], ..original(0, 0..0) };
    for original in [empty, original(12, 0..200)] {
        let (_, context) = Memory::create();
        // `boxed` proves that the futures are `Send`.
        let written = back_up(&context, &original).boxed().await.unwrap();
        prune(&context, "one", ONE).boxed().await.unwrap();
        for partitions in [1, 3, 8] {
            let fresh = Fresh::new(partitions);
            assert_eq!(restore(&context, None, &fresh).boxed().await.unwrap(), written.manifest);
            assert_restored(&fresh, &original);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_hour_writes_under_two_percent() {
    let (_, context) = Memory::create();
    let mut chunk_bytes = Vec::new();
    for (hours, page_records) in [(0..8760, 50), (0..8761, 7)] {
        let written = back_up(&context, &Original { page_records, ..original(4, hours) }).await.unwrap();
        // With so few apps, the manifest is not negligible.
        chunk_bytes.push(written.bytes_written - written.manifest.encode().len() as u64);
    }
    assert!(chunk_bytes[1] > 0 && chunk_bytes[1] * 50 < chunk_bytes[0], "{chunk_bytes:?}");
}

#[tokio::test(start_paused = true)]
async fn the_chunks_of_a_large_period_do_not_depend_on_the_pages() {
    let (_, context) = Memory::create();
    let large = Original { page_records: 100, ..original(2000, 0..48) };
    let first = back_up(&context, &large).await.unwrap();
    assert!(first.chunks_written > 6, "a period has several chunks");
    let second = back_up(&context, &Original { page_records: 33, ..large }).await.unwrap();
    assert_eq!((second.chunks_written, second.manifest.chunks), (0, first.manifest.chunks));
}

#[tokio::test(start_paused = true)]
async fn a_failure_of_the_target_at_any_call_leaves_only_valid_backups() {
    for first_failure in 0.. {
        let (memory, context) = Memory::create();
        back_up(&context, &original(3, 0..10)).await.unwrap();
        let later = original(3, 0..11);
        memory.faults.fail(first_failure..u64::MAX);
        let is_done = back_up(&context, &later).await.is_ok() && prune(&context, "one", ONE).await.is_ok();
        memory.faults.fail(0..0);
        assert!(!verify_all(&context).await.is_empty());

        // Later, and despite a short failure, the same commands remove all that was left behind.
        sleep(Duration::from_secs(11 * 60)).await;
        memory.faults.fail(first_failure..first_failure + 2);
        let manifest = back_up(&context, &later).await.unwrap().manifest;
        prune(&context, "one", ONE).await.unwrap();
        assert_eq!(memory.paths("").len(), manifest.chunks.len() + 1, "{first_failure}");
        assert_eq!(verify_all(&context).await, [manifest.name]);
        if is_done {
            break;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_export_is_read_again_but_not_forever() {
    let (memory, context) = Memory::create();
    let original = original(6, 0..100);
    let expected = back_up(&context, &original).await.unwrap().manifest;
    for page in 0..original.faults.calls.load(Ordering::Relaxed) {
        original.faults.fail(page..page + 1);
        let manifest = back_up(&context, &original).await.unwrap().manifest;
        assert_eq!((&manifest.chunks, manifest.totals), (&expected.chunks, expected.totals));
    }
    original.faults.fail(0..u64::MAX);
    assert!(matches!(back_up(&context, &original).await, Err(Error::Cluster(_))));
    assert!(memory.paths("locks/").is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_slow_backup_keeps_its_exports_and_its_lock() {
    let (memory, context) = Memory::create();
    *lock(&memory.upload) = Duration::from_secs(4 * 60);
    let original = original(12, 0..48 * 40);
    let pruned = async {
        sleep(Duration::from_secs(12 * 60)).await;
        prune(&context, "one", ONE).await.unwrap()
    };
    let (written, pruned) = join(back_up(&context, &original), pruned).await;
    assert!(pruned.chunks_deleted == 0 && pruned.warning.is_some(), "{pruned:?}");
    assert_eq!(verify_all(&context).await, [written.unwrap().manifest.name]);
    assert_eq!(lock(&original.exports).len(), 3);
}

#[tokio::test(start_paused = true)]
async fn pruning_at_any_moment_of_a_backup_keeps_the_chunks_that_it_reuses() {
    for delay_ms in 0..60 {
        let (_, context) = Memory::create();
        let first = original(3, 0..10);
        back_up(&context, &first).await.unwrap();
        back_up(&context, &original(3, 100..110)).await.unwrap();
        let written = async {
            sleep(Duration::from_millis(20)).await;
            back_up(&context, &first).await.unwrap()
        };
        let pruned = async {
            sleep(Duration::from_millis(delay_ms)).await;
            prune(&context, "one", ONE).await.unwrap()
        };
        let (written, _) = join(written, pruned).await;
        assert_eq!(verify_all(&context).await[0], written.manifest.name);
    }
}

#[tokio::test(start_paused = true)]
async fn a_backup_waits_until_the_lock_of_a_dead_pruner_is_stale() {
    let (memory, context) = Memory::create();
    memory.write("locks/20261122T200000Z-00000000.prune", Bytes::new());
    let started = Instant::now();
    back_up(&context, &original(1, 0..1)).await.unwrap();
    assert!((600..720).contains(&started.elapsed().as_secs()));
}

#[tokio::test(start_paused = true)]
async fn a_backup_that_was_suspended_writes_no_manifest() {
    let (memory, context) = Memory::create();
    *lock(&memory.upload) = Duration::from_secs(2);
    let suspend = async {
        sleep(Duration::from_secs(1)).await;
        memory.wall.fetch_add(3600, Ordering::Relaxed);
    };
    let (written, ()) = join(back_up(&context, &original(1, 0..1)), suspend).await;
    assert!(matches!(written, Err(Error::Unusable(_))), "{written:?}");
    assert!(memory.paths("backups/").is_empty());
}

#[tokio::test(start_paused = true)]
async fn pruning_keeps_the_last_backup_other_clusters_and_foreign_files() {
    let (memory, context) = Memory::create();
    let foreign = ["backups/notes.json", "backups/20261122T200000Z-mine.json", "chunks/abc", "locks/mine.backup"];
    foreign.iter().for_each(|path| memory.write(path, Bytes::new()));
    sleep(Duration::from_secs(3600)).await;
    let other = back_up(&context, &Original { id: "other", ..original(3, 0..5) }).await.unwrap().manifest.name;
    back_up(&context, &original(3, 0..6)).await.unwrap();
    memory.wall.fetch_sub(86_400, Ordering::Relaxed);
    let last = back_up(&context, &original(3, 0..7)).await.unwrap().manifest.name;

    let pruned = prune(&context, "one", ONE).await.unwrap();
    assert!(matches!(pruned, Pruned { backups_deleted: 1, chunks_deleted: 1.., warning: None }), "{pruned:?}");
    assert_eq!(verify_all(&context).await, [last.clone(), other.clone()]);
    assert!(foreign.iter().all(|path| memory.remove(path).is_some()));
    let Err(Error::Ambiguous(message)) = verify(&context, None).await else { panic!("two clusters") };
    assert!(message.contains(&last) && message.contains(&other), "{message}");
    assert!(matches!(verify(&context, Some("../notes")).await, Err(Error::NotFound(_))));
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_manifest_keeps_all_chunks_and_is_not_skipped() {
    for content in ["{", r#"{"version":2}"#] {
        let (memory, context) = Memory::create();
        back_up(&context, &original(3, 0..5)).await.unwrap();
        let newest = back_up(&context, &original(3, 0..6)).await.unwrap().manifest.name;
        memory.write(&format!("backups/{newest}.json"), content.into());
        let pruned = prune(&context, "one", ONE).await.unwrap();
        assert!(matches!(pruned, Pruned { backups_deleted: 0, chunks_deleted: 0, warning: Some(_) }), "{pruned:?}");
        assert!(matches!(verify(&context, None).await, Err(Error::Damaged { .. } | Error::Newer(2))));
    }
}

#[tokio::test(start_paused = true)]
async fn every_damaged_or_missing_file_is_found_before_the_cluster_is_changed() {
    let (memory, context) = Memory::create();
    let manifest = back_up(&context, &original(4, 0..60)).await.unwrap().manifest;
    let fresh = Fresh::new(2);
    for path in memory.paths("") {
        let file = memory.remove(&path).unwrap();
        assert!(restore(&context, None, &fresh).await.is_err(), "{path}");
        let mut flipped = file.to_vec();
        flipped[file.len() / 2] ^= 1;
        for damaged in [Bytes::new(), file.slice(..file.len() - 1), flipped.into()] {
            memory.write(&path, damaged);
            let error = restore(&context, None, &fresh).await.unwrap_err();
            assert!(matches!(&error, Error::Damaged { path: found, .. } if *found == path), "{path}: {error}");
        }
        memory.write(&path, file);
    }
    let without_chunk = Manifest { chunks: manifest.chunks[..manifest.chunks.len() - 1].to_vec(), ..manifest.clone() };
    let without_partition = Manifest { partitions: manifest.partitions[1..].to_vec(), ..manifest.clone() };
    for incomplete in [without_chunk, without_partition] {
        memory.write(&format!("backups/{}.json", manifest.name), incomplete.encode());
        assert!(matches!(restore(&context, None, &fresh).await, Err(Error::Damaged { .. })));
    }
    assert_eq!(fresh.faults.calls.load(Ordering::Relaxed), 0);
}

#[tokio::test(start_paused = true)]
async fn a_restore_that_is_interrupted_repeated_or_concurrent_adds_each_record_once() {
    let (_, context) = Memory::create();
    let original = original(8, 0..150);
    back_up(&context, &original).await.unwrap();
    for first_failure in 0.. {
        let fresh = Fresh::new(5);
        fresh.faults.fail(first_failure..u64::MAX);
        let is_done = restore(&context, None, &fresh).await.is_ok();
        fresh.faults.fail(2..4);
        let (one, other) = join(restore(&context, None, &fresh), restore(&context, None, &fresh)).await;
        assert_eq!(one.unwrap(), other.unwrap());
        assert_restored(&fresh, &original);
        if is_done {
            break;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_layouts_of_chunks_and_manifests_are_stable() {
    let (_, context) = Memory::create();
    let original = original(2, 47..49);
    let records = original.partitions.concat();
    let chunk = Chunk::new(&records);
    // The content, because the compressed bytes depend on the version of zstd.
    golden::check("backup-chunk-v1", &zstd::decode_all(&chunk.compress()[..]).unwrap());
    let file = zstd::bulk::compress(&golden::read("backup-chunk-v1"), 3).unwrap();
    assert_eq!(chunk.reference.decode(&file).unwrap(), records);

    let written = back_up(&context, &original).await.unwrap().manifest;
    assert!(written.name.starts_with("20261122T200000Z-"), "{}", written.name);
    assert!(written.encode().ends_with(br#","incidents":"aW5jaWRlbnRz"}}"#));
    let manifest = Manifest { name: "20261122T200000Z-5f3a9c01".to_owned(), incidents: Bytes::new(), ..written };
    golden::check("backup-manifest-v3", &manifest.encode());
    let without_inventory = Manifest { inventory: Default::default(), ..manifest.clone() };
    for (name, manifest) in [
        ("backup-manifest-v1", without_inventory),
        ("backup-manifest-v2", manifest.clone()),
        ("backup-manifest-v3", manifest),
    ] {
        assert_eq!(Manifest::decode("golden", &golden::read(name)).unwrap().0, manifest);
    }
}

#[test]
fn a_message_without_incidents_is_that_of_older_versions() {
    use crate::protocol::{decode_with_incidents, encode, encode_with_incidents};
    assert_eq!(encode_with_incidents(&7u64, &Bytes::new()), encode(&7u64));
    for incidents in [Bytes::new(), Bytes::from_static(b"incidents")] {
        let body = encode_with_incidents(&7u64, &incidents);
        assert_eq!(decode_with_incidents::<u64>(&body), Ok((7, incidents)));
    }
}

/// An empty file, a truncated one, and a flipped bit.
const DAMAGES: [fn(&mut Vec<u8>); 3] =
    [Vec::clear, |file| file.truncate(file.len() / 2), |file| *file.last_mut().unwrap() ^= 1];

fn damage_file(memory: &Memory, path: &str, damage: fn(&mut Vec<u8>)) {
    let mut file = memory.remove(path).unwrap().to_vec();
    damage(&mut file);
    memory.write(path, file.into());
}

#[tokio::test(start_paused = true)]
async fn a_damaged_chunk_is_replaced_instead_of_reused() {
    for damage in DAMAGES {
        let (memory, context) = Memory::create();
        let original = original(3, 0..100);
        for chunk in back_up(&context, &original).await.unwrap().manifest.chunks {
            damage_file(&memory, &chunk.path(), damage);
            let written = back_up(&context, &original).await.unwrap();
            assert_eq!((written.chunks_repaired, written.chunks_written), (1, 1));
            assert_eq!(verify_all(&context).await.len(), 2, "the older backup is repaired too");
            crate::prune(&context, "one", ONE, &written.reused).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_good_backup_is_not_pruned_in_favour_of_a_damaged_one() {
    for damage in DAMAGES {
        let (memory, context) = Memory::create();
        let good = back_up(&context, &original(3, 0..100)).await.unwrap().manifest;
        let newer = back_up(&context, &original(3, 0..101)).await.unwrap();
        let added = newer.manifest.chunks.iter().find(|chunk| !good.chunks.contains(chunk)).unwrap();
        damage_file(&memory, &added.path(), damage);
        let pruned = crate::prune(&context, "one", ONE, &newer.reused).await;
        assert!(matches!(pruned, Err(Error::Damaged { .. })), "{pruned:?}");
        verify(&context, Some(&good.name)).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn all_damage_is_described_and_exactly_the_other_records_can_be_restored() {
    for (first, damage) in DAMAGES.into_iter().enumerate() {
        let (memory, context) = Memory::create();
        let mut original = original(9, 0..400);
        let name = back_up(&context, &original).await.unwrap().manifest.name;
        let (manifest, id) = read_manifest(&context, &name).await.unwrap();
        let mut lost = Vec::new();
        for chunk in manifest.chunks.iter().skip(first).step_by(4) {
            lost.push((chunk.path(), chunk.decode(&context.get(&chunk.path()).await.unwrap().unwrap()).unwrap()));
            damage_file(&memory, &chunk.path(), damage);
        }
        let message = verify(&context, None).await.unwrap_err().to_string();
        assert_eq!(message.lines().count(), lost.len());
        for (line, (path, records)) in message.lines().zip(&lost) {
            let rollups = Vec::from_iter(
                records
                    .iter()
                    .filter_map(|record| if let Record::Rollups(rollups) = record { Some(rollups) } else { None }),
            );
            let is_named = |record: &&RollupsRecord| {
                line.contains(record.app.as_str()) && line.contains(&format!("from {}", record.period.hours().start))
            };
            assert!(
                line.contains(path) && rollups.iter().all(is_named) && line.matches("app-").count() == rollups.len(),
                "{line}"
            );
            original.partitions.iter_mut().for_each(|all| all.retain(|record| !records.contains(record)));
        }
        let found = inspect(&context, &manifest, id, Default::default()).await.unwrap();
        assert_ne!(found.id, id);
        let fresh = Fresh::new(2);
        for expected in [Loaded::Now, Loaded::Earlier] {
            assert_eq!(crate::restore(&context, &found, &fresh).await.unwrap(), expected);
            assert_restored(&fresh, &original);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn routes_and_minutes_are_restored_only_with_their_hours() {
    let app = AppId::new("app-0").unwrap();
    let route = hourmark_model::domain::Route::new("/reset/alice");
    let details = |hour: u32| {
        [(Period::RouteHours(Hour(hour).day()), hour), (Period::Minutes(Hour(hour)), 7)]
            .map(|(period, window)| {
                RollupsRecord::encode_all(period, &app, route.as_ref(), &[(Hour(window), rollup(0, hour))])
            })
            .concat()
            .into_iter()
            .map(Record::Rollups)
    };
    let mut original = original(1, 0..144);
    let partition = usize::from(app.slot() % 3);
    original.partitions[partition].extend([47, 48, 95, 96].into_iter().flat_map(details));
    let (memory, context) = Memory::create();
    let name = back_up(&context, &original).await.unwrap().manifest.name;
    let (manifest, id) = read_manifest(&context, &name).await.unwrap();
    let is_lost = |record: &Record| matches!(record, Record::Rollups(record) if (48..96).contains(&record.period.hours().start.0));
    let hours = original.partitions[partition].iter().find(|record| is_lost(record)).unwrap();
    memory.remove(&Chunk::new(std::slice::from_ref(hours)).reference.path()).unwrap();

    let found = inspect(&context, &manifest, id, Default::default()).await.unwrap();
    assert_eq!(found.intact.totals.rollups, 96 + 4);
    let fresh = Fresh::new(2);
    crate::restore(&context, &found, &fresh).await.unwrap();
    original.partitions[partition].retain(|record| !is_lost(record));
    assert_restored(&fresh, &original);
}
