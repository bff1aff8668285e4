//! The fast parser for common lines: one pass, and no allocation unless an optional field has escapes. It returns `None` for all other
//! lines, valid or not.
//!
//! Common lines have each known field at most once, in any order, and plain values in the required ones: strings without escapes and
//! control characters, numbers without signs and exponents. Other fields may have any value. Source of the eight-bytes-at-a-time tests:
//! S. E. Anderson, "Bit Twiddling Hacks", "Determine if a word has a zero byte" and "... a byte less than n".

use super::{decimal, timestamp};
use crate::json;
use crate::labels::LABELS_FIELD;
use crate::optional::{Optional, OptionalField};
use hourmark_model::domain::APP_ID_BYTES_MAX;
use std::borrow::Cow;

/// Longer labels are left to the exact parser, because a template does not check the length of a line.
const LABELS_BYTES_MAX: usize = 16 << 10;

/// The fields of a line, each of them valid.
pub(super) struct Fields<'a> {
    pub(super) app_id: &'a str,
    pub(super) time_ms: u64,
    pub(super) nanoseconds: u64,
    pub(super) optional: Optional<'a>,
    pub(super) spans: Spans,
}

/// The positions of the values in the line, quotes included.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Spans {
    pub(super) app_id: Span,
    pub(super) time: Span,
    pub(super) response_time: Span,
    /// By the number of the field; [`ABSENT`] if the line does not have it.
    pub(super) optional: [Span; OptionalField::ALL.len()],
}

/// Start and end; the end is exclusive.
pub(super) type Span = (usize, usize);

pub(super) const ABSENT: Span = (0, 0);

/// Reads the event at the start of `text`. Returns it with the text after it and its spaces; an LF is not skipped.
///
/// `None`: the exact parser has to decide.
#[inline]
pub(super) fn event<'a>(
    text: &'a [u8],
    minute: &mut timestamp::Minute,
    weight_field: Option<&str>,
) -> Option<(Fields<'a>, &'a [u8])> {
    let (mut app_id, mut time_ms, mut nanoseconds) = (None, None, None);
    let mut optional = Optional::default();
    let mut spans = Spans::default();
    let span = |from: &[u8], to: &[u8]| (text.len() - from.len(), text.len() - to.len());
    let mut rest = skip_spaces(text).strip_prefix(b"{")?;
    loop {
        rest = skip_spaces(rest);
        if let Some(after) = rest.strip_prefix(b"\"app_id\"") {
            let from = value(after)?;
            let (bytes, after) = string(from)?;
            (rest, spans.app_id) = (after, span(from, after));
            set(&mut app_id, std::str::from_utf8(bytes).ok()?)?;
        } else if let Some(after) = rest.strip_prefix(b"\"timestamp\"") {
            let from = value(after)?;
            let (time, after) = time(from, minute)?;
            (rest, spans.time) = (after, span(from, after));
            set(&mut time_ms, time)?;
        } else if let Some(after) = rest.strip_prefix(b"\"response_time_ms\"") {
            let from = value(after)?;
            let (value, after) = decimal::fast(from)?;
            (rest, spans.response_time) = (after, span(from, after));
            set(&mut nanoseconds, value)?;
        } else {
            let (name, after) = string(rest)?;
            let from = value(after)?;
            match OptionalField::named(name, weight_field) {
                Some(field) if spans.optional[field as usize] != ABSENT => return None,
                Some(OptionalField::Labels) if weight_field.is_some_and(|path| path.starts_with(LABELS_FIELD)) => {
                    return None;
                }
                Some(OptionalField::Labels) => {
                    rest = labels(from, &mut optional)?;
                    spans.optional[OptionalField::Labels as usize] = span(from, rest);
                }
                Some(field) => {
                    rest = match optional_value(field, from, &mut optional) {
                        Some(rest) => rest,
                        None => any_optional_value(field, from, &mut optional)?,
                    };
                    spans.optional[field as usize] = span(from, rest);
                }
                // The weight may be within it.
                None if weight_field.is_some() && from.starts_with(b"{") => return None,
                None => rest = unknown_field(name, from)?,
            }
        }
        rest = skip_spaces(rest);
        match rest {
            [b',', after @ ..] => rest = after,
            [b'}', after @ ..] => {
                let app_id: &str = app_id?;
                let is_app_id = (1..=APP_ID_BYTES_MAX).contains(&app_id.len());
                let fields = Fields { app_id, time_ms: time_ms?, nanoseconds: nanoseconds?, optional, spans };
                return is_app_id.then_some((fields, skip_spaces(after)));
            }
            _ => return None,
        }
    }
}

/// Sets a field; `None` if it was set before.
#[inline]
fn set<T>(field: &mut Option<T>, value: T) -> Option<()> {
    field.replace(value).is_none().then_some(())
}

#[inline]
fn skip_spaces(text: &[u8]) -> &[u8] {
    let mut rest = text;
    while let [b' ' | b'\t' | b'\r', after @ ..] = rest {
        rest = after;
    }
    rest
}

/// The text after a field's colon.
#[inline]
fn value(text: &[u8]) -> Option<&[u8]> {
    skip_spaces(text).strip_prefix(b":").map(skip_spaces)
}

#[inline]
fn time<'a>(text: &'a [u8], minute: &mut timestamp::Minute) -> Option<(u64, &'a [u8])> {
    if text.first() != Some(&b'"') {
        return timestamp::fast_epoch_ms(text);
    }
    let (bytes, rest) = string(text)?;
    Some((minute.rfc3339(bytes).ok()?, rest))
}

/// Reads the value of an optional field that is not set yet, if it is a plain string, number or word. Returns the text after it.
#[inline(always)]
pub(super) fn optional_value<'a>(
    field: OptionalField,
    text: &'a [u8],
    optional: &mut Optional<'a>,
) -> Option<&'a [u8]> {
    // Nearly every status has three digits, and needs none of the checks for other numbers.
    if let (OptionalField::Status, [b'1'..=b'9', b'0'..=b'9', b'0'..=b'9', b',' | b'}', ..]) = (field, text) {
        optional.set_number(OptionalField::Status, &text[..3]);
        return Some(&text[3..]);
    }
    match text.first()? {
        b'"' => {
            let (bytes, rest) = string(text)?;
            optional.set_text(field, Cow::Borrowed(std::str::from_utf8(bytes).ok()?));
            Some(rest)
        }
        b'0'..=b'9' => {
            let rest = decimal::skip(text)?;
            optional.set_number(field, &text[..text.len() - rest.len()]);
            Some(rest)
        }
        b't' => text.strip_prefix(b"true").inspect(|_| optional.set_boolean(field, true)),
        b'f' => text.strip_prefix(b"false").inspect(|_| optional.set_boolean(field, false)),
        _ => text.strip_prefix(b"null"),
    }
}

/// Like [`optional_value`] for a value of any kind.
#[cold]
fn any_optional_value<'a>(field: OptionalField, text: &'a [u8], optional: &mut Optional<'a>) -> Option<&'a [u8]> {
    let (value, rest) = text.split_at(json::value(text, 0)?);
    optional.set_json(field, std::str::from_utf8(value).ok()?);
    Some(rest)
}

/// Takes the JSON of the labels as it is, and returns the text after it.
#[inline(never)]
pub(super) fn labels<'a>(text: &'a [u8], optional: &mut Optional<'a>) -> Option<&'a [u8]> {
    let (value, rest) = text.split_at(json::value(text, 0)?);
    optional.labels.json = value;
    (value.len() <= LABELS_BYTES_MAX && is_text(value)).then_some(rest)
}

/// Skips the value of an unknown field.
fn unknown_field<'a>(name: &[u8], text: &'a [u8]) -> Option<&'a [u8]> {
    let (value, rest) = text.split_at(json::value(text, 0)?);
    (is_text(name) && is_text(value)).then_some(rest)
}

#[inline]
fn is_text(bytes: &[u8]) -> bool {
    bytes.is_ascii() || std::str::from_utf8(bytes).is_ok()
}

/// The bytes of a string without escapes, control characters and DEL, and what follows its closing quote.
#[inline]
fn string(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let text = text.strip_prefix(b"\"")?;
    let end = plain_length(text);
    match text.split_at(end) {
        (bytes, [b'"', rest @ ..]) => Some((bytes, rest)),
        _ => None,
    }
}

/// The number of bytes before the first quote, backslash, control character or DEL.
#[inline]
fn plain_length(text: &[u8]) -> usize {
    let mut at = 0;
    while let Some((eight, _)) = text[at..].split_first_chunk::<8>() {
        let special = special_bytes(u64::from_le_bytes(*eight));
        if special != 0 {
            return at + (special.trailing_zeros() / 8) as usize;
        }
        at += 8;
    }
    let rest = text[at..].iter();
    at + rest.take_while(|byte| !matches!(byte, b'"' | b'\\' | 0..=0x1f | 0x7f)).count()
}

/// Marks the special bytes of a word by their highest bits. Only the first mark is reliable.
#[inline]
fn special_bytes(word: u64) -> u64 {
    const ONES: u64 = u64::from_le_bytes([0x01; 8]);
    const HIGHS: u64 = u64::from_le_bytes([0x80; 8]);
    let below = |word: u64, n: u64| word.wrapping_sub(ONES * n) & !word;
    let equal = |byte: u64| below(word ^ (ONES * byte), 1);
    (equal(u64::from(b'"')) | equal(u64::from(b'\\')) | equal(0x7f) | below(word, 0x20)) & HIGHS
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn read(line: &str) -> Option<(String, u64, u64)> {
        let (fields, rest) = event(line.as_bytes(), &mut timestamp::Minute::default(), None)?;
        rest.is_empty().then(|| (fields.app_id.to_owned(), fields.time_ms, fields.nanoseconds))
    }

    #[test]
    fn common_lines_are_read() {
        let expected = Some(("a b/\u{fc}".to_owned(), 1_709_208_000_123, 12_750_000));
        for line in [
            "{\"app_id\":\"a b/\u{fc}\",\"timestamp\":\"2024-02-29T12:00:00.123Z\",\"response_time_ms\":12.75}",
            " { \"response_time_ms\" : 12.75 ,\t\"timestamp\":1709208000123, \"app_id\" : \"a b/\u{fc}\" } \r",
            "{\"x\":\"y\",\"timestamp\":\"2024-02-29T13:00:00.123+01:00\",\"n\":1.5,\"response_time_ms\":12.7500000000,\"app_id\":\"a b/\u{fc}\",\"t\":true}",
            r#"{"x":{"y":[-1e3,"\"}"]},"route":"\/a","app_id":"a b/ü","timestamp":1709208000123,"response_time_ms":12.75}"#,
        ] {
            assert_eq!(read(line), expected, "{line}");
        }
    }

    #[test]
    fn everything_else_is_left_to_the_exact_parser() {
        let (app, time, value) = ("\"app_id\":\"a\"", "\"timestamp\":1709208000123", "\"response_time_ms\":1");
        assert!(read(&format!("{{{app},{time},{value}}}")).is_some());
        for line in [
            String::new(),
            "{".into(),
            "{}".into(),
            format!("{{{app},{time}}}"),
            format!("{{{app},{time},{value}"),
            format!("{{{app},{time},{value},}}"),
            format!("{{{app},{time},{value}}}}}"),
            format!("{{{app},{time},{value},{value}}}"),
            format!("{{{app},{time},{value},\"x\":[1}}"),
            format!("{{{app},{time},{value},\"x\":[1,\n2]}}"),
            format!("{{{app},{time},{value},\"x\":truex}}"),
            format!("{{{app},{time},\"response_time_ms\":1e3}}"),
            format!("{{\"app_id\":\"\",{time},{value}}}"),
            format!("{{\"app_id\":\"{}\",{time},{value}}}", "x".repeat(257)),
            format!("{{\"app_id\":\"a\\u0062\",{time},{value}}}"),
            format!("{{\"app_id\":\"a\u{7f}\",{time},{value}}}"),
        ] {
            assert_eq!(read(&line), None, "{line}");
        }
    }

    proptest! {
        #[test]
        fn eight_bytes_at_a_time_finds_what_one_at_a_time_finds(
            text in prop::collection::vec(prop_oneof![Just(b'"'), Just(b'\\'), Just(0x1f), Just(0x20), Just(0x7f), Just(0x80), Just(b'a'), any::<u8>()], 0..40),
        ) {
            let expected = text.iter().position(|byte| matches!(byte, b'"' | b'\\' | 0..=0x1f | 0x7f));
            prop_assert_eq!(plain_length(&text), expected.unwrap_or(text.len()));
        }
    }
}
