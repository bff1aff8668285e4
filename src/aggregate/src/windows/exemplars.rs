//! The events that may become exemplars. Pure.
//!
//! An event is a *candidate* if it beats the earlier events of its route and window. Of `n` events in random order, about `2 ln n` do. The
//! thresholds outlive checkpoints, so a window that lasts for 150 checkpoints does not add its best events to each of them.

use super::series::SeriesNumbers;
use hashbrown::HashTable;
use hourmark_model::domain::{AppId, Best, EventTime, Exemplar, ExemplarKind, Hour, Outcome, ResponseTime, TraceId};
use hourmark_model::segment::{Chunk, SeriesKey};

/// The capacity of a hash table of 9 MB. Forgetting thresholds changes no result, and only causes more candidates.
const WINDOWS_MAX: usize = 114_688;

/// An estimate of what a candidate takes in a checkpoint, besides its texts.
const CANDIDATE_BYTES: usize = 12;

/// The ranks to beat, by a hash of the app, the route and the window. They must be forgotten when the events that set them are erased.
#[derive(Debug, Default)]
pub struct Thresholds(HashTable<(u64, [Best<()>; 2])>);

/// The candidates of an app in one table.
#[derive(Debug, Clone, Default)]
pub struct Candidates {
    events: Vec<Candidate>,
    trace_ids: Vec<u8>,
    texts: String,
}

#[derive(Debug, Clone)]
struct Candidate {
    series: u32,
    time: EventTime,
    response_time: ResponseTime,
    outcome: Outcome,
    /// Where the trace ID begins in `trace_ids`, and where the message and then the labels begin in `texts`.
    starts: [u32; 2],
    /// The lengths of the message and the labels.
    lengths: [u16; 2],
}

impl Thresholds {
    /// Returns whether an event is a candidate. `route` is a hash of its app and route.
    #[inline]
    pub fn admit(&mut self, route: u64, event: &Exemplar<'_>) -> bool {
        if self.0.len() == WINDOWS_MAX {
            self.0.clear();
        }
        let key = route ^ event.window().wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let entry = self.0.entry(key, |(other, _)| *other == key, |(key, _)| *key);
        let (_, best) = entry.or_insert_with(|| (key, Default::default())).into_mut();
        let mut is_kept = false;
        for (kind, best) in ExemplarKind::ALL.into_iter().zip(best) {
            is_kept |= event.rank(kind).is_some_and(|rank| best.offer(rank, ()));
        }
        is_kept
    }
}

impl Candidates {
    /// Adds an event of the series with this number. Returns about how many bytes it takes in a checkpoint.
    pub fn push(&mut self, series: u32, event: Exemplar<'_>) -> usize {
        let Exemplar { time, response_time, outcome, trace_id, message, labels } = event;
        let starts =
            [self.trace_ids.len(), self.texts.len()].map(|start| u32::try_from(start).expect("tables are small"));
        let lengths =
            [message, labels].map(|text| u16::try_from(text.len()).expect("the texts of an exemplar are short"));
        self.events.push(Candidate { series, time, response_time, outcome, starts, lengths });
        self.trace_ids.extend_from_slice(trace_id.bytes());
        self.texts.extend([message, labels]);
        CANDIDATE_BYTES + trace_id.bytes().len() + message.len() + labels.len()
    }

    /// Calls `out` with the chunk of each route and hour, ascending by key.
    pub fn select(&self, app: &AppId, series: &SeriesNumbers, mut out: impl FnMut(Hour, SeriesKey<'_>, Chunk<'_>)) {
        // The versions of a route are different series, but share their exemplars.
        let mut routes = vec![0_u32; series.count()];
        for (place, versions) in
            (0..).zip(series.by_key().chunk_by(|one, next| series.get(*one).0 == series.get(*next).0))
        {
            versions.iter().for_each(|number| routes[*number as usize] = place);
        }
        let mut sorted: Vec<_> =
            self.events.iter().map(|event| ((routes[event.series as usize], event.time.hour()), event)).collect();
        sorted.sort_by_key(|(chunk, _)| *chunk);
        let (mut key, mut events, mut bytes) = Default::default();
        for chunk in sorted.chunk_by(|one, next| one.0 == next.0) {
            let ((_, hour), first) = chunk[0];
            SeriesKey::write(app, series.get(first.series).0, &mut key);
            Vec::extend(&mut events, chunk.iter().map(|(_, event)| self.get(event)));
            out(hour, SeriesKey(&key), Chunk::select_exemplars(&mut events, &mut bytes));
        }
    }

    fn get(&self, event: &Candidate) -> Exemplar<'_> {
        let Candidate { time, response_time, outcome, starts: [trace_id, texts], lengths: [message, labels], .. } =
            *event;
        let (message, rest) = self.texts[texts as usize..].split_at(message.into());
        Exemplar {
            time,
            response_time,
            outcome,
            trace_id: TraceId::at(&self.trace_ids[trace_id as usize..]),
            message,
            labels: &rest[..labels.into()],
        }
    }
}
