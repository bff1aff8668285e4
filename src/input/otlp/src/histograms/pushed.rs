//! Turns the cumulative points of an export into samples. Pure.

use super::cumulative::{Gain, Name, Origin, Reading, Requests, Role, Sample, Samples, Subtraction, YOUNG_MS};
use super::flaw::Flaw;
use super::identity::add_label;
use super::point::{Histogram, Point};
use super::resources::{Sender, for_each_sender};
use crate::instance::Instance;
use crate::protocol::{Encoding, Malformed};
use bytes::Bytes;
use hourmark_ingest::Error;
use hourmark_model::domain::{AppId, EventTime, Minute, NS_PER_MS};
use hourmark_model::format::Address;
use std::collections::BTreeMap;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// An uncompressed export.
pub struct Export {
    /// Its body.
    pub message: Bytes,
    /// How that is written.
    pub encoding: Encoding,
}

impl Sender<'_, '_> {
    /// Returns where a cumulative point is stored; `None` if its app does not count from histograms, now or soon.
    ///
    /// All pods of a service can have the same resource. Then only its start time tells a process from the others.
    pub fn address_of(&self, point: &Point<'_>) -> Option<Address> {
        self.period_start_ms(point)?;
        let start_ns = if self.identity.is_one_process { 0 } else { point.start_ns };
        Some(Address::new(&self.app, &[&self.identity.hash.to_le_bytes(), &start_ns.to_le_bytes()]))
    }

    /// Returns the start of the period that a point belongs to. The points before a period give it something to subtract from.
    fn period_start_ms(&self, point: &Point<'_>) -> Option<u64> {
        // The first point after a period still has some of its requests.
        let minute = Minute::at(EventTime((point.end_ns / NS_PER_MS).saturating_sub(YOUNG_MS)));
        let periods = self.periods.iter().filter(|period| point.has_time() && period.to.is_none_or(|to| minute < to));
        periods.map(|period| period.from.start().0).min()
    }
}

impl Histogram<'_> {
    /// Returns the hash of the metric and the attributes of a point.
    pub fn series_of(&self, point: &Point<'_>) -> u64 {
        let of_metric = add_label(xxh3_64(self.scope), &self.name, &self.unit);
        point.attributes.iter().fold(of_metric, |hash, (name, value)| add_label(hash, name, value))
    }

    fn reading(&self, point: &Point<'_>) -> Reading {
        let start_ms = Some(point.start_ns / NS_PER_MS).filter(|start_ms| *start_ms > 0);
        // Only the names of Prometheus clients lack dots.
        let may_be_older = !self.name.contains('.');
        Reading {
            start_ms,
            may_be_older,
            ..Reading::new(self.series_of(point), point.buckets().into_iter(), point.sum)
        }
    }
}

impl Samples for Export {
    fn add_to(&self, subtraction: &mut Subtraction<'_>) -> Result<(), Error> {
        let rules = subtraction.rules;
        for_each_sender(&self.message, self.encoding, rules, &mut |sender| self.add_sender(sender, subtraction))
            .map_err(|error| Error::Unread(error.to_string()))
    }
}

impl Export {
    fn add_sender<'a>(&self, sender: &Sender<'_, 'a>, subtraction: &mut Subtraction<'_>) -> Result<(), Malformed> {
        if sender.periods.is_empty() || AppId::check(&sender.resource.app).is_err() {
            return Ok(());
        }
        // A Collector can join several exports of a resource.
        let mut samples: BTreeMap<(u64, Address), Vec<(&Histogram<'a>, Point<'a>)>> = BTreeMap::new();
        for histogram in sender.histograms.iter().filter(|histogram| !histogram.is_delta) {
            histogram.for_each_owned_point(&mut |point| {
                if let Some((address, point)) = point.and_then(|point| Some((sender.address_of(&point)?, point))) {
                    samples.entry((point.end_ns / NS_PER_MS, address)).or_default().push((histogram, point));
                }
            })?;
        }
        let instance = Arc::new(Instance::of(sender.resource, subtraction.rules));
        for ((time_ms, address), points) in samples {
            if !subtraction.takes(address) {
                continue;
            }
            let readings = points.iter().map(|(histogram, point)| histogram.reading(point)).collect();
            let from_ms = sender.period_start_ms(&points[0].1).unwrap_or(0);
            let sample =
                Sample { address, name: Name::default(), time_ms, from_ms, floor_ms: 0, role: Role::Pushed, readings };
            for gain in all_or_none(subtraction.subtract(&sample), sender) {
                let (histogram, point) = &points[gain.place];
                let scope = sender.scope(&gain.minutes());
                let origin = Origin {
                    borrowed: None,
                    resource: sender.resource,
                    instance: instance.clone(),
                    point: point.clone(),
                    unit_ns: histogram.unit_ns(point),
                    encoding: self.encoding,
                    periods: &sender.periods,
                    scope,
                };
                subtraction.keep(&sample, gain, origin);
            }
        }
        Ok(())
    }
}

/// Loses all requests of an export if some of its streams may have counted before.
///
/// Only its youngest streams would count otherwise. Those are mostly failures, so the app would seem to fail entirely.
fn all_or_none(mut gains: Vec<Gain>, sender: &Sender<'_, '_>) -> Vec<Gain> {
    let flaw_of = |gain: &Gain| match gain.requests {
        Requests::Lost(requests, flaw) => (requests > 0 && flaw == Flaw::Unproven).then_some(flaw),
        Requests::New(..) => {
            let (scope, times_ns) =
                (sender.scope(&gain.minutes()), gain.times_ms.start * NS_PER_MS..gain.times_ms.end * NS_PER_MS);
            (!scope.minutes.is_empty() && scope.cuts(&times_ns)).then_some(Flaw::BesideSpans)
        }
    };
    if let Some(flaw) = gains.iter().find_map(flaw_of) {
        gains.iter_mut().for_each(|gain| gain.lose(flaw));
    }
    gains
}
