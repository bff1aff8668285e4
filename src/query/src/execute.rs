//! Answers questions at the node that was asked: from its own replica (`local`), or by asking the partition's leader.

use super::error::Error;
use super::limits::{Limits, Ticket};
use super::request::Consistency;
use super::settings::Settings;
use super::state::{HourRow, Version};
use crate::cache::responses::{ResponseCache, SerializedResponse};
use crate::cache::rollups::RollupCache;
use crate::cache::single_flight::SharedReads;
use crate::read::led_partitions::{HoursPage, Summary, merge_apps};
use crate::read::message::{HoursRequest, LeaderRequest, LeaderResponse, RESPONSE_HOURS_MAX, Request, decode_response};
use crate::read::partitions::{Conditions, Partitions};
use crate::read::replica::{AppsPage, Progress, ReadError, StoredReads};
use crate::read::serve::{ROWS_PER_TURN, SUMMARY_HOURS_PER_READ};
use crate::response::AsOf;
use crate::response::hours_writer::HoursWriter;
use bytes::Bytes;
use cluster_base::environment::Tasks;
use cluster_base::{Offset, PartitionId};
use futures::future::try_join_all;
use hourmark_metrics::{Metrics, Overload, QueryMetrics};
use hourmark_model::domain::{AppId, Hour};
use hourmark_model::format::{AppSelection, HourSelection, StoredApps, StoredRollup, Token};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The share of the cache's bytes that serialized answers get: an answer takes a tenth of its rollup's bytes.
const RESPONSES_SHARE: usize = 4;

/// Pause before a leader that could not answer is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// How long [`Query::progress`] waits for a leader. People ask for it when the cluster is in trouble, so it has to be short.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(1);

/// Longer lists of apps are merged off the async threads.
const APPS_MERGED_INLINE_MAX: usize = 256;

/// Runs queries at this node. Cheap to clone.
#[derive(Clone)]
pub struct Query {
    inner: Arc<Inner>,
    /// `None` for the node's own queries, which are not subject to admission control.
    ticket: Option<Arc<Ticket>>,
}

struct Inner {
    partitions: Arc<dyn Partitions>,
    stored: Arc<dyn StoredReads>,
    conditions: Arc<dyn Conditions>,
    settings: Settings,
    rollup_cache: RollupCache,
    response_cache: ResponseCache,
    /// Linearizable questions for the same hour share reads.
    shared_hours: SharedReads<(AppId, Hour), OneHour>,
    limits: Limits,
    metrics: QueryMetrics,
    overload: Overload,
}

/// What a read of one hour has found.
#[derive(Clone)]
struct OneHour {
    row: Option<HourRow>,
    /// Whether the app has events in any hour.
    is_known: bool,
    as_of: Option<AsOf>,
}

/// Where an app's rows are read from, and until when.
struct Source {
    partition: PartitionId,
    /// Whether from this node's replica, and not from the leader.
    is_local: bool,
    deadline: Instant,
}

// The `as_of` that these methods return says how far this node's replica was. Linearizable answers have none.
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
        let inner = Inner {
            partitions,
            stored,
            conditions,
            rollup_cache: RollupCache::new(settings.cache_bytes_max - responses_bytes_max, metrics.query.clone()),
            response_cache: ResponseCache::new(responses_bytes_max),
            shared_hours: SharedReads::default(),
            limits: Limits::new(&settings, tasks, metrics),
            settings,
            metrics: metrics.query.clone(),
            overload: metrics.overload.clone(),
        };
        Query { inner: Arc::new(inner), ticket: None }
    }

    /// Returns a handle for one request with this API key. What the request reserves is released when all clones are dropped.
    pub fn for_request(&self, key: Option<&str>) -> Query {
        Query { inner: self.inner.clone(), ticket: Some(Arc::new(Ticket::new(key))) }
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

    pub(crate) fn stored(&self) -> &dyn StoredReads {
        &*self.inner.stored
    }

    /// Returns the node's clock and the cluster settings that can change at run time.
    pub fn conditions(&self) -> &dyn Conditions {
        &*self.inner.conditions
    }

    pub(crate) fn all_partitions(&self) -> Vec<PartitionId> {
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

    /// One hour of an app.
    pub async fn hour(
        &self,
        app: &AppId,
        hour: Hour,
        consistency: &Consistency,
    ) -> Result<(HourRow, Option<AsOf>), Error> {
        let source = self.source(app, consistency).await?;
        // Boxed: it is large, and most callers share another's read.
        let read = || {
            Box::pin(async {
                let hours = hour..Hour(hour.0.saturating_add(1));
                let selection = HourSelection { app: app.clone(), hours, hours_max: 1 };
                let (page, as_of) = self.read_hours(&source, selection).await?;
                Ok::<_, Error>(OneHour { row: page.rows.into_iter().next(), is_known: page.is_known, as_of })
            })
        };
        let found = match source.is_local {
            true => read().await?,
            false => self.inner.shared_hours.get(&(app.clone(), hour), read).await?,
        };
        match found.row {
            Some(row) => Ok((row, found.as_of)),
            None => Err(Error::NoEvents { is_known: found.is_known, as_of: found.as_of }),
        }
    }

    /// Adds the selected hours to `writer`, oldest first, and completes its response. Hours without events of the writer's
    /// outcome are skipped, and do not count toward `hours_max`.
    pub async fn hours(
        &self,
        selection: HourSelection,
        consistency: &Consistency,
        mut writer: HoursWriter,
    ) -> Result<(SerializedResponse, Option<AsOf>), Error> {
        let HourSelection { app, hours: Range { start: mut from, end }, hours_max } = selection;
        let source = self.source(&app, consistency).await?;
        self.admit(consistency, source.deadline).await?;
        let (mut found, mut as_of) = (0, None);
        loop {
            let missing = hours_max - found;
            // Failures may be rare. Reading only as many hours as are missing could take a request for each hour.
            let read_max =
                if writer.outcome().is_some() { RESPONSE_HOURS_MAX } else { missing.min(RESPONSE_HOURS_MAX) };
            let rest = HourSelection { app: app.clone(), hours: from..end, hours_max: read_max };
            let (mut page, page_as_of) = self.read_hours(&source, rest).await?;
            if !page.is_known {
                return Err(Error::NoEvents { is_known: false, as_of: page_as_of });
            }
            // Replicas only move forward, so the first page's state is the oldest: the whole answer is at least as new.
            as_of = as_of.or(page_as_of);
            from = page.rows.last().map_or(from, |last| Hour(last.hour.0 + 1));
            let mut is_end = page.rows.is_empty() || !page.has_more;
            if let Some(kind) = writer.outcome() {
                page.rows.retain(|row| row.stored.rollup.part(kind).is_some());
            }
            if let Some(first_of_next_page) = page.rows.get(missing) {
                from = first_of_next_page.hour;
                is_end = false;
                page.rows.truncate(missing);
            }
            found += page.rows.len();
            let is_short = page.rows.len() <= ROWS_PER_TURN;
            let write = move || {
                page.rows.iter().for_each(|row| writer.add(row));
                writer
            };
            writer = if is_short { write() } else { self.compute(write).await };
            if !is_short {
                self.reserve(writer.bytes())?;
            }
            if is_end || found >= hours_max {
                return Ok((writer.finish((!is_end).then_some(from)), as_of));
            }
        }
    }

    /// All hours of a range merged into one rollup, and whether the app has events in any hour.
    pub(crate) async fn summary_of_hours(
        &self,
        app: &AppId,
        range: Range<Hour>,
        consistency: &Consistency,
    ) -> Result<(Summary, bool, Option<AsOf>), Error> {
        let source = self.source(app, consistency).await?;
        self.admit(consistency, source.deadline).await?;
        if source.is_local {
            return self.read_local_summary(source.partition, app, range).await;
        }
        let (summary, is_known) = self.request_summary(&source, app, range).await?;
        Ok((summary, is_known, None))
    }

    /// The apps of all partitions, in the order of their names. A local answer has those of the partitions that this node has
    /// replicas of, and an `as_of` for each.
    pub async fn apps(
        &self,
        selection: &AppSelection,
        consistency: &Consistency,
    ) -> Result<(AppsPage, Vec<AsOf>), Error> {
        let partitions = self.inner.partitions.all();
        if let Consistency::Local(token) = consistency {
            try_join_all(partitions.iter().map(|id| self.wait_consumed(*id, token.offset(*id)))).await?;
        }
        let deadline = Instant::now() + self.inner.settings.read_timeout;
        self.admit(consistency, deadline).await?;
        let pages = try_join_all(partitions.into_iter().map(|id| self.apps_of(id, selection, consistency))).await?;
        let is_cut = pages.iter().any(|(page, _)| page.has_more);
        let (mut apps, mut as_of) = (Vec::new(), Vec::new());
        for (page, page_as_of) in pages {
            apps.extend(page.apps);
            as_of.extend(page_as_of);
        }
        let apps_max = selection.apps_max;
        let is_short = apps.len() <= APPS_MERGED_INLINE_MAX;
        let merge = move || merge_apps(apps.into_iter(), apps_max);
        let merged = if is_short { merge() } else { self.compute(merge).await };
        Ok((AppsPage { has_more: merged.has_more || is_cut, ..merged }, as_of))
    }

    /// How far a partition's events are aggregated: at this node's replica, or else at the leader's, if it answers soon.
    pub async fn progress(&self, partition: PartitionId) -> Option<Progress> {
        if let Some(progress) = self.inner.stored.progress(partition) {
            return Some(progress);
        }
        match self.call_leader(partition, LeaderRequest::Progress, Instant::now() + PROGRESS_TIMEOUT).await {
            Ok(LeaderResponse::Progress(progress)) => Some(progress),
            _ => None,
        }
    }

    pub(crate) fn partition_of(&self, slot: u16) -> PartitionId {
        self.inner.partitions.of_slot(slot)
    }

    /// A partition in the token that this cluster does not have: the token is of another cluster.
    pub fn foreign_partition(&self, token: &Token) -> Option<PartitionId> {
        let partitions = self.inner.partitions.all();
        token.offsets().map(|(partition, _)| partition).find(|partition| !partitions.contains(partition))
    }

    pub(crate) async fn apps_of(
        &self,
        partition: PartitionId,
        selection: &AppSelection,
        consistency: &Consistency,
    ) -> Result<(AppsPage, Option<AsOf>), Error> {
        match consistency {
            Consistency::Local(_) => match self.inner.stored.apps(partition, selection).await {
                Ok(StoredApps { at, apps, has_more }) => {
                    Ok((AppsPage { apps, has_more }, Some(AsOf::new(partition, &at))))
                }
                // In a large cluster each node has replicas of some partitions only.
                Err(ReadError::NoReplica) => Ok((AppsPage::default(), None)),
                Err(error) => Err(error.into()),
            },
            Consistency::Linearizable => {
                let deadline = Instant::now() + self.inner.settings.read_timeout;
                match self.call_leader(partition, LeaderRequest::Apps(selection.clone()), deadline).await? {
                    LeaderResponse::Apps(page) => Ok((page, None)),
                    other => Err(mismatch(&other)),
                }
            }
        }
    }

    /// Where to read an app. For a local question, waits first until this node's replica has the write that the token names.
    async fn source(&self, app: &AppId, consistency: &Consistency) -> Result<Source, Error> {
        let partition = self.inner.partitions.of_slot(app.slot());
        if let Consistency::Local(token) = consistency {
            self.wait_consumed(partition, token.offset(partition)).await?;
        }
        let deadline = Instant::now() + self.inner.settings.read_timeout;
        Ok(Source { partition, is_local: matches!(consistency, Consistency::Local(_)), deadline })
    }

    /// Waits until this node's stored rows include `offset`.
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

    async fn read_hours(&self, source: &Source, selection: HourSelection) -> Result<(HoursPage, Option<AsOf>), Error> {
        match source.is_local {
            true => self.read_local_hours(source.partition, &selection).await,
            false => Ok((self.request_hours(source, selection).await?, None)),
        }
    }

    async fn read_local_hours(
        &self,
        partition: PartitionId,
        selection: &HourSelection,
    ) -> Result<(HoursPage, Option<AsOf>), Error> {
        let stored = self.inner.stored.hours(partition, selection).await?;
        let lateness = self.inner.settings.lateness;
        let rows = stored.rows.into_iter().map(|(hour, row)| {
            let version = Version::of(hour, &row, stored.at.watermark_ms, lateness);
            HourRow { hour, version, stored: row }
        });
        let page = HoursPage { rows: rows.collect(), has_more: stored.has_more, is_known: stored.is_known };
        Ok((page, Some(AsOf::new(partition, &stored.at))))
    }

    /// Asks the leader for hours. It leaves out rollups whose cached version is current; these come from the cache.
    async fn request_hours(&self, source: &Source, selection: HourSelection) -> Result<HoursPage, Error> {
        let app = selection.app.clone();
        let cached = self.inner.rollup_cache.rows(&selection);
        let cached_versions = cached.iter().map(|row| (row.hour, row.version)).collect();
        let question = LeaderRequest::Hours(HoursRequest { selection, cached: cached_versions });
        let answer = self.call_leader(source.partition, question, source.deadline).await?;
        let LeaderResponse::Hours { is_known, rows, has_more } = answer else { return Err(mismatch(&answer)) };
        let cached: BTreeMap<Hour, Arc<StoredRollup>> = cached.into_iter().map(|row| (row.hour, row.stored)).collect();
        let mut page = HoursPage { rows: Vec::with_capacity(rows.len()), has_more, is_known };
        for (index, row) in rows.into_iter().enumerate() {
            // Decoding takes time, so other tasks may run in between.
            if index % ROWS_PER_TURN == ROWS_PER_TURN - 1 {
                tokio::task::yield_now().await;
            }
            let stored = match (row.row, cached.get(&row.hour)) {
                (Some(bytes), _) => {
                    let stored = StoredRollup::decode(&bytes).map_err(|error| Error::Failed(error.to_string()))?;
                    let stored = Arc::new(stored);
                    self.inner.rollup_cache.put(&app, row.hour, row.version, Arc::clone(&stored));
                    stored
                }
                (None, Some(stored)) => {
                    self.inner.rollup_cache.hit(&app, row.hour);
                    Arc::clone(stored)
                }
                (None, None) => {
                    return Err(Error::Failed("the leader omitted a rollup that this node has not cached".to_owned()));
                }
            };
            page.rows.push(HourRow { hour: row.hour, version: row.version, stored });
        }
        Ok(page)
    }

    /// Returns the summary, and whether the app has events in any hour.
    async fn request_summary(
        &self,
        source: &Source,
        app: &AppId,
        range: Range<Hour>,
    ) -> Result<(Summary, bool), Error> {
        let hours_max = self.inner.settings.summary_hours_max;
        let question = LeaderRequest::Summary { app: app.clone(), from: range.start, to: range.end, hours_max };
        match self.call_leader(source.partition, question, source.deadline).await? {
            LeaderResponse::Summary { is_known, hours, row } => {
                let rollup = StoredRollup::decode(&row).map_err(|error| Error::Failed(error.to_string()))?.rollup;
                Ok((Summary { hours, rollup, has_overflow: false }, is_known))
            }
            LeaderResponse::TooManyHours => Err(Error::TooManyHours(hours_max)),
            other => Err(mismatch(&other)),
        }
    }

    /// Like [`Query::request_summary`], from this node's replica.
    async fn read_local_summary(
        &self,
        partition: PartitionId,
        app: &AppId,
        range: Range<Hour>,
    ) -> Result<(Summary, bool, Option<AsOf>), Error> {
        let hours_max = self.inner.settings.summary_hours_max;
        let mut selection = HourSelection { app: app.clone(), hours: range, hours_max: SUMMARY_HOURS_PER_READ };
        let (mut summary, mut as_of) = (Summary::default(), None);
        loop {
            let page = self.inner.stored.summary(partition, &selection).await?;
            as_of = as_of.or(Some(AsOf::new(partition, &page.at)));
            summary.add(page.hours.len() as u64, &page.rollup, &self.inner.settings.sketch);
            if summary.hours > hours_max {
                return Err(Error::TooManyHours(hours_max));
            }
            match page.hours.last() {
                Some(last) if page.has_more => selection.hours.start = Hour(last.0 + 1),
                _ => return Ok((summary, page.is_known, as_of)),
            }
        }
    }

    /// Asks the partition's leader, again and again until it answers or the deadline comes: the leader may change, and a new one has
    /// to start its aggregator first.
    pub(crate) async fn call_leader(
        &self,
        partition: PartitionId,
        question: LeaderRequest,
        deadline: Instant,
    ) -> Result<LeaderResponse, Error> {
        loop {
            let timeout = deadline.saturating_duration_since(Instant::now());
            let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
            let request = Request { timeout_ms, question: question.clone() };
            let reason = match self.inner.partitions.ask_leader(partition, request.encode(), deadline).await {
                Ok(bytes) => match decode_response(&bytes) {
                    Ok(Ok(answer)) => return Ok(answer),
                    Ok(Err(ReadError::Failed(reason))) => return Err(Error::Failed(reason)),
                    Ok(Err(ReadError::Behind(reason))) => return Err(Error::Unavailable(reason)),
                    Ok(Err(error)) => error.to_string(),
                    Err(unreadable) => return Err(Error::Failed(unreadable.to_string())),
                },
                Err(error) => error.to_string(),
            };
            if Instant::now() + RETRY_PAUSE >= deadline {
                return Err(Error::Unavailable(format!(
                    "the leader of partition {partition} is not responding: {reason}"
                )));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

pub(crate) fn mismatch(answer: &LeaderResponse) -> Error {
    let kind = match answer {
        LeaderResponse::Hours { .. } => "hours",
        LeaderResponse::Summary { .. } | LeaderResponse::TooManyHours => "a summary",
        LeaderResponse::Apps(_) => "apps",
        LeaderResponse::Progress(_) => "progress",
        LeaderResponse::Scan(_) | LeaderResponse::Series(_) => "a scan",
    };
    Error::Failed(format!("the leader's response does not match the query: it contains {kind}"))
}
