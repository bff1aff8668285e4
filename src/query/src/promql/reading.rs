//! Makes the series of a selector out of the pages of its scan, and keeps no rollup of an app.

use super::catalog::Kind;
use super::columns::Columns;
use super::limits::{Budget, PromqlError};
use super::plan::Read;
use super::requests::{Counter, Requests};
use super::series::{APP, Labels, ROUTE, Series};
use crate::scan::Scan;
use crate::scan::accumulator::Reduction;
use hourmark_auth::Scope;
use hourmark_model::domain::{Rollup, SketchConfig};
use hourmark_scan::{SeriesRollups, add_to};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

/// A merge of two rollups costs about as much as looking at so many samples.
const MERGE_WORK: usize = 50;

/// Samples that gather before they are aggregated.
const FRESH_SAMPLES_MAX: usize = 16 * 1024;

/// A read that is in flight.
pub struct Reading {
    read: Read,
    sketch: SketchConfig,
    /// The places of the periods of each column.
    places: Vec<Range<usize>>,
    budget: Budget,
    /// For a rate, the seconds that each column covers.
    seconds: Vec<f64>,
    /// The rollups of each group of apps or routes, by period.
    groups: BTreeMap<Labels, Vec<(usize, Rollup)>>,
    /// The memory of those rollups.
    group_bytes: usize,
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
        let is_total = read.merge_by.is_some_and(|by| !by.has(APP)) && !reads_each_route(read);
        let reduction = if is_total && apps.is_exact { Reduction::Totals } else { Reduction::Apps };
        let scan = match &read.requests {
            _ if periods.0.is_empty() || read.kinds.is_empty() => None,
            Some(requests) => requests.scan(apps.filters, periods, reduction),
            None => Some(Scan::new(apps.filters, periods, reduction)),
        };
        let reading = Reading {
            read: read.clone(),
            sketch: sketch.clone(),
            places,
            budget,
            seconds: if read.is_rate { columns.seconds(read) } else { Vec::new() },
            groups: BTreeMap::new(),
            group_bytes: 0,
            fresh: Vec::new(),
            aggregated: Vec::new(),
        };
        Ok((reading, scan))
    }

    /// Takes an app or route of a page.
    pub fn add(&mut self, found: &SeriesRollups) -> Result<(), PromqlError> {
        let labels = match &self.read.requests {
            _ if !self.read.apps.has(found.app.as_str()) => None,
            Some(requests) => requests.labels(found),
            None => Some(Labels::default().with(APP, found.app.as_str())),
        };
        let Some(labels) = labels else { return Ok(()) };
        match self.read.merge_by {
            None => self.add_series(&labels, &found.rollups),
            // No other app or route is in this group.
            Some(by) if by.has(APP) && (by.has(ROUTE) || !reads_each_route(&self.read)) => {
                self.add_series(&labels.only(by), &found.rollups)
            }
            Some(by) => {
                self.merge(labels.only(by), &found.rollups);
                self.budget.check(self.groups.len(), self.places.len())
            }
        }
    }

    /// Frees the caches of the regular expressions. Each thread that matches names gets a cache of its own, of up to 2 MiB.
    pub fn drop_regex_caches(&mut self) {
        self.read = self.read.clone();
    }

    /// Estimates the memory that the query needs if this read finds no more series.
    pub fn bytes(&self, columns: &Columns) -> usize {
        let series = self.fresh.len() + self.aggregated.len() + self.groups.len();
        self.group_bytes + self.budget.bytes(series, self.places.len(), columns.steps.len())
    }

    /// Takes the totals of a page.
    pub fn add_totals(&mut self, totals: &[(usize, Rollup)]) {
        if let Some(by) = self.read.merge_by.filter(|_| !totals.is_empty()) {
            let labels = self.read.requests.as_ref().map(|requests| requests.fixed().only(by));
            self.merge(labels.unwrap_or_default(), totals);
        }
    }

    /// The series in the order of their labels, or their aggregation; and what the query has taken with them.
    pub fn finish(mut self) -> Result<(Vec<Series>, Budget), PromqlError> {
        for (labels, rollups) in std::mem::take(&mut self.groups) {
            self.add_series(&labels, &rollups)?;
        }
        self.aggregate()?;
        self.fresh.sort_unstable_by(|one, other| one.labels.cmp(&other.labels));
        self.fresh.append(&mut self.aggregated);
        self.budget.hold(self.fresh.len(), self.places.len())?;
        Ok((self.fresh, self.budget))
    }

    fn merge(&mut self, labels: Labels, rollups: &[(usize, Rollup)]) {
        let group = self.groups.entry(labels).or_default();
        for (place, rollup) in rollups {
            let before = period_bytes(group, *place);
            add_to(group, *place, rollup, &self.sketch);
            self.group_bytes = self.group_bytes + period_bytes(group, *place) - before;
        }
    }

    fn add_series(&mut self, labels: &Labels, rollups: &[(usize, Rollup)]) -> Result<(), PromqlError> {
        let columns = self.places.len();
        let found = |place: usize| rollups.partition_point(|(other, _)| *other < place);
        let parts: Vec<_> = self.places.iter().map(|places| found(places.start)..found(places.end)).collect();
        let counter = self.read.requests.as_ref().filter(|requests| requests.metric.is_counter());
        let mut series = match counter.map(|requests| requests.counters(rollups)) {
            Some(counters) => self.increases(labels, &counters, &parts)?,
            None => self.statistics(labels, rollups, &parts)?,
        };
        if self.read.kinds.iter().all(Kind::adds_up) {
            for (value, seconds) in series.iter_mut().flat_map(|one| one.values.iter_mut().zip(&self.seconds)) {
                *value = value.map(|value| value / seconds);
            }
        }
        self.fresh.extend(series.into_iter().filter(Series::has_values));
        // As many as are kept, so that aggregating those again and again at most doubles the work.
        if self.fresh.len() >= self.aggregated.len().max(FRESH_SAMPLES_MAX / columns) {
            self.aggregate()?;
        }
        self.budget.check(self.fresh.len().max(self.aggregated.len()), columns)
    }

    /// Returns the series of a counter. `parts`: the indexes of each column's rollups. Overlapping ranges cost nothing extra.
    fn increases(
        &mut self,
        labels: &Labels,
        counters: &[(Labels, Counter)],
        parts: &[Range<usize>],
    ) -> Result<Vec<Series>, PromqlError> {
        // An app can have thousands of statuses, so the limit applies before their samples are allocated.
        self.budget.check(counters.len(), parts.len())?;
        self.budget.work(counters.len() * parts.len())?;
        let series = counters.iter().map(|(class, counter)| Series {
            labels: labels.joined(class),
            values: parts.iter().map(|part| counter.increase(part).map(|count| count as f64)).collect(),
        });
        Ok(series.collect())
    }

    /// Returns a series for each kind. `parts`: the indexes of each column's rollups.
    fn statistics(
        &mut self,
        labels: &Labels,
        rollups: &[(usize, Rollup)],
        parts: &[Range<usize>],
    ) -> Result<Vec<Series>, PromqlError> {
        let (columns, kinds) = (parts.len(), &self.read.kinds);
        let runs = || parts.chunk_by(|one, other| one == other);
        let further: usize = runs().map(|run| run[0].len().saturating_sub(1)).sum();
        let each = if self.read.over_time.is_some() { kinds.len() } else { MERGE_WORK };
        self.budget.work(columns * kinds.len() + further * each)?;
        let mut values = vec![Vec::new(); kinds.len()];
        values.iter_mut().for_each(|values| values.reserve_exact(columns));
        if let Some(reduce) = self.read.over_time {
            for (kind, values) in kinds.iter().zip(&mut values) {
                let statistics: Vec<_> = rollups.iter().map(|(_, rollup)| kind.of(rollup, &self.sketch)).collect();
                for run in runs() {
                    values.resize(values.len() + run.len(), reduce.of(&mut statistics[run[0].clone()].to_vec()));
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
        Ok(kinds
            .iter()
            .zip(values)
            .map(|(kind, values)| Series { labels: labels.joined(&kind.labels), values })
            .collect())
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

fn reads_each_route(read: &Read) -> bool {
    read.requests.as_ref().is_some_and(Requests::reads_each_route)
}

/// Returns the memory of the rollup of the period at `place`.
fn period_bytes(rollups: &[(usize, Rollup)], place: usize) -> usize {
    rollups.binary_search_by_key(&place, |(other, _)| *other).map_or(0, |index| rollups[index].1.memory_bytes())
}

fn merged<'a>(rollups: &'a [(usize, Rollup)], sketch: &SketchConfig) -> Option<Cow<'a, Rollup>> {
    let ((_, first), others) = rollups.split_first()?;
    let mut all = Cow::Borrowed(first);
    others.iter().for_each(|(_, other)| all.to_mut().merge_whole(other, sketch));
    Some(all)
}
