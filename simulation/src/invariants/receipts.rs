//! A repeated request gets the same answer however often it is sent.
//!
//! Source: docs/start/guarantees.md, "Exactly once": the repeat of a request that was counted is a duplicate, and the same
//! sequence with another body is refused.

use super::violation::Violation;
use serde_json::Value;

const NAME: &str = "receipts-stable";

/// Checks the answer to the repeat of an acked request with so many events.
pub fn check_repeat(events: u64, answer: &Value) -> Result<(), Violation> {
    if answer["accepted"] == 0 && answer["duplicate"] == events && answer["rejected"] == 0 {
        return Ok(());
    }
    Err(Violation::new(NAME, format!("a retry of an acknowledged request with {events} events returned {answer}")))
}

/// Checks the answer to another body with the sequence of an acked request.
pub fn check_reused_sequence(status: u16, answer: &Value) -> Result<(), Violation> {
    if status == 409 && answer["code"] == "sequence_reused" {
        return Ok(());
    }
    Err(Violation::new(NAME, format!("reusing a sequence number with a different body returned {status} {answer}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_repeated_request_is_a_duplicate_and_nothing_else() {
        check_repeat(3, &json!({"accepted": 0, "duplicate": 3, "rejected": 0})).unwrap();
        assert!(check_repeat(3, &json!({"accepted": 3, "duplicate": 0, "rejected": 0})).is_err());
        assert!(check_repeat(3, &json!({"accepted": 1, "duplicate": 2, "rejected": 0})).is_err());
        check_reused_sequence(409, &json!({"code": "sequence_reused"})).unwrap();
        assert!(check_reused_sequence(200, &json!({"accepted": 3})).is_err());
    }
}
