//! Marks the rollups whose events may have been generated from histograms, so that their statistics say so and have wider bounds.
//!
//! The node that has received a query marks each rollup as it arrives, by its app and its time. Merging keeps the mark.

use crate::execute::Query;
use crate::read::partitions::Sources;
use crate::read::reader::HoursPage;
use crate::scan::Scan;
use crate::scan::accumulator::Accumulator;
use hourmark_model::domain::{
    AppId, AppKind, BucketBounds, EventTime, HistogramPeriod, Minute, OtlpSettings, Rollup, is_companion,
};
use hourmark_scan::{AppFilter, SeriesSelection};
use std::ops::Range;
use std::sync::Arc;

impl Query {
    /// Returns a handle that does not take a lagging source for silent apps.
    #[must_use]
    pub fn with_sources(mut self, sources: Arc<dyn Sources>) -> Query {
        self.sources = Some(sources);
        self
    }

    /// Returns the time before which all requests of an app have arrived, if sources read them. An import leaves a gap before the new
    /// scrapes, so no time is known during one.
    pub fn app_read_until(&self, app: &AppId) -> Option<EventTime> {
        let (settings, sources) = (self.histogram_settings()?, self.sources.as_ref()?);
        let own = settings.sources_of(app.as_str(), Minute::at(self.conditions().now()));
        let until = |source| if sources.is_importing(source) { Some(EventTime(0)) } else { sources.read_until(source) };
        own.filter_map(until).min()
    }

    /// Returns [`Query::app_read_until`] of each app whose source has reported how far it is.
    pub async fn apps_read_until(&self) -> Vec<(String, EventTime)> {
        let (Some(settings), Some(sources)) = (self.histogram_settings(), &self.sources) else {
            return Vec::new();
        };
        sources.learn().await;
        let now = Minute::at(self.conditions().now());
        let of_period = |period: &HistogramPeriod| {
            let until = sources.read_until(period.source.as_ref()?.id).filter(|until| until.0 > 0)?;
            Some((period.apps.clone(), until.max(period.from.start())))
        };
        let current = settings.histograms.iter().filter(|period| period.minutes().contains(&now));
        // Of the sources of an app, the slowest one decides.
        let mut all = Vec::from_iter(current.filter_map(of_period));
        all.sort();
        all.dedup_by(|(later, _), (app, _)| later == app);
        all
    }

    /// Returns whether the result of a scan may include events from histograms.
    pub fn may_have_buckets(&self, scan: &Scan) -> bool {
        let Some(settings) = self.histogram_settings() else { return false };
        let mut periods = scan.apps.iter().flat_map(|apps| periods_of(&settings, apps));
        periods.any(|period| scan.periods.0.iter().any(|minutes| period.overlaps(minutes)))
    }

    /// Returns whether an app is counted from histograms in any of these minutes.
    pub fn has_histograms(&self, app: &AppId, minutes: &Range<Minute>) -> bool {
        let has_period = |settings: Arc<OtlpSettings>| {
            periods_of(&settings, &AppFilter::named(app)).any(|period| period.overlaps(minutes))
        };
        !is_companion(app.as_str()) && self.histogram_settings().is_some_and(has_period)
    }

    /// Marks a page of a scan.
    pub(crate) fn mark_page(&self, page: &mut Accumulator, selection: &SeriesSelection) {
        let Some(settings) = self.histogram_settings() else { return };
        let selected: Vec<_> = periods_of(&settings, &selection.apps).collect();
        let mark_all = |rollups: &mut [(usize, Rollup)], periods: &[&HistogramPeriod]| {
            for (place, rollup) in rollups {
                self.mark(rollup, periods.iter().copied(), &selection.periods.0[*place]);
                // The store has selected the outcome before the rollup had a mark.
                if let Some(kind) =
                    selection.outcome.filter(|_| rollup.buckets().is_some_and(BucketBounds::mixes_outcomes))
                {
                    *rollup = rollup.only(kind).unwrap_or_default();
                }
            }
        };
        mark_all(&mut page.totals, &selected);
        for series in &mut page.series {
            let own: Vec<_> = selected.iter().copied().filter(|period| period.has_app(series.app.as_str())).collect();
            mark_all(&mut series.rollups, &own);
        }
    }

    /// Marks the hours of an app.
    pub(crate) fn mark_hours(&self, page: &mut HoursPage, app: &AppId) {
        let Some(settings) = self.histogram_settings() else { return };
        let periods: Vec<_> = settings.histograms_of(app.as_str()).collect();
        for row in &mut page.rows {
            let minutes = Minute::all_of(row.hour);
            // The cache shares the row, so marking it makes a copy.
            if periods.iter().any(|period| period.overlaps(&minutes)) {
                self.mark(&mut Arc::make_mut(&mut row.stored).rollup, periods.iter().copied(), &minutes);
            }
        }
    }

    /// Marks the rollup of an app in some minutes.
    pub(crate) fn mark_summary(&self, rollup: &mut Rollup, app: &AppId, minutes: &Range<Minute>) {
        if let Some(settings) = self.histogram_settings() {
            self.mark(rollup, settings.histograms_of(app.as_str()), minutes);
        }
    }

    fn mark<'a>(
        &self,
        rollup: &mut Rollup,
        periods: impl Iterator<Item = &'a HistogramPeriod>,
        minutes: &Range<Minute>,
    ) {
        if let Some(bounds) = HistogramPeriod::bounds_in(periods, minutes).filter(|_| rollup.count() > 0) {
            rollup.mark_buckets(&Arc::new(bounds));
            self.note_buckets();
        }
    }

    pub(crate) fn histogram_settings(&self) -> Option<Arc<OtlpSettings>> {
        self.conditions().otlp_settings().filter(|settings| !settings.histograms.is_empty())
    }
}

/// Returns the periods that may apply to the apps of a filter. Companions have no histograms.
pub(crate) fn periods_of<'a>(
    settings: &'a OtlpSettings,
    apps: &AppFilter,
) -> impl Iterator<Item = &'a HistogramPeriod> {
    settings.histograms.iter().filter(move |period| match period.apps.strip_suffix('*') {
        _ if apps.kind != AppKind::Requests => false,
        None => apps.has(&period.apps),
        Some(_) if apps.is_prefix => period.has_app_with(&apps.text),
        Some(_) => period.has_app(&apps.text),
    })
}
