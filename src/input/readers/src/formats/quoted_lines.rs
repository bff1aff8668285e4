//! Puts a row of CSV whose quoted cells have line breaks on one line. Blank lines follow it, so that all rows keep their numbers.

use crate::formats::table::{Unclosed, split};
use crate::ndjson::LINE_BYTES_MAX;
use crate::stages::Stage;
use memchr::{memchr, memchr_iter, memrchr};
use std::io;

/// What stands for a line break within a cell.
pub const BREAK: u8 = 0x1E;

/// The maximum number of lines in one row. After a quote that is never closed, this many lines are held back.
const LINES_MAX: usize = 1000;

/// The stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuotedLines {
    pub separator: u8,
    pub width: usize,
}

/// What follows a line with an open quote.
enum Row {
    /// The rest of the same row follows, and ends at this position.
    EndsAt(usize),
    /// Other rows follow. The lines before this position are not tried again, because that would take quadratic time.
    None(usize),
    Unknown,
}

impl Stage for QuotedLines {
    fn step(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        let whole = if is_end { input.len() } else { memrchr(b'\n', input).map_or(0, |end| end + 1) };
        // A line that is too long is not held back, and neither is a row that would continue in that line. Otherwise each block would scan
        // them again.
        let is_too_long = input.len() - whole > LINE_BYTES_MAX;
        let (lines, mut at, mut copied) = (&input[..whole], 0, 0);
        while let Some(quote) = memchr(b'"', &lines[at..]).map(|quote| at + quote) {
            let start = memrchr(b'\n', &lines[at..quote]).map_or(at, |before| at + before + 1);
            at = end_of_line(lines, quote);
            let line = &lines[start..at];
            if has_even_quotes(line) || !ends_within_cell(line, self.separator) {
                continue;
            }
            match self.row(lines, start, at, is_end || is_too_long) {
                Row::EndsAt(end) => {
                    let row = lines[start..end].strip_suffix(b"\n").unwrap_or(&lines[start..end]);
                    out.extend_from_slice(&lines[copied..start]);
                    out.extend(row.iter().map(|byte| if *byte == b'\n' { BREAK } else { *byte }));
                    out.extend(memchr_iter(b'\n', &lines[start..end]).map(|_| b'\n'));
                    (at, copied) = (end, end);
                }
                Row::None(next) => at = next,
                Row::Unknown => {
                    out.extend_from_slice(&lines[copied..start]);
                    return Ok(start);
                }
            }
        }
        let used = if is_too_long { input.len() } else { whole };
        out.extend_from_slice(&input[copied..used]);
        Ok(used)
    }
}

impl QuotedLines {
    /// Finds the end of a row with an open quote. `start` and `at` are the start and the end of the line with that quote.
    fn row(self, lines: &[u8], start: usize, mut at: usize, is_end: bool) -> Row {
        for _ in 0..LINES_MAX {
            if at == lines.len() {
                return if is_end { Row::None(at) } else { Row::Unknown };
            }
            let end = end_of_line(lines, at);
            if end - start > LINE_BYTES_MAX {
                break;
            }
            if !has_even_quotes(&lines[at..end]) {
                let count = split(lines[start..end].trim_ascii_end(), self.separator, |_, _| {});
                let alone = split(lines[at..end].trim_ascii_end(), self.separator, |_, _| {});
                // Two complete rows that each have a stray quote must not be joined.
                let is_whole = |line: &[u8]| memchr_iter(self.separator, line).count() + 1 == self.width;
                let are_two = alone == Ok(self.width) && is_whole(&lines[start..end_of_line(lines, start)]);
                return if count.is_ok_and(|count| count >= self.width) && !are_two {
                    Row::EndsAt(end)
                } else {
                    Row::None(at)
                };
            }
            at = end;
        }
        Row::None(at)
    }
}

/// Whether a line ends within a quoted cell.
pub fn ends_within_cell(line: &[u8], separator: u8) -> bool {
    split(line.trim_ascii_end(), separator, |_, _| {}) == Err(Unclosed)
}

/// Counts the quotes of a line, modulo 256. A sum of single bytes lets the compiler use vector instructions.
#[inline]
pub fn count_quotes(line: &[u8]) -> u8 {
    line.iter().fold(0_u8, |count, byte| count.wrapping_add(u8::from(*byte == b'"')))
}

fn end_of_line(lines: &[u8], from: usize) -> usize {
    memchr(b'\n', &lines[from..]).map_or(lines.len(), |end| from + end + 1)
}

fn has_even_quotes(line: &[u8]) -> bool {
    count_quotes(line).is_multiple_of(2)
}
