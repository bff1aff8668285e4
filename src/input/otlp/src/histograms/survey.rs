//! The first pass over an export of metrics. It finds out what the export would store, without making any event.

use super::point::{Flaw, Histogram};
use super::resources::{Sender, for_each_sender};
use crate::namespaces::SERVICES_MAX;
use crate::protocol::{Encoding, Malformed};
use crate::rules::Rules;
use hourmark_ingest::Error;
use hourmark_model::domain::{HistogramPeriod, Minute};
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;

/// Up to this many requests in an export get an event each. The detector treats weighted events as a small sample.
const UNWEIGHTED_REQUESTS_MAX: u64 = 200_000;

/// A larger export is merged into about this many events, which fit into one batch with weights.
const WEIGHTED_EVENTS: u64 = 50_000;

/// Each bucket with requests takes an event. A Collector's batch of 8,192 points stays far below this.
const EVENTS_MAX: u64 = 1_000_000;

/// What an export of metrics has.
#[derive(Debug, Default)]
pub struct Survey {
    /// The services that have sent any metrics. Resources without one, such as hosts, are left out.
    pub senders: BTreeSet<String>,
    /// Those with requests in a histogram, and the first reason why a point cannot count.
    pub histogram_senders: BTreeMap<String, Option<Flaw>>,
    /// The apps that get events.
    pub counted_apps: BTreeSet<String>,
    /// The periods whose bounds do not hold for these events, with the bounds that do. They must be stored before the events.
    pub widened: Vec<HistogramPeriod>,
    /// The number of flawed points of switched apps.
    pub(super) rejected: u64,
    /// Why the first of them was rejected.
    pub(super) rejection: String,
    /// For each point that counts, its requests and [its extra values](super::values::Distribution::extra_values).
    sizes: Vec<(u64, u64)>,
    /// The events that the points need even with weights.
    events_min: u64,
}

/// How the requests of an export are divided into events.
#[derive(Debug, Clone, Copy)]
pub(super) struct Division {
    /// A point has about this many events at most.
    point_events_max: u64,
    /// The export has no more events than this.
    pub events: u64,
}

/// Surveys an uncompressed `ExportMetricsServiceRequest`. Its cost depends only on the size of the body.
pub fn survey(body: &[u8], encoding: Encoding, rules: &Rules) -> Result<Survey, Error> {
    let mut survey = Survey::default();
    for_each_sender(body, encoding, rules, &mut |sender| {
        if survey.senders.len() < SERVICES_MAX {
            survey.senders.extend(sender.resource.named_app(rules));
        }
        sender.histograms.iter().try_for_each(|histogram| survey.add(sender, histogram))
    })
    .map_err(|error| Error::Unread(error.to_string()))?;
    Ok(survey)
}

impl Survey {
    /// Returns whether any point belongs to an app and a time that are switched to histograms.
    pub fn has_switched_points(&self) -> bool {
        self.rejected > 0 || !self.sizes.is_empty()
    }

    /// Returns the finest division that stays within the limits. The largest points get weights first.
    pub(super) fn division(&self) -> Result<Division, Error> {
        let with_max = |point_events_max| {
            let division = Division { point_events_max, events: 0 };
            let events_of = |(requests, extra): &(u64, u64)| {
                (requests / u64::from(division.weight(*requests).get()) + extra).min(*requests)
            };
            Division { events: self.sizes.iter().map(events_of).sum(), ..division }
        };
        let mut division = with_max(u64::MAX);
        if division.events > UNWEIGHTED_REQUESTS_MAX {
            let (mut fitting, mut too_many) = (1, WEIGHTED_EVENTS);
            while too_many - fitting > 1 {
                let middle = fitting.midpoint(too_many);
                if with_max(middle).events <= WEIGHTED_EVENTS { fitting = middle } else { too_many = middle }
            }
            division = with_max(fitting);
        }
        if division.events.max(self.events_min) > EVENTS_MAX {
            let advice = "send fewer points at a time (send_batch_max_size in a Collector)";
            return Err(Error::Unread(format!("its histograms would become more than {EVENTS_MAX} events: {advice}")));
        }
        Ok(division)
    }

    fn add(&mut self, sender: &Sender<'_, '_>, histogram: &Histogram<'_>) -> Result<(), Malformed> {
        let mut first_flaw = None;
        histogram.for_each_point(&mut |point| {
            let checked = point.ok_or(Flaw::Invalid).and_then(|point| histogram.distribution(point));
            first_flaw = Some(first_flaw.flatten().or(checked.as_ref().err().copied()));
            let minutes = point.map_or(Minute(0)..Minute(u32::MAX), |point| point.minutes());
            match checked {
                Ok((distribution, bounds)) => {
                    let mut periods = sender.periods.iter().filter(|period| period.overlaps(&minutes)).peekable();
                    if periods.peek().is_some() {
                        self.count(&sender.app, distribution.count, distribution.extra_values());
                    }
                    for period in periods.filter(|period| period.bounds.union(bounds) != period.bounds) {
                        self.widen(HistogramPeriod { bounds: period.bounds.union(bounds), ..(*period).clone() });
                    }
                }
                Err(flaw) => {
                    // A cumulative point begins when its process did, so only its end says whether its app is switched.
                    let end = point.map_or(minutes.start, |_| Minute(minutes.end.0 - 1))..minutes.end;
                    if sender.periods.iter().any(|period| period.overlaps(&end)) {
                        self.reject(|| format!("{} of {} was rejected, because {flaw}", histogram.name, sender.app));
                    }
                }
            }
        })?;
        if let Some(flaw) = first_flaw.filter(|_| self.histogram_senders.len() < SERVICES_MAX) {
            let known = self.histogram_senders.entry(sender.app.clone()).or_default();
            *known = known.or(flaw);
        }
        Ok(())
    }

    fn count(&mut self, app: &str, requests: u64, extra_values: u64) {
        // Beyond the limit, the export is rejected, and its further points must not take memory.
        if self.events_min <= EVENTS_MAX {
            self.events_min += requests.min(extra_values);
            self.sizes.push((requests, extra_values));
            if !self.counted_apps.contains(app) {
                self.counted_apps.insert(app.to_owned());
            }
        }
    }

    fn widen(&mut self, period: HistogramPeriod) {
        match self.widened.iter_mut().find(|known| (&known.apps, known.from) == (&period.apps, period.from)) {
            Some(known) => known.bounds = known.bounds.union(period.bounds),
            None => self.widened.push(period),
        }
    }

    fn reject(&mut self, explain: impl FnOnce() -> String) {
        if self.rejected == 0 {
            self.rejection = explain();
        }
        self.rejected += 1;
    }
}

impl Division {
    /// Returns the largest weight for the events of a point.
    pub fn weight(self, requests: u64) -> NonZeroU16 {
        let weight = u16::try_from(requests.div_ceil(self.point_events_max)).unwrap_or(u16::MAX);
        NonZeroU16::new(weight).expect("a point has requests")
    }
}
