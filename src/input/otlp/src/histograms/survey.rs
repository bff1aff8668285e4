//! The first pass over an export of metrics. It finds out what the export would store, without making any event.

use super::attributes::Shown;
use super::collected::memory_bytes;
use super::flaw::Flaw;
use super::point::{Histogram, Point};
use super::resources::{Sender, for_each_sender};
use crate::instance::{Instance, Reporter};
use crate::losses::{Losses, UNKNOWN_MINUTE};
use crate::namespaces::SERVICES_MAX;
use crate::protocol::{Encoding, Malformed};
use crate::response::explain;
use crate::rules::Rules;
use crate::unreported::Unreported;
use hourmark_ingest::Error;
use hourmark_model::domain::{AppId, BucketBounds, HistogramPeriod, Minute, NS_PER_MS};
use hourmark_model::format::Address;
use hourmark_readers::Reason;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// The most buckets with requests in an export. A Collector's default batch has 8,192 points, and an SDK's point at most 160 buckets.
const BUCKETS_MAX: usize = 1_500_000;

/// A point without a time counts as switched if its app has not been switched back.
const UNKNOWN_TIME: Range<Minute> = UNKNOWN_MINUTE..Minute(UNKNOWN_MINUTE.0 + 1);

/// What an export of metrics has.
#[derive(Debug, Default)]
pub struct Survey {
    /// The services that have sent any metrics. Resources without one, such as hosts, are left out.
    pub senders: BTreeSet<String>,
    /// Those with requests in a histogram, and the first reason why a point cannot count.
    pub histogram_senders: BTreeMap<String, Option<Flaw>>,
    /// What the points of each of them show.
    pub shown: BTreeMap<String, Shown>,
    /// The instances of switched apps that have requests in a known histogram, also if its points are rejected.
    pub reporters: BTreeSet<Reporter>,
    /// The requests of those that have only a histogram with another name.
    pub unreported: Unreported,
    /// For each app that does not count from histograms, the busiest stream that could count.
    pub unswitched: BTreeMap<String, Witness>,
    /// Where the cumulative points that count are stored.
    pub addresses: BTreeSet<Address>,
    /// The apps of these points.
    pub cumulative_apps: BTreeSet<String>,
    /// The apps that get events from deltas.
    pub counted_apps: BTreeSet<String>,
    /// The periods whose bounds do not hold for these events, with the bounds that do. They must be stored before the events.
    pub widened: Vec<HistogramPeriod>,
    /// The number of flawed points of switched apps.
    pub(super) rejected: u64,
    /// Their requests.
    pub(super) losses: Losses,
    /// Why the first of them was rejected.
    pub(super) rejection: String,
    /// The buckets with requests in the points that count.
    buckets: usize,
    /// The memory that these points take once they are collected.
    memory_bytes: usize,
}

/// A point that shows requests of an app, so that the app would have events in its time if it sent spans.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Witness {
    /// Identifies its stream; `None` for a delta.
    pub stream: Option<u64>,
    /// Its requests.
    pub count: u64,
    /// When they have happened. It begins at 0 if that is unknown.
    pub times_ms: Range<u64>,
}

/// Surveys an uncompressed `ExportMetricsServiceRequest`. Its cost depends only on the size of the body.
pub fn survey(body: &[u8], encoding: Encoding, rules: &Rules) -> Result<Survey, Error> {
    let mut survey = Survey::default();
    let mut unreported = Losses::default();
    for_each_sender(body, encoding, rules, &mut |sender| {
        if AppId::check(&sender.resource.app).is_err() {
            return survey.reject_nameless(sender, rules);
        }
        let instance = Arc::new(Instance::of(sender.resource, rules));
        if !sender.periods.is_empty()
            && let Some(histogram) = sender.only_other_metric()
        {
            _ = histogram.for_each_point(&mut |point| {
                lose(&mut unreported, sender, &instance, Flaw::OtherMetric, point, rules);
            });
        }
        if survey.senders.len() < SERVICES_MAX {
            survey.senders.extend(sender.resource.named_app(rules));
        }
        sender.histograms.iter().try_for_each(|histogram| survey.add(sender, &instance, histogram, rules))
    })
    .map_err(|error| Error::Unread(error.to_string()))?;
    Ok(Survey { unreported: Unreported::new(body, unreported), ..survey })
}

impl Survey {
    /// Returns whether any point belongs to an app and a time that are switched to histograms.
    pub fn has_switched_points(&self) -> bool {
        self.rejected > 0 || self.buckets > 0 || !self.addresses.is_empty()
    }

    /// Returns the memory that the points need while they are stored. Fails if they are too many.
    pub(super) fn memory_bytes(&self) -> Result<usize, Error> {
        if self.buckets > BUCKETS_MAX {
            let advice = "send fewer points at a time (send_batch_max_size in a Collector)";
            return Err(Error::Unread(format!("it has more than {BUCKETS_MAX} buckets with requests: {advice}")));
        }
        Ok(self.memory_bytes)
    }

    fn add(
        &mut self,
        sender: &Sender<'_, '_>,
        instance: &Arc<Instance>,
        histogram: &Histogram<'_>,
        rules: &Rules,
    ) -> Result<(), Malformed> {
        let mut first_flaw = None;
        let mut shown = self.shown.get(&sender.app).copied().unwrap_or_default();
        histogram.for_each_point(&mut |point| {
            point.into_iter().for_each(|point| shown.add(point));
            if let Some(point) = point.filter(|_| sender.is_unswitched()) {
                self.note_witness(sender, histogram, point, rules);
            }
            if let Some(point) = point.filter(|point| !histogram.is_delta && point.has_time() && rules.stores_points) {
                // A point is checked when it has new requests. The first one shows what is wrong with all of them.
                first_flaw.get_or_insert_with(|| histogram.distribution(point).err());
                return self.note_address(sender, point);
            }
            let checked = point.ok_or(Flaw::Invalid).and_then(|point| histogram.distribution(point));
            let checked =
                checked.and_then(|checked| if histogram.is_delta { Ok(checked) } else { Err(Flaw::Cumulative) });
            first_flaw = Some(first_flaw.flatten().or(checked.as_ref().err().copied()));
            let minutes = point.filter(|point| point.has_time()).map_or(UNKNOWN_TIME, |point| point.minutes());
            match checked {
                Ok((distribution, bounds)) => {
                    let mut periods = sender.periods.iter().filter(|period| period.overlaps(&minutes)).peekable();
                    if let Some(point) = point.filter(|_| periods.peek().is_some()) {
                        self.memory_bytes += memory_bytes(&sender.app, point, &distribution);
                        self.count(&sender.app, distribution.buckets.len());
                    }
                    for period in periods {
                        widen(&mut self.widened, period, &bounds);
                    }
                }
                Err(flaw) => {
                    // A cumulative point begins when its process did, so only its end says whether its app is switched.
                    let end = Minute(minutes.end.0 - 1)..minutes.end;
                    if sender.periods.iter().any(|period| period.overlaps(&end)) {
                        lose(&mut self.losses, sender, instance, flaw, point, rules);
                        self.reject(|| format!("{} of {} was rejected, because {flaw}", histogram.name, sender.app));
                    }
                }
            }
        })?;
        if first_flaw.is_some() && !sender.periods.is_empty() && self.reporters.len() < SERVICES_MAX {
            self.reporters.insert(Reporter::of(Instance::clone(instance), &histogram.name));
        }
        if let Some(flaw) = first_flaw.filter(|_| self.histogram_senders.len() < SERVICES_MAX) {
            let known = self.histogram_senders.entry(sender.app.clone()).or_default();
            *known = known.or(flaw);
            self.shown.insert(sender.app.clone(), shown);
        }
        Ok(())
    }

    fn note_address(&mut self, sender: &Sender<'_, '_>, point: &Point<'_>) {
        if sender.address_of(point).is_some_and(|address| self.addresses.insert(address)) {
            self.cumulative_apps.insert(sender.app.clone());
        }
    }

    fn note_witness(&mut self, sender: &Sender<'_, '_>, histogram: &Histogram<'_>, point: &Point<'_>, rules: &Rules) {
        let is_busiest = self
            .unswitched
            .get(&sender.app)
            .map_or(self.unswitched.len() < SERVICES_MAX, |known| known.count < point.count);
        if is_busiest && rules.stores_points && point.meaning(rules).is_some() && histogram.distribution(point).is_ok()
        {
            let stream =
                (!histogram.is_delta).then(|| histogram.series_of(point) ^ sender.identity.hash ^ point.start_ns);
            let times_ms = point.start_ns / NS_PER_MS..point.end_ns / NS_PER_MS;
            self.unswitched.insert(sender.app.clone(), Witness { stream, count: point.count, times_ms });
        }
    }

    /// Rejects the points of a resource without a valid app, unless no app is switched. The resource may belong to any of them.
    fn reject_nameless(&mut self, sender: &Sender<'_, '_>, rules: &Rules) -> Result<(), Malformed> {
        if !rules.cluster.histograms.iter().any(|period| period.overlaps(&UNKNOWN_TIME)) {
            return Ok(());
        }
        sender.histograms.iter().try_for_each(|histogram| {
            let why = || format!("{} was rejected: {}", histogram.name, explain(Reason::BadAppId));
            histogram.for_each_point(&mut |_| self.reject(why))
        })
    }

    fn count(&mut self, app: &str, buckets: usize) {
        self.buckets += buckets;
        // Beyond the limit, the export is rejected, and its further apps must not take memory.
        if self.buckets <= BUCKETS_MAX && !self.counted_apps.contains(app) {
            self.counted_apps.insert(app.to_owned());
        }
    }

    pub(super) fn reject(&mut self, explain: impl FnOnce() -> String) {
        if self.rejected == 0 {
            self.rejection = explain();
        }
        self.rejected += 1;
    }
}

/// Adds the requests of a point that would count without its flaw. A point that cannot be decoded stands for one request.
fn lose(
    losses: &mut Losses,
    sender: &Sender<'_, '_>,
    instance: &Arc<Instance>,
    flaw: Flaw,
    point: Option<&Point<'_>>,
    rules: &Rules,
) {
    if point.is_some_and(|point| point.meaning(rules).is_none()) {
        return;
    }
    let requests = point.map_or(1, Point::requests_max);
    match point.filter(|point| point.has_time()) {
        Some(point) => {
            let times_ms = point.start_ns / NS_PER_MS..point.end_ns / NS_PER_MS;
            // The start of a flawed point may be wrong, so the periods are not narrowed to its minutes.
            losses.add_point(instance, flaw, times_ms, requests, &sender.switched(&(Minute(0)..UNKNOWN_TIME.end)));
        }
        None if sender.switched(&UNKNOWN_TIME).is_empty() => {}
        None => losses.add(instance, flaw, UNKNOWN_MINUTE, requests),
    }
}

/// Notes the bounds that a period needs for some events, unless it has them.
pub(super) fn widen(widened: &mut Vec<HistogramPeriod>, period: &HistogramPeriod, bounds: &BucketBounds) {
    let bounds = period.bounds.union(bounds);
    if bounds == period.bounds {
        return;
    }
    match widened.iter_mut().find(|known| (&known.apps, known.from) == (&period.apps, period.from)) {
        Some(known) => known.bounds = known.bounds.union(&bounds),
        None => widened.push(HistogramPeriod { bounds, ..period.clone() }),
    }
}
