//! A row as named, typed cells, which is what the formats with columns write.

use crate::milliseconds::Milliseconds;
use hourmark_model::domain::Minute;
use serde::Serialize;
use std::borrow::Cow;

/// A row of a result. All rows of one result have the same columns.
pub trait Row: Serialize {
    /// Returns its cells, in the order of the columns.
    fn cells(&self) -> Vec<Cell<'_>>;
}

/// A value with the name of its column.
#[derive(Debug, Clone)]
pub struct Cell<'a> {
    /// The name is kept in parts, because only the header needs it as text.
    prefix: &'static str,
    name: &'static str,
    quantile: Option<f64>,
    /// Has the type of the column even if the cell is null.
    pub(crate) value: Value<'a>,
    /// `None` if the column cannot be null.
    pub(crate) is_null: Option<bool>,
}

/// The content of a cell.
#[derive(Debug, Clone)]
pub enum Value<'a> {
    /// Text, which a third party may have chosen.
    Text(Cow<'a, str>),
    /// A time in RFC 3339, in UTC.
    TimeText(&'a str),
    /// The start of a minute.
    Time(Minute),
    /// A whole number.
    Count(u64),
    /// A response time.
    Ms(Milliseconds),
    /// A fraction, a score or a rate.
    Ratio(f64),
}

impl<'a> Value<'a> {
    /// Returns [`Value::Text`].
    pub fn text(text: impl Into<Cow<'a, str>>) -> Value<'a> {
        Value::Text(text.into())
    }
}

impl<'a> Cell<'a> {
    /// Returns a cell of a column that always has a value.
    pub fn new(name: &'static str, value: Value<'a>) -> Cell<'a> {
        Cell { prefix: "", name, quantile: None, value, is_null: None }
    }

    /// Returns a cell of a column that can be null.
    pub fn nullable<T: Default>(name: &'static str, value: Option<T>, kind: fn(T) -> Value<'a>) -> Cell<'a> {
        Cell { is_null: Some(value.is_none()), ..Cell::new(name, kind(value.unwrap_or_default())) }
    }

    /// Returns a cell of a column such as `q0.99`.
    pub(crate) fn quantile(quantile: f64, value: Milliseconds) -> Cell<'a> {
        Cell::new("q", Value::Ms(value)).of_quantile(quantile)
    }

    /// Appends a quantile to the name of its column.
    pub(crate) fn of_quantile(self, quantile: f64) -> Cell<'a> {
        Cell { quantile: Some(quantile), ..self }
    }

    /// Returns the name of its column.
    pub fn name(&self) -> String {
        let quantile = self.quantile.map(|quantile| quantile.to_string()).unwrap_or_default();
        [self.prefix, self.name, &quantile].concat()
    }
}

/// Appends the same columns of a reference to `cells`, with `prefix` before their names. They are null if there is no reference.
pub fn with_reference<'a>(
    mut cells: Vec<Cell<'a>>,
    prefix: &'static str,
    reference: Option<Vec<Cell<'a>>>,
) -> Vec<Cell<'a>> {
    let is_missing = reference.is_none();
    let reference = reference.unwrap_or_else(|| cells.clone()).into_iter();
    cells.extend(reference.map(|cell| Cell {
        prefix,
        is_null: Some(is_missing || cell.is_null == Some(true)),
        ..cell
    }));
    cells
}
