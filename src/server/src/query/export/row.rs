//! A row of an export, and its columns in the formats that have some.

use crate::query::csv::{LAST_COLUMNS, status_counts};
use hourmark_model::domain::Minute;
use hourmark_table::Measured;
use hourmark_table::Milliseconds;
use std::ops::Range;

/// The numbers of an app or route in a period.
pub struct Row<'a> {
    pub app: &'a str,
    /// Set in all rows of an export, or in none.
    pub route: Option<&'a str>,
    pub period: Range<Minute>,
    pub measured: Measured,
}

/// A value of a row. The optional kinds are those of columns that can be null.
#[derive(Debug, Clone)]
pub enum Cell<'a> {
    Text(&'a str),
    Time(Minute),
    Count(u64),
    Ms(Milliseconds),
    Share(f64),
    OptionalCount(Option<u64>),
    OptionalShare(Option<f64>),
    OptionalText(Option<String>),
}

impl Cell<'_> {
    /// Returns whether it has a value; `None` if its column cannot be null.
    pub fn is_present(&self) -> Option<bool> {
        match self {
            Cell::Text(_) | Cell::Time(_) | Cell::Count(_) | Cell::Ms(_) | Cell::Share(_) => None,
            Cell::OptionalCount(count) => Some(count.is_some()),
            Cell::OptionalShare(share) => Some(share.is_some()),
            Cell::OptionalText(text) => Some(text.is_some()),
        }
    }
}

impl<'a> Row<'a> {
    /// The names of its cells. They are those of the other answers as CSV.
    pub fn names(&self) -> Vec<String> {
        let Measured { numbers, below, apdex, slo, .. } = &self.measured;
        let always = ["app_id", "from", "to", "count", "late", "average_ms", "min_ms", "max_ms", "median_ms", "sum_ms"];
        let mut names = always.map(str::to_owned).to_vec();
        names.extend(numbers.quantiles.iter().map(|quantile| format!("q{}", quantile.q)));
        names.extend(below.iter().flat_map(|_| ["below_count", "below_share"].map(str::to_owned)));
        names.extend(apdex.iter().map(|_| "apdex_value".to_owned()));
        names.extend(slo.iter().map(|_| "slo_spent".to_owned()));
        names.extend(LAST_COLUMNS.map(str::to_owned));
        names.extend(self.route.map(|_| "route".to_owned()));
        names
    }

    /// Its values.
    pub fn cells(&self) -> Vec<Cell<'a>> {
        let Measured { numbers, below, apdex, slo, .. } = &self.measured;
        let mut cells = vec![Cell::Text(self.app), Cell::Time(self.period.start), Cell::Time(self.period.end)];
        cells.extend([numbers.count, numbers.late].map(Cell::Count));
        cells.extend(
            [numbers.average_ms, numbers.min_ms, numbers.max_ms, numbers.median_ms, numbers.sum_ms].map(Cell::Ms),
        );
        cells.extend(numbers.quantiles.iter().map(|quantile| Cell::Ms(quantile.value_ms)));
        cells.extend(below.iter().flat_map(|below| [Cell::Count(below.count), Cell::Share(below.share)]));
        cells.extend(apdex.iter().map(|apdex| Cell::Share(apdex.value)));
        cells.extend(slo.iter().map(|slo| Cell::Share(slo.spent)));
        cells.extend([
            Cell::OptionalCount(numbers.error_count),
            Cell::OptionalShare(numbers.error_rate),
            Cell::OptionalCount(numbers.outcome_count),
            Cell::OptionalText(numbers.statuses.as_ref().map(status_counts)),
            Cell::OptionalCount(numbers.sample_count),
        ]);
        cells.extend(self.route.map(Cell::Text));
        cells
    }
}
