//! Few clocks measure nanoseconds, so values are stored in the largest unit of 10^scale ns that divides them all.

/// The scale of whole milliseconds.
pub const SCALE_MAX: usize = 6;

/// The unit of each scale, in ns.
pub const UNITS: [u64; SCALE_MAX + 1] = [1, 10, 100, 1000, 10_000, 100_000, 1_000_000];

/// For each scale, the inverse of 5^scale modulo 2^64, and the largest quotient.
const DIVISORS: [(u64, u64); SCALE_MAX + 1] = {
    const INVERSE_OF_FIVE: u64 = 0xcccc_cccc_cccc_cccd;
    let mut divisors = [(1, u64::MAX); SCALE_MAX + 1];
    let mut scale = 1;
    while scale <= SCALE_MAX {
        divisors[scale] = (INVERSE_OF_FIVE.wrapping_pow(scale as u32), u64::MAX / UNITS[scale]);
        scale += 1;
    }
    divisors
};

/// Returns the largest scale, up to `scale`, whose unit divides `value`.
#[inline]
pub fn scale_for(value: u64, mut scale: usize) -> usize {
    while in_units(value, scale) > DIVISORS[scale].1 {
        scale -= 1;
    }
    scale
}

/// Divides `value` by a unit that divides it. Any other value gives a result that is too large for a quotient.
///
/// A multiplication replaces the division: Granlund and Montgomery, "Division by invariant integers using multiplication", 1994, section 9.
#[inline]
pub fn in_units(value: u64, scale: usize) -> u64 {
    value.wrapping_mul(DIVISORS[scale].0).rotate_right(scale as u32)
}
