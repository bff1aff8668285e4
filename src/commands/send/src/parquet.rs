//! Reads a Parquet file as the rows of a CSV, so that its columns are chosen and read like those of any table.

use super::fields::Fields;
use super::parquet_depth;
use super::uncounted::Uncounted;
use hourmark_model::domain::EventTime;
use hourmark_readers::{DetectError, HEAD_BYTES, Plan};
use parquet::basic::{ConvertedType, LogicalType, TimeUnit};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::data_type::DataType;
use parquet::errors::ParquetError;
use parquet::file::reader::{ChunkReader, FileReader, SerializedFileReader};
use parquet::schema::types::{ColumnDescPtr, ColumnDescriptor};
use std::io::{self, Cursor, Read};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Rows that are decoded at a time.
const ROWS: usize = 1024;

/// Letters of a text that are kept: more than any app has.
const LETTERS_MAX: usize = 300;

/// The readers' limit for the columns of a table. They do not recognize a wider header as one.
const COLUMNS_MAX: usize = 2048;

/// The rows, after a header.
pub struct Rows {
    file: Arc<dyn FileReader>,
    /// The columns that are no lists, with their numbers in the file. Those that are not read are left empty.
    columns: Vec<(usize, ColumnDescPtr, bool)>,
    pub uncounted: Uncounted,
    readers: Vec<Option<ColumnReader>>,
    next_group: usize,
    /// Rows of the current group that are not read yet.
    left: usize,
    text: Cursor<Vec<u8>>,
    /// Where progress is shown, as a part of this length.
    progress: (Arc<AtomicU64>, u64),
}

/// Runs code of the library, which panics on some damaged files.
fn guarded<T>(work: impl FnOnce() -> Result<T, ParquetError>) -> io::Result<T> {
    let outcome = catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(ParquetError::General("the file is corrupt".into())));
    outcome.map_err(|error| {
        // The library has no error variant for a codec that is not compiled in.
        let is_codec = error.to_string().contains("Disabled feature");
        let hint = if is_codec { "; rewrite the file with snappy, zstd or gzip compression" } else { "" };
        io::Error::other(format!("{error}{hint}"))
    })
}

impl Rows {
    pub fn new(file: impl ChunkReader + 'static) -> io::Result<Rows> {
        parquet_depth::check(&file)?;
        let rows = Rows::of(Arc::new(guarded(|| SerializedFileReader::new(file))?), |_| true);
        if rows.columns.len() > COLUMNS_MAX {
            return Err(io::Error::other(format!(
                "the Parquet file has {} columns, but the limit is {COLUMNS_MAX}; export only the columns with the app, the \
                 timestamp and the response time",
                rows.columns.len()
            )));
        }
        Ok(rows)
    }

    fn of(file: Arc<dyn FileReader>, is_read: impl Fn(usize) -> bool) -> Rows {
        let all = file.metadata().file_metadata().schema_descr().columns().iter().cloned().enumerate();
        let flat = all.filter(|(_, column)| column.max_rep_level() == 0).enumerate();
        let columns: Vec<_> = flat.map(|(place, (number, column))| (number, column, is_read(place))).collect();
        let names: Vec<String> =
            columns.iter().map(|(_, column, _)| quoted(column.path().string().as_bytes())).collect();
        let text = Cursor::new(format!("{}\n", names.join(",")).into_bytes());
        Rows {
            file,
            columns,
            uncounted: Uncounted::Nothing,
            readers: Vec::new(),
            next_group: 0,
            left: 0,
            text,
            progress: Default::default(),
        }
    }

    /// Recognises the columns. Returns the rows from the start, of which only those columns are decoded that events are made of.
    pub fn recognise(mut self, fields: &Fields) -> io::Result<(Rows, Result<Plan, DetectError>)> {
        let mut head = Vec::new();
        (&mut self).take(HEAD_BYTES as u64).read_to_end(&mut head)?;
        let recognised = fields.options().recognise_parquet_rows(&head, head.len() < HEAD_BYTES);
        let layout = recognised.as_ref().ok().map(|plan| fields.weighted(plan.clone()).layout);
        let mut rows = Rows::of(self.file, |column| layout.as_ref().is_none_or(|layout| layout.uses(column)));
        if let Some(layout) = layout {
            let (small, large) = (0..rows.columns.len())
                .map(|column| (layout.is_optional(column), layout.only_annotates(column)))
                .unzip();
            rows.uncounted = Uncounted::Columns { small, large };
        }
        Ok((rows, recognised))
    }

    /// Keeps `position` at the part of `length` that is read.
    pub fn showing(self, position: Arc<AtomicU64>, length: u64) -> Rows {
        Rows { progress: (position, length), ..self }
    }

    /// The next rows; none at the end.
    fn next_rows(&mut self) -> Result<Vec<u8>, ParquetError> {
        let groups = self.file.num_row_groups();
        while self.left == 0 {
            if self.next_group == groups {
                return Ok(Vec::new());
            }
            let group = self.file.get_row_group(self.next_group)?;
            let readers = self
                .columns
                .iter()
                .map(|(number, _, is_read)| is_read.then(|| group.get_column_reader(*number)).transpose());
            self.readers = readers.collect::<Result<_, _>>()?;
            self.left = usize::try_from(group.metadata().num_rows())?;
            self.progress.0.store(self.progress.1 / groups as u64 * self.next_group as u64, Ordering::Relaxed);
            self.next_group += 1;
        }
        let (count, mut text) = (self.left.min(ROWS), Vec::new());
        let read = self.readers.iter_mut().zip(&self.columns);
        let columns = read.map(|(reader, (_, column, _))| {
            reader.as_mut().map_or(Ok(Vec::new()), |reader| cells(reader, column, count))
        });
        let columns: Vec<Vec<String>> = columns.collect::<Result<_, _>>()?;
        for row in 0..count {
            for column in &columns {
                text.extend_from_slice(column.get(row).map_or(&[], String::as_bytes));
                text.push(b',');
            }
            text.pop_if(|last| *last == b',');
            text.push(b'\n');
        }
        self.left -= count;
        Ok(text)
    }
}

impl Read for Rows {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.text.position() == self.text.get_ref().len() as u64 {
            self.text = Cursor::new(guarded(|| self.next_rows())?);
        }
        self.text.read(buffer)
    }
}

/// The next cells of a column.
fn cells(reader: &mut ColumnReader, column: &ColumnDescriptor, count: usize) -> Result<Vec<String>, ParquetError> {
    let is_decimal = column.converted_type() == ConvertedType::DECIMAL;
    let bytes = |bytes: &[u8]| match bytes {
        [first, ..] if is_decimal && bytes.len() <= 16 => {
            let sign = if *first >= 0x80 { -1 } else { 0 };
            number(bytes.iter().fold(sign, |number, byte| (number << 8) | i128::from(*byte)), column)
        }
        _ if column.converted_type() == ConvertedType::INTERVAL => interval(bytes),
        _ if column.logical_type_ref() == Some(&LogicalType::Uuid) => uuid(bytes),
        _ => quoted(bytes),
    };
    match reader {
        ColumnReader::BoolColumnReader(reader) => read(reader, column, count, bool::to_string),
        ColumnReader::Int32ColumnReader(reader) => read(reader, column, count, |value| number((*value).into(), column)),
        ColumnReader::Int64ColumnReader(reader) => read(reader, column, count, |value| number((*value).into(), column)),
        // The times of Spark and Hive, in UTC.
        ColumnReader::Int96ColumnReader(reader) => {
            read(reader, column, count, |value| time(value.to_millis().into(), true))
        }
        ColumnReader::FloatColumnReader(reader) => read(reader, column, count, f32::to_string),
        ColumnReader::DoubleColumnReader(reader) => read(reader, column, count, f64::to_string),
        ColumnReader::ByteArrayColumnReader(reader) => read(reader, column, count, |value| bytes(value.data())),
        ColumnReader::FixedLenByteArrayColumnReader(reader) => read(reader, column, count, |value| bytes(value.data())),
    }
}

fn read<T: DataType>(
    reader: &mut ColumnReaderImpl<T>,
    column: &ColumnDescriptor,
    count: usize,
    text: impl Fn(&T::T) -> String,
) -> Result<Vec<String>, ParquetError> {
    let (mut levels, mut values) = (Vec::new(), Vec::new());
    let (rows, ..) = reader.read_records(count, Some(&mut levels), None, &mut values)?;
    if rows != count {
        return Err(ParquetError::General(format!("the column {} has too few rows", column.path())));
    }
    let mut values = values.iter().map(text);
    let is_null = |row: usize| levels.get(row).is_some_and(|level| *level < column.max_def_level());
    Ok((0..count).map(|row| if is_null(row) { String::new() } else { values.next().unwrap_or_default() }).collect())
}

/// A whole number as what its column says that it is.
fn number(value: i128, column: &ColumnDescriptor) -> String {
    match (column.logical_type_ref(), column.converted_type()) {
        (Some(LogicalType::Timestamp(kind)), _) => {
            let per_ms = match kind.unit {
                TimeUnit::MILLIS => 1,
                TimeUnit::MICROS => 1000,
                TimeUnit::NANOS => 1_000_000,
            };
            time(value.div_euclid(per_ms), kind.is_adjusted_to_u_t_c)
        }
        (_, ConvertedType::TIMESTAMP_MILLIS) => time(value, true),
        (_, ConvertedType::TIMESTAMP_MICROS) => time(value.div_euclid(1000), true),
        (_, ConvertedType::DATE) => time(value * 86_400_000, false).split('T').next().unwrap_or_default().to_owned(),
        (_, ConvertedType::DECIMAL) => format!("{value}e{}", -column.type_scale()),
        (_, ConvertedType::UINT_32) => (value as u32).to_string(),
        _ => value.to_string(),
    }
}

/// An interval has months, days and milliseconds. A month has no fixed length, so the readers reject that text.
fn interval(bytes: &[u8]) -> String {
    let (&[months, days, ms], []) = bytes.as_chunks() else { return String::new() };
    match [months, days, ms].map(|number| u64::from(u32::from_le_bytes(number))) {
        [0, days, ms] => format!("{}ms", days * 86_400_000 + ms),
        [months, ..] => format!("{months} months"),
    }
}

fn uuid(bytes: &[u8]) -> String {
    let digits =
        |(place, byte): (usize, &u8)| format!("{}{byte:02x}", if [4, 6, 8, 10].contains(&place) { "-" } else { "" });
    bytes.iter().enumerate().map(digits).collect()
}

/// Milliseconds since 1970 as a time. One that is not in UTC is what some clock showed, and needs the user's zone.
fn time(ms: i128, is_utc: bool) -> String {
    let Some(ms) = u64::try_from(ms).ok().filter(|ms| *ms < 1 << 47) else { return "-1".to_owned() };
    let mut text = EventTime(ms).to_string();
    if !is_utc {
        text.pop();
    }
    text
}

/// A text as a cell on one line. A line break becomes another control character, which no app may have either.
fn quoted(bytes: &[u8]) -> String {
    let text: String = String::from_utf8_lossy(bytes).chars().take(LETTERS_MAX).collect();
    format!("\"{}\"", text.replace('"', "\"\"").replace(['\n', '\r'], "\u{1e}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use hourmark_readers::Options;

    /// A schema element for a required 32-bit column, in Thrift's compact protocol.
    const COLUMN: &[u8] = b"\x15\x02\x25\x00\x18\x01c\x00";

    fn varint(mut number: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        while number >= 0x80 {
            bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        bytes.push(number as u8);
        bytes
    }

    fn group(children: usize) -> Vec<u8> {
        [b"\x35\x00\x18\x01g\x15".to_vec(), varint(2 * children), vec![0]].concat()
    }

    /// Opens a file without rows. The library's writer is not used, because it recurses too.
    fn open(schema: &[Vec<u8>]) -> Result<(), String> {
        let no_rows = b"\x16\x00\x19\x0c\x00".to_vec();
        let footer = [b"\x15\x02\x19\xfc".to_vec(), varint(schema.len()), schema.concat(), no_rows].concat();
        let length = (footer.len() as u32).to_le_bytes().to_vec();
        let file = [b"PAR1".to_vec(), footer, length, b"PAR1".to_vec()].concat();
        Rows::new(Bytes::from(file)).map(|_| ()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_deeply_nested_schema_is_rejected_before_the_stack_overflows() {
        let nested = |depth: usize| [vec![group(1); depth], vec![COLUMN.to_vec()]].concat();
        assert_eq!(open(&nested(128)), Ok(()));
        for depth in [129, 100_000] {
            assert!(open(&nested(depth)).unwrap_err().contains("nested more than 128 levels"));
        }
        let siblings = (0..500).flat_map(|_| nested(2));
        assert_eq!(open(&std::iter::once(group(500)).chain(siblings).collect::<Vec<_>>()), Ok(()));
    }

    #[test]
    fn too_many_columns_are_rejected_with_the_limit() {
        let wide = |columns: usize| [vec![group(columns)], vec![COLUMN.to_vec(); columns]].concat();
        assert_eq!(open(&wide(COLUMNS_MAX)), Ok(()));
        assert!(open(&wide(20_000)).unwrap_err().contains("has 20000 columns, but the limit is 2048"));
    }

    #[test]
    fn the_limit_of_columns_is_that_of_the_readers() {
        let is_recognized = |columns: usize| {
            let names: Vec<String> = (3..columns).map(|column| format!("c{column}")).collect();
            let cells = ",".repeat(names.len());
            let table = format!("app,time,latency_ms,{}\na,2026-03-01T10:00:00Z,1{cells}\n", names.join(","));
            Options::default().recognise_parquet_rows(table.as_bytes(), true).is_ok()
        };
        assert!(is_recognized(COLUMNS_MAX));
        assert!(!is_recognized(COLUMNS_MAX + 1));
    }

    #[test]
    fn intervals_and_uuids_are_read_as_text() {
        use parquet::data_type::FixedLenByteArrayType;
        let schema = "message m { required fixed_len_byte_array(16) app (UUID); required fixed_len_byte_array(12) took (INTERVAL); }";
        let schema = Arc::new(parquet::schema::parser::parse_message_type(schema).unwrap());
        let mut writer = parquet::file::writer::SerializedFileWriter::new(Vec::new(), schema, Arc::default()).unwrap();
        let mut group = writer.next_row_group().unwrap();
        for value in [Vec::from_iter(0..16), [0_u32, 1, 250].map(u32::to_le_bytes).concat()] {
            let mut column = group.next_column().unwrap().unwrap();
            column.typed::<FixedLenByteArrayType>().write_batch(&[value.into()], None, None).unwrap();
            column.close().unwrap();
        }
        group.close().unwrap();
        let rows = Rows::new(Bytes::from(writer.into_inner().unwrap())).unwrap().next_rows().unwrap();
        assert_eq!(rows, b"00010203-0405-0607-0809-0a0b0c0d0e0f,86400250ms\n");
    }
}
