//! Writes rows as Parquet, group by group. Pure.

use crate::cell::{Cell, Value};
use parquet::basic::{Compression, LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::data_type::{ByteArray, ByteArrayType, DoubleType, Int64Type};
use parquet::errors::Result;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::Type;
use std::sync::Arc;

/// Rows of a group, which is in memory until it is full: some 10 MB. Smaller ones would make the list of groups long, which stays there.
pub const GROUP_ROWS: usize = 50_000;

/// The number of pages in a group, which take a few seconds to read. Over a long range a page has few rows, and clients time out if a
/// response pauses.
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
    pub fn new(example: &[Cell<'_>]) -> Result<Parquet> {
        let (mut fields, mut columns) = (Vec::new(), Vec::new());
        for cell in example {
            let instant = LogicalType::timestamp(true, TimeUnit::MILLIS);
            let (physical, logical, values) = match cell.value {
                Value::Text(_) | Value::TimeText(_) => {
                    (Physical::BYTE_ARRAY, Some(LogicalType::String), Values::Texts(Vec::new()))
                }
                Value::Time(_) => (Physical::INT64, Some(instant), Values::Integers(Vec::new())),
                Value::Count(_) => (Physical::INT64, None, Values::Integers(Vec::new())),
                Value::Ms(_) | Value::Ratio(_) => (Physical::DOUBLE, None, Values::Doubles(Vec::new())),
            };
            let is_optional = cell.is_null.is_some();
            let name = cell.name();
            let repetition = if is_optional { Repetition::OPTIONAL } else { Repetition::REQUIRED };
            let field = Type::primitive_type_builder(&name, physical).with_repetition(repetition);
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
    pub fn add(&mut self, cells: Vec<Cell<'_>>) -> Result<()> {
        for (column, cell) in self.columns.iter_mut().zip(cells) {
            let is_present = cell.is_null != Some(true);
            if let Some(levels) = &mut column.levels {
                levels.push(i16::from(is_present));
            }
            if !is_present {
                continue;
            }
            match (&mut column.values, cell.value) {
                (Values::Texts(all), Value::Text(text)) => all.push((*text).into()),
                (Values::Texts(all), Value::TimeText(text)) => all.push(text.into()),
                (Values::Integers(all), Value::Time(time)) => all.push(time.start().0.cast_signed()),
                (Values::Integers(all), Value::Count(count)) => all.push(count.try_into().unwrap_or(i64::MAX)),
                (Values::Doubles(all), Value::Ms(ms)) => all.push(ms.as_f64()),
                (Values::Doubles(all), Value::Ratio(ratio)) => all.push(ratio),
                _ => unreachable!("all rows of a table have the same columns"),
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
