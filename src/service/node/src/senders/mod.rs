//! Remembers which services have recently sent which telemetry to this node, and tells other nodes. Nothing is stored.

mod instances;

pub use instances::{Instances, Reported};

use super::peers;
use bytes::Bytes;
use cluster::Cluster;
use cluster::environment::lock;
use hourmark_model::format::NodeRequest;
use hourmark_model::format::codec;
use hourmark_server::ingest::otlp::{Flaw, Shown};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

const _: () = assert!(NodeRequest::MetricSenders as u8 != hourmark_query::MESSAGE_VERSION);
const _: () = assert!(NodeRequest::SpanSenders as u8 != hourmark_query::MESSAGE_VERSION);

/// SDKs export their metrics every minute, and a load balancer spreads the exports over the nodes.
const REMEMBERED_FOR: Duration = Duration::from_mins(10);

/// Bounds the memory and the response.
const APPS_MAX: usize = 10_000;

/// When each app has last sent one kind of telemetry, and what was noted about it. Cheap to clone.
#[derive(Clone)]
pub struct Senders<Note = ()> {
    request: NodeRequest,
    seen: Arc<Mutex<BTreeMap<String, (Instant, Note)>>>,
}

/// When an app has sent request histograms, in ms since the Unix epoch, and why they cannot count.
pub type HistogramNote = (u64, Option<Flaw>);

/// When an app has sent request histograms, in ms since the Unix epoch, and what they show.
pub type ContentNote = (u64, Shown);

impl Senders {
    pub fn of_metrics() -> Senders {
        Senders { request: NodeRequest::MetricSenders, seen: Arc::default() }
    }

    pub fn of_spans() -> Senders {
        Senders { request: NodeRequest::SpanSenders, seen: Arc::default() }
    }
}

impl Senders<HistogramNote> {
    pub fn of_histograms() -> Senders<HistogramNote> {
        Senders { request: NodeRequest::HistogramSenders, seen: Arc::default() }
    }
}

impl Senders<ContentNote> {
    pub fn of_contents() -> Senders<ContentNote> {
        Senders { request: NodeRequest::HistogramContents, seen: Arc::default() }
    }
}

impl<Note: Clone + Ord + Serialize + DeserializeOwned> Senders<Note> {
    pub fn note<'a>(&self, apps: impl ExactSizeIterator<Item = (&'a str, Note)>) {
        let mut seen = lock(&self.seen);
        if seen.len() + apps.len() > APPS_MAX {
            seen.retain(|_, (time, _)| time.elapsed() < REMEMBERED_FOR);
        }
        for (app, note) in apps {
            if seen.len() < APPS_MAX || seen.contains_key(app) {
                seen.insert(app.to_owned(), (Instant::now(), note));
            }
        }
    }

    /// An empty note takes no bytes, so the response is then a list of names.
    pub fn serve(&self) -> Bytes {
        codec::seal_value(self.request as u8, &self.recent())
    }

    /// Returns the apps of this node, and of the nodes with a replica that respond before the deadline. The greatest note of an app wins.
    pub async fn of_cluster(&self, cluster: &Cluster, deadline: Instant) -> BTreeMap<String, Note> {
        let mut apps = self.recent();
        let responses = peers::ask_holders::<Vec<(String, Note)>>(cluster, self.request, deadline).await;
        apps.extend(responses.into_values().flatten());
        apps.sort_unstable();
        let mut greatest = BTreeMap::new();
        greatest.extend(apps);
        greatest
    }

    /// Returns the apps of this node, by name.
    pub fn recent(&self) -> Vec<(String, Note)> {
        let mut seen = lock(&self.seen);
        seen.retain(|_, (time, _)| time.elapsed() < REMEMBERED_FOR);
        seen.iter().map(|(app, (_, note))| (app.clone(), note.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::format::golden;

    #[tokio::test]
    async fn the_layout_of_contents_never_changes() {
        let senders = Senders::of_contents();
        senders
            .note([("shop", (1_799_000_000_000, Shown { has_unknown_outcome: true, has_route: false }))].into_iter());
        golden::check("histogram-contents", &senders.serve());
    }

    #[tokio::test(start_paused = true)]
    async fn senders_are_bounded_and_forgotten() {
        let senders = Senders::of_metrics();
        let apps = Vec::from_iter((0..=APPS_MAX).map(|number| number.to_string()));
        senders.note(apps.iter().map(|app| (app.as_str(), ())));
        assert_eq!(senders.recent().len(), APPS_MAX);
        tokio::time::advance(REMEMBERED_FOR).await;
        assert_eq!(senders.recent(), []);
    }
}
