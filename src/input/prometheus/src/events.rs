//! Turns consecutive points into batches of events, in the same way as the histograms of OTLP. Pure.

use crate::labels::resource;
use crate::point::{Point, time_of};
use crate::rules::Difference;
use crate::scrapes::as_point;
use hourmark_model::domain::HistogramPeriod;
use hourmark_model::format::{BatchBuilder, SourceId};
use hourmark_otlp::Rules;
use hourmark_otlp::histograms::{Conversion, Flaw, scraped_instance};
use hourmark_pull::Destination;
use hourmark_readers::Batches;
use std::collections::BTreeSet;
use std::sync::Arc;

const INVALID_APP: &str =
    "the name of their app is too long, or has a control character; choose another label with --app";

/// What decides the events of a source.
pub struct Converter {
    pub source: SourceId,
    pub rules: Rules,
    pub metrics: Arc<[String]>,
    pub app_label: Option<String>,
}

/// The events and the losses of some points.
pub struct Chunk {
    pub batches: Batches,
    /// The periods whose bounds must be stored before the events.
    pub widened: Vec<HistogramPeriod>,
    pub skipped: Vec<Skipped>,
}

/// Requests that do not count, although their app is the source's.
pub struct Skipped {
    /// Empty if its name is invalid.
    pub app: String,
    pub reason: String,
    /// At most this many.
    pub requests: u64,
}

impl Converter {
    /// Returns the apps of some points, apart from those with invalid names.
    pub fn apps(&self, points: &[Point]) -> BTreeSet<String> {
        let series = BTreeSet::from_iter(points.iter().map(|point| (&point.target, &point.difference.series.labels)));
        let resources = series.into_iter().map(|(target, own)| resource(target, own, self.app_label.as_deref()));
        resources.filter_map(|resource| Some(scraped_instance(&resource, &self.rules)?.app)).collect()
    }

    /// Returns `None` if the events would not fit into a batch. `range_end` is the topic partition, and the offset after the points.
    pub fn convert(&self, points: &[Point], destination: &Destination, range_end: (i32, u64)) -> Option<Chunk> {
        let mut conversion = Conversion::new(&self.rules, self.source);
        let mut skipped = Vec::new();
        for point in points {
            skipped.extend(self.add(point, &mut conversion));
        }
        let (events, widened) = conversion.finish()?;

        let mut builder = BatchBuilder::default();
        let partition_of = destination.partition_of(range_end.0, range_end.1);
        let mut sink = destination.sink(&mut builder, destination.limits, &partition_of);
        if self.rules.splits_environments {
            sink.split_environments();
        }
        for (instance, requests) in events.write(&mut sink) {
            skipped.push(Skipped { app: instance.app, reason: Flaw::TimeOutOfRange.to_string(), requests });
        }
        Some(Chunk { batches: Destination::finish(sink).0, widened, skipped })
    }

    fn add(&self, point: &Point, conversion: &mut Conversion<'_>) -> Option<Skipped> {
        let Difference { series, begin_ms, requests, doubt } = &point.difference;
        let resource = resource(&point.target, &series.labels, self.app_label.as_deref());
        let times_ms = *begin_ms..time_of(point.offset).0;
        let scraped = as_point(series, requests, &self.metrics);
        let flaw = conversion.add(&resource, times_ms, point.offset, &scraped, doubt.map(|_| Flaw::Unproven)).err()?;
        let (app, reason) = match scraped_instance(&resource, &self.rules) {
            Some(instance) => (instance.app, doubt.map_or_else(|| flaw.to_string(), |doubt| doubt.to_string())),
            None => (String::new(), INVALID_APP.to_owned()),
        };
        Some(Skipped { app, reason, requests: requests.count() })
    }
}
