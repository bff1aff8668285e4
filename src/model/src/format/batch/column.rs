//! Writes and reads a column of varints. Their lengths follow no pattern, so neither takes a branch for each byte.

use crate::format::codec::{Error, Reader, VARINT_BYTES_MAX, write_varint};

/// How many varints are written, and how many bytes are read, at a time.
const STEP: usize = 64;

/// How many *short* varints, those of up to four bytes, are decoded at a time.
const WORDS: usize = 4 * STEP;

/// The bit of each byte that says that another byte follows.
const CONTINUES: u64 = u64::from_le_bytes([0x80; 8]);

/// Appends a varint for each item.
#[inline]
pub(super) fn put<T>(out: &mut Vec<u8>, items: &[T], mut number: impl FnMut(&T) -> u64) {
    let mut column = [0; STEP * VARINT_BYTES_MAX];
    let mut numbers = [0; STEP];
    for items in items.chunks(STEP) {
        let mut bits = 0;
        for (place, item) in numbers.iter_mut().zip(items) {
            *place = number(item);
            bits |= *place;
        }
        let write = if bits < 1 << 14 { write_small } else { write_any };
        let end = write(&mut column, &numbers[..items.len()]);
        out.extend_from_slice(&column[..end]);
    }
}

/// Writes varints of one or two bytes, and returns their length. Outcomes, routes and whole milliseconds seldom need more.
fn write_small(column: &mut [u8; STEP * VARINT_BYTES_MAX], numbers: &[u64]) -> usize {
    let mut end = 0;
    for number in numbers {
        let continues = (number + 0x3f80) >> 14;
        let groups = (number + (number & 0x3f80) + (continues << 7)) as u16;
        // The remainder equals `end`, and saves a bounds check.
        column[end % (2 * STEP)..][..2].copy_from_slice(&groups.to_le_bytes());
        end += 1 + continues as usize;
    }
    end
}

/// Writes varints of any length, and returns their length.
fn write_any(column: &mut [u8; STEP * VARINT_BYTES_MAX], numbers: &[u64]) -> usize {
    let mut end = 0;
    for number in numbers {
        end += match *number {
            short @ ..0x1000_0000 => {
                let halves = (short & 0x3fff) | (short >> 14) << 16;
                let groups = (halves + (halves & 0x3f80_3f80)) as u32;
                let last = (groups | 1).ilog2() as usize / 8;
                column[end..end + 4].copy_from_slice(&(groups | [0, 0x80, 0x8080, 0x80_8080][last]).to_le_bytes());
                last + 1
            }
            long => write_varint(&mut column[end..], long),
        };
    }
    end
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
    let mut count = 0;
    while count + STEP <= limit.min(WORDS)
        && let Some(bytes) = reader.peek().first_chunk::<{ STEP + 4 }>()
    {
        let mut ends = short_ends(bytes);
        let mut start = 0;
        while ends != 0 {
            // The remainder equals `count`, and saves a bounds check.
            words[count % WORDS] =
                u32::from_le_bytes([bytes[start], bytes[start + 1], bytes[start + 2], bytes[start + 3]]);
            count += 1;
            start = ends.trailing_zeros() as usize + 1;
            ends &= ends - 1;
        }
        reader.take(start)?;
        if start < STEP / 2 {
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
#[inline]
fn short_ends(bytes: &[u8; STEP + 4]) -> u64 {
    /// Multiplying by this moves the highest bit of each byte into the highest byte.
    const GATHER: u64 = 0x0002_0408_1020_4081;
    let words = || bytes.as_chunks::<8>().0.iter().rev().map(|word| u64::from_le_bytes(*word));
    let gather = |bits: u64, word: u64| bits << 8 | (word & CONTINUES).wrapping_mul(GATHER) >> 56;
    let continues = words().fold(0, gather);
    let has_bits = words().map(|word| (word & !CONTINUES) + !CONTINUES).fold(0, gather);
    let pairs = continues & continues << 1;
    let unusual = (pairs & pairs << 2) | (continues << 1 & !continues & !has_bits);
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
            bits_max in prop::sample::select(vec![7, 14, 15, 64]),
            zeroed: Option<prop::sample::Index>,
        ) {
            let numbers: Vec<u64> = numbers.into_iter().map(|(number, shift)| number >> shift.max(64 - bits_max)).collect();
            let (mut bytes, mut expected) = (Vec::new(), Vec::new());
            put(&mut bytes, &numbers, |number| *number);
            numbers.iter().for_each(|number| put_varint(&mut expected, (*number).into()));
            prop_assert_eq!(&bytes, &expected);

            zeroed.iter().for_each(|place| *place.get_mut(&mut bytes) = 0);
            let (mut reader, mut single) = (Reader::new("test", &bytes), Reader::new("test", &bytes));
            let mut found = vec![None; numbers.len()];
            let result = take(&mut reader, &mut found, "number", |item, number| item.replace(number).is_none());
            prop_assert_eq!(result.map(|()| found), numbers.iter().map(|_| single.varint().map(Some)).collect());
            prop_assert_eq!(reader.remaining(), single.remaining());
        }
    }
}
