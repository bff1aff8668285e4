//! Writes each row of a table on one line. Stops at a header with other columns, because the rows below it would be read with the wrong
//! columns.

use super::quoted_lines::{QuotedLines, count_quotes, ends_within_cell};
use crate::formats::table::Table;
use crate::ndjson::LINE_BYTES_MAX;
use crate::stages::Stage;
use crate::vector::line_end;
use fearless_simd::{Level, Simd, dispatch};
use memchr::{memchr, memchr_iter, memrchr};
use std::io;

/// The error at a header with other columns. All lines before that header are passed on.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("the columns change at line {line}; send that line and the following lines separately")]
pub struct ColumnsChange {
    /// The line number of that header, counted from 1.
    pub line: u64,
}

impl ColumnsChange {
    /// The change that an error is about, if any.
    pub fn of(error: &io::Error) -> Option<ColumnsChange> {
        error.get_ref()?.downcast_ref().copied()
    }
}

/// The stage.
pub struct Rows {
    table: Table,
    /// Lines that were handed on.
    lines: u64,
    /// Whether a part of a line that is too long was handed on.
    is_mid_line: bool,
}

impl Rows {
    pub fn new(table: &Table) -> Rows {
        Rows { table: table.clone(), lines: 0, is_mid_line: false }
    }
}

impl Stage for Rows {
    fn step(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        let mut start = out.len();
        let used = if self.table.is_w3c {
            let whole = memrchr(b'\n', input).map_or(0, |end| end + 1);
            let used = if is_end || input.len() - whole > LINE_BYTES_MAX { input.len() } else { whole };
            out.extend_from_slice(&input[..used]);
            used
        } else {
            QuotedLines { separator: self.table.separator, width: self.table.width }.step(input, is_end, out)?
        };
        let first = start;
        let change = memchr_iter(b'\n', &out[first..]).find(|end| {
            self.lines += 1;
            let is_header =
                !std::mem::take(&mut self.is_mid_line) && self.table.is_other_header(&out[start..first + end]);
            start = if is_header { start } else { first + end + 1 };
            is_header
        });
        if change.is_some() {
            out.truncate(start);
            return Err(io::Error::new(io::ErrorKind::InvalidData, ColumnsChange { line: self.lines }));
        }
        self.is_mid_line |= start < out.len();
        Ok(used)
    }

    fn give_up(&mut self, lines: &[u8], out: &mut Vec<u8>) -> io::Result<usize> {
        self.step(lines, true, out)
    }

    fn can_pass(&self) -> bool {
        true
    }

    fn pass(&mut self, input: &[u8]) -> usize {
        if self.is_mid_line { 0 } else { dispatch!(Level::new(), simd => self.pass_lines(simd, input)) }
    }
}

impl Rows {
    #[inline(always)]
    fn pass_lines<S: Simd>(&mut self, simd: S, input: &[u8]) -> usize {
        let mut start = 0;
        // Lines that end before this position have no quotes that matter.
        let mut unquoted_end = if self.table.is_w3c { input.len() } else { 0 };
        while let Some(end) = line_end(simd, input, start) {
            let line = &input[start..end];
            if end > unquoted_end {
                let quotes = count_quotes(line);
                if quotes == 0 {
                    unquoted_end = memchr(b'"', &input[end..]).map_or(input.len(), |quote| end + quote);
                } else if !quotes.is_multiple_of(2) && ends_within_cell(line, self.table.separator) {
                    break;
                }
            }
            if self.table.is_other_header(line) {
                break;
            }
            self.lines += 1;
            start = end + 1;
        }
        start
    }
}
