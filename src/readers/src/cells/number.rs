//! Reads numbers as people write them: with a decimal point or comma, with grouped thousands, with a unit.

use crate::Reason;
use crate::mapping::{DecimalMark, Unit};
use crate::ndjson::nanoseconds;
use hourmark_model::domain::ResponseTime;

/// What is known of the marks in an input's numbers. It decides only those that could be either: 1,234 and 1.234.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Marks {
    /// The user has said it, or other numbers show it.
    Known(DecimalMark),
    /// Programs write this format, and they write decimal points.
    PointAssumed,
    /// Nothing.
    Unknown,
}

/// Why a text is no response time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NumberError {
    NoNumber,
    /// Its mark may be a decimal one, or group thousands.
    AmbiguousDecimalMark,
    NoUnit,
    Invalid(Reason),
}

/// Blanks and apostrophes, which never stand before a fraction.
const GROUPING: [char; 6] = [' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '\u{2019}'];

/// Reads a response time. `unit`: that of a number that names none.
#[inline]
pub fn response_time(text: &[u8], unit: Option<Unit>, marks: Marks) -> Result<ResponseTime, NumberError> {
    match unit.and_then(|unit| quick(text, unit, marks)) {
        Some(value) => Ok(ResponseTime(value)),
        None => spelled(&crate::stages::encoding::text(text), unit, marks).map(ResponseTime),
    }
}

/// Digits with at most one mark that need no rounding. `None` leaves the text to [`spelled`].
#[inline]
fn quick(text: &[u8], unit: Unit, marks: Marks) -> Option<u64> {
    if !(1..=18).contains(&text.len()) {
        return None;
    }
    let (mut mantissa, mut mark) = (0u64, None);
    for (at, byte) in text.iter().enumerate() {
        match byte {
            b'0'..=b'9' => mantissa = mantissa * 10 + u64::from(byte - b'0'),
            b'.' | b',' if mark.is_none() && at > 0 => mark = Some((*byte, text.len() - at - 1)),
            _ => return None,
        }
    }
    let fraction = match mark {
        Some((mark, 3)) if is_decimal(char::from(mark), marks) != Some(true) => return None,
        Some((_, fraction)) => fraction as u32,
        None => 0,
    };
    let scale = 10u64.pow(unit.exponent().checked_sub(fraction)?);
    mantissa.checked_mul(scale).filter(|value| *value <= ResponseTime::MAX.0)
}

fn is_decimal(mark: char, marks: Marks) -> Option<bool> {
    match marks {
        Marks::Known(known) => Some((known == DecimalMark::Point) == (mark == '.')),
        Marks::PointAssumed if mark == '.' => Some(true),
        Marks::PointAssumed | Marks::Unknown => None,
    }
}

fn spelled(text: &str, unit: Option<Unit>, marks: Marks) -> Result<u64, NumberError> {
    let (number, named) = without_unit(text).ok_or(NumberError::NoNumber)?;
    let Plain { digits, exponent } = plain(number, marks)?;
    let to_ms = i64::from(named.or(unit).ok_or(NumberError::NoUnit)?.exponent()) - 6;
    nanoseconds(&format!("{digits}e{}", i64::from(exponent) + to_ms)).map_err(NumberError::Invalid)
}

/// The number of a text, and the unit after it; `None` if other letters follow.
pub fn without_unit(text: &str) -> Option<(&str, Option<Unit>)> {
    let number = text.trim().trim_end_matches(char::is_alphabetic);
    match &text.trim()[number.len()..] {
        "" => Some((number, None)),
        word => Some((number.trim_end(), Some(Unit::named(&word.to_lowercase())?))),
    }
}

/// A number as JSON writes it, but for leading zeros.
pub struct Plain {
    /// With sign and point.
    pub digits: String,
    pub exponent: i32,
}

/// Takes the grouping out of a number, and makes its decimal mark a point.
pub fn plain(text: &str, marks: Marks) -> Result<Plain, NumberError> {
    let (sign, unsigned) = match text.strip_prefix(['-', '\u{2212}']) {
        Some(unsigned) => ("-", unsigned),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let (number, exponent) = match unsigned.split_once(['e', 'E']) {
        Some((number, exponent)) => (number, Some(exponent.parse().map_err(|_| NumberError::NoNumber)?)),
        None => (unsigned, None),
    };
    let (whole, fraction) = match decimal_mark(number) {
        Mark::None => (number, ""),
        Mark::Either(_, mark)
            if exponent.is_none() && !is_decimal(mark, marks).ok_or(NumberError::AmbiguousDecimalMark)? =>
        {
            (number, "")
        }
        Mark::At(at, _) | Mark::Either(at, _) => (&number[..at], &number[at + 1..]),
    };
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let groups: Vec<&str> = whole.split(|mark| GROUPING.contains(&mark) || mark == '.' || mark == ',').collect();
    let is_grouped = (1..=3).contains(&groups[0].len()) && groups[1..].iter().all(|group| group.len() == 3);
    let whole = groups.concat();
    if (groups.len() > 1 && !is_grouped)
        || !is_digits(&whole)
        || !is_digits(fraction)
        || whole.len() + fraction.len() == 0
    {
        return Err(NumberError::NoNumber);
    }
    Ok(Plain { digits: format!("{sign}0{whole}.{fraction}"), exponent: exponent.unwrap_or(0) })
}

/// Where a number's fraction begins.
enum Mark {
    None,
    At(usize, char),
    /// There, unless the mark groups thousands.
    Either(usize, char),
}

fn decimal_mark(number: &str) -> Mark {
    let Some(at) = number.rfind(['.', ',']) else { return Mark::None };
    let (whole, mark) = (&number[..at], char::from(number.as_bytes()[at]));
    let may_be_thousands = (1..=3).contains(&whole.len()) && !whole.starts_with('0') && number.len() == at + 4;
    match whole.contains(mark) {
        true => Mark::None,
        false if may_be_thousands => Mark::Either(at, mark),
        false => Mark::At(at, mark),
    }
}

/// The decimal mark that a number shows beyond doubt.
pub fn shown_mark(text: &str) -> Option<DecimalMark> {
    let (number, _) = without_unit(text)?;
    let is_number = number.bytes().all(|byte| !byte.is_ascii_alphabetic());
    match decimal_mark(number) {
        Mark::At(_, '.') if is_number => Some(DecimalMark::Point),
        Mark::At(..) if is_number => Some(DecimalMark::Comma),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const POINT: Marks = Marks::Known(DecimalMark::Point);
    const COMMA: Marks = Marks::Known(DecimalMark::Comma);

    fn ms(text: &str, marks: Marks) -> Result<f64, NumberError> {
        response_time(text.as_bytes(), Some(Unit::Milliseconds), marks).map(ResponseTime::as_ms)
    }

    #[test]
    fn a_number_with_one_meaning_needs_no_help() {
        for (text, expected) in [
            ("12,75", 12.75),
            ("0,460", 0.46),
            ("1234.567", 1234.567),
            ("1.234,5", 1234.5),
            ("1,234.5", 1234.5),
            ("1,234,567", 1_234_567.0),
            ("1\u{a0}234,5", 1234.5),
            ("1'234.5", 1234.5),
            ("1,275E+01", 12.75),
            (".5", 0.5),
            ("+007", 7.0),
            ("1.5 s", 1500.0),
            ("250\u{b5}s", 0.25),
            ("0.0000015", 0.000_002),
        ] {
            assert_eq!(ms(text, Marks::Unknown), Ok(expected), "{text}");
        }
    }

    #[test]
    fn three_digits_after_a_mark_go_by_what_is_known() {
        let read = |text| [POINT, COMMA, Marks::PointAssumed, Marks::Unknown].map(|marks| ms(text, marks));
        assert_eq!(read("1.234"), [Ok(1.234), Ok(1234.0), Ok(1.234), Err(NumberError::AmbiguousDecimalMark)]);
        assert_eq!(
            read("1,234"),
            [Ok(1234.0), Ok(1.234), Err(NumberError::AmbiguousDecimalMark), Err(NumberError::AmbiguousDecimalMark)]
        );
    }

    #[test]
    fn what_is_no_response_time_is_refused() {
        for text in ["", "-", ".", "NaN", "n/a", "1,2,3", "12 34", "5 min", "12%", "1e", "0x1F", "0.1, 0.2", "#####"] {
            assert_eq!(ms(text, POINT), Err(NumberError::NoNumber), "{text}");
        }
        assert_eq!(ms("-1", POINT), Err(NumberError::Invalid(Reason::Negative)));
        assert_eq!(ms("1e12", POINT), Err(NumberError::Invalid(Reason::ResponseTimeOutOfRange)));
        assert_eq!(response_time(b"5", None, POINT), Err(NumberError::NoUnit));
    }

    proptest! {
        #[test]
        fn the_quick_way_changes_nothing(text in "[0-9]{0,13}[.,]?[0-9]{0,7}", unit in "s|ms|us|ns", marks in 0..4_usize) {
            let (unit, marks) = (Unit::named(&unit).unwrap(), [POINT, COMMA, Marks::PointAssumed, Marks::Unknown][marks]);
            if let Some(value) = quick(text.as_bytes(), unit, marks) {
                prop_assert_eq!(spelled(&text, Some(unit), marks), Ok(value));
            }
        }
    }
}
