//! Makes the series of a selector out of the pages of its scan, and keeps no rollup of an app.

use super::columns::Columns;
use super::limits::{Budget, PromqlError};
use super::plan::Read;
use super::series::{APP, Series};
use crate::scan::Scan;
use crate::scan::accumulator::Reduction;
use hourmark_auth::Scope;
use hourmark_model::domain::{Rollup, SketchConfig};
use hourmark_model::format::{AppRollups, add_to};
use std::borrow::Cow;
use std::ops::Range;

/// A merge of two rollups costs about as much as looking at so many samples.
const MERGE_WORK: usize = 50;

/// Samples that gather before they are aggregated.
const FRESH_SAMPLES_MAX: usize = 16 * 1024;

/// A read that is under way.
pub struct Reading {
    read: Read,
    sketch: SketchConfig,
    /// The places of the periods of each column.
    places: Vec<Range<usize>>,
    budget: Budget,
    /// All apps merged, by period.
    totals: Vec<(usize, Rollup)>,
    /// Series as they were read.
    fresh: Vec<Series>,
    /// The aggregation of earlier ones.
    aggregated: Vec<Series>,
}

impl Reading {
    /// Begins a read for a key with this scope. Returns the scan whose pages it needs, if any.
    pub fn begin(
        read: &Read,
        columns: &Columns,
        scope: Option<&Scope>,
        sketch: &SketchConfig,
        budget: Budget,
    ) -> Result<(Reading, Option<Scan>), PromqlError> {
        let ((periods, places), apps) = (columns.periods(read)?, read.apps.narrow(scope));
        let keep = if read.is_total && apps.is_exact { Reduction::Totals } else { Reduction::Apps };
        let has_any = !(periods.0.is_empty() || read.kinds.is_empty());
        let (read, sketch, totals, fresh, aggregated) = (read.clone(), sketch.clone(), vec![], vec![], vec![]);
        let reading = Reading { read, sketch, places, budget, totals, fresh, aggregated };
        Ok((reading, has_any.then_some(Scan { apps: apps.filters, periods, keep })))
    }

    /// Takes an app of a page.
    pub fn add(&mut self, AppRollups { app, rollups }: &AppRollups) -> Result<(), PromqlError> {
        match self.read.apps.has(app.as_str()) {
            true if self.read.is_total => self.add_totals(rollups),
            true => self.add_series(app.as_str(), rollups)?,
            false => {}
        }
        Ok(())
    }

    /// Frees the caches of the regular expressions. Each thread that matches names gets a cache of its own, of up to 2 MiB.
    pub fn drop_regex_caches(&mut self) {
        self.read.apps = self.read.apps.clone();
    }

    /// Estimates the memory that the query needs if this read finds no more series.
    pub fn bytes(&self, columns: &Columns) -> usize {
        self.budget.bytes(self.fresh.len() + self.aggregated.len(), self.places.len(), columns.steps.len())
    }

    /// Takes the totals of a page.
    pub fn add_totals(&mut self, totals: &[(usize, Rollup)]) {
        totals.iter().for_each(|(place, rollup)| add_to(&mut self.totals, *place, rollup, &self.sketch));
    }

    /// The series in the order of their labels, or their aggregation; and what the query has taken with them.
    pub fn finish(mut self) -> Result<(Vec<Series>, Budget), PromqlError> {
        let totals = std::mem::take(&mut self.totals);
        self.add_series("", &totals)?;
        self.aggregate()?;
        self.fresh.sort_unstable_by(|one, other| one.labels.cmp(&other.labels));
        self.fresh.append(&mut self.aggregated);
        self.budget.hold(self.fresh.len(), self.places.len())?;
        Ok((self.fresh, self.budget))
    }

    fn add_series(&mut self, app: &str, rollups: &[(usize, Rollup)]) -> Result<(), PromqlError> {
        let (columns, kinds) = (self.places.len(), &self.read.kinds);
        let found = |place: usize| rollups.partition_point(|(other, _)| *other < place);
        let parts: Vec<_> = self.places.iter().map(|places| found(places.start)..found(places.end)).collect();
        let runs = || parts.chunk_by(|one, other| one == other);
        let further: usize = runs().map(|run| run[0].len().saturating_sub(1)).sum();
        let each = if self.read.over_time.is_some() { kinds.len() } else { MERGE_WORK };
        self.budget.work(columns * kinds.len() + further * each)?;
        let mut values = vec![Vec::new(); kinds.len()];
        values.iter_mut().for_each(|values| values.reserve_exact(columns));
        if let Some(reduce) = self.read.over_time {
            for (kind, values) in kinds.iter().zip(&mut values) {
                let figures: Vec<_> = rollups.iter().map(|(_, rollup)| kind.of(rollup, &self.sketch)).collect();
                for run in runs() {
                    values.resize(values.len() + run.len(), reduce.of(&mut figures[run[0].clone()].to_vec()));
                }
            }
        } else {
            for run in runs() {
                let merged = merged(&rollups[run[0].clone()], &self.sketch);
                for (kind, values) in kinds.iter().zip(&mut values) {
                    values.resize(values.len() + run.len(), merged.as_ref().map(|all| kind.of(all, &self.sketch)));
                }
            }
        }
        let series = kinds.iter().zip(values);
        let series = series.map(|(kind, values)| Series { labels: kind.labels.clone().with(APP, app), values });
        self.fresh.extend(series.filter(Series::has_values));
        // As many as are kept, so that aggregating those again and again at most doubles the work.
        if self.fresh.len() >= self.aggregated.len().max(FRESH_SAMPLES_MAX / columns) {
            self.aggregate()?;
        }
        self.budget.check(self.fresh.len().max(self.aggregated.len()), columns)
    }

    fn aggregate(&mut self) -> Result<(), PromqlError> {
        let Some((first, second)) = self.read.aggregation.and_then(|first| Some((first, first.of_parts()?))) else {
            return Ok(());
        };
        self.budget.work((self.fresh.len() + self.aggregated.len()) * self.places.len())?;
        self.aggregated.extend(first.of(std::mem::take(&mut self.fresh)));
        self.aggregated = second.of(std::mem::take(&mut self.aggregated));
        Ok(())
    }
}

fn merged<'a>(rollups: &'a [(usize, Rollup)], sketch: &SketchConfig) -> Option<Cow<'a, Rollup>> {
    let ((_, first), others) = rollups.split_first()?;
    let mut all = Cow::Borrowed(first);
    others.iter().for_each(|(_, other)| all.to_mut().merge_whole(other, sketch));
    Some(all)
}
