//! A chunk: the cells of one series in one bucket, in columns.
//!
//! | field | size | meaning |
//! |---|---|---|
//! | flags | 1 | 1 if it [counts in its app](Chunk::counts_in_app), plus 2 if it has summaries, plus 4 times the scale of its samples |
//! | summaries | varint, bytes | if flagged: for each cell that is a [summary](super::summary), its length (varint) and bytes |
//! | columns | the rest | a stream of [bits](super::bits) |
//!
//! | column | code | meaning |
//! |---|---|---|
//! | windows | Golomb | the number of cells minus 1, and for each cell the empty windows before it |
//! | sizes | Golomb | for each cell its samples minus 1, or 64 for a summary |
//! | orders | 2 × 6 bits | of the first values, and of the gaps. This column and the next ones exist only if there are samples |
//! | tags | Golomb, 13 bits each | the number of different [tags](Sample) minus 1, and the tags, the most frequent one first |
//! | exceptions | Golomb | with several tags: the number of samples without the first tag, and for each the samples skipped and its tag's place |
//! | values | Golomb | for each cell its smallest value, and the gaps to the next ones. Gaps in larger cells have a lower order |

mod encoder;

pub(super) use encoder::{Encoder, Placed};

use super::bits::{BitReader, bit_length};
use super::cell::CellView;
use super::sample::Sample;
use super::scale::UNITS;
use super::summary::Summary;
use crate::domain::{EXACT_VALUES_MAX, MINUTES, ResponseTime};
use crate::format::Error;
use crate::format::codec::Reader;
use fearless_simd::{Level, dispatch};
use std::hint::select_unpredictable;

const LAYOUT: &str = "chunk of a series";
const COUNTS_IN_APP: u8 = 1;
const HAS_SUMMARIES: u8 = 2;
const SCALE_SHIFT: u8 = 2;

/// The most windows of a bucket.
pub(super) const WINDOWS_MAX: usize = MINUTES as usize;

/// The size that stands for a summary.
const SUMMARY: u8 = EXACT_VALUES_MAX as u8 + 1;

/// Marks the first sample of a cell, where the others have the size or the order of their cell.
const FIRST: u8 = 128;

/// With more samples for each cell, copying whole cells is faster than passing the samples singly.
const SINGLY_MAX: usize = 4;

/// Most cells have at most so many samples.
const SMALL_CELL: usize = 16;

/// A set of the windows of a bucket, one bit each. The first window has the lowest bit.
pub type WindowSet = u64;

/// The windows of any bucket.
pub const ALL_WINDOWS: WindowSet = (1 << WINDOWS_MAX) - 1;

/// An encoded chunk. Its bytes are checked as they are read.
#[derive(Debug, Clone, Copy)]
pub struct Chunk<'a>(pub &'a [u8]);

/// Decodes chunks into memory that it reuses.
#[derive(Debug, Default)]
pub struct Decoder {
    samples: Vec<Sample>,
    /// For each sample its order, plus [`FIRST`] if it is the first of its cell.
    orders: Vec<u8>,
    tags: Vec<u16>,
    summary: Summary,
}

/// What comes before the samples.
struct Head<'a> {
    unit: u64,
    summaries: Reader<'a>,
    windows: WindowSet,
    sizes: [u8; WINDOWS_MAX],
    samples: usize,
    rest: BitReader<'a>,
}

impl<'a> Chunk<'a> {
    /// Returns whether its cells also count in the series of its app as a whole.
    ///
    /// Listing the events of a quiet app again by minute would double its size and save a query nothing. So the minutes of its routes count
    /// in the app instead. Within one run or segment, this holds for all routes of an app or for none.
    pub fn counts_in_app(self) -> bool {
        // A chunk of exemplars uses this bit for its links.
        self.0.first().is_some_and(|flags| flags & COUNTS_IN_APP != 0) && !self.has_exemplars()
    }

    /// Returns the windows that have a cell.
    pub fn windows(self) -> Result<WindowSet, Error> {
        Ok(self.head()?.windows)
    }

    /// Returns the windows that have a cell, and the number of events. A summary counts as 65.
    pub(super) fn size(self) -> Result<(WindowSet, usize), Error> {
        let head = self.head()?;
        Ok((head.windows, head.sizes.iter().map(|size| usize::from(*size)).sum()))
    }

    /// Calls `each` with the window and the bytes of each summary.
    pub(super) fn summaries(self, mut each: impl FnMut(usize, &'a [u8])) -> Result<(), Error> {
        let Head { mut summaries, mut windows, sizes, .. } = self.head()?;
        for size in &sizes[..windows.count_ones() as usize] {
            if *size == SUMMARY {
                each(windows.trailing_zeros() as usize, summaries.bytes()?);
            }
            windows &= windows - 1;
        }
        Ok(())
    }

    /// Returns whether any cell is a summary.
    pub(super) fn has_summaries(self) -> bool {
        self.0.first().is_some_and(|flags| flags & HAS_SUMMARIES != 0)
    }

    /// Appends a copy that counts only in its own series.
    pub fn copy_apart(self, out: &mut Vec<u8>) {
        out.extend(self.0.first().map(|flags| flags & !COUNTS_IN_APP));
        out.extend_from_slice(self.0.get(1..).unwrap_or_default());
    }

    fn head(self) -> Result<Head<'a>, Error> {
        dispatch!(Level::new(), _simd => self.read_head())
    }

    #[inline(always)]
    fn read_head(self) -> Result<Head<'a>, Error> {
        let mut reader = Reader::new(LAYOUT, self.0);
        let flags = reader.byte()?;
        let unit = *UNITS.get(usize::from(flags >> SCALE_SHIFT)).ok_or(invalid("scale"))?;
        let summaries = Reader::new(LAYOUT, if flags & HAS_SUMMARIES == 0 { &[] } else { reader.bytes()? });
        let mut rest = BitReader::new(reader.take(reader.remaining())?);
        let (mut windows, mut sizes) = (0, [0; WINDOWS_MAX]);
        let cells = sizes.get_mut(..=rest.golomb(0) as usize).ok_or(invalid("number of cells"))?;
        let (mut next, mut left) = (0, cells.len() as u64);
        while left > 0 {
            // Busy series have long runs of adjacent windows.
            let first = next + rest.golomb(0);
            let adjacent = 1 + rest.skip_zeros(left - 1);
            next = first + adjacent;
            left -= adjacent;
            if next > WINDOWS_MAX as u64 {
                return Err(invalid("window"));
            }
            windows |= (1 << next) - (1 << first);
        }
        rest.golombs(0, cells, |code| (code + 1).min(u8::MAX.into()) as u8);
        if sizes.iter().fold(0, |largest, size| largest.max(*size)) > SUMMARY {
            return Err(invalid("size"));
        }
        let samples =
            usize::from(sizes.iter().map(|size| if *size == SUMMARY { 0 } else { u16::from(*size) }).sum::<u16>());
        if rest.is_intact() { Ok(Head { unit, summaries, windows, sizes, samples, rest }) } else { Err(truncated()) }
    }
}

impl Decoder {
    /// Calls `each` with the window and the cell of those `wanted` windows that have one, ascending.
    ///
    /// After an error, `each` may have been called for some cells, all of them valid.
    #[inline]
    pub fn decode(
        &mut self,
        chunk: Chunk<'_>,
        wanted: WindowSet,
        each: impl FnMut(usize, CellView<'_>),
    ) -> Result<(), Error> {
        self.decode_cells(chunk.head()?, wanted, each)
    }

    /// Like [`Decoder::decode`], for a caller that only adds up the cells: it may pass each sample as a cell of its own.
    ///
    /// That is faster if most cells have a few samples, because copying them would mispredict the size of each cell.
    #[inline]
    pub fn decode_for_sums(
        &mut self,
        chunk: Chunk<'_>,
        wanted: WindowSet,
        mut each: impl FnMut(usize, CellView<'_>),
    ) -> Result<(), Error> {
        let mut head = chunk.head()?;
        let cells = head.windows.count_ones() as usize;
        let has_only_samples = !chunk.has_summaries() && !head.sizes.contains(&SUMMARY);
        if !has_only_samples || head.windows & !wanted != 0 || head.samples > SINGLY_MAX * cells {
            return self.decode_cells(head, wanted, each);
        }
        self.take_samples(&mut head, cells)?;
        let mut window = 0;
        let mut later = head.windows;
        for (sample, order) in self.samples.iter().zip(&self.orders) {
            let is_first = order & FIRST != 0;
            window = select_unpredictable(is_first, later.trailing_zeros(), window);
            later &= later.wrapping_sub(is_first.into());
            each(window as usize, CellView::Samples(std::slice::from_ref(sample)));
        }
        if head.rest.is_exactly_read() { Ok(()) } else { Err(invalid("tail")) }
    }

    /// Like [`Decoder::decode`], for a caller that adds all wanted cells to one sum: it passes the samples of adjacent cells together.
    #[inline]
    pub fn decode_for_one_sum(
        &mut self,
        chunk: Chunk<'_>,
        wanted: WindowSet,
        mut each: impl FnMut(CellView<'_>),
    ) -> Result<(), Error> {
        let mut head = chunk.head()?;
        let through = head.windows & ((1 << bit_length(head.windows & wanted)) - 1);
        let skipped = through & !wanted;
        let is_one_range = bit_length(skipped) <= (through & wanted).trailing_zeros();
        if chunk.has_summaries() || head.sizes.contains(&SUMMARY) || through == 0 || !is_one_range {
            return self.decode_cells(head, wanted, |_, cell| each(cell));
        }
        self.take_samples(&mut head, through.count_ones() as usize)?;
        let samples_in = |windows: WindowSet| {
            head.sizes[..windows.count_ones() as usize].iter().map(|size| usize::from(*size)).sum::<usize>()
        };
        each(CellView::Samples(&self.samples[samples_in(skipped)..samples_in(through)]));
        if through == head.windows && !head.rest.is_exactly_read() { Err(invalid("tail")) } else { Ok(()) }
    }

    #[inline]
    fn decode_cells(
        &mut self,
        mut head: Head<'_>,
        wanted: WindowSet,
        mut each: impl FnMut(usize, CellView<'_>),
    ) -> Result<(), Error> {
        // The cells after the last wanted one are not read.
        let mut windows = head.windows & ((1 << bit_length(head.windows & wanted)) - 1);
        let cells = windows.count_ones() as usize;
        if head.samples > 0 && cells > 0 {
            self.take_samples(&mut head, cells)?;
        }
        let mut unread = &self.samples[..];
        let is_whole = windows == head.windows;
        for size in &head.sizes[..cells] {
            let window = windows.trailing_zeros() as usize;
            windows &= windows - 1;
            let is_wanted = wanted >> window & 1 == 1;
            if *size == SUMMARY {
                let bytes = head.summaries.bytes()?;
                if is_wanted {
                    self.summary.decode(bytes).ok_or(invalid("summary"))?;
                    each(window, CellView::Summary(&self.summary));
                }
            } else {
                let cell = unread.split_off(..usize::from(*size)).expect("the sizes add up to the samples");
                if is_wanted {
                    each(window, CellView::Samples(cell));
                }
            }
        }
        let has_tail = !head.rest.is_exactly_read() || head.summaries.remaining() > 0;
        if is_whole && has_tail { Err(invalid("tail")) } else { Ok(()) }
    }

    /// Reads the samples of the first cells.
    fn take_samples(&mut self, head: &mut Head<'_>, cells: usize) -> Result<(), Error> {
        dispatch!(Level::new(), _simd => self.read_samples(head, cells))
    }

    #[inline(always)]
    fn read_samples(&mut self, head: &mut Head<'_>, cells: usize) -> Result<(), Error> {
        let [first_order, gap_order] = self.take_tags(&mut head.rest, head.samples)?;
        self.orders.resize(self.orders.len().max(head.samples + EXACT_VALUES_MAX), 0);
        let mut count = 0;
        for size in head.sizes[..cells].iter().filter(|size| **size != SUMMARY) {
            // Filling a fixed length needs no loop. The next cell overwrites the excess.
            let orders = &mut self.orders[count..count + EXACT_VALUES_MAX];
            let order = gap_order.saturating_sub(size.ilog2()) as u8;
            orders[..SMALL_CELL].fill(order);
            if usize::from(*size) > SMALL_CELL {
                orders[SMALL_CELL..].fill(order);
            }
            orders[0] = FIRST | first_order as u8;
            count += usize::from(*size);
        }
        let (mut bits, mut units, mut largest) = (head.rest.clone(), 0u64, 0);
        let (pairs, odd) = self.samples[..count].as_chunks_mut::<2>();
        for (pair, orders) in pairs.iter_mut().zip(self.orders.as_chunks::<2>().0) {
            let gaps = bits.golomb_pair([(orders[0] & !FIRST).into(), (orders[1] & !FIRST).into()]);
            for half in 0..2 {
                units = select_unpredictable(orders[half] & FIRST == 0, units, 0).saturating_add(gaps[half]);
                largest = largest.max(units);
                pair[half].value = units.wrapping_mul(head.unit);
            }
        }
        if let [last] = odd {
            let order = self.orders[count - 1];
            units = if order & FIRST == 0 { units } else { 0 }.saturating_add(bits.golomb((order & !FIRST).into()));
            largest = largest.max(units);
            last.value = units.wrapping_mul(head.unit);
        }
        head.rest = bits;
        match largest.checked_mul(head.unit) {
            _ if !head.rest.is_intact() => Err(truncated()),
            Some(largest) if largest <= ResponseTime::MAX.0 => Ok(()),
            _ => Err(invalid("value")),
        }
    }

    /// Reads the tags of all samples. Returns the orders, which come before them.
    #[inline(always)]
    fn take_tags(&mut self, bits: &mut BitReader<'_>, samples: usize) -> Result<[u32; 2], Error> {
        let orders = [bits.take(6) as u32, bits.take(6) as u32];
        let others = Some(bits.golomb(0)).filter(|others| *others < samples as u64).ok_or(invalid("number of tags"))?;
        self.tags.clear();
        self.tags.extend((0..=others).map(|_| bits.take(Sample::TAG_BITS) as u16));
        if !self.tags.iter().all(|tag| Sample::is_tag(*tag)) {
            return Err(invalid("outcome"));
        }
        self.samples.clear();
        self.samples.resize(samples, Sample { value: 0, tag: self.tags[0] });
        if others > 0 {
            let exceptions = bits.golomb(0) as usize + 1;
            let (order, mut next) = (skip_order(samples, exceptions), 0);
            for _ in 0..exceptions {
                next += bits.golomb(order) as usize + 1;
                let tag = self.tags.get(1 + bits.take(bit_length(others - 1)) as usize);
                self.samples.get_mut(next - 1).ok_or(invalid("exception"))?.tag = *tag.ok_or(invalid("exception"))?;
            }
        }
        Ok(orders)
    }
}

fn skip_order(samples: usize, exceptions: usize) -> u32 {
    (samples / exceptions).max(1).ilog2()
}

#[inline]
fn invalid(field: &'static str) -> Error {
    Error::Invalid(LAYOUT, field)
}

fn truncated() -> Error {
    Error::Truncated(LAYOUT)
}
