//! Reads two groups of an app's events, and finds out whether they ran side by side.

use super::rollups::{EncodedPeriods, EncodedRollup, GroupPair, GroupRollups};
use crate::error::{Error, InvalidParameter};
use crate::execute::Query;
use crate::lacks::{Lacks, Within};
use crate::periods::divide;
use crate::request::Consistency;
use crate::request::time_range::TimeRange;
use crate::response::AsOf;
use crate::scan::accumulator::{Criterion, Ranking, Reduction, SmallSeries};
use crate::scan::{PERIODS_MAX, Scan};
use futures::future::BoxFuture;
use hourmark_model::domain::{
    AppId, EventTime, Label, LabelName, LabelValue, MINUTES, Minute, ROUTES_MAX, Resolution, Statistic,
};
use hourmark_result_rows::{Caveats, Missing, Times};
use hourmark_scan::{AppFilter, LabelFilter, RouteFilter, Spans, TimeFilter};
use std::ops::Range;

/// Routes change over time, so a long range can have more than an app has at once. To omit some would let them pass unchecked.
const COMPARED_ROUTES_MAX: usize = 3 * ROUTES_MAX;

/// Periods are kept for this many of the busiest routes. With few requests, the test for independent requests is the stricter one.
const TIMED_ROUTES_MAX: usize = 100;

/// The periods of a group by itself, which should outlast its slow phases, and of groups that share those phases.
const SEPARATE_PERIODS: u32 = 24;
const PAIRED_PERIODS: u32 = 60;

/// Groups ran side by side if this share of the new one's requests have a counterpart in the same period.
const PAIRED_SHARE_MIN: f64 = 0.8;

/// A request of the baseline is the counterpart of at most this many, so that one forgotten instance does not become the baseline.
const COUNTERPARTS_MAX: u64 = 10;

/// The windows in which a group has events, each with its count.
type Windows = Vec<(Range<Minute>, u64)>;

/// The two groups of events that a comparison is about.
#[derive(Debug, Clone)]
pub struct Groups {
    /// Their app.
    pub app: AppId,
    /// The labels that the events of both have.
    pub labels: Vec<Label>,
    /// What tells them apart.
    pub division: Division,
}

/// How events are divided into a baseline and a new group.
#[derive(Debug, Clone)]
pub enum Division {
    /// By two values of a label, the baseline first.
    Values(LabelName, [LabelValue; 2]),
    /// Into those before and those after a moment. A window that has the moment within it belongs to neither.
    At(EventTime),
}

/// What the scans of one group share.
struct Reader<'a> {
    query: &'a Query,
    app: &'a AppId,
    name: String,
    labels: LabelFilter,
    /// The time in which it can have events.
    period: Range<Minute>,
    times: &'a TimeFilter,
    consistency: &'a Consistency,
}

impl Groups {
    /// Returns the name, the labels and the time of each group, the baseline first.
    fn sides(&self, period: &Range<Minute>, window: Resolution) -> [(String, LabelFilter, Range<Minute>); 2] {
        let filter = |own: Option<Label>| LabelFilter::new(self.labels.iter().cloned().chain(own).collect(), None);
        match &self.division {
            Division::Values(name, values) => values
                .clone()
                .map(|value| (value.to_string(), filter(Some(Label { name: name.clone(), value })), period.clone())),
            Division::At(at) => {
                let [end, start] = [window.floor(*at), window.ceil(*at)];
                let within = |border: Minute| border.clamp(period.start, period.end);
                [
                    (format!("before {end}"), filter(None), period.start..within(end)),
                    (format!("since {start}"), filter(None), within(start)..period.end),
                ]
            }
        }
    }
}

impl Query {
    /// Reads the totals of two groups, and all their routes if those are stored with their labels.
    pub fn group_pair<'a>(
        &'a self,
        groups: &'a Groups,
        range: &'a TimeRange,
        window: Resolution,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<(GroupPair, Option<AsOf>), Error>> {
        Box::pin(async move {
            let (app, period) = (&groups.app, range.period(window));
            let times = &range.times_in(&period, window.into());
            let [old, new] = groups.sides(&period, window).map(|(name, labels, period)| Reader {
                query: self,
                app,
                name,
                labels,
                period,
                times,
                consistency,
            });
            if let Division::At(at) = groups.division
                && window == Resolution::Hour
                && old.period.is_empty()
            {
                let why =
                    format!("only whole hours are stored around {at}, so give a full hour, or a longer time range");
                return Err(InvalidParameter::new("at", why).into());
            }
            let (new_windows, as_of) = new.windows(&new.period, window).await?;
            let (old_windows, _) = old.windows(&old.period, window).await?;
            let [old_overflows, new_overflows] = [old.find_dropped().await?, new.find_dropped().await?];
            let old_span = span_of(&old_windows).unwrap_or(old.period.clone());
            let mut new_span = span_of(&new_windows).unwrap_or(new.period.clone());
            let (group_by, at) = match &groups.division {
                Division::Values(name, _) => (Some(name.to_string()), None),
                Division::At(at) => (None, Some(at.to_string())),
            };
            let is_paired = if at.is_some() {
                false
            } else if new_windows.iter().any(|(window, _)| window.end.0 - window.start.0 > 1) {
                // The range was read in hours, but the new group's part of it may be short enough for minutes.
                let (old_minutes, _) = old.windows(&new_span, Resolution::Minute).await?;
                let (new_minutes, _) = new.windows(&new_span, Resolution::Minute).await?;
                new_span = span_of(&new_minutes).unwrap_or(new_span);
                ran_side_by_side(&old_minutes, &new_minutes, &new_span)
            } else {
                ran_side_by_side(&old_windows, &new_windows, &new_span)
            };
            let current = new.rollups(&new_span, if is_paired { PAIRED_PERIODS } else { SEPARATE_PERIODS }).await?;
            let baseline = old.rollups(&old_span, SEPARATE_PERIODS).await?;
            let totals = current.total.iter().chain(&baseline.total);
            let buckets = totals.filter_map(|total| total.0.buckets().cloned()).reduce(|all, next| all.union(&next));
            let both = [
                GroupRollups {
                    windows_ms: self.so_far_ms(&old_windows, times),
                    has_overflow: baseline.has_overflow || old_overflows,
                    ..baseline
                },
                GroupRollups {
                    windows_ms: self.so_far_ms(&new_windows, times),
                    has_overflow: current.has_overflow || new_overflows,
                    ..current
                },
            ];
            let mut pair = GroupPair {
                group_by,
                at,
                lacks_routes: !new.has_routes(),
                caveats: Caveats {
                    cut: range.cut(window),
                    selected: range.selected(window.into()),
                    ..Caveats::default()
                },
                concurrent: if is_paired { Some(old.rollups(&new_span, PAIRED_PERIODS).await?) } else { None },
                buckets,
                ..GroupPair::new(app.as_str(), Times::from(&period), both, self.settings().sketch.relative_accuracy())
            };
            if !(old_span.is_empty() || new_span.is_empty()) {
                self.mark_sides(app, [old_span.clone(), new_span.clone()], pair.rollups_mut(), consistency).await?;
            }
            // A new version may have lost all of its first or latest requests, so its time is not only that of its events.
            let since_deploy = new_span.start.min(old_span.end).max(new.period.start)..period.end;
            new.find_missing(&mut pair.current, since_deploy).await?;
            old.find_missing(&mut pair.baseline, old_span).await?;
            if let Some(concurrent) = &mut pair.concurrent {
                old.find_missing(concurrent, new_span).await?;
            }
            let totals = pair.current.total.iter().chain(&pair.baseline.total).map(|total| &total.0);
            pair.caveats.coverage = new.lacks(period).await?.coverage(Within::default(), totals);
            Ok((pair, as_of))
        })
    }

    fn so_far_ms(&self, windows: &Windows, times: &TimeFilter) -> Vec<Range<u64>> {
        let now_ms = self.conditions().now().0;
        let so_far = |window: Range<Minute>| {
            let start_ms = window.start.start().0;
            start_ms..window.end.start().0.min(now_ms).max(start_ms + 1)
        };
        windows.iter().flat_map(|(window, _)| times.parts_of(window.clone())).map(so_far).collect()
    }
}

impl Reader<'_> {
    /// Reads minutes if the period has them and is short enough, and otherwise windows of one or more hours.
    async fn windows(&self, period: &Range<Minute>, resolution: Resolution) -> Result<(Windows, Option<AsOf>), Error> {
        // Rounding the start down can add a period.
        let mut step = (period.end.0 - period.start.0).div_ceil(PERIODS_MAX as u32 - 1).max(resolution.minutes());
        loop {
            if step > 1 {
                step = step.next_multiple_of(MINUTES);
            }
            let starts = (period.start.0 / step * step..period.end.0).step_by(step as usize);
            let all: Vec<_> = starts
                .map(|start| Minute(start).max(period.start)..Minute(start.saturating_add(step)).min(period.end))
                .filter(|window| !window.is_empty())
                .collect();
            match self.query.run_scan(self.scan(Spans(all.clone()), Reduction::Totals), self.consistency).await {
                // Only a scan finds out whether each hour has minutes.
                Err(Error::Undivided(_)) if step == 1 => step = MINUTES,
                result => {
                    let (found, mut as_of) = result?;
                    let windows = found.totals.iter().map(|(place, rollup)| (all[*place].clone(), rollup.count()));
                    return Ok((windows.collect(), as_of.pop()));
                }
            }
        }
    }

    async fn rollups(&self, span: &Range<Minute>, period_count: u32) -> Result<GroupRollups, Error> {
        let busiest_first = Ranking {
            period: 0,
            criterion: Some(Criterion::Latency(Statistic::Count)),
            is_change: false,
            is_ascending: false,
            small_series: SmallSeries::KEPT,
            apps_max: COMPARED_ROUTES_MAX,
        };
        let scan = match self.has_routes() {
            _ if span.is_empty() => return Ok(GroupRollups { version: self.name.clone(), ..GroupRollups::default() }),
            true => Scan {
                routes: RouteFilter::Each,
                ..self.scan(Spans(vec![span.clone()]), Reduction::TopK(busiest_first))
            },
            false => self.scan(Spans(vec![span.clone()]), Reduction::Totals),
        };
        let (mut found, _) = self.query.run_scan(scan.clone(), self.consistency).await?;
        if found.series_count > COMPARED_ROUTES_MAX as u64 {
            let why = format!("a group has more than {COMPARED_ROUTES_MAX} routes: use a shorter time range");
            return Err(InvalidParameter::new("from", why).into());
        }
        let timed = found
            .series
            .iter()
            .take(TIMED_ROUTES_MAX)
            .map(|series| (series.app.clone(), series.route.clone()))
            .collect();
        let periods =
            self.query.periods(Scan { periods: divide(span, period_count), ..scan }, timed, self.consistency).await?;
        let of_routes =
            periods.series.into_iter().filter_map(|((_, route), own)| Some((route?.to_string(), EncodedPeriods(own))));
        let routes = found.series.into_iter().filter_map(|mut series| {
            let (_, rollup) = series.rollups.pop()?;
            Some((series.route?.to_string(), EncodedRollup(rollup)))
        });
        Ok(GroupRollups {
            version: self.name.clone(),
            total: found.totals.pop().map(|(_, rollup)| EncodedRollup(rollup)),
            routes: routes.collect(),
            has_overflow: found.has_overflow,
            windows_ms: Vec::new(),
            periods: of_routes.chain([(String::new(), EncodedPeriods(periods.total))]).collect(),
            missing: Missing::default(),
        })
    }

    /// Notes the hours in which its events may have lost one of its labels. Returns whether they may count in `(other)`.
    async fn find_dropped(&self) -> Result<bool, Error> {
        let (labels, hours) = (self.labels.selected(), self.period.start.hour()..self.period.end.next_hour());
        self.query.find_refused(self.app, labels, hours.clone(), self.consistency).await?;
        self.query.find_overflowed(&[AppFilter::named(self.app)], labels, hours, self.consistency).await
    }

    async fn find_missing(&self, group: &mut GroupRollups, span: Range<Minute>) -> Result<(), Error> {
        let counted = group.total.as_ref().map_or(0, |total| total.0.count());
        // The hours that its labels leave out show no events, so they can lie outside its span.
        let has_labels_apart = self.labels != LabelFilter::Merged
            && self.lacks(self.period.clone()).await?.missing(Within::default(), counted).has_labels_apart;
        group.missing = Missing { has_labels_apart, ..self.lacks(span).await?.missing(Within::default(), counted) };
        Ok(())
    }

    async fn lacks(&self, span: Range<Minute>) -> Result<Lacks, Error> {
        self.query.lacks_in(&[AppFilter::named(self.app)], span, self.times, self.consistency).await
    }

    fn has_routes(&self) -> bool {
        self.labels.names().all(LabelName::is_version)
    }

    fn scan(&self, periods: Spans, reduction: Reduction) -> Scan {
        let scan = Scan::new(vec![AppFilter::named(self.app)], periods, reduction);
        Scan { labels: self.labels.clone(), times: self.times.clone(), ..scan }
    }
}

fn span_of(windows: &Windows) -> Option<Range<Minute>> {
    Some(windows.first()?.0.start..windows.last()?.0.end)
}

fn ran_side_by_side(old: &Windows, new: &Windows, span: &Range<Minute>) -> bool {
    let periods = divide(span, SEPARATE_PERIODS);
    let count_in = |windows: &Windows, period: &Range<Minute>| -> u64 {
        windows.iter().filter(|(window, _)| period.contains(&window.start)).map(|(_, count)| count).sum()
    };
    let paired: u64 =
        periods.0.iter().map(|period| count_in(new, period).min(COUNTERPARTS_MAX * count_in(old, period))).sum();
    // Within a single window, one group may just as well have followed the other.
    new.len() > 1 && paired as f64 >= PAIRED_SHARE_MIN * new.iter().map(|(_, count)| count).sum::<u64>() as f64
}
