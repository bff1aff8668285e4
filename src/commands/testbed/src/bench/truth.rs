//! The answers that the cluster must give: all values that were sent, by app and hour.

use super::workload::Event;
use hourmark_model::domain::{Hour, ResponseTime, ms_from_ns};
use std::collections::BTreeMap;

/// All values that were sent, by app and hour.
#[derive(Debug)]
pub struct Truth {
    apps: Vec<BTreeMap<Hour, Sent>>,
    events: u64,
}

/// The events of an app's hour.
#[derive(Debug, Clone, Default)]
struct Sent {
    values: Vec<u64>,
    error_count: Option<u64>,
}

/// The exact numbers of an app's hour.
#[derive(Debug, Clone, PartialEq)]
pub struct Expected {
    /// Number of events.
    pub count: u64,
    /// Number of failures; `None` if no event has an outcome.
    pub error_count: Option<u64>,
    /// The sum of the response times.
    pub sum_ms: f64,
    /// The smallest.
    pub min_ms: f64,
    /// The largest.
    pub max_ms: f64,
    /// All values in ns, ascending.
    pub values: Vec<u64>,
}

impl Truth {
    /// Creates an empty one for `apps` apps.
    pub fn new(apps: usize) -> Truth {
        Truth { apps: vec![BTreeMap::new(); apps], events: 0 }
    }

    /// Adds an event; its app may be a new one.
    pub fn add(&mut self, event: Event) {
        let app = event.app as usize;
        if app >= self.apps.len() {
            self.apps.resize(app + 1, BTreeMap::new());
        }
        let sent = self.apps[app].entry(event.time.hour()).or_default();
        sent.values.push(event.value.0);
        if let Some(request) = event.request {
            *sent.error_count.get_or_insert(0) += u64::from(request.has_failed);
        }
        self.events += 1;
    }

    /// Number of events.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// The hours of an app that have events, if any.
    pub fn hours(&self, app: usize) -> impl Iterator<Item = Hour> + '_ {
        self.apps[app].keys().copied()
    }

    /// Removes an app and returns the numbers of its hours, oldest first.
    pub fn take(&mut self, app: usize) -> Vec<(Hour, Expected)> {
        let hours = std::mem::take(&mut self.apps[app]);
        hours.into_iter().map(|(hour, sent)| (hour, Expected::of(sent))).collect()
    }

    /// Removes an app's hour and returns its numbers, if there are any.
    pub fn take_hour(&mut self, app: usize, hour: Hour) -> Option<Expected> {
        self.apps[app].remove(&hour).map(Expected::of)
    }
}

impl Expected {
    fn of(Sent { mut values, error_count }: Sent) -> Expected {
        values.sort_unstable();
        let ms = |value: Option<&u64>| ResponseTime(value.copied().unwrap_or_default()).as_ms();
        Expected {
            count: values.len() as u64,
            error_count,
            sum_ms: ms_from_ns(values.iter().map(|value| u128::from(*value)).sum()),
            min_ms: ms(values.first()),
            max_ms: ms(values.last()),
            values,
        }
    }

    /// The exact value of quantile `q`: the one at rank `q·(n−1)`, interpolated between its neighbours.
    pub fn quantile_ms(&self, q: f64) -> f64 {
        let rank = q * (self.values.len() - 1) as f64;
        let [below, above] = [rank.floor(), rank.ceil()].map(|rank| ResponseTime(self.values[rank as usize]).as_ms());
        below + rank.fract() * (above - below)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::EventTime;

    #[test]
    fn numbers_are_exact_and_by_hour() {
        let mut truth = Truth::new(1);
        for (time, value) in [(0, 3_000_000), (5, 1_500_000), (3_600_000, 7)] {
            truth.add(Event { app: 0, time: EventTime(time), value: ResponseTime(value), request: None });
        }
        assert_eq!(truth.hours(0).map(|hour| hour.0).collect::<Vec<_>>(), [0, 1]);
        let hours = truth.take(0);
        assert_eq!((hours[0].1.count, hours[0].1.sum_ms, hours[0].1.min_ms), (2, 4.5, 1.5));
        assert_eq!((hours[0].1.quantile_ms(0.5), hours[0].1.quantile_ms(1.0)), (2.25, 3.0));
        assert_eq!(hours[1].1.max_ms, 0.000_007);
    }
}
