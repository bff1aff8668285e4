//! Shows why notifications are not delivered, for `hourmark status` and `hourmark notify list`.

use hourmark_admin_api::NotificationHealth;

/// Says that deliveries to a receiver fail.
pub fn failure(name: &str, since: &str, error: &str) -> String {
    format!("receiver {name} has been failing since {since}: {error}")
}

/// Returns a warning for each failing receiver, for a mute of all apps, and for each limit of detection that is not a [`problems`] entry.
pub fn warnings(health: &NotificationHealth) -> Vec<String> {
    let failing = health.failing.iter().map(|receiver| failure(&receiver.name, &receiver.since, &receiver.error));
    let muted = "all notifications are muted; run `hourmark notify unmute --all` to resume them";
    let detection = health.detection.iter().filter(|warning| !warning.degraded).map(|warning| warning.detail.clone());
    failing.chain(health.muted.then(|| muted.to_owned())).chain(detection).collect()
}

/// Returns the faults of detection that need a repair.
pub fn problems(health: &NotificationHealth) -> impl Iterator<Item = String> {
    health.detection.iter().filter(|warning| warning.degraded).map(|warning| warning.detail.clone())
}
