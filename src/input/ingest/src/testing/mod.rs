//! A log in memory that fails appends as networks and elections do, and shows which events count.

use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::PartitionId;
use cluster_base::environment::{Clock, Entropy, Environment, SystemDisk, Tasks, TcpNetwork, ThreadPool, WallClock};
use hourmark_auth::KnownApps;
use hourmark_ingest::{Admission, AppendError, Confirmation, EventLog, KeptFields, Lane, Permit, Replica};
use hourmark_metrics::Level;
use hourmark_model::domain::{
    AnnotationPolicy, AppKind, Coverage, DedupResult, DedupResults, Expiry, ProducerId, RouteTemplates, SLOTS,
    TimeLimits, owner_of,
};
use hourmark_model::format::{Address, Batch, Entry, EventsEntry, RequestKey, WriteId};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// What happens to the next append of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// Rejected, nothing written.
    Rejected,
    /// Written, but the answer is lost.
    Lost,
    /// Never answered, nothing written.
    Hangs,
    /// Larger than the log takes.
    TooLarge,
    /// The disk of the leader is full.
    DiskFull,
    /// The node is far ahead of the leader.
    ClockSkew,
    /// Written, but the answer cannot be decoded.
    Garbled,
    /// Written and answered late.
    Late(Duration),
}

/// A partition's log and the state that answers appends.
#[derive(Default)]
pub struct Partition {
    /// When each append came in, and its bytes.
    pub appends: Vec<(Instant, Bytes)>,
    /// The entries that count, in order.
    pub entries: Vec<EventsEntry>,
    /// The faults of the next appends, one each. When none is left, appends succeed.
    pub faults: VecDeque<Fault>,
    /// Producers' sequences below this are expired.
    pub sequences_from: u64,
    /// Every identity is rejected, and new addresses have no room.
    pub is_table_full: bool,
    /// The table of points.
    pub points: BTreeMap<Address, Bytes>,
    edges: BTreeMap<(u128, u64), DedupResults>,
    identities: BTreeMap<(String, u64), (u64, TimeLimits, u64)>,
}

/// A log with [`PARTITIONS`] partitions, to which the slots are assigned in turn.
#[derive(Default)]
pub struct FakeLog {
    partitions: Mutex<BTreeMap<PartitionId, Partition>>,
    /// How long an append takes, in microseconds.
    pub latency_us: AtomicU64,
    /// The setting `split_environments`.
    pub splits_environments: AtomicBool,
    /// See [`EventLog::confirmation`].
    pub confirmation: tokio::sync::watch::Sender<Confirmation>,
    /// See [`EventLog::needs_handover`].
    pub needs_handover: AtomicBool,
    /// Bulk appends wait while this is true.
    pub holds_bulk: tokio::sync::watch::Sender<bool>,
}

/// The number of partitions of a [`FakeLog`].
pub const PARTITIONS: u16 = 6;

impl FakeLog {
    /// Reads or changes one partition.
    pub fn partition<T>(&self, partition: u16, look: impl FnOnce(&mut Partition) -> T) -> T {
        look(self.lock().entry(PartitionId(partition)).or_default())
    }

    /// All events that count, as app, time and value, and how often each does.
    pub fn events(&self) -> BTreeMap<(String, u64, u64), u64> {
        self.rows().into_iter().filter(|((name, ..), _)| AppKind::of(name) != AppKind::Losses).collect()
    }

    /// The number of lost requests of each app that has any.
    pub fn losses(&self) -> Vec<(String, u64)> {
        let mut losses = BTreeMap::new();
        for ((name, _, requests), times) in self.rows() {
            if AppKind::of(&name) == AppKind::Losses {
                *losses.entry(owner_of(&name).to_owned()).or_default() += requests * times;
            }
        }
        losses.into_iter().collect()
    }

    fn rows(&self) -> BTreeMap<(String, u64, u64), u64> {
        let mut events = BTreeMap::new();
        for entry in self.lock().values().flat_map(|partition| &partition.entries) {
            for part in entry.parts.iter().filter(|part| part.events > 0) {
                Batch::decode(&part.batch).expect("ingestion appends valid batches").for_each_app(|app_id, group| {
                    for (time, value) in group {
                        *events.entry((app_id.to_owned(), time.0, value.0)).or_default() += 1;
                    }
                });
            }
        }
        events
    }

    /// Each label of each event that counts, as `NAME:VALUE`, sorted.
    pub fn labels(&self) -> Vec<String> {
        let mut all = Vec::new();
        for entry in self.lock().values().flat_map(|partition| &partition.entries) {
            for part in entry.parts.iter().filter(|part| part.events > 0) {
                let batch = Batch::decode(&part.batch).expect("ingestion appends valid batches");
                batch.for_each_app_with_labels(|_, _, _, sets| {
                    let labels = sets.iter().flat_map(|set| batch.labels().of(*set));
                    all.extend(labels.map(|(name, value)| format!("{name}:{value}")));
                });
            }
        }
        all.sort();
        all
    }

    /// The route, the status and the weight of each event that counts and is in a batch with details, sorted.
    pub fn details(&self) -> Vec<(String, Option<u16>, u16)> {
        let mut all = Vec::new();
        for entry in self.lock().values().flat_map(|partition| &partition.entries) {
            for part in entry.parts.iter().filter(|part| part.events > 0) {
                let batch = Batch::decode(&part.batch).expect("ingestion appends valid batches");
                batch.for_each_app_with_details(|_, _, details| {
                    for detail in details {
                        let route = (detail.route as usize).checked_sub(1).map_or("", |place| batch.routes()[place]);
                        all.push((route.to_owned(), detail.outcome.status(), detail.weight.get()));
                    }
                });
            }
        }
        all.sort_unstable();
        all
    }

    /// Gives this coverage to all remembered requests that have none, as a restore does. Only later events count from now on.
    pub fn restore(&self, coverage: Coverage) {
        for partition in self.lock().values_mut() {
            partition.entries.clear();
            for (_, _, offset) in partition.identities.values_mut() {
                *offset = Coverage::from_offset(*offset).unwrap_or(coverage).to_offset();
            }
        }
    }

    /// Appends that came in at all partitions.
    pub fn appends(&self) -> usize {
        self.lock().values().map(|partition| partition.appends.len()).sum()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PartitionId, Partition>> {
        self.partitions.lock().expect("no test has panicked with the lock")
    }
}

impl Partition {
    fn apply(&mut self, bytes: &Bytes) -> DedupResults {
        let Entry::Events(mut entry) = Entry::decode(bytes).expect("ingestion appends valid entries") else {
            panic!("not events")
        };
        let key = (entry.edge, entry.edge_sequence);
        if let Some(results) = self.edges.get(&key) {
            return results.clone();
        }
        let offset = 10 + self.entries.len() as u64;
        let parts: Vec<DedupResult> =
            entry.parts.iter().map(|part| self.judge(part.identity.as_ref(), offset)).collect();
        let mut results = parts.iter();
        entry.parts.retain(|_| results.next() == Some(&DedupResult::Accepted));
        self.entries.push(entry);
        self.edges.entry(key).or_insert(DedupResults { offset, parts }).clone()
    }

    /// Forgets all producers, as a partition does whose table is full of others.
    pub fn forget_producers(&mut self) {
        self.identities.clear();
    }

    fn judge(&mut self, identity: Option<&WriteId>, offset: u64) -> DedupResult {
        if let Some(WriteId::Points(write)) = identity {
            let stored = |address| self.points.get(&address).cloned().unwrap_or_default();
            let values = write
                .changes
                .iter()
                .map(|change| Some((change.address, change.apply(&stored(change.address))?.into())));
            let Some(values) = values.collect::<Option<Vec<_>>>() else { return DedupResult::Expired };
            self.points.extend(values);
        }
        let Some(WriteId::Request(request)) = identity else { return DedupResult::Accepted };
        let (producer, stored) = request.key.clone().into_stored();
        let sequence = match request.key {
            RequestKey::KafkaBatch { sequence, .. } => sequence.first.into(),
            _ => stored.0,
        };
        if matches!(request.key, RequestKey::Handover { .. }) {
            let first = self.identities.get(&(ProducerId::of_bodies().into(), sequence));
            let unknown = if self.identities.is_empty() { DedupResult::Reused } else { DedupResult::Accepted };
            return first.map_or(unknown, |&(_, limits, offset)| DedupResult::Duplicate { offset, limits });
        }
        let key = (producer.into(), sequence);
        match self.identities.get(&key) {
            _ if self.is_table_full => DedupResult::TableFull,
            _ if stored.0 < self.sequences_from => DedupResult::Expired,
            Some((hash, ..)) if *hash != request.body_hash => DedupResult::Reused,
            Some((_, limits, offset)) => DedupResult::Duplicate { offset: *offset, limits: *limits },
            None => {
                self.identities.insert(key, (request.body_hash, request.parsing.to_stored(), offset));
                DedupResult::Accepted
            }
        }
    }
}

#[async_trait]
impl EventLog for FakeLog {
    fn slots(&self) -> Arc<[PartitionId]> {
        (0..SLOTS).map(|slot| PartitionId(slot % PARTITIONS)).collect()
    }

    fn expiry(&self) -> Option<Arc<Expiry>> {
        None
    }

    fn route_templates(&self) -> RouteTemplates {
        RouteTemplates::default()
    }

    fn known_apps(&self) -> Option<&KnownApps> {
        None
    }

    fn needs_handover(&self) -> bool {
        self.needs_handover.load(Ordering::Relaxed)
    }

    fn end_handover(&self) {
        self.needs_handover.store(false, Ordering::Relaxed);
    }

    fn kept_fields(&self) -> KeptFields {
        KeptFields { annotations: AnnotationPolicy::TraceIds, is_retained: false }
    }

    fn confirmation(&self) -> Confirmation {
        *self.confirmation.borrow()
    }

    fn is_upgraded(&self) -> bool {
        true
    }

    fn stores_calls(&self) -> bool {
        false
    }

    fn splits_environments(&self) -> bool {
        self.splits_environments.load(Ordering::Relaxed)
    }

    async fn points(
        &self,
        partition: PartitionId,
        _: Replica,
        addresses: &[Address],
        _: Instant,
    ) -> Result<Vec<Option<Bytes>>, AppendError> {
        let find = |stored: &mut Partition| {
            let unknown = (!stored.is_table_full).then(Bytes::new);
            addresses.iter().map(|address| stored.points.get(address).cloned().or(unknown.clone())).collect()
        };
        Ok(self.partition(partition.0, find))
    }

    async fn append(
        &self,
        lane: Lane,
        partition: PartitionId,
        entry: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, AppendError> {
        if lane == Lane::Bulk {
            self.holds_bulk.subscribe().wait_for(|holds| !holds).await.expect("the log has the sender");
        }
        loop {
            let attempt = timeout(ATTEMPT_MAX, self.attempt(partition, &entry)).await;
            match attempt.unwrap_or_else(|_| Err(AppendError::Unavailable("no answer".to_owned()))) {
                Err(AppendError::Unavailable(_)) if Instant::now() + RETRY_PAUSE < deadline => sleep(RETRY_PAUSE).await,
                done => return done,
            }
        }
    }
}

/// How long one attempt at an append may take.
pub const ATTEMPT_MAX: Duration = Duration::from_secs(3);
/// Pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl FakeLog {
    async fn attempt(&self, partition: PartitionId, entry: &Bytes) -> Result<Bytes, AppendError> {
        let unavailable = || AppendError::Unavailable("planted".to_owned());
        let fault = self.partition(partition.0, |partition| {
            partition.appends.push((Instant::now(), entry.clone()));
            partition.faults.pop_front()
        });
        match fault {
            Some(Fault::Rejected) => return Err(unavailable()),
            Some(Fault::TooLarge) => return Err(AppendError::TooLarge),
            Some(Fault::DiskFull) => return Err(AppendError::DiskFull),
            Some(Fault::ClockSkew) => return Err(AppendError::ClockSkew),
            Some(Fault::Hangs) => std::future::pending().await,
            _ => sleep(Duration::from_micros(self.latency_us.load(Ordering::Relaxed))).await,
        }
        let results = self.partition(partition.0, |partition| partition.apply(entry));
        match fault {
            Some(Fault::Lost) => return Err(unavailable()),
            Some(Fault::Garbled) => return Ok(Bytes::from_static(b"\xff")),
            Some(Fault::Late(by)) => sleep(by).await,
            _ => {}
        }
        Ok(postcard::to_vec(&results).expect("serializing to memory does not fail").into())
    }
}

/// 2026-11-22T12:00:00Z.
pub const NOON_MS: u64 = 1_795_348_800_000;

struct Noon;
impl Clock for Noon {
    fn since_epoch(&self) -> Duration {
        Duration::from_millis(NOON_MS)
    }
}

struct Counting(AtomicU64);
impl Entropy for Counting {
    fn next_u64(&self) -> u64 {
        self.0.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed)
    }
}

/// An environment whose clock stands at noon and whose random numbers are the same in each run.
pub fn environment() -> Environment {
    Environment {
        network: Arc::new(TcpNetwork),
        disk: Arc::new(SystemDisk::new(std::env::temp_dir()).expect("the temporary directory is usable")),
        clock: WallClock::new(Noon),
        entropy: Arc::new(Counting(AtomicU64::new(1))),
        tasks: Tasks::new(Arc::new(ThreadPool::default())),
    }
}

/// A permit of a budget that nobody else uses.
pub fn permit() -> Permit {
    Admission::new(1 << 30, 1 << 20, Level::default()).admit().expect("a new budget is unused")
}
