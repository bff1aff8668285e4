//! A page: entries in ascending order of their keys, which are read and checked together.
//!
//! A sealed layout (version 1, CRC32C) that has for each entry:
//!
//! | field | size | meaning |
//! |---|---|---|
//! | shared | varint | how many bytes of the key before it the [key](SeriesKey) begins with; 0 in the first entry |
//! | rest | length, bytes | the rest of the key |
//! | chunk | length, bytes | a [chunk](super::chunk) |
//!
//! Version 2 is a compressed page. Only exemplars use it, because they repeat their labels and messages as text.
//!
//! | field | size | meaning |
//! |---|---|---|
//! | first key | length, bytes | the key of the first entry, so that a page can be indexed without decompressing it |
//! | length | varint | the bytes of the entries |
//! | entries | the rest | one zstd frame with the entries of version 1 |

use super::chunk::Chunk;
use super::key::SeriesKey;
use crate::format::Error;
use crate::format::codec::{self, Reader, put_bytes, put_varint};
use crate::format::compression::{compress, decompress};
use bytes::Bytes;
use std::ops::Range;

const LAYOUT: &str = "page of a segment";
const VERSION: u8 = 1;
const VERSION_COMPRESSED: u8 = 2;

/// A page ends once it has this many bytes. A lookup reads a whole page, and a node keeps the first key of every page in memory.
const FULL_BYTES: usize = 16 << 10;

/// The same for a page before it is compressed, which then takes about as much space as other pages.
const COMPRESSED_FULL_BYTES: usize = 48 << 10;

/// Larger entries in a compressed page are damage. This is far above a page that ends with the largest chunk of exemplars.
const DECOMPRESSED_BYTES_MAX: usize = 16 << 20;

/// The version and the checksum.
const HEAD_BYTES: usize = 5;

/// Divides entries into pages.
#[derive(Debug, Default)]
pub struct PageWriter {
    page: Vec<u8>,
    last_key: Vec<u8>,
    full: Vec<Bytes>,
    compresses: bool,
}

/// A position in a page.
#[derive(Debug, Default)]
pub struct PageReader {
    entries: Bytes,
    key: Vec<u8>,
    /// Where the chunk is in `entries`. The next entry follows it.
    chunk: Range<usize>,
}

impl PageWriter {
    /// Returns a writer that compresses its pages, except those that would not become smaller.
    pub fn compressing() -> PageWriter {
        PageWriter { compresses: true, ..PageWriter::default() }
    }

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
        if self.page.len() >= if self.compresses { COMPRESSED_FULL_BYTES } else { FULL_BYTES } {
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
        let plain = std::mem::take(&mut self.page);
        let compressed = self.compresses.then(|| compressed(&plain[HEAD_BYTES..]));
        let mut page = compressed.filter(|page| page.len() < plain.len()).unwrap_or(plain);
        page.shrink_to_fit();
        self.full.push(codec::seal(page));
    }
}

/// Returns a page of version 2 with these entries, which is not sealed yet.
fn compressed(entries: &[u8]) -> Vec<u8> {
    assert!(entries.len() <= DECOMPRESSED_BYTES_MAX, "a page of {} bytes could not be read again", entries.len());
    let first_key = first_key(&mut Reader::new(LAYOUT, entries)).expect("a page has an entry");
    let frame = compress(entries);
    let mut page = codec::begin_for(VERSION_COMPRESSED, 2 * codec::VARINT_BYTES_MAX + first_key.len() + frame.len());
    put_bytes(&mut page, first_key);
    put_varint(&mut page, entries.len() as u128);
    page.extend_from_slice(&frame);
    page
}

/// Reads the key of the first entry, which shares no bytes with another key.
fn first_key<'a>(entries: &mut Reader<'a>) -> Result<&'a [u8], Error> {
    if entries.length()? == 0 { entries.bytes() } else { Err(entries.invalid("order of keys")) }
}

impl PageReader {
    /// Checks a page, and returns the position of its first entry.
    pub fn new(page: Bytes) -> Result<PageReader, Error> {
        if page.first() != Some(&VERSION_COMPRESSED) {
            codec::open(LAYOUT, VERSION, &page)?;
            return PageReader::of_entries(page.slice(HEAD_BYTES..));
        }
        let mut head = codec::open(LAYOUT, VERSION_COMPRESSED, &page)?;
        let first_key = head.bytes()?;
        let length = head.length()?;
        let entries = decompress(head.peek(), length.min(DECOMPRESSED_BYTES_MAX));
        let entries = entries.filter(|entries| entries.len() == length).ok_or(head.invalid("frame"))?;
        let reader = PageReader::of_entries(entries.into())?;
        if reader.key == first_key { Ok(reader) } else { Err(head.invalid("first key")) }
    }

    /// Returns the first key of a page that was written or checked before.
    pub fn first_key(page: &[u8]) -> Result<SeriesKey<'_>, Error> {
        let mut reader = Reader::new(LAYOUT, page);
        let is_compressed = reader.take(HEAD_BYTES)?[0] == VERSION_COMPRESSED;
        if is_compressed { reader.bytes() } else { first_key(&mut reader) }.map(SeriesKey)
    }

    fn of_entries(entries: Bytes) -> Result<PageReader, Error> {
        let mut reader = PageReader { entries, key: Vec::new(), chunk: 0..0 };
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
        Chunk(&self.entries[self.chunk.clone()])
    }

    /// Moves to the next entry. Returns false if there is none.
    #[inline]
    pub fn advance(&mut self) -> Result<bool, Error> {
        let mut reader = Reader::new(LAYOUT, &self.entries[self.chunk.end..]);
        if reader.remaining() == 0 {
            return Ok(false);
        }
        let (shared, rest, chunk) = (reader.length()?, reader.bytes()?, reader.bytes()?);
        if shared > self.key.len() || rest.first() <= self.key.get(shared) {
            return Err(reader.invalid("order of keys"));
        }
        self.key.truncate(shared);
        self.key.extend_from_slice(rest);
        let end = self.entries.len() - reader.remaining();
        self.chunk = end - chunk.len()..end;
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::golden;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

    fn write(mut writer: PageWriter, entries: &Entries) -> Vec<Bytes> {
        entries.iter().for_each(|(key, chunk)| writer.push(SeriesKey(key), Chunk(chunk)));
        writer.take_all()
    }

    fn read(pages: &[Bytes]) -> Result<Entries, Error> {
        let mut entries = Entries::new();
        for page in pages {
            let mut reader = PageReader::new(page.clone())?;
            assert_eq!(PageReader::first_key(page), Ok(reader.key()));
            entries.insert(reader.key().0.to_vec(), reader.chunk().0.to_vec());
            while reader.advance()? {
                entries.insert(reader.key().0.to_vec(), reader.chunk().0.to_vec());
            }
        }
        Ok(entries)
    }

    fn example() -> Entries {
        (0..9)
            .map(|number| (format!("shop-{number}").into(), format!("instance:pod-{number}\n").repeat(4).into()))
            .collect()
    }

    /// Another version of zstd may write other bytes, so they are only read.
    #[test]
    fn stored_compressed_pages_stay_readable() {
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            golden::check("page-v2", &write(PageWriter::compressing(), &example())[0]);
        }
        let page = golden::read("page-v2");
        assert_eq!(page[0], VERSION_COMPRESSED);
        assert_eq!(read(&[page.into()]), Ok(example()));
    }

    #[test]
    fn a_flipped_bit_is_found_and_causes_no_panic_behind_a_good_checksum() {
        let good = write(PageWriter::compressing(), &example()).remove(0);
        for bit in 0..good.len() * 8 {
            let mut bytes = good.to_vec();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(read(&[bytes.clone().into()]).is_err(), "bit {bit}");
            let _ = read(&[codec::seal(bytes)]);
        }
    }

    proptest! {
        #[test]
        fn compression_changes_no_entry_and_makes_no_page_larger(
            pieces in prop::collection::btree_map(
                prop::collection::vec(0..4_u8, 1..6),
                (prop::collection::vec(any::<u8>(), 0..40), prop_oneof![Just(1_usize), 0..2000_usize]),
                1..30,
            ),
        ) {
            let entries = pieces.into_iter().map(|(key, (piece, times))| (key, piece.repeat(times))).collect();
            let [plain, compressed] = [PageWriter::default(), PageWriter::compressing()].map(|writer| write(writer, &entries));
            prop_assert_eq!(&read(&plain).unwrap(), &entries);
            prop_assert_eq!(&read(&compressed).unwrap(), &entries);
            prop_assert!(compressed.concat().len() <= plain.concat().len());
        }
    }
}
