//! The summary of a partition's state: its log position, counters and digests. The summary is stored in a row, and sent with snapshots.
//!
//! `stored/summary.rs` has its layouts.

use super::breakdowns::BreakdownTotals;
use crate::dedup::{Lead, LogClock, MarkedTime};
use crate::events::arrival::Arrivals;
use bytes::Bytes;
use cluster_base::{Durable, LogPosition, Offset};
use hourmark_model::domain::{Erased, EventTime, Expiry, Hour};
use hourmark_model::format::{Consumed, RecordTotals, RestorePhase, RetentionMark, Tally};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

/// The log position of a partition's state, with its counters and digests.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StateSummary {
    /// Everything up to and including this entry is in the state.
    pub consumed: Option<LogPosition>,
    /// The offset of the checkpoint that set `consumed`.
    pub checkpoint: Option<u64>,
    /// The newest membership entry at or before `consumed`.
    pub membership: Option<Bytes>,
    /// Event time reached, ms since the epoch.
    pub watermark_ms: u64,
    /// Events in the log up to `consumed`.
    pub events: u64,
    /// How many of these events were counted, duplicate or quarantined. The sum is `events`.
    pub tally: Tally,
    /// The number of quarantined entries.
    pub quarantined_entries: u64,
    /// The log's clock: the largest stamp of any entry up to `consumed`, ms since the epoch.
    pub clock_ms: u64,
    /// How many rollups of an app and hour there are.
    pub rollups: u64,
    /// XOR of the hashes of these rollups and of the rows of quarantined entries.
    pub rows_digest: u64,
    /// XOR of the hashes of the deduplication records of producers and ingest nodes.
    pub identities_digest: u64,
    /// The effects of commands.
    pub erasures: Erasures,
    /// The checksums of the rollups by route and minute. `None` until the state has such rollups.
    pub breakdowns: Option<BreakdownTotals>,
    /// If the routes and minutes are still stored as rows, the XOR of their hashes. `breakdowns` then has no cells.
    pub unconverted: Option<u64>,
    /// The effects of restore steps.
    pub restore: RestoreProgress,
    /// Which events are kept.
    pub retained: Retained,
    /// The bounds of the time according to the clock marks up to `consumed`; `None` before the first mark.
    pub marked_time: Option<MarkedTime>,
    /// See [`LogClock::lead`].
    pub lead: Option<Lead>,
    /// Corrects the arrival times of the retained events that arrived before the log's clock shifted.
    pub arrivals: Arrivals,
}

/// The facts about retained events that all replicas agree on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retained {
    /// The combined effect of all retention marks so far.
    pub mark: RetentionMark,
    /// A running hash of the offset and the number of events of each entry that was ever retained.
    pub hash: u64,
}

/// What restore steps have done to a partition's state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreProgress {
    /// The phase.
    pub phase: RestorePhase,
    /// The rollups that the restore steps have added.
    pub totals: RecordTotals,
}

/// What commands have done to a partition's state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Erasures {
    /// Counted events that were erased or have expired. All other counted events are in the rollups.
    pub events: u64,
    /// A revision that is higher than the revisions of all erased rollups. New rollups start above this revision.
    pub revision_floor: u64,
    /// The current expiry. Events in expired hours get no rollup.
    pub expiry: Expiry,
    /// The outcomes of the newest commands and replays, by offset.
    pub outcomes: BTreeMap<u64, Erased>,
}

/// How many outcomes of commands are remembered, so that a retried request gets its outcome. The description of `repeated` in the HTTP API
/// states this number.
const OUTCOMES_MAX: usize = 256;

impl Erasures {
    /// Records the outcome of the command or replay at `offset`.
    pub fn record(&mut self, offset: u64, outcome: Erased) {
        if self.outcomes.len() == OUTCOMES_MAX {
            self.outcomes.pop_first();
        }
        self.outcomes.insert(offset, outcome);
    }

    /// Returns the offset of the last command or replay that was executed.
    pub fn last_command(&self) -> Option<u64> {
        self.outcomes.keys().next_back().copied()
    }
}

/// Hashes of a partition's state. Replicas with equal `consumed` have equal digests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest {
    /// The `consumed` offset of the state.
    pub consumed: Option<Offset>,
    /// Hash of all rollups and quarantined entries.
    pub rollups: u64,
    /// Hash of the deduplication records of producers and ingest nodes.
    pub identities: u64,
    /// Hash of counters, watermark and `consumed`.
    pub counters: u64,
}

/// The hash of a row of a quarantined entry, for the digest.
pub fn row_hash(suffix: &[u8], value: &[u8]) -> u64 {
    let mut hasher = xxhash_rust::xxh3::Xxh3Default::new();
    hasher.update(&(suffix.len() as u64).to_le_bytes());
    hasher.update(suffix);
    hasher.update(value);
    hasher.digest()
}

impl StateSummary {
    /// The offset of `consumed`.
    pub fn offset(&self) -> Option<Offset> {
        self.consumed.map(|consumed| consumed.offset)
    }

    /// How far checkpoints have aggregated the log.
    pub fn reached(&self) -> Consumed {
        Consumed { through: self.offset(), watermark_ms: self.watermark_ms }
    }

    /// Returns the log's clock as of `consumed`.
    pub fn clock(&self) -> LogClock {
        LogClock { stamp_ms: self.clock_ms, marked: self.marked_time, lead: self.lead }
    }

    /// The hour that the log's clock shows.
    pub fn running_hour(&self) -> Hour {
        EventTime(self.clock_ms).hour()
    }

    /// The first hour whose minutes have not expired.
    pub fn minutes_from(&self) -> Hour {
        self.breakdowns.as_ref().map_or(Hour(0), |breakdowns| breakdowns.minutes_from)
    }

    /// The position and membership that the log keeps for this state.
    pub fn durable(&self) -> Durable {
        Durable { position: self.consumed, membership: self.membership.clone() }
    }

    /// The digest of the state.
    pub fn digest(&self) -> Digest {
        let breakdowns = self.breakdowns.as_ref().map(BreakdownTotals::compared);
        let rest = StateSummary { membership: None, rows_digest: 0, identities_digest: 0, breakdowns, ..self.clone() };
        Digest {
            consumed: self.offset(),
            rollups: self.rows_digest ^ rest.breakdowns.as_ref().map_or(0, BreakdownTotals::digest),
            identities: self.identities_digest,
            counters: xxh3_64(&rest.encode()),
        }
    }

    /// Notes that the state's routes and minutes have been converted into segments with these totals.
    pub fn set_converted(&mut self, totals: &BreakdownTotals) {
        self.unconverted = None;
        self.breakdowns.iter_mut().for_each(|own| own.apply(totals));
    }
}
