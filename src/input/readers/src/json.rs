//! Validates and skips JSON, eight bytes at a time.
//!
//! The functions take a text and a position, and return the position after what they read, or `None` if that is not valid JSON. The
//! caller checks that the text is UTF-8.
//!
//! Source of the tests on words: S. E. Anderson, "Bit Twiddling Hacks", "Determine if a word has a byte less than n".

use std::borrow::Cow;

/// How deep fields are looked for.
pub const DEPTH_MAX: usize = 6;

const ONES: u64 = u64::from_le_bytes([0x01; 8]);
const HIGHS: u64 = u64::from_le_bytes([0x80; 8]);

/// The name of a field, with the colon after it.
pub struct Name {
    /// The position after the closing quote.
    pub end: usize,
    pub has_escapes: bool,
    /// The position of the field's value.
    pub value: usize,
}

/// Skips whitespace.
#[inline(always)]
pub fn spaces(text: &[u8], mut at: usize) -> usize {
    while text.get(at).is_some_and(|byte| *byte <= b' ' && matches!(byte, b' ' | b'\t' | b'\r' | b'\n')) {
        at += 1;
    }
    at
}

/// Reads the name of a field, from its opening quote.
#[inline(always)]
pub fn name(text: &[u8], at: usize) -> Option<Name> {
    if text.get(at) != Some(&b'"') {
        return None;
    }
    let (end, has_escapes) = string(text, at + 1)?;
    let colon = if text.get(end) == Some(&b':') { end } else { spaces(text, end) };
    (text.get(colon) == Some(&b':')).then(|| Name { end, has_escapes, value: spaces(text, colon + 1) })
}

/// Skips a value of any type and depth.
#[inline(always)]
pub fn value(text: &[u8], at: usize) -> Option<usize> {
    match text.get(at)? {
        b'"' => string(text, at + 1).map(|(end, _)| end),
        b'{' | b'[' => container(text, at),
        _ => number_or_word(text, at),
    }
}

/// Returns the text of a string, or a number as it is written. Returns an empty text for any other value.
#[inline]
pub fn scalar(value: &str) -> Cow<'_, str> {
    match value.as_bytes() {
        [b'"', ..] if has_escapes(value.as_bytes()) => Cow::Owned(serde_json::from_str(value).unwrap_or_default()),
        [b'"', .., b'"'] => Cow::Borrowed(&value[1..value.len() - 1]),
        [b'-' | b'0'..=b'9', ..] => Cow::Borrowed(value),
        _ => Cow::Borrowed(""),
    }
}

/// Returns whether a text has a backslash. For short texts this is quicker than a call of `memchr`.
#[inline]
pub fn has_escapes(text: &[u8]) -> bool {
    (0..text.len()).step_by(8).any(|at| {
        let zeros = word(text, at) ^ (ONES * 0x5c);
        zeros.wrapping_sub(ONES) & !zeros & HIGHS != 0
    })
}

/// Skips a string, from after its opening quote. Also returns whether it has escapes.
#[inline(always)]
fn string(text: &[u8], mut at: usize) -> Option<(usize, bool)> {
    let mut has_escapes = false;
    loop {
        let word = word(text, at);
        // Flipping bit 1 turns the quote into 0x20, and keeps control characters below 0x20. Only the lowest mark is reliable.
        let below_quote = (word ^ (ONES * 0x02)).wrapping_sub(ONES * 0x21);
        let backslashes = (word ^ (ONES * 0x5c)).wrapping_sub(ONES);
        let marks = (below_quote | backslashes) & !word & HIGHS;
        if marks == 0 {
            at += 8;
            continue;
        }
        at += (marks.trailing_zeros() / 8) as usize;
        if text.get(at) == Some(&b'"') {
            return Some((at + 1, has_escapes));
        }
        at = escape(text, at)?;
        has_escapes = true;
    }
}

/// Skips an escape in a string, from its backslash.
#[inline]
pub fn escape(text: &[u8], at: usize) -> Option<usize> {
    match text.get(at..)? {
        [b'\\', b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', ..] => Some(at + 2),
        [b'\\', b'u', code @ ..] if code.get(..4)?.iter().all(u8::is_ascii_hexdigit) => Some(at + 6),
        _ => None,
    }
}

#[inline(always)]
fn number_or_word(text: &[u8], at: usize) -> Option<usize> {
    let start = match text.get(at..)? {
        [b'0'..=b'9', ..] => at,
        [b'-', ..] => at + 1,
        [b't', b'r', b'u', b'e', ..] | [b'n', b'u', b'l', b'l', ..] => return Some(at + 4),
        [b'f', b'a', b'l', b's', b'e', ..] => return Some(at + 5),
        _ => return None,
    };
    let mut end = digits(text, start)?;
    if text[start] == b'0' && end > start + 1 {
        return None;
    }
    if text.get(end) == Some(&b'.') {
        end = digits(text, end + 1)?;
    }
    if matches!(text.get(end), Some(b'e' | b'E')) {
        end = digits(text, end + 1 + usize::from(matches!(text.get(end + 1), Some(b'+' | b'-'))))?;
    }
    Some(end)
}

/// Skips one or more digits.
#[inline(always)]
fn digits(text: &[u8], start: usize) -> Option<usize> {
    let mut at = start;
    loop {
        let values = word(text, at) ^ (ONES * 0x30);
        let others = (((values & !HIGHS) + ONES * 0x76) | values) & HIGHS;
        at += (others.trailing_zeros() / 8) as usize;
        if others != 0 {
            return (at > start).then_some(at);
        }
    }
}

/// Skips an object or an array, without recursion.
fn container(text: &[u8], mut at: usize) -> Option<usize> {
    let mut open = OpenBrackets::default();
    loop {
        match *text.get(at)? {
            bracket @ (b'{' | b'[') => {
                open.push(bracket);
                at = spaces(text, at + 1);
                if *text.get(at)? != open.closing() {
                    at = open.next_value(text, at)?;
                    continue;
                }
            }
            b'"' => at = spaces(text, string(text, at + 1)?.0),
            _ => at = spaces(text, number_or_word(text, at)?),
        }
        while *text.get(at)? == open.closing() {
            open.pop();
            if open.depth == 0 {
                return Some(at + 1);
            }
            at = spaces(text, at + 1);
        }
        if text[at] != b',' {
            return None;
        }
        at = open.next_value(text, spaces(text, at + 1))?;
    }
}

/// A stack with one bit per bracket, set for an object. It allocates only beyond 64 levels.
#[derive(Default)]
struct OpenBrackets {
    depth: usize,
    inner: u64,
    outer: Vec<u64>,
}

impl OpenBrackets {
    fn push(&mut self, bracket: u8) {
        if self.depth > 0 && self.depth.is_multiple_of(64) {
            self.outer.push(self.inner);
        }
        self.inner = (self.inner << 1) | u64::from(bracket == b'{');
        self.depth += 1;
    }

    fn pop(&mut self) {
        self.depth -= 1;
        self.inner = if self.depth.is_multiple_of(64) { self.outer.pop().unwrap_or(0) } else { self.inner >> 1 };
    }

    fn closing(&self) -> u8 {
        if self.inner & 1 == 1 { b'}' } else { b']' }
    }

    /// The position of the value of the field or element at `at`.
    #[inline(always)]
    fn next_value(&self, text: &[u8], at: usize) -> Option<usize> {
        if self.inner & 1 == 1 { name(text, at).map(|name| name.value) } else { Some(at) }
    }
}

/// The eight bytes from `at` on. Beyond the end of the text they are 0, which ends strings and numbers.
#[inline(always)]
fn word(text: &[u8], at: usize) -> u64 {
    let rest = text.get(at..).unwrap_or_default();
    match (rest.first_chunk::<8>(), text.last_chunk::<8>()) {
        (Some(eight), _) => u64::from_le_bytes(*eight),
        (None, Some(last)) => u64::from_le_bytes(*last).checked_shr(8 * (8 - rest.len() as u32)).unwrap_or(0),
        (None, None) => rest.iter().rev().fold(0, |word, byte| (word << 8) | u64::from(*byte)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde::de::IgnoredAny;

    fn assert_agrees_with_serde(text: &str) {
        let bytes = text.as_bytes();
        let is_valid = value(bytes, spaces(bytes, 0)).is_some_and(|end| spaces(bytes, end) == bytes.len());
        assert_eq!(is_valid, serde_json::from_str::<IgnoredAny>(text).is_ok(), "{text:?}");
    }

    #[test]
    fn every_character_is_judged_at_every_place_in_a_word() {
        for letter in (0..=0x17f).filter_map(char::from_u32) {
            for before in (0..18).map(|count| "1".repeat(count)) {
                assert_agrees_with_serde(&format!("\"{before}{letter}#!]\""));
                assert_agrees_with_serde(&format!("\"{before}\\{letter}\""));
                assert_agrees_with_serde(&format!("[{before}{letter}2]"));
            }
        }
    }

    #[test]
    fn brackets_must_match_at_any_depth() {
        for depth in [1, 21, 22, 43, 64, 3000] {
            let (open, close) = ("[[{\"a\":".repeat(depth), "}],[]]".repeat(depth));
            assert_agrees_with_serde(&format!("{open}1{close}"));
            assert_agrees_with_serde(&format!("[{open}1{close}}}"));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 3000, ..ProptestConfig::default() })]

        #[test]
        fn any_tokens_are_valid_if_serde_says_so(tokens in prop::collection::vec(prop::sample::select(vec![
            "{", "}", "[", "]", "[", "]", ",", ":", " ", "\"a\":", "\"\\u00e9\"", "\"\\u12\"", "0", "12", "-", ".", "e", "+", "null", "tru",
        ]), 0..7)) {
            let text = tokens.concat();
            for text in [format!("[{text}]"), format!("{{\"a\":{text}}}"), text] {
                assert_agrees_with_serde(&text);
            }
        }
    }
}
