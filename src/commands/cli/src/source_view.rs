//! Shows the state of sources, for `hourmark status` and `hourmark source list`.

use hourmark_admin_api::{SourceState, SourceStatus};
use hourmark_console::output::Table;
use hourmark_model::format::PrometheusSource;

const TOPIC_COLUMN: usize = 1;

/// Returns a row for each source. `node` formats a node number.
pub fn table(sources: &[SourceStatus], node: impl Fn(u64) -> String) -> Table {
    let columns =
        ["source", "topic", "state", "node", "lag_records", "accepted", "rejected", "lag_seconds", "history_percent"];
    let has_prometheus = sources.iter().any(|source| source.prometheus.is_some());
    let count = columns.len() - if has_prometheus { 0 } else { 2 };
    let mut table = Table::new(columns);
    table.header.truncate(count);
    let number = |number: Option<u64>| number.map(|number| number.to_string()).unwrap_or_default();
    table.rows.extend(sources.iter().map(|source| {
        let prometheus = source.prometheus.as_ref();
        let row = [
            source.name.clone(),
            prometheus.map_or(source.topic.as_str(), |_| "(Prometheus)").to_owned(),
            source.state.to_string(),
            source.node.map(&node).unwrap_or_default(),
            number(source.lag_records),
            number(source.accepted),
            number(source.rejected),
            number(prometheus.and_then(|status| status.lag_seconds)),
            number(prometheus.and_then(|status| status.history_percent).map(u64::from)),
        ];
        row[..count].to_vec()
    }));
    table
}

/// Returns the table as text for a terminal. Only Kafka sources have topics.
pub fn text(sources: &[SourceStatus], node: impl Fn(u64) -> String) -> String {
    let mut table = table(sources, node);
    if !sources.is_empty() && sources.iter().all(|source| source.prometheus.is_some()) {
        for row in table.rows.iter_mut().chain([&mut table.header]) {
            row.remove(TOPIC_COLUMN);
        }
    }
    table.fitted(1)
}

/// Says why a source that should run does not.
pub fn problem(source: &SourceStatus) -> Option<String> {
    let error = source.error.as_ref()?;
    Some(format!("source {} is {}: {error}", source.name, source.state))
}

/// Says that a source which should run is far behind Prometheus.
pub fn lag(source: &SourceStatus) -> Option<String> {
    let seconds = source.prometheus.as_ref()?.lag_seconds?;
    let is_lagging = seconds * 1000 > PrometheusSource::LAG_MS_MAX && source.state != SourceState::Paused;
    is_lagging.then(|| {
        format!("source {} is {seconds} seconds behind, so its apps lack requests and cannot page", source.name)
    })
}

/// Says what a source does not count.
pub fn losses(source: &SourceStatus) -> Vec<String> {
    source
        .prometheus
        .as_ref()
        .map_or_else(|| Vec::from_iter(rejections(source)), |status| status.warnings(&source.name))
}

/// Says that a source skips records. With a wrong field mapping, it would otherwise look healthy.
fn rejections(source: &SourceStatus) -> Option<String> {
    let (code, rejected) = (source.last_rejection.as_ref()?, source.rejected?);
    let all = rejected.saturating_add(source.accepted?);
    Some(format!(
        "source {} has rejected {rejected} of {all} records, most recently with {code}; run `hourmark bad-records` to \
         see examples",
        source.name
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_list_with_a_kafka_source_has_topics() {
        let kafka = json!({"name": "api", "topic": "requests", "state": "running"});
        let status = json!({"skipped": [], "left_out": [], "advice": []});
        let prometheus = json!({"name": "shop", "topic": "", "state": "running", "prometheus": status});
        let sources: [SourceStatus; 2] = serde_json::from_value(json!([prometheus, kafka])).unwrap();
        let has_topics = |sources| text(sources, |id| id.to_string()).contains("topic");
        assert_eq!([has_topics(&sources[..1]), has_topics(&sources)], [false, true]);
    }
}
