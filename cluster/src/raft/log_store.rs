//! Implements openraft's log storage on the node's write-ahead log.
//!
//! A payload is stored as it is, without a copy by serde. A membership is stored as [`super::types::Members`]. The log ensures order and
//! durability (`crate::log`), so this module keeps no state.

use super::types::{Ballot, Data, Entry, LogId, TypeConfig, Vote, log_id, position};
use super::wire;
use crate::envelope;
use crate::log::{GroupLog, Record};
use cluster_base::Offset;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend, RaftLogReader};
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};

/// The most bytes of entries in one read for replication or the state machine. This is large enough for full speed, and small enough that
/// eight requests in flight stay below the transport's limits.
pub const READ_BYTES_MAX: usize = 1024 * 1024;

/// One group's log, with the interface that openraft needs.
#[derive(Clone)]
pub struct LogStore {
    log: GroupLog,
}

impl LogStore {
    pub fn new(log: GroupLog) -> LogStore {
        LogStore { log }
    }
}

fn append_entries(entries: &mut Vec<Entry>, records: Vec<Record>) -> io::Result<()> {
    for record in records {
        entries.push(wire::unpack(record.position, record.entry_kind, record.payload)?);
    }
    Ok(())
}

/// Converts `range` into a half-open range of offsets.
fn offsets(range: impl RangeBounds<u64>) -> Range<Offset> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start + 1,
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end + 1,
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    Offset(start)..Offset(end.max(start))
}

impl RaftLogReader<TypeConfig> for LogStore {
    /// Leaves the payloads of data [in the log](super::payloads). openraft calls this only to apply entries and to find memberships.
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        for (at, kind) in self.log.kinds(offsets(range)) {
            if kind == wire::KIND_DATA {
                entries.push(Entry { log_id: log_id(at), payload: EntryPayload::Normal(Data::InLog) });
            } else {
                append_entries(&mut entries, self.log.read(at.offset..at.offset.next(), READ_BYTES_MAX).await?)?;
            }
        }
        Ok(entries)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        let vote = self.log.state().vote;
        vote.map(|bytes| envelope::decode::<Ballot>(&bytes).map(Vote::from)).transpose()
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let records = self.log.read(Offset(start)..Offset(end), READ_BYTES_MAX).await?;
        // The first entries may have been purged in the meantime. Sending only the later entries would leave a gap, which stops the
        // follower. So no entries are returned, and openraft asks again until the follower gets a snapshot.
        let is_purged = records.first().is_some_and(|first| first.position.offset != Offset(start));
        let records = if is_purged { Vec::new() } else { records };
        let mut entries = Vec::with_capacity(records.len());
        append_entries(&mut entries, records)?;
        Ok(entries)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let state = self.log.state();
        Ok(LogState { last_purged_log_id: state.purged.map(log_id), last_log_id: state.last.map(log_id) })
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let vote = Ballot::from(vote);
        if let Some(last) = self.log.state().vote {
            let last: Ballot = envelope::decode(&last)?;
            assert!(last <= vote, "the vote {vote:?} is older than the last one, {last:?}");
        }
        self.log.save_vote(envelope::encode(&vote)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.log.save_committed(committed.as_ref().map(position)).await
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.log.state().committed.map(log_id))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let records = entries.into_iter().map(|entry| {
            let (entry_kind, payload) = wire::pack(&entry);
            Record { position: position(&entry.log_id), entry_kind, payload }
        });
        self.log.append(records.collect(), Box::new(move |result| callback.io_completed(result))).await
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let end = self.log.state().last.map(|last| last.offset);
        match last.as_ref().map(position) {
            // The log has no entry after `last`.
            Some(last) if end <= Some(last.offset) => Ok(()),
            last => self.log.truncate_after(last).await,
        }
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.log.purge(position(&upto)).await
    }
}
