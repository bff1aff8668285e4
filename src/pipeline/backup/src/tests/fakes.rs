//! A target, a source and a destination in memory, with faults.

use crate::cluster::{
    ClusterError, Destination, EXPORT_IDLE_MAX, Export, ExportPage, Metadata, PartitionStatus, Plan, Source,
};
use crate::target::{Listed, Target};
use crate::{Context, Progress};
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::environment::{Clock, Entropy, TaskRunner, Tasks, WallClock, Work, lock};
use cluster_base::{NodeId, PartitionId};
use futures::future::BoxFuture;
use hourmark_model::format::{Baseline, PartitionHead, Record, RecordTotals, RestoreAction, RestorePhase, RestoreStep};
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};

pub const STEP_BYTES: usize = 2000;

/// Counts calls, and fails some of them.
#[derive(Default)]
pub struct Faults {
    pub calls: AtomicU64,
    failing: Mutex<Range<u64>>,
}

impl Faults {
    /// `calls`: counted from now.
    pub fn fail(&self, calls: Range<u64>) {
        self.calls.store(0, Ordering::Relaxed);
        *lock(&self.failing) = calls;
    }

    /// Every second failure comes after the effect.
    fn apply<T>(&self, effect: impl FnOnce() -> T) -> Option<T> {
        let call = self.calls.fetch_add(1, Ordering::Relaxed);
        let fails = lock(&self.failing).contains(&call);
        (!fails || call.is_multiple_of(2)).then(effect).filter(|_| !fails)
    }
}

pub struct Memory {
    pub files: Mutex<BTreeMap<String, (Bytes, u64)>>,
    pub faults: Faults,
    /// How long the upload of a chunk takes.
    pub upload: Mutex<Duration>,
    /// The wall clock of contexts, in seconds.
    pub wall: Arc<AtomicU64>,
    created: Instant,
}

impl Memory {
    pub fn create() -> (Arc<Memory>, Context) {
        let memory = Arc::new(Memory {
            files: Mutex::default(),
            faults: Faults::default(),
            upload: Mutex::default(),
            wall: Arc::new(AtomicU64::new(1_795_377_600)),
            created: Instant::now(),
        });
        let context = Context {
            target: memory.clone(),
            clock: WallClock::new(Wall(memory.wall.clone())),
            entropy: Arc::new(Counter(AtomicU64::new(1))),
            tasks: Tasks::new(Arc::new(Inline)),
            retry_for: Duration::from_secs(1),
            report: Arc::new(|_: Progress| {}),
        };
        (memory, context)
    }

    pub fn paths(&self, prefix: &str) -> Vec<String> {
        lock(&self.files).keys().filter(|path| path.starts_with(prefix)).cloned().collect()
    }

    pub fn write(&self, path: &str, content: Bytes) {
        lock(&self.files).insert(path.to_owned(), (content, self.created.elapsed().as_millis() as u64));
    }

    pub fn remove(&self, path: &str) -> Option<Bytes> {
        lock(&self.files).remove(path).map(|(content, _)| content)
    }

    async fn call<T>(&self, effect: impl FnOnce() -> T) -> io::Result<T> {
        sleep(Duration::from_millis(1)).await;
        self.faults.apply(effect).ok_or_else(|| io::Error::other("a fault"))
    }
}

#[async_trait]
impl Target for Memory {
    async fn put(&self, path: &str, content: Bytes) -> io::Result<()> {
        let upload = *lock(&self.upload);
        if path.starts_with("chunks/") {
            sleep(upload).await;
        }
        self.call(|| self.write(path, content)).await
    }

    async fn get(&self, path: &str) -> io::Result<Option<Bytes>> {
        self.call(|| lock(&self.files).get(path).map(|(content, _)| content.clone())).await
    }

    async fn list(&self, directory: &str) -> io::Result<Vec<Listed>> {
        let list = || {
            let mut listed = Vec::new();
            for (path, (_, modified_ms)) in lock(&self.files).iter() {
                if let Some(name) = path.strip_prefix(directory).and_then(|rest| rest.strip_prefix('/')) {
                    let name = name.to_owned();
                    listed.push(Listed { name, modified_ms: *modified_ms });
                }
            }
            listed
        };
        self.call(list).await
    }

    async fn delete(&self, path: &str) -> io::Result<()> {
        self.call(|| self.remove(path)).await.map(|_| ())
    }
}

/// The cluster that is backed up.
pub struct Original {
    pub id: &'static str,
    pub partitions: Vec<Vec<Record>>,
    pub page_records: usize,
    /// A failed request for a page loses the export.
    pub faults: Faults,
    /// When each export was last used.
    pub exports: Mutex<Vec<Instant>>,
}

#[async_trait]
impl Source for Original {
    async fn open(&self, partition: Option<PartitionId>) -> Result<Vec<Export>, ClusterError> {
        let mut exports = lock(&self.exports);
        let mut opened = Vec::new();
        for index in 0..self.partitions.len() as u16 {
            if partition.is_none_or(|wanted| wanted.0 == index) {
                opened.push(Export { partition: PartitionId(index), node: NodeId(1), id: exports.len() as u128 });
                exports.push(Instant::now());
            }
        }
        Ok(opened)
    }

    async fn page(&self, export: Export, number: u64) -> Result<ExportPage, ClusterError> {
        let used = std::mem::replace(&mut lock(&self.exports)[export.id as usize], Instant::now());
        if used.elapsed() > EXPORT_IDLE_MAX || self.faults.apply(|| ()).is_none() {
            return Err(ClusterError::ExportLost("a fault".to_owned()));
        }
        let partition = export.partition;
        let Some(index) = number.checked_sub(1) else {
            let baseline = Baseline::default();
            return Ok(ExportPage::Head(PartitionHead {
                partition,
                consumed: None,
                baseline,
                sources: BTreeMap::new(),
            }));
        };
        let records = &self.partitions[usize::from(partition.0)];
        let page = records.chunks(self.page_records).nth(index as usize);
        Ok(page.map_or_else(|| ExportPage::End(totals_of(records)), |page| ExportPage::Records(page.to_vec())))
    }

    async fn metadata(&self) -> Result<Metadata, ClusterError> {
        Ok(Metadata {
            cluster_id: self.id.to_owned(),
            written_by: "0.2.0".to_owned(),
            relative_accuracy: 0.01,
            lateness_ms: 300_000,
            requires_key: true,
            settings: Bytes::from_static(b"settings"),
            keys: Bytes::from_static(b"keys"),
            sources: Bytes::new(),
            warnings: vec!["a warning".to_owned()],
        })
    }

    async fn metadata_and_incidents(&self) -> Result<(Metadata, Bytes), ClusterError> {
        Ok((self.metadata().await?, Bytes::from_static(b"incidents")))
    }

    async fn complete(&self, _: u64) -> Result<(), ClusterError> {
        Ok(())
    }
}

fn totals_of(records: &[Record]) -> RecordTotals {
    let mut totals = RecordTotals::default();
    for record in records {
        if let Record::Rollups(record) = record {
            totals += RecordTotals::of(record.period, &record.decode().unwrap());
        }
    }
    totals
}

/// The cluster into which a backup is restored.
pub struct Fresh {
    pub partitions: Mutex<Vec<(RestorePhase, Vec<Record>)>>,
    pub faults: Faults,
}

impl Fresh {
    pub fn new(partitions: usize) -> Fresh {
        Fresh { partitions: Mutex::new(vec![(RestorePhase::None, Vec::new()); partitions]), faults: Faults::default() }
    }

    async fn call<T>(&self, effect: impl FnOnce() -> T) -> Result<T, ClusterError> {
        sleep(Duration::from_millis(1)).await;
        self.faults.apply(effect).ok_or_else(|| ClusterError::Unavailable("a fault".to_owned()))
    }

    fn apply(&self, partition: usize, step: &RestoreStep) -> RestorePhase {
        let mut partitions = lock(&self.partitions);
        let (phase, restored) = &mut partitions[partition];
        if let Some(after) = phase.after(step, true) {
            *phase = after;
            if let RestoreAction::Add { records, .. } = &step.action {
                assert!(records.len() <= 1 || records.iter().map(Record::bytes).sum::<usize>() <= STEP_BYTES);
                restored.extend_from_slice(records);
            }
        }
        *phase
    }

    fn apply_to_all(&self, plan: &Plan, action: RestoreAction) -> Vec<PartitionStatus> {
        let step = RestoreStep { id: plan.id, action };
        let count = lock(&self.partitions).len();
        let phases = (0..count).map(|partition| self.apply(partition, &step));
        phases.map(|phase| PartitionStatus { phase, step_bytes_max: STEP_BYTES }).collect()
    }
}

#[async_trait]
impl Destination for Fresh {
    async fn begin(&self, plan: &Plan, incidents: &Bytes) -> Result<Vec<PartitionStatus>, ClusterError> {
        assert_eq!(incidents, "incidents");
        self.call(|| self.apply_to_all(plan, RestoreAction::Begin)).await
    }

    async fn add(&self, partition: PartitionId, step: RestoreStep) -> Result<RestorePhase, ClusterError> {
        self.call(|| self.apply(usize::from(partition.0), &step)).await
    }

    async fn finish(&self, plan: &Plan) -> Result<(), ClusterError> {
        let action = RestoreAction::Finish { records: plan.records, baseline: Baseline::default() };
        self.call(|| self.apply_to_all(plan, action)).await.map(|_| ())
    }
}

struct Wall(Arc<AtomicU64>);

impl Clock for Wall {
    fn since_epoch(&self) -> Duration {
        Duration::from_secs(self.0.load(Ordering::Relaxed))
    }
}

struct Counter(AtomicU64);

impl Entropy for Counter {
    fn next_u64(&self) -> u64 {
        self.0.fetch_add(0x9E37_79B9_7F4A_7C15, Ordering::Relaxed)
    }
}

struct Inline;

impl TaskRunner for Inline {
    fn run(&self, work: Work) -> BoxFuture<'static, ()> {
        work();
        Box::pin(std::future::ready(()))
    }
}
