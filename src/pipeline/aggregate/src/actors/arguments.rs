//! What an aggregator is started with, and never changes.

use super::progress::Progress;
use crate::partition::Partition;
use crate::settings::Settings;
use crate::windows::checkpoint_entry::Format;
use crate::windows::window_table::WindowTable;
use cluster_base::environment::Environment;
use cluster_base::{Offset, Term};
use hourmark_metrics::AggregateMetrics;
use hourmark_model::domain::EventTime;
use hourmark_model::format::MinuteLimits;
use std::collections::BTreeSet;
use std::sync::Arc;

/// What an aggregator is started with.
pub struct Arguments {
    /// The term it aggregates in; `None` for a [preview](crate::preview).
    pub term: Option<Term>,
    /// The partition's log and state.
    pub partition: Arc<dyn Partition>,
    /// Limits and intervals.
    pub settings: Settings,
    /// Shared with the supervisor, which learns from it whether the aggregator stalls, and which entry was being
    /// aggregated when it died.
    pub progress: Arc<Progress>,
    /// Entries to set aside, because aggregators died aggregating them.
    pub poisoned: BTreeSet<Offset>,
    /// The offset that was applied when the previous aggregator died, if it did. Events up to this offset are recorded
    /// without buffering, so that another death shows which entry causes it.
    pub record_immediately_until: Option<Offset>,
    /// Clock, tasks and random numbers of this node.
    pub environment: Environment,
    /// Counters.
    pub metrics: AggregateMetrics,
}

impl Arguments {
    /// Returns which minutes the partition keeps now; `None` if it keeps none.
    pub fn minute_limits(&self) -> Option<MinuteLimits> {
        Some(MinuteLimits::at(EventTime(self.environment.clock.expiry_ms()).hour(), self.partition.minute_retention()?))
    }

    /// Returns how a checkpoint has to be written now.
    pub fn checkpoint_format(&self) -> Format {
        Format {
            limits: self.minute_limits().map(|limits| self.partition.minutes_within(limits)),
            expired_exemplars: self.partition.expired_exemplars(),
            bytes_max: self.partition.entry_bytes_max(),
        }
    }

    /// An empty table for the entries after `aggregated`.
    pub fn empty_table(&self, aggregated: Option<Offset>) -> WindowTable {
        if aggregated < self.record_immediately_until {
            WindowTable::recording_at_once()
        } else {
            WindowTable::default()
        }
    }
}
