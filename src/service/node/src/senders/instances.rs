//! Finds the instances of switched apps whose requests arrive only in a form that does not count, such as spans.
//!
//! The histograms of an instance can reach another node than its spans, and a minute later. So a node keeps such an instance waiting,
//! and asks the others for their reporters. Between nodes, the request is a sealed layout (version 145, CRC32C) without content. The
//! response has [`Reported`] in postcard.

use bytes::Bytes;
use cluster::environment::lock;
use hourmark_model::format::{NodeRequest, codec};
use hourmark_server::ingest::otlp::{Reporter, Unreported};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// SDKs export every minute by default, Spring Boot up to a minute after that, and a Collector adds its own delay.
const PATIENCE: Duration = Duration::from_secs(150);

/// Spans can also arrive after their histogram, for example from a Collector that samples whole traces.
const REMEMBERED_FOR: Duration = Duration::from_mins(5);

/// These bound the memory and the response. An instance has up to three IDs, and shares two of them with its app.
const REPORTED_MAX: usize = 200_000;
const WAITING_MAX: usize = 20_000;

/// The [`Reporter::ids`] that a node has recently seen, or `None` if it may have had no room for some.
pub type Reported = Option<Vec<u64>>;

/// What this node has seen of the instances of switched apps. Cheap to clone.
#[derive(Clone, Default)]
pub struct Instances(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    /// When each ID was last seen.
    reported: BTreeMap<u64, Instant>,
    /// When each instance began to wait.
    waiting: BTreeMap<Unreported, Instant>,
}

impl Instances {
    pub fn note_reporters(&self, reporters: &[Reporter]) {
        let reported = &mut lock(&self.0).reported;
        for id in reporters.iter().flat_map(Reporter::ids) {
            if reported.len() < REPORTED_MAX || reported.contains_key(&id) {
                reported.insert(id, Instant::now());
            }
        }
    }

    pub fn note_unreported(&self, instances: Vec<Unreported>) {
        let Seen { reported, waiting } = &mut *lock(&self.0);
        for instance in instances {
            if waiting.len() < WAITING_MAX && !instance.is_reported(|id| reported.contains_key(&id)) {
                waiting.entry(instance).or_insert_with(Instant::now);
            }
        }
    }

    /// Forgets what is too old to judge by, and returns whether any instance is waiting.
    pub fn expire(&self) -> bool {
        let Seen { reported, waiting } = &mut *lock(&self.0);
        reported.retain(|_, time| time.elapsed() < REMEMBERED_FOR);
        waiting.retain(|_, time| time.elapsed() < REMEMBERED_FOR);
        !waiting.is_empty()
    }

    pub fn serve(&self) -> Bytes {
        codec::seal_value(NodeRequest::HistogramInstances as u8, &self.reported())
    }

    /// Returns the instances that have waited in vain. `of_nodes` has an entry for each live node, which is `None` without a response.
    pub fn settle(&self, of_nodes: &[Reported]) -> Vec<Unreported> {
        let ids: BTreeSet<u64> = of_nodes.iter().flatten().flatten().copied().collect();
        let is_complete = of_nodes.iter().all(Option::is_some);
        let waiting = &mut lock(&self.0).waiting;
        waiting.retain(|instance, _| !instance.is_reported(|id| ids.contains(&id)));
        let overdue = waiting.extract_if(.., |_, since| is_complete && since.elapsed() >= PATIENCE);
        overdue.map(|(instance, _)| instance).collect()
    }

    fn reported(&self) -> Reported {
        let reported = &lock(&self.0).reported;
        (reported.len() < REPORTED_MAX).then(|| reported.keys().copied().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::format::golden;
    use hourmark_server::ingest::otlp::{Flaw, Instance};
    use tokio::time::advance;

    fn instance(name: &str) -> Instance {
        Instance { app: "shop".to_owned(), name: Some(name.to_owned()) }
    }

    fn spans(name: &str) -> Unreported {
        Unreported { instance: instance(name), flaw: Flaw::OnlySpans }
    }

    fn histogram(name: &str) -> Reporter {
        Reporter { instance: instance(name), is_named_like_spans: true }
    }

    #[tokio::test(start_paused = true)]
    async fn only_an_instance_without_a_histogram_on_any_node_is_named() {
        let (own, other) = (Instances::default(), Instances::default());
        let settle = || own.settle(&[own.reported(), other.reported()]);
        own.note_unreported(vec![spans("both"), spans("only-spans")]);
        advance(Duration::from_mins(2)).await;
        assert_eq!(settle(), []);

        other.note_reporters(&[histogram("both")]);
        own.note_unreported(vec![spans("both"), spans("only-spans")]);
        advance(PATIENCE - Duration::from_mins(2)).await;
        assert_eq!(own.settle(&[own.reported(), None]), [], "the silent node may have the histogram");
        assert_eq!(settle(), [spans("only-spans")]);
        assert!(!own.expire());
    }

    #[tokio::test(start_paused = true)]
    async fn an_instance_that_stops_sending_histograms_is_named() {
        let own = Instances::default();
        own.note_reporters(&[histogram("pod")]);
        own.note_unreported(vec![spans("pod")]);
        assert!(!own.expire());
        advance(REMEMBERED_FOR).await;
        own.expire();
        own.note_unreported(vec![spans("pod")]);
        advance(PATIENCE).await;
        assert_eq!(own.settle(&[own.reported()]), [spans("pod")]);
    }

    #[tokio::test]
    async fn a_node_without_room_says_so() {
        let own = Instances::default();
        own.note_unreported((0..=WAITING_MAX).map(|number| spans(&number.to_string())).collect());
        assert_eq!(lock(&own.0).waiting.len(), WAITING_MAX);
        own.note_reporters(&Vec::from_iter((0..REPORTED_MAX).map(|number| histogram(&number.to_string()))));
        assert_eq!(lock(&own.0).reported.len(), REPORTED_MAX);
        assert_eq!(own.reported(), None);
    }

    #[tokio::test]
    async fn the_layout_never_changes() {
        let own = Instances::default();
        own.note_reporters(&[Reporter { is_named_like_spans: false, ..histogram("pod") }]);
        golden::check("histogram-instances", &own.serve());
    }
}
