//! Notes for stderr that say when a result is less exact than it looks. Pure.

use hourmark_console::output::row::Row;
use hourmark_model::domain::{ROUTES_MAX, Route};

/// Returns the note that weights have contributed to these rows, if they have.
pub fn estimates(rows: &[Row]) -> Option<String> {
    let received: u128 = rows
        .iter()
        .map(|row| u128::from(row.measured.numbers.sample_count.unwrap_or(row.measured.numbers.count)))
        .sum();
    let note = || format!("note: these numbers are estimates from weighted samples (events received: {received})");
    rows.iter().any(|row| row.measured.numbers.sample_count.is_some()).then(note)
}

/// Returns the note that an app had too many routes, given the response's `overflowed`.
pub fn overflow(overflowed: Option<bool>) -> Option<String> {
    (overflowed == Some(true)).then(|| {
        format!(
            "note: some events count in {} instead of their route, because it was erased or the app exceeded the limit of \
             {ROUTES_MAX} routes; to stay below the limit, send route templates instead of URLs",
            Route::OTHER
        )
    })
}
