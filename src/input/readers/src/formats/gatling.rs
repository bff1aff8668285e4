//! Gatling's `simulation.log`: lines with tabs, or the binary records of its newer versions.

use crate::Reason;
use crate::cells::record::{CELLS, Cell, Cells};
use crate::charset::text;
use crate::columns::{Choice, Column};
use crate::ndjson::LINE_BYTES_MAX;
use crate::optional::{Optional, OptionalField};
use crate::rules::{Detail, RowError};
use crate::stages::{HELD_BYTES_MAX, Stage, invalid, put_json_string};
use hourmark_model::domain::{APP_ID_BYTES_MAX, LabelName};
use std::borrow::Cow;
use std::io;

pub const NAME: &str = "Gatling";

/// Follows each group in the field `path`, which names a request as Gatling's report does.
pub const GROUP_SEPARATOR: &str = " / ";

/// The end time of a WebSocket or SSE message that no check has waited for. Such a message has no response time.
const NO_END: i64 = i64::MIN;

const FIELDS: [&str; 6] = ["request", "group", "start", "elapsed_ms", "status", "path"];
const OTHER_RECORDS: [&[u8]; 5] = [b"RUN\t", b"USER\t", b"GROUP\t", b"ERROR\t", b"ASSERTION\t"];

/// The fields that are read from a log of lines.
#[derive(Debug, Clone)]
pub struct Lines {
    columns: [Option<usize>; CELLS],
    optional: Vec<(OptionalField, usize)>,
    labels: Vec<(LabelName, usize)>,
}

impl Lines {
    pub fn new(choice: &Choice) -> Lines {
        Lines { columns: choice.columns, optional: choice.optional.clone(), labels: choice.labels.clone() }
    }

    /// Returns the cells of a line and sets its `optional` fields. Returns `None` for a record that is not a request.
    pub fn cells<'a>(
        &self,
        line: &'a [u8],
        detail: Detail,
        optional: &mut Optional<'a>,
    ) -> Result<Option<Cells<'a>>, RowError> {
        let Some(fields) = fields(line, detail)? else { return Ok(None) };
        for (field, column) in &self.optional {
            optional.set_cell(*field, fields[*column].clone());
        }
        for (name, column) in &self.labels {
            optional.labels.add_cell(name, &fields[*column]);
        }
        Ok(Some(self.columns.map(|column| column.map(|column| fields[column].clone()).unwrap_or_default())))
    }
}

/// The fields of a log of lines; `None` if none of these lines is a request of Gatling.
pub fn columns<'a>(mut lines: impl Iterator<Item = &'a [u8]>) -> Option<Vec<Column>> {
    let fields = lines.find_map(|line| fields(line, Detail::ReasonOnly).ok()?)?;
    let column = |(name, cell): (&str, Cell<'_>)| Column::new(name.to_owned(), text(&cell).into_owned());
    Some(FIELDS.into_iter().zip(fields).map(column).collect())
}

/// Returns the [`FIELDS`] of a line, or `None` for a record that is not a request.
fn fields(line: &[u8], detail: Detail) -> Result<Option<[Cell<'_>; 6]>, RowError> {
    if OTHER_RECORDS.iter().any(|start| line.starts_with(start)) {
        return Ok(None);
    }
    // The fields before the group differ between versions of Gatling.
    let parts: Vec<&[u8]> = line.split(|byte| *byte == b'\t').take(10).collect();
    let number = |digits: &[u8]| std::str::from_utf8(digits).ok()?.parse::<i64>().ok();
    let request = parts.windows(5).skip(1).find_map(|parts| {
        let &[group, name, start, end, status @ (b"OK" | b"KO")] = parts else { return None };
        if number(end)? == NO_END {
            return Some(None);
        }
        let elapsed = Cow::Owned(number(end)?.checked_sub(number(start)?)?.to_string().into_bytes());
        let path = match group {
            [] => Cow::Borrowed(name),
            _ => Cow::Owned(
                [text(group).replace(',', GROUP_SEPARATOR).as_bytes(), name].join(GROUP_SEPARATOR.as_bytes()),
            ),
        };
        Some(Some([
            Cow::Borrowed(name),
            Cow::Borrowed(group),
            Cow::Borrowed(start),
            elapsed,
            Cow::Borrowed(status),
            path,
        ]))
    });
    request
        .filter(|_| parts[0] == b"REQUEST")
        .ok_or_else(|| detail.error(Reason::InvalidRow, || "the line is not a complete Gatling record".to_owned()))
}

/// Whether bytes begin like a binary log: with the record of the run, and a version in it.
pub fn is_binary(head: &[u8]) -> bool {
    matches!(head, [0, 0, 0, 0, 5..=40, b'3'..=b'9', b'.', ..])
}

/// The stage that writes one line of JSON for each request in a binary log.
#[derive(Debug, Default)]
pub struct Records {
    /// The start of the run; other times count from it.
    start_ms: i64,
    /// The texts seen so far. The log spells out each text once, and then refers to it by number.
    texts: Vec<String>,
    texts_bytes: usize,
}

/// Why a record was not read.
enum Stop {
    Incomplete,
    Damaged,
}

impl Stage for Records {
    fn step(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        let mut rest = input;
        while !rest.is_empty() {
            // An incomplete record is parsed again with each block, so its size needs a limit.
            let allowed = &rest[..rest.len().min(LINE_BYTES_MAX)];
            let (mut bytes, known) = (Bytes(allowed), (self.texts.len(), self.texts_bytes));
            match self.record(&mut bytes, out) {
                Ok(()) => rest = &rest[allowed.len() - bytes.0.len()..],
                Err(Stop::Damaged) => {
                    return Err(invalid(
                        "the Gatling log is corrupt, or was written by an unsupported Gatling version",
                    ));
                }
                Err(Stop::Incomplete) if allowed.len() == LINE_BYTES_MAX => {
                    return Err(invalid("a Gatling record is larger than 1 MiB, so the log is probably corrupt"));
                }
                Err(Stop::Incomplete) => {
                    self.texts.truncate(known.0);
                    self.texts_bytes = known.1;
                    if is_end {
                        // This incomplete line is rejected with the error that the input ends in the middle of a value.
                        out.extend_from_slice(b"{\n");
                    }
                    break;
                }
            }
            if self.texts_bytes > HELD_BYTES_MAX {
                return Err(invalid("the Gatling log has more than 64 MiB of distinct names and messages"));
            }
        }
        Ok(input.len() - rest.len())
    }
}

impl Records {
    fn record(&mut self, bytes: &mut Bytes<'_>, out: &mut Vec<u8>) -> Result<(), Stop> {
        match bytes.take(1)?[0] {
            0 => self.run(bytes),
            1 => self.request(bytes, out),
            // A user: scenario, whether it starts, time.
            2 => bytes.take(9).map(drop),
            // A group: start, end, sum of its response times, status.
            3 => self.groups(bytes).and_then(|_| bytes.take(13).map(drop)),
            // An error: message, time.
            4 => self.text(bytes).and_then(|_| bytes.take(4).map(drop)),
            _ => Err(Stop::Damaged),
        }
    }

    fn run(&mut self, bytes: &mut Bytes<'_>) -> Result<(), Stop> {
        let (_version, _simulation) = (bytes.text()?, bytes.text()?);
        let start_ms = i64::from_be_bytes(bytes.array()?);
        let _description = bytes.text()?;
        for _scenario in 0..bytes.count()? {
            bytes.text()?;
        }
        for _assertion in 0..bytes.count()? {
            let length = bytes.count()?;
            bytes.take(length)?;
        }
        *self = Records { start_ms, ..Records::default() };
        Ok(())
    }

    fn request(&mut self, bytes: &mut Bytes<'_>, out: &mut Vec<u8>) -> Result<(), Stop> {
        let (groups, name) = (self.groups(bytes)?, self.text(bytes)?);
        let (start, end) = (i64::from(bytes.number()?), i64::from(bytes.number()?));
        let status = if bytes.take(1)?[0] == 0 { "KO" } else { "OK" };
        let _message = self.text(bytes)?;
        // Gatling subtracts the start of the run, and keeps the low 32 bits.
        if end == i64::from(NO_END.wrapping_sub(self.start_ms) as i32) {
            return Ok(());
        }
        out.extend_from_slice(b"{\"request\":");
        put_json_string(out, &self.texts[name]);
        out.extend_from_slice(b",\"group\":");
        put_json_string(out, groups.last().map_or("", |group| &self.texts[*group]));
        out.extend_from_slice(b",\"path\":");
        put_json_string(out, &self.path(&groups, name));
        let (time, elapsed) = (self.start_ms.saturating_add(start), end - start);
        out.extend(format!(",\"start\":{time},\"elapsed_ms\":{elapsed},\"status\":\"{status}\"}}\n").bytes());
        Ok(())
    }

    /// Returns the name of a request, prefixed with the names of its groups. Outer groups that would not fit into an app name are dropped.
    fn path(&self, groups: &[usize], name: usize) -> String {
        let mut path = self.texts[name].clone();
        for group in groups.iter().rev().map(|group| self.texts[*group].as_str()) {
            if group.len() + GROUP_SEPARATOR.len() + path.len() > APP_ID_BYTES_MAX {
                break;
            }
            path = [group, path.as_str()].join(GROUP_SEPARATOR);
        }
        path
    }

    /// The groups of a record, from the outermost one on.
    fn groups(&mut self, bytes: &mut Bytes<'_>) -> Result<Vec<usize>, Stop> {
        (0..bytes.count()?).map(|_| self.text(bytes)).collect()
    }

    /// Reads a text or a reference to one, and returns its index in `texts`.
    fn text(&mut self, bytes: &mut Bytes<'_>) -> Result<usize, Stop> {
        let number = bytes.number()?;
        let place = (number.unsigned_abs() as usize).checked_sub(1).ok_or(Stop::Damaged)?;
        if number > 0 && place == self.texts.len() {
            let text = bytes.text()?;
            self.texts_bytes += text.len() + size_of::<String>();
            self.texts.push(text);
            return Ok(place);
        }
        if number < 0 && place < self.texts.len() { Ok(place) } else { Err(Stop::Damaged) }
    }
}

/// What is left of the input. Numbers are big-endian.
struct Bytes<'a>(&'a [u8]);

impl<'a> Bytes<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8], Stop> {
        self.0.split_off(..length).ok_or(Stop::Incomplete)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Stop> {
        self.take(N)?.try_into().map_err(|_| Stop::Incomplete)
    }

    fn number(&mut self) -> Result<i32, Stop> {
        self.array().map(i32::from_be_bytes)
    }

    fn count(&mut self) -> Result<usize, Stop> {
        usize::try_from(self.number()?).ok().filter(|count| *count <= 1 << 20).ok_or(Stop::Damaged)
    }

    /// Reads a string as the JVM holds it, in Latin-1 or UTF-16. A long string keeps one character more than an app may have, so that it is
    /// still rejected.
    fn text(&mut self) -> Result<String, Stop> {
        let length = self.count()?;
        let (bytes, kept) = (self.take(length)?, APP_ID_BYTES_MAX + 1);
        match if length == 0 { 0 } else { self.take(1)?[0] } {
            0 => Ok(bytes.iter().take(kept).map(|byte| char::from(*byte)).collect()),
            1 => {
                let units = bytes.as_chunks::<2>().0.iter().map(|pair| u16::from_le_bytes(*pair));
                Ok(char::decode_utf16(units).take(kept).map(|letter| letter.unwrap_or('\0')).collect())
            }
            _ => Err(Stop::Damaged),
        }
    }
}
