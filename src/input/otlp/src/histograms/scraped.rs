//! Turns the points that a source has read from Prometheus into events, by the rules for those of an export. Pure.

use super::collected::{Collected, Requests, shared, text_bytes};
use super::division::Division;
use super::export::Piece;
use super::flaw::Flaw;
use super::point::Point;
use super::resources::unit_ns;
use super::scopes::{SCOPES_MAX, Tally, unrepeated};
use super::survey::widen;
use super::values::Distribution;
use crate::instance::Instance;
use crate::resource::{Resource, ResourceBuilder};
use crate::rules::Rules;
use hourmark_model::domain::{
    AppId, BucketBounds, EventTime, HistogramPeriod, LossReason, Minute, NS_PER_MS, Outcome, RouteTemplates,
};
use hourmark_model::format::SourceId;
use hourmark_readers::Sink;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// Some requests of one series.
pub struct ScrapedPoint<'a> {
    /// Its name, which ends with the unit of the numbers.
    pub metric: &'a str,
    /// Those that are not its target's.
    pub labels: Vec<(&'a str, &'a str)>,
    /// Where each bucket begins and ends, ascending.
    pub edges: &'a [(f64, f64)],
    /// The requests in each bucket.
    pub counts: &'a [u64],
    /// Their total time.
    pub sum: f64,
}

/// Collects the points of one batch.
pub struct Conversion<'r> {
    rules: &'r Rules,
    source: SourceId,
    /// The source's periods of each app so far.
    periods: BTreeMap<String, Vec<&'r HistogramPeriod>>,
    collected: Collected,
    widened: Vec<HistogramPeriod>,
}

/// Events that fit into a batch.
pub struct ScrapedEvents {
    collected: Arc<Collected>,
    piece: Arc<Piece>,
}

/// Returns the process with these resource attributes; `None` if the name of its app is invalid.
pub fn scraped_instance(attributes: &[(&str, &str)], rules: &Rules) -> Option<Instance> {
    let resource = resource(attributes, rules);
    AppId::check(&resource.app).is_ok().then(|| Instance::of(&resource, rules))
}

/// Returns the instrumentations of one process whose requests another one has too. Each point comes with the name of its own.
pub fn repeated_scopes<'a, 'p>(points: impl Iterator<Item = (&'a str, ScrapedPoint<'p>)>) -> BTreeSet<&'a str> {
    let mut tallies: BTreeMap<&str, Tally> = BTreeMap::new();
    for (scope, point) in points {
        tallies.entry(scope).or_default().add(&point.decoded(), point.sum * unit_ns(point.metric, "").unwrap_or(0.0));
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
        self.distribution(&self.decoded()).err().filter(is_lasting)
    }

    fn distribution(&self, decoded: &Point<'_>) -> Result<(Distribution, BucketBounds), Flaw> {
        decoded.distribution(unit_ns(self.metric, "").ok_or(Flaw::UnknownUnit)?)
    }

    /// The result has some short interval. A long one is suspicious only in an export, because a source has proven its requests new.
    fn decoded(&self) -> Point<'a> {
        let ends = self.edges.first().zip(self.edges.last());
        let has_all_buckets = ends.is_some_and(|(first, last)| first.0.is_infinite() && last.1.is_infinite())
            && self.edges.is_sorted_by(|one, next| one.1 == next.0);
        let point = Point {
            attributes: self.labels.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
            start_ns: 1,
            end_ns: 2,
            count: self.counts.iter().fold(0, |total, count| total.saturating_add(*count)),
            sum: Some(self.sum),
            counts: self.counts.to_vec(),
            ..Point::default()
        };
        match has_all_buckets {
            true => Point { bounds: self.edges[1..].iter().map(|(low, _)| *low).collect(), ..point },
            false => Point { sparse: self.edges, ..point },
        }
    }
}

impl<'r> Conversion<'r> {
    /// Begins a batch of a source.
    pub fn new(rules: &'r Rules, source: SourceId) -> Conversion<'r> {
        Conversion { rules, source, periods: BTreeMap::new(), collected: Collected::default(), widened: Vec::new() }
    }

    /// Adds the requests of a point within the times in which the source counts their app. `offset` is its place in the source.
    ///
    /// If the source has found a `flaw`, or the point has one, its requests become a loss, and the flaw is returned.
    pub fn add(
        &mut self,
        attributes: &[(&str, &str)],
        times_ms: Range<u64>,
        offset: u64,
        point: &ScrapedPoint<'_>,
        flaw: Option<Flaw>,
    ) -> Result<(), Flaw> {
        let Conversion { rules, source, .. } = *self;
        let resource = resource(attributes, rules);
        AppId::check(&resource.app).map_err(|_| Flaw::Invalid)?;
        let instance = Arc::new(Instance::of(&resource, rules));
        let own = || rules.cluster.histograms_of(&instance.app).filter(|period| period.is_of(Some(source))).collect();
        let periods = self.periods.entry(instance.app.clone()).or_insert_with(own);
        let minutes = Minute::at(EventTime(times_ms.start))..Minute(Minute::at(EventTime(times_ms.end)).0 + 1);
        let is_unread = |period: &HistogramPeriod| period.source.iter().all(|source| offset >= source.first_offset);
        let periods = Vec::from_iter(periods.iter().filter(|period| period.overlaps(&minutes) && is_unread(period)));
        let decoded = point.decoded();
        if periods.is_empty() || !decoded.series().is_request() {
            return Ok(());
        }
        let switched = Vec::from_iter(periods.iter().map(|period| period.minutes()));
        let (distribution, bounds) = match flaw.map_or_else(|| point.distribution(&decoded), Err) {
            Ok(checked) => checked,
            Err(_) if decoded.meaning(rules).is_none() => return Ok(()),
            Err(flaw) => {
                self.collected.losses.add_point(&instance, flaw, times_ms, decoded.count, &switched);
                return Err(flaw);
            }
        };
        periods.iter().for_each(|period| widen(&mut self.widened, period, &bounds));
        self.collected.points.push(Requests {
            app: resource.app.as_str().into(),
            instance,
            switched,
            shared: shared(&resource, &decoded, rules, &mut self.collected.labels),
            interval_ns: times_ms.start * NS_PER_MS..times_ms.end * NS_PER_MS,
            distribution,
            exemplars: Vec::new(),
            text_bytes: text_bytes(&decoded),
            seed: Some(offset),
        });
        Ok(())
    }

    /// Returns the events, and the periods whose bounds must be stored before them; `None` if they do not fit into a batch.
    pub fn finish(self) -> Option<(ScrapedEvents, Vec<HistogramPeriod>)> {
        let collected = Arc::new(self.collected);
        let fits = Division::SCRAPED.pieces(&collected.points).len() <= 1;
        let piece = Piece::new(&collected, 0..collected.points.len(), Division::SCRAPED);
        fits.then_some((ScrapedEvents { collected, piece }, self.widened))
    }
}

impl ScrapedEvents {
    /// Gives `sink` the events and the losses. Returns the process and the requests of each point of which it has rejected any event.
    pub fn write(&self, sink: &mut Sink<'_>) -> Vec<(Instance, u64)> {
        let rejected =
            self.piece.write(LossReason::Skipped, sink).into_iter().map(|place| &self.collected.points[place]);
        rejected.map(|point| (Instance::clone(&point.instance), point.distribution.count)).collect()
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
    use crate::histograms::tests::switched;
    use hourmark_model::domain::{Loss, PeriodSource};
    use hourmark_model::format::BatchBuilder;

    fn point<'a>(route: &'a str, edges: &'a [(f64, f64)], counts: &'a [u64]) -> ScrapedPoint<'a> {
        let labels = vec![("http_route", route), ("http_response_status_code", "200")];
        ScrapedPoint { metric: "request_seconds_by_view", labels, edges, counts, sum: 3.0 }
    }

    #[test]
    fn the_gaps_of_a_native_histogram_do_not_widen_its_bounds() {
        let point = point("/a", &[(0.25, 0.5), (2.0, 4.0)], &[2, 1]);
        let (distribution, bounds) = point.distribution(&point.decoded()).unwrap();
        assert_eq!(
            Vec::from_iter(distribution.buckets.iter().map(|bucket| bucket.high_ns)),
            [500_000_000, 4_000_000_000]
        );
        assert_eq!(bounds.width(), 2.0);
    }

    #[test]
    fn skipped_requests_are_lost_unless_they_are_excluded_or_another_source_has_read_them() {
        let source = SourceId(1);
        let mut rules = Rules { exclude: vec!["/metrics".parse().unwrap()], ..switched(Minute(10)) };
        Arc::make_mut(&mut rules.cluster).histograms[0].source =
            Some(PeriodSource { first_offset: 5, ..PeriodSource::new(source, "metrics") });
        let mut conversion = Conversion::new(&rules, source);
        for (route, offset, result) in [("/a", 5, Err(Flaw::Unproven)), ("/a", 4, Ok(())), ("/metrics", 5, Ok(()))] {
            let (attributes, point) = ([("service.name", "shop")], point(route, &[(0.5, 2.0)], &[400]));
            // The first quarter is before the source's period.
            assert_eq!(conversion.add(&attributes, 585_000..645_000, offset, &point, Some(Flaw::Unproven)), result);
        }

        let mut builder = BatchBuilder::default();
        let mut sink = Sink::unlimited(&mut builder);
        sink.keep_losses(EventTime(0), &|_| true);
        conversion.finish().unwrap().0.write(&mut sink);
        let loss = Loss { cause: Some("unproven"), ..Loss::new("shop", Minute(10), LossReason::Skipped) };
        assert_eq!(sink.take_losses(), [(loss, 300)].into());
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
