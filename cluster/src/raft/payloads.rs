//! Reads the payloads of committed entries just before they are applied.
//!
//! openraft collects all entries of a batch before it applies the first entry, and reads ahead by a number of entries regardless of their
//! size. A replica that is far behind would load its whole backlog. So openraft gets entries without payloads, and only one read is in
//! memory at a time.

use super::log_store::READ_BYTES_MAX;
use crate::log::{GroupLog, Record};
use bytes::Bytes;
use cluster_base::{LogPosition, Offset};
use std::io;

/// The payloads of one batch.
pub struct Payloads<'a> {
    log: &'a GroupLog,
    /// The end of the batch. Later entries may not be committed, and can still be replaced.
    end: Offset,
    /// What is left of the last read.
    buffered: std::vec::IntoIter<Record>,
}

impl<'a> Payloads<'a> {
    /// Returns a reader for committed entries before `end`.
    pub fn new(log: &'a GroupLog, end: Offset) -> Payloads<'a> {
        Payloads { log, end, buffered: Vec::new().into_iter() }
    }

    /// Returns the payload of an entry. The entry must come after the entry of the previous call.
    pub async fn take(&mut self, at: LogPosition) -> io::Result<Bytes> {
        if let Some(record) = self.buffered.find(|record| record.position == at) {
            return Ok(record.payload);
        }
        self.buffered = self.log.read(at.offset..self.end, READ_BYTES_MAX).await?.into_iter();
        let record = self.buffered.next().filter(|record| record.position == at);
        record.map(|record| record.payload).ok_or_else(|| io::Error::other(format!("the log has no entry {at}")))
    }

    #[cfg(test)]
    pub fn buffered_bytes(&self) -> usize {
        self.buffered.as_slice().iter().map(|record| record.payload.len()).sum()
    }
}
