//! Notes for stderr that say when a result is less exact than it looks, besides those of its caveats. Pure.

use super::flags::Filter;
use hourmark_model::domain::{LABEL_NAMES_MAX, LABEL_VALUES_MAX, LabelName, ROUTES_MAX, Route, VERSIONS_MAX};
use hourmark_result_rows::Measured;

/// Explains the results whose numbers have `from_buckets`.
pub const FROM_BUCKETS: &str = "some numbers come from histogram buckets, so their percentiles are estimates";

/// Returns the note that weights have contributed to these rows, if they have.
pub fn estimates(rows: &[&Measured]) -> Option<String> {
    let received: u128 = rows.iter().map(|row| u128::from(row.numbers.sample_count.unwrap_or(row.numbers.count))).sum();
    let note = || format!("note: these numbers are estimates from weighted samples (events received: {received})");
    rows.iter().any(|row| row.numbers.sample_count.is_some()).then(note)
}

/// Returns the note that some requests of these rows have no duration, if there are any.
pub fn untimed(rows: &[&Measured]) -> Option<String> {
    hourmark_result_rows::untimed_note(rows.iter().map(|row| &row.numbers)).map(|note| format!("note: {note}"))
}

/// Returns the note that an app had too many routes or label values, given the response's `overflowed` and the query's flags.
pub fn overflow(overflowed: Option<bool>, filter: &Filter, group_by: Option<&str>) -> Option<String> {
    let selected = filter.labels.first().map(|label| label.name.as_str());
    let has_routes = filter.route.is_some() || group_by == Some("route");
    let is_combined = !has_routes && filter.labels.len() + usize::from(group_by.is_some()) > 1;
    let (group, limit) = match group_by.filter(|name| *name != "route").or(selected) {
        None => {
            ("route", format!("{ROUTES_MAX} routes; to stay below the limit, send route templates instead of URLs"))
        }
        Some(_) if is_combined => ("value of a label", format!("{LABEL_VALUES_MAX} values or {VERSIONS_MAX} versions")),
        Some(_) if has_routes => ("route or version", format!("{ROUTES_MAX} routes or {VERSIONS_MAX} versions")),
        Some(LabelName::VERSION) => ("version", format!("{VERSIONS_MAX} versions")),
        Some(name) => (name, format!("{LABEL_VALUES_MAX} values of a label")),
    };
    (overflowed == Some(true)).then(|| {
        let reasons = if group == LabelName::INSTANCE || is_combined { "has expired, it was erased," } else { "was erased" };
        format!(
            "note: some events count in {} instead of their {group}, because it {reasons} or the app exceeded the limit of \
             {limit}",
            Route::OTHER
        )
    })
}

/// Returns the note that an app with these label names may have had no room for more. The names can be from different hours.
pub fn label_limit<'a>(names: impl Iterator<Item = &'a str>) -> Option<String> {
    (names.filter(|name| !LabelName::STANDARD.contains(name)).count() >= LABEL_NAMES_MAX).then(|| {
        format!(
            "note: labels may be missing, because an app has a limit of {LABEL_NAMES_MAX} label names at a time besides {}",
            LabelName::STANDARD.join(", ")
        )
    })
}

/// Names what an event needs to count in a row of `--group-by`.
pub fn group_field(group_by: &str) -> String {
    if group_by == "route" { "a route".to_owned() } else { format!("the label {group_by:?}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standard_names_do_not_count_against_the_limit_of_labels() {
        assert!(label_limit("a b c d e f g version".split(' ')).is_none());
        assert!(label_limit("a b c d e f g h".split(' ')).is_some());
    }
}
