//! Writes and reads a column of varints. Their lengths follow no pattern, so neither takes a branch for each byte.

use crate::format::codec::{Error, Reader, VARINT_BYTES_MAX, write_varint};
use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, u8x64};

/// How many varints are written, and how many bytes are read, at a time.
const STEP: usize = 64;

/// How many *short* varints, those of up to four bytes, are decoded at a time.
const WORDS: usize = 4 * STEP;

/// Room for the varints of a step.
const WRITTEN_BYTES: usize = STEP * VARINT_BYTES_MAX;

/// Appends a varint for each item.
#[inline]
pub(super) fn put<T>(out: &mut Vec<u8>, items: &[T], mut number: impl FnMut(&T) -> u64) {
    let mut column = [0; WRITTEN_BYTES];
    let mut numbers = [0; STEP];
    for items in items.chunks(STEP) {
        numbers.iter_mut().zip(items).for_each(|(place, item)| *place = number(item));
        let end = write(&mut column, &numbers[..items.len()]);
        out.extend_from_slice(&column[..end]);
    }
}

/// Writes the varints of a step, and returns their length.
fn write(column: &mut [u8; WRITTEN_BYTES], numbers: &[u64]) -> usize {
    let mut words = [0; STEP];
    let mut lengths = [0; STEP];
    let are_short = dispatch!(Level::new(), _simd => encode_shorts(numbers, &mut words, &mut lengths));
    let varints = words.iter().zip(&lengths).zip(numbers);
    let mut end = 0;
    if are_short {
        for ((word, length), _) in varints {
            // The remainder equals `end`, and saves a bounds check.
            column[end % (4 * STEP)..][..4].copy_from_slice(&word.to_le_bytes());
            end += *length as usize;
        }
    } else {
        for ((word, length), number) in varints {
            column[end..end + 4].copy_from_slice(&word.to_le_bytes());
            end += if is_short(*number) { *length as usize } else { write_varint(&mut column[end..], *number) };
        }
    }
    end
}

/// Computes the varint and its length for each short number, and returns whether all are short. The loop becomes vector instructions.
#[inline(always)]
fn encode_shorts(numbers: &[u64], words: &mut [u32; STEP], lengths: &mut [u32; STEP]) -> bool {
    for ((number, word), length) in numbers.iter().zip(words).zip(lengths) {
        let short = *number as u32 & 0x0fff_ffff;
        let halves = (short & 0x3fff) | (short >> 14) << 16;
        let exceeds = |bits: u32| u32::from(short >> bits != 0);
        *word = (halves + (halves & 0x3f80_3f80)) | exceeds(7) << 7 | exceeds(14) << 15 | exceeds(21) << 23;
        *length = 1 + exceeds(7) + exceeds(14) + exceeds(21);
    }
    is_short(numbers.iter().fold(0, |bits, number| bits | number))
}

#[inline(always)]
fn is_short(number: u64) -> bool {
    number < 1 << 28
}

/// Removes and returns the first `count` varints of a column, which must have that many.
#[inline]
pub(super) fn split_off<'a>(column: &mut &'a [u8], count: usize) -> &'a [u8] {
    length(column, count).and_then(|end| column.split_off(..end)).expect("the column has that many varints")
}

/// Skips `count` varints without checking them.
pub(super) fn skip(reader: &mut Reader<'_>, count: usize) -> Result<(), Error> {
    reader.take(length(reader.peek(), count).ok_or(reader.invalid("count"))?).map(drop)
}

/// Returns the bytes of the first `count` varints of a column; `None` if it has fewer.
#[inline]
fn length(column: &[u8], mut count: usize) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let mut end = 0;
    for word in column.as_chunks::<8>().0 {
        // The multiplication sums the bytes.
        let ends = ((!u64::from_le_bytes(*word) >> 7 & ONES).wrapping_mul(ONES) >> 56) as usize;
        if ends >= count {
            break;
        }
        count -= ends;
        end += word.len();
    }
    while count > 0 {
        count -= usize::from(*column.get(end)? < 0x80);
        end += 1;
    }
    Some(end)
}

/// Reads a varint for each item. `set` returns false for an invalid number, which the error calls `what`.
#[inline]
pub(super) fn take<T>(
    reader: &mut Reader<'_>,
    mut items: &mut [T],
    what: &'static str,
    mut set: impl FnMut(&mut T, u64) -> bool,
) -> Result<(), Error> {
    let mut numbers = [0; WORDS];
    while !items.is_empty() {
        let mut count = read_shorts(reader, &mut numbers, items.len())?;
        let mut is_valid = true;
        for (item, number) in items.iter_mut().zip(&numbers[..count]) {
            is_valid &= set(item, (*number).into());
        }
        // Long varints tend to come together.
        if count < STEP / 8 {
            for item in items.iter_mut().skip(count).take(STEP) {
                is_valid &= set(item, reader.varint()?);
                count += 1;
            }
        }
        if !is_valid {
            return Err(reader.invalid(what));
        }
        items = &mut items[count..];
    }
    Ok(())
}

/// Reads up to `limit` short varints, and returns how many. It leaves the last few of a column, and those among long ones.
fn read_shorts(reader: &mut Reader<'_>, words: &mut [u32; WORDS], limit: usize) -> Result<usize, Error> {
    dispatch!(Level::new(), simd => read_shorts_with(simd, reader, words, limit))
}

#[inline(always)]
fn read_shorts_with<S: Simd>(
    simd: S,
    reader: &mut Reader<'_>,
    words: &mut [u32; WORDS],
    limit: usize,
) -> Result<usize, Error> {
    let mut count = 0;
    while count + STEP <= limit.min(WORDS)
        && let Some(bytes) = reader.peek().first_chunk::<{ STEP + 4 }>()
    {
        let ends = short_ends(simd, &bytes[..STEP]);
        let mut starts = ends << 1 | 1;
        let found = ends.count_ones() as usize;
        // Whole groups take fewer branches, and better predicted ones. The words beyond `found` are not used.
        for group in words[count..count + STEP].as_chunks_mut::<8>().0.iter_mut().take(found.div_ceil(8)) {
            for word in group {
                let start = starts.trailing_zeros() as usize;
                *word = u32::from_le_bytes([bytes[start], bytes[start + 1], bytes[start + 2], bytes[start + 3]]);
                starts &= starts.wrapping_sub(1);
            }
        }
        count += found;
        let length = STEP - ends.leading_zeros() as usize;
        reader.take(length)?;
        if length < STEP / 2 {
            break;
        }
    }
    // In a loop of its own, this becomes vector instructions.
    words[..count].iter_mut().for_each(|word| *word = decode_short(*word));
    Ok(count)
}

/// Returns the short varint at the start of a word.
#[inline(always)]
fn decode_short(word: u32) -> u32 {
    // Adding 1 carries through the bytes that continue, up to the last one.
    let filled = word | 0x7f7f_7f7f;
    let groups = word & (filled ^ filled.wrapping_add(1)) & 0x7f7f_7f7f;
    let halves = groups - ((groups & 0x7f00_7f00) >> 1);
    (halves & 0x3fff) | (halves >> 16) << 14
}

/// Returns a bit for the last byte of each varint, up to the first one that is padded or has more than four bytes.
#[inline(always)]
fn short_ends<S: Simd>(simd: S, bytes: &[u8]) -> u64 {
    let bytes = u8x64::from_slice(simd, bytes);
    let continues = bytes.simd_ge(u8x64::splat(simd, 0x80)).to_bitmask();
    let zeros = bytes.simd_eq(u8x64::splat(simd, 0)).to_bitmask();
    let pairs = continues & continues << 1;
    let unusual = (pairs & pairs << 2) | (continues << 1 & zeros);
    !continues & !unusual & unusual.wrapping_sub(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::codec::put_varint;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(1024))]

        #[test]
        fn a_column_is_its_varints_one_by_one(
            numbers in prop::collection::vec((any::<u64>(), prop_oneof![30 => 36..64_u32, 1 => 0..36_u32]), 1..3 * WORDS),
            bits_max in prop::sample::select(vec![7, 14, 15, 28, 64]),
            cut: prop::sample::Index,
            zeroed: Option<prop::sample::Index>,
        ) {
            let numbers: Vec<u64> = numbers.into_iter().map(|(number, shift)| number >> shift.max(64 - bits_max)).collect();
            let (mut bytes, mut expected) = (Vec::new(), Vec::new());
            put(&mut bytes, &numbers, |number| *number);
            numbers.iter().for_each(|number| put_varint(&mut expected, (*number).into()));
            prop_assert_eq!(&bytes, &expected);

            let count = cut.index(numbers.len() + 1);
            let (mut rest, mut head) = (&bytes[..], Vec::new());
            put(&mut head, &numbers[..count], |number| *number);
            prop_assert_eq!((split_off(&mut rest, count), rest), bytes.split_at(head.len()));

            zeroed.iter().for_each(|place| *place.get_mut(&mut bytes) = 0);
            let (mut reader, mut single) = (Reader::new("test", &bytes), Reader::new("test", &bytes));
            let mut found = vec![None; numbers.len()];
            let result = take(&mut reader, &mut found, "number", |item, number| item.replace(number).is_none());
            prop_assert_eq!(result.map(|()| found), numbers.iter().map(|_| single.varint().map(Some)).collect());
            prop_assert_eq!(reader.remaining(), single.remaining());
        }
    }
}
