//! Writes the events of batches as lines of the native format. Pure.
//!
//! Names repeat in many events, so each is escaped once for its batch.

use crate::error::Error;
use bytes::Bytes;
use hourmark_model::domain::{EventTime, Hour, Label, OutcomeKind, ResponseTime, Route, Weight, is_companion};
use hourmark_model::format::{Batch, Detail, LabelSet};
use hourmark_scan::AppFilter;
use std::collections::VecDeque;
use std::io::Write as _;
use std::num::NonZeroU16;

/// A chunk ends once it has this many bytes. A batch can be a thousand times as large as text, so it may take many chunks.
const CHUNK_BYTES: usize = 2 << 20;
const NS_PER_MS: u64 = 1_000_000;
const MS_PER_MINUTE: u64 = 60_000;
const IN_MEMORY: &str = "a Vec takes any number of bytes";

/// Which events are written. All conditions must hold.
#[derive(Debug, Clone)]
pub struct Filter {
    /// One of these has the app.
    pub apps: Vec<AppFilter>,
    /// The route is one of these, unless there are none.
    pub routes: Vec<Route>,
    /// The event has all of these.
    pub labels: Vec<Label>,
    /// Only successes, or only failures.
    pub outcome: Option<OutcomeKind>,
    /// The shortest response time.
    pub duration_min: ResponseTime,
}

/// The lines that have not been written yet.
pub struct Lines {
    filter: Filter,
    batches: VecDeque<Bytes>,
    /// How many events of the first batch are done.
    done: usize,
}

impl Lines {
    /// Begins to write the events of these batches, without outgoing calls.
    pub fn new(batches: Vec<Bytes>, filter: Filter) -> Lines {
        Lines { filter, batches: batches.into(), done: 0 }
    }

    /// Returns whether no batch is left.
    pub fn is_done(&self) -> bool {
        self.batches.is_empty()
    }

    /// Returns the next whole lines. Takes milliseconds.
    pub fn next_chunk(&mut self) -> Result<Bytes, Error> {
        // A growing buffer would be copied several times.
        let mut out = Vec::with_capacity(if self.is_done() { 0 } else { CHUNK_BYTES + CHUNK_BYTES / 64 });
        while out.len() < CHUNK_BYTES
            && let Some(bytes) = self.batches.front().cloned()
        {
            let batch = Batch::decode(&bytes).map_err(|error| Error::Failed(error.to_string()))?;
            self.write(&batch, &mut out);
            if self.done == batch.rows() {
                self.batches.pop_front();
                self.done = 0;
            }
        }
        // Only its length counts against the memory for queries.
        if out.len() < CHUNK_BYTES / 2 {
            out.shrink_to_fit();
        }
        Ok(out.into())
    }

    fn write(&mut self, batch: &Batch<'_>, out: &mut Vec<u8>) {
        let mut writer = Writer::new(batch, out);
        let mut end = 0;
        batch.for_each_app_with_labels(|app, events, details, labels| {
            let start = end;
            end += events.len();
            if !(start..end).contains(&self.done) {
                return;
            }
            if is_companion(app) || !self.filter.apps.iter().any(|apps| apps.has(app)) {
                self.done = end;
                return;
            }
            let head = format!("{{\"app_id\":{}", quoted(app));
            while self.done < end && writer.out.len() < CHUNK_BYTES {
                let (time, duration) = events[self.done - start];
                let detail = details.get(self.done - start).copied().unwrap_or_default();
                let labels = labels.get(self.done - start).copied().unwrap_or_default();
                let repetitions = batch.repetitions().get(self.done).copied().unwrap_or_default();
                let mut left = if self.filter.has(batch, duration, detail, labels) { repetitions.get() } else { 0 };
                // A line for each repetition could make one page gigabytes large, so they are written as weights.
                while let Some(copies) = NonZeroU16::new(u16::try_from(left).unwrap_or(u16::MAX)) {
                    left -= u32::from(copies.get());
                    let detail = Detail { weight: Weight(copies.max(detail.weight.0)), ..detail };
                    writer.put(&head);
                    writer.put_time(time);
                    writer.put_duration(duration.duration(detail.outcome));
                    writer.put_detail(detail);
                    writer.put_labels(labels);
                    writer.put_annotation(self.done);
                    writer.put("}\n");
                }
                self.done += 1;
            }
        });
    }
}

impl Filter {
    fn has(&self, batch: &Batch<'_>, duration: ResponseTime, detail: Detail, labels: LabelSet) -> bool {
        let is_route = |route: &Route| detail.route > 0 && batch.routes()[detail.route as usize - 1] == route.as_str();
        let has_label =
            |label: &Label| batch.labels().of(labels).any(|own| own == (label.name.as_str(), label.value.as_str()));
        duration >= self.duration_min
            && self.outcome.is_none_or(|kind| detail.outcome.kind() == Some(kind))
            && (self.routes.is_empty() || self.routes.iter().any(is_route))
            && self.labels.iter().all(has_label)
    }
}

/// Writes the fields of one batch's events.
struct Writer<'a> {
    batch: &'a Batch<'a>,
    out: &'a mut Vec<u8>,
    /// The field of each route, by its number.
    routes: Vec<String>,
    /// Each label as a member of an object.
    labels: Vec<String>,
    /// The last hour that was written, and its field up to the minutes.
    hour: Option<(Hour, String)>,
}

impl<'a> Writer<'a> {
    fn new(batch: &'a Batch<'a>, out: &'a mut Vec<u8>) -> Writer<'a> {
        let routes = batch.routes().iter().map(|route| format!(",\"route\":{}", quoted(route)));
        let labels = batch.labels().labels().iter().map(|(name, value)| format!("{}:{}", quoted(name), quoted(value)));
        Writer {
            batch,
            out,
            routes: [String::new()].into_iter().chain(routes).collect(),
            labels: labels.collect(),
            hour: None,
        }
    }

    #[inline]
    fn put(&mut self, text: &str) {
        self.out.extend_from_slice(text.as_bytes());
    }

    fn put_time(&mut self, time: EventTime) {
        self.hour.take_if(|(hour, _)| *hour != time.hour());
        let (hour, text) =
            self.hour.get_or_insert_with(|| (time.hour(), format!(",\"timestamp\":\"{:.14}", time.to_string())));
        self.out.extend_from_slice(text.as_bytes());
        let ms = time.0 - hour.start().0;
        self.out.extend(digits::<2>(ms / MS_PER_MINUTE));
        self.put(":");
        self.out.extend(digits::<2>(ms % MS_PER_MINUTE / 1000));
        self.put(".");
        self.out.extend(digits::<3>(ms));
        self.put("Z\"");
    }

    /// A float could not hold every duration exactly.
    fn put_duration(&mut self, duration: Option<ResponseTime>) {
        self.put(",\"response_time_ms\":");
        let Some(ResponseTime(ns)) = duration else { return self.put("null") };
        self.put(itoa::Buffer::new().format(ns / NS_PER_MS));
        if !ns.is_multiple_of(NS_PER_MS) {
            self.put(".");
            self.out.extend(digits::<6>(ns));
            while self.out.pop_if(|digit| *digit == b'0').is_some() {}
        }
    }

    fn put_detail(&mut self, Detail { route, outcome, weight }: Detail) {
        self.out.extend_from_slice(self.routes[route as usize].as_bytes());
        if let Some(status) = outcome.status() {
            self.put(",\"status\":");
            self.put(itoa::Buffer::new().format(status));
        }
        match outcome.kind() {
            Some(OutcomeKind::Ok) => self.put(",\"error\":false"),
            Some(OutcomeKind::Error) => self.put(",\"error\":true"),
            None => {}
        }
        if weight != Weight::ONE {
            self.put(",\"weight\":");
            self.put(itoa::Buffer::new().format(weight.get()));
        }
    }

    fn put_labels(&mut self, set: LabelSet) {
        let members = self.batch.labels().members(set);
        for (place, label) in members.iter().enumerate() {
            self.put(if place == 0 { ",\"labels\":{" } else { "," });
            self.out.extend_from_slice(self.labels[*label as usize].as_bytes());
        }
        if !members.is_empty() {
            self.put("}");
        }
    }

    fn put_annotation(&mut self, event: usize) {
        let (trace_id, message) = self.batch.annotation(event);
        if !trace_id.is_none() {
            // A valid ID has nothing to escape.
            write!(self.out, ",\"trace_id\":\"{trace_id}\"").expect(IN_MEMORY);
        }
        if !message.is_empty() {
            write!(self.out, ",\"error_message\":{}", quoted(message)).expect(IN_MEMORY);
        }
    }
}

/// Returns the last decimal digits of a number.
#[inline]
fn digits<const COUNT: usize>(mut number: u64) -> [u8; COUNT] {
    let mut digits = [b'0'; COUNT];
    for digit in digits.iter_mut().rev() {
        *digit += (number % 10) as u8;
        number /= 10;
    }
    digits
}

fn quoted(text: &str) -> String {
    serde_json::to_string(text).expect("a string always serializes")
}
