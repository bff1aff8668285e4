//! When entries are applied, and when their deferred work is done.

use super::*;
use crate::raft::tests::temporary_log;
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::environment::TaskRunner;
use cluster_base::{LogPosition, NodeId, Snapshot, SnapshotChunks, Term};
use futures::future::BoxFuture;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Runs blocking work at once, in the caller.
struct Inline;

impl TaskRunner for Inline {
    fn run(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        work();
        Box::pin(std::future::ready(()))
    }
}

/// Writes down when entries are applied, and when steps of deferred work are done, in ms. An entry defers as many steps as it has
/// bytes.
#[derive(Clone)]
struct Diary(Arc<Mutex<Vec<(u64, u128)>>>, Instant);

impl Diary {
    fn write(&self, offset: Offset) {
        self.0.lock().unwrap().push((offset.0, self.1.elapsed().as_millis()));
    }

    fn read(&self) -> Vec<(u64, u128)> {
        std::mem::take(&mut *self.0.lock().unwrap())
    }
}

struct Steps(Diary, Offset, usize);

impl DeferredWork for Steps {
    fn remaining(&self) -> usize {
        self.2
    }

    fn step(&mut self) -> io::Result<Option<Bytes>> {
        self.0.write(self.1);
        self.2 -= 1;
        Ok((self.2 == 0).then(Bytes::new))
    }
}

#[async_trait]
impl StateMachine for Diary {
    fn durable(&self) -> Durable {
        Durable::default()
    }

    fn pace(&self, payload: &Bytes) -> Pace {
        if payload.is_empty() { Pace::Quick } else { Pace::Long }
    }

    fn apply(&self, entry: Committed) -> io::Result<Bytes> {
        self.write(entry.position.offset);
        Ok(Bytes::new())
    }

    fn begin(&self, entry: Committed) -> io::Result<Begun> {
        let Payload::Data(payload) = &entry.payload else { panic!("data was applied") };
        Ok(Begun::Deferred(Box::new(Steps(self.clone(), entry.position.offset, payload.len()))))
    }

    async fn snapshot(&self) -> io::Result<Snapshot> {
        Err(io::Error::other("nobody asks"))
    }

    async fn install(&self, _: Durable, _: Box<dyn SnapshotChunks>) -> io::Result<()> {
        Err(io::Error::other("nobody asks"))
    }
}

fn entry(offset: u64, payload: &'static [u8]) -> Entry {
    Entry { payload: EntryPayload::Normal(Data::Loaded(Bytes::from_static(payload))), ..blank(offset) }
}

fn blank(offset: u64) -> Entry {
    let position = LogPosition { term: Term(1), leader: NodeId(1), offset: Offset(offset) };
    Entry { log_id: log_id(position), payload: EntryPayload::Blank }
}

async fn applier() -> (Applier, Diary) {
    let (_directory, _, log) = temporary_log().await;
    log.close().await;
    let diary = Diary(Arc::default(), Instant::now());
    let tasks = Tasks::new(Arc::new(Inline));
    (Applier::new(GroupId(1), log.group(GroupId(1)), Arc::new(diary.clone()), tasks).unwrap(), diary)
}

#[tokio::test(start_paused = true)]
async fn deferred_work_is_spread_and_done_at_once_where_the_next_entry_waits() {
    let (applier, diary) = applier().await;
    let access = &mut *applier.begin_change().await.unwrap();

    applier.apply_one(access, entry(0, b"long"), None).await.unwrap();
    sleep(Duration::from_millis(1200)).await;
    assert_eq!(diary.read(), [(0, 0); 4], "nothing says how long the next will be in coming");

    applier.apply_one(access, entry(1, b"long"), None).await.unwrap();
    sleep(Duration::from_millis(250)).await;
    applier.apply_one(access, entry(2, b""), None).await.unwrap();
    sleep(Duration::from_millis(1550)).await;
    let within_a_third = [(1, 1200), (1, 1300), (1, 1400), (2, 1450), (1, 1500)];
    assert_eq!(diary.read(), within_a_third, "other entries are applied meanwhile");

    applier.apply_one(access, entry(3, b"long"), None).await.unwrap();
    sleep(Duration::from_millis(10)).await;
    applier.apply_one(access, entry(4, b"long"), None).await.unwrap();
    access.deferred.finish().await;
    assert_eq!(diary.read()[..5], [(3, 3000), (3, 3010), (3, 3010), (3, 3010), (4, 3010)]);

    sleep(Duration::from_secs(60)).await;
    applier.apply_one(access, entry(5, b"long"), None).await.unwrap();
    sleep(Duration::from_secs(60)).await;
    assert_eq!(diary.read(), [(5, 63_010), (5, 63_260), (5, 63_510), (5, 63_760)], "a second at most");
}

#[tokio::test(start_paused = true)]
async fn a_leader_begins_and_a_machine_is_closed_without_deferred_work() {
    let (applier, diary) = applier().await;
    let mut access = applier.begin_change().await.unwrap();
    applier.apply_one(&mut access, entry(0, b"long"), None).await.unwrap();
    sleep(Duration::from_secs(3)).await;
    applier.apply_one(&mut access, entry(1, b"long"), None).await.unwrap();
    applier.apply_one(&mut access, blank(2), None).await.unwrap();
    assert_eq!(diary.read()[4..], [(1, 3000), (1, 3000), (1, 3000), (1, 3000), (2, 3000)]);

    sleep(Duration::from_secs(3)).await;
    applier.apply_one(&mut access, entry(3, b"long"), None).await.unwrap();
    drop(access);
    applier.close().await;
    assert_eq!(diary.read(), [(3, 6000); 4]);
    assert!(applier.begin_change().await.is_err());
}
