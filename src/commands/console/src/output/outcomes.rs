//! Notes for stderr that say when an error rate leaves out most requests. Pure.

use hourmark_result_rows::Measured;

/// A result with many apps may have the same gap in each of them.
const NOTES_MAX: usize = 5;

/// Returns the notes for a total and its apps, each with its name.
pub fn notes(total: Option<&Measured>, apps: &[(&str, &Measured)]) -> Vec<String> {
    let of_total = total.and_then(|total| note_about("the error rate", total));
    of_total.into_iter().chain(notes_of_apps(total, apps)).take(NOTES_MAX).collect()
}

/// Like [`notes`], if the total has a note from its coverage.
pub fn notes_of_apps(total: Option<&Measured>, apps: &[(&str, &Measured)]) -> Vec<String> {
    let others = apps.iter().filter(|(_, app)| total.is_none_or(|total| total.numbers.count != app.numbers.count));
    others.filter_map(|(name, app)| note_about(&format!("the error rate of {name:?}"), app)).take(NOTES_MAX).collect()
}

/// Returns the note for a row, if some of its requests have an outcome, but most do not.
fn note_about(subject: &str, row: &Measured) -> Option<String> {
    let known = u128::from(row.numbers.outcome_count.unwrap_or(0));
    let count = u128::from(row.numbers.count);
    (known > 0 && 2 * known < count)
        .then(|| format!("note: {subject} covers only {known} of {count} requests, because the others have no outcome"))
}
