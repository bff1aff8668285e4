//! Reads the data directory of a stopped node, without a network and without taking that node's identity.
//!
//! Entries count whether or not the node knew that they were committed, because the leader may have acknowledged them. Opening the log
//! changes the log's files, so callers work on a copy.

use crate::log::{GroupLog, Log, LogConfig};
use crate::membership::machine::{self, Machine};
use crate::partition;
use crate::raft::READ_BYTES_MAX;
use bytes::Bytes;
use cluster_base::environment::Environment;
use cluster_base::{ClusterId, Committed, GroupId, LogPosition, NodeId, Offset, PartitionId, StateMachine};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// The size of new segments only. No entry is appended, but the log may prepare a segment.
const SEGMENT_BYTES: u64 = 1 << 20;

/// The log and the metadata of a stopped node.
pub struct StoppedNode {
    log: Log,
    metadata: Metadata,
    records: Arc<BTreeMap<String, Bytes>>,
}

/// The cluster's metadata after the last entry that a node has.
#[derive(Clone)]
pub struct Metadata {
    /// The position of that last entry.
    pub position: LogPosition,
    /// The cluster.
    pub cluster: ClusterId,
    /// The number of partitions.
    pub partitions: u16,
    /// The feature level.
    pub feature_level: u16,
    /// The product's fixed settings.
    pub settings: Bytes,
    /// The product's other settings; empty if they were never changed.
    pub changeable_settings: Bytes,
    /// The product's keys.
    pub keys: Bytes,
    /// The product's sources, which may contain credentials.
    pub sources: Bytes,
}

/// The entries that follow the durable state of a replica, without a gap. Cheap to clone.
#[derive(Clone)]
pub struct ReplicaLog {
    log: GroupLog,
    last: LogPosition,
}

impl StoppedNode {
    /// Opens the log, and applies the entries that the file `metadata` lacks.
    pub async fn open(environment: &Environment) -> io::Result<StoppedNode> {
        let machine = Machine::new(environment, NodeId::default(), machine::read(environment).await?);
        let config = LogConfig { segment_bytes: SEGMENT_BYTES, ..LogConfig::default() };
        let log = Log::open(environment, config).await.map_err(io::Error::other)?;
        // A closed log can still be read.
        log.close().await;
        let missing = || io::Error::new(io::ErrorKind::InvalidData, "the cluster metadata is missing or incomplete");
        let durable = machine.durable().position;
        let entries = ReplicaLog::after(log.group(GroupId::METADATA), durable).ok_or_else(missing)?;
        let mut from = durable.map_or(Offset(0), |durable| durable.offset.next());
        while from <= entries.last.offset {
            for entry in entries.read(from, READ_BYTES_MAX).await? {
                from = entry.position.offset.next();
                machine.apply(entry)?;
            }
        }
        let state = machine.state();
        let cluster = state.cluster.as_ref().ok_or_else(missing)?;
        let metadata = Metadata {
            position: entries.last,
            cluster: cluster.id,
            partitions: u16::try_from(state.placement.len()).map_err(io::Error::other)?,
            feature_level: state.features.level,
            settings: cluster.settings.clone(),
            changeable_settings: state.features.settings.clone(),
            keys: state.protection.keys.clone(),
            sources: state.sources.definitions.0.clone(),
        };
        Ok(StoppedNode { log, metadata, records: state.records.values.0.clone() })
    }

    /// Returns the metadata.
    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// Returns the product's records, which may contain credentials.
    pub fn records(&self) -> &BTreeMap<String, Bytes> {
        &self.records
    }

    /// Returns the last entry in the log of a partition, even if the node has lost its state.
    pub fn last_logged(&self, partition: PartitionId) -> Option<LogPosition> {
        self.log.group(partition.into()).state().last
    }

    /// Returns the last entry that was purged from the log of a partition.
    pub fn last_purged(&self, partition: PartitionId) -> Option<Offset> {
        self.log.group(partition.into()).state().purged.map(|purged| purged.offset)
    }

    /// Returns a log without entries after `durable`, for a state that the real log does not continue.
    pub fn ended_log(&self, partition: PartitionId, durable: LogPosition) -> ReplicaLog {
        ReplicaLog { log: self.log.group(partition.into()), last: durable }
    }

    /// Returns the log of a partition whose state reaches `durable`, or `None` if the node has no complete replica of the partition.
    pub fn replica_log(&self, partition: PartitionId, durable: Option<LogPosition>) -> Option<ReplicaLog> {
        ReplicaLog::after(self.log.group(partition.into()), durable)
    }
}

impl ReplicaLog {
    fn after(log: GroupLog, durable: Option<LogPosition>) -> Option<ReplicaLog> {
        let state = log.state();
        let next = durable.map_or(Offset(0), |durable| durable.offset.next());
        // A crash can come between the installation of a snapshot and the removal of the entries that it replaces.
        let is_replaced = durable.is_some_and(|durable| log.position(durable.offset).is_some_and(|at| at != durable));
        let logged = state.last.filter(|last| last.offset >= next && !is_replaced);
        let has_gap = state.purged.is_some_and(|purged| purged.offset >= next)
            || (logged.is_some() && log.position(next).is_none());
        let last = logged.or(durable)?;
        // A replica that has moved to another node may have left an outdated state behind.
        (!has_gap && state.is_covered_by(Some(last))).then_some(ReplicaLog { log, last })
    }

    /// Returns the last entry of the replica. This is the last durable entry if the log has no later entry.
    pub fn last(&self) -> LogPosition {
        self.last
    }

    /// Returns the entries from `from` on, with up to `bytes_max` bytes of payload, but at least one entry. The result is empty only if
    /// `from` is after [`ReplicaLog::last`].
    pub async fn read(&self, from: Offset, bytes_max: usize) -> io::Result<Vec<Committed>> {
        if from > self.last.offset {
            return Ok(Vec::new());
        }
        let records = self.log.read(from..self.last.offset.next(), bytes_max).await?;
        if records.first().is_none_or(|first| first.position.offset != from) {
            return Err(io::Error::new(io::ErrorKind::NotFound, format!("the log has no entry {from}")));
        }
        records.into_iter().map(partition::committed).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Record;
    use crate::raft::KIND_BLANK;
    use cluster_base::Term;

    fn at(term: u64, offset: u64) -> LogPosition {
        LogPosition { term: Term(term), leader: NodeId(1), offset: Offset(offset) }
    }

    #[tokio::test]
    async fn a_replica_is_used_only_if_its_log_continues_its_state() {
        let directory = tempfile::tempdir().unwrap();
        let environment = Environment::system(directory.path()).unwrap();
        let config = LogConfig { segment_bytes: SEGMENT_BYTES, ..LogConfig::default() };
        let log = Log::open(&environment, config).await.unwrap().group(GroupId(1));
        let last = |durable| ReplicaLog::after(log.clone(), durable).map(|log| log.last());
        assert_eq!(last(None), None, "no replica");

        let entry = |offset| Record { position: at(1, offset), entry_kind: KIND_BLANK, payload: Bytes::new() };
        log.append((0..10).map(entry).collect(), Box::new(|_| ())).await.unwrap();
        assert_eq!(last(None), Some(at(1, 9)), "nothing is known to be committed");
        assert_eq!(last(Some(at(2, 5))), Some(at(2, 5)), "a snapshot contradicts the log");
        assert_eq!(last(Some(at(2, 20))), Some(at(2, 20)), "a snapshot is ahead of the log");

        log.purge(at(1, 4)).await.unwrap();
        assert_eq!([None, Some(at(1, 3)), Some(at(1, 4))].map(last), [None, None, Some(at(1, 9))]);

        log.reset().await.unwrap();
        assert_eq!(last(Some(at(1, 4))), None, "the replica has moved");
    }
}
