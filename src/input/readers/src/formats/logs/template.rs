//! Splits a line at the literal text between the variables of a format string.

use super::fields::{Fields, closing_quote};
use crate::vector::find;

/// A compiled format string. It has at most [`FIELDS_MAX`](super::fields::FIELDS_MAX) slots.
#[derive(Debug, Clone, Default)]
pub struct Template {
    /// The text before the first variable.
    pub start: Vec<u8>,
    pub slots: Vec<Slot>,
}

/// A variable and the text after it.
#[derive(Debug, Clone, Default)]
pub struct Slot {
    /// The text after the variable. It is empty if the value extends to the end of the line.
    pub end: Vec<u8>,
    /// The number of blanks that the value always contains, such as the one before the zone of a timestamp.
    pub blanks: usize,
    /// Whether the value can be a list with `, ` or ` : ` between its items.
    pub is_list: bool,
    /// Whether `end` is the start of the next value, like the slash in `$host$request_uri`.
    pub shares_end: bool,
}

impl Template {
    /// Returns false if the line does not match. It never backtracks, so the time is linear in the length of the line.
    #[inline]
    pub fn split(&self, fields: &mut Fields<'_>) -> bool {
        let line = fields.line;
        if !line.starts_with(&self.start) {
            return false;
        }
        let mut start = self.start.len();
        for (number, slot) in self.slots.iter().enumerate() {
            let Some(end) = slot.value_end(line, start) else { return false };
            // Some programs pad their values to align them.
            let value = line[start..end].trim_ascii_start();
            fields.set(number, end - value.len(), end - value.len() + value.trim_ascii_end().len());
            start = if slot.shares_end { end } else { end + slot.end.len() };
        }
        true
    }
}

impl Slot {
    #[inline]
    fn value_end(&self, line: &[u8], mut at: usize) -> Option<usize> {
        let Some(&first) = self.end.first() else { return Some(line.len()) };
        let mut blanks = if first == b' ' { self.blanks } else { 0 };
        loop {
            at = if first == b'"' { closing_quote(line, at)? } else { find(line, at, [first])? };
            let (before, rest) = line.split_at(at);
            let may_continue = self.is_list && first == b' ';
            if blanks > 0 {
                blanks -= 1;
            } else if may_continue && rest.starts_with(b" : ") && !self.end.starts_with(b" :") {
                at += 2;
            } else if !(may_continue && before.ends_with(b",")) && self.is_end(rest) {
                return Some(at);
            }
            at += 1;
        }
    }

    /// Literals are a few bytes long, so a loop is faster than a call of `memcmp`.
    #[inline]
    fn is_end(&self, rest: &[u8]) -> bool {
        rest.len() >= self.end.len() && self.end.iter().zip(rest).all(|(expected, byte)| expected == byte)
    }
}
