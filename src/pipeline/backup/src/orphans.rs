//! Finds the routes and minutes whose hours were in damaged chunks.
//!
//! Queries, erasures and retention reach routes and minutes through their app's hours. A restored orphan could therefore never be erased.

use crate::catalog::read_records;
use crate::chunk::ChunkReference;
use crate::error::Error;
use crate::run::{Context, Progress, Stage, TRANSFERS_MAX};
use futures::future::try_join_all;
use hourmark_model::domain::{AppId, Hour};
use hourmark_model::format::{self, Period, Record, RollupsRecord};
use hourmark_model::segment;
use std::collections::{BTreeMap, BTreeSet};

/// The records that have an hour which their app lacks.
#[derive(Debug, Default)]
pub struct Orphans {
    /// Their numbers among the records of the intact chunks.
    pub numbers: BTreeSet<u64>,
    /// The number of their rollups.
    pub rollups: u64,
}

/// Reads the intact chunks again. `periods`: that of each chunk, ascending, so that hours come before routes and minutes.
pub async fn find(context: &Context, chunks: &[ChunkReference], periods: &[Option<Period>]) -> Result<Orphans, Error> {
    // Only the hours of one period are in memory at a time.
    let mut groups: BTreeMap<Period, Vec<(u64, ChunkReference)>> = BTreeMap::new();
    let mut first_number = 0;
    for (chunk, period) in chunks.iter().zip(periods) {
        if let Some(period) = period {
            groups.entry(Period::of_hour(period.hours().start)).or_default().push((first_number, *chunk));
        }
        first_number += chunk.records;
    }
    let bytes_total = groups.values().flatten().map(|(_, chunk)| chunk.bytes as u64).sum();
    let mut progress = Progress { stage: Stage::Verifying, bytes: 0, bytes_total: Some(bytes_total) };
    let mut orphans = Orphans::default();
    for group in groups.values() {
        let mut hours = BTreeMap::new();
        for batch in group.chunks(TRANSFERS_MAX) {
            let reads: Vec<_> = batch.iter().map(|(_, chunk)| read_records(context, *chunk)).collect();
            for (records, (first_number, chunk)) in try_join_all(reads).await?.into_iter().zip(batch) {
                orphans.add(*first_number, &records, &mut hours).map_err(|error| chunk.unreadable(&error))?;
                progress.advance(&[*chunk]);
            }
            (context.report)(progress);
        }
    }
    Ok(orphans)
}

impl Orphans {
    /// Adds the hours of apps among these records to `hours`, and checks the other records against them.
    fn add(
        &mut self,
        first_number: u64,
        records: &[Record],
        hours: &mut BTreeMap<AppId, BTreeSet<Hour>>,
    ) -> Result<(), format::Error> {
        for (number, record) in (first_number..).zip(records) {
            let Record::Rollups(record) = record else { continue };
            let of_app = hours.entry(record.app.clone()).or_default();
            if matches!(record.period, Period::Hours(_)) {
                of_app.extend(hours_of(record)?);
            } else if !hours_of(record)?.is_subset(of_app) {
                self.numbers.insert(number);
                self.rollups += segment::record_totals(record)?.rollups;
            }
        }
        Ok(())
    }
}

/// Returns the hours in which a record has events.
fn hours_of(record: &RollupsRecord) -> Result<BTreeSet<Hour>, format::Error> {
    Ok(match (record.period, segment::record_chunk(record)?) {
        (Period::Minutes(hour), _) => [hour].into(),
        (_, None) => record.decode()?.into_iter().map(|(hour, _)| hour).collect(),
        (_, Some((bucket, _, chunk))) => {
            let windows = chunk.windows()?;
            let hours = (bucket.hours().start.0..bucket.hours().end.0).map(Hour);
            hours.filter(|hour| windows & bucket.windows_of(|other| other == *hour) != 0).collect()
        }
    })
}
