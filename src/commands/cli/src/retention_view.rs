//! Describes the retained events for `hourmark status`.

use crate::cluster_view::{self, ClusterView};
use hourmark_client::{Client, Error};
use hourmark_query::events::RetainedEvents;
use indicatif::HumanBytes;
use std::time::Duration;

/// Returns how far back they reach; `None` if a partition has no leader to say it.
pub async fn fetch(client: &Client, view: &ClusterView, timeout: Duration) -> Result<Option<RetainedEvents>, Error> {
    if cluster_view::led(view) < view.partitions.len() {
        return Ok(None);
    }
    client.ask("/v1/events/retention", timeout).await.map(Some)
}

/// Returns a line break and a note, if the cluster retains events.
pub fn note(events: &RetainedEvents) -> Option<String> {
    Some(format!("\nevents are retained since {}, in {} per copy", events.since.as_ref()?, HumanBytes(events.bytes)))
}
