//! Applies the [`Marking`] of each app to a page of a scan, before the page is ranked, merged or sent.
//!
//! A page in which every event has an outcome costs nothing extra. Otherwise each app's total over the periods of the scan decides, and is
//! read if the page lacks it.

use super::reader::PartitionReader;
use super::replica::ReadError;
use crate::scan::accumulator::Reduction;
use cluster_base::PartitionId;
use hourmark_model::domain::{AppId, Marking, Minute, OutcomeKind, Rollup, is_companion};
use hourmark_scan::{AppFilter, Cursor, LeftOut, SeriesPage, SeriesRollups, SeriesSelection, Spans, StoredAt};
use std::collections::BTreeMap;
use std::ops::Range;
use tokio::time::Instant;

impl PartitionReader {
    /// Returns a page of a scan, with at least what `reduction` needs of it.
    pub(crate) async fn scan(
        &self,
        partition: PartitionId,
        selection: &SeriesSelection,
        reduction: &Reduction,
        deadline: Instant,
    ) -> Result<(SeriesPage, LeftOut, StoredAt), ReadError> {
        match selection.outcome {
            None => self.scan_all_outcomes(partition, selection, reduction, deadline).await,
            Some(OutcomeKind::Error) => Box::pin(self.scan_as_sent(partition, selection, reduction, deadline)).await,
            Some(OutcomeKind::Ok) => {
                let all = SeriesSelection { outcome: None, ..selection.clone() };
                // A ranking of all events would rule out the wrong groups.
                let reduction = if matches!(reduction, Reduction::TopK(_)) { &Reduction::Apps } else { reduction };
                let mut found = Box::pin(self.scan_all_outcomes(partition, &all, reduction, deadline)).await?;
                keep_successes(&mut found.0);
                Ok(found)
            }
        }
    }

    async fn scan_all_outcomes(
        &self,
        partition: PartitionId,
        selection: &SeriesSelection,
        reduction: &Reduction,
        deadline: Instant,
    ) -> Result<(SeriesPage, LeftOut, StoredAt), ReadError> {
        let mut found = self.scan_as_sent(partition, selection, reduction, deadline).await?;
        if !rollups(&found.0.series).any(Rollup::has_unknown_outcomes) {
            return Ok(found);
        }

        let needs_applying = |app: &AppId, marking: &Marking| {
            *marking == Marking::OnlyFailures && self.may_mark(app, &selection.periods.0)
        };

        // The store merges the apps of such a page, so they must be read again if one of them may mark only its failures.
        if *reduction == Reduction::Totals && selection.apps.is_prefix && selection.merges_totals() {
            // The failures of an app may be among the events that a filter leaves out.
            if !selection.is_filtered()
                && rollups(&found.0.series).all(|rollup| rollup.count_of(OutcomeKind::Error) == 0)
            {
                return Ok(found);
            }
            // If consecutive periods show that an app marks only its failures, so does their total, which is far cheaper to read.
            if selection.periods.0.array_windows().all(|[one, next]| one.end == next.start) {
                let last = found.0.through.as_ref().map(|end| &end.app);
                let markings = Box::pin(self.markings(partition, selection, [None, last], deadline)).await?;
                if !markings.iter().any(|(app, marking)| needs_applying(app, marking)) {
                    return Ok(found);
                }
            }
            found = Box::pin(self.scan_as_sent(partition, selection, &Reduction::Apps, deadline)).await?;
        }

        let mut markings = BTreeMap::new();
        let mut undecided = Vec::new();
        for of_app in found.0.series.chunk_by(|one, next| one.app == next.app) {
            let app = &of_app[0].app;
            let has_total = !selection.is_filtered() && of_app[0].route.is_none();
            if has_total {
                markings.insert(app.clone(), Marking::of(rollups(&of_app[..1])));
            } else if rollups(of_app).any(Rollup::has_unknown_outcomes) {
                undecided.push(app.clone());
            }
        }
        if !undecided.is_empty() {
            let ends = [undecided.first(), undecided.last()];
            markings.extend(Box::pin(self.markings(partition, selection, ends, deadline)).await?);
        }
        markings.retain(|app, marking| needs_applying(app, marking));
        if markings.is_empty() {
            return Ok(found);
        }
        let sketch = self.sketch.clone();
        let apply = move || {
            for series in &mut found.0.series {
                let marking = markings.get(&series.app).copied().unwrap_or_default();
                series.rollups.iter_mut().for_each(|(_, rollup)| marking.apply(rollup, &sketch));
            }
            found
        };
        Ok(self.workers.run(None, apply).await)
    }

    /// Returns whether an app can mark only its failures in these periods.
    ///
    /// An app that counts from histograms cannot. Its points without a status may be those of another replica or route, or an SDK's
    /// overflow, and can have failures of their own.
    pub(crate) fn may_mark(&self, app: &AppId, periods: &[Range<Minute>]) -> bool {
        let settings = self.conditions.as_ref().and_then(|conditions| conditions.otlp_settings());
        let Some(settings) = settings.filter(|_| !is_companion(app.as_str())) else { return true };
        !settings.histograms_of(app.as_str()).any(|switched| periods.iter().any(|minutes| switched.overlaps(minutes)))
    }

    /// Reads the markings of at least the selected apps from `first` to `last`. By default, these are the ends of the selection.
    async fn markings(
        &self,
        partition: PartitionId,
        selection: &SeriesSelection,
        [first, last]: [Option<&AppId>; 2],
        deadline: Instant,
    ) -> Result<Vec<(AppId, Marking)>, ReadError> {
        let mut totals = SeriesSelection::new(selection.apps.clone(), joined(&selection.periods), selection.reads_max);
        totals.times = selection.times.clone();
        match first {
            // A cursor cannot stand just before an app, so the first app is read by its name.
            Some(first) => totals.apps = AppFilter { text: first.to_string(), is_prefix: false, ..totals.apps },
            None => totals.after = selection.after.clone(),
        }
        let mut markings = Vec::new();
        loop {
            let (page, ..) = self.scan_as_sent(partition, &totals, &Reduction::Apps, deadline).await?;
            markings.extend(page.series.chunks(1).map(|total| (total[0].app.clone(), Marking::of(rollups(total)))));
            let through = if totals.apps.is_prefix { page.through.map(|end| end.app) } else { first.cloned() };
            let Some(through) = through.filter(|through| last.is_none_or(|last| through < last)) else {
                return Ok(markings);
            };
            totals.apps = selection.apps.clone();
            totals.after = Some(Cursor::after_app(through));
        }
    }
}

fn rollups(series: &[SeriesRollups]) -> impl Iterator<Item = &Rollup> {
    series.iter().flat_map(|series| &series.rollups).map(|(_, rollup)| rollup)
}

/// Joins the periods that touch each other, so that hours are read instead of their minutes.
fn joined(periods: &Spans) -> Spans {
    let mut joined: Vec<Range<Minute>> = Vec::new();
    for period in &periods.0 {
        match joined.last_mut() {
            Some(last) if period.start <= last.end => last.end = period.end,
            _ => joined.push(period.clone()),
        }
    }
    Spans(joined)
}

fn keep_successes(page: &mut SeriesPage) {
    for series in &mut page.series {
        series.rollups.retain_mut(|(_, rollup)| {
            if rollup.count_of(OutcomeKind::Ok) < rollup.count() {
                *rollup = rollup.only(OutcomeKind::Ok).unwrap_or_default();
            }
            rollup.count() > 0
        });
    }
    page.series.retain(|series| !series.rollups.is_empty());
}
