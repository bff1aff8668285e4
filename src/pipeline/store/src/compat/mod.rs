//! What only released programs and their data need. New features must not build on it.

pub mod convert;
pub mod decoded;

use crate::{Error, Exporter, PartitionState, Reader, SeriesLayout};
use hourmark_scan::{ScanSelection, StoredScan, StoredSeries};

impl Reader {
    /// Returns a page of a scan of whole apps. This is the released form of [`Reader::series`].
    pub fn scan(&self, selection: &ScanSelection) -> Result<StoredScan, Error> {
        let StoredSeries { at, page } = self.series(&selection.into())?;
        Ok(StoredScan { at, scanned: page.into() })
    }
}

impl PartitionState {
    /// Captures the state as of `consumed`, and exports its routes and minutes as rollups. `partitions` is the number of partitions in the
    /// cluster. Fails with [`Error::Busy`] during a restore. Blocks.
    pub fn export(&self, partitions: u16) -> Result<Exporter, Error> {
        self.export_as(partitions, SeriesLayout::Rollups)
    }
}
