//! A row of any result, as tables and CSV show it.

use hourmark_result_rows::{Cell, Comparison, Coverage, Measured};

/// An hour, a step, a summary, or an app or route of a ranking.
pub struct Row {
    /// Its statistics.
    pub measured: Measured,
    /// Its other fields.
    pub context: Context,
}

/// What a row describes, and what it is compared with. Each kind of row has only some of these fields.
#[derive(Default)]
pub struct Context {
    /// The app.
    pub app_id: String,
    /// The route, or the value of a label.
    pub route: Option<String>,
    /// The start of its time range.
    pub from: String,
    /// The end of its time range.
    pub to: Option<String>,
    /// The state of an hour.
    pub state: Option<String>,
    /// The number of hours of a summary.
    pub hours: Option<u64>,
    /// The earlier statistics, and their changes.
    pub change: Option<Box<Comparison>>,
    /// The ranked statistic over time.
    pub curve: Option<Vec<Option<f64>>>,
    /// What it lacks.
    pub coverage: Option<Coverage>,
}

impl Row {
    /// Returns the earlier statistics.
    pub fn before(&self) -> Option<&Measured> {
        self.context.change.as_ref().map(|change| &change.before)
    }

    /// Returns `keys` and its statistics, with columns for the earlier ones if the result `is_compared`.
    pub fn cells<'a>(&self, keys: Vec<Cell<'a>>, is_compared: bool) -> Vec<Cell<'a>> {
        if is_compared { self.measured.compared_cells(keys, self.before()) } else { self.measured.cells(keys) }
    }
}
