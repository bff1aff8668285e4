//! Reads numbers as people write them: with a decimal point or comma, with grouped thousands, with a unit, or as the durations of
//! Go and .NET.

use super::decimal::{POWERS, digits, nanoseconds};
use crate::Reason;
use crate::option_values::{DecimalMark, Unit};
use hourmark_model::domain::ResponseTime;

/// What is known about the decimal mark of an input. This matters only for ambiguous numbers, such as 1,234 and 1.234.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Marks {
    /// The user has specified the mark, or other numbers show it.
    Known(DecimalMark),
    /// Programs write this format, and they write decimal points.
    PointAssumed,
    /// Nothing is known about the mark.
    Unknown,
}

/// Why a text is not a response time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NumberError {
    NoNumber,
    /// The mark may be a decimal mark or a thousands separator.
    AmbiguousDecimalMark,
    NoUnit,
    Invalid(Reason),
}

/// Blanks and apostrophes, which never stand before a fraction.
const GROUPING: [char; 6] = [' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '\u{2019}'];

/// Reads a response time. `unit` applies if the text has no unit of its own.
#[inline]
pub fn response_time(text: &[u8], unit: Option<Unit>, marks: Marks) -> Result<ResponseTime, NumberError> {
    match quick(text, unit, marks) {
        Some(value) => Ok(ResponseTime(value)),
        None => spelled(&crate::charset::text(text), unit, marks).map(ResponseTime),
    }
}

/// Parses the common case: up to 19 digits with at most one mark, and perhaps a short unit. `None` leaves the text to [`spelled`].
#[inline]
fn quick(text: &[u8], unit: Option<Unit>, marks: Marks) -> Option<u64> {
    let (mantissa, rest) = digits(text, 0);
    let whole = text.len() - rest.len();
    let (mantissa, fraction, rest) = match rest {
        [mark @ (b'.' | b','), after @ ..] => {
            let (mantissa, rest) = digits(after, mantissa);
            let fraction = after.len() - rest.len();
            let may_be_thousands = fraction == 3 && whole <= 3 && text[0] != b'0';
            if fraction == 0 || (may_be_thousands && is_decimal(char::from(*mark), marks) != Some(true)) {
                return None;
            }
            (mantissa, fraction, rest)
        }
        _ => (mantissa, 0, rest),
    };
    if whole == 0 || whole + fraction > 19 {
        return None;
    }
    let unit = match rest {
        [] => unit?,
        b"ms" | b" ms" => Unit::Milliseconds,
        b"s" | b" s" => Unit::Seconds,
        b"us" | b"\xc2\xb5s" => Unit::Microseconds,
        b"ns" => Unit::Nanoseconds,
        _ => return None,
    };
    let value = match (unit.exponent() as usize).checked_sub(fraction) {
        Some(zeros) => mantissa.checked_mul(POWERS[zeros])?,
        None => {
            let divisor = POWERS[fraction - unit.exponent() as usize];
            let (value, remainder) = (mantissa / divisor, mantissa % divisor);
            // Half to even, like the native format.
            value + u64::from(remainder + value % 2 > divisor / 2)
        }
    };
    (value < ResponseTime::MAX.0).then_some(value)
}

#[inline]
fn is_decimal(mark: char, marks: Marks) -> Option<bool> {
    match marks {
        Marks::Known(known) => Some((known == DecimalMark::Point) == (mark == '.')),
        Marks::PointAssumed if mark == '.' => Some(true),
        Marks::PointAssumed | Marks::Unknown => None,
    }
}

#[inline(never)]
fn spelled(text: &str, unit: Option<Unit>, marks: Marks) -> Result<u64, NumberError> {
    if let Some((minutes, seconds)) = duration(text) {
        let seconds = nanoseconds(&format!("{seconds}e3")).map_err(NumberError::Invalid)?;
        let total = minutes.saturating_mul(60_000_000_000).saturating_add(seconds);
        let is_in_range = total <= ResponseTime::MAX.0;
        return is_in_range.then_some(total).ok_or(NumberError::Invalid(Reason::ResponseTimeOutOfRange));
    }
    if unit == Some(Unit::Seconds)
        && text.contains('.')
        && let Some(sum) = list_sum(text.as_bytes(), Unit::Seconds)
    {
        return (sum <= ResponseTime::MAX.0).then_some(sum).ok_or(NumberError::Invalid(Reason::ResponseTimeOutOfRange));
    }
    let (number, named) = without_unit(text).ok_or(NumberError::NoNumber)?;
    let Plain { digits, exponent } = plain(number, marks)?;
    let to_ms = i64::from(named.or(unit).ok_or(NumberError::NoUnit)?.exponent()) - 6;
    nanoseconds(&format!("{digits}e{}", i64::from(exponent) + to_ms)).map_err(NumberError::Invalid)
}

/// The times in a list of nginx, which has `, ` between retries, ` : ` between internal redirects, and `-` for no attempt.
pub fn list_items(list: &str) -> impl Iterator<Item = &str> {
    list.split(", ").flat_map(|group| group.split(" : ")).filter(|item| *item != "-")
}

/// The sum of a list of times in nanoseconds; `None` if the text is not such a list.
pub fn list_sum(list: &[u8], unit: Unit) -> Option<u64> {
    let list = std::str::from_utf8(list).ok().filter(|list| list.contains(", ") || list.contains(" : "))?;
    list_items(list).next()?;
    list_items(list).try_fold(0_u64, |sum, item| {
        sum.checked_add(response_time(item.as_bytes(), Some(unit), Marks::PointAssumed).ok()?.0)
    })
}

/// Whether a text is a response time that states its unit.
pub fn has_unit(text: &str) -> bool {
    duration(text).is_some() || matches!(without_unit(text), Some((_, Some(_))))
}

/// Splits Go's `[1h]2m3.5s` or .NET's `[1.]02:03:04[.5]` into whole minutes and the text of the seconds.
fn duration(text: &str) -> Option<(u64, &str)> {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let text = trimmed(text);
    let (days, hours, minutes, seconds) = match text.strip_suffix('s') {
        Some(text) => {
            let (hours, rest) = text.split_once('h').unwrap_or(("0", text));
            let (minutes, seconds) = rest.split_once('m')?;
            ("0", hours, minutes, seconds)
        }
        None => {
            let (rest, seconds) = text.rsplit_once(':')?;
            let (rest, minutes) = rest.rsplit_once(':').filter(|(_, minutes)| minutes.len() == 2)?;
            let (days, hours) = rest.split_once(['.', ':']).unwrap_or(("0", rest));
            (days, hours, minutes, seconds)
        }
    };
    let (whole, fraction) = seconds.split_once('.').unwrap_or((seconds, "0"));
    if ![days, hours, minutes, whole, fraction].into_iter().all(is_digits) {
        return None;
    }
    let [days, hours, minutes] = [days, hours, minutes].map(|count| u64::from(count.parse().unwrap_or(u32::MAX)));
    Some(((days * 24 + hours) * 60 + minutes, seconds))
}

/// Removes surrounding spaces and a trailing comma. Such a comma separates the value from the next field, and is never a decimal comma.
fn trimmed(text: &str) -> &str {
    let text = text.trim();
    text.strip_suffix(',').unwrap_or(text)
}

/// Splits a text into its number and the unit after it. Returns `None` if the letters after the number are not a unit.
pub fn without_unit(text: &str) -> Option<(&str, Option<Unit>)> {
    let text = trimmed(text);
    let number = text.trim_end_matches(char::is_alphabetic);
    match &text[number.len()..] {
        "" => Some((number, None)),
        word => Some((number.trim_end(), Some(Unit::named(&word.to_lowercase())?))),
    }
}

/// A number in the syntax of JSON, except that it may have leading zeros.
pub struct Plain {
    /// With sign and point.
    pub digits: String,
    pub exponent: i32,
}

/// Removes the thousands separators from a number, and turns its decimal mark into a point.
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
    /// The fraction begins at this position, unless the mark is a thousands separator.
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
    let is_number = number.bytes().all(|byte| !byte.is_ascii_alphabetic() && byte != b':');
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
            ("0.023,", 0.023),
            ("12ms,", 12.0),
            ("1m2.5s", 62_500.0),
            ("1h2m3s", 3_723_000.0),
            ("1m2.125s", 62_125.0),
            ("00:01:02.5000000", 62_500.0),
            ("1.02:03:04", 93_784_000.0),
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
        for text in ["5m", "ms", "1m-2s", "-1m2s", "1:02", "-00:00:01", "0.004 : 2.095", "2026-12-22 20:15:03"] {
            assert_eq!(ms(text, POINT), Err(NumberError::NoNumber), "{text}");
        }
        assert_eq!(ms("99999999999h0m0s", POINT), Err(NumberError::Invalid(Reason::ResponseTimeOutOfRange)));
        assert_eq!(ms("-1", POINT), Err(NumberError::Invalid(Reason::Negative)));
        assert_eq!(ms("1e12", POINT), Err(NumberError::Invalid(Reason::ResponseTimeOutOfRange)));
        assert_eq!(response_time(b"5", None, POINT), Err(NumberError::NoUnit));
    }

    #[test]
    fn a_comma_after_the_number_is_no_decimal_comma() {
        assert_eq!(["0.023,", "1.204,", "12,"].map(shown_mark), [Some(DecimalMark::Point), None, None]);
        assert_eq!(ms("1.204,", Marks::PointAssumed), Ok(1.204));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

        #[test]
        fn the_quick_way_changes_nothing(text in "([0-9]{0,3}|[0-9]{0,13})[.,]?([0-9]{0,7}|[05]{0,12})( ?(s|ms|us|ns))?", unit in "s|ms|us|ns", marks in 0..4_usize) {
            let (unit, marks) = (Unit::named(&unit).unwrap(), [POINT, COMMA, Marks::PointAssumed, Marks::Unknown][marks]);
            if let Some(value) = quick(text.as_bytes(), Some(unit), marks) {
                prop_assert_eq!(spelled(&text, Some(unit), marks), Ok(value));
            }
        }
    }
}
