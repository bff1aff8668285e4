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
const SCOPES_MAX: usize = 8;

/// An SDK collects its scopes one after the other, so one request in this many may be in the next export of one of them.
const RACING_ONE_IN: u64 = 50;

/// The outer instrumentation also measures the middleware between the two. It may add this multiple, and this time for each request.
const OUTER_RATIO_MAX: f64 = 4.0;
const OUTER_NS_MAX: f64 = 1e6;

/// The requests of one scope.
#[derive(Default)]
struct Tally {
    /// By method and status.
    counts: BTreeMap<(String, Option<u16>), u64>,
    count: u64,
    count_with_route: u64,
    sum_ns: f64,
    times_ns: Range<u64>,
    ports: BTreeSet<u16>,
    /// Without their parameters, which each framework writes in its own way.
    routes: BTreeSet<String>,
}

/// Returns the histograms without those whose requests another one has. The one with the most routes stays.
pub fn without_repeats(histograms: Vec<Histogram<'_>>) -> Result<Vec<Histogram<'_>>, Malformed> {
    if !(2..=SCOPES_MAX).contains(&histograms.len()) {
        return Ok(histograms);
    }
    let tallies = histograms.iter().map(Tally::of).collect::<Result<Vec<_>, _>>()?;
    let mut places = Vec::from_iter(0..histograms.len());
    places.sort_by_key(|place| Reverse((tallies[*place].count_with_route, tallies[*place].routes.len())));
    let mut kept: Vec<usize> = Vec::new();
    for place in places {
        let is_repeat_of = |other: &usize| {
            histograms[place].scope != histograms[*other].scope && tallies[place].matches(&tallies[*other])
        };
        if !kept.iter().any(is_repeat_of) {
            kept.push(place);
        }
    }
    Ok(histograms.into_iter().zip(0..).filter(|(_, place)| kept.contains(place)).map(|(one, _)| one).collect())
}

impl Tally {
    /// A histogram whose points cannot count is empty, and so replaces no other.
    fn of(histogram: &Histogram<'_>) -> Result<Tally, Malformed> {
        let mut tally = Tally::default();
        histogram.for_each_point(&mut |point| {
            if let Some(point) = point
                && let Ok((distribution, _)) = histogram.distribution(point)
            {
                tally.add(point);
                tally.sum_ns += distribution.sum_ns.unwrap_or(0.0);
            }
        })?;
        Ok(tally)
    }

    fn add(&mut self, point: &Point<'_>) {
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

    fn matches(&self, other: &Tally) -> bool {
        let surplus = |one: &Tally, other: &Tally| -> u64 {
            one.counts.iter().map(|(key, count)| count.saturating_sub(*other.counts.get(key).unwrap_or(&0))).sum()
        };
        let is_outer =
            |one: &Tally, other: &Tally| one.sum_ns <= other.sum_ns * OUTER_RATIO_MAX + one.count as f64 * OUTER_NS_MAX;
        // A router that is mounted within another one has longer routes.
        let extends = |one: &Tally, other: &Tally| {
            let is_start = |route: &String| {
                one.routes.range::<String, _>(route..).next().is_some_and(|next| next.starts_with(route))
            };
            other.routes.is_empty() || other.routes.iter().any(is_start)
        };
        other.times_ns.contains(&self.times_ns.start.midpoint(self.times_ns.end))
            && surplus(self, other) + surplus(other, self) <= self.count.max(other.count) / RACING_ONE_IN
            && is_outer(self, other)
            && is_outer(other, self)
            && (extends(self, other) || extends(other, self))
            && (self.ports.is_empty() || other.ports.is_empty() || !self.ports.is_disjoint(&other.ports))
    }
}
