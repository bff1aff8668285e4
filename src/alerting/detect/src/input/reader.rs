//! Reads from a [`RollupSource`] for one check, and counts the work.

use crate::input::history::{DAY_MINUTES, DAYS_AGO, Now, Timeline};
use crate::input::source::{Error, RollupPage, RollupPages, RollupSource, Selection, partitions_of};
use crate::records::incident::{Criterion, Finding, Group};
use crate::records::known::Known;
use crate::records::notice::Unchecked;
use crate::tuning::{EXPORT_DELAY_MINUTES, HISTORY_MINUTES};
use futures::channel::oneshot;
use futures::{StreamExt as _, TryStreamExt as _};
use hourmark_analysis::topology::Edge;
use hourmark_model::domain::{AppId, AppKind, LabelName, MS_PER_MINUTE, Minute, Rollup, SketchConfig};
use hourmark_model::format::PrometheusSource;
use hourmark_scan::{AppFilter, LabelFilter, RouteFilter, SeriesRollups, Spans};
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

/// Work is counted in rollups, so that it does not depend on the machine. Starting a scan costs about as much as reading this many rollups.
const SCAN_WORK: usize = 200;
/// An edge needs the rollups and the links of a few hours.
const EDGE_WORK: usize = 8;

/// How many results are remembered. The steps for one app repeat a quarter of their scans, and several apps are read at a time.
const REMEMBERED_MAX: usize = 64;

/// The latest scans that have returned at most one series, the oldest first.
type Remembered = VecDeque<(Selection, Vec<SeriesRollups>)>;

pub struct Reader<'a> {
    source: &'a dyn RollupSource,
    pub now: Now,
    pub known: &'a Known,
    work: Arc<AtomicUsize>,
    unchecked: Arc<Mutex<Unchecked>>,
    unconfirmed: Arc<Mutex<Vec<Finding>>>,
    remembered: Arc<Mutex<Remembered>>,
}

/// Selects an app or a companion. With a `scope`, selects only that route or label, as if it were the whole app.
pub fn select(app: &AppId, scope: Option<&Group>, periods: &[Range<u32>]) -> Selection {
    let whole = Selection::new(vec![filter_of(app)], spans(periods));
    match scope {
        None => whole,
        Some(Group::Route(route)) => Selection { routes: RouteFilter::One(route.clone()), ..whole },
        Some(Group::Label(label)) => Selection { labels: LabelFilter::One(label.clone()), ..whole },
    }
}

/// Returns the filter for one app or companion.
pub fn filter_of(app: &AppId) -> AppFilter {
    AppFilter { kind: AppKind::of(app.as_str()), ..AppFilter::named(app) }
}

/// Converts periods to spans. Only the last period may be empty, as the running minute is when it has just begun.
pub fn spans(periods: &[Range<u32>]) -> Spans {
    Spans(
        periods
            .iter()
            .filter(|period| !period.is_empty())
            .map(|period| Minute(period.start)..Minute(period.end))
            .collect(),
    )
}

impl<'a> Reader<'a> {
    pub fn new(source: &'a dyn RollupSource, now: Now, known: &'a Known) -> Reader<'a> {
        Reader {
            source,
            now,
            known,
            work: Arc::default(),
            unchecked: Arc::default(),
            unconfirmed: Arc::default(),
            remembered: Arc::default(),
        }
    }

    /// Returns a reader for another time. Both readers add to the same count of work.
    pub fn at(&self, now: Now) -> Reader<'a> {
        Reader {
            now,
            work: self.work.clone(),
            unchecked: self.unchecked.clone(),
            unconfirmed: self.unconfirmed.clone(),
            remembered: self.remembered.clone(),
            ..*self
        }
    }

    pub fn work(&self) -> usize {
        self.work.load(Ordering::Relaxed)
    }

    pub fn count_scan(&self) {
        self.work.fetch_add(SCAN_WORK, Ordering::Relaxed);
    }

    pub fn unchecked(&self) -> MutexGuard<'_, Unchecked> {
        self.unchecked.lock().expect("nothing panics while it holds the lock")
    }

    /// Returns the rises that the examinations have found to be significant, but too young to count.
    pub fn unconfirmed(&self) -> MutexGuard<'_, Vec<Finding>> {
        self.unconfirmed.lock().expect("nothing panics while it holds the lock")
    }

    pub fn partition_of(&self, app: &AppId) -> u16 {
        self.source.partition_of(app.as_str())
    }

    /// Returns the partitions that can have any of these apps.
    pub fn partitions_of(&self, apps: &[AppFilter]) -> BTreeSet<u16> {
        partitions_of(self.source, apps)
    }

    pub fn has_calls(&self) -> bool {
        self.source.has_calls()
    }

    /// Returns whether the traffic that a finding misses may only be waiting for the next export of its app's histograms, or for its source.
    pub fn awaits_export(&self, finding: &Finding) -> bool {
        if !matches!(finding.criterion, Criterion::Traffic { .. }) {
            return false;
        }
        let delay_minutes = EXPORT_DELAY_MINUTES + self.lag_ms(finding) as f64 / MS_PER_MINUTE as f64;
        // The last event of a rare app can be long before the time at which its source got stuck.
        (self.awaits_source(finding) || self.now.since(finding.start.0) < delay_minutes)
            && self.source.has_histograms(&finding.app, finding.start..Minute(self.now.end()))
    }

    /// Returns whether a finding is about traffic, of which nothing is known because the app's source lags.
    pub fn awaits_source(&self, finding: &Finding) -> bool {
        matches!(finding.criterion, Criterion::Traffic { .. }) && self.lag_ms(finding) > PrometheusSource::LAG_MS_MAX
    }

    fn lag_ms(&self, finding: &Finding) -> u64 {
        self.source.read_until(&finding.app).map_or(0, |until| self.now.0.0.saturating_sub(until.0))
    }

    /// Returns who has called whom since the earliest start of a new problem.
    pub async fn edges(&self) -> Result<Vec<Edge>, Error> {
        if !self.has_calls() {
            return Ok(Vec::new());
        }
        let hours = Minute(self.now.ago(HISTORY_MINUTES)).hour()..Minute(self.now.end()).next_hour();
        let edges = self.source.edges(hours).await?;
        self.work.fetch_add(edges.len() * EDGE_WORK, Ordering::Relaxed);
        Ok(edges)
    }

    pub fn sketch(&self) -> &SketchConfig {
        self.source.sketch()
    }

    /// Runs work that takes too long for an async thread.
    pub async fn compute<T: Send + 'static>(&self, work: impl FnOnce(&SketchConfig) -> T + Send + 'static) -> T {
        let sketch = self.sketch().clone();
        let (sender, receiver) = oneshot::channel();
        self.source.compute(Box::new(move || drop(sender.send(work(&sketch))))).await;
        receiver.await.expect("the source has run the work")
    }

    pub async fn pages(&self, partition: u16, selection: Selection) -> Result<RollupPages, Error> {
        let work = self.work.clone();
        let count = move |page: &RollupPage| {
            work.fetch_add(page.series.iter().map(|series| series.rollups.len()).sum(), Ordering::Relaxed);
        };
        Ok(self.source.scan(partition, selection).await?.inspect_ok(count).boxed())
    }

    /// Returns all series of a selection of one app. Fails with [`Error::NoMinutes`] if any of its events would be missing.
    pub async fn series(&self, selection: Selection) -> Result<Vec<SeriesRollups>, Error> {
        let earlier = self.remembered().iter().find(|(read, _)| *read == selection).map(|(_, series)| series.clone());
        if let Some(series) = earlier {
            return Ok(series);
        }

        self.count_scan();
        let pages = self.pages(self.source.partition_of(&selection.apps[0].text), selection.clone()).await?;
        let complete = |page: RollupPage| page.undivided.map_or(Ok(page.series), |hour| Err(Error::NoMinutes(hour)));
        let series: Vec<SeriesRollups> = pages.map(|page| complete(page?)).try_concat().await?;

        if series.len() <= 1 {
            let mut remembered = self.remembered();
            if remembered.len() == REMEMBERED_MAX {
                remembered.pop_front();
            }
            remembered.push_back((selection, series.clone()));
        }
        Ok(series)
    }

    fn remembered(&self) -> MutexGuard<'_, Remembered> {
        self.remembered.lock().expect("nothing panics while it holds the lock")
    }

    /// Returns the names of the labels that an app has in the hours of these minutes.
    pub async fn label_names(&self, app: &AppId, minutes: Range<u32>) -> Result<Vec<LabelName>, Error> {
        let hours = Minute::of(Minute(minutes.start).hour()).0..Minute::of(Minute(minutes.end).next_hour()).0;
        let names = self.series(Selection { labels: LabelFilter::Names, ..select(app, None, &[hours]) }).await?;
        let names = names.into_iter().filter_map(|series| LabelName::try_from(series.route?.to_string()).ok());
        // This label begins and ends when an app is switched, and explains nothing.
        Ok(names.filter(|name| name.as_str() != LabelName::FROM_BUCKETS).collect())
    }

    /// Returns the last `minutes` whole minutes and the running minute, as far as the cluster still has them.
    pub async fn today(&self, app: &AppId, scope: Option<&Group>, minutes: u32) -> Result<Timeline, Error> {
        let mut timelines = self.timelines(app, scope, self.now.last(minutes), &[0]).await?;
        timelines.pop().ok_or(Error::NoMinutes(self.now.0.hour()))
    }

    /// Returns these minutes on the earlier days that have events in them. The last `days_skipped` days do not count.
    pub async fn days(
        &self,
        app: &AppId,
        scope: Option<&Group>,
        minutes: Range<u32>,
        days_skipped: u32,
    ) -> Result<Vec<Timeline>, Error> {
        let mut days = self.timelines(app, scope, minutes, &DAYS_AGO.map(|days| days + days_skipped)).await?;
        days.retain(|day| day.active().next().is_some());
        Ok(days)
    }

    async fn timelines(
        &self,
        app: &AppId,
        scope: Option<&Group>,
        minutes: Range<u32>,
        days_ago: &[u32],
    ) -> Result<Vec<Timeline>, Error> {
        let mut kept_from = 0;
        loop {
            let mut timelines = Vec::new();
            let mut periods = Vec::new();
            for &days_ago in days_ago {
                let shift = days_ago * DAY_MINUTES;
                let kept = minutes.start.max(kept_from + shift)..minutes.end;
                if !kept.is_empty() {
                    timelines.push(Timeline {
                        days_ago,
                        start: kept.start,
                        minutes: vec![Rollup::default(); kept.len()],
                    });
                    periods.extend(kept.map(|minute| minute - shift..minute - shift + 1));
                }
            }
            match self.series(select(app, scope, &periods)).await {
                Ok(found) => {
                    let mut places: Vec<_> = timelines.iter_mut().flat_map(|timeline| &mut timeline.minutes).collect();
                    found
                        .into_iter()
                        .flat_map(|series| series.rollups)
                        .for_each(|(place, rollup)| *places[place] = rollup);
                    return Ok(timelines);
                }
                Err(Error::NoMinutes(hour)) if Minute::all_of(hour).end.0 > kept_from => {
                    kept_from = Minute::all_of(hour).end.0
                }
                Err(error) => return Err(error),
            }
        }
    }
}
