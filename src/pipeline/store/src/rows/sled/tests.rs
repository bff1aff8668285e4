//! The row store in sled after crashes and with damaged files.

use super::*;
use crate::rows::sled::opening::{asides, is_locked, open_caught};
use crate::rows::{conformance, flush_since};

const CACHE_BYTES: u64 = 32 << 20;

#[test]
fn sled_is_a_row_store() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("rollups");
    conformance::run(|| Box::new(SledRows::open(&path, 0, CACHE_BYTES).unwrap()));
}

fn one(key: &[u8]) -> RowBatch {
    let mut batch = RowBatch::default();
    batch.put(key.to_vec(), b"v".to_vec());
    batch
}

#[cfg(target_os = "linux")]
#[test]
fn a_store_that_the_disk_does_not_give_is_left_alone() {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("rollups");
    let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
    rows.apply(one(b"k")).unwrap();
    rows.close().unwrap();
    // Reading it fails with EIO, as where a sector is bad.
    std::os::unix::fs::symlink("/proc/self/mem", path.join("snap.0000000000000001")).unwrap();
    let error = SledRows::open(&path, 1, CACHE_BYTES).map(drop).unwrap_err();
    assert!(error.to_string().contains("rebuilt from the log and from other nodes"), "{error}");
    fs::remove_file(path.join("snap.0000000000000001")).unwrap();
    let rows = SledRows::open(&path, 2, CACHE_BYTES).unwrap();
    assert!(rows.get(b"k").unwrap().is_some() && !rows.was_moved_aside());
}

#[test]
fn a_store_that_does_not_open_is_moved_aside_and_only_the_newest_are_kept() {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("rollups");
    for now_ms in 1..=5 {
        let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
        assert_eq!(rows.get(b"k").unwrap(), None, "opened fresh");
        rows.apply(one(b"k")).unwrap();
        rows.close().unwrap();
        let unknown = b"unknown: configuration\n";
        fs::write(path.join("conf"), [&unknown[..], &crc32fast::hash(unknown).to_le_bytes()].concat()).unwrap();
        SledRows::open(&path, now_ms, CACHE_BYTES).unwrap().close().unwrap();
    }
    let kept: Vec<_> = asides(parent.path(), "rollups").unwrap();
    let names: Vec<_> = kept.iter().map(|path| path.file_name().unwrap().to_string_lossy().into_owned()).collect();
    assert_eq!(names, ["rollups.aside-0000000000004-unopenable", "rollups.aside-0000000000005-unopenable"]);
}

#[test]
fn a_snapshot_that_was_being_written_when_the_power_went_costs_no_row() {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("rollups");
    let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
    rows.apply(one(b"k")).unwrap();
    rows.close().unwrap();
    fs::write(path.join("snap.9999999999999999.generating"), b"half").unwrap();
    let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
    assert!(rows.get(b"k").unwrap().is_some() && !rows.was_moved_aside());
}

const MANY: usize = DIRECT_ROWS_MAX + 7;

fn key(number: usize) -> Vec<u8> {
    (number as u32).to_be_bytes().to_vec()
}

/// So many rows with this value; the first one's is `first`.
fn many(first: &[u8], value: &[u8]) -> RowBatch {
    let mut batch = RowBatch::default();
    (0..MANY).for_each(|number| batch.put(key(number), if number == 0 { first } else { value }.to_vec()));
    batch
}

fn values(rows: &SledRows) -> Vec<Vec<u8>> {
    rows.scan(&key(0), &key(MANY), MANY + 1).unwrap().into_iter().map(|(_, value)| value).collect()
}

fn is_whole(rows: &SledRows, first: &[u8], value: &[u8]) -> bool {
    let values = values(rows);
    values.len() == MANY && values[0] == first && values[1..].iter().all(|found| found == value)
}

#[test]
fn a_large_batch_is_written_down_until_it_is_flushed_and_not_taken_again_over_a_later_one() {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("rollups");
    let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
    rows.apply(many(b"old", b"old")).unwrap();
    assert!(is_whole(&rows, b"old", b"old") && rows.redo.read().unwrap().is_some());
    let mut small = RowBatch::default();
    small.put(key(0), b"new".to_vec());
    rows.apply(small).unwrap();
    assert_eq!(rows.redo.read().unwrap(), None, "flushed before anything else was applied");
    rows.close().unwrap();
    let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
    assert!(is_whole(&rows, b"new", b"old"));
    rows.apply(many(b"newer", b"newer")).unwrap();
    rows.flush().unwrap();
    assert_eq!(rows.redo.read().unwrap(), None);
    assert!(is_whole(&rows, b"newer", b"newer"));
}

#[test]
fn a_large_batch_of_which_a_crash_left_a_part_is_whole_after_the_next_start() {
    for steps in [0, 1, MANY / STEP_ROWS, MANY.div_ceil(STEP_ROWS)] {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("rollups");
        let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
        rows.apply(many(b"old", b"old")).unwrap();
        rows.flush().unwrap();
        let batch = many(b"new", b"new");
        rows.redo.write(&batch, &rows.syncs).unwrap();
        for step in batch.changes().chunks(STEP_ROWS).take(steps) {
            rows.apply_step(step.to_vec()).unwrap();
        }
        drop(rows);
        let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
        assert!(is_whole(&rows, b"new", b"new"), "{steps} steps");
        assert!(!rows.was_moved_aside() && rows.redo.read().unwrap().is_none());
    }
}

#[test]
fn a_large_batch_that_found_the_disk_full_is_whole_before_the_next_is_applied() {
    for redo_state in [RedoState::Partial, RedoState::Applied] {
        let parent = tempfile::tempdir().unwrap();
        let rows = SledRows::open(&parent.path().join("rollups"), 0, CACHE_BYTES).unwrap();
        rows.redo.write(&many(b"old", b"old"), &rows.syncs).unwrap();
        *rows.lock_redo_state() = redo_state;
        // The database that is opened again may lack all that was not flushed.
        rows.has_failed.store(true, Relaxed);
        let mut small = RowBatch::default();
        small.put(key(0), b"new".to_vec());
        rows.apply(small).unwrap();
        assert!(is_whole(&rows, b"new", b"old"), "{redo_state:?}");
        assert_eq!(rows.redo.read().unwrap(), None);
    }
}

#[test]
fn a_large_batch_that_found_the_disk_full_is_whole_once_it_is_settled() {
    for redo_state in [RedoState::Partial, RedoState::Applied] {
        let parent = tempfile::tempdir().unwrap();
        let rows = SledRows::open(&parent.path().join("rollups"), 0, CACHE_BYTES).unwrap();
        rows.redo.write(&many(b"old", b"old"), &rows.syncs).unwrap();
        *rows.lock_redo_state() = redo_state;
        rows.has_failed.store(true, Relaxed);
        rows.finish_interrupted().unwrap();
        assert!(is_whole(&rows, b"old", b"old") && rows.redo.read().unwrap().is_none(), "{redo_state:?}");
    }
}

#[test]
fn a_writer_that_has_not_flushed_hears_that_another_found_the_disk_full() {
    let parent = tempfile::tempdir().unwrap();
    let rows = SledRows::open(&parent.path().join("rollups"), 0, CACHE_BYTES).unwrap();
    let losses = rows.losses();
    rows.apply(one(b"k")).unwrap();
    rows.note_full();
    let losses_then = rows.losses();
    rows.apply(one(b"other")).unwrap();
    assert!(is_exhausted(&flush_since(&rows, losses).unwrap_err()));
    flush_since(&rows, losses_then).unwrap();
}

#[test]
fn an_indivisible_batch_is_applied_in_one_step() {
    let parent = tempfile::tempdir().unwrap();
    let rows = SledRows::open(&parent.path().join("rollups"), 0, CACHE_BYTES).unwrap();
    let mut batch = many(b"old", b"old");
    batch.make_indivisible();
    rows.apply(batch).unwrap();
    assert!(is_whole(&rows, b"old", b"old") && rows.redo.read().unwrap().is_none());
}

#[test]
fn a_flush_does_not_forget_a_large_batch_that_is_not_whole() {
    let parent = tempfile::tempdir().unwrap();
    let rows = SledRows::open(&parent.path().join("rollups"), 0, CACHE_BYTES).unwrap();
    rows.redo.write(&many(b"old", b"old"), &rows.syncs).unwrap();
    *rows.lock_redo_state() = RedoState::Partial;
    rows.flush().unwrap();
    assert!(rows.redo.read().unwrap().is_some());
}

#[test]
fn a_batch_that_is_written_down_belongs_to_its_store() {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("rollups");
    let redo = Redo::beside(&path);
    redo.write(&many(b"old", b"old"), &Syncs::default()).unwrap();
    let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
    assert!(values(&rows).is_empty() && !rows.was_moved_aside(), "the store was gone, so its batch is, too");
    rows.apply(many(b"old", b"old")).unwrap();
    drop(rows);
    fs::write(parent.path().join("rollups.redo"), b"damaged").unwrap();
    let rows = SledRows::open(&path, 7, CACHE_BYTES).unwrap();
    assert!(values(&rows).is_empty() && rows.was_moved_aside(), "a part of the batch may be in the store");
    assert_eq!(redo.read().unwrap(), None);
}

#[test]
fn a_store_in_use_is_left_alone() {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("rollups");
    let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
    assert!(matches!(open_caught(&path, CACHE_BYTES), Err(OpenError::External(error)) if is_locked(&error)));
    rows.apply(one(b"k")).unwrap();
    assert!(asides(parent.path(), "rollups").unwrap().is_empty());
}

#[test]
fn a_closed_store_rejects_requests() {
    let parent = tempfile::tempdir().unwrap();
    let rows = SledRows::open(&parent.path().join("rollups"), 0, CACHE_BYTES).unwrap();
    rows.close().unwrap();
    assert!(rows.get(b"k").is_err() && rows.flush().is_err());
}

#[test]
fn a_page_that_does_not_check_out_is_damage() {
    assert_eq!(io_error(sled::Error::Corruption { at: None, bt: () }).kind(), io::ErrorKind::InvalidData);
}

#[test]
fn a_store_of_mostly_removed_rows_gives_their_space_back_if_there_is_room_for_a_copy() {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("rollups");
    let file_bytes = || fs::metadata(path.join("db")).unwrap().len();
    let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
    rows.apply(many(b"old", &[7; 6000])).unwrap();
    rows.apply(many(b"new", b"new")).and_then(|()| rows.flush()).unwrap();
    rows.compact(1000).unwrap();
    assert!(file_bytes() > WASTE_BYTES_MIN, "{}", file_bytes());
    rows.apply(one(b"before")).unwrap();
    rows.compact(u64::MAX).unwrap();
    assert!(file_bytes() < WASTE_BYTES_MIN / 4, "{}", file_bytes());
    rows.apply(one(b"after")).and_then(|()| rows.close()).unwrap();
    let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
    assert!(is_whole(&rows, b"new", b"new"));
    assert_eq!(rows.scan(b"a", b"c", 9).unwrap().len(), 2);
}

#[test]
fn a_crash_while_a_store_is_replaced_by_its_copy_leaves_one_of_them() {
    for (left, counts) in [
        (&["rollups", "rollups.copy"][..], "rollups"),
        (&["rollups", "rollups.new"], "rollups.new"),
        (&["rollups.new"], "rollups.new"),
    ] {
        let parent = tempfile::tempdir().unwrap();
        for name in left {
            let db = open_caught(&parent.path().join(name), CACHE_BYTES).unwrap();
            db.insert(b"name", *name).and_then(|_| db.flush()).unwrap();
        }
        let rows = SledRows::open(&parent.path().join("rollups"), 0, CACHE_BYTES).unwrap();
        assert_eq!(rows.get(b"name").unwrap().unwrap(), counts.as_bytes());
        assert!(["rollups.copy", "rollups.new"].iter().all(|name| !parent.path().join(name).exists()));
    }
}

#[test]
fn nobody_reads_what_a_full_disk_has_left_in_the_cache() {
    let parent = tempfile::tempdir().unwrap();
    let rows = SledRows::open(&parent.path().join("rollups"), 0, CACHE_BYTES).unwrap();
    rows.apply(one(b"k")).and_then(|()| rows.flush()).unwrap();
    rows.note_full();
    assert_eq!(rows.scan(b"a", b"z", 9).unwrap().len(), 1);
    assert!(!rows.has_failed.load(Relaxed), "the read has opened the store again first");
}

#[test]
fn without_a_digest_the_original_files_outlast_any_number_of_starts() {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("rollups");
    let open = || SledRows::open(&path, 0, CACHE_BYTES).unwrap();
    open().close().unwrap();
    fs::remove_file(path.with_extension("digest")).unwrap();
    let original = fs::read(path.join("db")).unwrap();
    for _ in 0..3 {
        open().close().unwrap();
        assert_eq!(fs::read(inspection::safety_copy(&path).join("db")).unwrap(), original);
    }
    assert!(open().remove_safety_copy().unwrap());
}
