//! The CSV writer of query responses, exports and the command line.
//!
//! The output is UTF-8 without a byte order mark. A field is quoted only if it has to be, and quotes inside it are doubled (RFC 4180).
//! [`Dialect`] selects the rest. Pass every text that a third party may have chosen, such as an app id, through [`escape_formula`].

use csv::{Terminator, WriterBuilder};

/// Why writing cannot fail: the output is a `Vec`, and rows may differ in length.
const INFALLIBLE: &str = "writing to memory cannot fail";

/// The line ends and quoting rules of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// Lines end with CRLF. A field with a semicolon is quoted too, because spreadsheets split at semicolons in many locales. The
    /// server writes this dialect.
    Spreadsheet,
    /// Lines end with LF, as shell tools expect. The command line writes this dialect.
    Unix,
}

/// Writes CSV into memory. A row without any content is written as `""`, so that readers do not skip it.
pub struct Writer {
    pub(crate) dialect: Dialect,
    output: csv::Writer<Vec<u8>>,
}

impl Writer {
    /// Creates a writer with empty output.
    pub fn new(dialect: Dialect) -> Writer {
        let mut builder = WriterBuilder::new();
        builder.flexible(true);
        match dialect {
            // The crate quotes every field that contains the comment character. Writers use that character for nothing else.
            Dialect::Spreadsheet => builder.terminator(Terminator::CRLF).comment(Some(b';')),
            Dialect::Unix => builder.terminator(Terminator::Any(b'\n')),
        };
        Writer { dialect, output: builder.from_writer(Vec::new()) }
    }

    /// Appends `fields` to the current row, and ends the row.
    pub fn write_row(&mut self, fields: impl IntoIterator<Item = impl AsRef<[u8]>>) {
        self.output.write_record(fields).expect(INFALLIBLE);
    }

    /// Appends one field to the current row.
    pub fn write_field(&mut self, field: impl AsRef<[u8]>) {
        self.output.write_field(field).expect(INFALLIBLE);
    }

    /// Ends the current row.
    pub fn end_row(&mut self) {
        self.write_row(None::<&[u8]>);
    }

    /// Returns the rows that were written since the last call. The last row must have been ended.
    pub fn take(&mut self) -> Vec<u8> {
        let written = std::mem::replace(self, Writer::new(self.dialect));
        written.output.into_inner().expect(INFALLIBLE)
    }
}

/// Prepends an apostrophe if a spreadsheet would evaluate `text` as a formula. A text that already starts with an apostrophe gets
/// another one, so that the escaping can be reversed.
pub fn escape_formula(text: &str) -> String {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@', '\'']);
    if is_formula { format!("'{text}") } else { text.to_owned() }
}

/// Converts `2026-11-22T20:00:00Z` to `2026-11-22 20:00:00`, which spreadsheets recognize as a time.
pub fn spreadsheet_time(rfc3339: &str) -> String {
    rfc3339.trim_end_matches('Z').replace('T', " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(dialect: Dialect, fields: &[&str]) -> String {
        let mut writer = Writer::new(dialect);
        writer.write_row(fields);
        String::from_utf8(writer.take()).unwrap()
    }

    #[test]
    fn dialects_differ_in_line_ends_and_semicolons() {
        let fields = ["a b", "", "a;b", "a,\"b\"", "a\rb", "a\nb"];
        assert_eq!(row(Dialect::Spreadsheet, &fields), "a b,,\"a;b\",\"a,\"\"b\"\"\",\"a\rb\",\"a\nb\"\r\n");
        assert_eq!(row(Dialect::Unix, &fields), "a b,,a;b,\"a,\"\"b\"\"\",\"a\rb\",\"a\nb\"\n");
    }

    #[test]
    fn formulas_are_escaped() {
        let escaped = ["checkout", "=1+1", " @x", "'a", "+1", "-a;b"].map(escape_formula);
        assert_eq!(escaped, ["checkout", "'=1+1", "' @x", "''a", "'+1", "'-a;b"]);
    }

    #[test]
    fn rows_can_be_written_by_field_and_taken_in_parts() {
        let mut writer = Writer::new(Dialect::Spreadsheet);
        writer.write_row(["app_id", "hour"]);
        assert_eq!(writer.take(), b"app_id,hour\r\n");
        writer.write_field("a;b");
        writer.write_field(spreadsheet_time("2026-11-22T20:00:00Z"));
        writer.end_row();
        assert_eq!(writer.take(), b"\"a;b\",2026-11-22 20:00:00\r\n");
    }
}
