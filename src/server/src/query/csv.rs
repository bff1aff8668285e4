//! Converts a JSON response to CSV for spreadsheets.
//!
//! The input is the serialized response, because that is the only complete form of a cached hour or of a page of hours. Numbers are
//! copied as text, so both formats have the same digits.

use hourmark_table::csv::{Dialect, Writer, escape_formula, spreadsheet_time};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The kind of a response, which determines its rows and columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    Hour,
    Hours,
    Summary,
    Apps,
    Top,
    Routes,
    Series,
    Attention,
}

/// A response as CSV.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    /// The header, and a line for each hour or app.
    pub bytes: Vec<u8>,
    /// The `cursor` of the next page.
    pub next: Option<String>,
    /// The field `overflowed` of the response.
    pub overflowed: Option<bool>,
}

/// The columns that follow those that depend on the request, here and in exports. A value that is null or absent is empty.
pub const LAST_COLUMNS: [&str; 5] = ["error_count", "error_rate", "outcome_count", "statuses", "sample_count"];

type Object<'a> = BTreeMap<&'a str, &'a RawValue>;

#[derive(Deserialize)]
struct Page<'a> {
    #[serde(borrow, alias = "apps", alias = "points")]
    hours: Vec<&'a RawValue>,
    /// A ranking of routes also has `apps`, so this cannot be another alias.
    #[serde(borrow, default)]
    routes: Vec<&'a RawValue>,
    next: Option<String>,
    overflowed: Option<bool>,
}

/// A response that is a single row.
#[derive(Deserialize)]
struct Single {
    overflowed: Option<bool>,
}

#[derive(Deserialize)]
struct Quantile<'a> {
    q: f64,
    #[serde(borrow)]
    value_ms: &'a RawValue,
}

const NUMBERS: [&str; 7] = ["count", "late", "average_ms", "min_ms", "max_ms", "median_ms", "sum_ms"];
const MEASURES: [(&str, &str); 4] = [("below", "count"), ("below", "share"), ("apdex", "value"), ("slo", "spent")];
const TIMES: [&str; 6] = ["hour", "since", "from", "to", "first_hour", "last_hour"];

impl Shape {
    /// Returns the columns that come before the quantiles.
    fn columns(self) -> Vec<&'static str> {
        match self {
            Shape::Hour | Shape::Hours => [&["hour", "state"][..], &NUMBERS].concat(),
            Shape::Summary => [&["from", "to", "hours"][..], &NUMBERS].concat(),
            Shape::Apps => vec!["app_id", "first_hour", "last_hour"],
            Shape::Top => [&["app_id"][..], &NUMBERS].concat(),
            Shape::Routes => [&["route"][..], &NUMBERS].concat(),
            Shape::Series => [&["from", "to"][..], &NUMBERS].concat(),
            Shape::Attention => vec!["app_id", "problem", "since", "began_earlier", "route", "of_route"],
        }
    }
}

impl Table {
    /// Converts a JSON response of this shape.
    pub fn of(json: &[u8], shape: Shape) -> serde_json::Result<Table> {
        let Page { hours, routes, next, overflowed } = match shape {
            Shape::Hours | Shape::Apps | Shape::Top | Shape::Routes | Shape::Series => serde_json::from_slice(json)?,
            Shape::Attention => return Table::of_attention(json),
            Shape::Hour | Shape::Summary => {
                let single: Single = serde_json::from_slice(json)?;
                let hours = vec![serde_json::from_slice(json)?];
                Page { hours, routes: Vec::new(), next: None, overflowed: single.overflowed }
            }
        };
        let rows = if shape == Shape::Routes { routes } else { hours };
        let columns = shape.columns();
        let last_columns: &[&str] = if shape == Shape::Apps { &[] } else { &LAST_COLUMNS };
        let mut writer = Writer::new(Dialect::Spreadsheet);
        // Without a row, the columns that depend on the request are unknown, and so is the place of those after them.
        if rows.is_empty() {
            writer.write_row(&columns);
        }
        for (index, row) in rows.into_iter().enumerate() {
            let row: Object<'_> = serde_json::from_str(row.get())?;
            let requested = requested_statistics(&row)?;
            if index == 0 {
                columns.iter().for_each(|column| writer.write_field(column));
                requested.iter().for_each(|(column, _)| writer.write_field(column));
                writer.write_row(last_columns);
            }
            for column in &columns {
                writer.write_field(field(column, row[column])?);
            }
            requested.iter().for_each(|(_, number)| writer.write_field(number));
            for column in last_columns {
                writer.write_field(match row.get(*column).map(|value| value.get()) {
                    None | Some("null") => String::new(),
                    Some(json) if *column == "statuses" => status_counts(&serde_json::from_str(json)?),
                    Some(number) => number.to_owned(),
                });
            }
            writer.end_row();
        }
        Ok(Table { bytes: writer.take(), next, overflowed })
    }

    fn of_attention(json: &[u8]) -> serde_json::Result<Table> {
        const NESTED: [&str; 3] = ["count", "error_rate", "p95_ms"];
        let page: Page<'_> = serde_json::from_slice(json)?;
        let columns = Shape::Attention.columns();
        let mut writer = Writer::new(Dialect::Spreadsheet);
        columns.iter().chain(&NESTED).for_each(|column| writer.write_field(column));
        NESTED.iter().for_each(|column| writer.write_field(format!("usual_{column}")));
        writer.end_row();
        for row in page.hours {
            let row: Object<'_> = serde_json::from_str(row.get())?;
            let mut values: Vec<_> = columns.iter().map(|column| (*column, Some(row[column]))).collect();
            for name in ["current", "usual"] {
                let numbers: Option<Object<'_>> = serde_json::from_str(row[name].get())?;
                values.extend(NESTED.map(|column| (column, numbers.as_ref().map(|numbers| numbers[column]))));
            }
            for (column, value) in values {
                let text = value.filter(|value| value.get() != "null").map(|value| field(column, value));
                writer.write_field(text.transpose()?.unwrap_or_default());
            }
            writer.end_row();
        }
        Ok(Table { bytes: writer.take(), next: None, overflowed: None })
    }
}

/// Formats the column `statuses` as the command line does: `200=12 500=3`.
pub fn status_counts(counts: &BTreeMap<u16, u64>) -> String {
    counts.iter().map(|(status, count)| format!("{status}={count}")).collect::<Vec<_>>().join(" ")
}

/// Returns the name and value of each column that depends on the request: the quantiles, then the other measures.
fn requested_statistics<'a>(row: &Object<'a>) -> serde_json::Result<Vec<(String, &'a str)>> {
    let mut statistics = Vec::new();
    if let Some(&quantiles) = row.get("quantiles") {
        for quantile in serde_json::from_str::<Vec<Quantile<'a>>>(quantiles.get())? {
            statistics.push((format!("q{}", quantile.q), quantile.value_ms.get()));
        }
    }
    for (name, field) in MEASURES {
        if let Some(&measure) = row.get(name) {
            let fields: Object<'a> = serde_json::from_str(measure.get())?;
            statistics.push((format!("{name}_{field}"), fields[field].get()));
        }
    }
    Ok(statistics)
}

fn field(column: &str, value: &RawValue) -> serde_json::Result<String> {
    let is_string = value.get().starts_with('"');
    if !is_string {
        return Ok(value.get().to_owned());
    }
    let text: String = serde_json::from_str(value.get())?;
    Ok(if TIMES.contains(&column) { spreadsheet_time(&text) } else { escape_formula(&text) })
}
