//! The fastest parser: for lines that have the same form as the line before them.
//!
//! A service writes all its lines with the same code: in the same order of fields, with the same spaces and the same additional fields. So
//! the bytes around the values of a line (`fast.rs` has read it) are learned as a template. A line with the same bytes is read by
//! jumping from value to value. All other lines are left to the other parsers.
//!
//! Why that is safe: the line that was learned is valid, and it stays valid if its values are replaced by others of the same kinds:
//! strings without quotes and backslashes, and digits with at most one point. An optional field may have any plain value, and the
//! labels any valid JSON.
//!
//! Lines with optional fields have a template of their own, so that lines with only three fields do not pay for them.

use super::fast::{self, ABSENT, Span, Spans};
use super::{decimal, timestamp};
use crate::optional::{Optional, OptionalField};
use hourmark_model::domain::APP_ID_BYTES_MAX;

/// The form of a line without optional fields.
#[derive(Debug, Clone)]
pub(super) struct Template {
    /// The kinds of the values, in the order of their fields.
    kinds: [Kind; 3],
    /// The bytes before each value, including the opening quote of a string.
    before: [Literal; 3],
    /// The bytes after the last value, including the LF.
    end: Literal,
}

/// The form of a line with optional fields.
#[derive(Debug, Clone)]
pub(super) struct DetailedTemplate {
    /// Each value with the bytes before it, in the order of the line. Only the first `count` are used.
    values: [(Literal, Value); VALUES_MAX],
    count: usize,
    /// The bytes after the last value, including the LF.
    end: Literal,
}

const VALUES_MAX: usize = 3 + OptionalField::ALL.len();

#[derive(Debug, Clone, Copy)]
enum Value {
    Required(Kind),
    Optional(OptionalField),
    Labels,
}

/// The kind of a required value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    AppId,
    TimeText,
    TimeNumber,
    ResponseTime,
}

/// The values of a line. `app_id` has no quotes and backslashes, but is not checked any further: it may not even be UTF-8.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct UncheckedFields<'a> {
    pub(super) app_id: &'a [u8],
    pub(super) time_ms: u64,
    pub(super) nanoseconds: u64,
}

impl Template {
    /// Learns the form of a line that `fast.rs` has read. The line begins at `text` and ends with the LF before `next`. `None` if more
    /// than [`Literal::BYTES_MAX`] bytes are between two values, or if the line has optional fields, which must not be taken for
    /// constant text.
    pub(super) fn learn(text: &[u8], spans: &Spans, next: &[u8]) -> Option<Template> {
        if spans.optional.iter().any(|span| *span != ABSENT) {
            return None;
        }
        let mut values = required_values(text, spans);
        values.sort_unstable_by_key(|(span, _)| *span);
        let mut behind = 0;
        let mut before = [Literal::default(); 3];
        for (literal, ((from, to), _)) in before.iter_mut().zip(values) {
            *literal = Literal::new(&text[behind..from])?;
            behind = to;
        }
        let end = Literal::new(&text[behind..text.len() - next.len()])?;
        Some(Template { kinds: values.map(|(_, kind)| kind), before, end })
    }

    /// Reads the line at the start of `text`, if it has this form. Returns its values and the following lines.
    #[inline]
    pub(super) fn read<'a>(&self, text: &'a [u8], day: &mut timestamp::Day) -> Option<(UncheckedFields<'a>, &'a [u8])> {
        let mut fields = UncheckedFields::default();
        let mut rest = text;
        for (kind, before) in self.kinds.iter().zip(&self.before) {
            rest = kind.read(before.strip(rest)?, &mut fields, day)?;
        }
        Some((fields, self.end.strip(rest)?))
    }
}

impl DetailedTemplate {
    /// Like [`Template::learn`]. `None` if the line has no optional fields.
    pub(super) fn learn(text: &[u8], spans: &Spans, next: &[u8]) -> Option<DetailedTemplate> {
        if spans.optional.iter().all(|span| *span == ABSENT) {
            return None;
        }
        let required = required_values(text, spans);
        let mut found: [(Span, Value); VALUES_MAX] = std::array::from_fn(|place| match place.checked_sub(3) {
            None => (required[place].0, Value::Required(required[place].1)),
            Some(field) if field == OptionalField::Labels as usize => (spans.optional[field], Value::Labels),
            Some(field) => (spans.optional[field], Value::Optional(OptionalField::ALL[field])),
        });
        found.sort_unstable_by_key(|(span, _)| *span);
        let mut values = [(Literal::default(), Value::Required(Kind::AppId)); VALUES_MAX];
        let mut count = 0;
        let mut behind = 0;
        for ((from, to), value) in found.into_iter().filter(|(span, _)| *span != ABSENT) {
            values[count] = (Literal::new(&text[behind..from])?, value);
            count += 1;
            behind = to;
        }
        Some(DetailedTemplate { values, count, end: Literal::new(&text[behind..text.len() - next.len()])? })
    }

    /// Like [`Template::read`]. Sets the fields of `optional`, which must be empty.
    #[inline]
    pub(super) fn read<'a>(
        &self,
        text: &'a [u8],
        day: &mut timestamp::Day,
        optional: &mut Optional<'a>,
    ) -> Option<(UncheckedFields<'a>, &'a [u8])> {
        let mut fields = UncheckedFields::default();
        let mut rest = text;
        for (before, value) in &self.values[..self.count] {
            rest = before.strip(rest)?;
            rest = match value {
                Value::Required(kind) => kind.read(rest, &mut fields, day)?,
                Value::Optional(field) => fast::optional_value(*field, rest, optional)?,
                Value::Labels => fast::labels(rest, optional)?,
            };
        }
        Some((fields, self.end.strip(rest)?))
    }
}

/// The positions of the required values without their quotes, and their kinds.
fn required_values(text: &[u8], spans: &Spans) -> [(Span, Kind); 3] {
    let unquoted = |(from, to): Span| (from + 1, to - 1);
    let is_text = text[spans.time.0] == b'"';
    let time = if is_text { (unquoted(spans.time), Kind::TimeText) } else { (spans.time, Kind::TimeNumber) };
    [(unquoted(spans.app_id), Kind::AppId), time, (spans.response_time, Kind::ResponseTime)]
}

impl Kind {
    /// Reads the value at the start of `text` into `fields`, and returns the text after it.
    #[inline(always)]
    fn read<'a>(self, text: &'a [u8], fields: &mut UncheckedFields<'a>, day: &mut timestamp::Day) -> Option<&'a [u8]> {
        let rest;
        match self {
            Kind::AppId => (fields.app_id, rest) = text.split_at_checked(quoted_length(text)?)?,
            Kind::TimeText => (fields.time_ms, rest) = day.rfc3339(text)?,
            Kind::TimeNumber => (fields.time_ms, rest) = timestamp::fast_epoch_ms(text)?,
            Kind::ResponseTime => (fields.nanoseconds, rest) = decimal::fast_short(text)?,
        }
        Some(rest)
    }
}

/// Up to 32 bytes, compared as four words.
#[derive(Debug, Clone, Copy, Default)]
struct Literal {
    words: [u64; 4],
    masks: [u64; 4],
    length: usize,
}

impl Literal {
    const BYTES_MAX: usize = 32;

    fn new(bytes: &[u8]) -> Option<Literal> {
        if bytes.len() > Literal::BYTES_MAX {
            return None;
        }
        let mut padded = [0; Literal::BYTES_MAX];
        padded[..bytes.len()].copy_from_slice(bytes);
        let mut mask = [0; Literal::BYTES_MAX];
        mask[..bytes.len()].fill(0xff);
        Some(Literal { words: words(&padded), masks: words(&mask), length: bytes.len() })
    }

    /// The text after the literal, if `text` begins with it. `None` if fewer than [`Literal::BYTES_MAX`] bytes of the body are left.
    #[inline]
    fn strip<'a>(&self, text: &'a [u8]) -> Option<&'a [u8]> {
        let found = words(text.first_chunk()?);
        let differing = |i: usize| (found[i] ^ self.words[i]) & self.masks[i];
        if differing(0) | differing(1) | differing(2) | differing(3) == 0 { text.get(self.length..) } else { None }
    }
}

#[inline]
fn words(bytes: &[u8; 32]) -> [u64; 4] {
    let (eights, _) = bytes.as_chunks::<8>();
    let word = |i: usize| u64::from_le_bytes(eights[i]);
    [word(0), word(1), word(2), word(3)]
}

/// The number of bytes before the next quote; `None` if a backslash comes first, or if they are too many for an app id.
#[inline]
fn quoted_length(text: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([0x01; 8]);
    const HIGHS: u64 = u64::from_le_bytes([0x80; 8]);
    let equal = |word: u64, byte: u8| {
        let zero = word ^ (ONES * u64::from(byte));
        zero.wrapping_sub(ONES) & !zero & HIGHS
    };
    let mut at = 0;
    while at <= APP_ID_BYTES_MAX {
        let word = u64::from_le_bytes(*text.get(at..)?.first_chunk::<8>()?);
        let (quotes, backslashes) = (equal(word, b'"'), equal(word, b'\\'));
        if quotes | backslashes != 0 {
            // The lowest mark is always a true one.
            let is_quote = quotes.trailing_zeros() < backslashes.trailing_zeros();
            return is_quote.then(|| at + (quotes.trailing_zeros() / 8) as usize);
        }
        at += 8;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn learn(line: &str) -> Option<Template> {
        let text = line.as_bytes();
        let (fields, rest) = fast::event(text, &mut timestamp::Minute::default(), None).unwrap();
        Template::learn(text, &fields.spans, rest.strip_prefix(b"\n").unwrap())
    }

    fn read<'a>(template: &Template, text: &'a str) -> Option<(&'a str, u64, u64, usize)> {
        let (fields, rest) = template.read(text.as_bytes(), &mut timestamp::Day::default())?;
        Some((std::str::from_utf8(fields.app_id).unwrap(), fields.time_ms, fields.nanoseconds, rest.len()))
    }

    /// Text after the line: the template is not used near the end of a body.
    const ROOM: &str = "                                        ";

    #[test]
    fn lines_of_the_same_form_are_read_in_any_order_of_fields() {
        for (line, other) in [
            (
                "{\"app_id\":\"a\",\"timestamp\":\"2024-02-29T12:00:00.123Z\",\"response_time_ms\":12.75}\n",
                "{\"app_id\":\"checkout-service\",\"timestamp\":\"2024-02-29T12:00:00Z\",\"response_time_ms\":7}\n",
            ),
            (
                "{ \"response_time_ms\": 1.5, \"region\": \"eu\", \"timestamp\": 1709208000123, \"app_id\": \"\u{fc}\" }\r\n",
                "{ \"response_time_ms\": 7, \"region\": \"eu\", \"timestamp\": 1709208000000, \"app_id\": \"checkout-service\" }\r\n",
            ),
        ] {
            let template = learn(line).unwrap();
            let text = format!("{other}{ROOM}");
            assert_eq!(read(&template, &text), Some(("checkout-service", 1_709_208_000_000, 7_000_000, ROOM.len())));
        }
    }

    #[test]
    fn what_does_not_fit_gets_no_verdict() {
        let line = "{\"app_id\":\"a\",\"timestamp\":\"2024-02-29T12:00:00.123Z\",\"response_time_ms\":12.75}\n";
        let template = learn(line).unwrap();
        assert!(read(&template, &format!("{line}{ROOM}")).is_some());
        for (from, to) in [
            ("app_id", "app-id"),
            (":\"a\"", ":\"a\\n\""),
            (":\"a\"", ":\"\\\""),
            ("29T", "30T"),
            ("12.75", "-12.75"),
            ("12.75", "12."),
            ("12.75", "012"),
            ("12.75", "1e2"),
            ("12.75", "\"12.75\""),
            ("}", ",\"x\":1}"),
            ("\n", " \n"),
        ] {
            let other = line.replacen(from, to, 1);
            assert_ne!(other, line);
            assert_eq!(read(&template, &format!("{other}{ROOM}")), None, "{other}");
        }
        assert_eq!(read(&template, line), None, "near the end");
        assert!(learn(&line.replace("{", &format!("{{\"x\":\"{}\",", "y".repeat(40)))).is_none(), "too long to learn");
    }

    proptest! {
        #[test]
        fn the_next_quote_is_found_unless_a_backslash_comes_first(
            text in prop::collection::vec(prop_oneof![Just(b'"'), Just(b'\\'), Just(b'!'), Just(b'#'), Just(0xa2), any::<u8>()], 0..40),
        ) {
            let padded = [&text[..], b"\"       "].concat();
            let special = padded.iter().position(|byte| matches!(byte, b'"' | b'\\')).unwrap();
            prop_assert_eq!(quoted_length(&padded), (padded[special] == b'"').then_some(special));
        }
    }
}
