//! Remembers which services have recently sent telemetry without requests to this node, and tells other nodes. Nothing is stored.

use super::peers;
use bytes::Bytes;
use cluster::Cluster;
use cluster::environment::lock;
use hourmark_model::compat::{Feature, FeatureLevel as _};
use hourmark_model::format::NodeRequest;
use hourmark_model::format::codec;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

const _: () = assert!(NodeRequest::MetricSenders as u8 != hourmark_query::MESSAGE_VERSION);
const _: () = assert!(NodeRequest::SpanSenders as u8 != hourmark_query::MESSAGE_VERSION);

/// SDKs export their metrics every minute, and a load balancer spreads the exports over the nodes.
const REMEMBERED_FOR: Duration = Duration::from_mins(10);

/// Bounds the memory and the response.
const APPS_MAX: usize = 2000;

/// When each app has last sent one kind of telemetry. Cheap to clone.
#[derive(Clone)]
pub struct Senders {
    request: NodeRequest,
    /// The feature that adds the request.
    feature: Feature,
    seen: Arc<Mutex<BTreeMap<String, Instant>>>,
}

impl Senders {
    pub fn of_metrics() -> Senders {
        Senders { request: NodeRequest::MetricSenders, feature: Feature::MetricSenders, seen: Arc::default() }
    }

    pub fn of_spans() -> Senders {
        Senders { request: NodeRequest::SpanSenders, feature: Feature::SpanSenders, seen: Arc::default() }
    }

    pub fn note(&self, apps: &[&str]) {
        let mut seen = lock(&self.seen);
        if seen.len() + apps.len() > APPS_MAX {
            seen.retain(|_, time| time.elapsed() < REMEMBERED_FOR);
        }
        for &app in apps {
            if seen.len() < APPS_MAX || seen.contains_key(app) {
                seen.insert(app.to_owned(), Instant::now());
            }
        }
    }

    pub fn serve(&self) -> Bytes {
        codec::seal_value(self.request as u8, &self.recent())
    }

    /// Returns the apps of this node, and of the nodes with a replica that respond before the deadline.
    pub async fn of_cluster(&self, cluster: &Cluster, deadline: Instant) -> BTreeSet<String> {
        let mut apps = BTreeSet::from_iter(self.recent());
        if cluster.feature_level().supports(self.feature) {
            let responses = peers::ask_holders::<Vec<String>>(cluster, self.request, deadline).await;
            apps.extend(responses.into_values().flatten());
        }
        apps
    }

    fn recent(&self) -> Vec<String> {
        let mut seen = lock(&self.seen);
        seen.retain(|_, time| time.elapsed() < REMEMBERED_FOR);
        seen.keys().cloned().collect()
    }
}
