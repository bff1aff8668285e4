//! Reading applied entries from the log.

use super::replica::Replica;
use crate::log::Record;
use crate::raft::{KIND_BLANK, KIND_DATA, KIND_MEMBERS};
use cluster_base::label::GroupLabel;
use cluster_base::{Committed, Offset, Payload, ReaderPosition};
use std::io;

impl Replica {
    /// Returns the applied entries from `from` on, of all kinds, in order and without gaps, with up to `bytes_max` bytes of payload. The
    /// first entry is returned even if it is larger. The result is empty if `from` is not applied yet.
    ///
    /// # Errors
    /// `NotFound` if `from` was purged already; otherwise an error of the disk.
    pub async fn tail(&self, from: Offset, bytes_max: usize) -> io::Result<Vec<Committed>> {
        let applied = *self.inner.group.applied().borrow();
        let Some(end) = applied.map(Offset::next).filter(|end| from < *end) else { return Ok(Vec::new()) };
        let log = self.inner.group.log();
        let records = log.read(from..end, bytes_max).await?;
        if records.first().is_none_or(|first| first.position.offset != from) {
            let reason = format!("entry {from} of {} has been purged", GroupLabel(self.inner.group.id()));
            return Err(io::Error::new(io::ErrorKind::NotFound, reason));
        }
        records.into_iter().map(committed).collect()
    }

    /// Slows clients' appends down while the appends are far ahead of the reader that follows the log with [`Replica::tail`] on the leader.
    /// Bulk appends stop until the reader catches up, or until this node no longer leads.
    pub fn bound_lag(&self, reader: ReaderPosition) {
        self.inner.reader.send_if_modified(|last| std::mem::replace(last, reader) != reader);
    }
}

/// Converts a record of the log into an entry for a state machine.
pub(crate) fn committed(record: Record) -> io::Result<Committed> {
    let payload = match record.entry_kind {
        KIND_BLANK => Payload::Blank,
        KIND_DATA => Payload::Data(record.payload),
        KIND_MEMBERS => Payload::Membership(record.payload),
        kind => {
            let reason = format!("entry {} has unknown type {kind}", record.position);
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
    };
    Ok(Committed { position: record.position, payload })
}
