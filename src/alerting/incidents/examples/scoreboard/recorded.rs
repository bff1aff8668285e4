//! Replays the spans of two instrumented test systems: a healthy window in a loop, and then a faulty one.
//!
//! Each file in `recordings` has a row for each request or call. A call that leads to another app has that app as its target.

use crate::score::{ONSET, Score, check};
use flate2::read::GzDecoder;
use hourmark_detect::{Incident, ROUND_INTERVAL};
use hourmark_detect_testing::Memory;
use hourmark_incidents::Rehearsal;
use hourmark_model::domain::{AppId, EventTime, Label, Minute, NS_PER_MS, Outcome, ResponseTime, Route};
use std::collections::BTreeSet;
use std::fs::File;
use std::io;

/// The lengths of the recorded windows, and how often each is repeated.
const HEALTHY_MS: i64 = 103_000;
const HEALTHY_LOOPS: i64 = 24;
const FAULTY_MS: i64 = 60_000;
const FAULTY_LOOPS: i32 = 15;

pub struct Recording {
    /// The names of its two files.
    pub name: &'static str,
    healthy: &'static str,
    /// The faulty app or target. Empty if there is no fault.
    origin: &'static str,
    /// Whether it must page. A smaller fault must only alert.
    is_harmful: bool,
}

pub const ALL: &[Recording] = &[
    Recording { name: "database-down", healthy: "depot-healthy-2", origin: "postgresql db", is_harmful: true },
    Recording { name: "pool-exhausted", healthy: "depot-healthy-1", origin: "orders", is_harmful: true },
    Recording { name: "retry-storm", healthy: "depot-healthy-1", origin: "stock", is_harmful: true },
    Recording { name: "consumer-fails", healthy: "depot-healthy-1", origin: "mailer", is_harmful: true },
    Recording { name: "slow-pod", healthy: "depot-healthy-1", origin: "stock", is_harmful: true },
    Recording { name: "slow-database", healthy: "shop-healthy", origin: "postgresql db", is_harmful: true },
    Recording { name: "payments-down", healthy: "shop-healthy", origin: "payments", is_harmful: true },
    Recording { name: "depot-no-fault", healthy: "depot-healthy-2", origin: "", is_harmful: false },
    Recording { name: "shop-no-fault", healthy: "shop-healthy", origin: "", is_harmful: false },
];

struct Span {
    offset_ms: i64,
    app: AppId,
    route: Option<Route>,
    labels: Vec<Label>,
    duration: ResponseTime,
    outcome: Outcome,
}

impl Recording {
    pub fn run(&self, rehearsal: &mut Rehearsal) -> Score {
        let [healthy, faulty] = [self.healthy, self.name].map(read);
        let before = (-HEALTHY_LOOPS..0).map(|turn| (turn * HEALTHY_MS, &healthy));
        let windows = before.chain((0..FAULTY_LOOPS).map(|turn| (i64::from(turn) * FAULTY_MS, &faulty)));
        let mut memory = Memory::default();
        let mut next_round = ONSET.start();
        for (start_ms, span) in windows.flat_map(|(start_ms, spans)| spans.iter().map(move |span| (start_ms, span))) {
            let time = EventTime(ONSET.start().0.strict_add_signed(start_ms + span.offset_ms));
            while next_round <= time {
                check(rehearsal, &memory, next_round);
                next_round.0 += ROUND_INTERVAL.as_millis() as u64;
            }
            memory.record(&span.app, Minute::at(time), span.route.as_ref(), &span.labels, span.duration, span.outcome);
        }
        let mut score = Score::of(rehearsal, ONSET, self.is_harmful.then_some(FAULTY_LOOPS));
        let alerted = BTreeSet::from_iter(rehearsal.alerts.iter().map(|(_, incident)| incident.page_id()));
        let right = BTreeSet::from_iter(
            rehearsal.incidents().filter(|incident| self.is_named_by(incident)).map(Incident::page_id),
        );
        score.wrong_origins = alerted.difference(&right).count();
        score.missed |= usize::from(alerted.is_empty() && !self.origin.is_empty());
        score
    }

    fn is_named_by(&self, incident: &Incident) -> bool {
        let target = incident.finding.origin.as_ref().and_then(|origin| origin.target.as_ref());
        incident.finding.source().as_str() == self.origin || target.is_some_and(|target| target.as_str() == self.origin)
    }
}

fn read(name: &str) -> Vec<Span> {
    let path = format!("{}/examples/scoreboard/recordings/{name}.tsv.gz", env!("CARGO_MANIFEST_DIR"));
    let text = File::open(&path).map(GzDecoder::new).and_then(io::read_to_string).expect(&path);
    text.lines().skip(1).map(|line| span(line).expect(line)).collect()
}

fn span(line: &str) -> Option<Span> {
    let [offset_ms, app, target, name, version, instance, ms, status, failed] =
        line.split('\t').collect::<Vec<_>>()[..]
    else {
        return None;
    };
    let app = AppId::new(app).ok()?;
    let (app, route, labels) = match target {
        "" => (app, name, vec![("version", version), ("instance", instance)]),
        _ => (app.calls(), target, vec![("operation", name)]),
    };
    Some(Span {
        offset_ms: offset_ms.parse().ok()?,
        app,
        route: Route::new(route),
        labels: labels.into_iter().flat_map(|(name, value)| Label::new(name, value)).collect(),
        duration: ResponseTime((ms.parse::<f64>().ok()? * NS_PER_MS as f64) as u64),
        outcome: Outcome::new(status.parse().ok(), failed.parse().ok()),
    })
}
