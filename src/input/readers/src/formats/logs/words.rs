//! Splits a line of an access log into words. Text in quotes, brackets or braces is one word.
//!
//! Word 0 is the timestamp, because the text before it varies: syslog prefixes, lists of addresses, user names with blanks.

use super::fields::{FIELDS_MAX, Fields, closing_quote};
use crate::vector::find;

/// No timestamp is longer. The limit keeps the search linear in a line that is full of brackets.
const TIME_BYTES_MAX: usize = 64;

/// How the lines of one log are split.
#[derive(Debug, Clone, Copy)]
pub struct Words {
    /// Whether the timestamp is the first or second word and has no brackets, as in the logs of AWS load balancers.
    pub is_time_bare: bool,
    /// Whether `0.1, 0.2` and `0.1 : 0.2` are one word.
    pub joins_lists: bool,
}

impl Words {
    /// Returns false if the line has no timestamp.
    #[inline(always)]
    pub fn split(self, fields: &mut Fields<'_>) -> bool {
        let line = fields.line;
        let Some((start, mut end)) = self.time(line) else { return false };
        fields.set(0, start, end);
        for number in 1..FIELDS_MAX {
            let Some(start) = next_word(line, end) else { break };
            end = if self.joins_lists { list_end(line, start) } else { word_end(line, start) };
            fields.set(number, start, end);
        }
        true
    }

    /// Returns the start and the end of the timestamp.
    #[inline(always)]
    pub fn time(self, line: &[u8]) -> Option<(usize, usize)> {
        if self.is_time_bare { bare_time(line) } else { bracketed_time(line) }
    }
}

/// Splits a line of unknown layout, and returns whether a quoted request follows its timestamp, as in an access log.
pub fn split_entry(fields: &mut Fields<'_>) -> bool {
    Words { is_time_bare: false, joins_lists: true }.split(fields)
        && (1..4).any(|word| fields.raw(word).starts_with(b"\""))
}

/// The start of the first word from `at` on.
#[inline(always)]
pub fn next_word(line: &[u8], at: usize) -> Option<usize> {
    line[at..].iter().position(|byte| !is_blank(*byte)).map(|blanks| at + blanks)
}

/// The end of the word at `start`, or of the list that starts with this word.
#[inline(always)]
pub fn list_end(line: &[u8], start: usize) -> usize {
    let mut end = word_end(line, start);
    loop {
        end = match line[end - 1..] {
            [b',', b' ', b'0'..=b'9' | b'-', ..] => word_end(line, end + 1),
            [b'0'..=b'9' | b'-', b' ', b':', b' ', b'0'..=b'9' | b'-', ..] => word_end(line, end + 3),
            _ => return end,
        };
    }
}

/// The end of the timestamp in brackets that starts at `start`, if there is one.
#[inline(always)]
pub fn time_end(line: &[u8], start: usize) -> Option<usize> {
    let rest = &line[start..line.len().min(start + TIME_BYTES_MAX)];
    let [b'[', b'0'..=b'9', ..] = rest else { return None };
    let length = find(rest, 0, *b"]")? + 1;
    let is_word = line.get(start + length).is_none_or(|byte| is_blank(*byte));
    (is_word && is_date(&rest[1..length])).then_some(start + length)
}

#[inline(always)]
fn word_end(line: &[u8], start: usize) -> usize {
    let mut at = match line[start] {
        b'[' => find(line, start, *b"]"),
        b'{' => find(line, start, *b"}"),
        _ => Some(start),
    };
    while let Some(from) = at {
        at = match line.get(from) {
            Some(b' ' | b'\t') => return from,
            Some(b'"') => closing_quote(line, from + 1).map(|quote| quote + 1),
            _ => find(line, from, *b" \t\""),
        };
    }
    line.len()
}

#[inline(always)]
fn bracketed_time(line: &[u8]) -> Option<(usize, usize)> {
    let mut start = find(line, 0, *b"[")?;
    loop {
        if (start == 0 || is_blank(line[start - 1]))
            && let Some(end) = time_end(line, start)
        {
            return Some((start, end));
        }
        start = find(line, start + 1, *b"[")?;
    }
}

fn bare_time(line: &[u8]) -> Option<(usize, usize)> {
    let mut end = 0;
    for _ in 0..2 {
        let start = next_word(line, end)?;
        end = word_end(line, start);
        if matches!(line[start..end], [b'0'..=b'9', .., b'Z']) && is_date(&line[start..end]) {
            return Some((start, end));
        }
    }
    None
}

#[inline(always)]
fn is_date(text: &[u8]) -> bool {
    matches!(text, [_, _, b'/', _, _, _, b'/', _, _, _, _, b':', ..])
        || (text.iter().filter(|byte| matches!(byte, b'/' | b'-')).count() >= 2 && text.contains(&b':'))
}

#[inline(always)]
fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t')
}
