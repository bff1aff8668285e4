//! Puts an indented JSON object on the line of the text before it, as if the logger had written one line.
//!
//! ```text
//! 2026-12-22 20:15:03 [info]: request completed {
//!   "path": "/cart"
//! }
//! ```
//!
//! Blank lines follow the joined line, so that all lines keep their numbers. An object that is cut short is joined as far as it goes,
//! and is then rejected like any broken line.

use super::Stage;
use crate::ndjson::LINE_BYTES_MAX;
use memchr::{memchr, memrchr};
use std::io;

/// The stage.
pub struct IndentedObjects;

impl IndentedObjects {
    /// Returns whether a line of a text opens an object whose first field is on the next line.
    pub fn are_in(text: &[u8]) -> bool {
        let mut lines = text.split(|byte| *byte == b'\n').peekable();
        while let Some(line) = lines.next() {
            let has_field = |next: &&[u8]| is_indented(next) && uncolored(next).trim_ascii_start().starts_with(b"\"");
            if opens_object(line) && lines.peek().is_some_and(has_field) {
                return true;
            }
        }
        false
    }
}

impl Stage for IndentedObjects {
    fn step(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        let whole = if is_end { input.len() } else { memrchr(b'\n', input).map_or(0, |end| end + 1) };
        let lines = Vec::from_iter(input[..whole].split_inclusive(|byte| *byte == b'\n'));
        let (mut rest, mut used) = (&lines[..], 0);
        while !rest.is_empty()
            && let Some(count) = record_length(rest).or(is_end.then_some(rest.len()))
        {
            let record;
            (record, rest) = rest.split_at(count);
            used += record.iter().map(|line| line.len()).sum::<usize>();
            join(record, out);
        }
        Ok(used)
    }

    fn give_up(&mut self, lines: &[u8], out: &mut Vec<u8>) -> io::Result<usize> {
        self.step(lines, true, out)
    }
}

/// Returns how many lines the first record has; `None` if that depends on lines that have not arrived.
fn record_length(lines: &[&[u8]]) -> Option<usize> {
    let is_brace = |line: &[u8]| opens_object(line) && uncolored(line).trim_ascii_end() == b"{";
    let mut count = match lines[0] {
        first if opens_object(first) => 1,
        // Some loggers begin the object on the line after their text. A line that has JSON of its own is not such a text.
        first if !first.contains(&b'{') && is_brace(lines.get(1)?) => 2,
        _ => return Some(1),
    };
    let mut bytes = 0;
    while is_indented(lines.get(count)?) && bytes <= LINE_BYTES_MAX {
        bytes += lines[count].len();
        count += 1;
    }
    Some(count + usize::from(uncolored(lines[count]).starts_with(b"}")))
}

fn join(record: &[&[u8]], out: &mut Vec<u8>) {
    if let [line] = record {
        return out.extend_from_slice(line);
    }
    let start = out.len();
    for line in record.iter().map(|line| uncolored(line)) {
        match line.as_slice() {
            // A logger can append its own text, such as the time since its last line.
            [b'}', ..] => out.push(b'}'),
            [b'{', ..] if out.len() > start => out.extend_from_slice(b" {"),
            line => out.extend_from_slice(line.trim_ascii()),
        }
    }
    out.extend(record.iter().filter(|line| line.ends_with(b"\n")).map(|_| b'\n'));
}

fn opens_object(line: &[u8]) -> bool {
    line.contains(&b'{') && uncolored(line).trim_ascii_end().ends_with(b"{")
}

fn is_indented(line: &[u8]) -> bool {
    matches!(uncolored(line).first(), Some(b' ' | b'\t'))
}

/// Returns a line without a terminal's color codes.
fn uncolored(mut line: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(line.len());
    while let Some(start) = memchr(0x1B, line)
        && let Some(length) = memchr(b'm', &line[start..])
    {
        plain.extend_from_slice(&line[..start]);
        line = &line[start + length + 1..];
    }
    plain.extend_from_slice(line);
    plain
}
