//! The row store on a full disk.

use crate::small_disk::{fill, on_small_disk};
use cluster::environment::is_exhausted;
use hourmark_store::rows::sled::SledRows;
use hourmark_store::rows::{RowBatch, RowStore as _, flush_since};
use std::fs;

const CACHE_BYTES: u64 = 32 << 20;

/// More than the 4096 rows that the store applies in one step, so that a batch goes through the redo file.
const MANY: usize = 4096 + 7;

#[test]
fn a_store_is_read_on_a_full_disk_and_written_when_there_is_room() {
    let test = "store::a_store_is_read_on_a_full_disk_and_written_when_there_is_room";
    on_small_disk(test, "64m", |disk| {
        let path = disk.join("rollups");
        let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
        rows.apply(many(b"old", &[7; 100])).unwrap();
        rows.flush().unwrap();
        let ballast = fill(&disk.join("ballast"));
        let losses = rows.losses();
        let is_refused = |rows: &SledRows| {
            let new = || rows.apply(many(b"new", &[8; 100])).and_then(|()| flush_since(rows, losses));
            is_exhausted(&new().unwrap_err()) && is_whole(rows, b"old", &[7; 100])
        };
        assert!(is_refused(&rows) && is_refused(&rows));
        drop(rows);
        let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
        assert!(is_refused(&rows) && !rows.was_moved_aside());
        ballast.set_len(0).unwrap();
        rows.apply(many(b"new", &[8; 100])).unwrap();
        rows.close().unwrap();
        assert!(is_whole(&SledRows::open(&path, 0, CACHE_BYTES).unwrap(), b"new", &[8; 100]));
    });
}

#[test]
fn a_store_that_finds_no_room_to_open_keeps_its_rows() {
    let test = "store::a_store_that_finds_no_room_to_open_keeps_its_rows";
    on_small_disk(test, "64m", |disk| {
        let path = disk.join("rollups");
        let rows = SledRows::open(&path, 0, CACHE_BYTES).unwrap();
        rows.apply(many(b"old", &[7; 100])).unwrap();
        rows.close().unwrap();
        fs::remove_file(disk.join("rollups.room")).unwrap();
        let ballast = fill(&disk.join("ballast"));
        let mut refusals = 0;
        // From no room at all to enough of it.
        let rows = loop {
            match SledRows::open(&path, 0, CACHE_BYTES) {
                Ok(rows) => break rows,
                Err(error) => assert!(is_exhausted(&error), "{error}"),
            }
            refusals += 1;
            ballast.set_len(ballast.metadata().unwrap().len() - 4096 * refusals).unwrap();
        };
        assert!(refusals > 1 && is_whole(&rows, b"old", &[7; 100]) && !rows.was_moved_aside());
    });
}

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
