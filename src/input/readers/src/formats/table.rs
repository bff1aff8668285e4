//! Reads CSV and similar tables: finds the header, the separator, and the cells of a row.
//!
//! This module splits rows itself instead of using a CSV library. Libraries treat a stray quote as the start of a multiline cell, and so
//! silently swallow the following rows. They also cannot say where a file may be cut so that its parts can be read in parallel.

use super::target::Target;
use crate::Reason;
use crate::cells::record::{Cell, Cells, VALUE, shown};
use crate::cells::time::looks_like_time;
use crate::charset::text;
use crate::columns::tools::{IIS, Numbers, Tool, W3C_LOG};
use crate::columns::{AmbiguousColumns, COLUMNS_MAX, Choice, Column, choose, is_usual_name, tool_of};
use crate::ndjson::LINE_BYTES_MAX;
use crate::option_values::Unit;
use crate::optional::{Optional, OptionalField};
use crate::options::Options;
use crate::rules::{Detail, RowError, time_of};
use crate::syntax::BYTE_ORDER_MARK;
use crate::vector::{find, positions};
use hourmark_model::domain::LabelName;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The name of a table whose cells are separated by commas.
pub const CSV_NAME: &str = "CSV";

const SEPARATORS: [u8; 4] = *b",;\t|";

/// Lines in which the header is looked for.
pub const HEADER_LINES_MAX: usize = 50;

/// Rows below a header that give samples of its columns.
const SAMPLED_ROWS: usize = 10;

/// The start of the header of a log in the W3C extended format, which IIS and CloudFront write.
const W3C_HEADER: &[u8] = b"#Fields:";

/// The columns that JMeter writes by default, also when it is told to write no header.
const JMETER_COLUMNS: [&str; 17] = [
    "timeStamp",
    "elapsed",
    "label",
    "responseCode",
    "responseMessage",
    "threadName",
    "dataType",
    "success",
    "failureMessage",
    "bytes",
    "sentBytes",
    "grpThreads",
    "allThreads",
    "URL",
    "Latency",
    "IdleTime",
    "Connect",
];

/// How many of these columns all versions of JMeter write. The remaining columns are identified only in a row that has all of them.
const JMETER_COLUMNS_MIN: usize = 8;

/// What a column is read for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Role {
    /// A bit for each of the [`Cells`] that it fills.
    cells: u8,
    optional: Option<OptionalField>,
    is_label: bool,
}

/// The form of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    pub separator: u8,
    /// The number of its columns, without unnamed ones at the end.
    pub width: usize,
    /// The header and the lines above it.
    pub top: Vec<Vec<u8>>,
    pub is_w3c: bool,
    pub names: Vec<String>,
    /// The role of each column, up to the last column that is used.
    roles: Vec<Role>,
    /// See [`Choice::labels`].
    labels: Vec<(LabelName, usize)>,
    /// `top` without trailing whitespace, and `names`, as sets. Bad rows are looked up in both, at a cost that must not grow with the
    /// header.
    top_set: BTreeSet<Vec<u8>>,
    name_set: BTreeSet<String>,
}

/// A quote opens a cell, and none closes it.
#[derive(Debug, PartialEq, Eq)]
pub struct Unclosed;

/// Calls `each` with the number and the text of every cell. Returns how many there are.
///
/// This defines how a row is read. The executor is faster, and leaves unusual rows to this function.
#[inline]
pub fn split<'a>(line: &'a [u8], separator: u8, mut each: impl FnMut(usize, Cell<'a>)) -> Result<usize, Unclosed> {
    let (mut rest, mut number) = (line, 0);
    loop {
        let in_quotes = if matches!(rest, [b'"' | b' ', ..]) { quoted(rest, separator)? } else { None };
        let (cell, end) = in_quotes.unwrap_or_else(|| {
            let end = find(rest, 0, [separator]).unwrap_or(rest.len());
            (Cow::Borrowed(rest[..end].trim_ascii()), end)
        });
        each(number, cell);
        number += 1;
        match rest.get(end + 1..) {
            Some(next) => rest = next,
            None => return Ok(number),
        }
    }
}

/// Returns the quoted cell at the start of `text` and its end, or `None` if the cell is not quoted. For example, `"Search" page` is not a
/// quoted cell, and keeps its quotes.
fn quoted(text: &[u8], separator: u8) -> Result<Option<(Cell<'_>, usize)>, Unclosed> {
    let blanks = |text: &[u8]| text.iter().take_while(|byte| **byte == b' ' && separator != b' ').count();
    let start = blanks(text) + 1;
    if text.get(start - 1) != Some(&b'"') {
        return Ok(None);
    }
    let (mut at, mut unescaped, mut copied) = (start, Vec::new(), start);
    loop {
        at += memchr::memchr(b'"', &text[at..]).ok_or(Unclosed)? + 1;
        if text.get(at) != Some(&b'"') {
            break;
        }
        unescaped.extend_from_slice(&text[copied..at]);
        at += 1;
        copied = at;
    }
    let (last, end) = (&text[copied..at - 1], at + blanks(&text[at..]));
    let cell = if copied == start { Cow::Borrowed(last) } else { Cow::Owned([&unescaped, last].concat()) };
    Ok(text.get(end).is_none_or(|next| *next == separator).then_some((cell, end)))
}

impl Table {
    /// Returns a table for each separator that splits the line at `header` into names. All columns count as used, but none is assigned to a
    /// cell, so [`Table::cells`] cannot read events from these tables.
    pub fn with_header(lines: &[&[u8]], header: usize) -> Vec<Table> {
        let tables = SEPARATORS
            .into_iter()
            .filter_map(|separator| Some(candidate(lines, header, separator, &Options::default())?.table));
        let with_all_columns = |mut table: Table| {
            table.roles = vec![Role { is_label: true, ..Role::default() }; table.width];
            table.index_header();
            table
        };
        tables.filter(|table| !table.is_w3c && !table.top.is_empty()).map(with_all_columns).collect()
    }

    fn index_header(&mut self) {
        self.top_set = self.top.iter().map(|line| line.trim_ascii_end().to_vec()).collect();
        self.name_set = self.names.iter().cloned().collect();
    }

    /// The cells of a row; `None` for one that has nothing but separators. Sets its `optional` fields.
    #[inline]
    pub fn cells<'a>(
        &self,
        line: &'a [u8],
        detail: Detail,
        optional: &mut Optional<'a>,
    ) -> Result<Option<Cells<'a>>, RowError> {
        // IIS does not quote, so a client may put a quote anywhere. Tomcat quotes cells that have spaces.
        let is_unquoted = self.is_w3c && split(line, self.separator, |_, _| {}) != Ok(self.width);
        let (mut cells, mut filled) = (Cells::default(), 0);
        let mut each = |column: usize, cell: Cell<'a>| {
            if !cell.is_empty() {
                filled = column + 1;
            }
            let Some(role) = self.roles.get(column).filter(|role| **role != Role::default()) else { return };
            for place in positions(role.cells.into()) {
                cells[place] = cell.clone();
            }
            if role.is_label {
                self.add_labels(column, &cell, optional);
            }
            if let Some(field) = role.optional {
                optional.set_cell(field, cell);
            }
        };
        let count = if is_unquoted {
            Ok(line.split(|byte| *byte == self.separator).fold(0, |column, cell| {
                each(column, Cow::Borrowed(cell.trim_ascii()));
                column + 1
            }))
        } else {
            split(line, self.separator, each)
        };
        match count {
            Ok(_) if filled == 0 => Ok(None),
            Ok(count) if count >= self.width && filled <= self.width => Ok(Some(cells)),
            _ => Err(detail.error(Reason::InvalidRow, || self.row_message(count))),
        }
    }

    /// Returns the cells of a row that has too few or too many columns, as far as their places tell.
    #[cold]
    pub fn misplaced_cells<'a>(&self, line: &'a [u8]) -> Cells<'a> {
        let mut cells = Cells::default();
        // The cells before an unclosed quote are as good as any.
        _ = split(line, self.separator, |column, cell| {
            for place in self.roles.get(column).into_iter().flat_map(|role| positions(role.cells.into())) {
                cells[place] = cell.clone();
            }
        });
        cells
    }

    #[inline(never)]
    fn add_labels(&self, column: usize, cell: &[u8], optional: &mut Optional<'_>) {
        for (name, _) in self.labels.iter().filter(|(_, at)| *at == column) {
            optional.labels.add_cell(name, cell);
        }
    }

    #[cold]
    fn row_message(&self, count: Result<usize, Unclosed>) -> String {
        let width = self.width;
        match count {
            Err(Unclosed) => "the row has an unclosed quote".to_owned(),
            Ok(count) if count < width => format!("the row has only {count} of {width} columns"),
            Ok(count) => format!(
                "the row has {count} columns instead of {width}; quote any value that contains {:?}",
                char::from(self.separator)
            ),
        }
    }

    /// Returns whether a line that is not an event is a title, a repeated header, or a comment.
    pub fn is_no_row(&self, line: &[u8]) -> bool {
        let is_comment = line.starts_with(b"# ") || (self.is_w3c && line.starts_with(b"#"));
        is_comment || self.top_set.contains(line.trim_ascii_end())
    }

    /// Returns whether a line is a header whose columns differ from those of this table.
    #[inline(always)]
    pub fn is_other_header(&self, line: &[u8]) -> bool {
        // Every line passes through here on a single thread, so this must be fast. Most rows are ruled out by the digits of their timestamp
        // in the first 32 bytes, which are counted without a branch.
        let digits =
            line.first_chunk::<32>().map(|start| start.iter().map(|byte| u8::from(byte.is_ascii_digit())).sum::<u8>());
        // Four digits or colons in a row indicate a year, a Unix time or a time of day. Names such as `p95` or `field_1` have fewer.
        let has_time = || line.windows(4).any(|run| run.iter().all(|byte| matches!(byte, b'0'..=b'9' | b':')));
        digits.is_none_or(|digits| digits < 10) && !has_time() && self.names_other_columns(line)
    }

    #[cold]
    fn names_other_columns(&self, line: &[u8]) -> bool {
        let line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line).trim_ascii_end();
        let differ = |names: &[String]| {
            let width = names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
            width != self.width || (0..width).any(|column| self.uses(column) && names[column] != self.names[column])
        };
        if line.len() > LINE_BYTES_MAX || self.top_set.contains(line) {
            return false;
        }
        if let Some(names) = line.strip_prefix(W3C_HEADER) {
            return differ(&cells_of(names.trim_ascii(), b' '));
        }
        let is_header = |separator: u8| {
            let names = cells_of(line, separator);
            let mut known =
                names.iter().filter(|name| !name.is_empty() && (self.name_set.contains(*name) || is_usual_name(name)));
            known.nth(1).is_some() && (separator != self.separator || differ(&names))
        };
        SEPARATORS.into_iter().any(|separator| line.contains(&separator) && is_header(separator))
            && !self.is_no_row(line)
    }

    /// Returns whether a line above the header looks like a valid row, as it would if it belonged to an earlier header.
    fn has_row_above(&self) -> bool {
        let is_row = |cells: Cells<'_>| {
            looks_like_time(&text(&time_of(&cells))) && cells[VALUE].first().is_some_and(u8::is_ascii_digit)
        };
        // In a W3C log, each line that is not a directive is a row, whatever its columns are.
        if self.is_w3c && self.top.iter().any(|line| line.first().is_some_and(u8::is_ascii_digit)) {
            return true;
        }
        self.top.iter().any(|line| {
            self.cells(line, Detail::ReasonOnly, &mut Optional::default()).ok().flatten().is_some_and(is_row)
        })
    }

    /// Returns the used columns and their uses.
    pub fn targets(&self) -> Vec<(usize, Target)> {
        let labels = self.labels.iter().enumerate().map(|(index, (_, column))| (*column, Target::Label(index)));
        let others = self.roles.iter().enumerate().flat_map(|(column, role)| {
            let targets = positions(role.cells.into()).map(Target::Cell).chain(role.optional.map(Target::Optional));
            targets.map(move |target| (column, target))
        });
        others.chain(labels).collect()
    }

    /// Whether events are made of this column.
    pub fn uses(&self, column: usize) -> bool {
        self.roles.get(column).is_some_and(|role| *role != Role::default())
    }

    /// Whether this column has an optional field, and nothing that an event needs.
    pub fn is_optional(&self, column: usize) -> bool {
        self.roles.get(column).is_some_and(|role| role.cells == 0 && (role.optional.is_some() || role.is_label))
    }

    /// Whether this column is read only for the trace ID or the error message.
    pub fn only_annotates(&self, column: usize) -> bool {
        self.roles.get(column).is_some_and(|role| {
            role.cells == 0 && !role.is_label && role.optional.is_some_and(OptionalField::only_annotates)
        })
    }

    /// Reads weights from the column with this name, or with this number from 1, if there is one.
    pub fn use_weights(&mut self, name: &str) {
        let by_name = self.names.iter().rposition(|known| known == name);
        let by_number = || name.parse::<usize>().ok()?.checked_sub(1).filter(|column| *column < self.width);
        let is_free =
            |column: &usize| self.roles.get(*column).is_none_or(|role| role.cells == 0 && role.optional.is_none());
        if let Some(column) = by_name.or_else(by_number).filter(is_free) {
            for role in &mut self.roles {
                role.optional.take_if(|field| *field == OptionalField::Weight);
            }
            self.role(column).optional = Some(OptionalField::Weight);
        }
    }

    fn role(&mut self, column: usize) -> &mut Role {
        self.roles.resize(self.roles.len().max(column + 1), Role::default());
        &mut self.roles[column]
    }

    /// Returns the name of the format for users.
    pub fn name(&self) -> &'static str {
        match self.separator {
            _ if self.is_w3c => W3C_LOG,
            b',' => CSV_NAME,
            b'\t' => "TSV",
            b';' => "semicolon-separated CSV",
            _ => "pipe-separated CSV",
        }
    }
}

/// A line that may be the header.
struct Candidate {
    table: Table,
    columns: Vec<Column>,
    /// Rows below it that have its width.
    rows: usize,
}

/// Detects a table. Returns `None` if the lines are not a table, and an error with the format's name if the columns cannot be chosen.
pub fn recognise(lines: &[&[u8]], options: &Options) -> Option<Result<(Table, Choice), AmbiguousColumns>> {
    let mut best: Option<((usize, usize), &'static str, String)> = None;
    let places = (0..lines.len().min(HEADER_LINES_MAX)).flat_map(|line| SEPARATORS.map(|separator| (line, separator)));
    for Candidate { mut table, columns, rows } in
        places.filter_map(|(line, separator)| candidate(lines, line, separator, options))
    {
        let is_data = columns.iter().any(|column| looks_like_time(&column.name));
        let why = match choose(&columns, writer_of(&columns, lines).as_ref(), options) {
            _ if is_data => {
                let [app, time, value] = [("app", "1"), ("time", "2"), ("value", "3")]
                    .map(|(flag, number)| options.voice.option(flag, number));
                format!("it has no header; select the columns by number, for example {app} {time} {value}")
            }
            Ok(choice) => {
                for (place, column) in choice.columns.iter().enumerate() {
                    column.iter().for_each(|column| table.role(*column).cells |= 1 << place);
                }
                for (field, column) in &choice.optional {
                    table.role(*column).optional = Some(*field);
                }
                for (_, column) in &choice.labels {
                    table.role(*column).is_label = true;
                }
                table.labels.clone_from(&choice.labels);
                if table.has_row_above() {
                    let header = shown(&text(table.top.last()?));
                    return Some(Err((
                        table.name(),
                        format!(
                            "the columns change at the header {header}; send the lines from that header on separately"
                        ),
                    )));
                }
                table.index_header();
                return Some(Ok((table, choice)));
            }
            Err(why) => why,
        };
        if (table.separator == b'|' && is_log_line(&columns))
            || has_access_time(&columns)
            || (table.separator == b',' && splits_time(&columns))
        {
            continue;
        }
        // Titles are padded to the width of the table, but name fewer columns.
        let named = if is_data { 0 } else { columns.iter().filter(|column| !column.name.is_empty()).count() };
        let rank = (named, usize::from(is_data) * table.width);
        // Rows with line breaks in a cell are not counted, so a header with usual names is enough.
        let has_header = table.top.len() == 1 && lines.len() > 1 && super::logs::is_header(lines[0]);
        let is_table = has_header || (rows > 0 && 2 * rows >= (lines.len() - table.top.len()).min(SAMPLED_ROWS));
        let is_below_data = best.as_ref().is_some_and(|(rank, ..)| rank.0 == 0);
        if is_table && !is_below_data && best.as_ref().is_none_or(|(other, ..)| rank > *other) {
            best = Some((rank, table.name(), why));
        }
    }
    best.map(|(_, name, why)| Err((name, why)))
}

/// Returns whether a line that is not a usable header looks like a log line: a cell has text around its time, or has key-value pairs.
/// Selecting columns by number would then not help.
fn is_log_line(cells: &[Column]) -> bool {
    let has_clock =
        |text: &str| text.as_bytes().windows(5).any(|run| matches!(run, [b'0'..=b'9', b':', _, b'0'..=b'9', b':']));
    cells.iter().any(|cell| {
        (has_clock(&cell.name) && !looks_like_time(&cell.name)) || (cell.name.contains('=') && !cell.name.contains('?'))
    })
}

/// Returns whether the first cell has other words before the time of an access log. The separators are then those of a user agent.
fn has_access_time(cells: &[Column]) -> bool {
    let after_bracket = cells[0].name.split_once(" [").and_then(|(_, rest)| rest.split_once("] "));
    after_bracket.is_some_and(|(time, _)| looks_like_time(time))
}

/// Returns whether a comma is the decimal mark of a time with text after it, as in `20:15:03,123 INFO` of Python's logging and Log4j.
fn splits_time(cells: &[Column]) -> bool {
    cells.windows(2).any(|pair| {
        matches!(pair[0].name.as_bytes(), [.., b':', _, _, b':', b'0'..=b'9', b'0'..=b'9'])
            && matches!(
                pair[1].name.as_bytes(),
                [b'0'..=b'9', b'0'..=b'9', b'0'..=b'9', b' ' | b'\t' | b']' | b':' | b'|', ..]
            )
    })
}

/// The tool that has written a table. Servers use the same W3C field for seconds and milliseconds, so the unit needs evidence.
fn writer_of(columns: &[Column], lines: &[&[u8]]) -> Option<Tool<'static>> {
    let tool = *tool_of(columns)?;
    if ![IIS, W3C_LOG].contains(&tool.name) {
        return Some(tool);
    }
    let directive = |name: &str| lines.iter().find_map(|line| line.strip_prefix(name.as_bytes())).map(text);
    let has_three_decimals = columns
        .iter()
        .any(|column| column.name == tool.value && matches!(column.sample.as_bytes(), [.., b'.', _, _, _]));
    let is_unit_proven = match directive("#Software:") {
        None if directive("#Start-Date:").is_some() => {
            return Some(Tool {
                name: "an ASP.NET Core log",
                unit: Some(Unit::Milliseconds),
                numbers: Numbers::Any,
                ..tool
            });
        }
        software if tool.name == IIS => {
            software.is_none_or(|software| software.contains("Microsoft") || software.contains("IIS"))
        }
        software => software.is_some_and(|software| software.contains("Tomcat")) || has_three_decimals,
    };
    Some(if is_unit_proven { tool } else { Tool { name: W3C_LOG, unit: None, ..tool } })
}

fn cells_of(line: &[u8], separator: u8) -> Vec<String> {
    let mut cells = Vec::new();
    let count = split(line, separator, |column, cell| {
        cells.extend((column <= COLUMNS_MAX).then(|| text(&cell).trim().to_owned()))
    });
    if count.is_ok_and(|count| count <= COLUMNS_MAX) { cells } else { Vec::new() }
}

fn candidate(lines: &[&[u8]], number: usize, separator: u8, options: &Options) -> Option<Candidate> {
    let (line, mut top) = (lines[number], number + 1);
    let w3c = line.strip_prefix(W3C_HEADER).map(<[u8]>::trim_ascii);
    let (mut names, separator) = match w3c {
        Some(names) => {
            let row = lines[top..].iter().find(|line| !line.starts_with(b"#"));
            (cells_of(names, b' '), if row.is_some_and(|row| row.contains(&b'\t')) { b'\t' } else { b' ' })
        }
        None => (cells_of(line, separator), separator),
    };
    if number == 0
        && names.iter().any(|name| looks_like_time(name))
        && let Some(numbered) = without_header(&names, options)
    {
        (names, top) = (numbered, 0);
    }
    while names.pop_if(|name| name.is_empty()).is_some() {}
    if names.len() < 2 {
        return None;
    }
    let (mut columns, mut rows) =
        (names.into_iter().map(|name| Column::new(name, String::new())).collect::<Vec<_>>(), 0);
    for row in lines[top..].iter().take(SAMPLED_ROWS).map(|row| cells_of(row, separator)) {
        if row.get(columns.len()..).is_some_and(|more| more.iter().all(String::is_empty)) {
            rows += 1;
            // A number is a better sample than the dash or the word that stands for a missing value.
            let has_digit = |text: &str| text.bytes().any(|byte| byte.is_ascii_digit());
            for (column, cell) in columns.iter_mut().zip(row) {
                if column.sample.is_empty() || (!has_digit(&column.sample) && has_digit(&cell)) {
                    column.sample = cell;
                }
            }
        }
    }
    let top = lines[..top].iter().map(|line| line.to_vec()).collect();
    let names = columns.iter().map(|column| column.name.clone()).collect();
    let table = Table {
        names,
        separator,
        width: columns.len(),
        top,
        is_w3c: w3c.is_some(),
        roles: Vec::new(),
        labels: Vec::new(),
        top_set: BTreeSet::new(),
        name_set: BTreeSet::new(),
    };
    Some(Candidate { table, columns, rows })
}

/// Returns names for the columns of a table without a header, whose first row is `row`. Returns `None` unless the user selects columns by
/// number, or the table is JMeter's.
fn without_header(row: &[String], options: &Options) -> Option<Vec<String>> {
    let is_number = |text: &str| text.parse::<u64>().is_ok();
    let is_jmeter = row.len() >= JMETER_COLUMNS_MIN
        && is_number(&row[1])
        && ["true", "false"].contains(&row[7].to_lowercase().as_str());
    let known = match row.len() {
        _ if !is_jmeter => &JMETER_COLUMNS[..0],
        17 => &JMETER_COLUMNS[..],
        _ => &JMETER_COLUMNS[..JMETER_COLUMNS_MIN],
    };
    let name = |column: usize| known.get(column).map_or(format!("column {}", column + 1), |name| (*name).to_owned());
    (is_jmeter || options.value.as_deref().is_some_and(is_number)).then(|| (0..row.len()).map(name).collect())
}
