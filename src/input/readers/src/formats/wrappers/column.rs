//! A table that has a program's lines in one column, as log services export them.

use super::Wrapper;
use super::record::KEYS;
use crate::charset::text;
use crate::formats::logs::Family;
use crate::formats::quoted_lines::BREAK;
use crate::formats::table::{HEADER_LINES_MAX, Table, split};
use crate::kinds::outline::Outline;

/// The names that Datadog and Azure Monitor use, besides the [`KEYS`] of JSON records.
const OTHER_NAMES: [&str; 5] = ["Content", "LogMessage", "LogEntry", "Log_s", "ResultDescription"];

/// A column with any other name is tried only if it has a timed request within this many rows.
const SAMPLED_ROWS: usize = 200;

const NAME_BYTES_MAX: usize = 100;

/// The column with the lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    pub table: Table,
    number: usize,
}

impl Column {
    /// Returns the columns that may hold log lines: first the columns with a known name, and then the columns that have a timed request.
    pub fn all(lines: &[&[u8]]) -> Vec<Column> {
        // A title such as "Requests, by time" looks like a header, so the last of several candidates is tried first.
        let top = lines.iter().take(HEADER_LINES_MAX).take_while(|line| may_be_header(line)).count();
        let headers = (0..top.max(1).min(lines.len())).rev();
        let headers =
            headers.chain((top + 1..lines.len().min(HEADER_LINES_MAX)).filter(|line| may_be_header(lines[*line])));
        let headers = headers.filter(|line| !lines[*line].trim_ascii().is_empty());
        let mut candidates = headers.map(|header| {
            Vec::from_iter(Table::with_header(lines, header).iter().flat_map(|table| Column::of_table(table, lines)))
        });
        candidates.find(|columns| !columns.is_empty()).unwrap_or_default()
    }

    fn of_table(table: &Table, lines: &[&[u8]]) -> Vec<Column> {
        let has_lines = |name: &str| KEYS.iter().chain(&OTHER_NAMES).any(|known| known.eq_ignore_ascii_case(name));
        let mut numbers = Vec::from_iter((0..table.width).filter(|number| has_lines(&table.names[*number])));
        let (top, rows) = lines.split_at(table.top.len());
        for row in rows.iter().take(SAMPLED_ROWS).filter(|_| top.last().is_some_and(|header| may_be_header(header))) {
            // A row that cannot be split gives no evidence, so the error is ignored.
            let _ = split(row, table.separator, |number, cell| {
                if number < table.width && !numbers.contains(&number) && has_timed_request(&cell) {
                    numbers.push(number);
                }
            });
        }
        // The number of columns is limited, because each is tried on the whole head, and a header could repeat one name a thousand times.
        numbers.into_iter().take(KEYS.len()).map(|number| Column { table: table.clone(), number }).collect()
    }

    /// Returns the line within a row, which is empty for the header.
    pub fn unwrap(&self, row: &[u8]) -> Result<Vec<u8>, &'static str> {
        let mut line = Vec::new();
        if self.table.is_no_row(row) {
            return Ok(line);
        }
        let mut has_more_cells = false;
        let count = split(row, self.table.separator, |number, cell| {
            has_more_cells |= number >= self.table.width && !cell.is_empty();
            if number == self.number {
                // One record must stay one line.
                line.extend(cell.iter().map(|byte| if matches!(*byte, BREAK | b'\r') { b' ' } else { *byte }));
            }
        });
        line.truncate(line.trim_ascii_end().len());
        let fits = count.is_ok_and(|count| count >= self.table.width) && !has_more_cells;
        if fits { Ok(line) } else { Err("the row does not have the columns of the header") }
    }

    /// Calls `each` with the name and the text of every other cell of a row.
    pub fn for_each_field(&self, row: &[u8], each: &mut dyn FnMut(&str, &str)) {
        // A row that cannot be split is rejected, so its fields do not matter.
        let _ = split(row, self.table.separator, |number, cell| {
            if let Some(name) = self.table.names.get(number).filter(|_| number != self.number) {
                each(name, &text(&cell));
            }
        });
    }
}

/// Returns whether a line has only names. The lines of a log have commas too, but also times, paths or pairs.
fn may_be_header(line: &[u8]) -> bool {
    let mut names = line.split(|byte| b",;\t|".contains(byte));
    let is_name = |name: &[u8]| {
        name.len() <= NAME_BYTES_MAX && !name.iter().find(|byte| !b"\" ".contains(byte)).is_some_and(u8::is_ascii_digit)
    };
    !line.iter().any(|byte| b":=/{".contains(byte)) && names.all(is_name)
}

/// Returns whether a cell has a line with a request and its response time, with or without a further wrapper.
fn has_timed_request(cell: &[u8]) -> bool {
    let is_timed = |line: &[u8]| {
        let kind = Outline::of(line).and_then(|outline| outline.mention()).map(|mention| mention.kind);
        kind.is_some_and(|kind| kind.duration.is_some() || (kind.family == Family::Words && kind.may_be_timed()))
    };
    cell.contains(&b'/') && (is_timed(cell) || Wrapper::find_within(cell, is_timed).is_some())
}
