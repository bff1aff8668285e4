//! `hourmark bad-records`: gathers each node's sample of the Kafka records that did not become events.

use crate::cluster_view::{self, ClusterView, NodeNames, NodeView};
use futures::future::join_all;
use hourmark_admin_api::{BadRecordResponse, BadRecordsResponse};
use hourmark_client::Client;
use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::escape::escaped;
use hourmark_console::failure::Outcome;
use hourmark_console::output::{self, Format, Output, Table, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use serde::Serialize;
use std::time::Duration;

const PATH: &str = "/v1/kafka/bad-records";

/// Show Kafka records that did not become events
///
/// Sources skip such records, and producers get no error for them. Each node keeps up to 10 recent examples for each error
/// code in memory, with the first 512 bytes of the value. This command lists those of all nodes, oldest first, and needs an
/// admin key. For a record from a producer, the offset is its position in the batch.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Find out why a source rejects records
  hourmark bad-records
  # Save the examples
  hourmark bad-records -o json > bad-records.json")]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
    /// Maximum time to wait for a response
    #[arg(long, value_name = "DURATION", default_value = "5s")]
    timeout: Timeout,
}

#[derive(Debug, Default, Serialize)]
struct Sample {
    records: Vec<NodeRecord>,
    /// The nodes whose records are not included.
    missing_nodes: Vec<u64>,
}

#[derive(Debug, Serialize)]
struct NodeRecord {
    node: u64,
    #[serde(flatten)]
    record: BadRecordResponse,
}

/// Requests the samples and prints them.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let client = arguments.connection.client_with(arguments.timeout)?;
    // The given address may be the only one that is reachable from here.
    let first: BadRecordsResponse = client.ask(PATH, arguments.timeout.duration).await?;
    let view = cluster_view::fetch(&client, arguments.timeout.duration).await?;
    let names = NodeNames::of(&view);
    let others: Vec<&NodeView> = view.nodes.iter().filter(|node| node.id != first.node).collect();
    let responses = join_all(others.iter().map(|node| fetch(&client, &view, node, arguments.timeout.duration))).await;
    let mut sample = Sample::default();
    sample.add(first);
    for (node, response) in std::iter::zip(others, responses) {
        match response {
            Ok(response) => sample.add(response),
            Err(why) => {
                tell(format_args!("warning: the records of {} are missing: {why}", names.name(node.id)));
                sample.missing_nodes.push(node.id);
            }
        }
    }
    match arguments.output.format() {
        Format::Table if sample.records.is_empty() => output::print("no bad records\n"),
        Format::Table => output::print(&sample.to_text(&names)),
        Format::Csv => output::print(&sample.to_table().to_csv()),
        Format::Json => output::print(&json(&sample)),
    }
}

async fn fetch(
    client: &Client,
    view: &ClusterView,
    node: &NodeView,
    timeout: Duration,
) -> Result<BadRecordsResponse, String> {
    if !node.alive {
        return Err("the node is down".to_owned());
    }
    let client = client.of_node(&node.http_addr, &view.security).map_err(|error| error.to_string())?;
    let response: BadRecordsResponse = client.ask(PATH, timeout).await.map_err(|error| error.to_string())?;
    match response.node == node.id {
        true => Ok(response),
        false => Err(format!("its address {} leads to another node from here", node.http_addr)),
    }
}

impl Sample {
    fn add(&mut self, BadRecordsResponse { node, records }: BadRecordsResponse) {
        self.records.extend(records.into_iter().rev().map(|record| NodeRecord { node, record }));
        // Without the final `Z`, times sort as text whether or not they have a fraction.
        self.records.sort_by_cached_key(|found| found.record.seen_at.trim_end_matches('Z').to_owned());
    }

    /// Returns three lines for each record, because messages and values are too long for columns.
    fn to_text(&self, names: &NodeNames) -> String {
        let paragraphs = self.records.iter().map(|NodeRecord { node, record }| {
            let BadRecordResponse { seen_at, topic, partition, offset, code, message, value } = record;
            let lines = [
                format!("{seen_at} {}: topic {topic}, partition {partition}, offset {offset}", names.name(*node)),
                format!("  {code}: {message}"),
                format!("  {value}"),
            ];
            lines.map(|line| escaped(&line) + "\n").concat()
        });
        paragraphs.collect::<Vec<_>>().join("\n")
    }

    fn to_table(&self) -> Table {
        let mut table = Table::new(["seen_at", "node", "topic", "partition", "offset", "code", "message", "value"]);
        table.rows.extend(self.records.iter().map(|NodeRecord { node, record }| {
            let BadRecordResponse { seen_at, topic, partition, offset, code, message, value } = record.clone();
            vec![seen_at, node.to_string(), topic, partition.to_string(), offset.to_string(), code, message, value]
        }));
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_sorted_by_time_and_cannot_control_the_terminal() {
        let hostile = "\u{1b}[2J\n\u{202e}";
        let mut sample = Sample::default();
        for (node, seen_at) in [(1, "2026-01-01T00:00:00.500Z"), (2, "2026-01-01T00:00:00Z")] {
            let [seen_at, topic, code, message, value] =
                [seen_at, hostile, "code", hostile, hostile].map(str::to_owned);
            let records = vec![BadRecordResponse { seen_at, topic, partition: 0, offset: 7, code, message, value }];
            sample.add(BadRecordsResponse { node, records });
        }
        let text = sample.to_text(&NodeNames::default());
        assert!(text.starts_with("2026-01-01T00:00:00Z node 2: topic "), "{text}");
        assert_eq!((text.lines().count(), text.matches(r"\u{1b}[2J\u{a}\u{202e}").count()), (7, 6), "{text}");
    }
}
