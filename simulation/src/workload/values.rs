//! Draws events, and formats them as the body of a request.

use super::actor::Actor;
use crate::oracle::{Details, Events, SHARED_PREFIX};
use rand::RngExt;
use std::fmt::Write;

/// How far in the future events may be, in ms: well below what nodes refuse, even if clocks are off.
pub(super) const AHEAD_MS: u64 = 2000;

/// The most events in a Kafka record batch. Nodes join many batches into one entry, and a simulated log accepts only small entries.
const RECORDS_MAX: usize = 20;

impl Actor {
    /// Draws events for the apps that producers write to.
    pub(super) fn draw_events(&mut self) -> Events {
        let load = self.shared.plan.load.clone();
        let now_ms = self.shared.now_ms();
        let count = self.random.random_range(1..=load.events_max);
        (0..count)
            .map(|_| {
                // Half of all events belong to one app, so that partitions have unequal load.
                let app = if self.random.random_bool(0.5) { 0 } else { self.random.random_range(0..load.apps) };
                let time = self.draw_time(now_ms, load.late_ms);
                (format!("{SHARED_PREFIX}{app}"), time, self.draw_value())
            })
            .collect()
    }

    /// Draws the events of a Kafka record batch.
    pub(super) fn draw_record_batch(&mut self) -> Events {
        let mut events = self.draw_events();
        events.truncate(RECORDS_MAX);
        events
    }

    /// Draws a time: mostly now, sometimes late, sometimes in the future.
    pub(super) fn draw_time(&mut self, now_ms: u64, late_ms: u64) -> u64 {
        match self.random.random_range(0..10) {
            0 => now_ms + self.random.random_range(0..AHEAD_MS),
            1 | 2 => now_ms - self.random.random_range(0..=late_ms),
            _ => now_ms - self.random.random_range(0..2000),
        }
    }

    /// Draws a response time in ns, over nine orders of magnitude.
    fn draw_value(&mut self) -> u64 {
        let magnitude = 10u64.pow(self.random.random_range(1..=10));
        self.random.random_range(0..magnitude)
    }
}

/// Formats events as the body of a request.
pub(super) fn ndjson(events: &Events) -> String {
    let mut body = String::with_capacity(events.len() * 140);
    for (app, time, ns) in events {
        let (whole, fraction) = (ns / 1_000_000, ns % 1_000_000);
        // Writing to a String cannot fail.
        let _ = write!(body, "{{\"app_id\":\"{app}\",\"timestamp\":{time},\"response_time_ms\":{whole}.{fraction:06}");
        Details::of(app, *time, *ns).write(&mut body);
        body.push_str("}\n");
    }
    body
}
