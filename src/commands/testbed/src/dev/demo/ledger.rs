//! Counts the events that the demo has sent, to show that a failover loses none and repeats none.

use super::TIMEOUT;
use super::shop::WORKER;
use super::traffic::HOUR;
use hourmark_client::Client;
use hourmark_model::domain::{Event, EventTime};
use serde_json::Value;
use std::collections::BTreeMap;

/// The acknowledged events of each app, from the start of an hour.
pub struct Ledger {
    from: EventTime,
    counts: BTreeMap<&'static str, u64>,
}

impl Ledger {
    /// Begins with a full hour, in seconds since the Unix epoch.
    pub fn since(second: u64) -> Ledger {
        Ledger { from: EventTime(second * 1000), counts: BTreeMap::new() }
    }

    pub fn add(&mut self, event: &Event<'static>) {
        // The worker also gets requests as spans, which are sent without waiting for the outcome.
        if event.time >= self.from && event.app_id != WORKER {
            *self.counts.entry(event.app_id).or_default() += u64::from(event.details.weight.0.get());
        }
    }

    /// Asks the cluster for its counts, and says whether they agree. `end` is the first second that has not been sent.
    pub async fn compare(&self, client: &Client, end: u64) -> String {
        let (from, to) = (self.from.hour(), EventTime((end + HOUR) * 1000).hour());
        let top: Value = match client.ask(&format!("/v1/top?from={from}&to={to}&limit=1000"), TIMEOUT).await {
            Ok(top) => top,
            Err(error) => return format!("cannot compare the counts: {error}"),
        };
        let apps = top["apps"].as_array().into_iter().flatten();
        let counted: BTreeMap<&str, u64> =
            apps.filter_map(|app| Some((app["app_id"].as_str()?, app["count"].as_u64()?))).collect();
        let of = |app: &str| counted.get(app).copied().unwrap_or(0);
        match self.counts.iter().find(|(app, sent)| of(app) != **sent) {
            None => format!(
                "the cluster has acknowledged {} events since {from}, and has counted each of them once",
                self.counts.values().sum::<u64>()
            ),
            Some((app, sent)) => format!(
                "warning: the cluster has acknowledged {sent} generated events of {app} since {from}, but counts {}; that is a bug, \
                 unless you have sent or erased events of this app",
                of(app)
            ),
        }
    }
}
