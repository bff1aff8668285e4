//! Finds the requests of switched apps that arrive only in a form that does not count, such as spans.
//!
//! The histograms of an instance can reach another node than its spans, and a minute later. So a node keeps such an export waiting, and
//! asks the others for their reporters. Between nodes, the request is a sealed layout (version 145, CRC32C) without content. The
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

/// Bounds the memory and the response. An instance has up to three IDs, and shares two of them with its app.
const REPORTED_MAX: usize = 200_000;

/// The losses that may wait. An SDK exports spans every five seconds, so these are about 1,500 instances without a histogram.
const WAITING_MAX: usize = 50_000;

/// The [`Reporter::ids`] that a node has recently seen, or `None` if it may have had no room for some.
pub type Reported = Option<Vec<u64>>;

/// What this node has seen of the instances of switched apps. Cheap to clone.
#[derive(Clone, Default)]
pub struct Instances(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    /// When each ID was last seen.
    reported: BTreeMap<u64, Instant>,
    /// The exports by their hash, and when each began to wait.
    waiting: BTreeMap<u64, (Instant, Unreported)>,
    /// Their number of losses at most.
    waiting_losses: usize,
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

    pub fn note_unreported(&self, mut export: Unreported) {
        let Seen { reported, waiting, waiting_losses } = &mut *lock(&self.0);
        export.remove_reported(|id| reported.contains_key(&id));
        if !export.losses.is_empty() && *waiting_losses < WAITING_MAX {
            *waiting_losses += export.losses.len();
            waiting.entry(export.hash).or_insert((Instant::now(), export));
        }
    }

    /// Forgets what is too old to judge by, and returns whether any export is waiting.
    pub fn expire(&self) -> bool {
        let mut seen = lock(&self.0);
        seen.reported.retain(|_, time| time.elapsed() < REMEMBERED_FOR);
        seen.prune();
        !seen.waiting.is_empty()
    }

    pub fn serve(&self) -> Bytes {
        codec::seal_value(NodeRequest::HistogramInstances as u8, &self.reported())
    }

    /// Returns the exports that have waited in vain. `of_nodes` has an entry for each live node, which is `None` without a response.
    ///
    /// It returns an export again until that is [forgotten](Instances::forget).
    pub fn settle(&self, of_nodes: &[Reported]) -> Vec<Unreported> {
        let ids: BTreeSet<u64> = of_nodes.iter().flatten().flatten().copied().collect();
        let is_complete = of_nodes.iter().all(Option::is_some);
        let mut seen = lock(&self.0);
        seen.waiting.values_mut().for_each(|(_, export)| export.remove_reported(|id| ids.contains(&id)));
        seen.prune();
        let overdue = seen.waiting.values().filter(|(since, _)| is_complete && since.elapsed() >= PATIENCE);
        overdue.map(|(_, export)| export.clone()).collect()
    }

    /// Forgets the export with this hash, once its losses are stored.
    pub fn forget(&self, hash: u64) {
        lock(&self.0).waiting.remove(&hash);
    }

    fn reported(&self) -> Reported {
        let reported = &lock(&self.0).reported;
        (reported.len() < REPORTED_MAX).then(|| reported.keys().copied().collect())
    }
}

impl Seen {
    /// Removes the exports that are too old or have no losses left.
    fn prune(&mut self) {
        self.waiting.retain(|_, (since, export)| since.elapsed() < REMEMBERED_FOR && !export.losses.is_empty());
        self.waiting_losses = self.waiting.values().map(|(_, export)| export.losses.len()).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::Minute;
    use hourmark_model::format::golden;
    use hourmark_server::ingest::otlp::{Flaw, Instance, Losses};
    use tokio::time::advance;

    fn instance(name: &str) -> Instance {
        Instance { app: "shop".to_owned(), name: Some(name.to_owned()) }
    }

    /// Returns an export with a span of each of these instances.
    fn spans(hash: u64, names: &[&str]) -> Unreported {
        let mut losses = Losses::default();
        names.iter().for_each(|name| losses.add(&Arc::new(instance(name)), Flaw::OnlySpans, Minute(10), 1));
        Unreported { hash, losses }
    }

    fn histogram(name: &str) -> Reporter {
        Reporter { instance: instance(name), is_named_like_spans: true }
    }

    #[tokio::test(start_paused = true)]
    async fn only_an_instance_without_a_histogram_on_any_node_loses_its_spans() {
        let (own, other) = (Instances::default(), Instances::default());
        let settle = || own.settle(&[own.reported(), other.reported()]);
        own.note_unreported(spans(1, &["both", "only-spans"]));
        own.note_unreported(spans(2, &["both"]));
        advance(Duration::from_mins(2)).await;
        assert_eq!(settle(), []);

        other.note_reporters(&[histogram("both")]);
        // This is a retry.
        own.note_unreported(spans(1, &["both", "only-spans"]));
        advance(PATIENCE - Duration::from_mins(2)).await;
        assert_eq!(own.settle(&[own.reported(), None]), [], "the silent node may have the histogram");
        assert_eq!(settle(), [spans(1, &["only-spans"])]);
        assert_eq!(settle().len(), 1, "it has not been stored");
        own.forget(1);
        assert!(!own.expire());
    }

    #[tokio::test(start_paused = true)]
    async fn an_instance_that_stops_sending_histograms_loses_its_spans() {
        let own = Instances::default();
        own.note_reporters(&[histogram("pod")]);
        own.note_unreported(spans(1, &["pod"]));
        assert!(!own.expire());
        advance(REMEMBERED_FOR).await;
        own.expire();
        own.note_unreported(spans(2, &["pod"]));
        advance(PATIENCE).await;
        assert_eq!(own.settle(&[own.reported()]), [spans(2, &["pod"])]);
    }

    #[tokio::test]
    async fn a_node_without_room_says_so() {
        let own = Instances::default();
        (0..=WAITING_MAX as u64).for_each(|hash| own.note_unreported(spans(hash, &["pod"])));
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
