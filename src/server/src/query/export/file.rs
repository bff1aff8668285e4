//! Writes the rows of an export part by part, in any of its formats. Pure.

use super::columnar::Parquet;
use super::row::{Cell, Row};
use crate::http::Problem;
use hourmark_model::domain::{Minute, ResponseTime, Rollup, Route, SketchConfig};
use hourmark_query::error::Error;
use hourmark_query::request::measures::Measures;
use hourmark_query::response::overview::Point;
use hourmark_query::scan::Scan;
use hourmark_scan::{RouteFilter, SeriesRollups, Spans};
use hourmark_table::Times;
use hourmark_table::csv;
use serde::Serialize;

/// The format of an export.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Csv,
    Ndjson,
    Parquet,
}

impl Format {
    /// Reads the parameter `format`.
    pub fn parse(text: Option<&str>) -> Result<Format, Problem> {
        let Some(text) = text else { return Ok(Format::Csv) };
        let named = [Format::Csv, Format::Ndjson, Format::Parquet].into_iter().find(|format| format.name() == text);
        named.ok_or_else(|| Problem::bad_parameter("format", format!("must be csv, ndjson or parquet, not {text:?}")))
    }

    /// Its name in the parameter, and at the end of files' names.
    pub fn name(self) -> &'static str {
        match self {
            Format::Csv => "csv",
            Format::Ndjson => "ndjson",
            Format::Parquet => "parquet",
        }
    }

    /// Its `Content-Type`.
    pub fn media_type(self) -> &'static str {
        match self {
            Format::Csv => "text/csv; charset=utf-8",
            Format::Ndjson => "application/x-ndjson",
            Format::Parquet => "application/vnd.apache.parquet",
        }
    }
}

/// An export that is being written.
pub struct File {
    periods: Spans,
    /// Whether the rows are those of routes.
    has_routes: bool,
    measures: Measures,
    writer: Writer,
}

/// Each has what is written, but not taken yet.
enum Writer {
    Csv(Box<csv::Writer>),
    Ndjson(Vec<u8>),
    Parquet(Box<Parquet>),
}

#[derive(Serialize)]
struct Line<'a> {
    app_id: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    route: Option<&'a str>,
    #[serde(flatten)]
    point: Point,
}

impl File {
    /// Begins a file for the pages of this scan.
    pub fn new(format: Format, scan: &Scan, measures: Measures, sketch: &SketchConfig) -> Result<File, Error> {
        // All rows have the same columns, and a file has them even if it gets no row.
        let mut any = Rollup::default();
        any.record(ResponseTime(1), false, sketch);
        let has_routes = scan.routes == RouteFilter::Each;
        let any =
            Row { app: "", route: has_routes.then_some(""), period: Minute(0)..Minute(1), measured: measures.of(&any) };
        let writer = match format {
            Format::Csv => {
                let mut writer = csv::Writer::new(csv::Dialect::Spreadsheet);
                writer.write_row(any.names());
                Writer::Csv(Box::new(writer))
            }
            Format::Ndjson => Writer::Ndjson(Vec::new()),
            Format::Parquet => Writer::Parquet(Box::new(Parquet::new(&any).map_err(failed)?)),
        };
        Ok(File { periods: scan.periods.clone(), has_routes, measures, writer })
    }

    /// Adds the rows of a page, and returns the next bytes of the file, which may be none.
    pub fn add(&mut self, page: &[SeriesRollups]) -> Result<Vec<u8>, Error> {
        let has_routes = self.has_routes;
        // A scan of routes also returns each app as a whole. With those rows, a sum over the file would count events twice.
        for series in page.iter().filter(|series| series.route.is_some() == has_routes) {
            let route = series.route.as_ref().map(Route::as_str);
            for (place, rollup) in &series.rollups {
                let period = self
                    .periods
                    .0
                    .get(*place)
                    .ok_or_else(|| failed("the result contains a period that was not requested"))?;
                let row =
                    Row { app: series.app.as_str(), route, period: period.clone(), measured: self.measures.of(rollup) };
                match &mut self.writer {
                    Writer::Csv(writer) => write_csv(writer, &row).map_err(failed)?,
                    Writer::Ndjson(bytes) => write_line(bytes, row).map_err(failed)?,
                    Writer::Parquet(parquet) => parquet.add(&row).map_err(failed)?,
                }
            }
        }
        Ok(match &mut self.writer {
            Writer::Csv(writer) => writer.take(),
            Writer::Ndjson(bytes) => std::mem::take(bytes),
            Writer::Parquet(parquet) => parquet.end_page().map_err(failed)?,
        })
    }

    /// The last bytes of the file.
    pub fn finish(self) -> Result<Vec<u8>, Error> {
        match self.writer {
            Writer::Csv(mut writer) => Ok(writer.take()),
            Writer::Ndjson(bytes) => Ok(bytes),
            Writer::Parquet(parquet) => parquet.finish().map_err(failed),
        }
    }
}

fn write_line(bytes: &mut Vec<u8>, Row { app, route, period, measured }: Row<'_>) -> serde_json::Result<()> {
    serde_json::to_writer(
        &mut *bytes,
        &Line { app_id: app, route, point: Point { times: Times::from(&period), measured } },
    )?;
    bytes.push(b'\n');
    Ok(())
}

/// Numbers are written as JSON has them, so both have the same digits.
fn write_csv(writer: &mut csv::Writer, row: &Row<'_>) -> serde_json::Result<()> {
    let mut field = Vec::new();
    for cell in row.cells() {
        field.clear();
        match cell {
            Cell::Text(text) => field.extend(csv::escape_formula(text).as_bytes()),
            Cell::Time(time) => field.extend(csv::spreadsheet_time(&time.to_string()).as_bytes()),
            Cell::Count(count) | Cell::OptionalCount(Some(count)) => serde_json::to_writer(&mut field, &count)?,
            Cell::Ms(ms) => serde_json::to_writer(&mut field, &ms)?,
            Cell::Share(share) | Cell::OptionalShare(Some(share)) => serde_json::to_writer(&mut field, &share)?,
            Cell::OptionalText(Some(text)) => field.extend(text.as_bytes()),
            Cell::OptionalCount(None) | Cell::OptionalShare(None) | Cell::OptionalText(None) => {}
        }
        writer.write_field(&field);
    }
    writer.end_row();
    Ok(())
}

fn failed(why: impl std::fmt::Display) -> Error {
    Error::Failed(format!("cannot write the export: {why}"))
}
