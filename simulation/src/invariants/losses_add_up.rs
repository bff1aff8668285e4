//! Each request that a client has sent is either counted or recorded as lost, and only once.
//!
//! Source: docs/start/guarantees.md, "Lost requests".

use super::Violation;
use serde_json::Value;

/// The requests of an app that were answered and not erased.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Sent {
    /// Those in valid lines.
    pub valid: u64,
    /// Those in invalid lines.
    pub invalid: u64,
}

/// Checks the response of `/v1/top` for one app.
pub fn losses_add_up(app: &str, sent: Sent, top: &Value) -> Result<(), Violation> {
    let number = |value: &Value| value.as_u64().unwrap_or_default();
    let (counted, lost) = (number(&top["apps"][0]["count"]), number(&top["coverage"]["lost"]));
    if sent == (Sent { valid: counted, invalid: lost }) {
        return Ok(());
    }
    let Sent { valid, invalid } = sent;
    let detail = format!("{app} has {counted} counted and {lost} lost requests, instead of {valid} and {invalid}");
    Err(Violation::new("losses-add-up", detail))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_loss_must_be_neither_missing_nor_repeated() {
        let check = |lost: u64| {
            losses_add_up(
                "a",
                Sent { valid: 3, invalid: 2 },
                &json!({"apps": [{"count": 3}], "coverage": {"lost": lost}}),
            )
        };
        assert_eq!([0, 2, 4].map(|lost| check(lost).is_ok()), [false, true, false]);
    }
}
