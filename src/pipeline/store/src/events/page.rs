//! A page: consecutive entries that are read and checked together. Pure.
//!
//! A page is stored as a sealed layout (version 1, CRC32C) of an [`EventPage`] in postcard.

use crate::delete::tombstones::Tombstone;
use bytes::Bytes;
use hourmark_model::format::{Batch, Error, RetainedEntry, codec};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const VERSION: u8 = 1;
/// A page ends once it has this many bytes. A read needs a whole page, and a node keeps the span of every page in memory.
pub const FULL_BYTES: usize = if cfg!(test) { 512 } else { 128 << 10 };

/// The part of the log that a page covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The offset of the page's first entry.
    pub start: u64,
    /// The offset after the page's last entry.
    pub end: u64,
    /// `start_ms` and `end_ms` give the same half-open range in arrival times.
    pub start_ms: u64,
    pub end_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventPage {
    pub span: Span,
    /// Empty if the page is lost.
    pub entries: Vec<RetainedEntry>,
}

impl EventPage {
    pub fn of(entry: RetainedEntry) -> EventPage {
        let RetainedEntry { offset, arrival_ms, .. } = entry;
        EventPage {
            span: Span { start: offset, end: offset + 1, start_ms: arrival_ms, end_ms: arrival_ms + 1 },
            entries: vec![entry],
        }
    }

    pub fn lost(span: Span) -> EventPage {
        EventPage { span, entries: Vec::new() }
    }

    pub fn is_lost(&self) -> bool {
        self.entries.is_empty()
    }

    /// Adds an entry after all others (asserted).
    pub fn push(&mut self, entry: RetainedEntry) {
        assert!(entry.offset >= self.span.end, "entry {} follows {:?}", entry.offset, self.span);
        self.span.end = entry.offset + 1;
        self.span.end_ms = entry.arrival_ms + 1;
        self.entries.push(entry);
    }

    pub fn encode(&self) -> Bytes {
        codec::seal_value(VERSION, self)
    }

    pub fn decode(bytes: &[u8]) -> Result<EventPage, Error> {
        codec::open("page of events", VERSION, bytes)?.last_value()
    }
}

/// Applies each tombstone to the entries before its offset. Returns whether any entry has changed.
pub fn erase(entries: &mut [RetainedEntry], tombstones: &[Arc<Tombstone>]) -> bool {
    let mut is_changed = false;
    for tombstone in tombstones {
        for entry in entries.iter_mut().take_while(|entry| entry.offset < tombstone.offset) {
            for bytes in &mut entry.batches {
                if let Some(rest) = decode(bytes).after_erasing(&tombstone.selection, tombstone.series.as_ref()) {
                    *bytes = rest;
                    is_changed = true;
                }
            }
            entry.batches.retain(|batch| !batch.is_empty());
        }
    }
    is_changed
}

/// Decodes a batch of a page.
pub fn decode(batch: &[u8]) -> Batch<'_> {
    Batch::decode(batch).expect("an entry with an invalid batch is quarantined instead of retained")
}
