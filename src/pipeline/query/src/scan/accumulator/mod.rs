//! Reduces the pages of a scan. A leader reduces each page, so that it sends little data. The node that received the query then combines
//! all pages. No I/O.

mod discount;

pub use hourmark_scan::Criterion;

use hourmark_model::domain::{Rollup, SketchConfig, Statistic};
use hourmark_scan::{LeftOut, SeriesPage, SeriesRollups, SeriesSelection, Shortlist, add_to};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// What a query wants of a scan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Reduction {
    /// Each series, and no totals.
    Apps,
    /// All apps merged.
    Totals,
    /// The totals, and the first apps in an order. If the scan has groups, they take the place of the apps.
    TopK(Ranking),
    /// Like `Apps`, but the apps as a whole may be left out, which saves reading their hours and minutes. A leader gets `Apps` instead
    /// unless the cluster has the feature `NarrowReads`.
    Groups,
}

/// An order of the apps that have events in a period. Ties are ordered by name.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Ranking {
    /// The index of the period.
    pub period: usize,
    /// What the apps are ordered by, or `None` to order them by name. Apps without this statistic come last.
    pub criterion: Option<Criterion>,
    /// Whether to order by the ratio of the statistic to its value in the first period. Apps without such a ratio come last. Up to
    /// `apps_max` [new groups](Ranking::is_new_group) follow the ranking, until [`Ranking::with_new_groups`] gives them their places.
    pub is_change: bool,
    /// Whether the smallest comes first.
    pub is_ascending: bool,
    /// What happens to the apps with few events in the period.
    pub small_series: SmallSeries,
    /// How many are kept.
    pub apps_max: usize,
}

/// How a ranking treats the series with few events, whose statistics are noisy.
///
/// Messages have only a minimum count, so [`SmallSeries::Discounted`] is sent as 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "u64", into = "u64")]
pub enum SmallSeries {
    /// Those with fewer events than this are left out. It is at least 1.
    LeftOutBelow(u64),
    /// None is left out, but their changes are discounted.
    Discounted,
}

impl SmallSeries {
    /// Ranks every series that has events by its plain statistic.
    pub const KEPT: SmallSeries = SmallSeries::LeftOutBelow(1);

    /// Returns the fewest events that a ranked series has.
    pub fn count_min(self) -> u64 {
        match self {
            SmallSeries::LeftOutBelow(count) => count,
            SmallSeries::Discounted => 1,
        }
    }
}

impl From<u64> for SmallSeries {
    fn from(sent: u64) -> SmallSeries {
        if sent == 0 { SmallSeries::Discounted } else { SmallSeries::LeftOutBelow(sent) }
    }
}

impl From<SmallSeries> for u64 {
    fn from(small_series: SmallSeries) -> u64 {
        if small_series == SmallSeries::Discounted { 0 } else { small_series.count_min() }
    }
}

/// What was kept.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Accumulator {
    /// In the order of the ranking, if there is one.
    pub series: Vec<SeriesRollups>,
    /// The number of series before the reduction.
    pub series_count: u64,
    /// All apps merged, as in [`SeriesRollups::rollups`].
    pub totals: Vec<(usize, Rollup)>,
    /// In a ranking of groups, the count of all groups in its period. The rest of the total has no route, or lacks the label.
    pub group_events: u64,
    /// See [`SeriesPage::has_overflow`].
    pub has_overflow: bool,
}

impl Accumulator {
    /// Reduces one page.
    pub fn of(
        page: SeriesPage,
        selection: &SeriesSelection,
        reduction: &Reduction,
        sketch: &SketchConfig,
    ) -> Accumulator {
        let (mut series, mut totals, mut group_events) = (page.series, Vec::new(), 0);
        if *reduction == Reduction::Totals {
            let apps = series.iter_mut().filter(|series| series.route.is_none());
            apps.for_each(|app| merge_into(&mut totals, std::mem::take(&mut app.rollups), sketch));
        } else if !reduction.keeps_each_series() {
            let apps = series.iter().filter(|series| series.route.is_none());
            apps.flat_map(|app| &app.rollups).for_each(|(place, rollup)| add_to(&mut totals, *place, rollup, sketch));
        }
        if let Reduction::TopK(ranking) = reduction {
            let count = |series: &SeriesRollups| series.of(ranking.period).map_or(0, Rollup::count);
            if selection.has_groups() {
                series.retain(|series| series.route.is_some());
                group_events = series.iter().map(count).sum();
            }
            series.retain(|series| count(series) >= ranking.small_series.count_min());
        }
        let (series_count, has_overflow) = (series.len() as u64, page.has_overflow);
        Accumulator { series: reduction.of(series, sketch), series_count, totals, group_events, has_overflow }
    }

    /// Counts the groups that a [`Shortlist`] has left out of its page.
    pub(crate) fn with_left_out(self, left_out: LeftOut) -> Accumulator {
        let (series_count, group_events) = (self.series_count + left_out.groups, self.group_events + left_out.events);
        Accumulator { series_count, group_events, ..self }
    }

    /// Adds what was kept of other series.
    pub fn add(&mut self, other: Accumulator, reduction: &Reduction, sketch: &SketchConfig) {
        merge_into(&mut self.totals, other.totals, sketch);
        self.series_count += other.series_count;
        self.group_events += other.group_events;
        self.has_overflow |= other.has_overflow;
        self.series.extend(other.series);
        self.series = reduction.of(std::mem::take(&mut self.series), sketch);
    }

    /// The total of the period at `place`, if that has events.
    pub fn total(&self, place: usize) -> Option<&Rollup> {
        self.totals.binary_search_by_key(&place, |(place, _)| *place).ok().map(|found| &self.totals[found].1)
    }
}

/// Merges rollups, ascending by their places, into others.
fn merge_into(totals: &mut Vec<(usize, Rollup)>, others: Vec<(usize, Rollup)>, sketch: &SketchConfig) {
    let known = totals.len();
    for (place, rollup) in others {
        match totals[..known].binary_search_by_key(&place, |(place, _)| *place) {
            Ok(found) => totals[found].1.merge_whole(&rollup, sketch),
            Err(_) => totals.push((place, rollup)),
        }
    }
    if totals.len() > known {
        // Two sorted runs, which this merges in one pass.
        totals.sort_by_key(|(place, _)| *place);
    }
}

impl Reduction {
    /// Returns whether the series stay as they are, in the order of their names.
    pub(crate) fn keeps_each_series(&self) -> bool {
        matches!(self, Reduction::Apps | Reduction::Groups)
    }

    fn of(&self, apps: Vec<SeriesRollups>, sketch: &SketchConfig) -> Vec<SeriesRollups> {
        match self {
            Reduction::Apps | Reduction::Groups => apps,
            Reduction::Totals => Vec::new(),
            Reduction::TopK(ranking) => ranking.first(apps, sketch),
        }
    }
}

impl Ranking {
    /// Returns what spares a store most groups of a page, if their outlines can tell. `open`: the pages that are added to the stored one.
    pub(crate) fn shortlist<'a>(
        &self,
        selection: &SeriesSelection,
        open: impl Iterator<Item = &'a SeriesPage>,
    ) -> Option<Shortlist> {
        let criterion =
            self.criterion.filter(|_| selection.has_groups() && selection.outcome.is_none() && !self.is_change)?;
        let shortlist =
            Shortlist::new(criterion, self.is_ascending, self.period, self.small_series.count_min(), self.apps_max);
        Some(shortlist.except(open.flat_map(|page| &page.series)))
    }

    /// Returns whether a group has no events in the first period, and can be compared with its whole app instead. Totals cannot.
    pub fn is_new_group(&self, series: &SeriesRollups) -> bool {
        let is_total = matches!(
            self.criterion,
            Some(Criterion::ErrorCount | Criterion::Latency(Statistic::Count | Statistic::Sum))
        );
        self.is_change && !is_total && series.route.is_some() && series.of(0).is_none()
    }

    /// Returns the final ranking, in which each new group is compared with the first period of its app. `apps` are sorted by name.
    pub fn with_new_groups(
        &self,
        series: Vec<SeriesRollups>,
        apps: &[SeriesRollups],
        sketch: &SketchConfig,
    ) -> Vec<SeriesRollups> {
        self.first_by(series, |group| {
            let of_app = || apps[apps.binary_search_by(|app| app.app.cmp(&group.app)).ok()?].of(0);
            self.score(group.of(0).or_else(of_app), group.of(self.period)?, sketch)
        })
    }

    fn first(&self, mut apps: Vec<SeriesRollups>, sketch: &SketchConfig) -> Vec<SeriesRollups> {
        // The app of a new group may be on another page, so the most extreme values are kept until the scan is complete.
        let new = apps.extract_if(.., |series| self.is_new_group(series)).collect();
        let mut first = self.first_by(apps, |app| self.score(app.of(0), app.of(self.period)?, sketch));
        first.extend(self.first_by(new, |group| self.criterion?.of(group.of(self.period)?, sketch)));
        first
    }

    fn first_by(&self, apps: Vec<SeriesRollups>, score: impl Fn(&SeriesRollups) -> Option<f64>) -> Vec<SeriesRollups> {
        let mut scored: Vec<_> = apps.into_iter().map(|app| (score(&app), app)).collect();
        let directed = |order: Ordering| if self.is_ascending { order } else { order.reverse() };
        let order = |(score, one): &(Option<f64>, SeriesRollups), (others, other): &(Option<f64>, SeriesRollups)| {
            let by_name = || one.name().cmp(&other.name());
            match (score, others) {
                _ if self.criterion.is_none() => directed(by_name()),
                (Some(score), Some(others)) => directed(score.total_cmp(others)).then_with(by_name),
                _ => score.is_none().cmp(&others.is_none()).then_with(by_name),
            }
        };
        if self.apps_max < scored.len() {
            scored.select_nth_unstable_by(self.apps_max, order);
            scored.truncate(self.apps_max);
        }
        scored.sort_unstable_by(order);
        scored.into_iter().map(|(_, app)| app).collect()
    }

    fn score(&self, before: Option<&Rollup>, now: &Rollup, sketch: &SketchConfig) -> Option<f64> {
        let criterion = self.criterion?;
        if self.is_change && self.small_series == SmallSeries::Discounted {
            return discount::ratio(criterion, before?, now, sketch);
        }
        let value = criterion.of(now, sketch)?;
        if self.is_change {
            Some(value / criterion.of(before?, sketch)?).filter(|ratio| !ratio.is_nan())
        } else {
            Some(value)
        }
    }
}
