//! Shows the state of sources, for `hourmark status` and `hourmark source list`.

use hourmark_admin_api::SourceStatus;
use hourmark_console::output::Table;

/// Returns a row for each source. `node` formats a node number.
pub fn table(sources: &[SourceStatus], node: impl Fn(u64) -> String) -> Table {
    let mut table = Table::new(["source", "topic", "state", "node", "lag_records", "accepted", "rejected"]);
    let number = |number: Option<u64>| number.map(|number| number.to_string()).unwrap_or_default();
    table.rows.extend(sources.iter().map(|source| {
        vec![
            source.name.clone(),
            source.topic.clone(),
            source.state.to_string(),
            source.node.map(&node).unwrap_or_default(),
            number(source.lag_records),
            number(source.accepted),
            number(source.rejected),
        ]
    }));
    table
}

/// Says why a source that should run does not.
pub fn problem(source: &SourceStatus) -> Option<String> {
    let error = source.error.as_ref()?;
    Some(format!("source {} is {}: {error}", source.name, source.state))
}

/// Says that a source skips records. With a wrong field mapping, it would otherwise look healthy.
pub fn rejections(source: &SourceStatus) -> Option<String> {
    let (code, rejected) = (source.last_rejection.as_ref()?, source.rejected?);
    let all = rejected.saturating_add(source.accepted?);
    Some(format!(
        "source {} has rejected {rejected} of {all} records, most recently with {code}; run `hourmark bad-records` to \
         see examples",
        source.name
    ))
}
