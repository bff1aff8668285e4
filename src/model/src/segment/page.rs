//! A page: entries in ascending order of their keys, which are read and checked together.
//!
//! A sealed layout (version 1, CRC32C) that has for each entry:
//!
//! | field | size | meaning |
//! |---|---|---|
//! | shared | varint | how many bytes of the key before it the [key](SeriesKey) begins with; 0 in the first entry |
//! | rest | length, bytes | the rest of the key |
//! | chunk | length, bytes | a [chunk](super::chunk) |

use super::chunk::Chunk;
use super::key::SeriesKey;
use crate::format::Error;
use crate::format::codec::{self, Reader, put_bytes, put_varint};
use bytes::Bytes;
use std::ops::Range;

const LAYOUT: &str = "page of a segment";
const VERSION: u8 = 1;

/// A page ends once it has this many bytes. A lookup reads a whole page, and a node keeps the first key of every page in memory.
const FULL_BYTES: usize = 16 << 10;

/// Divides entries into pages.
#[derive(Debug, Default)]
pub struct PageWriter {
    page: Vec<u8>,
    last_key: Vec<u8>,
    full: Vec<Bytes>,
}

/// A position in a page.
#[derive(Debug, Default)]
pub struct PageReader {
    page: Bytes,
    key: Vec<u8>,
    /// Where the chunk is in the page. The next entry follows it.
    chunk: Range<usize>,
}

impl PageWriter {
    /// Adds an entry after all others (asserted).
    pub fn push(&mut self, key: SeriesKey<'_>, chunk: Chunk<'_>) {
        let mut shared = key.0.iter().zip(&self.last_key).take_while(|(one, other)| one == other).count();
        assert!(key.0.get(shared) > self.last_key.get(shared), "the keys of a page are not ascending");
        self.last_key.truncate(shared);
        self.last_key.extend_from_slice(&key.0[shared..]);
        if self.page.is_empty() {
            self.page = codec::begin(VERSION);
            shared = 0;
        }
        put_varint(&mut self.page, shared as u128);
        put_bytes(&mut self.page, &key.0[shared..]);
        put_bytes(&mut self.page, chunk.0);
        if self.page.len() >= FULL_BYTES {
            self.end_page();
        }
    }

    /// Removes the pages that are full, and returns them.
    pub fn take_full(&mut self) -> Vec<Bytes> {
        std::mem::take(&mut self.full)
    }

    /// Removes all pages, and returns them.
    pub fn take_all(&mut self) -> Vec<Bytes> {
        if !self.page.is_empty() {
            self.end_page();
        }
        self.take_full()
    }

    fn end_page(&mut self) {
        self.page.shrink_to_fit();
        self.full.push(codec::seal(std::mem::take(&mut self.page)));
    }
}

impl PageReader {
    /// Checks a page, and returns the position of its first entry.
    pub fn new(page: Bytes) -> Result<PageReader, Error> {
        let start = page.len() - codec::open(LAYOUT, VERSION, &page)?.remaining();
        let mut reader = PageReader { page, key: Vec::new(), chunk: start..start };
        if reader.advance()? { Ok(reader) } else { Err(Error::Truncated(LAYOUT)) }
    }

    /// Returns the key of the entry.
    #[inline]
    pub fn key(&self) -> SeriesKey<'_> {
        SeriesKey(&self.key)
    }

    /// Returns the chunk of the entry.
    #[inline]
    pub fn chunk(&self) -> Chunk<'_> {
        Chunk(&self.page[self.chunk.clone()])
    }

    /// Moves to the next entry. Returns false if there is none.
    #[inline]
    pub fn advance(&mut self) -> Result<bool, Error> {
        let mut reader = Reader::new(LAYOUT, &self.page[self.chunk.end..]);
        if reader.remaining() == 0 {
            return Ok(false);
        }
        let (shared, rest, chunk) = (reader.length()?, reader.bytes()?, reader.bytes()?);
        if shared > self.key.len() || rest.first() <= self.key.get(shared) {
            return Err(reader.invalid("order of keys"));
        }
        self.key.truncate(shared);
        self.key.extend_from_slice(rest);
        let end = self.page.len() - reader.remaining();
        self.chunk = end - chunk.len()..end;
        Ok(true)
    }
}
