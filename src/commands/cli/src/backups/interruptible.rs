//! Lets an interrupted backup remove its locks, which would otherwise hold up pruning or the next backup for ten minutes.
//!
//! A write or deletion must not take effect after the lock is gone, so each one runs to its end even if its caller is dropped.

use async_trait::async_trait;
use bytes::Bytes;
use cluster::environment::{Tasks, lock};
use futures::future::BoxFuture;
use hourmark_backup::target::{LOCKS, Listed, Target};
use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex};
use tokio::sync::{RwLock, oneshot};

/// A target that knows the locks and the running changes of this process.
pub struct Interruptible {
    target: Arc<dyn Target>,
    tasks: Tasks,
    /// Each running change has a read guard.
    changes: Arc<RwLock<()>>,
    locks: Mutex<BTreeSet<String>>,
}

impl Interruptible {
    /// Wraps a target, whose changes then run on `tasks`.
    pub fn new(target: Arc<dyn Target>, tasks: Tasks) -> Interruptible {
        Interruptible { target, tasks, changes: Arc::default(), locks: Mutex::default() }
    }

    /// Waits for the running changes, and removes the locks. Call it after dropping the procedure.
    pub async fn unlock(&self) {
        let _idle = self.changes.write().await;
        let locks = lock(&self.locks).clone();
        for path in locks {
            // A lock that remains becomes stale.
            let _ = self.target.delete(&path).await;
        }
    }

    async fn complete(&self, change: BoxFuture<'static, io::Result<()>>) -> io::Result<()> {
        let running = self.changes.clone().read_owned().await;
        let (sender, result) = oneshot::channel();
        self.tasks.spawn("backup target", async move {
            let _ = sender.send(change.await);
            drop(running);
        });
        result.await.expect("the task sends a result unless it panics")
    }
}

#[async_trait]
impl Target for Interruptible {
    async fn put(&self, path: &str, content: Bytes) -> io::Result<()> {
        if path.starts_with(LOCKS) {
            lock(&self.locks).insert(path.to_owned());
        }
        let target = self.target.clone();
        let path = path.to_owned();
        self.complete(Box::pin(async move { target.put(&path, content).await })).await
    }

    async fn get(&self, path: &str) -> io::Result<Option<Bytes>> {
        self.target.get(path).await
    }

    async fn list(&self, directory: &str) -> io::Result<Vec<Listed>> {
        self.target.list(directory).await
    }

    async fn delete(&self, path: &str) -> io::Result<()> {
        let target = self.target.clone();
        let path = path.to_owned();
        self.complete(Box::pin(async move { target.delete(&path).await })).await
    }
}

#[cfg(test)]
mod tests {
    use super::super::directory::{Directory, prepare};
    use super::*;
    use cluster::environment::ThreadPool;
    use futures::FutureExt as _;
    use hourmark_backup::target::CHUNKS;

    #[tokio::test]
    async fn unlocking_waits_for_dropped_changes_and_removes_only_own_locks() {
        let root = tempfile::tempdir().unwrap();
        prepare(root.path()).unwrap();
        let tasks = Tasks::new(Arc::new(ThreadPool::default()));
        let directory = Arc::new(Directory::new(root.path(), tasks.clone()));
        for path in ["locks/other", "chunks/old"] {
            directory.put(path, Bytes::new()).await.unwrap();
        }
        let target = Interruptible::new(directory, tasks);
        // The runtime has one thread, so none of these changes has begun when it is dropped.
        assert!(target.put("locks/own", Bytes::new()).now_or_never().is_none());
        assert!(target.put("chunks/new", Bytes::new()).now_or_never().is_none());
        assert!(target.delete("chunks/old").now_or_never().is_none());
        target.unlock().await;
        for (directory, expected) in [(LOCKS, "other"), (CHUNKS, "new")] {
            let names: Vec<String> = target.list(directory).await.unwrap().into_iter().map(|file| file.name).collect();
            assert_eq!(names, [expected]);
        }
    }
}
