//! Parses and formats durations and sizes as people write them: `1h30m`, `250ms`, `16MiB`.
//!
//! Every flag, setting and parameter uses these parsers. They wrap the crates `humantime` and `bytesize`, and reject the inputs
//! for which those return a surprising value. Formatting is done here, because the output is part of the HTTP API.

use bytesize::ByteSize;
use std::time::Duration;

/// Units of a duration in nanoseconds, largest first.
const DURATION_UNITS: [(&str, u64); 7] = [
    ("d", 86_400_000_000_000),
    ("h", 3_600_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("ns", 1),
];

/// Units of a size in bytes, largest first.
const BYTE_UNITS: [(&str, usize); 4] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];

/// The spellings of months and years in `humantime`. They are rejected because they have no fixed length: a year has 365.25 days
/// there and 365 in PromQL. `1M` is also too easy to confuse with `1m`.
const CALENDAR_UNITS: [&str; 8] = ["M", "month", "months", "y", "yr", "yrs", "year", "years"];

/// The longest duration that [`format_duration`] can print: about 584 years.
const DURATION_MAX: Duration = Duration::from_nanos(u64::MAX);

/// Parses a duration: one or more numbers with units, which are added (`250ms`, `1h30m`, `1.5h`, `2w`, `10 minutes`).
///
/// Units are case-sensitive and range from nanoseconds to weeks. A bare `0` needs no unit. Returns `None` for any other text, and for
/// more than `u64::MAX` nanoseconds.
pub fn parse_duration(text: &str) -> Option<Duration> {
    match text {
        "" => return None,
        "0" => return Some(Duration::ZERO),
        _ => {}
    }
    // The terms are added here, because `humantime` panics on some sums that overflow.
    let is_same_term = |byte: &u8, next: &u8| !byte.is_ascii_alphabetic() || next.is_ascii_alphabetic();
    let mut total = Duration::ZERO;
    for term in text.as_bytes().chunk_by(is_same_term) {
        let term = str::from_utf8(term).expect("a term ends after an ASCII letter or with the text");
        total = total.checked_add(parse_duration_term(term)?)?;
    }
    (total <= DURATION_MAX).then_some(total)
}

/// Parses one number with its unit.
fn parse_duration_term(term: &str) -> Option<Duration> {
    let (number, unit) = term.split_at(term.find(char::is_alphabetic)?);
    // `humantime` would read `1 30m` as 130 minutes.
    let has_inner_space = number.trim().contains(char::is_whitespace);
    if has_inner_space || CALENDAR_UNITS.contains(&unit) {
        return None;
    }
    humantime::parse_duration(term).ok()
}

/// Formats a duration for [`parse_duration`], in the largest unit that divides it.
pub fn format_duration(duration: Duration) -> String {
    let total_ns = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
    let (unit, unit_ns) = DURATION_UNITS
        .iter()
        .find(|(_, unit_ns)| total_ns >= *unit_ns && total_ns.is_multiple_of(*unit_ns))
        .unwrap_or(&("s", 1_000_000_000));
    format!("{}{unit}", total_ns / unit_ns)
}

/// Parses a size: a number of bytes, or a number with a unit (`4096`, `16MiB`, `10 MB`, `1.5GiB`).
///
/// Units are case-insensitive. `Ki` and `KiB` are 1024 bytes, `K` and `KB` are 1000 bytes, and so on up to `EiB` and `EB`. A fraction of
/// a byte is rounded down. Returns `None` for any other text, and on overflow.
pub fn parse_bytes(text: &str) -> Option<usize> {
    let text = text.trim_end();
    // A fraction without a unit is a forgotten unit. `bytesize` would read it as a few bytes.
    if text.contains('.') && !text.ends_with(|letter: char| letter.is_ascii_alphabetic()) {
        return None;
    }
    let ByteSize(bytes) = text.parse().ok()?;
    // `bytesize` saturates on overflow, so the maximum is valid only if it was written out in bytes.
    if bytes == u64::MAX && text.trim_end_matches(['B', 'b']).trim_end().parse() != Ok(u64::MAX) {
        return None;
    }
    usize::try_from(bytes).ok()
}

/// Formats a size for [`parse_bytes`], in the largest unit that divides it.
pub fn format_bytes(bytes: usize) -> String {
    let (unit, unit_bytes) = BYTE_UNITS
        .iter()
        .find(|(_, unit_bytes)| bytes >= *unit_bytes && bytes.is_multiple_of(*unit_bytes))
        .unwrap_or(&("B", 1));
    format!("{}{unit}", bytes / unit_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn durations_add_their_parts() {
        assert_eq!(parse_duration("1h30m"), Some(Duration::from_secs(5400)));
        assert_eq!(parse_duration("250ms"), Some(Duration::from_millis(250)));
        assert_eq!(parse_duration("0"), Some(Duration::ZERO));
    }

    #[test]
    fn durations_may_have_weeks_fractions_spaces_and_long_units() {
        let cases = [
            ("2w", 1_209_600),
            ("1w1d", 691_200),
            ("1.5h", 5400),
            ("1h 30m", 5400),
            ("10 minutes", 600),
            ("2days", 172_800),
        ];
        for (text, seconds) in cases {
            assert_eq!(parse_duration(text), Some(Duration::from_secs(seconds)), "{text}");
        }
        assert_eq!(parse_duration("5µs"), Some(Duration::from_micros(5)));
    }

    #[test]
    fn malformed_durations_are_rejected() {
        for text in ["", " ", "10", "m", "-1s", "10x", "off", "1H", "1h0", "1h30", "1 30m", "1.h", "0.5ns"] {
            assert_eq!(parse_duration(text), None, "{text}");
        }
    }

    #[test]
    fn months_and_years_are_rejected() {
        for unit in CALENDAR_UNITS {
            assert!(humantime::parse_duration(&format!("1{unit}")).is_ok(), "{unit}");
            assert_eq!(parse_duration(&format!("1{unit}")), None, "{unit}");
            assert_eq!(parse_duration(&format!("1d 1 {unit}")), None, "{unit}");
        }
    }

    #[test]
    fn durations_that_overflow_are_rejected() {
        assert_eq!(parse_duration("18446744073709551615ns"), Some(DURATION_MAX));
        for text in ["18446744073709551615ns1ns", "99999999999999d", "18446744073709551615s1000ms"] {
            assert_eq!(parse_duration(text), None, "{text}");
        }
    }

    #[test]
    fn sizes_have_binary_or_decimal_units() {
        let binary =
            [("4096", 4096), ("4096 ", 4096), ("7b", 7), ("16MiB", 16 << 20), ("16 mib", 16 << 20), ("1Ki", 1024)];
        let decimal = [("1K", 1000), ("1kB", 1000), ("10MB", 10_000_000), ("10m", 10_000_000)];
        for (text, bytes) in binary.into_iter().chain(decimal) {
            assert_eq!(parse_bytes(text), Some(bytes), "{text}");
        }
        assert_eq!(parse_bytes("1.5GiB"), Some(3 << 29));
    }

    #[test]
    fn malformed_sizes_are_rejected() {
        for text in ["", "MiB", "-1", "1.5", "1e3", "10 bytes", "1MiB1KiB"] {
            assert_eq!(parse_bytes(text), None, "{text}");
        }
    }

    #[test]
    fn large_sizes_are_exact_or_rejected() {
        assert_eq!(parse_bytes("9007199254740993B"), usize::try_from((1u64 << 53) + 1).ok());
        assert_eq!(parse_bytes(&format_bytes(usize::MAX)), Some(usize::MAX));
        for text in
            ["99999999999999999999", "18446744073709551616B", "18446744073709551615KB", "17179869184GiB", "16.5EiB"]
        {
            assert_eq!(parse_bytes(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn whole_numbers_of_any_two_units_add_up_exactly(
            terms in prop::collection::vec((0..100_000u64, 0..DURATION_UNITS.len()), 2),
        ) {
            let text: String = terms.iter().map(|(number, unit)| format!("{number}{}", DURATION_UNITS[*unit].0)).collect();
            let total_ns = terms.iter().map(|(number, unit)| number * DURATION_UNITS[*unit].1).sum();
            prop_assert_eq!(parse_duration(&text), Some(Duration::from_nanos(total_ns)));
        }

        #[test]
        fn durations_survive_writing_and_reading(ns in any::<u64>()) {
            let duration = Duration::from_nanos(ns);
            prop_assert_eq!(parse_duration(&format_duration(duration)), Some(duration));
        }

        #[test]
        fn bytes_survive_writing_and_reading(bytes in any::<usize>()) {
            prop_assert_eq!(parse_bytes(&format_bytes(bytes)), Some(bytes));
        }
    }
}
