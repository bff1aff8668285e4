//! Shows which Kafka records were discarded or read with a fallback, and which nodes read them differently.

use hourmark_admin_api::{ProducerRecords, SourceRecords};
use hourmark_client::{Client, Error};
use hourmark_model::format::RecordCounts;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub async fn fetch_sources(client: &Client, timeout: Duration) -> Result<SourceRecords, Error> {
    client.ask("/v1/cluster/source-records", timeout).await
}

pub async fn fetch_producers(node: &Client, timeout: Duration) -> Result<ProducerRecords, Error> {
    node.ask("/v1/cluster/producer-records", timeout).await
}

/// Returns a warning for each kind of record that `reader` has read in an unusual way, apart from the discarded ones.
pub fn fallbacks(reader: &str, counts: &RecordCounts) -> Vec<String> {
    let kinds = [
        (counts.key_as_app, "lack the app field, so their key is the app"),
        (counts.record_time, "lack the time field, so their Kafka timestamp is the time"),
        (counts.no_route_field, "lack the named route field"),
        (counts.no_status_field, "lack the named status field"),
        (counts.no_weight_field, "lack the named weight field"),
        (counts.before_since, "are left out by --since"),
    ];
    let found = kinds.into_iter().filter(|(count, _)| *count > 0);
    let compacted = (counts.compacted > 0)
        .then(|| format!("{reader}: Kafka's compaction removed {} records before they were read", counts.compacted));
    found.map(|(count, what)| format!("{reader}: {count} of {} records {what}", counts.read)).chain(compacted).collect()
}

pub fn source_warnings(records: &SourceRecords) -> impl Iterator<Item = String> {
    records.source_records.iter().flat_map(|(name, counts)| fallbacks(&format!("source {name}"), counts))
}

/// `nodes`: by name.
pub fn producer_warnings(nodes: &BTreeMap<String, ProducerRecords>) -> impl Iterator<Item = String> {
    nodes.iter().flat_map(|(node, ProducerRecords { counts, .. })| {
        let port = format!("the Kafka port of {node}");
        let RecordCounts { read, discarded, .. } = counts;
        let discards = (*discarded > 0).then(|| {
            format!("{port} has discarded {discarded} of {read} records; run `hourmark bad-records` to see examples")
        });
        discards.into_iter().chain(fallbacks(&port, counts))
    })
}

/// Describes each setting that differs between the nodes that have a Kafka port.
pub fn differences(nodes: &BTreeMap<String, ProducerRecords>) -> impl Iterator<Item = String> {
    let settings = BTreeSet::from_iter(nodes.values().flat_map(|node| node.mapping.keys()));
    settings.into_iter().filter_map(|setting| {
        let mut by_value = BTreeMap::<String, Vec<&str>>::new();
        for (name, node) in nodes.iter().filter(|(_, node)| !node.mapping.is_empty()) {
            let value = node.mapping.get(setting).map_or("not set".to_owned(), |value| format!("{value:?}"));
            by_value.entry(value).or_default().push(name);
        }
        let values = Vec::from_iter(by_value.iter().map(|(value, nodes)| format!("{value} on {}", nodes.join(", "))));
        (values.len() > 1).then(|| format!("the nodes' Kafka mappings differ: {setting} is {}", values.join(", but ")))
    })
}
