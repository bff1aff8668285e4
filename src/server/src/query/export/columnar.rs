//! Writes rows as Parquet, group by group. Pure.

use super::row::{Cell, Row};
use hourmark_model::domain::ms_from_ns;
use hourmark_table::Milliseconds;
use parquet::basic::{Compression, LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::data_type::{ByteArray, ByteArrayType, DoubleType, Int64Type};
use parquet::errors::Result;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::Type;
use std::sync::Arc;

/// Rows of a group, which is in memory until it is full: some 10 MB. Smaller ones would make the list of groups long, which stays there.
pub const GROUP_ROWS: usize = 50_000;

/// Pages of a group: some seconds of reading. Over a long range a page has few rows, and clients give up on an answer that pauses.
const GROUP_PAGES: usize = 256;

/// A file that is being written.
pub struct Parquet {
    writer: SerializedFileWriter<Vec<u8>>,
    /// The rows that are in no group yet.
    columns: Vec<Column>,
    rows: usize,
    pages: usize,
}

struct Column {
    /// Without the nulls.
    values: Values,
    /// If the column can be null, Parquet's definition level of each row: 1 for a value, and 0 for null.
    levels: Option<Vec<i16>>,
}

enum Values {
    Texts(Vec<ByteArray>),
    Integers(Vec<i64>),
    Doubles(Vec<f64>),
}

impl Parquet {
    /// A file for rows like this one.
    pub fn new(any: &Row<'_>) -> Result<Parquet> {
        let (mut fields, mut columns) = (Vec::new(), Vec::new());
        for (name, cell) in any.names().iter().zip(any.cells()) {
            let instant = LogicalType::timestamp(true, TimeUnit::MILLIS);
            let (physical, logical, values) = match cell {
                Cell::Text(_) | Cell::OptionalText(_) => {
                    (Physical::BYTE_ARRAY, Some(LogicalType::String), Values::Texts(Vec::new()))
                }
                Cell::Time(_) => (Physical::INT64, Some(instant), Values::Integers(Vec::new())),
                Cell::Count(_) | Cell::OptionalCount(_) => (Physical::INT64, None, Values::Integers(Vec::new())),
                Cell::Ms(_) | Cell::Share(_) | Cell::OptionalShare(_) => {
                    (Physical::DOUBLE, None, Values::Doubles(Vec::new()))
                }
            };
            let is_optional = cell.is_present().is_some();
            let repetition = if is_optional { Repetition::OPTIONAL } else { Repetition::REQUIRED };
            let field = Type::primitive_type_builder(name, physical).with_repetition(repetition);
            fields.push(Arc::new(field.with_logical_type(logical).build()?));
            columns.push(Column { values, levels: is_optional.then(Vec::new) });
        }
        let schema = Type::group_type_builder("rollups").with_fields(fields).build()?;
        // The codec that every reader has.
        let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
        let writer = SerializedFileWriter::new(Vec::new(), Arc::new(schema), Arc::new(properties))?;
        Ok(Parquet { writer, columns, rows: 0, pages: 0 })
    }

    /// Adds a row.
    pub fn add(&mut self, row: &Row<'_>) -> Result<()> {
        for (column, cell) in self.columns.iter_mut().zip(row.cells()) {
            let is_present = cell.is_present().unwrap_or(true);
            if let Some(levels) = &mut column.levels {
                levels.push(i16::from(is_present));
            }
            if !is_present {
                continue;
            }
            match (&mut column.values, cell) {
                (Values::Texts(texts), Cell::Text(text)) => texts.push(text.into()),
                (Values::Texts(texts), Cell::OptionalText(Some(text))) => texts.push(text.as_str().into()),
                (Values::Integers(times), Cell::Time(time)) => times.push(time.start().0.cast_signed()),
                (Values::Integers(counts), Cell::Count(count) | Cell::OptionalCount(Some(count))) => {
                    counts.push(count.try_into().unwrap_or(i64::MAX))
                }
                (Values::Doubles(all), Cell::Ms(Milliseconds::Exact(ns))) => all.push(ms_from_ns(ns)),
                (Values::Doubles(all), Cell::Ms(Milliseconds::Near(value)) | Cell::Share(value)) => all.push(value),
                (Values::Doubles(all), Cell::OptionalShare(Some(value))) => all.push(value),
                _ => unreachable!("all rows of an export have the same columns"),
            }
        }
        self.rows += 1;
        if self.rows == GROUP_ROWS { self.write_group() } else { Ok(()) }
    }

    /// Ends a page, and takes the bytes that were written since the last. The writer counts them itself, so its offsets stay right.
    pub fn end_page(&mut self) -> Result<Vec<u8>> {
        self.pages += 1;
        if self.pages >= GROUP_PAGES && self.rows > 0 {
            self.write_group()?;
        }
        self.writer.flush()?;
        Ok(std::mem::take(self.writer.inner_mut()))
    }

    /// The rest of the file.
    pub fn finish(mut self) -> Result<Vec<u8>> {
        if self.rows > 0 {
            self.write_group()?;
        }
        self.writer.into_inner()
    }

    fn write_group(&mut self) -> Result<()> {
        let mut group = self.writer.next_row_group()?;
        for column in &mut self.columns {
            let mut writer = group.next_column()?.expect("the schema was made of these columns");
            let levels = column.levels.as_mut().map(std::mem::take);
            let levels = levels.as_deref();
            match &mut column.values {
                Values::Texts(all) => writer.typed::<ByteArrayType>().write_batch(&std::mem::take(all), levels, None),
                Values::Integers(all) => writer.typed::<Int64Type>().write_batch(&std::mem::take(all), levels, None),
                Values::Doubles(all) => writer.typed::<DoubleType>().write_batch(&std::mem::take(all), levels, None),
            }?;
            writer.close()?;
        }
        (self.rows, self.pages) = (0, 0);
        group.close().map(drop)
    }
}
