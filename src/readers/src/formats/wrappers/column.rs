//! A table that has a program's lines in one column, as log services export them.

use super::record::KEYS;
use crate::charset::text;
use crate::formats::quoted_lines::BREAK;
use crate::formats::table::{Table, split};

/// The names that Datadog and Azure Monitor use, besides the [`KEYS`] of JSON records.
const OTHER_NAMES: [&str; 2] = ["Content", "LogMessage"];

/// The column with the lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    pub table: Table,
    number: usize,
}

impl Column {
    /// Returns the columns whose names say that they have lines. The first line must be the header.
    pub fn all(lines: &[&[u8]]) -> Vec<Column> {
        let mut columns = Vec::new();
        for table in Table::with_first_line_as_header(lines) {
            let has_lines = |name: &str| KEYS.iter().chain(&OTHER_NAMES).any(|known| known.eq_ignore_ascii_case(name));
            let numbers = (0..table.width).filter(|number| has_lines(&table.names[*number]));
            // Each column is tried on the whole head, and a header could repeat one name a thousand times.
            columns.extend(numbers.take(KEYS.len()).map(|number| Column { table: table.clone(), number }));
        }
        columns
    }

    /// Returns the line within a row, which is empty for the header.
    pub fn unwrap(&self, row: &[u8]) -> Result<Vec<u8>, &'static str> {
        let mut line = Vec::new();
        if self.table.is_no_row(row) {
            return Ok(line);
        }
        let count = split(row, self.table.separator, |number, cell| {
            if number == self.number {
                // One record must stay one line.
                line.extend(cell.iter().map(|byte| if matches!(*byte, BREAK | b'\r') { b' ' } else { *byte }));
            }
        });
        line.truncate(line.trim_ascii_end().len());
        if count == Ok(self.table.width) { Ok(line) } else { Err("the row does not have the columns of the header") }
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
