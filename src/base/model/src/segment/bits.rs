//! Streams of bits, lowest bit first, and the codes for numbers in them.
//!
//! The exponential Golomb code of order `k` adds 2^k to a number. If the sum has `k + n + 1` bits, the code is `n` zeros, a one, and the
//! sum without its highest bit. Unlike a Rice code, it stays short for the outliers that response times always have.
//!
//! Loops over codes run within `dispatch!`, so that they can use the processor's instructions for bits. Their callees must be inlined.

/// The most bits that are written or read in one step: with up to seven bits of a begun byte, they fit into a `u64`.
const STEP_BITS: u32 = 56;

/// Codes are for numbers below 2^60, with orders up to 60. Longer ones are invalid.
const CODE_BITS_MAX: u32 = 60;

/// Appends bits to bytes.
pub struct BitWriter<'a> {
    /// It has spare bytes until the writer has finished.
    out: &'a mut Vec<u8>,
    /// The position of the begun byte.
    end: usize,
    begun_byte: u64,
    begun_bits: u32,
}

/// Reads bits. After the end or an invalid code, it returns arbitrary numbers, and [`BitReader::is_exactly_read`] is false.
#[derive(Clone)]
pub struct BitReader<'a> {
    bytes: &'a [u8],
    position: usize,
}

impl<'a> BitWriter<'a> {
    #[inline(always)]
    pub fn new(out: &'a mut Vec<u8>) -> BitWriter<'a> {
        BitWriter { end: out.len(), out, begun_byte: 0, begun_bits: 0 }
    }

    /// Appends `value`, which has at most `bits` bits, and at most 56.
    #[inline(always)]
    pub fn put(&mut self, value: u64, bits: u32) {
        let all = self.begun_byte | value << self.begun_bits;
        let whole_bytes = (self.begun_bits + bits) / 8;
        // A copy of fixed length is one instruction, and one of variable length is a call.
        match self.out.get_mut(self.end..).and_then(|spare| spare.first_chunk_mut()) {
            Some(word) => *word = all.to_le_bytes(),
            None => grow(self.out, self.end, all),
        }
        self.end += whole_bytes as usize;
        self.begun_byte = all >> (8 * whole_bytes);
        self.begun_bits = (self.begun_bits + bits) % 8;
    }

    /// Appends the exponential Golomb code of `value`.
    #[inline(always)]
    pub fn golomb(&mut self, value: u64, order: u32) {
        let sum = value + (1 << order);
        let bits = sum.ilog2();
        let zeros = bits - order;
        let rest = sum ^ 1 << bits;
        if zeros + 1 + bits <= STEP_BITS {
            self.put((rest << 1 | 1) << zeros, zeros + 1 + bits);
        } else {
            self.put_long(1 << zeros, zeros + 1);
            self.put_long(rest.into(), bits);
        }
    }

    /// Appends the number of bits of `value` (7 bits), and those bits. `value` must be below 2^127.
    #[inline(always)]
    pub fn sized(&mut self, value: u128) {
        let bits = u128::BITS - value.leading_zeros();
        self.put(bits.into(), 7);
        self.put_long(value, bits);
    }

    /// Fills the last byte with zeros.
    #[inline(always)]
    pub fn finish(self) {
        self.out.truncate(self.end + usize::from(self.begun_bits > 0));
    }

    #[inline(always)]
    fn put_long(&mut self, mut value: u128, mut bits: u32) {
        while bits > 0 {
            let step = bits.min(STEP_BITS);
            self.put(value as u64 & mask(step), step);
            value >>= step;
            bits -= step;
        }
    }
}

impl<'a> BitReader<'a> {
    pub fn new(bytes: &'a [u8]) -> BitReader<'a> {
        BitReader { bytes, position: 0 }
    }

    /// Reads a number of at most 56 bits.
    #[inline]
    pub fn take(&mut self, bits: u32) -> u64 {
        let value = self.peek() & mask(bits);
        self.position += bits as usize;
        value
    }

    /// Reads what [`BitWriter::golomb`] wrote. The result is below 2^61.
    #[inline(always)]
    pub fn golomb(&mut self, order: u32) -> u64 {
        let next = self.peek();
        let zeros = next.trailing_zeros();
        let bits = zeros + order;
        if zeros + 1 + bits > STEP_BITS {
            // A copy, so that the position can stay in a register.
            let (number, position) = self.clone().long_golomb(order);
            self.position = position;
            return number;
        }
        self.position += (zeros + 1 + bits) as usize;
        number_in(next, zeros, order)
    }

    /// Reads two codes. They usually come from one load, so the second one need not wait for memory.
    #[inline(always)]
    pub fn golomb_pair(&mut self, [order, next_order]: [u32; 2]) -> [u64; 2] {
        let first = self.peek();
        let zeros = first.trailing_zeros();
        let length = 2 * zeros + 1 + order;
        let second = first.wrapping_shr(length);
        let next_zeros = second.trailing_zeros();
        let both = length + 2 * next_zeros + 1 + next_order;
        if both > STEP_BITS {
            std::hint::cold_path();
            return [self.golomb(order), self.golomb(next_order)];
        }
        self.position += both as usize;
        [number_in(first, zeros, order), number_in(second, next_zeros, next_order)]
    }

    /// Reads and converts as many codes of one order as `numbers` has. Short codes come from one load, which is several times as fast.
    #[inline(always)]
    pub fn golombs<T>(&mut self, order: u32, numbers: &mut [T], convert: impl Fn(u64) -> T) {
        let (mut next, mut left) = (self.peek(), STEP_BITS);
        for number in numbers {
            let zeros = next.trailing_zeros();
            let length = 2 * zeros + 1 + order;
            if length > left {
                *number = convert(self.golomb(order));
                (next, left) = (self.peek(), STEP_BITS);
                continue;
            }
            *number = convert(number_in(next, zeros, order));
            next >>= length;
            left -= length;
            self.position += length as usize;
        }
    }

    /// Skips up to `count_max` codes of order 0 that are zero, and returns their number. Each of them is one set bit.
    #[inline]
    pub fn skip_zeros(&mut self, count_max: u64) -> u64 {
        let count = u64::from(self.peek().trailing_ones()).min(count_max);
        self.position += count as usize;
        count
    }

    /// Reads what [`BitWriter::sized`] wrote.
    pub fn sized(&mut self) -> u128 {
        let bits = self.take(7) as u32;
        self.take_long(bits)
    }

    /// Returns whether all codes so far were valid, and within the bytes.
    pub fn is_intact(&self) -> bool {
        self.position <= 8 * self.bytes.len()
    }

    /// Returns whether all codes were valid, and the last one ended in the last byte.
    pub fn is_exactly_read(&self) -> bool {
        self.position.div_ceil(8) == self.bytes.len()
    }

    /// Returns at least the next 57 bits, with zeros after the end.
    #[inline]
    fn peek(&self) -> u64 {
        let rest = self.bytes.get(self.position / 8..).unwrap_or_default();
        let word = match rest.first_chunk() {
            Some(word) => u64::from_le_bytes(*word),
            None => self.last_word(rest.len()),
        };
        word >> (self.position % 8)
    }

    /// Returns the last `count` bytes, fewer than eight. Most chunks are short, so this is not rare.
    #[inline]
    fn last_word(&self, count: usize) -> u64 {
        match self.bytes.last_chunk() {
            Some(word) => u64::from_le_bytes(*word).unbounded_shr(8 * (8 - count as u32)),
            None => self.bytes.iter().rev().take(count).fold(0, |word, byte| word << 8 | u64::from(*byte)),
        }
    }

    /// Returns the number, and the position after it.
    #[cold]
    fn long_golomb(mut self, order: u32) -> (u64, usize) {
        let mut bits = order;
        while bits <= CODE_BITS_MAX && self.take(1) == 0 {
            bits += 1;
        }
        if bits > CODE_BITS_MAX {
            return (0, self.position.max(8 * self.bytes.len() + 1));
        }
        ((self.take_long(bits) as u64 | 1 << bits) - (1 << order), self.position)
    }

    fn take_long(&mut self, bits: u32) -> u128 {
        let steps = (0..bits).step_by(STEP_BITS as usize);
        steps.fold(0, |value, done| value | u128::from(self.take((bits - done).min(STEP_BITS))) << done)
    }
}

/// Returns the number of the code at the start of `word`, which has all of it.
#[inline(always)]
fn number_in(word: u64, zeros: u32, order: u32) -> u64 {
    let bits = zeros + order;
    (word >> (zeros + 1) & mask(bits) | 1 << bits) - (1 << order)
}

/// Writes `word` at `end`, and adds spare bytes after it.
#[cold]
fn grow(out: &mut Vec<u8>, end: usize, word: u64) {
    out.truncate(end);
    out.extend_from_slice(&word.to_le_bytes());
    out.resize(2 * end + 64, 0);
}

/// Returns the number of bits of `value`. Their mean is a good order for a list of numbers.
#[inline]
pub fn bit_length(value: u64) -> u32 {
    u64::BITS - value.leading_zeros()
}

#[inline]
fn mask(bits: u32) -> u64 {
    (1 << bits) - 1
}
