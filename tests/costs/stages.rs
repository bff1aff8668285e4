//! Runs one hot stage repeatedly, to count its instructions or time: `stages STAGE ROUNDS`.
//!
//! Each round takes the same 10,000 events (1,000 apps, Zipf, like one request) through one stage; everything else is done
//! before. The cost of a round is the difference between two runs with different numbers of rounds, divided by that.

#![allow(clippy::print_stderr, reason = "a measuring tool that a person or a script always reads")]

mod routes;
mod spans;

use bytes::Bytes;
use cluster::PartitionId;
use hourmark_aggregate::{Watermark, WindowTable};
use hourmark_ingest::Request;
use hourmark_model::domain::redact;
use hourmark_model::domain::{
    Acceptance, AppId, EventTime, Hour, ResponseTime, SLOTS, SketchConfig, TimeLimits, slot_of,
};
use hourmark_model::format::{Batch, BatchBuilder, Checkpoint, Entry, EventsEntry, Part, StoredRollup, Tally};
use hourmark_readers::Format;
use hourmark_store::RecentRow;
use std::hint::black_box;
use std::time::Duration;

const EVENTS: usize = 10_000;
const PARTITIONS: u16 = 6;
const START_MS: u64 = 1_795_378_503_123;

/// App, time and response time of an event.
type Event = (String, EventTime, ResponseTime);

/// Events like those of a request from a busy service: 1,000 apps, Zipf with exponent 1.1, over a minute and a half, with
/// response times in steps of 0.01 ms around 20 ms. They are the same on every machine.
fn events() -> Vec<Event> {
    let mut state = 1u64;
    let mut next = move || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        state >> 33
    };
    let sums: Vec<f64> = (1..=1000u32)
        .scan(0.0, |sum, rank| {
            *sum += f64::from(rank).powf(-1.1);
            Some(*sum)
        })
        .collect();
    let event = |index: usize| {
        let point = next() as f64 / (1u64 << 31) as f64 * sums[999];
        let app = sums.partition_point(|sum| *sum <= point);
        let time = START_MS + index as u64 * 9 - next() % 2000;
        let spread: u64 = (0..4).map(|_| next() % 1000).sum();
        (format!("b12345-{app:04}"), EventTime(time), ResponseTime((1 + spread * spread / 2000) * 10_000))
    };
    (0..EVENTS).map(event).collect()
}

fn lines(events: &[Event]) -> Vec<u8> {
    let line = |(app, time, value): &Event| {
        let (whole, hundredths) = (value.0 / 1_000_000, value.0 / 10_000 % 100);
        let number = format!("{whole}.{hundredths:02}");
        let number = number.trim_end_matches('0').trim_end_matches('.');
        format!("{{\"app_id\":\"{app}\",\"timestamp\":\"{time}\",\"response_time_ms\":{number}}}\n")
    };
    events.iter().map(line).collect::<String>().into_bytes()
}

/// The same lines with all optional fields: 20 routes, of which half have an ID, and one failure in 50.
fn detailed_lines(events: &[Event]) -> Vec<u8> {
    let lines = lines(events);
    let detailed = |(index, line): (usize, &str)| {
        let id = if index.is_multiple_of(2) { format!("/{index}") } else { String::new() };
        let route = format!("/api/{}{id}", "x".repeat(1 + index % 20));
        let (status, error) = if index.is_multiple_of(50) { (503, true) } else { (200, false) };
        line.replace(
            '}',
            &format!(",\"route\":\"{route}\",\"method\":\"GET\",\"status\":{status},\"error\":{error}}}\n"),
        )
    };
    String::from_utf8_lossy(&lines).lines().enumerate().map(detailed).collect::<String>().into_bytes()
}

/// The same lines with three labels, in 50 combinations.
fn labeled_lines(events: &[Event]) -> Vec<u8> {
    let lines = lines(events);
    let labeled = |(index, line): (usize, &str)| {
        let pod = index % 50;
        let labels = format!(r#""version":"1.{}.0","instance":"pod-{pod}","region":"eu-{}""#, pod % 2, pod % 3);
        line.replace('}', &format!(",\"labels\":{{{labels}}}}}\n"))
    };
    String::from_utf8_lossy(&lines).lines().enumerate().map(labeled).collect::<String>().into_bytes()
}

fn slots() -> Vec<PartitionId> {
    (0..SLOTS).map(|slot| PartitionId(slot % PARTITIONS)).collect()
}

fn batch(events: &[Event]) -> Bytes {
    let mut builder = BatchBuilder::default();
    events.iter().for_each(|(app, time, value)| builder.add(app, *time, *value));
    builder.finish()
}

/// The events of one partition, as its leader receives them.
fn entry(events: &[Event]) -> EventsEntry {
    let own: Vec<Event> =
        events.iter().filter(|(app, _, _)| slot_of(app).is_multiple_of(PARTITIONS)).cloned().collect();
    let part = Part { identity: None, events: u32::try_from(own.len()).unwrap_or(0), batch: batch(&own) };
    EventsEntry { edge: 1, edge_sequence: 1, stamp_ms: u64::MAX, parts: vec![part] }
}

fn parse(body: &[u8], rounds: u64) {
    let slots = slots();
    for _ in 0..rounds {
        let request =
            Request::read(&mut BatchBuilder::default(), black_box(body), Format::Lines, TimeLimits::NONE, &slots);
        assert_eq!(black_box(request).map_or(0, |request| request.rejections.count), 0);
    }
}

fn encode(rounds: u64) {
    let events = events();
    for _ in 0..rounds {
        assert!(!black_box(batch(black_box(&events))).is_empty());
    }
}

fn decode(rounds: u64) {
    let batch = batch(&events());
    for _ in 0..rounds {
        let events = Batch::decode(black_box(&batch)).map(|batch| batch.events());
        assert_eq!(black_box(events), Ok(EVENTS as u64));
    }
}

/// Aggregates six entries of one partition in each round: about as many events as in the other stages.
fn fold(rounds: u64) {
    let bytes = Entry::Events(entry(&events())).encode();
    let (mut table, config) = (WindowTable::default(), SketchConfig::default());
    let mut watermark = Watermark::new(0, Duration::from_secs(3600).as_millis() as u64);
    for _ in 0..rounds * 6 {
        let Ok(Entry::Events(entry)) = Entry::decode(black_box(&bytes)) else { panic!("it was just encoded") };
        let folded = table.fold(&entry, &Acceptance::All, &mut watermark, &config);
        assert_eq!(black_box(folded), Ok(()));
    }
}

/// Merges a checkpoint of six entries of one partition into rows, as each replica does.
fn merge(rounds: u64) {
    let (mut table, config) = (WindowTable::default(), SketchConfig::default());
    let (mut watermark, entry) = (Watermark::new(0, 0), entry(&events()));
    (0..6).for_each(|_| assert_eq!(table.fold(&entry, &Acceptance::All, &mut watermark, &config), Ok(())));
    let deltas = table.deltas(&config);
    let key = |app: &AppId, hour: Hour| format!("{app}{}", hour.0).into_bytes();
    let empty = |suffix: Vec<u8>| (RecentRow::new(&suffix, StoredRollup::default()), suffix);
    let mut rows: Vec<_> = deltas.iter().map(|(app, hour, _)| empty(key(app, *hour))).collect();
    let checkpoint =
        Checkpoint { base: None, through: 0, watermark_ms: 0, tally: Tally::default(), deltas, quarantined: vec![] };
    let bytes = checkpoint.encode();
    for _ in 0..rounds {
        let checkpoint = Checkpoint::decode(black_box(&bytes)).expect("it was just encoded");
        for ((row, suffix), (_, _, delta)) in rows.iter_mut().zip(checkpoint.deltas) {
            *row = row.with(suffix, delta, &config);
        }
    }
}

/// Redacts as many bytes in each round as the other stages have events, in messages of 1,000 bytes that repeat one of the patterns.
fn redact_messages(patterns: &[&str], rounds: u64) {
    const MESSAGE_BYTES: usize = 1000;
    let messages: Vec<String> = patterns.iter().map(|pattern| pattern.repeat(MESSAGE_BYTES / pattern.len())).collect();
    for _ in 0..rounds {
        for message in messages.iter().cycle().take(EVENTS / MESSAGE_BYTES) {
            assert!(!black_box(redact(black_box(message))).is_empty());
        }
    }
}

fn main() {
    let mut arguments = std::env::args().skip(1);
    let (stage, rounds) = (arguments.next(), arguments.next().and_then(|rounds| rounds.parse().ok()));
    let rounds = rounds.unwrap_or(100);
    let begun = tokio::time::Instant::now();
    match stage.as_deref() {
        Some("parse") => parse(&lines(&events()), rounds),
        Some("details") => parse(&detailed_lines(&events()), rounds),
        Some("labels") => parse(&labeled_lines(&events()), rounds),
        Some("encode") => encode(rounds),
        Some("decode") => decode(rounds),
        Some("fold") => fold(rounds),
        Some("merge") => merge(rounds),
        Some("redact-english") => redact_messages(&["The bank did not answer in time, so we try again. "], rounds),
        Some("redact-hostile") => redact_messages(&["-:", "数据库", "a='b' ", "/aB1xQ", "x7Kp2Qw9Lm4Zt8Rb "], rounds),
        Some("otlp-repeated") => spans::read(spans::Attributes::Repeated, rounds),
        Some("otlp-unique") => spans::read(spans::Attributes::Unique, rounds),
        Some("routes-aggregate") => routes::aggregate(rounds, routes::Events::Plain),
        Some("routes-merge") => routes::merge(rounds, routes::Events::Plain),
        Some("routes-flush") => routes::flush(rounds, routes::Events::Plain),
        Some("routes-scan") => routes::scan(rounds),
        Some("traced-aggregate") => routes::aggregate(rounds, routes::Events::Traced),
        Some("traced-merge") => routes::merge(rounds, routes::Events::Traced),
        Some("traced-flush") => routes::flush(rounds, routes::Events::Traced),
        _ => {
            eprintln!("stages STAGE [ROUNDS], with a stage of tests/costs/budget.txt that does not begin with `read-`");
            return;
        }
    }
    let ns = begun.elapsed().as_nanos() / u128::from(rounds.max(1)) / EVENTS as u128;
    eprintln!("{ns} ns an event (of {EVENTS} a round)");
}
