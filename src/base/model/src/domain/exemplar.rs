//! *Exemplars* are the annotated events that are kept as examples: the two slowest and two failures of each route and five minutes.
//!
//! The selection depends only on the content of the events. Selecting from parts, and then from the union of the results, gives the same
//! as selecting from the whole. So neither the order nor a repetition of merges matters.

use super::{EventTime, MS_PER_MINUTE, Outcome, OutcomeKind, ResponseTime, TraceId, pattern_of};
use serde::{Deserialize, Serialize};
use std::num::NonZeroU32;

pub(super) const WINDOW_MS: u64 = 5 * MS_PER_MINUTE;

/// Further labels are left out. This keeps the exemplars of a route and an hour below 48 KiB.
const LABELS_BYTES_MAX: usize = 512;

/// An event, without its app and its route.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Exemplar<'a> {
    /// When it happened.
    pub time: EventTime,
    /// How long it took.
    pub response_time: ResponseTime,
    /// How it ended.
    pub outcome: Outcome,
    /// Its trace.
    pub trace_id: TraceId<'a>,
    /// Empty if it has none.
    pub message: &'a str,
    /// See [`Exemplar::write_labels`].
    pub labels: &'a str,
}

/// Why an event is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExemplarKind {
    /// It is a sample of the failures.
    Failed,
    /// It is among the slowest.
    Slowest,
}

/// The lowest ranks are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    order: u64,
    hash: u32,
    pattern: NonZeroU32,
}

/// The best candidate, and the best one with another pattern of message or else the second best. `T` breaks ties.
#[derive(Debug, Clone, Copy, Default)]
pub struct Best<T>([Option<(Rank, T)>; 2]);

impl ExemplarKind {
    /// Both kinds.
    pub const ALL: [ExemplarKind; 2] = [ExemplarKind::Failed, ExemplarKind::Slowest];

    /// Returns the indexes of the exemplars of this kind among the ascending, distinct events of one route and window.
    pub fn select(self, events: &[Exemplar<'_>]) -> [Option<usize>; 2] {
        let mut best = Best::default();
        for (index, event) in events.iter().enumerate() {
            if let Some(rank) = event.rank(self) {
                best.offer(rank, index);
            }
        }
        best.items()
    }
}

impl<'a> Exemplar<'a> {
    /// Returns the number of its five minutes since the epoch.
    #[inline]
    pub fn window(&self) -> u64 {
        self.time.0 / WINDOW_MS
    }

    /// Returns `None` if it cannot be of this kind. Failures with a message come first, then those with a trace, and then chance decides.
    #[inline]
    pub fn rank(&self, kind: ExemplarKind) -> Option<Rank> {
        // Fibonacci hashing (Knuth, The Art of Computer Programming, volume 3, section 6.4).
        let hash =
            ((self.time.0 ^ self.response_time.0.rotate_left(20)).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as u32;
        match kind {
            ExemplarKind::Slowest => Some(Rank { order: !self.response_time.0, hash, pattern: NonZeroU32::MIN }),
            ExemplarKind::Failed if self.outcome.kind() == Some(OutcomeKind::Error) => {
                let order = 2 * u64::from(self.message.is_empty()) + u64::from(self.trace_id.is_none());
                Some(Rank { order, hash, pattern: pattern_of(self.message) })
            }
            ExemplarKind::Failed => None,
        }
    }

    /// [Offers](Best::offer) it as each kind, and returns whether it is kept as either.
    #[inline]
    pub fn compete<T: Copy + Ord>(&self, best: &mut [Best<T>; 2], item: T) -> bool {
        let mut is_kept = false;
        for (kind, best) in ExemplarKind::ALL.into_iter().zip(best) {
            is_kept |= self.rank(kind).is_some_and(|rank| best.offer(rank, item));
        }
        is_kept
    }

    /// Returns the names and values of its labels.
    pub fn each_label(&self) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        self.labels.split('\n').filter_map(|line| line.split_once(':'))
    }

    /// Replaces `text` by a line `NAME:VALUE` for each label that fits.
    #[inline]
    pub fn write_labels<'l>(labels: impl Iterator<Item = (&'l str, &'l str)>, text: &mut String) {
        text.clear();
        for (name, value) in labels {
            if text.len() + name.len() + value.len() + 2 <= LABELS_BYTES_MAX {
                text.extend([name, ":", value, "\n"]);
            }
        }
    }
}

impl<T: Copy + Ord> Best<T> {
    /// Returns the candidates that it keeps.
    pub fn items(&self) -> [Option<T>; 2] {
        self.0.map(|kept| kept.map(|(_, item)| item))
    }

    /// Considers a candidate, and returns whether it or an equal one is kept for now. One that is not kept is never needed again.
    #[inline]
    pub fn offer(&mut self, rank: Rank, item: T) -> bool {
        let new = (rank, item);
        // Most events of a busy route end here.
        if self.0[1].is_some_and(|second| second.0.order < rank.order && second.0.pattern == rank.pattern) {
            return false;
        }
        let first = *self.0[0].get_or_insert(new);
        if first != new {
            let best = first.min(new);
            let others = self.0[1].into_iter().chain([first.max(new)]);
            self.0 = [Some(best), others.min_by_key(|other| (other.0.pattern == best.0.pattern, *other))];
        }
        self.0.contains(&Some(new))
    }
}
