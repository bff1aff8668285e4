//! The requests that one export, or one batch of a source, loses although their app counts from histograms. Pure.
//!
//! Usually one replica of many has a wrong setting, so a loss keeps its instance and its [`Flaw`]. Its number of requests is an upper
//! bound: the first point of an old process, for example, may have requests that have counted before.

use crate::histograms::Flaw;
use crate::instance::Instance;
use hourmark_model::domain::{EventTime, Loss, LossReason, Minute};
use hourmark_readers::Sink;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// Stands for the time of requests that do not say when they happened. A sink stores their loss at the present.
pub const UNKNOWN_MINUTE: Minute = Minute(u32::MAX - 1);

/// The requests of a point that touches more minutes count in its last one. Senders export at least once a minute by default.
const SPREAD_MINUTES_MAX: u32 = 8;

/// Further losses are merged by app and flaw, because each takes a row of a batch.
const LOSSES_MAX: usize = 16_384;

/// The memory of a loss while it is collected and encoded.
const LOSS_MEMORY_BYTES: usize = 256;

/// Whose requests are lost, why and when.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lost {
    /// Who has served them.
    pub instance: Arc<Instance>,
    /// Why they do not count.
    pub flaw: Flaw,
    /// When they happened.
    pub minute: Minute,
}

/// Numbers of lost requests.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Losses(BTreeMap<Lost, u64>);

impl Losses {
    /// Adds the requests of one minute.
    pub fn add(&mut self, instance: &Arc<Instance>, flaw: Flaw, minute: Minute, requests: u64) {
        let mut lost = Lost { instance: instance.clone(), flaw, minute };
        if self.0.len() >= LOSSES_MAX && !self.0.contains_key(&lost) {
            let instance = Arc::new(Instance { app: instance.app.clone(), name: None });
            lost = Lost { instance, flaw, minute: UNKNOWN_MINUTE };
        }
        let sum = self.0.entry(lost).or_default();
        *sum = sum.saturating_add(requests);
    }

    /// Divides the requests of a point among its minutes, and adds those in the minutes in which its app is `switched`.
    pub(crate) fn add_point(
        &mut self,
        instance: &Arc<Instance>,
        flaw: Flaw,
        times_ms: Range<u64>,
        requests: u64,
        switched: &[Range<Minute>],
    ) {
        for (minute, share) in spread(times_ms, requests) {
            if share > 0 && switched.iter().any(|minutes| minutes.contains(&minute)) {
                self.add(instance, flaw, minute, share);
            }
        }
    }

    /// Returns the number of different losses.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether no request is lost.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns each loss with its number of requests, by instance.
    pub fn iter(&self) -> impl Iterator<Item = (&Lost, u64)> {
        self.0.iter().map(|(lost, requests)| (lost, *requests))
    }

    /// Keeps only some losses.
    pub fn retain(&mut self, is_kept: impl Fn(&Lost) -> bool) {
        self.0.retain(|lost, _| is_kept(lost));
    }

    /// Returns the memory that storing them takes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.len() * LOSS_MEMORY_BYTES
    }

    /// Gives them to a sink, which stores them with its events.
    pub(crate) fn write(&self, reason: LossReason, sink: &mut Sink<'_>) {
        for (Lost { instance, flaw, minute }, requests) in self.iter() {
            let loss = Loss::new(&instance.app, *minute, reason);
            sink.lose(Loss { cause: Some(flaw.code()), instance: instance.name.clone(), ..loss }, requests);
        }
    }
}

/// Returns the share of each minute. The times may be empty or reversed.
fn spread(times_ms: Range<u64>, requests: u64) -> impl Iterator<Item = (Minute, u64)> {
    let end = times_ms.end.max(1);
    let last = Minute::at(EventTime(end - 1));
    let earliest = Minute(last.0.saturating_sub(SPREAD_MINUTES_MAX - 1)).start().0;
    let start = if (earliest..end).contains(&times_ms.start) { times_ms.start } else { end - 1 };
    let before = move |minute: u32| {
        let passed = Minute(minute).start().0.clamp(start, end) - start;
        (u128::from(requests) * u128::from(passed) / u128::from(end - start)) as u64
    };
    (Minute::at(EventTime(start)).0..=last.0).map(move |minute| (Minute(minute), before(minute + 1) - before(minute)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_minute_gets_its_share_and_a_long_or_reversed_interval_counts_at_its_end() {
        let shares = |start_seconds: u64, end_seconds: u64, requests| {
            let shares = spread(start_seconds * 1000..end_seconds * 1000, requests);
            Vec::from_iter(shares.map(|(minute, share)| (minute.0, share)))
        };
        assert_eq!(shares(600, 660, 10), [(10, 10)]);
        assert_eq!(shares(645, 705, 101), [(10, 25), (11, 76)]);
        assert_eq!(shares(0, 705, u64::MAX), [(11, u64::MAX)]);
        assert_eq!(shares(900, 705, 3), [(11, 3)]);
        assert_eq!(shares(0, 0, 3), [(0, 3)]);
    }

    #[test]
    fn beyond_the_limit_losses_are_merged_and_none_is_dropped() {
        let mut losses = Losses::default();
        for number in 0..LOSSES_MAX + 100 {
            let instance = Arc::new(Instance { app: "shop".to_owned(), name: Some(number.to_string()) });
            losses.add(&instance, Flaw::Cumulative, Minute(10), 1);
        }
        assert_eq!(losses.len(), LOSSES_MAX + 1);
        assert_eq!(losses.iter().map(|(_, requests)| requests).sum::<u64>(), LOSSES_MAX as u64 + 100);
    }
}
