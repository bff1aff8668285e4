//! A row of any query's response, as the command line receives it.

use crate::failure::{Failure, unreadable};
use hourmark_result_rows::{Cell, Comparison, Cut, Incomplete, Measured, SelectedTime, Times, unflatten};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// An hour, a step, a summary, or an app or route of a ranking.
pub struct Row {
    /// Its statistics.
    pub measured: Measured,
    /// Its other fields.
    pub context: Context,
}

/// What a row describes, and what it is compared with. Each kind of row has only some of these fields.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Context {
    /// The app.
    pub app_id: String,
    /// The route.
    pub route: Option<String>,
    /// The start of its time range.
    #[serde(alias = "hour")]
    pub from: String,
    /// The end of its time range.
    pub to: Option<String>,
    /// The state of an hour.
    pub state: Option<String>,
    /// The number of hours of a summary.
    pub hours: Option<u64>,
    /// The earlier statistics, and their changes.
    pub change: Option<Box<Comparison>>,
    /// The earlier time range of a summary.
    pub compared: Option<Times>,
    /// Why that range is incomplete.
    pub compared_incomplete: Option<Incomplete>,
    /// The ranked statistic over time.
    pub curve: Option<Vec<Option<f64>>>,
    /// How the range of a summary was rounded.
    pub cut: Option<Cut>,
    /// What the hours and days of a summary have selected.
    pub selected: Option<SelectedTime>,
    /// Whether the app of a summary had too many routes.
    pub overflowed: Option<bool>,
}

impl Row {
    /// Parses a row.
    pub fn read(json: &RawValue) -> Result<Row, Failure> {
        serde_json::from_str(json.get()).map_err(unreadable)
    }

    /// Returns the earlier statistics.
    pub fn before(&self) -> Option<&Measured> {
        self.context.change.as_ref().map(|change| &change.before)
    }

    /// Returns `keys` and its statistics, with columns for the earlier ones if the result `is_compared`.
    pub fn cells<'a>(&self, keys: Vec<Cell<'a>>, is_compared: bool) -> Vec<Cell<'a>> {
        if is_compared { self.measured.compared_cells(keys, self.before()) } else { self.measured.cells(keys) }
    }
}

impl<'de> Deserialize<'de> for Row {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Row, D::Error> {
        unflatten(deserializer).map(|(measured, context)| Row { measured, context })
    }
}
