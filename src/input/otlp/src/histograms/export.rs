//! The second pass over an export of metrics. It makes the events, and hands them to the write path like those of spans.

use super::attributes::attributes_of;
use super::point::Point;
use super::resources::{Sender, for_each_sender};
use super::survey::{Division, Survey};
use super::values::Value;
use crate::export::{identify, log_sparingly};
use crate::protocol::{Encoding, Malformed, Signal};
use crate::resource::SelectedLabels;
use crate::response::{PartialSuccess, explain};
use crate::rules::Rules;
use crate::traces::write_hex;
use bytes::Bytes;
use hourmark_ingest::intake::catching_panics;
use hourmark_ingest::{BodyHash, Error, Intake, Permit, Source, Submission};
use hourmark_model::domain::{Annotation, Details, Event, EventTime, NS_PER_MS, Outcome};
use hourmark_model::format::Overflow;
use hourmark_readers::{Encoding as Compression, Sink};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The memory of an event while it is generated, collected and encoded. A tiny body can claim any count, so its size says nothing.
const EVENT_BYTES: usize = 128;

/// 2 ^ 64 divided by the golden ratio. Any run of its multiples is spread evenly over the range of a `u64`.
const GOLDEN_STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// Ingests the histograms of switched apps, and returns when their events are durable.
///
/// `survey` is that of the uncompressed `message`, whose bytes `permit` has reserved. [`Survey::widened`] must be stored already.
pub async fn export(
    intake: &Intake,
    rules: Rules,
    encoding: Encoding,
    message: Bytes,
    survey: Survey,
    mut permit: Permit,
) -> Result<PartialSuccess, Error> {
    let division = survey.division()?;
    let Survey { mut rejected, rejection: mut explanation, .. } = survey;
    if division.events > 0 {
        permit.grow(division.events as usize * EVENT_BYTES)?;
        let (message, permit, identity) =
            identify(intake, Signal::Metrics, &rules, (encoding, Compression::Identity), message, permit).await?;
        let source = Arc::new(Histograms { message, encoding, rules, division, rejected: AtomicU64::new(0) });
        let submission = Submission { source: source.clone(), key: Some(identity), is_strict: false };
        let rejections = intake.submit(submission, permit).await?.rejections;
        rejected += source.rejected.load(Ordering::Relaxed);
        if explanation.is_empty() {
            explanation = match rejections.listed.first() {
                Some((_, reason)) => format!("a histogram point was rejected: {}", explain(*reason)),
                None => PartialSuccess::of(&rejections).message().to_owned(),
            };
        }
    }
    if rejected > 0 {
        static WITH_REJECTED_POINTS: AtomicU64 = AtomicU64::new(0);
        log_sparingly(&WITH_REJECTED_POINTS, &explanation);
    }
    Ok(PartialSuccess::of_points(rejected, explanation))
}

struct Histograms {
    message: Bytes,
    encoding: Encoding,
    rules: Rules,
    division: Division,
    /// The points of which the last read has rejected any event.
    rejected: AtomicU64,
}

impl Source for Histograms {
    fn overflow(&self) -> Overflow {
        // An exporter drops a rejected export instead of dividing it.
        Overflow::Merge
    }

    fn bytes(&self) -> usize {
        self.message.len() + self.division.events as usize * EVENT_BYTES
    }

    /// The sequence number covers the whole message already, so nothing is hashed here.
    fn read(&self, sink: &mut Sink<'_>, _: &mut BodyHash) -> Result<(), Error> {
        let rejected = catching_panics(|| {
            read_histograms(&self.message, self.encoding, &self.rules, self.division, sink)
                .map_err(|error| Error::Unread(error.to_string()))
        })?;
        self.rejected.store(rejected, Ordering::Relaxed);
        Ok(())
    }
}

/// Gives `sink` the events of all points that count. Returns the number of points of which it has rejected any event.
pub(super) fn read_histograms(
    body: &[u8],
    encoding: Encoding,
    rules: &Rules,
    division: Division,
    sink: &mut Sink<'_>,
) -> Result<u64, Malformed> {
    let mut writer = Writer { rules, encoding, sink, points: 0, rejected: 0 };
    for_each_sender(body, encoding, rules, &mut |sender| {
        for histogram in sender.histograms.iter().filter(|_| !sender.periods.is_empty()) {
            histogram.for_each_point(&mut |point| {
                let is_switched = |point: &&Point<'_>| sender.periods.iter().any(|one| one.overlaps(&point.minutes()));
                // The survey has reported the flawed points.
                if let Some(point) = point.filter(is_switched)
                    && let Ok((distribution, _)) = histogram.distribution(point)
                {
                    writer.push(sender, point, &distribution.values(division.weight(distribution.count)));
                }
            })?;
        }
        Ok(())
    })?;
    Ok(writer.rejected)
}

struct Writer<'w, 's> {
    rules: &'w Rules,
    encoding: Encoding,
    sink: &'w mut Sink<'s>,
    points: u64,
    rejected: u64,
}

impl Writer<'_, '_> {
    fn push(&mut self, sender: &Sender<'_, '_>, point: &Point<'_>, values: &[Value]) {
        let rules = self.rules;
        self.points += 1;
        let attributes = attributes_of(point);
        let request = attributes.request("");
        let route_kind = request.route_kind;
        let route = request.route.concat();
        if rules.excludes(&request, (route_kind, &route), &attributes, &mut String::new()) {
            return;
        }
        let outcome =
            rules.error_statuses.apply(request.status, Outcome::new(request.status, Some(request.has_failed)));
        let mut selected = SelectedLabels::default();
        point.attributes.iter().for_each(|(key, value)| selected.set(&rules.labels, key.as_bytes(), value.clone()));
        let labels = sender.resource.point_labels(&rules.labels, &selected, self.sink.label_sets());
        self.sink.set_route_kind(route_kind);

        let mut trace_id = Vec::new();
        let mut has_rejection = false;
        for (value, spread_ns) in values.iter().zip(spread_times(point, self.points)) {
            let exemplar = value.exemplar.map(|place| &point.exemplars[place]);
            // An exemplar was recorded when its request ended, and an event has the time at which it began.
            let began_ns = exemplar.map(|exemplar| exemplar.time_ns.saturating_sub(value.time.0).max(point.start_ns));
            let time = EventTime(began_ns.unwrap_or(spread_ns) / NS_PER_MS);
            if !sender.resource.has_histograms_at(rules, time) {
                continue;
            }
            write_hex(exemplar.map_or(&[], |exemplar| &exemplar.trace_id), self.encoding, &mut trace_id);
            let details = Details { method: request.method, route: &route, outcome, weight: value.weight };
            let annotation = Annotation { trace_id: &trace_id, message: "" };
            let event = Event { labels, annotation, ..Event::new(&sender.resource.app, time, value.time, details) };
            has_rejection |= self.sink.push(self.points, &event).is_none();
        }
        self.rejected += u64::from(has_rejection);
    }
}

/// Returns times within a point's interval. Neighbors are far apart, so that each part of the interval gets its share of every bucket.
fn spread_times(point: &Point<'_>, number: u64) -> impl Iterator<Item = u64> {
    let (start_ns, length_ns) = (point.start_ns, u128::from(point.end_ns - point.start_ns));
    // Otherwise the first requests of all points would have the same time.
    let first = xxh3_64_with_seed(&point.end_ns.to_le_bytes(), number);
    let places = std::iter::successors(Some(first), |place| Some(place.wrapping_add(GOLDEN_STEP)));
    places.map(move |place| start_ns + ((u128::from(place) * length_ns) >> 64) as u64)
}
