//! Answers as CSV (RFC 4180) that spreadsheets read as it is meant. It is made from the JSON answer, so both have the same digits.

use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// What an answer is of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    Hour,
    Hours,
    Summary,
    Apps,
    Top,
    Series,
}

/// An answer as CSV.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    /// The header, and a line for each hour or app.
    pub text: String,
    /// The `cursor` of the next page.
    pub next: Option<String>,
}

type Object<'a> = BTreeMap<&'a str, &'a RawValue>;

#[derive(Deserialize)]
struct Page<'a> {
    #[serde(borrow, alias = "apps", alias = "points")]
    hours: Vec<&'a RawValue>,
    next: Option<String>,
}

#[derive(Deserialize)]
struct Quantile<'a> {
    q: f64,
    #[serde(borrow)]
    value_ms: &'a RawValue,
}

const NUMBERS: [&str; 7] = ["count", "late", "average_ms", "min_ms", "max_ms", "median_ms", "sum_ms"];
const MEASURES: [(&str, &str); 4] = [("below", "count"), ("below", "share"), ("apdex", "value"), ("slo", "spent")];
const TIMES: [&str; 5] = ["hour", "from", "to", "first_hour", "last_hour"];

impl Shape {
    /// Its columns before those of quantiles.
    fn columns(self) -> Vec<&'static str> {
        match self {
            Shape::Hour | Shape::Hours => [&["hour", "state"][..], &NUMBERS].concat(),
            Shape::Summary => [&["from", "to", "hours"][..], &NUMBERS].concat(),
            Shape::Apps => vec!["app_id", "first_hour", "last_hour"],
            Shape::Top => [&["app_id"][..], &NUMBERS].concat(),
            Shape::Series => [&["from", "to"][..], &NUMBERS].concat(),
        }
    }
}

impl Table {
    /// The table of a JSON answer of this shape.
    pub fn of(json: &[u8], shape: Shape) -> serde_json::Result<Table> {
        let Page { hours: rows, next } = match shape {
            Shape::Hours | Shape::Apps | Shape::Top | Shape::Series => serde_json::from_slice(json)?,
            Shape::Hour | Shape::Summary => Page { hours: vec![serde_json::from_slice(json)?], next: None },
        };
        let columns = shape.columns();
        let (mut header, mut lines) = (columns.join(","), String::new());
        for row in rows {
            let row: Object<'_> = serde_json::from_str(row.get())?;
            let quantiles: Vec<Quantile<'_>> =
                serde_json::from_str(row.get("quantiles").map_or("[]", |all| all.get()))?;
            let measures = measures(&row)?;
            if lines.is_empty() {
                header.extend(quantiles.iter().map(|quantile| format!(",q{}", quantile.q)));
                header.extend(measures.iter().map(|(column, _)| format!(",{column}")));
            }
            let mut cells = columns.iter().map(|name| cell(name, row[name])).collect::<Result<Vec<_>, _>>()?;
            cells.extend(quantiles.iter().map(|quantile| quantile.value_ms.get().to_owned()));
            cells.extend(measures.into_iter().map(|(_, number)| number.to_owned()));
            lines.extend([&cells.join(","), "\r\n"]);
        }
        Ok(Table { text: header + "\r\n" + &lines, next })
    }
}

/// The columns and numbers of what was asked besides quantiles.
fn measures<'a>(row: &Object<'a>) -> serde_json::Result<Vec<(String, &'a str)>> {
    let asked = MEASURES.into_iter().filter_map(|(name, field)| Some((name, field, *row.get(name)?)));
    let number = |(name, field, all): (&str, &str, &'a RawValue)| {
        Ok((format!("{name}_{field}"), serde_json::from_str::<Object<'a>>(all.get())?[field].get()))
    };
    asked.map(number).collect()
}

fn cell(column: &str, value: &RawValue) -> serde_json::Result<String> {
    if !value.get().starts_with('"') {
        return Ok(value.get().to_owned());
    }
    let text: String = serde_json::from_str(value.get())?;
    // With `T` and `Z`, spreadsheets take a time for text.
    Ok(if TIMES.contains(&column) { text.replace('T', " ").replace('Z', "") } else { text_cell(&text) })
}

/// A text that stays one cell, and that no spreadsheet takes for a formula.
pub fn text_cell(text: &str) -> String {
    let guard = if text.trim_start().starts_with(['=', '+', '-', '@', '\'']) { "'" } else { "" };
    match text.contains(['"', ',', ';']) {
        true => format!("\"{guard}{}\"", text.replace('"', "\"\"")),
        false => format!("{guard}{text}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_text() {
        let cells = ["checkout", "=1+1", " @x", "'a", "a,\"b\"", "-a;b"].map(text_cell);
        assert_eq!(cells, ["checkout", "'=1+1", "' @x", "''a", "\"a,\"\"b\"\"\"", "\"'-a;b\""]);
    }
}
