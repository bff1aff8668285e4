//! Writes [chunks](super).

use super::{FIRST, SCALE_SHIFT, SUMMARY, WINDOWS_MAX, WindowSet, skip_order};
use crate::domain::EXACT_VALUES_MAX;
use crate::format::codec::put_bytes;
use crate::segment::bits::{BitWriter, bit_length};
use crate::segment::cell::CellView;
use crate::segment::sample::Sample;
use crate::segment::scale::{SCALE_MAX, in_units, scale_for};
use fearless_simd::{Level, dispatch};
use std::hint::select_unpredictable;

/// Encodes chunks, one after the other.
#[derive(Debug, Default)]
pub struct Encoder {
    windows: WindowSet,
    sizes: Vec<u8>,
    /// For each window that was [announced](Encoder::announce), the logarithm of its size.
    size_bits: Vec<u8>,
    samples: Vec<Gap>,
    summaries: Vec<u8>,
    summary: Vec<u8>,
    /// The different tags, ascending, with their numbers of samples.
    tags: Vec<(u16, usize)>,
}

/// A sample as it is written. All loops go over the samples of a whole chunk: a loop for each cell would mispredict its end.
#[derive(Debug, Clone, Copy)]
struct Gap {
    /// The difference to the value before it in its cell, or to zero.
    value: u64,
    tag: u16,
    /// [`FIRST`], or the logarithm of the size of its cell.
    size_bits: u8,
}

/// A sample with its window. It is one number, so that comparing by window, value and tag takes no branch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Placed(u128);

impl Placed {
    #[inline(always)]
    pub fn new(window: usize, sample: Sample) -> Placed {
        Placed((window as u128) << 80 | u128::from(sample.value) << 16 | u128::from(sample.tag))
    }

    #[inline(always)]
    pub fn sample(self) -> Sample {
        Sample { value: (self.0 >> 16) as u64, tag: self.0 as u16 }
    }

    #[inline(always)]
    fn window(self) -> usize {
        (self.0 >> 80) as usize % WindowSet::BITS as usize
    }
}

impl Encoder {
    /// Adds a cell after all others of the chunk (asserted).
    pub fn push(&mut self, window: usize, cell: CellView<'_>) {
        match cell {
            CellView::Samples(samples) => {
                assert!((1..=EXACT_VALUES_MAX).contains(&samples.len()), "a cell of {} samples", samples.len());
                self.begin_cell(window, samples.len() as u8);
                let (mut before, mut size_bits) = (0, FIRST);
                self.samples.extend(samples.iter().map(|Sample { value, tag }| {
                    let gap = Gap { value: value - before, tag: *tag, size_bits };
                    (before, size_bits) = (*value, samples.len().ilog2() as u8);
                    gap
                }));
            }
            CellView::Summary(summary) => {
                let mut encoded = std::mem::take(&mut self.summary);
                encoded.clear();
                summary.encode(&mut encoded);
                self.push_summary(window, &encoded);
                self.summary = encoded;
            }
        }
    }

    /// Like [`Encoder::push`], for a summary of another chunk.
    pub fn push_summary(&mut self, window: usize, encoded: &[u8]) {
        self.begin_cell(window, SUMMARY);
        put_bytes(&mut self.summaries, encoded);
    }

    /// Like [`Encoder::push`] for a cell of 1 to 64 samples, which [`Encoder::push_announced`] must bring before any other cell is pushed.
    #[inline]
    pub fn announce(&mut self, window: usize, size: usize) {
        self.begin_cell(window, size as u8);
        self.size_bits.resize(WindowSet::BITS as usize, 0);
        self.size_bits[window] = size.ilog2() as u8;
    }

    /// Adds the samples of the announced cells, which are ascending by window. It is fastest if their values are nearly ascending too.
    pub fn push_announced(&mut self, samples: &mut [Placed]) {
        // An insertion sort, which is linear for nearly sorted samples, and never moves a sample out of its small cell.
        for next in 1..samples.len() {
            let mut place = next;
            while place > 0 && samples[place] < samples[place - 1] {
                samples.swap(place, place - 1);
                place -= 1;
            }
        }
        let Some(size_bits) = self.size_bits.first_chunk::<{ WindowSet::BITS as usize }>() else { return };
        let (mut last_window, mut last_value) = (usize::MAX, 0);
        self.samples.extend(samples.iter().map(|placed| {
            let (window, Sample { value, tag }) = (placed.window(), placed.sample());
            let is_first = std::mem::replace(&mut last_window, window) != window;
            let before = select_unpredictable(is_first, 0, std::mem::replace(&mut last_value, value));
            Gap { value: value - before, tag, size_bits: select_unpredictable(is_first, FIRST, size_bits[window]) }
        }));
    }

    /// Returns what [`Chunk::size`](super::Chunk::size) will return for the chunk.
    pub fn size(&self) -> (WindowSet, usize) {
        (self.windows, self.sizes.iter().map(|size| usize::from(*size)).sum())
    }

    #[inline]
    fn begin_cell(&mut self, window: usize, size: u8) {
        assert!(window < WINDOWS_MAX && self.windows >> window == 0, "window {window} follows {:#b}", self.windows);
        self.windows |= 1 << window;
        self.sizes.push(size);
    }

    /// Returns whether the chunk has no cell yet.
    pub fn is_empty(&self) -> bool {
        self.windows == 0
    }

    /// Replaces the content of `out` by the chunk, which must have a cell, and begins the next one.
    pub fn finish(&mut self, counts_in_app: bool, out: &mut Vec<u8>) {
        dispatch!(Level::new(), _simd => self.write(counts_in_app, out));
    }

    #[inline(always)]
    fn write(&mut self, counts_in_app: bool, out: &mut Vec<u8>) {
        let scale = self.samples.iter().fold(SCALE_MAX, |scale, sample| scale_for(sample.value, scale));
        let has_summaries = !self.summaries.is_empty();
        out.clear();
        out.push(u8::from(counts_in_app) | u8::from(has_summaries) << 1 | (scale as u8) << SCALE_SHIFT);
        if has_summaries {
            put_bytes(out, &self.summaries);
        }
        let mut bits = BitWriter::new(out);
        bits.golomb(self.sizes.len() as u64 - 1, 0);
        while self.windows != 0 {
            let empty = self.windows.trailing_zeros();
            bits.golomb(empty.into(), 0);
            self.windows >>= empty + 1;
        }
        for size in &self.sizes {
            bits.golomb(u64::from(*size) - 1, 0);
        }
        if !self.samples.is_empty() {
            self.put_samples(&mut bits, scale);
        }
        bits.finish();
        self.sizes.clear();
        self.samples.clear();
        self.summaries.clear();
    }

    #[inline(always)]
    fn put_samples(&mut self, bits: &mut BitWriter<'_>, scale: usize) {
        let (mut cells, mut first_bits, mut all_bits) = (0, 0, 0);
        for gap in &mut self.samples {
            gap.value = in_units(gap.value, scale);
            let (is_first, length) = (u32::from(gap.size_bits == FIRST), bit_length(gap.value));
            cells += is_first;
            first_bits += is_first * length;
            all_bits += length + u32::from(gap.size_bits & !FIRST);
        }
        let first_order = (first_bits / cells + 1).min(57);
        let gap_order = ((all_bits - first_bits) / (self.samples.len() as u32 - cells).max(1)).min(57);
        bits.put((first_order | gap_order << 6).into(), 12);
        self.put_tags(bits);
        for gap in &self.samples {
            let order = gap_order.saturating_sub(gap.size_bits.into());
            bits.golomb(gap.value, select_unpredictable(gap.size_bits == FIRST, first_order, order));
        }
    }

    #[inline(always)]
    fn put_tags(&mut self, bits: &mut BitWriter<'_>) {
        self.tags.clear();
        for alike in self.samples.chunk_by(|one, next| one.tag == next.tag) {
            match self.tags.binary_search_by_key(&alike[0].tag, |(tag, _)| *tag) {
                Ok(place) => self.tags[place].1 += alike.len(),
                Err(place) => self.tags.insert(place, (alike[0].tag, alike.len())),
            }
        }
        let most = (0..self.tags.len()).max_by_key(|place| self.tags[*place].1).expect("there are samples");
        let (usual, usual_samples) = self.tags.remove(most);
        bits.golomb(self.tags.len() as u64, 0);
        bits.put(usual.into(), Sample::TAG_BITS);
        for (tag, _) in &self.tags {
            bits.put((*tag).into(), Sample::TAG_BITS);
        }
        if self.tags.is_empty() {
            return;
        }
        let exceptions = self.samples.len() - usual_samples;
        bits.golomb(exceptions as u64 - 1, 0);
        let (order, mut next) = (skip_order(self.samples.len(), exceptions), 0);
        for (place, sample) in self.samples.iter().enumerate().filter(|(_, sample)| sample.tag != usual) {
            bits.golomb((place - next) as u64, order);
            let number = self.tags.partition_point(|(tag, _)| *tag < sample.tag);
            bits.put(number as u64, bit_length(self.tags.len() as u64 - 1));
            next = place + 1;
        }
    }
}
