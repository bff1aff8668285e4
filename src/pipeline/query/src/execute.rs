//! The handle through which a request runs queries: what all queries of a node share, and what this request has reserved.

use super::error::Error;
use super::limits::{Limits, Ticket};
use super::request::Consistency;
use super::settings::Settings;
use super::state::HourRow;
use crate::cache::responses::ResponseCache;
use crate::cache::rollups::RollupCache;
use crate::cache::single_flight::SharedReads;
use crate::read::extent::{Extent, Marks};
use crate::read::partitions::{Conditions, Partitions, Sources};
use crate::read::reader::PartitionReader;
use crate::read::replica::{ReadError, StoredReads};
use crate::response::{AppResponse, AsOf};
use bytes::Bytes;
use cluster_base::environment::{Tasks, lock};
use cluster_base::{Offset, PartitionId};
use hourmark_metrics::{Metrics, Overload, QueryMetrics};
use hourmark_model::domain::slot_of;
use hourmark_model::domain::{AppId, Hour};
use hourmark_model::format::Token;
use hourmark_scan::AppHours;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use tokio::time::Instant;

/// The share of the cache's bytes that serialized responses get: a response takes a tenth of its rollup's bytes.
const RESPONSES_SHARE: usize = 4;

/// Runs queries at this node. Cheap to clone.
#[derive(Clone)]
pub struct Query {
    pub(crate) inner: Arc<Inner>,
    /// `None` for the node's own queries, which are not subject to admission control.
    ticket: Option<Arc<Ticket>>,
    /// What the results of this handle and of its clones may lack.
    marks: Arc<Mutex<Marks>>,
    pub(crate) sources: Option<Arc<dyn Sources>>,
}

pub(crate) struct Inner {
    pub(crate) partitions: Arc<dyn Partitions>,
    stored: Arc<dyn StoredReads>,
    /// Runs local reads.
    pub(crate) local: PartitionReader,
    conditions: Arc<dyn Conditions>,
    pub(crate) settings: Settings,
    pub(crate) rollup_cache: RollupCache,
    response_cache: ResponseCache,
    /// Linearizable queries for the same hour share reads.
    pub(crate) shared_hours: SharedReads<(AppId, Hour), OneHour>,
    limits: Limits,
    metrics: QueryMetrics,
    overload: Overload,
}

/// What a read of one hour has found.
#[derive(Clone)]
pub(crate) struct OneHour {
    pub(crate) row: Option<HourRow>,
    /// Whether the app has events in any hour.
    pub(crate) is_known: bool,
    pub(crate) as_of: Option<AsOf>,
    pub(crate) marks: Marks,
}

impl Query {
    /// Finds leaders through `partitions` and reads this node's replicas through `stored`. Long computations run on `tasks`.
    pub fn new(
        partitions: Arc<dyn Partitions>,
        stored: Arc<dyn StoredReads>,
        conditions: Arc<dyn Conditions>,
        tasks: &Tasks,
        settings: Settings,
        metrics: &Metrics,
    ) -> Query {
        let responses_bytes_max = settings.cache_bytes_max / RESPONSES_SHARE;
        let limits = Limits::new(&settings, tasks, metrics);
        let sketch = settings.sketch.clone();
        let inner = Inner {
            local: PartitionReader::new(stored.clone(), None, sketch, settings.lateness, limits.workers.clone())
                .with_conditions(conditions.clone()),
            partitions,
            stored,
            conditions,
            rollup_cache: RollupCache::new(settings.cache_bytes_max - responses_bytes_max, metrics.query.clone()),
            response_cache: ResponseCache::new(responses_bytes_max),
            shared_hours: SharedReads::default(),
            limits,
            settings,
            metrics: metrics.query.clone(),
            overload: metrics.overload.clone(),
        };
        Query { inner: Arc::new(inner), ticket: None, marks: Arc::default(), sources: None }
    }

    /// Returns a handle for one request with this API key. What the request reserves is released when all clones are dropped.
    pub fn for_request(&self, key: Option<&str>) -> Query {
        Query { ticket: Some(Arc::new(Ticket::new(key))), ..self.unmarked() }
    }

    /// Returns a handle that keeps its own record of what its results may lack.
    pub fn unmarked(&self) -> Query {
        Query { marks: Arc::default(), ..self.clone() }
    }

    /// Returns whether anything that this request has read may lack quarantined events.
    pub fn lacks_quarantined(&self) -> bool {
        lock(&self.marks).lacks_quarantined
    }

    /// Returns how many hours the combinations of labels in this request have left out so far.
    pub fn apart_hour_count(&self) -> usize {
        lock(&self.marks).apart.hours().count()
    }

    pub(crate) fn marks(&self) -> Marks {
        lock(&self.marks).clone()
    }

    pub(crate) fn note(&self, marks: Marks) {
        lock(&self.marks).add(marks);
    }

    /// Runs a read of this node's replica, and notes what it may lack. See [`PartitionReader::marked`].
    pub(crate) async fn read_local<T>(
        &self,
        partition: PartitionId,
        extent: Extent,
        read: impl Future<Output = Result<T, ReadError>>,
        is_known: impl FnOnce(&T) -> bool,
    ) -> Result<T, ReadError> {
        let (found, marks) = self.inner.local.marked(partition, extent, read, is_known).await?;
        self.note(marks);
        Ok(found)
    }

    /// Returns whether this request has read events that were generated from histograms.
    pub fn has_read_buckets(&self) -> bool {
        self.ticket.as_ref().is_some_and(|ticket| ticket.has_buckets.load(Ordering::Relaxed))
    }

    pub(crate) fn note_buckets(&self) {
        self.ticket.iter().for_each(|ticket| ticket.has_buckets.store(true, Ordering::Relaxed));
    }

    /// Waits until the request may run as a large query, at most until `deadline`. All methods that read more than one hour call this.
    pub async fn admit(&self, consistency: &Consistency, deadline: Instant) -> Result<(), Error> {
        let Some(ticket) = &self.ticket else { return Ok(()) };
        self.inner.limits.admit(ticket, consistency, deadline).await
    }

    /// Reserves memory for an admitted request. `bytes` is all that it holds besides the pages that it is reading.
    pub fn reserve(&self, bytes: usize) -> Result<(), Error> {
        self.ticket.as_ref().map_or(Ok(()), |ticket| self.inner.limits.reserve(ticket, bytes))
    }

    /// Counts the body of a response against the query memory until it is dropped. Every body passes through here.
    pub fn count_response(&self, body: Bytes) -> Result<Bytes, Error> {
        match &self.ticket {
            Some(ticket) => self.inner.limits.count_response(ticket, body),
            None => Ok(body),
        }
    }

    /// Runs work that takes too long for an async thread, on the workers for queries.
    pub async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let ticket = self.ticket.clone();
        let key = self.ticket.as_ref().and_then(|ticket| ticket.key.as_deref());
        let reserved_work = move || {
            // If the request is dropped, its memory stays reserved until the work has released it.
            let _ticket = ticket;
            work()
        };
        self.inner.limits.workers.run(key, reserved_work).await
    }

    /// Returns the number of cores on which a query may [compute](Query::compute).
    pub fn cores(&self) -> usize {
        self.inner.limits.cores
    }

    /// Returns the timeouts, limits and sketch configuration that queries use.
    pub fn settings(&self) -> &Settings {
        &self.inner.settings
    }

    /// Returns the node's clock and the cluster settings that can change at run time.
    pub fn conditions(&self) -> &dyn Conditions {
        &*self.inner.conditions
    }

    /// Returns the partitions of the cluster.
    pub fn all_partitions(&self) -> Vec<PartitionId> {
        self.inner.partitions.all()
    }

    /// Returns the cache of serialized responses for single hours.
    pub fn response_cache(&self) -> &ResponseCache {
        &self.inner.response_cache
    }

    /// Returns the node's query counters and latency histogram.
    pub fn metrics(&self) -> &QueryMetrics {
        &self.inner.metrics
    }

    /// Where routes report the queries that they reject for lack of a resource.
    pub fn overload(&self) -> &Overload {
        &self.inner.overload
    }

    /// Returns the partition that has a slot.
    pub fn partition_of(&self, slot: u16) -> PartitionId {
        self.inner.partitions.of_slot(slot)
    }

    /// Adds each app's partition and its leader.
    pub fn place_apps(&self, apps: &[AppHours]) -> Vec<AppResponse> {
        let partitions = &self.inner.partitions;
        let mut leaders = BTreeMap::new();
        let place = |app: &AppHours| {
            let app_id = app.app.as_str().to_owned();
            let partition = partitions.of_slot(slot_of(&app_id));
            let leader = *leaders.entry(partition).or_insert_with(|| partitions.leader(partition));
            AppResponse {
                app_id,
                first_hour: app.first.to_string(),
                last_hour: app.last.to_string(),
                partition: partition.0,
                leader,
            }
        };
        apps.iter().map(place).collect()
    }

    /// A partition in the token that this cluster does not have: the token is of another cluster.
    pub fn foreign_partition(&self, token: &Token) -> Option<PartitionId> {
        let partitions = self.inner.partitions.all();
        token.offsets().map(|(partition, _)| partition).find(|partition| !partitions.contains(partition))
    }

    /// Waits until this node's local reads include `offset`.
    pub(crate) async fn wait_consumed(&self, partition: PartitionId, offset: Option<Offset>) -> Result<(), Error> {
        let Some(offset) = offset else { return Ok(()) };
        let deadline = Instant::now() + self.inner.settings.after_timeout;
        if self.inner.stored.wait_consumed(partition, offset, deadline).await? {
            return Ok(());
        }
        Err(Error::Unavailable(format!(
            "this node's replica of partition {partition} has not reached offset {offset} yet: retry, or query \
             another node"
        )))
    }
}
