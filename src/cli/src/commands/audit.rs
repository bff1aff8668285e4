//! `hourmark audit`: shows who has changed the cluster or erased.

use crate::connection::{Connection, timeout};
use crate::failure::Outcome;
use crate::output;
use crate::output::{Format, Output, Table, json};
use hourmark_api::AuditResponse;
use std::time::Duration;

/// Show who has changed the cluster or erased, and when
///
/// The cluster keeps the newest 4,096 records: erasures, changes of the retention, keys and join tokens, nodes that entered, were
/// drained or removed. The oldest is printed first. A record without an outcome is still being carried out, or its node or client went
/// away meanwhile.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  hourmark audit
  hourmark audit --limit 4096 -o csv > audit.csv")]
pub struct Arguments {
    /// How many of the newest records
    #[arg(long, value_name = "NUMBER", default_value_t = 100)]
    limit: usize,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
    /// Give up after this long
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = timeout)]
    timeout: Duration,
}

/// Asks and prints the answer.
pub async fn run(arguments: &Arguments) -> Outcome {
    let path = format!("/v1/audit?limit={}", arguments.limit);
    let audit: AuditResponse = arguments.connection.client()?.ask(&path, arguments.timeout).await?;
    let mut table = Table::new(["time", "who", "from", "node", "what", "outcome"]);
    table.rows.extend(audit.records.iter().cloned().map(|record| {
        vec![
            record.time,
            record.who,
            record.from,
            record.node.to_string(),
            record.what,
            record.outcome.unwrap_or_default(),
        ]
    }));
    output::print(&match arguments.output.format() {
        Format::Table => table.to_text(),
        Format::Csv => table.to_csv(),
        Format::Json => json(&audit),
    })
}
