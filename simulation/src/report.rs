//! The outcome of a run.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The outcome of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The name of the invariant that was violated, if any.
    pub violated: Option<String>,
    /// What was seen of the violation.
    pub detail: String,
    /// XXH3 over everything that was recorded, in hexadecimal.
    pub trace: String,
    /// Number of records in the trace.
    pub records: u64,
    /// Simulated time, in seconds.
    pub simulated_s: f64,
    /// Number of acked events.
    pub acked_events: u64,
    /// Number of requests that were sent again.
    pub retried: u64,
    /// For each fault, the longest that a request then waited for its ack at nodes that no fault affected, in ms.
    pub waits_ms: Vec<u64>,
    /// Number of faults that were applied.
    pub faults: u64,
    /// How often each situation was reached, by name.
    pub situations: BTreeMap<String, u64>,
    /// The names of the [exceptions](crate::exceptions) that applied.
    #[serde(default)]
    pub exceptions: Vec<String>,
    /// The last readable lines of the trace, if an invariant was violated.
    pub last_lines: Vec<String>,
}

impl Report {
    /// Whether all invariants held.
    pub fn held(&self) -> bool {
        self.violated.is_none()
    }
}
