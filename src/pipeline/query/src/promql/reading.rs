//! Makes the series of a selector out of the pages of its scans. Keeps the rollups of an app only to subtract a label's values.

use super::catalog::Kind;
use super::columns::{Columns, Layout};
use super::limits::{Budget, PromqlError};
use super::plan::Read;
use super::remainder;
use super::requests::{Counter, Requests};
use super::series::{APP, Labels, ROUTE, Series};
use crate::scan::Scan;
use crate::scan::accumulator::Reduction;
use hourmark_auth::Scope;
use hourmark_model::domain::{Rollup, SketchConfig};
use hourmark_scan::{LabelFilter, RouteFilter, SeriesRollups, Spans, add_to};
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
    /// One for each of the read's ends.
    layouts: Vec<Layout>,
    column_count: usize,
    extent: Option<Scan>,
    budget: Budget,
    /// The rollups of each group of apps or routes, by period.
    groups: BTreeMap<Labels, Vec<(usize, Rollup)>>,
    /// What to subtract from groups to get the events without a label.
    excluded: BTreeMap<Labels, Vec<(usize, Rollup)>>,
    /// The memory of those rollups.
    group_bytes: usize,
    /// Whether the scan has exactly the apps that match.
    has_exact_apps: bool,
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
        let (periods, layouts) = columns.periods(read)?;
        let apps = read.apps.narrow(scope);
        let span = columns.span(read).filter(|_| !read.has_calls() && !read.kinds.is_empty());
        let extent = span.map(|span| Scan::new(apps.filters.clone(), Spans(vec![span]), Reduction::Totals));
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
            layouts,
            column_count: columns.times.len(),
            extent,
            budget,
            groups: BTreeMap::new(),
            excluded: BTreeMap::new(),
            group_bytes: 0,
            has_exact_apps: apps.is_exact,
            fresh: Vec::new(),
            aggregated: Vec::new(),
        };
        Ok((reading, scan))
    }

    /// Returns the apps and the time whose requests it is about, also if its scan has nothing to read.
    pub fn extent(&self) -> Option<&Scan> {
        self.extent.as_ref()
    }

    /// Begins one of the [passes](Requests::passes) of a request metric. Returns the scan that replaces the one from [`Reading::begin`].
    pub fn begin_pass(&mut self, pass: Requests, whole: &Scan) -> Option<Scan> {
        let reduction = if pass.is_split() { Reduction::Apps } else { whole.reduction.clone() };
        self.read.requests.insert(pass).scan(whole.apps.clone(), whole.periods.clone(), reduction)
    }

    /// Returns a replacement for the scan of this pass in which the leaders add up all routes, if only their sum is needed.
    pub fn sum_of_routes(&self, scan: &Scan) -> Option<Scan> {
        let requests = self.read.requests.as_ref().filter(|requests| requests.matches_all_routes())?;
        let is_sum = self.has_exact_apps && self.read.merge_by.is_some_and(|by| !by.has(APP) && !by.has(ROUTE));
        // The response times of successes are estimated from each rollup whose outcomes are not all known.
        let is_plain = !requests.is_split() && scan.labels == LabelFilter::Merged && scan.outcome.is_none();
        (is_sum && is_plain).then(|| Scan { routes: RouteFilter::Any, reduction: Reduction::Totals, ..scan.clone() })
    }

    /// Takes an app or group of a page.
    pub fn add(&mut self, found: &SeriesRollups) -> Result<(), PromqlError> {
        let terms = match &self.read.requests {
            _ if !self.read.apps.has(found.app.as_str()) => return Ok(()),
            Some(requests) => requests.terms(found),
            None => vec![(Labels::default().with(APP, found.app.as_str()), 1)],
        };
        // If the query adds up a label's values and the events without it, the terms cancel each other. The total has these events.
        let mut signs: BTreeMap<Labels, i32> = BTreeMap::new();
        for (labels, sign) in terms {
            *signs.entry(if let Some(by) = self.read.merge_by { labels.only(by) } else { labels }).or_default() += sign;
        }
        for (labels, sign) in signs.into_iter().filter(|(_, sign)| *sign != 0) {
            if sign > 0 && self.is_alone(&labels) {
                self.add_series(&labels, &found.rollups, &[])?;
                continue;
            }
            let groups = if sign > 0 { &mut self.groups } else { &mut self.excluded };
            merge(groups.entry(labels).or_default(), &found.rollups, &self.sketch, &mut self.group_bytes);
        }
        self.budget.check(self.groups.len(), self.column_count)
    }

    /// Frees the caches of the regular expressions. Each thread that matches names gets a cache of its own, of up to 2 MiB.
    pub fn drop_regex_caches(&mut self) {
        self.read = self.read.clone();
    }

    /// Estimates the memory that the query needs if this read finds no more series.
    pub fn bytes(&self, columns: &Columns) -> usize {
        let series = self.fresh.len() + self.aggregated.len() + self.groups.len();
        self.group_bytes + self.budget.bytes(series, self.column_count, columns.steps.len())
    }

    /// Takes the totals of a page.
    pub fn add_totals(&mut self, totals: &[(usize, Rollup)]) {
        if let Some(by) = self.read.merge_by.filter(|_| !totals.is_empty()) {
            let labels = self.read.requests.as_ref().map(|requests| requests.total_labels().only(by));
            let group = self.groups.entry(labels.unwrap_or_default()).or_default();
            merge(group, totals, &self.sketch, &mut self.group_bytes);
        }
    }

    /// The series in the order of their labels, or their aggregation; and what the query has taken with them.
    pub fn finish(mut self) -> Result<(Vec<Series>, Budget), PromqlError> {
        for (labels, rollups) in std::mem::take(&mut self.groups) {
            let excluded = self.excluded.remove(&labels).map(|excluded| aligned(excluded, &rollups));
            self.add_series(&labels, &rollups, &excluded.unwrap_or_default())?;
        }
        self.aggregate()?;
        self.fresh.sort_unstable_by(|one, other| one.labels.cmp(&other.labels));
        self.fresh.append(&mut self.aggregated);
        self.budget.hold(self.fresh.len(), self.column_count)?;
        Ok((self.fresh, self.budget))
    }

    /// Returns whether no other app, route or value of a label affects the group with these labels.
    fn is_alone(&self, labels: &Labels) -> bool {
        self.read.requests.as_ref().is_none_or(|requests| requests.is_finest(labels))
            && self.read.merge_by.is_none_or(|by| by.has(APP) && (by.has(ROUTE) || !reads_each_route(&self.read)))
    }

    /// `excluded`: nothing, or what to subtract from each rollup.
    fn add_series(
        &mut self,
        labels: &Labels,
        rollups: &[(usize, Rollup)],
        excluded: &[(usize, Rollup)],
    ) -> Result<(), PromqlError> {
        let columns = self.column_count;
        let end = self.read.ends.place_of(labels.get(APP));
        let found = |place: usize| rollups.partition_point(|(other, _)| *other < place);
        let parts: Vec<_> =
            self.layouts[end].places.iter().map(|places| found(places.start)..found(places.end)).collect();
        let counter = self.read.requests.as_ref().filter(|requests| requests.metric.is_counter());
        let mut series = match counter.map(|requests| requests.counters(rollups, excluded)) {
            Some(counters) => self.increases(labels, &counters, &parts)?,
            None => self.statistics(labels, rollups, excluded, &parts)?,
        };
        if self.read.kinds.iter().all(Kind::adds_up) {
            let scales = &self.layouts[end].scales;
            for (value, scale) in series.iter_mut().flat_map(|one| one.values.iter_mut().zip(scales)) {
                *value = value.map(|value| value * scale.times / scale.per);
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
        excluded: &[(usize, Rollup)],
        parts: &[Range<usize>],
    ) -> Result<Vec<Series>, PromqlError> {
        let (columns, kinds) = (parts.len(), &self.read.kinds);
        let runs = || parts.chunk_by(|one, other| one == other);
        let further: usize = runs().map(|run| run[0].len().saturating_sub(1)).sum();
        let each = if self.read.over_time.is_some() { kinds.len() } else { MERGE_WORK };
        let subtracting = if excluded.is_empty() { 0 } else { (columns + further) * MERGE_WORK };
        self.budget.work(columns * kinds.len() + further * each + subtracting)?;
        let mut values = vec![Vec::new(); kinds.len()];
        values.iter_mut().for_each(|values| values.reserve_exact(columns));
        if let Some(reduce) = self.read.over_time {
            for (kind, values) in kinds.iter().zip(&mut values) {
                let statistics: Vec<_> = rollups.iter().map(|(_, rollup)| kind.of(rollup, &self.sketch)).collect();
                for run in runs() {
                    let mut known = Vec::from_iter(statistics[run[0].clone()].iter().flatten().copied());
                    values.resize(values.len() + run.len(), reduce.of(&mut known));
                }
            }
        } else {
            for run in runs() {
                let part = excluded.get(run[0].clone()).and_then(|excluded| merged(excluded, &self.sketch));
                let merged = merged(&rollups[run[0].clone()], &self.sketch);
                for (kind, values) in kinds.iter().zip(&mut values) {
                    let sample =
                        merged.as_deref().and_then(|all| remainder::sample(kind, all, part.as_deref(), &self.sketch));
                    values.resize(values.len() + run.len(), sample);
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
        self.budget.work((self.fresh.len() + self.aggregated.len()) * self.column_count)?;
        self.aggregated.extend(first.of(std::mem::take(&mut self.fresh)));
        self.aggregated = second.of(std::mem::take(&mut self.aggregated));
        Ok(())
    }
}

fn reads_each_route(read: &Read) -> bool {
    read.requests.as_ref().is_some_and(Requests::reads_each_route)
}

/// Merges rollups into a group, and adds its growth to `bytes`.
fn merge(group: &mut Vec<(usize, Rollup)>, rollups: &[(usize, Rollup)], sketch: &SketchConfig, bytes: &mut usize) {
    for (place, rollup) in rollups {
        let before = period_bytes(group, *place);
        add_to(group, *place, rollup, sketch);
        *bytes = *bytes + period_bytes(group, *place) - before;
    }
}

/// Returns one of `rollups`, or an empty one, for each period that `totals` has.
fn aligned(rollups: Vec<(usize, Rollup)>, totals: &[(usize, Rollup)]) -> Vec<(usize, Rollup)> {
    let mut by_place = BTreeMap::from_iter(rollups);
    totals.iter().map(|(place, _)| (*place, by_place.remove(place).unwrap_or_default())).collect()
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
