//! Replays recorded events as live traffic.
//!
//! A file has no arrival times, so the clock is the latest timestamp so far, and events that are out of order arrive late.

use crate::watch::{Watch, describe};
use hourmark_detect_testing::Random;
use hourmark_model::domain::{AppId, EventTime, Label, MS_PER_MINUTE, Minute, NS_PER_MS, Outcome, ResponseTime, Route};
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::{self, BufRead};

struct Event {
    app: AppId,
    time: EventTime,
    route: Option<Route>,
    labels: Vec<Label>,
    response_time: ResponseTime,
    outcome: Outcome,
}

/// Reads NDJSON with RFC 3339 timestamps, runs a round in each minute, and prints all incidents at the end.
pub fn replay(input: impl BufRead, seed: u64) -> io::Result<()> {
    let mut random = Random::named(&seed.to_string());
    let mut watch = Watch::start(Default::default());
    let mut next_round = None;
    let mut app_days = BTreeSet::new();
    let mut accepted = 0_u64;
    let mut skipped = 0_u64;
    for line in input.split(b'\n') {
        let Some(event) = parse(&line?) else {
            skipped += 1;
            continue;
        };
        let round = next_round.get_or_insert(event.time);
        while *round < event.time {
            watch.round(*round);
            *round = EventTime(Minute::at(*round).start().0 + MS_PER_MINUTE + 1000 * random.integer(0..=59) as u64);
        }
        let minute = Minute::at(event.time);
        watch.memory.record(
            &event.app,
            minute,
            event.route.as_ref(),
            &event.labels,
            event.response_time,
            event.outcome,
        );
        app_days.insert((event.app, event.time.hour().day()));
        accepted += 1;
    }
    for incident in &watch.incidents {
        println!("{}", describe(incident));
    }
    println!(
        "{} incidents in {} service-days; {accepted} events, {skipped} lines skipped",
        watch.incidents.len(),
        app_days.len()
    );
    Ok(())
}

/// Returns `None` if a required field is missing or invalid, such as a negative response time.
fn parse(line: &[u8]) -> Option<Event> {
    let fields: Value = serde_json::from_slice(line).ok()?;
    let timestamp: jiff::Timestamp = fields["timestamp"].as_str()?.parse().ok()?;
    let time = u64::try_from(timestamp.as_millisecond()).ok().map(EventTime).filter(|time| *time < EventTime::end())?;
    let duration_ms =
        fields["response_time_ms"].as_f64().filter(|ms| (0.0..=ResponseTime::MAX.as_ms()).contains(ms))?;
    let labels = fields["labels"].as_object().into_iter().flatten();
    Some(Event {
        app: AppId::new(fields["app_id"].as_str()?).ok()?,
        time,
        route: fields["route"].as_str().and_then(Route::new),
        labels: labels.filter_map(|(name, value)| Label::new(name, value.as_str()?).ok()).collect(),
        response_time: ResponseTime((duration_ms * NS_PER_MS as f64).round() as u64),
        outcome: Outcome::new(fields["status"].as_u64(), fields["error"].as_bool()),
    })
}
