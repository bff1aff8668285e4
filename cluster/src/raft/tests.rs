//! openraft's own conformance suite, over the real log in a real directory.

use super::applier::Applier;
use super::log_store::{LogStore, READ_BYTES_MAX};
use super::payloads::Payloads;
use super::types::{Data, Entry, TypeConfig, log_id};
use crate::log::{Log, LogConfig};
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::environment::Environment;
use cluster_base::{
    Committed, Durable, GroupId, LogPosition, NodeId, Offset, Payload, Snapshot, SnapshotChunks, StateMachine, Term,
};
use futures::TryStreamExt;
use openraft::storage::{RaftLogReader, RaftLogStorage, RaftLogStorageExt};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{EntryPayload, StorageError};
use std::io;
use std::sync::{Arc, Mutex};
use tempfile::TempDir;

/// Remembers its position only; all that it applies is durable at once.
#[derive(Default)]
struct Memory(Mutex<Durable>);

struct NoChunks;

#[async_trait]
impl SnapshotChunks for NoChunks {
    async fn next(&mut self) -> io::Result<Option<Bytes>> {
        Ok(None)
    }
}

#[async_trait]
impl StateMachine for Memory {
    fn durable(&self) -> Durable {
        self.0.lock().unwrap().clone()
    }

    fn apply(&self, entry: Committed) -> io::Result<Bytes> {
        let mut durable = self.0.lock().unwrap();
        durable.position = Some(entry.position);
        match entry.payload {
            Payload::Membership(membership) => durable.membership = Some(membership),
            // The suite applies entries before there is a membership.
            _ => durable.membership = durable.membership.take().or(Some(super::types::Members::default().encode())),
        }
        Ok(Bytes::new())
    }

    async fn snapshot(&self) -> io::Result<Snapshot> {
        Ok(Snapshot { durable: self.durable(), chunks: Box::new(NoChunks) })
    }

    async fn install(&self, durable: Durable, _: Box<dyn SnapshotChunks>) -> io::Result<()> {
        *self.0.lock().unwrap() = durable;
        Ok(())
    }
}

pub async fn temporary_log() -> (TempDir, Environment, Log) {
    let directory = tempfile::tempdir().unwrap();
    let environment = Environment::system(directory.path()).unwrap();
    let config = LogConfig { segment_bytes: 1 << 20, ..LogConfig::default() };
    let log = Log::open(&environment, config).await.unwrap();
    (directory, environment, log)
}

struct Builder;

impl StoreBuilder<TypeConfig, LogStore, Applier, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, Applier), StorageError<TypeConfig>> {
        let (directory, environment, log) = temporary_log().await;
        let log = log.group(GroupId(1));
        let applier = Applier::new(GroupId(1), log.clone(), Arc::new(Memory::default()), environment.tasks).unwrap();
        Ok((directory, LogStore::new(log), applier))
    }
}

#[tokio::test]
async fn log_store_and_applier_pass_openrafts_suite() {
    Suite::test_all(Builder).await.unwrap();
}

#[tokio::test]
async fn a_read_for_a_follower_that_begins_in_purged_entries_leaves_no_gap() {
    let (_directory, mut store, _) = Builder.build().await.unwrap();
    let at = |offset| log_id(LogPosition { term: Term(1), leader: NodeId(1), offset: Offset(offset) });
    store
        .blocking_append((0..9).map(|offset| Entry { log_id: at(offset), payload: EntryPayload::Blank }))
        .await
        .unwrap();
    store.purge(at(4)).await.unwrap();
    assert!(store.limited_get_log_entries(3, 9).await.unwrap().is_empty());
    assert_eq!(store.limited_get_log_entries(5, 9).await.unwrap().len(), 4);
}

#[tokio::test]
async fn a_backlog_is_loaded_one_read_at_a_time() {
    let (_directory, _, log) = temporary_log().await;
    let log = log.group(GroupId(1));
    let mut store = LogStore::new(log.clone());
    let at = |offset| LogPosition { term: Term(1), leader: NodeId(1), offset: Offset(offset) };
    let bytes = |offset| Bytes::from(vec![offset as u8; READ_BYTES_MAX / 10]);
    let entry =
        |offset| Entry { log_id: log_id(at(offset)), payload: EntryPayload::Normal(Data::Loaded(bytes(offset))) };
    store.blocking_append((0..40).map(entry)).await.unwrap();

    let backlog: Vec<Entry> = store.entries_stream(..).await.try_collect().await.unwrap();
    assert_eq!(backlog.len(), 40);
    assert!(backlog.iter().all(|entry| matches!(entry.payload, EntryPayload::Normal(Data::InLog))));
    let mut payloads = Payloads::new(&log, Offset(35));
    for offset in (0..35).step_by(2) {
        assert_eq!(payloads.take(at(offset)).await.unwrap(), bytes(offset));
        assert!(payloads.buffered_bytes() < READ_BYTES_MAX);
    }
    assert!(payloads.take(at(35)).await.is_err(), "it is not part of the batch");
}
