//! Walks the resources of an `ExportMetricsServiceRequest`, and chooses the one histogram of each that describes its requests.

use super::point::{Encoded, Flaw, Histogram, Point};
use super::scopes::without_repeats;
use super::values::Distribution;
use super::{json, protobuf};
use crate::protocol::{Encoding, Malformed};
use crate::resource::Resource;
use crate::rules::Rules;
use hourmark_model::domain::{AppId, BucketBounds, HistogramPeriod};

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

/// The units in UCUM and in words, with their nanoseconds.
const UNITS: [(&str, &str, f64); 4] =
    [("s", "seconds", 1e9), ("ms", "milliseconds", 1e6), ("us", "microseconds", 1e3), ("ns", "nanoseconds", 1.0)];

/// A resource that has a valid app.
pub struct Sender<'r, 'a> {
    pub resource: &'r Resource<'a>,
    /// The name under which its events are stored.
    pub app: String,
    pub periods: Vec<&'r HistogramPeriod>,
    /// Its histograms of requests. They have the same name, come from different scopes, and have different requests.
    pub histograms: Vec<Histogram<'a>>,
}

/// Calls `visit` for each resource that has a valid app.
pub fn for_each_sender<'a>(
    body: &'a [u8],
    encoding: Encoding,
    rules: &Rules,
    visit: &mut dyn FnMut(&Sender<'_, 'a>) -> Result<(), Malformed>,
) -> Result<(), Malformed> {
    let mut visit_resource = |resource: &Resource<'a>, metrics: Encoded<'a>| {
        if AppId::check(&resource.app).is_err() {
            return Ok(());
        }
        let app = resource.stored_app(rules);
        let periods: Vec<_> = rules.cluster.histograms_of(&app).collect();
        let histograms = choose(metrics, periods.last().and_then(|period| period.metric.as_deref()))?;
        visit(&Sender { resource, app, periods, histograms })
    };
    match encoding {
        Encoding::Protobuf => protobuf::for_each_resource(body, rules, &mut visit_resource),
        Encoding::Json => json::for_each_resource(body, rules, &mut visit_resource),
    }
}

fn choose<'a>(metrics: Encoded<'a>, preferred: Option<&str>) -> Result<Vec<Histogram<'a>>, Malformed> {
    let (mut chosen, mut best) = (Vec::new(), usize::MAX);
    let mut consider = |histogram: Histogram<'a>| {
        let Some(rank) = preferred.into_iter().chain(NAMES).position(|name| name == histogram.name) else { return };
        // Any histogram is better than a summary.
        let rank = if histogram.is_summary { rank + NAMES.len() + 1 } else { rank };
        if rank < best {
            chosen.clear();
            best = rank;
        }
        if rank == best && chosen.len() <= HISTOGRAMS_MAX && histogram.has_points() {
            chosen.push(histogram);
        }
    };
    match metrics {
        Encoded::Protobuf(message) => protobuf::for_each_histogram(message, &mut consider)?,
        Encoded::Json(scopes) => json::for_each_histogram(scopes, &mut consider),
    }
    if chosen.len() > HISTOGRAMS_MAX {
        return Err(Malformed::TooManyHistograms);
    }
    without_repeats(chosen)
}

impl<'a> Histogram<'a> {
    /// Calls `visit` for each point that has requests, with `None` for a point that cannot be decoded.
    pub fn for_each_point(&self, visit: &mut dyn FnMut(Option<&Point<'a>>)) -> Result<(), Malformed> {
        let mut unless_empty = |point: Option<Point<'a>>| {
            if !point.as_ref().is_some_and(|point| point.is_empty() || !point.series().is_request()) {
                visit(point.as_ref());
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
        if self.is_summary {
            return Err(Flaw::NoBuckets);
        }
        if !self.is_delta {
            return Err(Flaw::Cumulative);
        }
        point.distribution(self.unit_ns().ok_or(Flaw::UnknownUnit)?)
    }

    fn has_points(&self) -> bool {
        match self.points {
            Encoded::Protobuf(message) => protobuf::has_points(message),
            Encoded::Json(list) => list.contains('{'),
        }
    }

    /// Prometheus clients put the unit at the end of the name.
    fn unit_ns(&self) -> Option<f64> {
        let unit = if self.unit.is_empty() { self.name.rsplit(['_', '.']).next()? } else { &*self.unit };
        UNITS.iter().find(|(symbol, word, _)| unit == *symbol || unit == *word).map(|(.., ns)| *ns)
    }
}
