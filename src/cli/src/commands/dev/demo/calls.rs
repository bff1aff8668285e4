//! Derives the shop's outgoing calls from its requests.

use hourmark_model::domain::{Event, ms_from_ns};
use serde_json::json;

/// Each service but the storefront, with its callers and the target on which it spends up to half of its time.
const DEPENDENCIES: [(&str, &[&str], &str); 8] = [
    ("search", &["storefront"], "elasticsearch"),
    ("catalog", &["storefront", "search"], "postgresql products"),
    ("cart", &["storefront", "checkout"], "redis"),
    ("checkout", &["storefront"], "postgresql orders"),
    ("payments", &["checkout"], "bank.example"),
    ("accounts", &["storefront"], "postgresql accounts"),
    ("inventory", &["catalog", "checkout"], "postgresql products"),
    ("shipping", &["checkout"], "parcels.example"),
];

/// A slow service is slow by itself, and not because of its target.
const TARGET_MS_MAX: f64 = 60.0;
const NETWORK_MS: f64 = 0.6;

/// Returns the lines for the call that has caused a request, and for the call that it makes.
pub fn lines(request: &Event<'_>) -> Option<String> {
    let (service, callers, target) = DEPENDENCIES.iter().find(|(service, ..)| *service == request.app_id)?;
    let (time, ms) = (request.time.0, ms_from_ns(request.response_time.0.into()));
    let (caller, status) = (callers[time as usize % callers.len()], request.details.outcome.status());
    let incoming = json!({
        "app_id": caller, "target": service, "timestamp": time, "response_time_ms": ms + NETWORK_MS, "status": status,
    });
    let outgoing = json!({
        "app_id": service, "target": target, "timestamp": time, "response_time_ms": (ms / 2.0).min(TARGET_MS_MAX), "error": false,
    });
    Some(format!("{incoming}\n{outgoing}\n"))
}
