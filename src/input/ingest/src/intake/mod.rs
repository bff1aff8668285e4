//! Turns a request into a receipt: reads its events from a [`Source`], sends each partition its part, and adds up the outcomes.
//!
//! **What a receipt promises.** Every event in `accepted` is fsynced on a majority of its partition's replicas and counts once. Every
//! event in `duplicate` was counted before. Without a receipt the outcome is unknown: some, all or none of the events may count. The
//! client can then retry a request that has an identity (a producer and a sequence) at any node, and its events count once.
//!
//! **Retries.** Which event times are accepted depends on the clock. The producer's home partition therefore stores the time limits of
//! the first attempt, and a retry is parsed with those: it rejects the same lines and accepts the same events. Retention is checked
//! again. The stored limits also reject expired events that are older than the first attempt's oldest accepted event.
//!
//! `intake/delivery.rs` describes the protocol and its invariants.

mod body_identity;
mod calls;
mod delivery;
mod distinctive;
mod event_ids;
mod hidden_apps;
mod pieces;
mod points;
mod reading;
mod source;
mod stored;
mod translate;
mod unanswered;
mod with_losses;

pub use body_identity::Deduplication;
pub use calls::{CALLS_DROPPED, TOO_MANY_CALLERS};
pub use pieces::Pieces;
pub use points::{PointsReceipt, Subtracted};
pub use source::{BodyHash, Content, Source, catching_panics};
pub use translate::{Declared, Sent, Translation};

use super::admission::{Admission, Overloaded, Permit};
use super::batcher::Batcher;
use super::body;
use super::body::{Body, DecompressError};
use super::buffers::{BufferPool, BuilderPool};
use super::lane::Lane;
use super::log::{AppendError, Confirmation, EventLog};
use super::pace::Pace;
use super::request::{BatchTooLarge, Request};
use body_identity::Identity;
use bytes::Bytes;
use cluster_base::PartitionId;
use cluster_base::environment::{Environment, lock};
pub use delivery::Checked;
use delivery::Delivery;
use hidden_apps::HiddenApps;
use hourmark_auth::{Denied, Workers};
use hourmark_metrics::{IngestMetrics, Overload, Resource};
use hourmark_model::domain::{CLOCK_AHEAD_MAX_MS, EventTime, Hour, TimeLimits};
use hourmark_model::format::{Batch, Naming, Parsing, RequestKey, Token};
use hourmark_readers::{Encoding, Rejections};
use source::Hashing;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use unanswered::Unanswered;

/// Bodies up to this size are read on the async thread: 32 KiB are 400 events, some 50 µs.
const INLINE_BYTES_MAX: usize = 32 * 1024;

/// The requests of a third of a second that wait for a tick may use at most 1 / `WAITING_SHARE` of [`Settings::in_flight_requests_max`].
const WAITING_SHARE: u64 = 8;

/// How far an event may be beyond its stamp while the clock is not confirmed. Events keep their minutes for at least an hour beyond it.
const STAMP_LAG_MAX_MS: u64 = 2 * CLOCK_AHEAD_MAX_MS;

/// How often a write that waits for a confirmation looks again. Nodes report to each other twice a second.
const CONFIRMATION_POLL: Duration = Duration::from_millis(25);

const UNCONFIRMED_TIME: &str = "the nodes' clocks disagree about whether the time of these events has come, and no majority decides; \
                                start all nodes, and synchronize their clocks";

const NOT_READ_IN_TIME: &str = "this node was too busy to read the request before its deadline";

/// The limits of ingestion.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Bytes of a request's body, before and after decompression. 16 MiB are some 190,000 events: larger requests gain
    /// nothing, and lose more when they fail.
    pub body_bytes_max: usize,
    /// Bytes of the bodies of all requests in progress, after decompression. 256 MiB arrive in a quarter of a second at 1 GB/s.
    pub in_flight_bytes_max: u64,
    /// Requests in progress at a time.
    pub in_flight_requests_max: u64,
    /// How long a request's events may take to become durable, once its body is received: longer than an election, shorter than the
    /// timeouts of most clients.
    pub deadline: Duration,
    /// How far ahead of this node's clock an event may be; `None` is no limit.
    pub future_max: Option<Duration>,
    /// How old an event may be by this node's clock; `None` is no limit.
    pub age_max: Option<Duration>,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            body_bytes_max: 16 << 20,
            in_flight_bytes_max: 256 << 20,
            in_flight_requests_max: 2048,
            deadline: Duration::from_secs(10),
            future_max: Some(Duration::from_millis(CLOCK_AHEAD_MAX_MS)),
            age_max: None,
        }
    }
}

impl Settings {
    /// Returns the limit of an OTLP export, before and after decompression.
    ///
    /// A Collector sends 8,192 spans at a time, whatever their size, and drops them if they are rejected. By default, each may have 8 KiB.
    pub fn export_bytes_max(&self) -> usize {
        let half_of_budget = usize::try_from(self.in_flight_bytes_max / 2).unwrap_or(usize::MAX);
        self.body_bytes_max.saturating_mul(4).min(half_of_budget).max(self.body_bytes_max)
    }
}

/// The events of a request, with its options for deduplication and validation.
pub struct Submission {
    /// The events.
    pub source: Arc<dyn Source>,
    /// The identity under which a retry is recognized. Without one, the events of a retry count again.
    pub key: Option<RequestKey>,
    /// Whether none of the events may count if one record is rejected.
    pub is_strict: bool,
}

/// The outcome of a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Receipt {
    /// Events that this attempt has added.
    pub accepted: u64,
    /// Events that were counted before.
    pub duplicate: u64,
    /// Lines that were rejected.
    pub rejections: Rejections,
    /// The apps and hours to which this attempt has added losses.
    pub losses: BTreeSet<(String, Hour)>,
    /// The offsets that a query must have reached to include these events.
    pub token: Token,
}

/// Why a request was not accepted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The body could not be decompressed within its limit.
    #[error(transparent)]
    Decompress(#[from] DecompressError),
    /// The node's budget is used up; nothing was stored.
    #[error(transparent)]
    Overloaded(#[from] Overloaded),
    /// Its key or the limit of apps does not allow it; this attempt stored nothing.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The events for one partition exceed the limit of a batch; nothing was stored.
    #[error(transparent)]
    BatchTooLarge(#[from] BatchTooLarge),
    /// No reader can parse the body; nothing was stored.
    #[error("cannot read the body: {0}")]
    Unread(String),
    /// The body is of a kind that this cluster does not read, or not of the kind that it is declared to be; nothing was stored.
    #[error("cannot read the body: {0}")]
    Unsupported(String),
    /// The sequence was used for another body; nothing of this one was stored.
    #[error("this producer already used the sequence number with a different body")]
    SequenceReused,
    /// The sequence is older than all that are remembered. An earlier attempt may have counted; this one did not.
    #[error("the sequence number is too old to be deduplicated")]
    SequenceExpired,
    /// The home partition has accepted the sequence, but another partition knows it with another body, or remembers only newer ones.
    /// Some of the events may count.
    #[error("one partition rejected the sequence number, because it was used with a different body or is too old")]
    PartlyRefused,
    /// A partition remembers as many producers as it can. Events of other partitions may count; trying again is safe.
    #[error("too many producers were active recently")]
    TooManyProducers,
    /// Not all events are known to be durable: the outcome is unknown.
    #[error(transparent)]
    Append(#[from] AppendError),
}

/// Accepts events. Cheap to clone.
#[derive(Clone)]
pub struct Intake {
    shared: Arc<Shared>,
}

struct Shared {
    environment: Environment,
    log: Arc<dyn EventLog>,
    settings: Settings,
    metrics: IngestMetrics,
    overload: Overload,
    admission: Admission,
    /// Decompress and parse large bodies. Queries have workers of their own.
    workers: Workers,
    buffers: BufferPool,
    builders: BuilderPool,
    /// Identifies this process in the entries that it appends.
    edge: u128,
    /// Whether the handover from the shared home partition of bodies has ended, so that requests no longer look up their hash there.
    is_handed_over: AtomicBool,
    unanswered: Unanswered,
    hidden_apps: Mutex<HiddenApps>,
    pace: Mutex<Pace>,
    batchers: Mutex<BTreeMap<(PartitionId, Lane), Batcher>>,
}

/// Accepts events from now on, and reports to `overload` when the resources for writes are used up. The batcher of a partition is
/// started with its first events.
pub fn start(
    environment: &Environment,
    log: Arc<dyn EventLog>,
    settings: Settings,
    metrics: IngestMetrics,
    overload: Overload,
) -> Intake {
    let level = metrics.in_flight_bytes.clone();
    let admission = Admission::new(settings.in_flight_bytes_max, settings.in_flight_requests_max, level);
    let edge = environment.entropy.next_u128();
    let shared = Shared {
        environment: environment.clone(),
        log,
        settings,
        workers: Workers::new(&environment.tasks, Resource::WriteCpu, &overload),
        metrics,
        overload,
        admission,
        buffers: BufferPool::default(),
        builders: BuilderPool::default(),
        edge,
        is_handed_over: AtomicBool::new(false),
        unanswered: Unanswered::default(),
        pace: Mutex::default(),
        hidden_apps: Mutex::default(),
        batchers: Mutex::default(),
    };
    Intake { shared: Arc::new(shared) }
}

impl Intake {
    /// Admits a request before its body is received. The permit has to grow before the body's bytes are held in memory.
    pub fn admit(&self) -> Result<Permit, Overloaded> {
        self.shared.admission.admit()
    }

    /// Returns the configured limits.
    pub fn settings(&self) -> &Settings {
        &self.shared.settings
    }

    /// Buffers for bodies.
    pub fn buffers(&self) -> &BufferPool {
        &self.shared.buffers
    }

    /// The counters that ingestion updates. The HTTP layer adds its own observations to them.
    pub fn metrics(&self) -> &IngestMetrics {
        &self.shared.metrics
    }

    /// Where protocols report the writes that they reject for lack of a resource.
    pub fn overload(&self) -> &Overload {
        &self.shared.overload
    }

    /// Accepts a request, and returns when its events are durable. `permit` must have reserved the bytes of the source.
    pub async fn submit(&self, submission: Submission, permit: Permit) -> Result<Receipt, Error> {
        self.check(submission, permit).await?.deliver().await
    }

    /// The first half of [`Intake::submit`], for a protocol that may still withdraw the request. The key's quotas are charged here.
    pub async fn check(&self, submission: Submission, permit: Permit) -> Result<Checked<'_>, Error> {
        let Submission { source, key, is_strict } = submission;
        self.begin(source, key.map_or(Identity::None, Identity::Certain), is_strict, permit).await
    }

    /// Waits until this node's settings have the `needed` confirmation, and returns the one that they have. A write must read the
    /// settings only after this. [`Intake::submit`] does it for events, so only a protocol that needs more, or that has its own sink,
    /// calls it.
    pub async fn confirm_settings(&self, needed: Confirmation, deadline: Instant) -> Result<Confirmation, Error> {
        loop {
            let confirmation = self.shared.log.confirmation();
            match confirmation.check(needed) {
                Ok(()) => return Ok(confirmation),
                Err(reason) if Instant::now() >= deadline => return Err(AppendError::Unavailable(reason).into()),
                // Boxed, so that the futures of ordinary requests do not grow by a timer.
                Err(_) => Box::pin(tokio::time::sleep(CONFIRMATION_POLL)).await,
            }
        }
    }

    /// Waits while these batches have events that are beyond the stamp of an entry, but may not be in the future.
    ///
    /// After a sleep of all machines, or without a majority of right clocks, the time can be later than this node would stamp. Events far
    /// beyond their stamp get no minutes. Events up to the stamp do not wait, so a clock that is ahead stops no writes.
    /// [`Intake::submit`] calls this, so only a protocol that has its own sink does.
    pub async fn confirm_time<'a>(
        &self,
        batches: impl Iterator<Item = &'a Bytes> + Clone,
        deadline: Instant,
    ) -> Result<(), Error> {
        let clock = &self.shared.environment.clock;
        loop {
            let covered_ms = clock.entry_ms().saturating_add(STAMP_LAG_MAX_MS);
            let is_beyond =
                |batch: &Bytes| Batch::decode(batch).is_ok_and(|batch| batch.times().any(|time| time.0 > covered_ms));
            if clock.range().latest_ms <= covered_ms
                || !batches.clone().any(is_beyond)
                || cluster_base::planted::has("stamps-before-comparing")
            {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(AppendError::Unavailable(UNCONFIRMED_TIME.to_owned()).into());
            }
            Box::pin(tokio::time::sleep(CONFIRMATION_POLL)).await;
        }
    }

    /// Reads and checks a request.
    async fn begin(
        &self,
        source: Arc<dyn Source>,
        identity: Identity,
        is_strict: bool,
        permit: Permit,
    ) -> Result<Checked<'_>, Error> {
        let deadline = Instant::now() + self.shared.settings.deadline;
        self.confirm_settings(Confirmation::ByReachableNodes, deadline).await?;
        let delivery = Delivery {
            intake: self,
            content: source.content(),
            is_strict,
            is_prepaid: false,
            deadline,
            events: 0,
            tick: Mutex::default(),
            permit: Arc::new(permit),
        };
        delivery.check(source, self.parsing(), identity).await
    }

    /// Returns how a first attempt is parsed now.
    fn parsing(&self) -> Parsing {
        let naming = if self.shared.log.splits_environments() { Naming::ByEnvironment } else { Naming::AsSent };
        Parsing { limits: self.time_limits(), naming }
    }

    /// Runs `work` on the threads for writes, for a protocol that has to decompress or convert a request before [`Intake::submit`].
    /// `work` reserves what it allocates in the permit.
    pub async fn prepare<T: Send + 'static, E: Send + 'static>(
        &self,
        mut permit: Permit,
        work: impl FnOnce(&mut Permit) -> Result<T, E> + Send + 'static,
    ) -> Result<(T, Permit), E> {
        let worker = self.shared.workers.acquire(permit.allowance().key_name()).await;
        worker.run(move || work(&mut permit).map(|prepared| (prepared, permit))).await
    }

    fn count(&self, rejections: &Rejections) {
        let metrics = &self.shared.metrics;
        metrics.rejected.inc_by(rejections.count);
        rejections.tallies.iter().for_each(|((app, reason), count)| metrics.rejections.add(app, reason.code(), *count));
    }

    /// Decompresses a body, off the async threads if it is compressed.
    async fn decompress(&self, body: Body, permit: Permit) -> Result<(Body, Permit), Error> {
        if body.encoding == Encoding::Identity {
            return self.shared.decompress(body, permit);
        }
        let shared = self.shared.clone();
        Box::pin(async {
            let worker = self.shared.workers.acquire(permit.allowance().key_name()).await;
            worker.run(move || shared.decompress(body, permit)).await
        })
        .await
    }

    /// Reads and hashes a source, off the async threads if it is larger than [`INLINE_BYTES_MAX`].
    ///
    /// The returned naming is [`Naming::AsSent`] unless an app was renamed.
    async fn read(
        &self,
        source: Arc<dyn Source>,
        hashing: Hashing,
        parsing: Parsing,
        slots: Arc<[PartitionId]>,
        permit: &Arc<Permit>,
        deadline: Instant,
    ) -> Result<(Request, u64, Naming), Error> {
        if source.bytes() <= INLINE_BYTES_MAX {
            return self.shared.read(&*source, hashing, parsing, &slots, permit);
        }
        let shared = self.shared.clone();
        // Boxed, so that the futures of small requests do not grow by the state of this path.
        Box::pin(async {
            let worker = timeout_at(deadline, self.shared.workers.acquire(permit.allowance().key_name())).await;
            // Nothing that is read after the deadline could be stored.
            let worker = worker.ok().filter(|_| Instant::now() < deadline);
            let worker = worker.ok_or_else(|| AppendError::Unavailable(NOT_READ_IN_TIME.to_owned()))?;
            // The worker holds the permit too, because it keeps using the memory if the request is dropped.
            let permit = permit.clone();
            worker.run(move || shared.read(&*source, hashing, parsing, &slots, &permit)).await
        })
        .await
    }

    /// Returns the time since the Unix epoch against which event times are validated.
    pub fn now(&self) -> Duration {
        self.shared.environment.clock.since_epoch()
    }

    /// Returns the event times that are accepted now. An event is rejected as too new only if no clock that may be right has reached it.
    pub fn time_limits(&self) -> TimeLimits {
        let now = self.now();
        let ms = |time: Duration| EventTime(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        let latest = Duration::from_millis(self.shared.environment.clock.range().latest_ms);
        let Settings { future_max, age_max, .. } = self.shared.settings;
        TimeLimits {
            earliest: age_max.map_or(TimeLimits::NONE.earliest, |age| ms(now.saturating_sub(age))),
            latest: future_max.map_or(TimeLimits::NONE.latest, |ahead| ms(latest.saturating_add(ahead))),
        }
    }

    /// Returns the tick for which a request that could wait should do so, if any.
    fn next_tick(&self) -> Option<Instant> {
        let Settings { in_flight_requests_max, deadline, .. } = self.shared.settings;
        let wait = lock(&self.shared.pace).admit(self.now(), in_flight_requests_max / WAITING_SHARE, deadline)?;
        Some(Instant::now() + wait)
    }

    fn batcher(&self, partition: PartitionId, lane: Lane) -> Batcher {
        let shared = &self.shared;
        let mut batchers = lock(&shared.batchers);
        let start = || {
            let log = shared.log.clone();
            let metrics = shared.metrics.clone();
            Batcher::start(&shared.environment, log, partition, lane, shared.edge, shared.admission.clone(), metrics)
        };
        batchers.entry((partition, lane)).or_insert_with(start).clone()
    }
}

impl Shared {
    fn decompress(&self, body: Body, mut permit: Permit) -> Result<(Body, Permit), Error> {
        let Body { format, encoding, bytes } = body;
        let bytes = body::decompress(bytes, encoding, self.settings.body_bytes_max, &mut permit)?;
        self.metrics.bytes.inc_by(bytes.len() as u64);
        Ok((Body { format, encoding: Encoding::Identity, bytes }, permit))
    }
}

#[cfg(test)]
mod tests;
