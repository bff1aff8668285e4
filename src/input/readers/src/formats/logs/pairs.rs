//! Splits a line of logfmt (`key=value key="a value"`) or LTSV (`label:value`, separated by tabs).

use super::fields::Fields;
use super::words::{list_end, next_word, time_end};
use memchr::{memchr, memchr_iter};
use std::ops::Range;

/// The key under which a timestamp at the start of a logfmt line is reported, as in Heroku's logs.
pub const LINE_TIME: &str = "line_time";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Syntax {
    Logfmt,
    Ltsv,
}

/// How a line of a log holds its fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    Json,
    Logfmt,
    Ltsv,
    /// The fields have no names. They are identified by their positions, if at all.
    Words,
}

impl Family {
    /// Returns a text that every line with this field contains.
    pub fn key(self, field: &str) -> String {
        match self {
            Family::Json => format!("{}\"", field.rsplit('.').next().unwrap_or(field)),
            Family::Ltsv => format!("{field}:"),
            Family::Logfmt | Family::Words => format!("{field}="),
        }
    }
}

/// Finds the values of some keys.
#[derive(Debug, Clone)]
pub struct Pairs {
    pub syntax: Syntax,
    /// The keys to find. The index of a key is the number of its field.
    pub keys: Vec<Vec<u8>>,
}

impl Pairs {
    /// Sets the fields of a line, and returns false if the line has no pair. If a key is repeated, its last value wins.
    #[inline]
    pub fn split(&self, fields: &mut Fields<'_>) -> bool {
        let line = fields.line;
        let mut has_pair = false;
        self.syntax.for_each(line, |key, value| {
            has_pair |= !key.is_empty();
            if let Some(number) = self
                .keys
                .iter()
                .position(|known| known.len() == key.len() && known.first() == key.first() && known[..] == *key)
            {
                fields.set(number, value.start, value.end);
            }
        });
        has_pair
    }
}

impl Syntax {
    pub fn family(self) -> Family {
        if self == Syntax::Ltsv { Family::Ltsv } else { Family::Logfmt }
    }

    /// Calls `each` with every key and the position of its value. Text that is not a pair has an empty key.
    #[inline]
    pub fn for_each<'a>(self, line: &'a [u8], mut each: impl FnMut(&'a [u8], Range<usize>)) {
        if self == Syntax::Ltsv {
            let mut start = 0;
            for end in memchr_iter(b'\t', line).chain([line.len()]) {
                let key = key_of(&line[start..end], b':');
                each(key, start + key.len() + usize::from(!key.is_empty())..end);
                start = end + 1;
            }
            return;
        }
        let mut end = leading_time(line);
        if end > 0 {
            each(LINE_TIME.as_bytes(), 0..end);
        }
        while let Some(word) = next_word(line, end) {
            let key = key_of(&line[word..], b'=');
            let start = word + key.len() + usize::from(!key.is_empty());
            end = time_end(line, start).unwrap_or_else(|| list_end(line, word));
            each(key, start..end);
        }
    }
}

/// Whether a key can have a byte. A third of a line consists of keys, and a lookup takes fewer instructions than the comparisons.
static IS_OF_KEY: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0u8;
    while byte.is_ascii() {
        table[byte as usize] = byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-' | b'@');
        byte += 1;
    }
    table
};

/// The key at the start of a text; empty if there is none.
#[inline]
fn key_of(text: &[u8], separator: u8) -> &[u8] {
    let length = text.iter().position(|byte| !IS_OF_KEY[usize::from(*byte)]).unwrap_or(text.len());
    let is_key = text.get(length) == Some(&separator) && !text[0].is_ascii_digit();
    &text[..if is_key { length } else { 0 }]
}

/// The length of the date and time of day at the start of a line, or 0.
fn leading_time(line: &[u8]) -> usize {
    let blank = |from: usize| memchr(b' ', &line[from..]).map_or(line.len(), |length| from + length);
    match line {
        [b'0'..=b'9', _, _, _, b'-' | b'/', _, _, b'-' | b'/', _, _, b'T' | b' ', _, _, b':', ..] => {
            let end = blank(11);
            if matches!(line[end..], [b' ', b'+' | b'-', b'0'..=b'9', ..]) { blank(end + 1) } else { end }
        }
        _ => 0,
    }
}
