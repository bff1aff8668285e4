//! Finds the separators of a row 64 bytes at a time, as bit masks.
//!
//! Source: Langdale and Lemire, "Parsing Gigabytes of JSON per Second", VLDB Journal 2019, section 3.1.1. The compiler turns the
//! comparisons into vector instructions.

const BLOCK_BYTES: usize = 64;

/// Calls `each` with the number and the text of the first `wanted` cells, with their quotes. Returns the number of all cells.
///
/// `None` if a quote is neither at an end of a cell nor doubled within a quoted cell, or is not closed. The calls are void then.
#[inline]
pub fn split<'a>(line: &'a [u8], separator: u8, wanted: usize, mut each: impl FnMut(usize, &'a [u8])) -> Option<usize> {
    let mut quotes = Quotes { inside: 0, may_open: 1, has_closed: 0 };
    let mut padded = [0; BLOCK_BYTES];
    let mut count = 0;
    let mut cell_start = 0;
    let mut start = 0;
    while start <= line.len() {
        let rest = &line[start..];
        // The end of the line counts as a separator. The last block overlaps the one before it, if there is one.
        let (block, overlap, end): (&[u8; BLOCK_BYTES], usize, u64) = match (rest.first_chunk(), line.last_chunk()) {
            (Some(block), _) => (block, 0, 0),
            (None, Some(block)) => (block, BLOCK_BYTES - rest.len(), 1 << rest.len()),
            (None, None) => {
                padded[..rest.len()].copy_from_slice(rest);
                (&padded, 0, 1 << rest.len())
            }
        };
        let places = |byte: u8| mask(block, byte).unbounded_shr(overlap as u32);
        let has_quote = block.iter().fold(false, |any, byte| any | (*byte == b'"'));
        let mut ends = quotes.outside(places(separator) | end, if has_quote { places(b'"') } else { 0 })?;
        while ends != 0 && count < wanted {
            let cell_end = start + ends.trailing_zeros() as usize;
            each(count, &line[cell_start..cell_end]);
            cell_start = cell_end + 1;
            count += 1;
            ends &= ends - 1;
        }
        count += ends.count_ones() as usize;
        start += BLOCK_BYTES;
    }
    (quotes.inside == 0).then_some(count)
}

/// What the blocks so far say about the first byte of the next one.
struct Quotes {
    /// All ones within quotes, or else 0.
    inside: u64,
    /// 1 after the start of the line, a separator or a closing quote.
    may_open: u64,
    /// 1 after a closing quote.
    has_closed: u64,
}

impl Quotes {
    /// The separators of the next block that are not within quotes; `None` if a quote is misplaced.
    #[inline(always)]
    fn outside(&mut self, separators: u64, quotes: u64) -> Option<u64> {
        let parity = [1_u32, 2, 4, 8, 16, 32].iter().fold(quotes, |bits, shift| bits ^ (bits << shift));
        let inside = parity ^ self.inside;
        let (opening, closing, separators) = (quotes & inside, quotes & !inside, separators & !inside);
        let may_open = ((separators | closing) << 1) | self.may_open;
        let after_closing = (closing << 1) | self.has_closed;
        *self = Quotes {
            inside: (inside >> 63).wrapping_neg(),
            may_open: (separators | closing) >> 63,
            has_closed: closing >> 63,
        };
        (opening & !may_open == 0 && after_closing & !(separators | opening) == 0).then_some(separators)
    }
}

/// A bit for each place of `byte` in the block.
#[inline(always)]
fn mask(block: &[u8; BLOCK_BYTES], byte: u8) -> u64 {
    /// Multiplying by this moves the lowest bit of each byte into the highest byte.
    const GATHER: u64 = 0x0102_0408_1020_4080;
    let mut flags = [0; BLOCK_BYTES];
    for (flag, other) in flags.iter_mut().zip(block) {
        *flag = u8::from(*other == byte);
    }
    let words = flags.as_chunks::<8>().0.iter().rev();
    words.fold(0, |bits, word| (bits << 8) | (u64::from_le_bytes(*word).wrapping_mul(GATHER) >> 56))
}
