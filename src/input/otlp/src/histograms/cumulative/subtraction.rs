//! One round of counting: subtracts stored points from samples, and collects the events and the new points, as far as they fit a batch.

use super::processes::Processes;
use super::run::Step;
use super::sample::{Gain, Requests, Role, Sample, total};
use super::stored;
use crate::histograms::Flaw;
use crate::histograms::borrowed::Times;
use crate::histograms::collected::Collected;
use crate::histograms::point::Point;
use crate::histograms::resources::Scope;
use crate::histograms::survey::widen;
use crate::instance::Instance;
use crate::protocol::Encoding;
use crate::resource::Resource;
use crate::rules::Rules;
use bytes::Bytes;
use cluster_base::planted;
use hourmark_model::domain::{EventTime, HistogramPeriod, Minute, NS_PER_MS};
use hourmark_model::format::{self, Address, POINTS_BYTES_MAX, PointsChange};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The stored points of some addresses, and what samples have added to them so far.
pub struct Subtraction<'r> {
    /// What decides the events.
    pub rules: &'r Rules,
    now: EventTime,
    /// The latest time of a sample. A later one would make all samples before it look old.
    latest: EventTime,
    /// `None` if the table has no room.
    addresses: BTreeMap<Address, Option<Loaded>>,
    step: Step,
    round: Round,
}

struct Loaded {
    value: Bytes,
    processes: Processes,
    /// See [`Step::stream_bytes`].
    stream_bytes: usize,
}

/// The result of a [`Subtraction`].
#[derive(Default)]
pub struct Round {
    /// The periods whose bounds must be stored before the events.
    pub widened: Vec<HistogramPeriod>,
    pub(super) collected: Collected,
    pub(super) changes: Vec<PointsChange>,
    /// The addresses that need no further round, if this one is accepted.
    pub(super) finished: BTreeSet<Address>,
    pub(super) skipped: Vec<(Address, Skipped)>,
}

/// Requests that do not count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Skipped {
    /// Their app.
    pub app: String,
    /// Why.
    pub flaw: Flaw,
    /// At most this many.
    pub requests: u64,
}

/// What the requests of a reading mean.
pub struct Origin<'a> {
    pub(in crate::histograms) resource: &'a Resource<'a>,
    pub(in crate::histograms) instance: Arc<Instance>,
    /// The point with all requests of its stream.
    pub(in crate::histograms) point: Point<'a>,
    /// The nanoseconds of its unit, or why it cannot count.
    pub(in crate::histograms) unit_ns: Result<f64, Flaw>,
    /// The times of the requests of a counter.
    pub(in crate::histograms) borrowed: Option<Times>,
    pub(in crate::histograms) encoding: Encoding,
    /// The periods in which it counts.
    pub(in crate::histograms) periods: &'a [&'a HistogramPeriod],
    /// The minutes of these periods that count, among those of a gain.
    pub(in crate::histograms) scope: Scope,
}

impl<'r> Subtraction<'r> {
    pub(super) fn new(
        rules: &'r Rules,
        [now, latest]: [EventTime; 2],
        values: BTreeMap<Address, Option<Bytes>>,
    ) -> Result<Subtraction<'r>, format::Error> {
        let finished = values.keys().copied().collect();
        let mut addresses = BTreeMap::new();
        for (address, value) in values {
            // The other half is for the streams to get further buckets.
            let load = |value: Bytes| {
                let stream_bytes = (POINTS_BYTES_MAX / 2).saturating_sub(value.len());
                let known = if planted::has("ignores-stored-point") { &[][..] } else { &value };
                Ok(Loaded { processes: stored::decode(known)?, value, stream_bytes })
            };
            addresses.insert(address, value.map(load).transpose()?);
        }
        let step = Step::new(Step::EVENT_BYTES, 0);
        Ok(Subtraction { rules, now, latest, addresses, step, round: Round { finished, ..Round::default() } })
    }

    /// Returns whether it takes the next sample of an address. Otherwise, a later round does if that is needed.
    pub fn takes(&mut self, address: Address) -> bool {
        if self.step.is_cut_short {
            self.round.finished.remove(&address);
        }
        self.round.finished.contains(&address)
    }

    /// Subtracts from a sample whose address it [takes](Subtraction::takes), and returns the gains that must be [kept](Subtraction::keep).
    pub(in crate::histograms) fn subtract(&mut self, sample: &Sample) -> Vec<Gain> {
        if sample.role == Role::Doubted {
            let mut gains = self.subtract(&Sample { role: Role::Scraped, ..sample.clone() });
            gains.iter_mut().for_each(|gain| gain.lose(Flaw::Forgotten));
            return gains;
        }
        let places = 0..sample.readings.len();
        let mut gains = match self.addresses.get_mut(&sample.address).and_then(Option::as_mut) {
            Some(loaded) if sample.time_ms <= self.latest.0 => {
                self.step.stream_bytes = loaded.stream_bytes;
                loaded.processes.add(sample, self.now.hour(), &mut self.step);
                loaded.stream_bytes = self.step.stream_bytes;
                std::mem::take(&mut self.step.gains)
            }
            Some(_) => places.map(|place| sample.lose_recent(place, Flaw::TimeOutOfRange)).collect(),
            None => places.map(|place| sample.lose_recent(place, Flaw::NoRoom)).collect(),
        };
        self.takes(sample.address);
        gains.retain(|_| matches!(sample.role, Role::Pushed | Role::Scraped));
        gains
    }

    /// Turns a gain of a sample into events, or into a loss.
    pub(in crate::histograms) fn keep(&mut self, sample: &Sample, gain: Gain, origin: Origin<'_>) {
        let Origin { resource, instance, point, unit_ns, borrowed, encoding, periods, scope } = origin;
        if scope.minutes.is_empty() || !point.series().is_request() || point.meaning(self.rules).is_none() {
            return;
        }
        let (requests, flaw) = match &gain.requests {
            Requests::Lost(requests, flaw) => (*requests, *flaw),
            Requests::New(counts, sum) => {
                let times_ns = gain.times_ms.start * NS_PER_MS..gain.times_ms.end * NS_PER_MS;
                let delta = point.with_requests(counts, *sum, times_ns);
                match borrowed.unwrap_or_else(|| unit_ns.and_then(|unit_ns| delta.new_requests(unit_ns))) {
                    Ok((distribution, bounds)) => {
                        let overlapping = periods.iter().filter(|period| period.overlaps(&delta.minutes()));
                        overlapping.for_each(|period| widen(&mut self.round.widened, period, &bounds));
                        let app = instance.app.as_str().into();
                        let added = self.round.collected.add(
                            (app, instance),
                            resource,
                            (&delta, distribution),
                            scope,
                            (self.rules, encoding),
                        );
                        added.seed = Some(sample.readings[gain.place].series ^ sample.name.target);
                        return;
                    }
                    Err(flaw) => (total(counts.iter().copied()), flaw),
                }
            }
        };
        // Of a whole lifetime, only the share that its reader should have counted is missing.
        let read_from_ms = if gain.times_ms.start < sample.floor_ms { sample.from_ms } else { 0 };
        let first_ms = scope.minutes.last().map_or(0, |minutes| minutes.start.start().0);
        let first_ms = first_ms.max(read_from_ms.min(sample.time_ms.saturating_sub(1)));
        let Gain { times_ms, requests, .. } = Gain { requests: Requests::Lost(requests, flaw), ..gain }.since(first_ms);
        let is_within = scope.minutes.iter().any(|minutes| minutes.contains(&Minute::at(EventTime(times_ms.end))));
        if let Requests::Lost(requests @ 1.., flaw) = requests {
            self.round.collected.losses.add_point(&instance, flaw, times_ms, requests, &scope.minutes);
            let skipped = is_within.then(|| (sample.address, Skipped { app: instance.app.clone(), flaw, requests }));
            self.round.skipped.extend(skipped);
        }
    }

    pub(super) fn finish(mut self) -> Round {
        for (address, loaded) in self.addresses {
            let Some(Loaded { value, processes, .. }) = loaded else { continue };
            let new = stored::encode(&processes);
            self.round.changes.extend((new != value).then(|| PointsChange::between(address, &value, &new)));
        }
        self.round
    }
}
