//! Finds the scopes of one resource that report the same requests, as `otelhttp` and `otelgin` do in a Go service.
//!
//! Two servers in one process also have two scopes, and both must count. Each export is judged by itself, because nodes share no memory.

use super::point::{Histogram, Point};
use crate::protocol::Malformed;
use hourmark_model::domain::{ROUTE_BYTES_MAX, UNMATCHED};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Each pair of scopes is compared, so a resource with more scopes keeps them all.
pub const SCOPES_MAX: usize = 8;

/// An SDK collects its scopes one after the other, so one request in this many may be in the next export of one of them.
const RACING_ONE_IN: u64 = 50;

/// The outer instrumentation also measures the middleware between the two. It may add this multiple, and this time for each request.
const OUTER_RATIO_MAX: f64 = 4.0;
const OUTER_NS_MAX: f64 = 1e6;

/// The requests that can race like that however few there are.
const RACING_MIN: u64 = 2;

/// The requests of one scope, or of one metric.
#[derive(Default)]
pub struct Tally {
    /// By method and status.
    counts: BTreeMap<(String, Option<u16>), u64>,
    count: u64,
    count_with_route: u64,
    sum_ns: f64,
    times_ns: Range<u64>,
    ports: BTreeSet<u16>,
    /// By how many requests it may differ from an equal tally, however few it has.
    racing: u64,
    /// Without their parameters, which each framework writes in its own way.
    routes: BTreeSet<String>,
}

/// Returns the histograms without those whose requests another one has. The one with the most routes stays.
pub fn without_repeats(histograms: Vec<Histogram<'_>>) -> Result<Vec<Histogram<'_>>, Malformed> {
    if !(2..=SCOPES_MAX).contains(&histograms.len()) {
        return Ok(histograms);
    }
    let tallies = histograms.iter().map(|histogram| Tally::of([histogram])).collect::<Result<Vec<_>, _>>()?;
    let kept = unrepeated(&tallies, |place| histograms[place].scope);
    Ok(histograms.into_iter().zip(0..).filter(|(_, place)| kept.contains(place)).map(|(one, _)| one).collect())
}

/// Returns the places of the tallies whose requests no other scope has.
pub fn unrepeated<Scope: PartialEq>(tallies: &[Tally], scope_of: impl Fn(usize) -> Scope) -> Vec<usize> {
    let mut places = Vec::from_iter(0..tallies.len());
    places.sort_by_key(|place| Reverse((tallies[*place].count_with_route, tallies[*place].routes.len())));
    let mut kept: Vec<usize> = Vec::new();
    for place in places {
        let is_repeat_of =
            |other: &usize| scope_of(place) != scope_of(*other) && tallies[place].matches(&tallies[*other]);
        if !kept.iter().any(is_repeat_of) {
            kept.push(place);
        }
    }
    kept
}

/// Returns the histograms of the first metric, and those of later metrics that have other requests. `metrics` has the preferred one first.
///
/// Two metrics usually describe the same requests, in ways that differ more than those of one metric do. So a later metric counts only if
/// it clearly describes another server.
pub fn merge_metrics(metrics: Vec<Vec<Histogram<'_>>>) -> Result<Vec<Histogram<'_>>, Malformed> {
    let mut metrics = metrics.into_iter();
    let mut kept = metrics.next().unwrap_or_default();
    for mut later in metrics {
        let mut busy_scopes = BTreeSet::new();
        for histogram in &kept {
            histogram.for_each_point(&mut |_| _ = busy_scopes.insert(histogram.scope))?;
        }
        // An instrumentation that exports an old and a new metric has each request in both.
        later.retain(|histogram| !busy_scopes.contains(histogram.scope));
        let own = Tally::of(&later)?;
        if own.count == 0 {
            continue;
        }
        let counted = Tally::of(&kept)?;
        if busy_scopes.is_empty() || own.is_other_server(&counted) {
            kept.extend(later);
        } else if own.missing_from(&counted) > RACING_MIN.max(own.count / RACING_ONE_IN) {
            kept.extend(later.into_iter().map(|histogram| Histogram { is_ambiguous: true, ..histogram }));
        }
    }
    Ok(kept)
}

impl Tally {
    /// A histogram whose points cannot count is empty, and so replaces no other.
    fn of<'h, 'a: 'h>(histograms: impl IntoIterator<Item = &'h Histogram<'a>>) -> Result<Tally, Malformed> {
        let mut tally = Tally::default();
        for histogram in histograms {
            histogram.for_each_point(&mut |point| {
                if let Some(point) = point
                    && let Ok((distribution, _)) = histogram.distribution(point)
                {
                    tally.add(point, distribution.sum_ns.unwrap_or(0.0));
                    if !histogram.is_delta {
                        tally.make_cumulative();
                    }
                }
            })?;
        }
        Ok(tally)
    }

    pub fn add(&mut self, point: &Point<'_>, sum_ns: f64) {
        self.sum_ns += sum_ns;
        let series = point.series();
        let (route, status) = (series.route(), series.outcome.status());
        *self.counts.entry((series.method().to_ascii_uppercase(), status)).or_default() += point.count;
        self.count += point.count;
        self.times_ns = self.times_ns.start.max(point.start_ns)..self.times_ns.end.max(point.end_ns);
        self.ports.extend(series.port.parse::<u16>().ok());
        let is_fixed = |segment: &&str| segment.starts_with(char::is_alphabetic);
        let fixed = route[..route.floor_char_boundary(ROUTE_BYTES_MAX)].split('/').filter(is_fixed);
        let fixed: String = fixed.flat_map(|segment| [segment, "/"]).collect();
        if !route.is_empty() && route != UNMATCHED {
            self.count_with_route += point.count;
            self.routes.insert(fixed);
        }
    }

    /// Cumulative scopes begin at different times. Two that are wrongly taken for one lose nothing, because they differ more later.
    pub fn make_cumulative(&mut self) {
        self.times_ns.start = 0;
        self.racing = RACING_MIN;
    }

    fn matches(&self, other: &Tally) -> bool {
        let is_outer =
            |one: &Tally, other: &Tally| one.sum_ns <= other.sum_ns * OUTER_RATIO_MAX + one.count as f64 * OUTER_NS_MAX;
        other.times_ns.contains(&self.times_ns.start.midpoint(self.times_ns.end))
            && self.has_counts_of(other)
            && is_outer(self, other)
            && is_outer(other, self)
            && (self.extends(other) || other.extends(self))
            && !self.has_other_ports(other)
    }

    /// Returns whether at least two of the counts, the routes and the ports differ. Any one of them can differ for the same requests.
    fn is_other_server(&self, other: &Tally) -> bool {
        let shares_routes = |one: &Tally, other: &Tally| one.extends(other) || one.prefixes_routes_of(other);
        let has_other_routes = !shares_routes(self, other) && !shares_routes(other, self);
        u8::from(!self.has_counts_of(other)) + u8::from(has_other_routes) + u8::from(self.has_other_ports(other)) >= 2
    }

    /// Returns how many of its requests `other` cannot have.
    fn missing_from(&self, other: &Tally) -> u64 {
        let [own, others] = [self, other].map(|tally| {
            let mut by_status = BTreeMap::new();
            tally.counts.iter().for_each(|((_, status), count)| *by_status.entry(*status).or_insert(0) += count);
            by_status
        });
        if own.contains_key(&None) || others.contains_key(&None) {
            return self.count.saturating_sub(other.count);
        }
        surplus(&own, &others)
    }

    fn has_counts_of(&self, other: &Tally) -> bool {
        surplus(&self.counts, &other.counts) + surplus(&other.counts, &self.counts)
            <= self.racing.max(self.count.max(other.count) / RACING_ONE_IN)
    }

    fn has_other_ports(&self, other: &Tally) -> bool {
        !self.ports.is_empty() && !other.ports.is_empty() && self.ports.is_disjoint(&other.ports)
    }

    /// A router that is mounted within another one has longer routes.
    fn extends(&self, other: &Tally) -> bool {
        let is_start =
            |route: &String| self.routes.range::<String, _>(route..).next().is_some_and(|next| next.starts_with(route));
        other.routes.is_empty() || other.routes.iter().any(is_start)
    }

    /// The Java agent's routes begin with the servlet's context path, and those of Micrometer do not.
    fn prefixes_routes_of(&self, other: &Tally) -> bool {
        let mut ends = self.routes.iter().flat_map(|route| route.match_indices('/').map(|(at, _)| &route[at + 1..]));
        ends.any(|end| other.routes.contains(end))
    }
}

fn surplus<Key: Ord>(one: &BTreeMap<Key, u64>, other: &BTreeMap<Key, u64>) -> u64 {
    one.iter().map(|(key, count)| count.saturating_sub(*other.get(key).unwrap_or(&0))).sum()
}
