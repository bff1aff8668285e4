//! openraft's own conformance suite, over the real log in a real directory.

use super::applier::Applier;
use super::log_store::LogStore;
use super::types::TypeConfig;
use crate::log::{Log, LogConfig};
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::environment::Environment;
use cluster_base::{Committed, Durable, GroupId, Payload, Snapshot, SnapshotChunks, StateMachine};
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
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

struct Builder;

impl StoreBuilder<TypeConfig, LogStore, Applier, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, Applier), StorageError<TypeConfig>> {
        let directory = tempfile::tempdir().unwrap();
        let environment = Environment::system(directory.path()).unwrap();
        let config = LogConfig { segment_bytes: 1 << 20, ..LogConfig::default() };
        let log = Log::open(&environment, config).await.unwrap();
        let store = LogStore::new(log.group(GroupId(1)));
        let applier = Applier::new(GroupId(1), Arc::new(Memory::default()), environment.tasks.clone()).unwrap();
        Ok((directory, store, applier))
    }
}

#[tokio::test]
async fn log_store_and_applier_pass_openrafts_suite() {
    Suite::test_all(Builder).await.unwrap();
}

#[tokio::test]
async fn a_read_for_a_follower_that_begins_in_purged_entries_leaves_no_gap() {
    use super::types::{Entry, log_id};
    use cluster_base::{LogPosition, NodeId, Offset, Term};
    use openraft::storage::{RaftLogReader, RaftLogStorage, RaftLogStorageExt};
    let (_directory, mut store, _) = Builder.build().await.unwrap();
    let at = |offset| log_id(LogPosition { term: Term(1), leader: NodeId(1), offset: Offset(offset) });
    store
        .blocking_append((0..9).map(|offset| Entry { log_id: at(offset), payload: openraft::EntryPayload::Blank }))
        .await
        .unwrap();
    store.purge(at(4)).await.unwrap();
    assert!(store.limited_get_log_entries(3, 9).await.unwrap().is_empty());
    assert_eq!(store.limited_get_log_entries(5, 9).await.unwrap().len(), 4);
}
