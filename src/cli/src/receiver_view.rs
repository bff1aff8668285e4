//! Shows why notifications are not delivered, for `hourmark status` and `hourmark notify list`.

use hourmark_api::NotificationHealth;

/// Says that deliveries to a receiver fail.
pub fn failure(name: &str, since: &str, error: &str) -> String {
    format!("receiver {name} has been failing since {since}: {error}")
}

/// Returns a warning for each failing receiver, and one if the cluster is muted.
pub fn warnings(health: &NotificationHealth) -> Vec<String> {
    let failing = health.failing.iter().map(|receiver| failure(&receiver.name, &receiver.since, &receiver.error));
    let muted = "all notifications are muted; run `hourmark notify unmute --all` to resume them";
    failing.chain(health.muted.then(|| muted.to_owned())).collect()
}
