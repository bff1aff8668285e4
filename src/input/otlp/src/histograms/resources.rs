//! Walks the resources of an `ExportMetricsServiceRequest`, and chooses the histograms of each that describe its requests.

use super::flaw::Flaw;
use super::identity::Identity;
use super::point::{Encoded, Histogram, Point};
use super::scopes::{merge_metrics, without_repeats};
use super::values::Distribution;
use super::{json, protobuf};
use crate::protocol::{Encoding, Malformed};
use crate::resource::Resource;
use crate::rules::Rules;
use hourmark_model::domain::{BucketBounds, EventTime, HistogramPeriod, Minute, NS_PER_MS};
use std::ops::Range;

/// The metrics of requests, the preferred one first. Some SDKs export the first two for the same requests.
const NAMES: [&str; 6] = [
    "http.server.request.duration",
    "http.server.duration",
    "http.server.requests",
    "http_server_request_duration_seconds",
    "http_server_requests_seconds",
    "http_request_duration_seconds",
];

/// A resource has one for each instrumentation, or for each batch that a Collector has joined.
const HISTOGRAMS_MAX: usize = 16_384;

/// The histograms with unknown names that are searched for requests, in each resource.
const LOOKALIKES_MAX: usize = 4;

/// The units in UCUM and in words, with their nanoseconds.
const UNITS: [(&str, &str, f64); 4] =
    [("s", "seconds", 1e9), ("ms", "milliseconds", 1e6), ("us", "microseconds", 1e3), ("ns", "nanoseconds", 1.0)];

/// A resource. Its app may be invalid.
pub struct Sender<'r, 'a> {
    pub resource: &'r Resource<'a>,
    pub identity: Identity,
    /// The name under which its events are stored.
    pub app: String,
    /// When its exports count, unless a source does.
    pub periods: Vec<&'r HistogramPeriod>,
    /// When a source counts its app.
    taken: Vec<&'r HistogramPeriod>,
    /// Its histograms of requests. They have different requests.
    pub histograms: Vec<Histogram<'a>>,
    /// Some histograms that are not read, but are named like those of requests.
    lookalikes: Vec<Histogram<'a>>,
}

/// Which requests of a point count.
#[derive(Debug, Clone, Default)]
pub struct Scope {
    /// The minutes in which its app counts from such histograms.
    pub minutes: Vec<Range<Minute>>,
    /// Whether a point that is only partly within them counts with its share of the time. Its requests may all be in the other part, where
    /// spans count them too. So without a user's command, that share is lost instead.
    pub is_divisible: bool,
}

impl Scope {
    /// Returns whether the requests of an interval are lost, because it is not whole within its minutes.
    pub fn cuts(&self, interval_ns: &Range<u64>) -> bool {
        let Range { start, end } = *interval_ns;
        let [first, last] = [start, end.saturating_sub(1).max(start)].map(|ns| Minute::at(EventTime(ns / NS_PER_MS)));
        !self.is_divisible && !self.minutes.iter().any(|minutes| minutes.contains(&first) && minutes.contains(&last))
    }
}

impl<'a> Sender<'_, 'a> {
    /// Returns the times in which its exports count, of those that overlap some minutes.
    pub fn switched(&self, minutes: &Range<Minute>) -> Vec<Range<Minute>> {
        let own = self.periods.iter().filter(|period| period.overlaps(minutes)).map(|period| period.minutes());
        self.taken.iter().map(|period| period.minutes()).fold(own.collect(), |left: Vec<_>, taken| {
            let around = |own: Range<Minute>| [own.start..own.end.min(taken.start), own.start.max(taken.end)..own.end];
            left.into_iter()
                .flat_map(around)
                .filter(|own| own.start.max(minutes.start) < own.end.min(minutes.end))
                .collect()
        })
    }

    /// Returns what counts of the requests in some minutes.
    pub fn scope(&self, minutes: &Range<Minute>) -> Scope {
        let mut periods = self.periods.iter().filter(|period| period.overlaps(minutes));
        Scope { minutes: self.switched(minutes), is_divisible: periods.any(|period| !period.is_automatic) }
    }

    /// Returns whether no period of its app has begun or will begin, apart from those that have ended.
    pub fn is_unswitched(&self) -> bool {
        self.periods.iter().chain(&self.taken).all(|period| period.to.is_some())
    }

    /// Returns a histogram with another name that has requests with a route, if it has none of the known ones.
    pub fn only_other_metric(&self) -> Option<&Histogram<'a>> {
        self.lookalikes.iter().filter(|_| self.histograms.is_empty()).find(|histogram| {
            let mut has_route = false;
            // A metric that is not read must not fail its export.
            _ = histogram.for_each_point(&mut |point| {
                has_route = has_route || point.is_some_and(|point| !point.series().route().is_empty());
            });
            has_route
        })
    }
}

/// Calls `visit` for each resource.
pub fn for_each_sender<'a>(
    body: &'a [u8],
    encoding: Encoding,
    rules: &Rules,
    visit: &mut dyn FnMut(&Sender<'_, 'a>) -> Result<(), Malformed>,
) -> Result<(), Malformed> {
    let mut visit_resource = |resource: &Resource<'a>, identity: Identity, metrics: Encoded<'a>| {
        let app = resource.stored_app(rules);
        let (periods, taken): (Vec<_>, _) = rules.cluster.histograms_of(&app).partition(|period| period.is_of(None));
        let [histograms, lookalikes] = choose(metrics, periods.last().and_then(|period| period.metric.as_deref()))?;
        visit(&Sender { resource, identity, app, periods, taken, histograms, lookalikes })
    };
    match encoding {
        Encoding::Protobuf => protobuf::for_each_resource(body, rules, &mut visit_resource),
        Encoding::Json => json::for_each_resource(body, rules, &mut visit_resource),
    }
}

/// Returns [`Sender::histograms`] and [`Sender::lookalikes`].
fn choose<'a>(metrics: Encoded<'a>, preferred: Option<&str>) -> Result<[Vec<Histogram<'a>>; 2], Malformed> {
    let (mut found, mut lookalikes) = (Vec::new(), Vec::new());
    let mut consider = |histogram: Histogram<'a>| {
        match preferred.into_iter().chain(NAMES).position(|name| name == histogram.name) {
            // Any histogram is better than a summary.
            Some(rank) if found.len() <= HISTOGRAMS_MAX && histogram.has_points() => {
                found.push(((histogram.is_summary, rank), histogram));
            }
            None if lookalikes.len() < LOOKALIKES_MAX && is_lookalike(&histogram.name) => lookalikes.push(histogram),
            _ => {}
        }
    };
    match metrics {
        Encoded::Protobuf(message) => protobuf::for_each_histogram(message, &mut consider)?,
        Encoded::Json(scopes) => json::for_each_histogram(scopes, &mut consider),
    }
    if found.len() > HISTOGRAMS_MAX {
        return Err(Malformed::TooManyHistograms);
    }
    found.sort_by_key(|(rank, _)| *rank);
    // The user has said which metric describes the requests.
    let is_chosen = found.first().is_some_and(|(_, first)| !first.is_summary && preferred == Some(&*first.name));
    let by_name = found.chunk_by(|(one, _), (next, _)| one == next).take(if is_chosen { 1 } else { usize::MAX });
    let by_name = by_name.map(|all| without_repeats(all.iter().map(|(_, histogram)| histogram.clone()).collect()));
    Ok([merge_metrics(by_name.collect::<Result<_, _>>()?)?, lookalikes])
}

fn is_lookalike(name: &str) -> bool {
    let is_of_times = ["duration", "latency", "seconds"].iter().any(|word| name.contains(word));
    is_of_times && name.contains("http") && !name.contains("client")
}

impl<'a> Histogram<'a> {
    /// Calls `visit` for each point that has requests, with `None` for a point that cannot be decoded.
    pub fn for_each_point(&self, visit: &mut dyn FnMut(Option<&Point<'a>>)) -> Result<(), Malformed> {
        self.for_each_owned_point(&mut |point| {
            if point.as_ref().is_none_or(|point| point.series().is_request()) {
                visit(point.as_ref());
            }
        })
    }

    /// Like [`Histogram::for_each_point`], also for the points that describe something else than requests.
    pub fn for_each_owned_point(&self, visit: &mut dyn FnMut(Option<Point<'a>>)) -> Result<(), Malformed> {
        let mut unless_empty = |point: Option<Point<'a>>| {
            if !point.as_ref().is_some_and(Point::is_empty) {
                visit(point);
            }
        };
        match self.points {
            Encoded::Protobuf(message) if self.is_summary => {
                protobuf::for_each_summary_point(message, &mut unless_empty)?
            }
            Encoded::Protobuf(message) => protobuf::for_each_point(message, self.is_exponential, &mut unless_empty)?,
            Encoded::Json(list) => json::for_each_point(list, self.is_exponential, &mut unless_empty),
        }
        Ok(())
    }

    /// Checks one of its points.
    pub fn distribution(&self, point: &Point<'_>) -> Result<(Distribution, BucketBounds), Flaw> {
        let unit_ns = self.unit_ns(point)?;
        if self.is_delta { point.distribution(unit_ns) } else { point.all_requests(unit_ns) }
    }

    /// Returns the nanoseconds of its unit, unless a point cannot count whatever its numbers are.
    pub fn unit_ns(&self, point: &Point<'_>) -> Result<f64, Flaw> {
        if self.is_summary {
            return Err(Flaw::NoBuckets);
        }
        if !point.has_time() {
            return Err(Flaw::NoTime);
        }
        if self.is_ambiguous {
            return Err(Flaw::SecondMetric);
        }
        unit_ns(&self.name, &self.unit).ok_or(Flaw::UnknownUnit)
    }

    fn has_points(&self) -> bool {
        match self.points {
            Encoded::Protobuf(message) => protobuf::has_points(message),
            Encoded::Json(list) => list.contains('{'),
        }
    }
}

/// Returns the nanoseconds of a metric's unit. Prometheus clients state no unit, but have it in the name, usually at the end.
pub fn unit_ns(name: &str, unit: &str) -> Option<f64> {
    let ns_of =
        |unit: &str| UNITS.iter().find(|(symbol, word, _)| unit == *symbol || unit == *word).map(|(.., ns)| *ns);
    if !unit.is_empty() {
        return ns_of(unit);
    }
    // OpenTelemetry's exporter for Node.js leaves the unit out, and the conventions prescribe it.
    if name == "http_server_request_duration" {
        return ns_of("s");
    }
    if name == "envoy_http_downstream_rq_time" {
        return ns_of("ms");
    }
    let mut parts = name.rsplit(['_', '.']);
    ns_of(parts.next()?).or_else(|| parts.filter(|part| part.ends_with("seconds")).find_map(ns_of))
}
