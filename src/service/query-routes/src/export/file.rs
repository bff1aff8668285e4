//! Writes the rows of an export part by part, in any of its formats. Pure.

use hourmark_model::domain::{LabelName, Minute, ResponseTime, Rollup, Route, SketchConfig};
use hourmark_query::error::Error;
use hourmark_query::lacks::Lacks;
use hourmark_query::request::measures::Measures;
use hourmark_query::scan::Scan;
use hourmark_query::scan::rows::SeriesRows;
use hourmark_result_rows::{Cell, Coverage, Format, Measured, Row, Table, Times, Value};
use hourmark_scan::{RouteFilter, Spans};
use hourmark_server::http::Problem;
use serde::{Serialize, Serializer};
use std::ops::Range;

/// A format of exports.
#[derive(Debug, Clone, Copy)]
pub struct FileType {
    format: Format,
    /// Its value in the parameter `format`, and its file name extension.
    pub name: &'static str,
    /// Its `Content-Type`.
    pub media_type: &'static str,
}

const FILE_TYPES: [FileType; 3] = [
    FileType { format: Format::Csv, name: "csv", media_type: "text/csv; charset=utf-8" },
    FileType { format: Format::Ndjson, name: "ndjson", media_type: "application/x-ndjson" },
    FileType { format: Format::Parquet, name: "parquet", media_type: "application/vnd.apache.parquet" },
];

impl FileType {
    /// Reads the parameter `format`.
    pub fn parse(text: Option<&str>) -> Result<FileType, Problem> {
        let text = text.unwrap_or("csv");
        let named = FILE_TYPES.into_iter().find(|file_type| file_type.name == text);
        named.ok_or_else(|| Problem::bad_parameter("format", format!("must be csv, ndjson or parquet, not {text:?}")))
    }
}

/// An export that is being written.
pub struct File {
    periods: Spans,
    /// The local day on which each period begins, if the request names a time zone.
    days: Option<Vec<String>>,
    /// Whether the rows are those of routes.
    has_routes: bool,
    /// The label, if the rows are those of its values.
    label: Option<LabelName>,
    measures: Measures,
    lacks: Lacks,
    table: Table,
}

/// The statistics of an app, route or label value in a period.
#[derive(Serialize)]
struct ExportRow<'a> {
    app_id: &'a str,
    /// This field and the next two are each set in all rows of an export, or in none.
    #[serde(skip_serializing_if = "Option::is_none")]
    route: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    label: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a str>,
    #[serde(flatten, serialize_with = "as_times")]
    period: Range<Minute>,
    #[serde(flatten)]
    measured: Measured,
    #[serde(skip_serializing_if = "Option::is_none")]
    day: Option<&'a str>,
    /// Only NDJSON has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    coverage: Option<Coverage>,
}

impl File {
    /// Begins a file for the pages of this scan. `days` has the local day of each of its periods, for the column `day`.
    pub fn new(
        file_type: FileType,
        scan: &Scan,
        days: Option<Vec<String>>,
        measures: Measures,
        lacks: Lacks,
        sketch: &SketchConfig,
    ) -> Result<File, Error> {
        // All rows have the same columns, and a file has them even if it gets no row.
        let mut any = Rollup::default();
        any.record(ResponseTime(1), false, sketch);
        let has_routes = scan.routes == RouteFilter::Each;
        let label = scan.labels.group();
        let any = ExportRow {
            app_id: "",
            route: has_routes.then_some(""),
            label: label.map(LabelName::as_str),
            value: label.and(Some("")),
            period: Minute(0)..Minute(1),
            measured: measures.of(&any),
            day: days.as_ref().map(|_| ""),
            coverage: None,
        };
        let table = Table::new(file_type.format, &any).map_err(failed)?;
        Ok(File { periods: scan.periods.clone(), days, has_routes, label: label.cloned(), measures, lacks, table })
    }

    /// Adds the rows of some series, and returns the next bytes of the file, which may be none.
    pub fn add(&mut self, series: &[SeriesRows]) -> Result<Vec<u8>, Error> {
        let label = self.label.as_ref().map(LabelName::as_str);
        let has_groups = self.has_routes || label.is_some();
        // A scan of groups may also return each app as a whole. With those rows, a sum over the file would count events twice.
        for series in series.iter().filter(|series| series.group.is_some() == has_groups) {
            let group = series.group.as_ref().map(Route::as_str);
            for row in &series.rows {
                let period = self
                    .periods
                    .0
                    .get(row.place)
                    .ok_or_else(|| failed("the result contains a period that was not requested"))?;
                let (measured, coverage) = row.measure(&self.measures, &self.lacks, Some(&series.app))?;
                let row = ExportRow {
                    app_id: series.app.as_str(),
                    route: group.filter(|_| self.has_routes),
                    label,
                    value: label.and(group),
                    period: period.clone(),
                    measured,
                    day: self.days.as_ref().map(|days| days[row.place].as_str()),
                    coverage,
                };
                self.table.add(&row).map_err(failed)?;
            }
        }
        self.table.take().map_err(failed)
    }

    /// Returns the last bytes of the file.
    pub fn finish(self) -> Result<Vec<u8>, Error> {
        self.table.finish().map_err(failed)
    }
}

impl Row for ExportRow<'_> {
    fn cells(&self) -> Vec<Cell<'_>> {
        let mut cells = self.measured.cells([
            Cell::new("app_id", Value::text(self.app_id)),
            Cell::new("from", Value::Time(self.period.start)),
            Cell::new("to", Value::Time(self.period.end)),
        ]);
        cells.extend(self.route.map(|route| Cell::new("route", Value::text(route))));
        cells.extend(self.label.map(|label| Cell::new("label", Value::text(label))));
        cells.extend(self.value.map(|value| Cell::new("value", Value::text(value))));
        cells.extend(self.day.map(|day| Cell::new("day", Value::text(day))));
        cells
    }
}

fn as_times<S: Serializer>(period: &Range<Minute>, serializer: S) -> Result<S::Ok, S::Error> {
    Times::from(period).serialize(serializer)
}

fn failed(why: impl std::fmt::Display) -> Error {
    Error::Failed(format!("cannot write the export: {why}"))
}
