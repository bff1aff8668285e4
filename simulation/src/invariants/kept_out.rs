//! Who lacks the right gets nothing done: neither a key that is removed or for other apps, nor a node without a good certificate.
//!
//! Source: docs/operations/security.md.

use super::violation::Violation;

/// Checks the status of an answer to events that `who` must not have had acked.
pub fn kept_out(who: &str, host: &str, status: u16) -> Result<(), Violation> {
    match status {
        200 => Err(Violation::new("kept-out", format!("{host} acknowledged events from {who}"))),
        _ => Ok(()),
    }
}
