//! Each receiver learns the current state of every open incident of its apps, unless that very incident is acknowledged or muted.
//!
//! Source: docs/start/guarantees.md, "Notifications".

use super::violation::Violation;
use serde_json::Value;

/// An incident escalates when four times as many requests fail. A higher factor leaves room for the noise of short periods.
const MUCH_WORSE: f64 = 6.0;

/// Checks what a webhook knows. `entries` are those that it has accepted, and `incident` is as the cluster lists it.
pub fn webhook_informed(name: &str, entries: &[&Value], incident: &Value) -> Result<(), Violation> {
    let own = Vec::from_iter(entries.iter().copied().filter(|entry| entry["id"] == incident["id"]));
    if own.is_empty() {
        return Err(violation(name, incident, "has not heard of it"));
    }
    knows_how_bad(name, &own, incident)
}

/// Checks what a pager knows, as long as nobody acknowledges an origin. `events` are those that it has accepted, in order.
pub fn pager_informed(name: &str, events: &[&Value], incident: &Value) -> Result<(), Violation> {
    let of_page = Vec::from_iter(events.iter().copied().filter(|event| event["dedup_key"] == incident["page"]));
    let last = of_page.last().and_then(|event| event["event_action"].as_str());
    if last != Some("trigger") {
        return Err(violation(name, incident, &format!("has {last:?} as the last event of its page")));
    }
    let details = of_page.iter().map(|event| &event["payload"]["custom_details"]);
    knows_how_bad(name, &Vec::from_iter(details.filter(|details| details["id"] == incident["id"])), incident)
}

fn knows_how_bad(name: &str, told: &[&Value], incident: &Value) -> Result<(), Violation> {
    let error_rate = |view: &Value| view["current"]["error_rate"].as_f64().unwrap_or(0.0);
    match told.iter().map(|view| error_rate(view)).reduce(f64::max) {
        Some(worst) if error_rate(incident) > MUCH_WORSE * worst => {
            Err(violation(name, incident, &format!("knows of an error rate of at most {worst}")))
        }
        _ => Ok(()),
    }
}

fn violation(name: &str, incident: &Value, what: &str) -> Violation {
    let detail = format!(
        "{} is open, and neither acknowledged nor muted, but {name} {what}: {}",
        incident["id"], incident["summary"]
    );
    Violation::new("kept-informed", detail)
}
