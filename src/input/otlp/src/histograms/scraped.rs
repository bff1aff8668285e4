//! Gives the histograms that a source has read from Prometheus the same meaning as those of an export. Pure.

use super::borrowed::{self, Times};
use super::cumulative::{Kind, Origin, Sample, Subtraction};
use super::flaw::Flaw;
use super::point::Point;
use super::resources::{Scope, unit_ns};
use super::scopes::{SCOPES_MAX, Tally, unrepeated};
use crate::instance::Instance;
use crate::protocol::Encoding;
use crate::resource::{Resource, ResourceBuilder};
use crate::rules::Rules;
use hourmark_model::domain::{AppId, Outcome, RouteTemplates};
use hourmark_readers::spans::Series;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The requests of one series in one scrape.
pub struct ScrapedPoint<'a> {
    /// Its name, which ends with the unit of the numbers.
    pub metric: &'a str,
    /// Those that are not its target's.
    pub labels: Vec<(&'a str, &'a str)>,
    /// Where each bucket begins and ends, ascending.
    pub edges: &'a [(f64, f64)],
    /// The requests in each bucket.
    pub counts: &'a [u64],
    /// Their total time, unless the server lacks it.
    pub sum: Option<f64>,
}

/// Returns the process with these resource attributes; `None` if the name of its app is invalid.
pub fn scraped_instance(attributes: &[(&str, &str)], rules: &Rules) -> Option<Instance> {
    let resource = resource(attributes, rules);
    AppId::check(&resource.app).is_ok().then(|| Instance::of(&resource, rules))
}

/// Returns whether a label shows a success or a failure by itself.
pub fn shows_outcome(name: &str, value: &str) -> bool {
    Series::read([(name, value)].into_iter()).outcome != Outcome::UNKNOWN
}

/// Returns the instrumentations of one process whose requests another one has too. Each point comes with the name of its own.
pub fn repeated_scopes<'a, 'p>(points: impl Iterator<Item = (&'a str, ScrapedPoint<'p>)>) -> BTreeSet<&'a str> {
    let mut tallies: BTreeMap<&str, Tally> = BTreeMap::new();
    for (scope, point) in points {
        let tally = tallies.entry(scope).or_default();
        tally.add(&point.decoded(), point.sum.unwrap_or(0.0) * unit_ns(point.metric, "").unwrap_or(0.0));
        tally.make_cumulative();
    }
    let (scopes, tallies): (Vec<_>, Vec<_>) = tallies.into_iter().take(SCOPES_MAX).unzip();
    let kept = unrepeated(&tallies, |place| place);
    scopes.into_iter().zip(0..).filter(|(_, place)| !kept.contains(place)).map(|(scope, _)| scope).collect()
}

impl<'a> ScrapedPoint<'a> {
    /// Returns its method and its route, if it has a route.
    pub fn route(&self) -> Option<String> {
        let point = self.decoded();
        let series = point.series();
        let (request, mut name) = (series.attributes.request(series.span_name()), String::new());
        RouteTemplates::default().write_name(request.route_kind, request.method, &series.route(), &mut name);
        Some(name).filter(|name| !name.is_empty())
    }

    /// Returns whether it shows a success or a failure.
    pub fn has_outcome(&self) -> bool {
        self.decoded().series().outcome != Outcome::UNKNOWN
    }

    /// Returns why no requests of its series could count.
    pub fn flaw(&self) -> Option<Flaw> {
        let is_lasting = |flaw: &Flaw| matches!(flaw, Flaw::UnknownUnit | Flaw::NoBuckets | Flaw::TooWide);
        self.unit_ns().and_then(|unit_ns| self.decoded().all_requests(unit_ns)).err().filter(is_lasting)
    }

    /// Returns whether its requests count, as far as its labels and the exclusions decide.
    pub fn counts(&self, rules: &Rules) -> bool {
        let point = self.decoded();
        point.series().is_request() && point.meaning(rules).is_some()
    }

    /// Returns the times of some new requests, given their counts and their sum, or else those of all its requests.
    fn times(&self, new: Option<(&[u64], Option<f64>)>) -> Times {
        let (counts, sum) = new.unwrap_or((self.counts, self.sum));
        ScrapedPoint { labels: Vec::new(), counts, sum, ..*self }.decoded().all_requests(self.unit_ns()?)
    }

    fn unit_ns(&self) -> Result<f64, Flaw> {
        unit_ns(self.metric, "").ok_or(Flaw::UnknownUnit)
    }

    /// The result has some short interval.
    fn decoded(&self) -> Point<'a> {
        let ends = self.edges.first().zip(self.edges.last());
        let has_all_buckets = ends.is_some_and(|(first, last)| first.0.is_infinite() && last.1.is_infinite())
            && self.edges.is_sorted_by(|one, next| one.1 == next.0);
        let point = Point {
            attributes: self.labels.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
            start_ns: 1,
            end_ns: 2,
            count: self.counts.iter().fold(0, |total, count| total.saturating_add(*count)),
            sum: self.sum,
            counts: self.counts.to_vec(),
            ..Point::default()
        };
        match has_all_buckets {
            true => Point { bounds: self.edges[1..].iter().map(|(low, _)| *low).collect(), ..point },
            false => Point { sparse: self.edges, ..point },
        }
    }
}

impl Subtraction<'_> {
    /// Adds a scrape whose address it [takes](Subtraction::takes). `series_at` returns the resource attributes and the point of a reading.
    pub fn add_scrape<'a>(
        &mut self,
        sample: &Sample,
        series_at: impl Fn(usize) -> (Vec<(&'a str, &'a str)>, ScrapedPoint<'a>),
    ) {
        let rules = self.rules;
        let mut known_periods = None;
        let gains = self.subtract(sample);
        let mut borrowed = borrowed::lend(sample, &gains, |place, new| series_at(place).1.times(new));
        let counting =
            gains.into_iter().enumerate().filter(|(_, gain)| sample.readings[gain.place].kind != Kind::Lender);
        for (number, gain) in counting {
            let (attributes, point) = series_at(gain.place);
            let resource = resource(&attributes, rules);
            let instance = Arc::new(Instance::of(&resource, rules));
            // Sources share their points, so each must count for the periods of the others too.
            let of_sources =
                || Vec::from_iter(rules.cluster.histograms_of(&instance.app).filter(|period| period.source.is_some()));
            let periods = known_periods.get_or_insert_with(of_sources);
            let minutes =
                periods.iter().filter(|period| period.overlaps(&gain.minutes())).map(|period| period.minutes());
            let scope = Scope { minutes: minutes.collect(), is_divisible: true };
            let (point, unit_ns, encoding) = (point.decoded(), point.unit_ns(), Encoding::Protobuf);
            let (resource, borrowed) = (&resource, borrowed.remove(&number));
            self.keep(sample, gain, Origin { resource, instance, point, unit_ns, borrowed, encoding, periods, scope });
        }
    }
}

fn resource<'a>(attributes: &[(&str, &'a str)], rules: &Rules) -> Resource<'a> {
    let mut builder = ResourceBuilder::new(rules);
    attributes.iter().for_each(|(key, value)| builder.set(key.as_bytes(), (*value).into()));
    builder.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point<'a>(route: &'a str, edges: &'a [(f64, f64)], counts: &'a [u64]) -> ScrapedPoint<'a> {
        let labels = vec![("http_route", route), ("http_response_status_code", "200")];
        ScrapedPoint { metric: "request_seconds_by_view", labels, edges, counts, sum: Some(3.0) }
    }

    #[test]
    fn the_gaps_of_a_native_histogram_do_not_widen_its_bounds() {
        let point = point("/a", &[(0.25, 0.5), (2.0, 4.0)], &[2, 1]);
        let (distribution, bounds) = point.decoded().distribution(1e9).unwrap();
        assert_eq!(
            Vec::from_iter(distribution.buckets.iter().map(|bucket| bucket.high_ns)),
            [500_000_000, 4_000_000_000]
        );
        assert_eq!(bounds.width(), 2.0);
    }

    #[test]
    fn a_histogram_with_a_single_bucket_cannot_count() {
        assert_eq!(point("/a", &[(f64::NEG_INFINITY, f64::INFINITY)], &[3]).flaw(), Some(Flaw::NoBuckets));
    }

    #[test]
    fn of_two_instrumentations_with_the_same_requests_the_one_with_routes_counts() {
        let repeated = |count: u64| {
            let counts = [count];
            repeated_scopes(
                [("gin", point("/a", &[(0.5, 2.0)], &[3])), ("http", point("", &[(0.5, 2.0)], &counts))].into_iter(),
            )
        };
        assert_eq!((repeated(3), repeated(9)), (["http"].into(), [].into()));
    }
}
