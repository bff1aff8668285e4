//! Converts RFC 3339 text, or numbers, to milliseconds since the Unix epoch.

use super::decimal::{above, eight_digits, pairs};
use crate::Reason;
use hourmark_model::domain::{EventTime, fraction_ms, parse_rfc3339};

/// The length of `2026-11-22T20:15:03.123Z`.
pub const ISO_BYTES: usize = 24;

/// The length of `2026-11-22T`.
const DATE_BYTES: usize = 11;

/// Remembers the minute of the last timestamp. The next timestamp is usually in the same minute, and then needs no calendar arithmetic.
#[derive(Debug, Default)]
pub struct Minute {
    /// `YYYY-MM-DDThh:mm` of a valid UTC time.
    prefix: Option<[u8; 16]>,
    start_ms: u64,
}

impl Minute {
    /// Reads a time like [`rfc3339`], but faster for UTC times in the remembered minute.
    #[inline]
    pub fn rfc3339(&mut self, text: &[u8]) -> Result<u64, Reason> {
        if let Some((prefix, within)) = text.split_first_chunk::<16>()
            && let Some(within_ms) = utc_within_minute(within)
        {
            if self.prefix.as_ref() != Some(prefix) {
                let time_ms = rfc3339(text)?;
                *self = Minute { prefix: Some(*prefix), start_ms: time_ms - within_ms };
            }
            return Ok(self.start_ms + within_ms);
        }
        rfc3339(text)
    }
}

/// Remembers the day of the last `YYYY-MM-DDThh:mm:ss.mmmZ`, the form that most programs write. The time of day is then read from fixed
/// positions.
#[derive(Debug)]
pub struct Day {
    /// The start of the day, in that form.
    midnight: [u8; ISO_BYTES],
    start_ms: u64,
    minute: Minute,
}

impl Default for Day {
    fn default() -> Day {
        Day { midnight: *b"1970-01-01T00:00:00.000Z", start_ms: 0, minute: Minute::default() }
    }
}

impl Day {
    /// Reads a time of the remembered day and form.
    #[inline(always)]
    pub fn remembered(&self, time: &[u8; ISO_BYTES]) -> Option<u64> {
        Some(self.start_ms + since(&self.midnight, time)?)
    }

    /// Reads a time like [`rfc3339`], and remembers its day.
    pub fn rfc3339(&mut self, text: &[u8]) -> Option<u64> {
        let time_ms = self.minute.rfc3339(text).ok()?;
        if let Some(time) = text.as_array::<ISO_BYTES>() {
            let mut midnight = self.midnight;
            midnight[..DATE_BYTES].copy_from_slice(&time[..DATE_BYTES]);
            if let Some(within_ms) = since(&midnight, time) {
                self.midnight = midnight;
                self.start_ms = time_ms - within_ms;
            }
        }
        Some(time_ms)
    }
}

/// Returns the milliseconds from `midnight` to `time`. `None` for another day, another form, and second 60.
#[inline(always)]
fn since(midnight: &[u8; ISO_BYTES], time: &[u8; ISO_BYTES]) -> Option<u64> {
    let word = |text: &[u8; ISO_BYTES], index: usize| u64::from_le_bytes(text.as_chunks().0[index]);
    // The three words hold `YYYY-MM-`, `DDThh:mm` and `:ss.mmmZ`. XOR with midnight leaves only the digits of the time of day.
    let digits = |index: usize| word(time, index) ^ word(midnight, index);
    let (date, minutes, seconds) = (digits(0), digits(1), digits(2));
    if date | above(minutes, [0, 0, 0, 2, 9, 0, 5, 9]) | above(seconds, [0, 5, 9, 0, 9, 9, 9, 0]) != 0 {
        return None;
    }
    let byte = |word: u64, at: u32| (word >> (8 * at)) & 0xff;
    let minute = byte(pairs(minutes), 4) * 60 + byte(pairs(minutes), 7);
    let ms = byte(pairs(seconds), 2) * 1000 + byte(pairs(seconds), 5) * 10 + byte(seconds, 6);
    (minute < 24 * 60).then_some(minute * 60_000 + ms)
}

/// The milliseconds of `:ss[.digits]Z`; `None` for second 60, another zone or anything malformed.
#[inline]
fn utc_within_minute(text: &[u8]) -> Option<u64> {
    let [b':', tens @ b'0'..=b'5', ones @ b'0'..=b'9', fraction @ ..] = text else { return None };
    let (fraction_ms, zone) = fraction_ms(fraction)?;
    let seconds = u64::from(tens - b'0') * 10 + u64::from(ones - b'0');
    matches!(zone, [b'Z' | b'z']).then_some(seconds * 1000 + fraction_ms)
}

/// Milliseconds since the Unix epoch of what [`parse_rfc3339`] reads.
///
/// Errors: `bad_timestamp` for text that is not a timestamp, otherwise `timestamp_out_of_range`.
pub fn rfc3339(text: &[u8]) -> Result<u64, Reason> {
    let (seconds, fraction_ms) = parse_rfc3339(text).ok_or(Reason::BadTimestamp)?;
    let seconds = u64::try_from(seconds).map_err(|_| Reason::TimestampOutOfRange)?;
    in_range(seconds * 1000 + fraction_ms).ok_or(Reason::TimestampOutOfRange)
}

fn in_range(time_ms: u64) -> Option<u64> {
    (time_ms < EventTime::end().0).then_some(time_ms)
}

/// [`rfc3339`], also with the offsets of ISO 8601 that have no colon: `+0100` and `+01`. The name of a zone may follow in brackets, as in
/// Java's `ZonedDateTime`, which also omits the seconds if they are 0.
pub fn with_any_offset(text: &[u8]) -> Result<u64, Reason> {
    match text {
        [.., b']'] => {
            let time = &text[..memchr::memchr(b'[', text).ok_or(Reason::BadTimestamp)?];
            match time.split_first_chunk::<16>() {
                Some((minute, offset @ [b'Z' | b'+' | b'-', ..])) => rfc3339(&[minute, &b":00"[..], offset].concat()),
                _ => rfc3339(time),
            }
        }
        [.., b'+' | b'-', _, _, m0, m1] if text.len() >= 24 && text[text.len() - 3] != b':' => {
            rfc3339(&[&text[..text.len() - 2], &[b':', *m0, *m1]].concat())
        }
        [.., b'+' | b'-', _, _] => rfc3339(&[text, b":00"].concat()),
        _ => rfc3339(text),
    }
}

/// Reads a decimal number of seconds, milliseconds, microseconds or nanoseconds since the epoch. From March 1973 to 2261, the ranges of
/// these units do not overlap, so the size of the number determines the unit. Fractions of a millisecond are cut off.
///
/// Errors: `ambiguous_timestamp` below 1e8, which is before 1974 in every unit, except for 0; otherwise `timestamp_out_of_range`.
pub fn epoch_ms(number: &str) -> Result<u64, Reason> {
    let (decimal, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let unsigned = decimal.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let digits = || whole.bytes().chain(fraction.bytes()).skip_while(|digit| *digit == b'0');
    if digits().next().is_none() {
        return Ok(0);
    }
    let exponent = exponent.parse::<i32>().ok().filter(|_| unsigned == decimal).ok_or(Reason::TimestampOutOfRange)?;
    let whole_digits = digits().count() as i64 - fraction.len() as i64 + i64::from(exponent);
    let first = |count: i64| {
        let padded = digits().chain(std::iter::repeat(b'0')).take(count as usize);
        in_range(padded.fold(0, |ms, digit| ms * 10 + u64::from(digit - b'0')))
    };
    let time_ms = match whole_digits {
        ..=8 => return Err(Reason::AmbiguousTimestamp),
        9..=10 => first(whole_digits + 3).or_else(|| first(whole_digits)),
        11..=13 => first(whole_digits),
        15..=16 => first(whole_digits - 3),
        18..=19 => first(whole_digits - 6),
        _ => None,
    };
    time_ms.ok_or(Reason::TimestampOutOfRange)
}

/// Reads milliseconds since the epoch of the years 2001 to 2255, without a loop. `None` for any other text.
#[inline(always)]
pub fn thirteen_digits(text: &[u8]) -> Option<u64> {
    let text @ [b'1'..=b'8', ..]: &[u8; 13] = text.as_array()? else { return None };
    let values = |eight: &[u8; 8]| u64::from_le_bytes(*eight) ^ u64::from_le_bytes([b'0'; 8]);
    let high = values(text.first_chunk()?) << 24;
    let low = values(text.last_chunk()?);
    if above(high, [9; 8]) | above(low, [9; 8]) != 0 {
        return None;
    }
    Some(eight_digits(high) * 100_000_000 + eight_digits(low))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_zone_in_brackets_adds_nothing_to_the_offset() {
        for time in [
            "2026-12-22T21:15:00.000+01:00[Europe/Paris]",
            "2026-12-22T21:15+01:00[Europe/Paris]",
            "2026-12-22T20:15Z[UTC]",
        ] {
            assert_eq!(with_any_offset(time.as_bytes()), rfc3339(b"2026-12-22T20:15:00Z"), "{time}");
        }
        assert_eq!(with_any_offset(b"2026-12-22T21:15:00[Europe/Paris]"), Err(Reason::BadTimestamp));
    }

    fn read(day: &mut Day, text: &[u8]) -> Option<u64> {
        text.as_array().and_then(|time| day.remembered(time)).or_else(|| day.rfc3339(text))
    }

    fn hour(text: &str) -> Result<u64, Reason> {
        rfc3339(text.as_bytes()).map(|time_ms| time_ms / 3_600_000)
    }

    #[test]
    fn known_times_are_read() {
        assert_eq!(rfc3339(b"1970-01-01T00:00:00Z"), Ok(0));
        assert_eq!(rfc3339(b"2024-02-29T12:00:00.5Z"), Ok(1_709_208_000_500));
        assert_eq!(rfc3339(b"2026-11-22T20:15:03.1239999999Z"), Ok(1_795_378_503_123));
        assert_eq!(rfc3339(b"2261-12-31T23:59:59.999999Z"), Ok(9_214_646_399_999));
        assert_eq!(rfc3339(b"2024-02-29t12:00:00z"), rfc3339(b"2024-02-29 12:00:00-00:00"));
    }

    #[test]
    fn the_utc_hour_counts() {
        assert_eq!(hour("2024-02-29T05:29:59+05:30"), hour("2024-02-28T23:59:59Z"));
        assert_eq!(hour("2024-01-01T00:30:00+01:00"), hour("2023-12-31T23:30:00Z"));
        assert_eq!(hour("2024-02-29T12:30:00-12:00"), hour("2024-03-01T00:30:00Z"));
        assert_eq!(hour("2016-12-31T23:59:60.9Z"), hour("2016-12-31T23:00:00Z"));
        assert_eq!(hour("2017-01-01T00:59:60+01:00"), hour("2016-12-31T23:00:00Z"));
    }

    #[test]
    fn an_offset_needs_no_colon() {
        for text in ["2024-02-29T13:30:00+0130", "2024-02-29 07:00:00.000-05", "2024-02-29T13:00:00+01:00"] {
            assert_eq!(with_any_offset(text.as_bytes()), rfc3339(b"2024-02-29T12:00:00Z"), "{text}");
        }
        for text in ["2024-02-29", "2024-02-29T12:00:00+5:30", "2024-02-29T12:00:00+2400", "2024-02-29T12:00:00"] {
            assert_eq!(with_any_offset(text.as_bytes()), Err(Reason::BadTimestamp), "{text}");
        }
    }

    #[test]
    fn what_is_no_time_is_refused() {
        for text in [
            "",
            "2024-02-29",
            "2024-02-29T12:00:00",
            "1709164800",
            "2024-13-01T00:00:00Z",
            "2023-02-29T12:00:00Z",
            "2100-02-29T12:00:00Z",
            "2024-02-29T24:00:00Z",
            "2024-02-29T12:60:00Z",
            "2024-02-29T12:00:61Z",
            "2024-02-00T12:00:00Z",
            "2024-02-29T12:00:00+24:00",
            "2024-02-29T12:00:00+05:60",
            "2024-02-29T12:00:00+5:30",
            "2024-02-29T12:00:00+0530",
            "12024-02-29T12:00:00Z",
            "-0001-02-28T12:00:00Z",
            "2024-02-29T12:00:00Zx",
            "2024-02-29T12:00:60Z",
            "2024-02-29T12:00:00.Z",
            "2024-02-29T12:00:00,5Z",
            "0000-01-01T00:00:00Z",
            "9999-12-31T23:59:59-00:01",
            "0001-01-01T00:00:00+00:01",
            "+024-02-29T12:00:00Z",
            "2024-02-29T12:00:00.5",
            "2024-02-29T1\u{662}:00:00Z",
        ] {
            assert_eq!(rfc3339(text.as_bytes()), Err(Reason::BadTimestamp), "{text}");
        }
        for text in ["0001-01-01T00:00:00Z", "1969-12-31T23:59:59.999Z", "2262-01-01T00:00:00Z", "9999-12-31T23:59:59Z"]
        {
            assert_eq!(rfc3339(text.as_bytes()), Err(Reason::TimestampOutOfRange), "{text}");
        }
        assert_eq!(rfc3339(b"2262-01-01T00:00:00+00:01"), Ok(9_214_646_340_000));
    }

    #[test]
    fn the_size_of_a_number_tells_its_unit() {
        for (text, expected) in [
            ("0", Ok(0)),
            ("-0", Ok(0)),
            ("1709164800000", Ok(1_709_164_800_000)),
            ("-1", Err(Reason::TimestampOutOfRange)),
            ("9214646400000", Err(Reason::TimestampOutOfRange)),
            ("99999999999999999999999999", Err(Reason::TimestampOutOfRange)),
            ("1709164800", Ok(1_709_164_800_000)),
            ("1709164800.1239", Ok(1_709_164_800_123)),
            ("1709164800123.9", Ok(1_709_164_800_123)),
            ("1709164800123999", Ok(1_709_164_800_123)),
            ("1.709164800123999999E+18", Ok(1_709_164_800_123)),
            ("100000000", Ok(100_000_000_000)),
            ("9214646399", Ok(9_214_646_399_000)),
            ("9214646400", Ok(9_214_646_400)),
            ("99999999", Err(Reason::AmbiguousTimestamp)),
            ("0.5", Err(Reason::AmbiguousTimestamp)),
            ("20261222201503", Err(Reason::TimestampOutOfRange)),
            ("1e99999999999", Err(Reason::TimestampOutOfRange)),
        ] {
            assert_eq!(epoch_ms(text), expected, "{text}");
        }
        assert_eq!(thirteen_digits(b"1709164800000"), Some(1_709_164_800_000));
        for text in
            ["", "-1", "1709164800", "01709164800000", "1.0", "1e12", "9214646400000", "10000000000000000000000000"]
        {
            assert_eq!(thirteen_digits(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn every_byte_of_a_time_on_the_remembered_day_is_checked() {
        let time = *b"2024-02-29T23:59:50.987Z";
        for (place, byte) in (0..ISO_BYTES).flat_map(|place| (0..=u8::MAX).map(move |byte| (place, byte))) {
            let mut changed = time;
            changed[place] = byte;
            let mut day = Day::default();
            for text in [time, changed, changed, time] {
                assert_eq!(read(&mut day, &text), rfc3339(&text).ok(), "{}", changed.escape_ascii());
            }
            assert!(day.remembered(&time).is_some());
        }
    }

    proptest! {
        #[test]
        fn the_remembered_day_changes_nothing(
            texts in prop::collection::vec(
                "(2023-12-31|2024-02-29|1969-12-31|2024-02-30|0000-00-00)[Tt ](23:59|00:00|24:00|19:60|1::00|2/:10):(00|59|60|6x|5:)(\\.[0-9]{3}|\\.[0-9]{0,10}|\\.12:|)(Z|z|[+-]00:30|)",
                1..20,
            ),
        ) {
            let mut day = Day::default();
            for text in texts {
                prop_assert_eq!(read(&mut day, text.as_bytes()), rfc3339(text.as_bytes()).ok(), "{}", text);
            }
        }

        #[test]
        fn the_remembered_minute_changes_nothing(
            texts in prop::collection::vec(
                "(2023-12-31|2024-02-29|1969-12-31|2024-02-30)[Tt ](23:59|00:00|24:00):(00|59|60|6x)(\\.[0-9]{0,10})?(Z|z|[+-]00:30|)",
                1..20,
            ),
        ) {
            let mut minute = Minute::default();
            for text in texts {
                prop_assert_eq!(minute.rfc3339(text.as_bytes()), rfc3339(text.as_bytes()), "{}", text);
            }
        }
    }
}
