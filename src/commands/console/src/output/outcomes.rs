//! Notes for stderr that say when an error rate leaves out most requests. Pure.

use hourmark_result_rows::Measured;

/// A result with many apps may have the same gap in each of them.
const NOTES_MAX: usize = 5;

/// Returns the note for these rows together, if some of their requests have an outcome, but most do not.
pub fn note<'a>(rows: impl IntoIterator<Item = &'a Measured>) -> Option<String> {
    note_about("the error rate", rows)
}

/// Returns the notes for a total and its apps, each with its name.
pub fn notes(total: Option<&Measured>, apps: &[(&str, &Measured)]) -> Vec<String> {
    let others = apps.iter().filter(|(_, app)| total.is_none_or(|total| total.numbers.count != app.numbers.count));
    let of_apps = others.filter_map(|(name, app)| note_about(&format!("the error rate of {name:?}"), [*app]));
    note(total).into_iter().chain(of_apps).take(NOTES_MAX).collect()
}

fn note_about<'a>(subject: &str, rows: impl IntoIterator<Item = &'a Measured>) -> Option<String> {
    let mut known = 0;
    let mut count = 0;
    for row in rows {
        known += u128::from(row.numbers.outcome_count.unwrap_or(0));
        count += u128::from(row.numbers.count);
    }
    (known > 0 && 2 * known < count)
        .then(|| format!("note: {subject} covers only {known} of {count} requests, because the others have no outcome"))
}
