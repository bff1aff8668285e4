//! Events for PagerDuty's Events API v2, which accepts one event per request.

use crate::notification::{Entry, Event, truncate};
use serde_json::{Value, json};

/// The endpoint for accounts in PagerDuty's US service region.
pub const PAGERDUTY_URL: &str = "https://events.pagerduty.com/v2/enqueue";

/// PagerDuty's limit is 1,024 characters.
const SUMMARY_BYTES_MAX: usize = 1024;
/// All tests share a key, so that the next test resolves the alert of one that was interrupted.
const TEST_KEY: &str = "hourmark-test";

pub fn check_key(routing_key: &str) -> Result<(), String> {
    if routing_key.len() != 32 || !routing_key.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err("the PagerDuty key must be the 32-character key of an Events API v2 integration".to_owned());
    }
    Ok(())
}

/// Returns the events to send, in order.
pub fn events(routing_key: &str, entry: &Entry) -> Vec<Value> {
    let finding = &entry.view.finding;
    let dedup_key = if entry.event == Event::Test { TEST_KEY } else { entry.view.page.as_str() };
    let action = |name: &str| json!({"routing_key": routing_key, "dedup_key": dedup_key, "event_action": name});
    let resolve = action("resolve");
    let mut trigger = json!({
        "routing_key": routing_key,
        "dedup_key": dedup_key,
        "event_action": "trigger",
        "client": "Hourmark",
        "client_url": entry.url,
        "payload": {
            "summary": truncate(&entry.text(), SUMMARY_BYTES_MAX),
            "source": finding.app_id,
            "severity": entry.severity,
            "timestamp": finding.since,
            "class": finding.problem,
            "custom_details": entry.view,
        },
    });
    if let Some(example) = &entry.example {
        trigger["payload"]["custom_details"]["exemplar"] = json!(example);
        trigger["links"] = example.trace_url.iter().map(|url| json!({"href": url, "text": "Trace"})).collect();
    }
    match entry.event {
        Event::Opened | Event::Reminder => vec![trigger],
        // An older leader may have queued it. A trigger would open a new alert if somebody has resolved the old one.
        Event::Updated => Vec::new(),
        Event::Acknowledged => vec![action("acknowledge")],
        // PagerDuty only logs a second trigger of an open alert.
        Event::Escalated => vec![resolve, trigger],
        Event::Closed => vec![resolve],
        Event::Test => vec![trigger, resolve],
    }
}
