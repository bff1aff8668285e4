//! After an erasure no query returns the name, and the dry run had counted it in each store that did.
//!
//! Source: docs/guides/deleting-data.md.

use super::violation::Violation;
use serde_json::Value;

/// Checks a dry run against the response to a later query. `field` points to the count for the query's store.
pub fn was_counted(name: &str, dry_run: &Value, field: &str, response: &str) -> Result<(), Violation> {
    // A slow disk or a missing file keeps it from counting everything, which it must admit.
    let is_incomplete = field.starts_with("/details") && dry_run["details"]["incomplete"] == true;
    if is_incomplete || !response.contains(name) || dry_run.pointer(field).and_then(Value::as_u64) > Some(0) {
        return Ok(());
    }
    Err(Violation::new(
        "erased-everywhere",
        format!("a query returns {name}, but {field} of the dry run lacks it: {dry_run}"),
    ))
}

/// Checks the response to a query after the erasure.
pub fn is_forgotten(name: &str, path: &str, response: &str) -> Result<(), Violation> {
    if !response.contains(name) {
        return Ok(());
    }
    Err(Violation::new("erased-everywhere", format!("GET {path} returns {name} after its erasure")))
}
