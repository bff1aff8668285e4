//! Writes a response as JSON, or its rows as CSV.

use crate::cache::responses::SerializedResponse;
use hourmark_model::zone::Zone;
use hourmark_result_rows::csv::Dialect;
use hourmark_result_rows::{Caveats, Cell, Comparison, Coverage, Measured, Row, Times, Value, to_csv};
use serde::Serialize;
use xxhash_rust::xxh3::xxh3_128;

/// The format that a client accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// The whole response.
    Json,
    /// Only its rows.
    Csv,
}

/// A response that is ready to be sent.
#[derive(Debug, PartialEq, Eq)]
pub enum Body {
    /// A JSON object.
    Json(SerializedResponse),
    /// A table.
    Csv(Box<Csv>),
}

/// The rows of a response, and the fields that are sent as headers because a table has no place for them.
#[derive(Debug, PartialEq, Eq)]
pub struct Csv {
    /// The header line and the rows.
    pub table: SerializedResponse,
    /// The `cursor` of the next page.
    pub next: Option<String>,
    /// The field `overflowed` of the response.
    pub overflowed: Option<bool>,
    /// The field `coverage` of the response.
    pub coverage: Option<Coverage>,
    /// The field `compared_coverage` of the response.
    pub compared_coverage: Option<Coverage>,
}

/// A row whose CSV ends with its start in a time zone, because the other times are in UTC. Its JSON is that of the row.
#[derive(Serialize)]
#[serde(transparent)]
pub struct WithLocalTime<R> {
    row: R,
    #[serde(skip)]
    local_time: Option<String>,
}

impl<R> WithLocalTime<R> {
    /// Adds the column if there is a `zone`. `start` returns a time in RFC 3339.
    pub fn new(row: R, start: impl FnOnce(&R) -> &str, zone: Option<&Zone>) -> WithLocalTime<R> {
        let local_time = zone.map(|zone| {
            let local = start(&row).parse().map(|start| zone.rules.to_datetime(start));
            local.map(|local| local.strftime("%F %T").to_string()).unwrap_or_default()
        });
        WithLocalTime { row, local_time }
    }
}

impl<R: Row> Row for WithLocalTime<R> {
    fn cells(&self) -> Vec<Cell<'_>> {
        let mut cells = self.row.cells();
        cells.extend(self.local_time.iter().map(|time| Cell::new("local_time", Value::text(time))));
        cells
    }
}

/// A row that can be compared with an earlier time range.
pub(super) trait ComparedRow: Row {
    /// Returns its statistics, and their comparison if the earlier range has events.
    fn comparison(&self) -> (&Measured, Option<&Comparison>);
}

/// A row whose CSV ends with its earlier statistics, their changes and their time range. Its JSON is that of the row.
#[derive(Serialize)]
#[serde(transparent)]
struct WithChanges<'a, R> {
    row: &'a R,
    #[serde(skip)]
    earlier: &'a Times,
}

impl<R: ComparedRow> Row for WithChanges<'_, R> {
    fn cells(&self) -> Vec<Cell<'_>> {
        let (now, comparison) = self.row.comparison();
        let mut cells = self.row.cells();
        cells.extend(Comparison::earlier_cells(comparison, now));
        cells.extend(Comparison::change_cells(comparison, now));
        cells.extend(Comparison::range_cells(self.earlier));
        cells
    }
}

/// A response that has rows.
pub trait Tabular: Serialize {
    /// Returns its rows.
    fn to_csv(&self) -> Csv;
}

/// The statistics that the header of a table without rows names. The further columns depend on the request.
pub const FIXED_COLUMNS: &str = "count,late,average_ms,min_ms,max_ms,median_ms,sum_ms";

impl Encoding {
    /// Writes a response in this format.
    pub fn write(self, response: &impl Tabular) -> Body {
        match self {
            Encoding::Json => Body::Json(SerializedResponse::of(response)),
            Encoding::Csv => Body::Csv(Box::new(response.to_csv())),
        }
    }
}

impl Csv {
    /// Writes these rows, or if there are none, a header of `empty_columns`.
    pub fn of(rows: &[impl Row], empty_columns: &[&str]) -> Csv {
        match rows.first() {
            Some(first) => Csv::from_text(to_csv(Dialect::Spreadsheet, &first.cells(), rows.iter().map(Row::cells))),
            None => Csv::empty(empty_columns),
        }
    }

    /// Like [`Csv::of`], with the columns of the comparison if the query has an `earlier` range.
    pub(super) fn compared(rows: &[impl ComparedRow], earlier: Option<&Times>, empty_columns: &[&str]) -> Csv {
        match earlier {
            Some(earlier) => {
                Csv::of(&Vec::from_iter(rows.iter().map(|row| WithChanges { row, earlier })), empty_columns)
            }
            None => Csv::of(rows, empty_columns),
        }
    }

    /// Writes a table that has a header of `columns` and no rows.
    pub fn empty(columns: &[&str]) -> Csv {
        Csv::from_text(columns.join(",") + "\r\n")
    }

    /// Returns the table with the coverage of a response.
    #[must_use]
    pub fn with_coverage(self, caveats: &Caveats) -> Csv {
        Csv { coverage: caveats.coverage.clone(), compared_coverage: caveats.compared_coverage.clone(), ..self }
    }

    pub(super) fn new(table: SerializedResponse) -> Csv {
        Csv { table, next: None, overflowed: None, coverage: None, compared_coverage: None }
    }

    fn from_text(text: String) -> Csv {
        let hash = xxh3_128(text.as_bytes());
        Csv::new(SerializedResponse::new(text.into_bytes(), hash))
    }
}
