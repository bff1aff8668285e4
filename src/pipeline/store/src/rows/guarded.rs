//! A row store that stops the node when the engine finds damaged files. The next start then checks all partitions.

use super::damage::Damage;
use super::{Parts, Row, RowBatch, RowStore, Visit};
use crate::error::Error;
use cluster_base::environment::with_path;
use std::io;
use std::path::PathBuf;

/// Forwards all calls, and reports damage if a call fails with [`io::ErrorKind::InvalidData`].
pub struct GuardedRows<S> {
    /// The store.
    pub rows: S,
    /// The store's directory, which is added to errors that name no path.
    pub directory: PathBuf,
    /// Leaves the marker for the next start.
    pub damage: Damage,
}

impl<S> GuardedRows<S> {
    fn guard<T>(&self, outcome: io::Result<T>) -> io::Result<T> {
        outcome.map_err(|error| with_path(error, &self.directory)).inspect_err(|error| {
            if error.kind() == io::ErrorKind::InvalidData {
                self.damage.stop(&format!("the row store is corrupt: {error}"));
            }
        })
    }
}

impl<S: RowStore> RowStore for GuardedRows<S> {
    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.guard(self.rows.get(key))
    }

    fn may_wait(&self) -> bool {
        self.rows.may_wait()
    }

    fn visit(&self, from: &[u8], to: &[u8], each: &mut Visit<'_>) -> io::Result<()> {
        self.guard(self.rows.visit(from, to, each))
    }

    fn last(&self, from: &[u8], to: &[u8]) -> io::Result<Option<Row>> {
        self.guard(self.rows.last(from, to))
    }

    fn apply(&self, batch: RowBatch) -> io::Result<()> {
        self.guard(self.rows.apply(batch))
    }

    fn apply_parts(&self, parts: &mut Parts<'_>) -> Result<(), Error> {
        match self.rows.apply_parts(parts) {
            Err(Error::Rows(error)) => Ok(self.guard(Err(error))?),
            applied => applied,
        }
    }

    fn losses(&self) -> u64 {
        self.rows.losses()
    }

    fn finish_interrupted(&self) -> io::Result<()> {
        self.guard(self.rows.finish_interrupted())
    }

    fn flush(&self) -> io::Result<()> {
        self.guard(self.rows.flush())
    }

    fn compact(&self, free_bytes: u64) -> io::Result<()> {
        self.guard(self.rows.compact(free_bytes))
    }

    fn scrub(&self, free_bytes: u64) -> io::Result<bool> {
        self.guard(self.rows.scrub(free_bytes))
    }

    fn remove_asides(&self, before_ms: u64) -> io::Result<()> {
        self.rows.remove_asides(before_ms)
    }

    fn close(&self) -> io::Result<()> {
        self.guard(self.rows.close())
    }
}
