//! Writes the rows of a result in any format, part by part, so that a large result never has to be in memory as a whole.

use crate::cell::{Cell, Row, Value};
use crate::columnar::Parquet;
use crate::csv::{self, Dialect, escape_formula, spreadsheet_time};
use serde::Serialize;

/// Why a table cannot be written. Only Parquet has limits that it can exceed.
pub type Error = parquet::errors::ParquetError;

/// The format of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// The elements of a JSON array, without its brackets.
    Json,
    /// One JSON object per line.
    Ndjson,
    /// CSV for spreadsheets, with a header.
    Csv,
    /// A Parquet file.
    Parquet,
}

/// A table that is being written. It holds the bytes that have not been taken yet.
pub struct Table(Writer);

enum Writer {
    Json { bytes: Vec<u8>, has_rows: bool },
    Ndjson(Vec<u8>),
    Csv(Box<csv::Writer>),
    Parquet(Box<Parquet>),
}

impl Table {
    /// Begins a table with the columns of `example`, which is not written.
    pub fn new(format: Format, example: &impl Row) -> Result<Table, Error> {
        Ok(Table(match format {
            Format::Json => Writer::Json { bytes: Vec::new(), has_rows: false },
            Format::Ndjson => Writer::Ndjson(Vec::new()),
            Format::Csv => Writer::Csv(Box::new(begin_csv(Dialect::Spreadsheet, &example.cells()))),
            Format::Parquet => Writer::Parquet(Box::new(Parquet::new(&example.cells())?)),
        }))
    }

    /// Appends a row.
    pub fn add(&mut self, row: &impl Row) -> Result<(), Error> {
        match &mut self.0 {
            Writer::Json { bytes, has_rows } => {
                bytes.extend(std::mem::replace(has_rows, true).then_some(b','));
                write_json(bytes, row);
            }
            Writer::Ndjson(bytes) => {
                write_json(bytes, row);
                bytes.push(b'\n');
            }
            Writer::Csv(writer) => write_csv(writer, &row.cells()),
            Writer::Parquet(parquet) => parquet.add(row.cells())?,
        }
        Ok(())
    }

    /// Returns the next bytes of the table, which may be none.
    pub fn take(&mut self) -> Result<Vec<u8>, Error> {
        match &mut self.0 {
            Writer::Json { bytes, .. } | Writer::Ndjson(bytes) => Ok(std::mem::take(bytes)),
            Writer::Csv(writer) => Ok(writer.take()),
            Writer::Parquet(parquet) => parquet.end_page(),
        }
    }

    /// Returns the last bytes of the table.
    pub fn finish(mut self) -> Result<Vec<u8>, Error> {
        match self.0 {
            Writer::Parquet(parquet) => parquet.finish(),
            _ => self.take(),
        }
    }
}

/// Formats a whole table as CSV, with the columns of `example`.
pub fn to_csv<'a>(dialect: Dialect, example: &[Cell<'_>], rows: impl Iterator<Item = Vec<Cell<'a>>>) -> String {
    let mut writer = begin_csv(dialect, example);
    rows.for_each(|cells| write_csv(&mut writer, &cells));
    String::from_utf8(writer.take()).expect("all fields are strings")
}

/// Appends a part of a result as JSON.
pub fn write_json(bytes: &mut Vec<u8>, part: &(impl Serialize + ?Sized)) {
    serde_json::to_writer(bytes, part).expect("strings and numbers always serialize");
}

fn begin_csv(dialect: Dialect, example: &[Cell<'_>]) -> csv::Writer {
    let mut writer = csv::Writer::new(dialect);
    writer.write_row(example.iter().map(Cell::name));
    writer
}

/// Numbers have the digits of their JSON. For shell tools, ratios never have an exponent, and times stay in RFC 3339.
fn write_csv(writer: &mut csv::Writer, cells: &[Cell<'_>]) {
    let is_unix = writer.dialect == Dialect::Unix;
    let time = |text: &str| if is_unix { text.to_owned() } else { spreadsheet_time(text) };
    let mut field = Vec::new();
    for cell in cells {
        field.clear();
        match &cell.value {
            _ if cell.is_null == Some(true) => {}
            Value::Text(text) => field.extend(escape_formula(text).as_bytes()),
            Value::TimeText(text) => field.extend(time(text).as_bytes()),
            Value::Time(minute) => field.extend(time(&minute.to_string()).as_bytes()),
            Value::Count(count) => write_json(&mut field, count),
            Value::Ms(ms) => write_json(&mut field, ms),
            Value::Ratio(ratio) if is_unix => field.extend(ratio.to_string().as_bytes()),
            Value::Ratio(ratio) => write_json(&mut field, ratio),
        }
        writer.write_field(&field);
    }
    writer.end_row();
}
