//! `hourmark audit`: shows who has changed the cluster or erased.

use crate::cluster_view::NodeNames;
use hourmark_admin_api::AuditResponse;
use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::failure::Outcome;
use hourmark_console::output;
use hourmark_console::output::times::Clock;
use hourmark_console::output::{Format, Output, Table, json};
use hourmark_console::runtime::block_on;
use hourmark_model::zone::Zone;

/// Show the audit log
///
/// The audit log records who erased, backed up or restored data, who closed incidents, and who changed the cluster, such as its
/// settings, API keys, receivers or nodes. The cluster keeps the newest 4,096 records. They are printed oldest first.
///
/// If a record has no outcome, the operation is still in progress, or its node or client disconnected before the
/// outcome was recorded.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Show the newest 100 records
  hourmark audit

  # Save the whole audit log as CSV
  hourmark audit --limit 4096 -o csv > audit.csv")]
pub struct Arguments {
    /// Number of most recent records to show
    #[arg(long, value_name = "NUMBER", default_value_t = 100)]
    limit: usize,
    /// Time zone for the table: Europe/Paris or +05:30 [default: UTC]
    #[arg(long, visible_alias = "timezone", value_name = "ZONE", allow_hyphen_values = true)]
    tz: Option<Zone>,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
    /// Maximum time to wait for a response
    #[arg(long, value_name = "DURATION", default_value = "10s")]
    timeout: Timeout,
}

/// Fetches and prints the audit log.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let path = format!("/v1/audit?limit={}", arguments.limit);
    let client = arguments.connection.client_with(arguments.timeout)?;
    let audit: AuditResponse = client.ask(&path, arguments.timeout.duration).await?;
    let format = arguments.output.format();
    let names = if format == Format::Table { Some(NodeNames::fetch(&client).await) } else { None };
    let clock = arguments.tz.clone().filter(|_| format == Format::Table).map(|zone| Clock::new(Some(zone)));
    let mut table = Table::new(["time", "who", "from", "node", "what", "outcome"]);
    table.rows.extend(audit.records.iter().cloned().map(|record| {
        vec![
            clock.as_ref().map_or(record.time.clone(), |clock| clock.at(&record.time).strftime("%FT%T%:z").to_string()),
            record.who,
            record.from,
            names.as_ref().map_or_else(|| record.node.to_string(), |names| names.name(record.node)),
            record.what,
            record.outcome.unwrap_or_default(),
        ]
    }));
    output::print(&match format {
        Format::Table => table.to_text(),
        Format::Csv => table.to_csv(),
        Format::Json => json(&audit),
    })
}
