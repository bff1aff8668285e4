//! Converts decimal text to whole nanoseconds without floating point.

use crate::Reason;
use hourmark_model::domain::ResponseTime;

/// A response time of a day or more is probably a shorter time in another unit.
pub const AMBIGUOUS_MIN: ResponseTime = ResponseTime(86_400_000_000_000);

const NANOSECONDS_MAX: u64 = ResponseTime::MAX.0;
/// Decimal digits of the longest response time.
const DIGITS_MAX: i64 = 18;
/// A millisecond has 10^6 nanoseconds.
const EXPONENT_NANOSECONDS: i64 = 6;
pub const POWERS: [u64; 20] = {
    let mut powers = [1; 20];
    let mut i = 1;
    while i < powers.len() {
        powers[i] = powers[i - 1] * 10;
        i += 1;
    }
    powers
};

const _: () =
    assert!(POWERS[DIGITS_MAX as usize - 1] <= NANOSECONDS_MAX && NANOSECONDS_MAX < POWERS[DIGITS_MAX as usize]);

/// Reads a JSON number of milliseconds at the start of `text`. Returns nanoseconds, and the text after the number.
///
/// `None` for a number with a sign, an exponent or more than 19 digits, for one of [`AMBIGUOUS_MIN`] or more, and for invalid JSON.
#[inline]
pub fn fast(text: &[u8]) -> Option<(u64, &[u8])> {
    let (whole, rest) = digits(text, 0);
    let whole_digits = text.len() - rest.len();
    if whole_digits == 0 || (text[0] == b'0' && whole_digits > 1) {
        return None;
    }
    let (mantissa, fraction_digits, rest) = match rest {
        [b'.', fraction @ ..] => {
            let (mantissa, rest) = digits(fraction, whole);
            (mantissa, fraction.len() - rest.len(), rest)
        }
        _ => (whole, 0, rest),
    };
    let is_bare_point = rest.len() + whole_digits != text.len() && fraction_digits == 0;
    if is_bare_point || whole_digits + fraction_digits > 19 || matches!(rest.first(), Some(b'e' | b'E')) {
        return None;
    }
    let nanoseconds = if fraction_digits <= 6 {
        mantissa.checked_mul(POWERS[6 - fraction_digits])?
    } else {
        let unit = POWERS[fraction_digits - 6];
        round_half_even(mantissa / unit, (mantissa % unit).cmp(&(unit / 2)), mantissa.is_multiple_of(unit))?
    };
    (nanoseconds < AMBIGUOUS_MIN.0).then_some((nanoseconds, rest))
}

/// Reads the first `length` bytes like [`fast`], without a loop. `None` unless they are a number of up to seven bytes, such as `1234.56`.
///
/// Such a number has no digits below a nanosecond.
#[inline(always)]
pub fn fast_short(text: &[u8; 8], length: usize) -> Option<u64> {
    const POINT: u8 = b'.' ^ b'0';
    if !matches!((length, text), (1..8, [b'1'..=b'9', ..] | [b'0', b'.', ..]) | (1, [b'0', ..])) {
        return None;
    }
    // The shift drops what follows the number, and adds leading zeros.
    let digits = (u64::from_le_bytes(*text) ^ u64::from_le_bytes([b'0'; 8])) << (64 - 8 * length);
    let others = above(digits, [9; 8]) >> 7;
    if others == 0 {
        return Some(eight_digits(digits) * POWERS[6]);
    }
    let point = others.trailing_zeros() as usize;
    if others & (others - 1) != 0 || (digits >> point) as u8 != POINT || !(16..56).contains(&point) {
        return None;
    }
    let whole = digits & (others - 1);
    let fraction = digits & (others << 8).wrapping_neg();
    Some(eight_digits(whole << 8 | fraction) * POWERS[point / 8 - 1])
}

/// Returns a mask with the highest bit of each byte that exceeds its limit. The limits must be below 0x80. A byte that is not ASCII may
/// also set the bit of the next byte.
#[inline(always)]
pub fn above(word: u64, limits: [u8; 8]) -> u64 {
    const HIGHS: u64 = u64::from_le_bytes([0x80; 8]);
    (word.wrapping_add(!HIGHS - u64::from_le_bytes(limits)) | word) & HIGHS
}

/// Replaces each digit by the value of the two digits that end with it.
#[inline(always)]
pub fn pairs(digits: u64) -> u64 {
    digits.wrapping_mul(10 << 8 | 1)
}

/// The value of eight digits, the first in the lowest byte; each byte is 0 to 9.
#[inline]
pub fn eight_digits(digits: u64) -> u64 {
    let twos = (pairs(digits) >> 8) & 0x00ff_00ff_00ff_00ff;
    let fours = (twos.wrapping_mul(100 << 16 | 1) >> 16) & 0x0000_ffff_0000_ffff;
    fours.wrapping_mul(10_000 << 32 | 1) >> 32
}

/// Appends the leading digits of `text` to `mantissa`, and returns the text after them. The mantissa wraps on overflow, so the caller must
/// limit the number of digits.
#[inline]
pub fn digits(text: &[u8], mut mantissa: u64) -> (u64, &[u8]) {
    let mut rest = text;
    while let [digit @ b'0'..=b'9', after @ ..] = rest {
        mantissa = mantissa.wrapping_mul(10).wrapping_add(u64::from(digit - b'0'));
        rest = after;
    }
    (mantissa, rest)
}

/// Rounds half to even. `to_half` compares the remainder after `whole` with one half. Returns `None` beyond the longest response time.
#[inline]
fn round_half_even(whole: u64, to_half: std::cmp::Ordering, is_exact: bool) -> Option<u64> {
    if whole > NANOSECONDS_MAX || (whole == NANOSECONDS_MAX && !is_exact) {
        return None;
    }
    Some(match to_half {
        std::cmp::Ordering::Less => whole,
        std::cmp::Ordering::Equal => whole + whole % 2,
        std::cmp::Ordering::Greater => whole + 1,
    })
}

/// Converts a JSON number of milliseconds, of any length and exponent, to nanoseconds, rounded half to even.
///
/// `number` must be valid JSON. Errors: `response_time_out_of_range`, otherwise `negative`. Both are decided on the exact value, before
/// rounding; `-0` is 0.
pub fn nanoseconds(number: &str) -> Result<u64, Reason> {
    let (is_negative, unsigned) = match number.strip_prefix('-') {
        Some(unsigned) => (true, unsigned),
        None => (false, number),
    };
    let (decimal, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = decimal.split_once('.').unwrap_or((decimal, ""));
    let significant = || whole.bytes().chain(fraction.bytes()).skip_while(|digit| *digit == b'0');
    let significant_digits = length(significant().count());
    if significant_digits == 0 {
        return Ok(0);
    }
    // The value in nanoseconds is `0.DIGITS` times ten to this power, where `DIGITS` are the significant digits.
    let power = saturating_exponent(exponent)
        .saturating_add(EXPONENT_NANOSECONDS)
        .saturating_sub(length(fraction.len()))
        .saturating_add(significant_digits);
    if power > DIGITS_MAX {
        return Err(Reason::ResponseTimeOutOfRange);
    }
    let value = whole_nanoseconds(significant(), power).ok_or(Reason::ResponseTimeOutOfRange)?;
    if is_negative { Err(Reason::Negative) } else { Ok(value) }
}

/// `0.DIGITS` times ten to the power of `power`, rounded half to even.
fn whole_nanoseconds(mut digits: impl Iterator<Item = u8>, power: i64) -> Option<u64> {
    if power < 0 {
        return Some(0);
    }
    let whole = (0..power).fold(0, |whole, _| whole * 10 + u64::from(digits.next().unwrap_or(b'0') - b'0'));
    let tenth = digits.next().unwrap_or(b'0');
    let is_tail_zero = digits.all(|digit| digit == b'0');
    let to_half =
        tenth.cmp(&b'5').then(if is_tail_zero { std::cmp::Ordering::Equal } else { std::cmp::Ordering::Greater });
    round_half_even(whole, to_half, tenth == b'0' && is_tail_zero)
}

/// Returns the exponent's value, limited to ±10^15. No line has enough digits to compensate for a larger exponent.
fn saturating_exponent(exponent: &str) -> i64 {
    const LIMIT: i64 = 1_000_000_000_000_000;
    let (is_negative, digits) = match exponent.as_bytes() {
        [b'-', digits @ ..] => (true, digits),
        [b'+', digits @ ..] => (false, digits),
        digits => (false, digits),
    };
    let value = digits.iter().fold(0_i64, |value, digit| (value * 10 + i64::from(digit - b'0')).min(LIMIT));
    if is_negative { -value } else { value }
}

fn length(count: usize) -> i64 {
    i64::try_from(count).expect("a line is at most 1 MiB")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn decimal_text_becomes_whole_nanoseconds() {
        for (text, expected) in [
            ("0", 0),
            ("0.0", 0),
            ("-0", 0),
            ("-0.000e5", 0),
            ("12.75", 12_750_000),
            ("43.428000000000004", 43_428_000),
            ("1.25E+1", 12_500_000),
            ("12500e-3", 12_500_000),
            ("0.0000005", 0),
            ("0.0000015", 2),
            ("0.00000050000000000000000000000000000000001", 1),
            ("2.0000005", 2_000_000),
            ("2.0000015", 2_000_002),
            ("0.00000049999999999999999999999999999999999", 0),
            ("5e-324", 0),
            ("1e-400", 0),
            ("1e-99999999999999999999999", 0),
            ("0e99999999999999999999999", 0),
            ("100000000000", NANOSECONDS_MAX),
            ("1e11", NANOSECONDS_MAX),
            ("100000000000.0000000000000000000000000", NANOSECONDS_MAX),
            ("99999999999.99999999999999999999999999", NANOSECONDS_MAX),
        ] {
            assert_eq!(nanoseconds(text), Ok(expected), "{text}");
        }
        assert_eq!(nanoseconds(&format!("12.{}", "3".repeat(300))), Ok(12_333_333));
        assert_eq!(nanoseconds(&format!("{}e-299", "1".repeat(300))), Ok(1_111_111));
    }

    #[test]
    fn beyond_the_range_is_refused_before_the_sign_is_looked_at() {
        for text in ["1e400", "-1e400", "1e99999999999999999999", "100000000000.0000000001", "100000000001", "-1e12"] {
            assert_eq!(nanoseconds(text), Err(Reason::ResponseTimeOutOfRange), "{text}");
        }
        for text in ["-0.001", "-250", "-1e-9", "-1e11"] {
            assert_eq!(nanoseconds(text), Err(Reason::Negative), "{text}");
        }
    }

    #[test]
    fn other_numbers_are_left_to_the_exact_parser() {
        for text in ["", "-1", "+1", "01", "1.", ".5", "1e3", "1.5E3", "12345678901234567890", "100000000000.1"] {
            assert_eq!(fast(text.as_bytes()), None, "{text}");
        }
        assert_eq!(fast(b"0,"), Some((0, &b","[..])));
        assert_eq!(fast(b"12.5}"), Some((12_500_000, &b"}"[..])));
    }

    proptest! {
        #[test]
        fn short_numbers_are_read_like_all_others(text in "[0-9.]{0,9}[0-9.eE,}+ é-]{0,3}[0-9.]{8}") {
            let bytes = text.as_bytes();
            for length in 0..=bytes.len() {
                let expected = fast(&bytes[..length]).filter(|(_, rest)| rest.is_empty() && length < 8).map(|(value, _)| value);
                prop_assert_eq!(fast_short(bytes.first_chunk().unwrap(), length), expected, "{} bytes of {}", length, text);
            }
        }

        #[test]
        fn fast_and_exact_values_are_the_same(text in "(0|[1-9][0-9]{0,11})(\\.[0-9]{1,13})?") {
            if let Some((value, rest)) = fast(text.as_bytes()) {
                prop_assert_eq!(nanoseconds(&text), Ok(value));
                prop_assert!(rest.is_empty());
            }
        }
    }
}
