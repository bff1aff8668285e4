//! What the routes that give commands share: how requests are read, and outcomes answered.

use crate::admin::commands::Outcome;
use axum::http::HeaderMap;
use hourmark_admin_api::EraseResponse;
use hourmark_model::domain::{Erased, ProducerId, Selection};
use hourmark_model::format::Command;
use hourmark_server::api::{Given, QueryString};
use hourmark_server::http::Problem;

/// Reads the query string. An empty value is refused: a variable that a script has not set must not widen what is erased.
pub fn read(parameters: &QueryString) -> Result<Given, Problem> {
    match parameters.empty_names()?.first() {
        Some(name) => Err(Problem::bad_parameter(name, "must not be empty")),
        None => parameters.read(),
    }
}

/// The request's `Idempotency-Key`, as the producer that partitions remember it by.
pub fn key(headers: &HeaderMap) -> Result<Option<ProducerId>, Problem> {
    let Some(key) = headers.get("idempotency-key") else { return Ok(None) };
    let key = key.to_str().ok().filter(|key| (1..=200).contains(&key.len()));
    // No producer of events has such a name, because a valid header value does not start with a space. HTTP/2 does not strip them.
    let producer = key.and_then(|key| ProducerId::new(&format!(" {key}"))).filter(|producer| !producer.is_reserved());
    producer
        .map(Some)
        .ok_or_else(|| Problem::bad_parameter("Idempotency-Key", "must have 1 to 200 printable ASCII characters"))
}

/// Returns the command that erases a selection, or only counts it.
pub fn command(selection: Selection, dry_run: bool) -> Command {
    if dry_run { Command::Count(selection) } else { Command::Erase(selection) }
}

/// Describes the outcome of that command.
pub fn response(outcome: Outcome, dry_run: bool) -> EraseResponse {
    let Erased { apps, hours, events } = outcome.erased;
    let pending_nodes = outcome.pending_nodes.into_iter().map(|node| node.0).collect();
    EraseResponse {
        apps,
        hours,
        events,
        dry_run,
        repeated: outcome.is_repeat,
        token: outcome.token.to_string(),
        pending_nodes,
        incidents: None,
        details: None,
    }
}
