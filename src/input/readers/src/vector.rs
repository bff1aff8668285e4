//! Finds bytes with vector instructions. A result has one bit for each byte, with the first byte in the lowest bit.
//!
//! Everything is inlined, because only then is it compiled for the instruction set that its caller has selected.

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, u8x16, u8x32, u8x64};
use std::ops::RangeInclusive;

/// Some bytes in vector registers.
#[derive(Clone, Copy)]
pub struct Block<S, V>(S, V);

/// Loads the 32 bytes from `at` on, if the text has them.
#[inline(always)]
pub fn load_32<S: Simd>(simd: S, text: &[u8], at: usize) -> Option<Block<S, u8x32<S>>> {
    Some(Block(simd, u8x32::from_slice(simd, text.get(at..at.wrapping_add(32))?)))
}

/// Loads the 64 bytes from `at` on, if the text has them.
#[inline(always)]
pub fn load_64<S: Simd>(simd: S, text: &[u8], at: usize) -> Option<Block<S, u8x64<S>>> {
    Some(Block(simd, u8x64::from_slice(simd, text.get(at..at.wrapping_add(64))?)))
}

impl<S: Simd, V: SimdInt<S, Element = u8>> Block<S, V> {
    /// Marks the bytes that are one of `bytes`.
    #[inline(always)]
    pub fn any_of<const N: usize>(self, bytes: [u8; N]) -> u64 {
        self.lanes_with(bytes).to_bitmask()
    }

    /// Marks the bytes in a range.
    #[inline(always)]
    pub fn within(self, range: RangeInclusive<u8>) -> u64 {
        self.lanes_within(range).to_bitmask()
    }

    /// Marks the bytes that are in a range or one of `bytes`.
    #[inline(always)]
    pub fn within_or<const N: usize>(self, range: RangeInclusive<u8>, bytes: [u8; N]) -> u64 {
        (self.lanes_within(range) | self.lanes_with(bytes)).to_bitmask()
    }

    /// Returns how many of its first bytes equal those of `other`, which has the same length.
    #[inline(always)]
    pub fn common_prefix(self, other: &[u8]) -> usize {
        first(!self.1.simd_eq(V::from_slice(self.0, other)).to_bitmask())
    }

    #[inline(always)]
    fn lanes_with<const N: usize>(self, bytes: [u8; N]) -> V::Mask {
        let mut lanes = self.1.simd_eq(V::splat(self.0, bytes[0]));
        for byte in &bytes[1..] {
            lanes |= self.1.simd_eq(V::splat(self.0, *byte));
        }
        lanes
    }

    #[inline(always)]
    fn lanes_within(self, range: RangeInclusive<u8>) -> V::Mask {
        (self.1 - V::splat(self.0, *range.start())).simd_le(V::splat(self.0, range.end() - range.start()))
    }
}

/// Returns the position of the first mark; 64 if there is none.
#[inline(always)]
pub fn first(marks: u64) -> usize {
    marks.trailing_zeros() as usize
}

/// Returns the position after the last mark; 0 if there is none.
#[inline(always)]
pub fn after_last(marks: u64) -> usize {
    64 - marks.leading_zeros() as usize
}

/// Marks the positions before `end`.
#[inline(always)]
pub fn before(end: usize) -> u64 {
    if end < 64 { (1 << end) - 1 } else { u64::MAX }
}

/// Marks the positions from each odd-numbered mark up to, but not including, the next mark. For quotes, that is the quoted text.
#[inline(always)]
pub fn between_pairs(marks: u64) -> u64 {
    [1_u32, 2, 4, 8, 16, 32].iter().fold(marks, |bits, shift| bits ^ (bits << shift))
}

/// Returns the positions of all marks.
#[inline(always)]
pub fn positions(mut marks: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let position = (marks != 0).then(|| first(marks));
        marks &= marks.wrapping_sub(1);
        position
    })
}

/// Returns the position of the first of `bytes` from `at` on. Over a few words, this takes less time than the call of `memchr`.
#[inline(always)]
pub fn find<const N: usize>(text: &[u8], mut at: usize, bytes: [u8; N]) -> Option<usize> {
    while let Some(sixteen) = text.get(at..at.wrapping_add(16)) {
        let marks = dispatch!(Level::baseline(), simd => Block(simd, u8x16::from_slice(simd, sixteen)).any_of(bytes));
        if marks != 0 {
            return Some(at + first(marks));
        }
        at += 16;
    }
    text.get(at..)?.iter().position(|byte| bytes.contains(byte)).map(|length| at + length)
}

/// Returns the position of the first line feed from `at` on.
#[inline(always)]
pub fn line_end<S: Simd>(simd: S, text: &[u8], mut at: usize) -> Option<usize> {
    while let Some(block) = load_64(simd, text, at) {
        match block.any_of(*b"\n") {
            0 => at += 64,
            marks => return Some(at + first(marks)),
        }
    }
    find(text, at, *b"\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_is_found_at_every_place() {
        for place in 0..40 {
            let mut text = [b'a'; 40];
            text[place] = b'"';
            for at in 0..42 {
                assert_eq!(find(&text, at, *b" \""), (at <= place).then_some(place));
            }
        }
    }

    #[test]
    fn every_instruction_set_classifies_every_byte() {
        let bytes = Vec::from_iter(0..=255_u8);
        for (level, at) in
            [Level::baseline(), Level::new()].into_iter().flat_map(|level| (0..=192).map(move |at| (level, at)))
        {
            let marks = dispatch!(level, simd => load_64(simd, &bytes, at).unwrap().within_or(b'0'..=b'9', [0, 0xf0]));
            assert!(positions(marks).eq((0..64).filter(|place| matches!(bytes[at + place], b'0'..=b'9' | 0 | 0xf0))));
        }
    }
}
