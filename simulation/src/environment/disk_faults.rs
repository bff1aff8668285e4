//! Faults that a disk can be told to have.

use crate::kernel::time;
use std::io;
use std::time::Duration;

/// An operation in the middle of which the power can be cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    /// A write to a file: any part of it may reach the disk.
    Write,
    /// Making a file's bytes durable.
    Sync,
    /// Giving a file another name.
    Rename,
}

/// A fault that makes the next operations of a kind fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskFault {
    /// So many reads fail.
    Reads(u64),
    /// So many writes stop half-way and fail.
    Writes(u64),
    /// So many syncs fail, of files or directories. What a failed sync of a file should have made durable never will be.
    Syncs(u64),
    /// After `after` more changes, the next `count` fail with `StorageFull`, be they writes, syncs, renames or removals: a
    /// file system that never overwrites needs room for each of them.
    Room {
        /// Changes that still succeed.
        after: u64,
        /// Changes that then fail.
        count: u64,
    },
}

/// The faults that a disk has now.
#[derive(Default)]
pub(super) struct ActiveFaults {
    reads: u64,
    writes: u64,
    syncs: u64,
    /// As in [`DiskFault::Room`]: changes that still succeed, and then those that fail.
    room: (u64, u64),
    /// When an operation last failed.
    pub failed_at: Option<Duration>,
    cut: Option<(Cut, Box<dyn FnOnce() + Send>)>,
}

impl ActiveFaults {
    pub fn add(&mut self, fault: DiskFault) {
        match fault {
            DiskFault::Reads(count) => self.reads += count,
            DiskFault::Writes(count) => self.writes += count,
            DiskFault::Syncs(count) => self.syncs += count,
            DiskFault::Room { after, count } => self.room = (after, count),
        }
    }

    /// Ends all faults.
    pub fn clear(&mut self) {
        *self = ActiveFaults::default();
    }

    /// Makes the next operation of a kind cut the power by calling `then`.
    pub fn cut_at(&mut self, cut: Cut, then: Box<dyn FnOnce() + Send>) {
        self.cut = Some((cut, then));
    }

    /// Whether the power is to be cut in such an operation.
    pub fn is_cut_at(&self, operation: Cut) -> bool {
        self.cut.as_ref().is_some_and(|(cut, _)| *cut == operation)
    }

    /// Takes what cuts the power, if it is to be cut in such an operation.
    pub fn takes_cut(&mut self, operation: Cut) -> Option<Box<dyn FnOnce() + Send>> {
        let (_, then) = self.cut.take_if(|(cut, _)| *cut == operation)?;
        Some(then)
    }

    /// Whether an operation failed in the last `within`, and forgets it. A node may end because of a recent failure only:
    /// one that it survived for longer is no excuse.
    pub fn take_failed(&mut self, within: Duration) -> bool {
        self.failed_at.take().is_some_and(|at| time::now().saturating_sub(at) <= within)
    }

    pub fn read(&mut self) -> io::Result<()> {
        let outcome = take(&mut self.reads, "read");
        self.note(outcome)
    }

    pub fn write(&mut self) -> io::Result<()> {
        let outcome = take(&mut self.writes, "written");
        self.note(outcome)?;
        self.change()
    }

    pub fn sync(&mut self) -> io::Result<()> {
        let outcome = take(&mut self.syncs, "synced");
        self.note(outcome)?;
        self.change()
    }

    /// Fails if the disk has no room for another change, of whatever kind.
    pub fn change(&mut self) -> io::Result<()> {
        let outcome = match &mut self.room {
            (0, 0) => Ok(()),
            (0, count) => {
                *count -= 1;
                Err(io::ErrorKind::StorageFull.into())
            }
            (after, _) => {
                *after -= 1;
                Ok(())
            }
        };
        self.note(outcome)
    }

    fn note(&mut self, outcome: io::Result<()>) -> io::Result<()> {
        if outcome.is_err() {
            self.failed_at = Some(time::now());
        }
        outcome
    }
}

fn take(count: &mut u64, what: &str) -> io::Result<()> {
    if *count == 0 {
        return Ok(());
    }
    *count -= 1;
    Err(io::Error::other(format!("simulated: the disk could not be {what}")))
}
