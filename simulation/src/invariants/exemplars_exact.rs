//! The exemplars of an app are the selection from all its counted and unerased events, however they were batched, merged and copied.
//!
//! Source: docs/guides/exemplars.md.

use super::violation::Violation;
use crate::observe;
use serde_json::Value;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// An event with a trace ID.
pub struct Annotated {
    pub trace_id: String,
    pub route: &'static str,
    pub time_ms: u64,
    pub response_ms: u64,
    /// `None` for a success. It has no digits, and may be empty.
    pub message: Option<&'static str>,
    /// [`observe::exemplar_drops`] before the event was sent; `None` if a wrong clock may cost it its exemplar.
    pub drops_before: Option<u64>,
}

impl Annotated {
    /// Returns the fields of the exemplar in a response.
    fn fields(&self) -> [&str; 3] {
        [&self.trace_id, self.route, self.message.unwrap_or("")]
    }

    /// The hash by which chance decides.
    fn lot(&self) -> u64 {
        (self.time_ms ^ (self.response_ms * 1_000_000).rotate_left(20)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }
}

/// Checks a response with all exemplars of a kind. In a window that may have lost candidates with a large checkpoint or a wrong clock, any of its events
/// may be selected.
pub fn exemplars_exact(events: &[Annotated], kind: &str, response: &Value) -> Result<(), Violation> {
    let mut windows: BTreeMap<_, Vec<&Annotated>> = BTreeMap::new();
    for event in events.iter().filter(|event| kind == "slowest" || event.message.is_some()) {
        windows.entry((event.route, event.time_ms / 300_000)).or_default().push(event);
    }
    let listed = response["exemplars"].as_array().into_iter().flatten();
    let mut found: Vec<_> = listed
        .map(|one| ["trace_id", "route", "error_message"].map(|field| one[field].as_str().unwrap_or("")))
        .collect();
    let mut expected = Vec::new();
    for mut window in windows.into_values() {
        if kind == "slowest" {
            window.sort_by_key(|event| (Reverse(event.response_ms), event.lot()));
        } else {
            window.sort_by_key(|event| (event.message == Some(""), event.lot()));
            let first = window[0].message;
            window[1..].sort_by_key(|event| event.message == first);
        }
        let is_intact = |event: &Annotated| event.drops_before == Some(observe::exemplar_drops());
        if !window.iter().copied().all(is_intact) {
            // The best candidate wins in any subset of the window that has it.
            let best = window[0];
            window.retain(|event| {
                found.contains(&event.fields()) || (is_intact(best) && event.trace_id == best.trace_id)
            });
        }
        expected.extend(window.into_iter().take(2).map(Annotated::fields));
    }
    expected.sort_unstable();
    found.sort_unstable();
    if found == expected {
        Ok(())
    } else {
        Err(Violation::new("exemplars-exact", format!("the {kind} requests are {found:?} instead of {expected:?}")))
    }
}
