//! A read of one app's exemplars. Pure.

use hourmark_model::domain::{
    AppId, EventTime, Exemplar, ExemplarKind, Hour, Label, Minute, Outcome, ResponseTime, Route, TraceId, pattern_of,
};
use hourmark_model::format::Error;
use hourmark_model::segment::{Chunk, Entries, Merger};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

/// The chunks of some apps that may not be stored yet, by hour.
pub type OpenExemplars = BTreeMap<Hour, Entries>;

/// Which exemplars are read.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ExemplarSelection {
    /// The app.
    pub app: AppId,
    /// Why they were kept.
    pub kind: ExemplarKind,
    /// Their minutes.
    pub period: Range<Minute>,
    /// Their route, unless any will do.
    pub route: Option<Route>,
    /// The labels that they must have. In a message, none or one has the layout of the optional label that 0.8.0 reads.
    pub labels: Vec<Label>,
    /// How many at most.
    pub limit: usize,
}

/// An exemplar with its route, which owns its texts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FoundExemplar {
    /// `None` if the event has none.
    pub route: Option<Route>,
    time_ms: u64,
    response_ns: u64,
    outcome: u16,
    trace_id: Vec<u8>,
    message: String,
    labels: String,
}

/// The result: the slowest first, or the newest failure first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ExemplarList {
    /// At most as many as the limit.
    pub exemplars: Vec<FoundExemplar>,
    /// Whether there are more.
    pub is_truncated: bool,
}

impl ExemplarSelection {
    /// Returns the hours that have its minutes.
    pub fn hours(&self) -> Range<Hour> {
        self.period.start.hour()..self.period.end.next_hour()
    }

    fn matches(&self, exemplar: &Exemplar<'_>) -> bool {
        let has = |label: &Label| exemplar.each_label().any(|pair| pair == (label.name.as_str(), label.value.as_str()));
        self.period.contains(&Minute::at(exemplar.time)) && self.labels.iter().all(has)
    }

    /// Sorts exemplars, and returns whether some exceeded the limit. Patterns of messages take turns, so that a common one hides no other.
    fn keep_first<T>(&self, all: &mut Vec<T>, view: fn(&T) -> Exemplar<'_>) -> bool {
        let is_truncated = all.len() > self.limit;
        if self.kind == ExemplarKind::Slowest {
            all.sort_by_key(|item| Reverse((view(item).response_time, view(item).time)));
            all.truncate(self.limit);
            return is_truncated;
        }
        all.sort_by_key(|item| Reverse(view(item).time));
        let mut counts = BTreeMap::new();
        let turn_of = |item: T| {
            (*counts.entry(pattern_of(view(&item).message)).and_modify(|count| *count += 1).or_insert(0), item)
        };
        let mut turns: Vec<(usize, T)> = all.drain(..).map(turn_of).collect();
        turns.sort_by_key(|(turn, _)| *turn);
        all.extend(turns.into_iter().take(self.limit).map(|(_, item)| item));
        all.sort_by_key(|item| Reverse(view(item).time));
        is_truncated
    }
}

impl FoundExemplar {
    fn new(route: Option<Route>, exemplar: Exemplar<'_>) -> FoundExemplar {
        FoundExemplar {
            route,
            time_ms: exemplar.time.0,
            response_ns: exemplar.response_time.0,
            outcome: exemplar.outcome.code(),
            trace_id: exemplar.trace_id.bytes().to_vec(),
            message: exemplar.message.to_owned(),
            labels: exemplar.labels.to_owned(),
        }
    }

    /// Returns its fields.
    pub fn get(&self) -> Exemplar<'_> {
        Exemplar {
            time: EventTime(self.time_ms),
            response_time: ResponseTime(self.response_ns),
            outcome: Outcome::from_code(self.outcome.into()).unwrap_or_default(),
            trace_id: TraceId::at(&self.trace_id),
            message: &self.message,
            labels: &self.labels,
        }
    }
}

impl ExemplarList {
    /// Returns the list of one hour, from all chunks of the selected routes in that hour.
    pub fn of_hour(
        selection: &ExemplarSelection,
        mut entries: Entries,
        merger: &mut Merger,
    ) -> Result<ExemplarList, Error> {
        let mut routes = Vec::new();
        merger.merge(&mut entries, &mut |key, chunk| routes.push((key.route(), chunk.0.to_vec())))?;
        routes.retain(|(route, _)| selection.route.is_none() || *route == selection.route);
        let mut found = Vec::new();
        let mut kept = Vec::new();
        for (route, chunk) in &routes {
            kept.clear();
            Chunk(chunk).exemplars(|exemplar| kept.push(exemplar))?;
            for window in kept.chunk_by(|one, next| one.window() == next.window()) {
                let of_kind = selection.kind.select(window).into_iter().flatten().map(|index| window[index]);
                found.extend(of_kind.filter(|exemplar| selection.matches(exemplar)).map(|exemplar| (route, exemplar)));
            }
        }
        let is_truncated = selection.keep_first(&mut found, |(_, exemplar)| *exemplar);
        let exemplars = found.into_iter().map(|(route, exemplar)| FoundExemplar::new(route.clone(), exemplar));
        Ok(ExemplarList { exemplars: exemplars.collect(), is_truncated })
    }

    /// Adds the list of an hour. Hours must be added from the newest to the oldest.
    pub fn add_hour(&mut self, selection: &ExemplarSelection, hour: ExemplarList) {
        self.exemplars.extend(hour.exemplars);
        self.is_truncated |= hour.is_truncated | selection.keep_first(&mut self.exemplars, FoundExemplar::get);
    }
}
