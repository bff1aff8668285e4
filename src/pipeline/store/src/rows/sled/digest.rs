//! A digest of all rows, kept outside of sled. sled skips a damaged part of its log without an error, and cannot tell which rows are lost.
//!
//! The file `rollups.digest` lists the digest as of the last flush and after each later step (8 bytes each, little endian), because a crash
//! can leave any of these states. If the rows have a listed digest, they are intact. Any other digest only makes the rows suspect, because
//! the file itself may be damaged, or an older release may have changed the rows.

use super::opening::panic_text;
use super::{io_error, weigh_in_cache};
use cluster_base::environment::lock;
use std::fs;
use std::io::{self, Write as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The digests that the rows can have after a crash.
pub struct Digests {
    path: PathBuf,
    /// The last element is the digest of the current rows. Empty if the current digest is unknown.
    possible: Mutex<Vec<u64>>,
}

/// Returns the hash of a row, or 0 for a missing row. A digest is the XOR of the hashes of all rows.
pub fn row_hash(key: &[u8], value: Option<&[u8]>) -> u64 {
    value.map_or(0, |value| xxh3_64_with_seed(value, xxh3_64(key)))
}

/// Reads all rows, and returns their digest.
pub fn measure(db: &sled::Db) -> io::Result<u64> {
    let mut digest = 0;
    visit(db, db.iter(), |key, value| {
        digest ^= row_hash(key, Some(value));
        Ok(())
    })?;
    Ok(digest)
}

/// Calls `each` for these rows. Fails with `InvalidData` if sled panics, which happens when a page is damaged or missing.
pub fn visit(
    db: &sled::Db,
    mut rows: impl Iterator<Item = sled::Result<(sled::IVec, sled::IVec)>>,
    mut each: impl FnMut(&[u8], &[u8]) -> sled::Result<()>,
) -> io::Result<()> {
    let read = || {
        rows.try_for_each(|row| {
            let (key, value) = row?;
            weigh_in_cache(db, &key, &value)?;
            each(&key, &value)
        })
    };
    match catch_unwind(AssertUnwindSafe(read)) {
        Ok(read) => read.map_err(io_error),
        Err(panic) => Err(io::Error::new(io::ErrorKind::InvalidData, panic_text(&*panic).to_owned())),
    }
}

impl Digests {
    /// Returns the digests of the store in `directory`. The current digest is not known yet.
    pub fn beside(directory: &Path) -> Digests {
        Digests { path: directory.with_extension("digest"), possible: Mutex::default() }
    }

    /// Returns whether the file lists a digest; `None` if the file is missing, unreadable or empty.
    pub fn is_recorded(&self, digest: u64) -> Option<bool> {
        let bytes = fs::read(&self.path).ok().filter(|bytes| !bytes.is_empty())?;
        Some(bytes.as_chunks().0.contains(&digest.to_le_bytes()))
    }

    /// Returns the digest of the current rows, if it is known.
    pub fn current(&self) -> Option<u64> {
        lock(&self.possible).last().copied()
    }

    /// Records the digest that the rows have, or will have after the next step.
    pub fn push(&self, digest: u64) {
        lock(&self.possible).push(digest);
        self.write(|_| Ok(()));
    }

    /// Makes the file durable. Call this before a flush, so that the rows do not become suspect after a power cut.
    pub fn sync(&self) {
        if lock(&self.possible).len() > 1 {
            self.write(fs::File::sync_data);
        }
    }

    /// Notes that the current rows are durable, so a crash can no longer lead to the earlier digests.
    pub fn flushed(&self) {
        let mut possible = lock(&self.possible);
        if let [_, .., current] = possible[..] {
            *possible = vec![current];
            drop(possible);
            self.write(|_| Ok(()));
        }
    }

    /// Notes that the rows have changed in an unknown way. The next start or check computes their digest again.
    pub fn forget(&self) {
        lock(&self.possible).clear();
        // If the removal fails, the only cost is a slower start.
        let _ = fs::remove_file(&self.path);
    }

    /// Overwrites the file in place, which needs no free space.
    fn write(&self, finish: fn(&fs::File) -> io::Result<()>) {
        let bytes: Vec<u8> = lock(&self.possible).iter().flat_map(|digest| digest.to_le_bytes()).collect();
        let written =
            fs::OpenOptions::new().write(true).create(true).truncate(false).open(&self.path).and_then(|mut file| {
                file.write_all(&bytes)?;
                file.set_len(bytes.len() as u64)?;
                finish(&file)
            });
        if let Err(error) = written {
            tracing::warn!(path = %self.path.display(), %error, "cannot record the digest of the row store");
            self.forget();
        }
    }
}
