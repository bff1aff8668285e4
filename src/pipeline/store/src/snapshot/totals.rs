//! Adds up the rollups of a state, to compare them with its summary. Pure.

use crate::rows::series::Series;
use crate::state::breakdowns::BreakdownTotals;
use crate::state::recent_row::rollup_hash;
use crate::state::summary::StateSummary;
use hourmark_model::domain::{Hour, SketchConfig};
use hourmark_model::format::{Error, StoredRollup};
use hourmark_model::segment::{Bucket, Checksum, Checksummer, Chunk, SeriesKey};

/// The totals of the rollups that were read so far.
#[derive(Debug)]
pub struct Totals {
    /// XOR of the hashes of the apps' hours. The caller adds the hashes of the quarantined entries.
    pub digest: u64,
    /// XOR of the hashes of the routes and minutes that are in rows of [format version 3](crate::stored::series_rows).
    pub unconverted: u64,
    hours: u64,
    /// The number of events in the counted hours.
    events: u128,
    breakdowns: BreakdownTotals,
    checksummer: Checksummer,
}

impl Totals {
    /// Returns empty totals.
    pub fn new(sketch: &SketchConfig) -> Totals {
        let (digest, unconverted, hours, events, breakdowns) = Default::default();
        Totals { digest, unconverted, hours, events, breakdowns, checksummer: Checksummer::new(sketch) }
    }

    /// Counts the hour of an app.
    pub fn add(&mut self, series: &Series, hour: Hour, stored: &StoredRollup) {
        self.hours += 1;
        self.events += u128::from(stored.rollup.events());
        self.digest ^= rollup_hash(&series.suffix(hour), stored);
    }

    /// Checks a chunk completely, and counts it.
    pub fn add_chunk(&mut self, bucket: Bucket, key: SeriesKey<'_>, chunk: Chunk<'_>) -> Result<(), Error> {
        self.breakdowns.add(bucket, self.checksummer.check(bucket, key, chunk)?);
        Ok(())
    }

    /// Counts a whole bucket whose chunks have been checked before.
    pub fn add_bucket(&mut self, bucket: Bucket, checksum: Checksum) {
        self.breakdowns.add(bucket, checksum);
    }

    /// Checks that exactly the rollups of the summary were counted. The error says what differs.
    pub fn check(&self, summary: &StateSummary) -> Result<(), String> {
        if (self.hours, self.digest) != (summary.rollups, summary.rows_digest)
            || self.unconverted != summary.unconverted.unwrap_or(0)
            || !self.breakdowns.has_same_cells(&summary.breakdowns.clone().unwrap_or_default())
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
