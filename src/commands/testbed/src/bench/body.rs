//! Builds the bodies of requests before the clock starts.

use super::truth::Truth;
use super::workload::{Event, Request, count};
use bytes::Bytes;
use hourmark_console::body_format::BodyFormat;
use hourmark_model::domain::{Details, EventTime, NS_PER_MS, Outcome, ResponseTime, civil_from_days};
use hourmark_model::format::BatchBuilder;
use std::panic::resume_unwind;
use std::sync::mpsc::sync_channel;

/// A body and how many events it has.
#[derive(Debug, Clone)]
pub struct Body {
    /// What is sent.
    pub bytes: Bytes,
    /// Number of events.
    pub events: u32,
}

/// Limit for the events of a request. The default limit of a body, 16 MiB, has room for 190,000 lines.
const REQUEST_EVENTS_MAX: usize = 150_000;

/// Events of a request if only throughput counts. Services that send in bulk use bodies of some megabytes. Requests of 10,000
/// lines cost nodes half as much again for each event; larger ones than these, of 4.5 MB as lines and 1.9 MB as a batch, save
/// little more.
pub fn bulk_events(format: BodyFormat) -> usize {
    match format {
        BodyFormat::Ndjson => 50_000,
        BodyFormat::Binary => 150_000,
    }
}

/// Parses the number of events of a request.
pub fn request_events(text: &str) -> Result<usize, String> {
    let events = usize::try_from(count(text)?).ok().filter(|events| (1..=REQUEST_EVENTS_MAX).contains(events));
    events.ok_or_else(|| format!("expected a number from 1 to {REQUEST_EVENTS_MAX}"))
}

/// Events that are passed to the writing thread at a time.
const CHUNK_EVENTS: usize = 4096;

/// How many of these may wait for the writing thread.
const CHUNKS_AHEAD: usize = 2;

/// Writes events into bodies of up to `events_max` events, and adds them to `truth`. Calls `progress` with the number of
/// events so far.
///
/// Drawing events takes about as long as writing them, so a second thread writes. It is a plain thread, which ends with this
/// call: the simulator never runs this command.
pub fn build(
    events: impl Iterator<Item = Event>,
    apps: &[String],
    format: BodyFormat,
    events_max: usize,
    truth: &mut Truth,
    mut progress: impl FnMut(u64),
) -> Vec<Body> {
    std::thread::scope(|scope| {
        let (sender, chunks) = sync_channel::<Vec<Event>>(CHUNKS_AHEAD);
        let writing = scope.spawn(move || {
            let mut writer = Writer::new(format);
            let events = chunks.into_iter().flatten();
            let bodies = events.filter_map(|event| {
                writer.add(&apps[event.app as usize], event);
                (writer.events as usize == events_max).then(|| writer.finish())
            });
            let mut bodies: Vec<_> = bodies.collect();
            if writer.events > 0 {
                bodies.push(writer.finish());
            }
            bodies
        });
        let (mut events, mut done) = (events.peekable(), 0);
        while events.peek().is_some() {
            let chunk: Vec<_> = events.by_ref().take(CHUNK_EVENTS).inspect(|event| truth.add(*event)).collect();
            done += chunk.len() as u64;
            // An error means that the writer has panicked.
            if sender.send(chunk).is_err() {
                break;
            }
            progress(done);
        }
        drop(sender);
        writing.join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

struct Writer {
    format: BodyFormat,
    text: Vec<u8>,
    batch: BatchBuilder,
    events: u32,
}

impl Writer {
    fn new(format: BodyFormat) -> Writer {
        Writer { format, text: Vec::new(), batch: BatchBuilder::default(), events: 0 }
    }

    fn add(&mut self, app: &str, event: Event) {
        self.events += 1;
        match self.format {
            BodyFormat::Binary => {
                self.batch.add(app, event.time, event.value);
                if let Some(request) = event.request {
                    let outcome = Outcome::new(Some(request.status()), Some(request.has_failed));
                    let route = &request.path();
                    self.batch.describe_last(&Details {
                        method: request.method(),
                        route,
                        outcome,
                        ..Details::default()
                    });
                }
            }
            BodyFormat::Ndjson => put_line(&mut self.text, app, event),
        }
    }

    fn finish(&mut self) -> Body {
        let bytes = match self.format {
            BodyFormat::Binary => self.batch.finish(),
            BodyFormat::Ndjson => Bytes::copy_from_slice(&self.text),
        };
        self.text.clear();
        Body { bytes, events: std::mem::take(&mut self.events) }
    }
}

/// Writes one line as most services would.
pub fn put_line(out: &mut Vec<u8>, app: &str, event: Event) {
    out.extend_from_slice(b"{\"app_id\":\"");
    put_escaped(out, app);
    out.extend_from_slice(b"\",\"timestamp\":\"");
    put_time(out, event.time);
    out.extend_from_slice(b"\",\"response_time_ms\":");
    put_ms(out, event.value);
    if let Some(request) = event.request {
        put_request(out, request);
    }
    out.extend_from_slice(b"}\n");
}

fn put_request(out: &mut Vec<u8>, request: Request) {
    use std::io::Write as _;
    let (method, route, status, error) = (request.method(), request.path(), request.status(), request.has_failed);
    write!(out, r#","method":"{method}","route":"{route}","status":{status},"error":{error}"#)
        .expect("writing into memory cannot fail");
}

/// Only quotes and backslashes need an escape: app ids have no control characters.
fn put_escaped(out: &mut Vec<u8>, text: &str) {
    for byte in text.bytes() {
        if matches!(byte, b'"' | b'\\') {
            out.push(b'\\');
        }
        out.push(byte);
    }
}

fn put_time(out: &mut Vec<u8>, time: EventTime) {
    let (year, month, day) = civil_from_days((time.0 / 86_400_000).cast_signed());
    let in_day = time.0 % 86_400_000;
    put_digits(out, year.unsigned_abs(), 4);
    for (mark, value, digits) in [
        (b'-', u64::from(month), 2),
        (b'-', u64::from(day), 2),
        (b'T', in_day / 3_600_000, 2),
        (b':', in_day / 60_000 % 60, 2),
        (b':', in_day / 1000 % 60, 2),
        (b'.', in_day % 1000, 3),
    ] {
        out.push(mark);
        put_digits(out, value, digits);
    }
    out.push(b'Z');
}

/// Writes a number of milliseconds with as few digits as possible.
fn put_ms(out: &mut Vec<u8>, value: ResponseTime) {
    let whole = value.0 / NS_PER_MS;
    put_digits(out, whole, whole.checked_ilog10().map_or(1, |log| log as usize + 1));
    let (mut fraction, mut digits) = (value.0 % NS_PER_MS, 6);
    if fraction > 0 {
        while fraction.is_multiple_of(10) {
            fraction /= 10;
            digits -= 1;
        }
        out.push(b'.');
        put_digits(out, fraction, digits);
    }
}

fn put_digits(out: &mut Vec<u8>, mut value: u64, digits: usize) {
    let start = out.len();
    out.resize(start + digits, b'0');
    for place in out[start..].iter_mut().rev() {
        *place = b'0' + (value % 10) as u8;
        value /= 10;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(time: u64, value: u64) -> Event {
        Event { app: 0, time: EventTime(time), value: ResponseTime(value), request: None }
    }

    #[test]
    fn lines_are_what_services_write() {
        let mut text = Vec::new();
        put_line(&mut text, "checkout", event(1_795_378_503_123, 12_750_000));
        put_line(&mut text, "a", event(0, 0));
        put_line(&mut text, "a\"\\", event(7, 1_000_000_001));
        let expected = concat!(
            "{\"app_id\":\"checkout\",\"timestamp\":\"2026-11-22T20:15:03.123Z\",\"response_time_ms\":12.75}\n",
            "{\"app_id\":\"a\",\"timestamp\":\"1970-01-01T00:00:00.000Z\",\"response_time_ms\":0}\n",
            "{\"app_id\":\"a\\\"\\\\\",\"timestamp\":\"1970-01-01T00:00:00.007Z\",\"response_time_ms\":1000.000001}\n",
        );
        assert_eq!(String::from_utf8(text).unwrap(), expected);
    }

    #[test]
    fn both_formats_carry_the_optional_fields() {
        let failed = Event { request: Some(Request { route: 3, has_failed: true }), ..event(0, 0) };
        let [line, batch] = [BodyFormat::Ndjson, BodyFormat::Binary].map(|format| {
            let bodies = build(std::iter::once(failed), &["a".to_owned()], format, 1, &mut Truth::new(1), |_| ());
            String::from_utf8_lossy(&bodies[0].bytes).into_owned()
        });
        let fields = r#":0,"method":"POST","route":"/api/resource-3/{id}","status":500,"error":true}"#;
        assert!(line.trim_end().ends_with(fields), "{line}");
        assert!(batch.contains("POST /api/resource-3/{id}"), "{batch:?}");
    }

    #[test]
    fn bodies_hold_all_events_and_the_last_one_the_rest() {
        let apps = ["a".to_owned()];
        for format in [BodyFormat::Ndjson, BodyFormat::Binary] {
            let mut truth = Truth::new(1);
            let bodies = build(std::iter::repeat_n(event(5, 7), 25), &apps, format, 10, &mut truth, |_| {});
            assert_eq!(bodies.iter().map(|body| body.events).collect::<Vec<_>>(), [10, 10, 5]);
            assert_eq!(truth.events(), 25);
        }
    }

    #[test]
    fn events_stay_in_order_over_many_chunks() {
        let count = 3 * CHUNK_EVENTS as u64 + 7;
        let events = (0..count).map(|time| event(time, 1));
        let (apps, mut truth, mut reported) = (["a".to_owned()], Truth::new(1), 0);
        let mut expected = Vec::new();
        events.clone().for_each(|event| put_line(&mut expected, "a", event));
        for events_max in [10, 2 * CHUNK_EVENTS + 1] {
            let bodies =
                build(events.clone(), &apps, BodyFormat::Ndjson, events_max, &mut truth, |done| reported = done);
            assert!(bodies.iter().flat_map(|body| body.bytes.to_vec()).eq(expected.iter().copied()), "all, in order");
            assert!(bodies.iter().rev().skip(1).all(|body| body.events as usize == events_max));
            assert_eq!(reported, count);
        }
        assert!(build(std::iter::empty(), &apps, BodyFormat::Ndjson, 10, &mut truth, |_| ()).is_empty());
    }
}
