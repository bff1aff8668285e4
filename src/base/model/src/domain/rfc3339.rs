//! Reads times in the format of RFC 3339.

use super::calendar::{civil_from_days, days_from_civil, days_in_month};

const SECONDS_PER_DAY: i64 = 86_400;

/// Reads `YYYY-MM-DDThh:mm:ss[.digits](Z|±hh:mm)`. Returns seconds since the Unix epoch and milliseconds within the second,
/// fractions of a millisecond cut off. A space may stand for the `T`, as the RFC permits.
///
/// Second 60 is accepted only in the last minute of a UTC day, and counts as second 59 so that it stays within its hour. `None`
/// if the text is no such time, or lies outside of the years 1 to 9999 in UTC.
pub fn parse_rfc3339(text: &[u8]) -> Option<(i64, u64)> {
    let (year, rest) = text.split_first_chunk::<4>()?;
    let (date_and_time, rest) = rest.split_first_chunk::<15>()?;
    let [b'-', m0, m1, b'-', d0, d1, b'T' | b't' | b' ', h0, h1, b':', n0, n1, b':', s0, s1] = *date_and_time else {
        return None;
    };
    let (year, month, day) = (i64::from(number(year)?), number(&[m0, m1])?, number(&[d0, d1])?);
    let (hour, minute, second) = (number(&[h0, h1])?, number(&[n0, n1])?, number(&[s0, s1])?);
    let is_date = year >= 1 && (1..=12).contains(&month) && (1..=days_in_month(year, month)).contains(&day);
    if !is_date || hour > 23 || minute > 59 || second > 60 {
        return None;
    }
    let (fraction_ms, zone) = fraction_ms(rest)?;
    let second_of_day = i64::from(hour * 3600 + minute * 60 + second.min(59));
    let seconds = days_from_civil(year, month, day) * SECONDS_PER_DAY + second_of_day - offset_seconds(zone)?;
    let (utc_year, _, _) = civil_from_days(seconds.div_euclid(SECONDS_PER_DAY));
    let is_last_minute = seconds.rem_euclid(SECONDS_PER_DAY) >= SECONDS_PER_DAY - 60;
    ((1..=9999).contains(&utc_year) && (second < 60 || is_last_minute)).then_some((seconds, fraction_ms))
}

/// Seconds of a zone's offset; east of UTC is positive.
fn offset_seconds(zone: &[u8]) -> Option<i64> {
    match zone {
        [b'Z' | b'z'] => Some(0),
        [sign @ (b'+' | b'-'), h0, h1, b':', m0, m1] => {
            let (hours, minutes) = (number(&[*h0, *h1])?, number(&[*m0, *m1])?);
            let seconds = i64::from(hours * 3600 + minutes * 60);
            (hours <= 23 && minutes <= 59).then_some(if *sign == b'-' { -seconds } else { seconds })
        }
        _ => None,
    }
}

/// The number that ASCII digits write; `None` if there is anything else.
fn number<const DIGITS: usize>(digits: &[u8; DIGITS]) -> Option<u32> {
    const { assert!(DIGITS <= 4) };
    digits.iter().try_fold(0, |value, digit| digit.is_ascii_digit().then(|| value * 10 + u32::from(digit - b'0')))
}

/// Milliseconds of an optional `.digits`, further digits cut off, and the text after it. `None` for a point without digits.
#[inline]
pub fn fraction_ms(text: &[u8]) -> Option<(u64, &[u8])> {
    let [b'.', fraction @ ..] = text else { return Some((0, text)) };
    let (mut value, mut weight, mut rest) = (0, 100, fraction);
    while let [digit @ b'0'..=b'9', after @ ..] = rest {
        value += u64::from(digit - b'0') * weight;
        weight /= 10;
        rest = after;
    }
    (rest.len() < fraction.len()).then_some((value, rest))
}
