//! Adds up the rows of a state, to compare them with its summary. Pure.

use crate::rows::series::Series;
use crate::state::breakdowns::BreakdownTotals;
use crate::state::recent_row::rollup_hash;
use crate::state::summary::StateSummary;
use hourmark_model::domain::Hour;
use hourmark_model::format::StoredRollup;

/// The totals of the rows that were read so far.
#[derive(Debug, Default)]
pub struct RowTotals {
    /// XOR of the hashes of the apps' hours. The caller adds those of the quarantined entries.
    pub digest: u64,
    hours: u64,
    /// In these hours.
    events: u128,
    breakdowns: BreakdownTotals,
}

impl RowTotals {
    /// Counts a rollup.
    pub fn add(&mut self, series: &Series, window: Hour, stored: &StoredRollup) {
        let hash = rollup_hash(&series.suffix(window), stored);
        if let Some(bucket) = series.bucket() {
            return self.breakdowns.add(bucket, &stored.rollup, hash);
        }
        self.hours += 1;
        self.events += u128::from(stored.rollup.events());
        self.digest ^= hash;
    }

    /// Checks that exactly the rows of the summary were counted. The error says what differs.
    pub fn check(mut self, summary: &StateSummary) -> Result<(), String> {
        self.breakdowns.minutes_from = summary.minutes_from();
        if (self.hours, self.digest) != (summary.rollups, summary.rows_digest)
            || self.breakdowns != summary.breakdowns.clone().unwrap_or_default()
        {
            return Err("its rows do not match its digest".to_owned());
        }
        let (counted, erased) = (summary.tally.counted, summary.erasures.events);
        if self.events + u128::from(erased) != u128::from(counted) {
            let events = self.events;
            return Err(format!(
                "it contains {events} events and {erased} erased events, but should account for {counted}"
            ));
        }
        Ok(())
    }
}
