//! A cluster in memory for tests, which control its stored rows, open windows and leaders.

use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::environment::{Tasks, ThreadPool};
use cluster_base::{Offset, PartitionId};
use hourmark_auth::Workers;
use hourmark_metrics::{Metrics, Overload, Resource};
use hourmark_model::domain::{
    AppId, Event, EventTime, Expiry, HistogramPeriod, Hour, Minute, OtlpSettings, PeriodSource, QuarterHour,
    ResponseTime, Retention, Rollup, Route, SketchConfig, Window, slot_of,
};
use hourmark_model::format::{SourceId, StoredRollup};
use hourmark_query::{
    AppsPage, CallError, Conditions, HourState, LeaderReads, PartitionReader, Partitions, Progress, Query, ReadError,
    Settings, StoredReads, encode_response, merge_apps,
};
use hourmark_scan::{
    AppHours, AppSelection, Collector, Cursor, HourSelection, LinkPage, LinkSelection, OpenExemplars, OpenSelection,
    OpenSeries, OpenTable, OpenWindows, QuarantinedHours, RouteFilter, SeriesPage, SeriesSelection, StoredApps,
    StoredAt, StoredHours, StoredSeries, StoredSummary,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// How leaders handle requests.
#[derive(Debug, Clone, PartialEq)]
pub enum Leaders {
    /// They respond.
    Respond,
    /// They respond after this time.
    RespondAfter(Duration),
    /// There is no leader.
    Missing,
    /// Only this partition has no leader.
    MissingFor(PartitionId),
    /// This many requests reach a node that is not the leader. After that, leaders respond.
    Moved(u32),
    /// They respond with these bytes.
    Send(Bytes),
}

type Rows<T> = BTreeMap<(AppId, Hour), T>;

struct State {
    stored: Rows<StoredRollup>,
    /// The deltas of the checkpoint in flight, if there is one.
    in_flight: Option<Rows<Rollup>>,
    open: Rows<Rollup>,
    /// The events of [`Fake::record_event`] by route and minute. They are stored immediately.
    cells: Rows<BTreeMap<(Option<Route>, Minute), Rollup>>,
    /// Whether a checkpoint is applied between the next read of open windows and that of stored rows.
    checkpoint_between: bool,
    watermark_ms: u64,
    /// The watermark that the leader's aggregator knows.
    open_watermark_ms: u64,
    leaders: Leaders,
    has_replica: bool,
    /// Bytes of the responses so far.
    response_bytes: Vec<usize>,
}

/// The cluster. Clones share its state.
#[derive(Clone)]
pub struct Fake {
    state: Arc<Mutex<State>>,
    consumed: Arc<watch::Sender<Option<Offset>>>,
    partitions: u16,
    /// The maximum number of stored rows that one read returns, even if the caller requests more.
    pub stored_rows_max: usize,
    /// The time that the clock reports. It does not advance.
    pub now: EventTime,
    /// The window length that the cluster is set to.
    pub window: Window,
    /// The first hour that has minutes; `None`, the default, if the cluster keeps none.
    pub minutes_from: Option<Hour>,
    /// The retention that the cluster is set to. It removes nothing.
    pub retention: Retention,
    /// The apps that have a link in an hour. Its hash is the number of that hour.
    pub links: BTreeSet<(Hour, AppId)>,
    /// The apps that a source reads, each with the time before which it has read their requests.
    pub sources: Vec<(AppId, EventTime)>,
    /// The history that each of these sources has not imported yet.
    pub unread_history: std::ops::Range<Minute>,
    /// What every partition has in its quarantine.
    pub quarantined: Option<Arc<QuarantinedHours>>,
    /// Runs long computations. Replace it to observe or delay them.
    pub tasks: Tasks,
    /// The metrics that queries update.
    pub metrics: Metrics,
    /// The settings of each [`Query`] that is created afterwards.
    pub settings: Settings,
}

/// How long an hour stays open after its end in this cluster.
pub const LATENESS: Duration = Duration::from_secs(600);

/// Returns the app id `name`. Panics if the name is invalid.
pub fn app(name: &str) -> AppId {
    AppId::new(name).expect("tests use valid app ids")
}

impl Fake {
    /// Creates a cluster without events, in which every partition has a leader and a local replica.
    pub fn new(partitions: u16) -> Fake {
        let state = State {
            stored: BTreeMap::new(),
            in_flight: None,
            open: BTreeMap::new(),
            cells: BTreeMap::new(),
            checkpoint_between: false,
            watermark_ms: 0,
            open_watermark_ms: 0,
            leaders: Leaders::Respond,
            has_replica: true,
            response_bytes: Vec::new(),
        };
        Fake {
            state: Arc::new(Mutex::new(state)),
            consumed: Arc::new(watch::channel(None).0),
            partitions,
            stored_rows_max: usize::MAX,
            now: EventTime(0),
            window: Window::Hour,
            minutes_from: None,
            retention: Retention::default(),
            links: BTreeSet::new(),
            sources: Vec::new(),
            unread_history: std::ops::Range::default(),
            quarantined: None,
            tasks: Tasks::new(Arc::new(ThreadPool::default())),
            metrics: Metrics::new(),
            settings: Settings { lateness: LATENESS, ..Settings::default() },
        }
    }

    /// Creates a [`Query`] that reads this cluster, with empty caches.
    pub fn query(&self) -> Query {
        let settings = self.settings.clone();
        let (tasks, metrics) = (self.tasks.clone(), &self.metrics);
        Query::new(Arc::new(self.clone()), Arc::new(self.clone()), Arc::new(self.clone()), &tasks, settings, metrics)
            .with_sources(Arc::new(self.clone()))
    }

    /// Returns the leaders' side of reads, for tests that bypass the messages between nodes.
    pub fn leader(&self) -> PartitionReader {
        let tasks = Tasks::new(Arc::new(ThreadPool::default()));
        let workers = Workers::new(&tasks, Resource::QueryCpu, &Overload::default());
        let sketch = self.settings.sketch.clone();
        PartitionReader::new(Arc::new(self.clone()), Some(Arc::new(self.clone())), sketch, LATENESS, Arc::new(workers))
    }

    /// Records an event in the open windows.
    pub fn record(&self, name: &str, hour: u32, ns: u64) {
        let is_late = HourState::of(Hour(hour), 0, self.state().watermark_ms, LATENESS) != HourState::Open;
        let mut state = self.state();
        let rollup = state.open.entry((app(name), Hour(hour))).or_default();
        rollup.record(ResponseTime(ns), is_late, &self.settings.sketch);
    }

    /// Records an event with its quarter in the open windows.
    pub fn record_in(&self, name: &str, quarter: QuarterHour, ns: u64) {
        let mut state = self.state();
        let rollup = state.open.entry((app(name), quarter.hour())).or_default();
        rollup.record_in(Some(quarter.place()), [ResponseTime(ns)].into_iter(), 0, &self.settings.sketch);
    }

    /// Stores an event with all its fields, in its hour, its route and its minute.
    pub fn record_event(&self, event: &Event<'_>) {
        let key = (AppId::stored(event.app_id).expect("tests use valid app ids"), event.time.hour());
        let (sketch, details) = (&self.settings.sketch, event.details);
        let mut rollup = Rollup::weighted(event.response_time, details.weight, details.outcome, false, sketch);
        let mut route = String::new();
        Route::write_name(details.method, details.route, &mut route);
        let mut state = self.state();
        let cells = state.cells.entry(key.clone()).or_default();
        cells.entry((Route::new(&route), Minute::at(event.time))).or_default().merge(&rollup, sketch);
        rollup.set_has_minutes(true);
        let row = state.stored.entry(key).or_default();
        row.rollup.merge(&rollup, sketch);
        row.revision += 1;
    }

    /// Begins a checkpoint of the open windows.
    pub fn begin_checkpoint(&self) {
        let mut state = self.state();
        let open = std::mem::take(&mut state.open);
        assert!(state.in_flight.replace(open).is_none(), "one checkpoint at a time");
    }

    /// Applies the checkpoint in flight, or if there is none, one of the open windows.
    pub fn checkpoint(&self) {
        self.state().checkpoint(&self.settings.sketch);
        self.consumed.send_modify(|consumed| *consumed = Some(after(*consumed)));
    }

    /// Stores the same rollup in `count` hours.
    pub fn store(&self, name: &str, hour: u32, count: u32, rollup: &Rollup) {
        let row = StoredRollup { revision: 1, rollup: rollup.clone() };
        self.state().stored.extend((0..count).map(|step| ((app(name), Hour(hour + step)), row.clone())));
    }

    /// Sets the watermark of both the stored rows and the leader's aggregator.
    pub fn set_watermark(&self, watermark_ms: u64) {
        self.store_watermark(watermark_ms);
        self.state().open_watermark_ms = watermark_ms;
    }

    /// Sets the watermark of the stored rows, which the leader's aggregator does not know yet.
    pub fn store_watermark(&self, watermark_ms: u64) {
        self.state().watermark_ms = watermark_ms;
    }

    /// Sets how leaders react to further requests.
    pub fn set_leaders(&self, leaders: Leaders) {
        self.state().leaders = leaders;
    }

    /// Makes all further reads of stored rows fail with [`ReadError::NoReplica`].
    pub fn lose_replica(&self) {
        self.state().has_replica = false;
    }

    /// Applies a checkpoint between the next read of open windows and that of stored rows.
    pub fn checkpoint_between(&self) {
        self.state().checkpoint_between = true;
    }

    /// How many bytes the newest response of a leader has.
    pub fn response_bytes(&self) -> usize {
        *self.state().response_bytes.last().expect("a leader has responded")
    }

    /// Returns how many requests the leaders have served.
    pub fn response_count(&self) -> usize {
        self.state().response_bytes.len()
    }

    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().expect("no test panics while it holds the lock")
    }

    fn is_of(&self, partition: PartitionId, app: &AppId) -> bool {
        self.of_slot(slot_of(app.as_str())) == partition
    }

    fn at(&self, watermark_ms: u64) -> StoredAt {
        StoredAt { consumed: *self.consumed.borrow(), watermark_ms, age: Duration::from_millis(250), revision_floor: 0 }
    }

    /// A page of at most `apps_max` apps.
    fn scan_of<'a>(
        &self,
        rows: impl Iterator<Item = (&'a (AppId, Hour), &'a Rollup)>,
        cells: &Rows<BTreeMap<(Option<Route>, Minute), Rollup>>,
        partition: PartitionId,
        selection: &SeriesSelection,
        apps_max: usize,
    ) -> SeriesPage {
        let is_selected = |(app, hour): &(AppId, Hour)| {
            let is_done = selection.after.as_ref().is_some_and(|after| after.route.is_none() && *app <= after.app);
            self.is_of(partition, app) && selection.apps.has(app.as_str()) && selection.has_hour(*hour) && !is_done
        };
        let rows: Vec<_> = rows.filter(|(key, _)| is_selected(key)).collect();
        let apps: Vec<_> = rows.chunk_by(|one, next| one.0.0 == next.0.0).collect();
        let mut collector = Collector::new(selection, &self.settings.sketch);
        for rows in apps.iter().take(apps_max) {
            let app = &rows[0].0.0;
            let of_hour = |hour: Hour| cells.get(&(app.clone(), hour)).into_iter().flatten();
            let routes: BTreeSet<_> = rows.iter().flat_map(|row| of_hour(row.0.1)).flat_map(|cell| &cell.0.0).collect();
            if selection.routes != RouteFilter::Merged && routes.contains(&Route::other()) {
                collector.note_overflow();
            }
            let series: Vec<Option<&Route>> = match &selection.routes {
                RouteFilter::Merged => vec![None],
                RouteFilter::One(route) => vec![Some(route)],
                RouteFilter::Each => [None].into_iter().chain(routes.into_iter().map(Some)).collect(),
                RouteFilter::Any => routes.into_iter().map(Some).collect(),
            };
            for (route, ((_, hour), whole)) in series.iter().flat_map(|route| rows.iter().map(move |row| (*route, row)))
            {
                let name = route.filter(|_| selection.routes == RouteFilter::Each);
                if selection.after.as_ref().is_some_and(|after| after.has_passed(app, name)) {
                    continue;
                }
                let own = || of_hour(*hour).filter(|((own, _), _)| route.is_none() || own.as_ref() == route);
                let mut of_route = Rollup::default();
                own().for_each(|(_, rollup)| of_route.merge(rollup, &self.settings.sketch));
                of_route.set_has_minutes(true);
                let rollup = if route.is_some() { &of_route } else { *whole };
                let minutes_from = self.minutes_from.unwrap_or(Hour(u32::MAX));
                if rollup.count() > 0 && collector.add_hour(app, name, *hour, rollup, minutes_from).is_some() {
                    own().for_each(|((_, minute), rollup)| collector.add_minute(app, name, *minute, rollup));
                }
            }
        }
        collector.finish((apps.len() > apps_max).then(|| Cursor::after_app(apps[apps_max - 1][0].0.0.clone())))
    }

    /// The tables of open windows, each with its base.
    fn tables<'a>(&self, state: &'a State) -> impl Iterator<Item = (Option<Offset>, &'a Rows<Rollup>)> + use<'a> {
        let base = *self.consumed.borrow();
        let filling = (if state.in_flight.is_some() { Some(after(base)) } else { base }, &state.open);
        state.in_flight.iter().map(move |rows| (base, rows)).chain([filling])
    }

    fn apps_of<T>(&self, rows: &Rows<T>, partition: PartitionId, selection: &AppSelection) -> AppsPage {
        let is_selected = |app: &AppId| {
            self.is_of(partition, app)
                && app.as_str().starts_with(&selection.prefix)
                && selection.after.as_ref().is_none_or(|after| app.as_str() > after.as_str())
        };
        let apps = rows.keys().filter(|(app, _)| is_selected(app));
        let apps = apps.map(|(app, hour)| AppHours { app: app.clone(), first: *hour, last: *hour });
        merge_apps(apps, selection.apps_max)
    }
}

fn after(consumed: Option<Offset>) -> Offset {
    consumed.map_or(Offset(0), Offset::next)
}

impl State {
    fn checkpoint(&mut self, sketch: &SketchConfig) {
        let deltas = self.in_flight.take().unwrap_or_else(|| std::mem::take(&mut self.open));
        for (key, delta) in deltas {
            let row = self.stored.entry(key).or_default();
            row.rollup.merge(&delta, sketch);
            row.revision += 1;
        }
    }
}

#[async_trait]
impl hourmark_query::Sources for Fake {
    async fn learn(&self) {}

    fn read_until(&self, source: SourceId) -> Option<EventTime> {
        Some(self.sources.get(source.0 as usize)?.1)
    }

    fn is_importing(&self, _: SourceId) -> bool {
        !self.unread_history.is_empty()
    }

    async fn unread_histories(&self) -> BTreeMap<SourceId, std::ops::Range<Minute>> {
        let importing = (0..).zip(&self.sources).filter(|_| !self.unread_history.is_empty());
        importing.map(|(id, _)| (SourceId(id), self.unread_history.clone())).collect()
    }
}

#[async_trait]
impl StoredReads for Fake {
    async fn lossy_apps(
        &self,
        _: PartitionId,
        apps: &hourmark_scan::AppFilter,
        _: &[std::ops::Range<Hour>],
        limit: usize,
    ) -> Result<Vec<AppId>, ReadError> {
        let state = self.state();
        let losses = apps.clone().losses();
        let names = state.stored.keys().chain(state.open.keys()).chain(state.cells.keys()).map(|(app, _)| app);
        let lossy = BTreeSet::from_iter(names.filter(|app| losses.has(app.as_str())).map(AppId::owner));
        Ok(lossy.into_iter().take(limit).collect())
    }

    async fn quarantined(&self, _: PartitionId) -> Result<Option<Arc<QuarantinedHours>>, ReadError> {
        Ok(self.quarantined.clone())
    }

    async fn hours(&self, partition: PartitionId, selection: &HourSelection) -> Result<StoredHours, ReadError> {
        let HourSelection { app, hours, hours_max } = selection;
        if !self.state().has_replica {
            return Err(ReadError::NoReplica);
        }
        assert!(self.is_of(partition, app), "{app} is not of partition {partition}");
        if std::mem::take(&mut self.state().checkpoint_between) {
            self.checkpoint();
        }
        let state = self.state();
        let mut rows = state.stored.range((app.clone(), hours.start)..(app.clone(), hours.end));
        let page = rows
            .by_ref()
            .take(self.stored_rows_max.min(*hours_max))
            .map(|((_, hour), row)| (*hour, Arc::new(row.clone())))
            .collect();
        let has_more = rows.next().is_some();
        let is_known = state.stored.keys().any(|(other, _)| other == app);
        Ok(StoredHours { at: self.at(state.watermark_ms), rows: page, has_more, is_known })
    }

    async fn summary(&self, partition: PartitionId, selection: &HourSelection) -> Result<StoredSummary, ReadError> {
        let StoredHours { at, rows, has_more, is_known } = self.hours(partition, selection).await?;
        let mut rollup = Rollup::default();
        rows.iter().for_each(|(_, row)| rollup.merge_whole(&row.rollup, &self.settings.sketch));
        let hours = rows.into_iter().map(|(hour, _)| hour).collect();
        Ok(StoredSummary { at, hours, rollup, has_more, is_known })
    }

    async fn apps(&self, partition: PartitionId, selection: &AppSelection) -> Result<StoredApps, ReadError> {
        let state = self.state();
        if !state.has_replica {
            return Err(ReadError::NoReplica);
        }
        let AppsPage { apps, has_more } = self.apps_of(&state.stored, partition, selection);
        Ok(StoredApps { at: self.at(state.watermark_ms), apps, has_more })
    }

    async fn scan(&self, partition: PartitionId, selection: &SeriesSelection) -> Result<StoredSeries, ReadError> {
        if std::mem::take(&mut self.state().checkpoint_between) {
            self.checkpoint();
        }
        let state = self.state();
        let rows = state.stored.iter().map(|(key, row)| (key, &row.rollup));
        let page = self.scan_of(rows, &state.cells, partition, selection, self.stored_rows_max);
        state.has_replica.then(|| StoredSeries { at: self.at(state.watermark_ms), page }).ok_or(ReadError::NoReplica)
    }

    async fn links(
        &self,
        partition: PartitionId,
        selection: LinkSelection,
        first: Hour,
        _: OpenExemplars,
    ) -> Result<Vec<LinkPage>, ReadError> {
        let own = || self.links.iter().filter(|(_, app)| self.is_of(partition, app));
        let page = |hour: Hour| {
            let found = own().filter(|(other, app)| *other == hour && selection.apps.has(app.as_str()));
            let series = found.map(|(_, app)| (app.clone(), None, vec![hour.0.into()])).collect();
            LinkPage { series, through: None, earlier: own().map(|link| link.0).filter(|other| *other < hour).max() }
        };
        let next = |last: &LinkPage| last.earlier.filter(|earlier| *earlier >= first).map(page);
        Ok(std::iter::successors(Some(page(selection.hour)), next).take(self.stored_rows_max).collect())
    }

    async fn wait_consumed(&self, _: PartitionId, offset: Offset, deadline: Instant) -> Result<bool, ReadError> {
        if !self.state().has_replica {
            return Err(ReadError::NoReplica);
        }
        let mut consumed = self.consumed.subscribe();
        let reached = consumed.wait_for(|consumed| *consumed >= Some(offset));
        Ok(tokio::time::timeout_at(deadline, reached).await.is_ok())
    }

    fn progress(&self, _: PartitionId) -> Option<Progress> {
        let lag_events = self.state().open.values().map(Rollup::count).sum();
        self.state().has_replica.then(|| Progress { consumed: *self.consumed.borrow(), lag_events })
    }
}

#[async_trait]
impl LeaderReads for Fake {
    async fn open_windows(
        &self,
        partition: PartitionId,
        selection: OpenSelection,
        _: Instant,
    ) -> Result<OpenWindows, ReadError> {
        let state = self.state();
        let tables = self.tables(&state).map(|(base, rows)| match &selection {
            OpenSelection::Hours(app, hours) => {
                let deltas = rows.range((app.clone(), hours.start)..(app.clone(), hours.end));
                let deltas = deltas.map(|((_, hour), delta)| (*hour, delta.clone())).collect();
                let is_known = rows.keys().any(|(other, _)| other == app);
                OpenTable { base, is_known, deltas, ..OpenTable::default() }
            }
            OpenSelection::Apps(selection) => {
                OpenTable { base, apps: self.apps_of(rows, partition, selection).apps, ..OpenTable::default() }
            }
        });
        Ok(OpenWindows { tables: tables.collect(), watermark_ms: state.open_watermark_ms })
    }

    async fn open_series(
        &self,
        partition: PartitionId,
        selection: SeriesSelection,
        _: Instant,
    ) -> Result<Vec<OpenSeries>, ReadError> {
        let (state, apps_max) = (self.state(), self.stored_rows_max.saturating_add(1));
        let page = |rows: &Rows<Rollup>| self.scan_of(rows.iter(), &BTreeMap::new(), partition, &selection, apps_max);
        Ok(self.tables(&state).map(|(base, rows)| OpenSeries { base, page: page(rows) }).collect())
    }
}

impl Conditions for Fake {
    fn now(&self) -> EventTime {
        self.now
    }

    fn window(&self) -> Window {
        self.window
    }

    fn expiry(&self) -> Arc<Expiry> {
        Arc::new(Expiry { revision: 1, retention: self.retention.clone(), now: self.now.hour() })
    }

    fn minutes_from(&self) -> Option<Hour> {
        self.minutes_from
    }

    fn otlp_settings(&self) -> Option<Arc<OtlpSettings>> {
        let period = |((app, _), id): (&(AppId, EventTime), u64)| HistogramPeriod {
            source: Some(PeriodSource::new(SourceId(id), "prometheus", Minute(0), [])),
            ..HistogramPeriod::new(app.as_str(), Minute(0))
        };
        let histograms = self.sources.iter().zip(0..).map(period).collect();
        Some(Arc::new(OtlpSettings { histograms, ..OtlpSettings::default() }))
    }
}

#[async_trait]
impl Partitions for Fake {
    fn all(&self) -> Vec<PartitionId> {
        (0..self.partitions).map(PartitionId).collect()
    }

    fn of_slot(&self, slot: u16) -> PartitionId {
        PartitionId(slot % self.partitions)
    }

    async fn ask_leader(&self, partition: PartitionId, request: Bytes, deadline: Instant) -> Result<Bytes, CallError> {
        let leaders = match self.state().leaders.clone() {
            Leaders::MissingFor(other) if other != partition => Leaders::Respond,
            leaders => leaders,
        };
        // Other queries may arrive in the meantime.
        match leaders {
            Leaders::RespondAfter(time) => tokio::time::sleep(time).await,
            _ => tokio::task::yield_now().await,
        }
        match leaders {
            Leaders::Respond | Leaders::RespondAfter(_) => {
                let response = self.leader().serve(partition, &request).await;
                self.state().response_bytes.push(response.len());
                Ok(response)
            }
            Leaders::Missing | Leaders::MissingFor(_) => {
                tokio::time::sleep_until(deadline).await;
                Err(CallError("no leader".to_owned()))
            }
            Leaders::Moved(times) => {
                self.set_leaders(if times <= 1 { Leaders::Respond } else { Leaders::Moved(times - 1) });
                Ok(encode_response(&Err(ReadError::NotLeader)))
            }
            Leaders::Send(bytes) => Ok(bytes),
        }
    }
}
