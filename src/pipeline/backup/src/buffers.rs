//! Divides the records of one partition into chunks.
//!
//! Where a chunk ends depends only on the records of its period, so an unchanged period gives the same chunks in every backup.

use crate::chunk;
use hourmark_model::format::{Period, Record};
use std::collections::BTreeMap;

/// Above this sum, all chunks end, which changes them for the next backup. It takes over a thousand periods, such as five years of hours.
const BYTES_MAX: usize = 256 << 20;

/// Where a chunk belongs among those of its partition. A restore follows this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// `None` for requests and points.
    pub period: Option<Period>,
    pub index: u64,
}

/// The unfinished chunk of each period.
#[derive(Default)]
pub struct Buffers {
    periods: BTreeMap<Option<Period>, Buffer>,
    bytes: usize,
}

#[derive(Default)]
struct Buffer {
    records: Vec<Record>,
    bytes: usize,
    chunks_ended: u64,
}

impl Buffers {
    /// Adds records, and returns the chunks that they end.
    pub fn add(&mut self, records: Vec<Record>) -> Vec<(Place, Vec<Record>)> {
        let mut ended = Vec::new();
        for record in records {
            let period = match &record {
                Record::Requests(_) | Record::Points(_) => None,
                Record::Rollups(rollups) => Some(rollups.period),
            };
            let buffer = self.periods.entry(period).or_default();
            self.bytes += record.bytes();
            buffer.bytes += record.bytes();
            buffer.records.push(record);
            if buffer.bytes >= chunk::BYTES_TARGET {
                self.bytes -= buffer.bytes;
                ended.push(buffer.end(period));
            } else if self.bytes > BYTES_MAX {
                ended.extend(self.end_all());
            }
        }
        ended
    }

    /// Ends all chunks, and returns them.
    pub fn end_all(&mut self) -> Vec<(Place, Vec<Record>)> {
        self.bytes = 0;
        let used = self.periods.iter_mut().filter(|(_, buffer)| !buffer.records.is_empty());
        used.map(|(period, buffer)| buffer.end(*period)).collect()
    }
}

impl Buffer {
    fn end(&mut self, period: Option<Period>) -> (Place, Vec<Record>) {
        let place = Place { period, index: self.chunks_ended };
        self.chunks_ended += 1;
        self.bytes = 0;
        (place, std::mem::take(&mut self.records))
    }
}
