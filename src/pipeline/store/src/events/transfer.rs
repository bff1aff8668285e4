//! Retained events in a snapshot. All calls block.
//!
//! A page can be larger than a chunk, so pages are sent in pieces. Each piece is a row whose suffix is the row kind, followed by 1 for the
//! last piece or 0 for any other piece. A lost page is sent as lost, so that damage never prevents the rollups from being copied.

use super::file::Writer;
use super::list::Pages;
use super::page::{EventPage, erase};
use crate::delete::tombstones::Tombstones;
use crate::error::Error;
use crate::rows::Row;
use crate::rows::keys::RowKind;
use crate::segments::file::Files;
use cluster_base::SNAPSHOT_CHUNK_BYTES_MAX;
use hourmark_model::format::ENTRY_BYTES_MAX;

const PIECE_BYTES: usize = if cfg!(test) { 100 } else { SNAPSHOT_CHUNK_BYTES_MAX / 8 };

/// The pages that a snapshot has yet to send.
#[derive(Default)]
pub struct Sender {
    pub pages: Pages,
    /// The first offset that has not been sent yet.
    pub next: u64,
}

/// Writes the pages of a snapshot.
pub struct Receiver {
    pub writer: Writer,
    pieces: Vec<u8>,
    /// The offset after the last page.
    end: u64,
}

impl Sender {
    /// Returns the rows of the next page, without the erased events; `None` after the last page.
    pub fn next_rows(&mut self, files: &Files, tombstones: &Tombstones) -> Result<Option<Vec<Row>>, Error> {
        let next = self
            .pages
            .after(|span| span.end <= self.next)
            .next()
            .filter(|_| !cluster_base::planted::has("snapshot-omits-events"));
        let Some(mut page) = next.map(|place| place.read(files)).transpose()? else { return Ok(None) };
        self.next = page.span.end;
        erase(&mut page.entries, &tombstones.0);
        let bytes = page.encode();
        let count = bytes.len().div_ceil(PIECE_BYTES);
        let row =
            |(piece, number): (&[u8], usize)| (vec![RowKind::Events as u8, u8::from(number == count)], piece.to_vec());
        Ok(Some(bytes.chunks(PIECE_BYTES).zip(1..).map(row).collect()))
    }
}

impl Receiver {
    pub fn new(files: &Files) -> Receiver {
        Receiver { writer: Writer::new(files), pieces: Vec::new(), end: 0 }
    }

    /// Adds the next piece of a page, and writes the page after its last piece.
    pub fn add(&mut self, suffix: &[u8], piece: &[u8]) -> Result<(), Error> {
        self.pieces.extend_from_slice(piece);
        if suffix.last() == Some(&0) && self.pieces.len() <= ENTRY_BYTES_MAX {
            return Ok(());
        }
        let page =
            EventPage::decode(&std::mem::take(&mut self.pieces)).map_err(|error| Error::Snapshot(error.to_string()))?;
        if std::mem::replace(&mut self.end, page.span.end) > page.span.start {
            return Err(Error::Snapshot("its events are out of order".to_owned()));
        }
        Ok(self.writer.push(&page)?)
    }
}
