//! Collects what needs an operator's attention. One list feeds `hourmark status`, the dashboard, a metric and the notices.
//!
//! Between nodes, the request is a sealed layout (version 140, CRC32C) without content. The response has a [`Report`] in postcard.

mod disk;
mod faults;
mod limits;
mod routes;

pub use disk::DiskOutlook;

use super::otlp::Otlp;
use super::peers;
use async_trait::async_trait;
use bytes::Bytes;
use cluster::environment::{Environment, WallClock, lock};
use cluster::{Cluster, NodeId};
use hourmark_admin_api::{METADATA_UNAVAILABLE, NodeWarning};
use hourmark_auth::KnownApps;
use hourmark_auth::key::{self, Keys};
use hourmark_detect::{Limit, Notice};
use hourmark_metrics::Metrics;
use hourmark_model::domain::EventTime;
use hourmark_model::format::{NodeRequest, codec};
use hourmark_query::Query;
use hourmark_routes::admin::WarningSource;
use hourmark_store::Store;
use limits::NearLimit;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const METRICS_INTERVAL: Duration = Duration::from_secs(5);

/// A survey reads all apps, so the pause after it is at least this many times as long as the survey.
const SURVEY_PAUSE_FACTOR: u32 = 100;
const SURVEY_PAUSE_MIN: Duration = Duration::from_secs(30);
const SURVEY_PAUSE_MAX: Duration = Duration::from_mins(10);

/// How long the other nodes may take to respond.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The metadata group may be without a leader for this long, which is several elections.
const ELECTION_GRACE: Duration = Duration::from_secs(5);

/// The parts of a node that can have a warning.
pub struct Warnings {
    clock: WallClock,
    cluster: Cluster,
    store: Store,
    apps: KnownApps,
    otlp: Arc<Otlp>,
    disk: Arc<DiskOutlook>,
    metrics: Metrics,
    /// The result of the last survey of routes. Only the leader of the metadata group has one.
    route_overflow: Mutex<Option<String>>,
    /// Since when the metadata group has had no leader with a majority.
    leaderless_since: Mutex<Option<Instant>>,
}

/// What a node tells the others.
#[derive(Serialize, Deserialize)]
struct Report {
    /// The code, the text and the node of each warning.
    warnings: Vec<(String, String, Option<String>)>,
    /// The codes of the limits that receivers should know of, each with the name of its node or key.
    urgent: Vec<(String, String)>,
    is_disk_full: bool,
    /// Whether the certificate of its HTTP port has expired.
    is_untrusted: bool,
}

impl Warnings {
    /// Starts the tasks that keep the warnings and their metrics current.
    pub fn start(
        environment: &Environment,
        cluster: &Cluster,
        store: &Store,
        query: &Query,
        otlp: Arc<Otlp>,
        disk: &Arc<DiskOutlook>,
        metrics: &Metrics,
    ) -> Arc<Warnings> {
        let warnings = Arc::new(Warnings {
            clock: environment.clock.clone(),
            cluster: cluster.clone(),
            store: store.clone(),
            apps: otlp.apps.clone(),
            otlp: otlp.clone(),
            disk: disk.clone(),
            metrics: metrics.clone(),
            route_overflow: Mutex::default(),
            leaderless_since: Mutex::default(),
        });
        environment.tasks.spawn("held expiry", faults::log_held_expiry(environment.clock.clone(), cluster.clone()));
        environment.tasks.spawn("rejected points", otlp.clone().watch_rejected());
        environment.tasks.spawn("uncounted histograms", otlp.watch_uncounted());
        environment.tasks.spawn("warning metrics", warnings.clone().update_metrics());
        environment.tasks.spawn("survey of apps", warnings.clone().survey(query.clone()));
        warnings
    }

    /// Responds to another node.
    pub fn serve(&self) -> Bytes {
        let named =
            |near: NearLimit| (near.limit.code().to_owned(), near.key.unwrap_or_else(|| self.cluster.node_name()));
        let report = Report {
            warnings: self.own().into_iter().map(|NodeWarning { code, detail, node }| (code, detail, node)).collect(),
            urgent: self.near_limits().into_iter().filter(|near| near.is_urgent).map(named).collect(),
            is_disk_full: self.disk.room().is_some_and(|room| room.left_bytes == 0),
            is_untrusted: (1..self.clock.now_ms() / 1000).contains(&self.metrics.access.expiry[0].get()),
        };
        codec::seal_value(NodeRequest::Warnings as u8, &report)
    }

    fn near_limits(&self) -> Vec<NearLimit> {
        let now_ms = self.clock.now_ms();
        let Metrics { access, producers, .. } = &self.metrics;
        let mut near = Vec::from_iter(self.disk.room().and_then(|room| limits::disk(room, now_ms)));
        for (index, port) in ["HTTP", "cluster"].into_iter().enumerate() {
            let what = format!("the certificate of its {port} port");
            let lifetime_seconds = self.metrics.limits.certificate_lifetime[index].get();
            near.extend(limits::certificate(&what, access.expiry[index].get(), lifetime_seconds, now_ms));
            let what = format!("a CA certificate of its {port} port");
            for valid in self.metrics.limits.authorities(index) {
                let lifetime_seconds = (valid.end - valid.start).as_secs();
                near.extend(limits::certificate(&what, valid.end.as_secs(), lifetime_seconds, now_ms));
            }
        }
        near.extend(
            self.keys().iter().filter_map(|(name, key)| limits::key(name, key.created_ms, key.expires_ms?, now_ms)),
        );
        near.extend(limits::producers(producers.producers.get(), producers.producers_max.get()));
        near.extend(limits::apps(self.apps.usage()));
        near
    }

    /// The gate reports keys that cannot be decoded.
    fn keys(&self) -> Keys {
        key::decode(&self.cluster.access().keys().1).unwrap_or_default()
    }

    /// Returns whether the metadata group has had no leader for longer than an election takes.
    fn is_metadata_unavailable(&self) -> bool {
        let is_leaderless = self.cluster.status().metadata_leader.is_none();
        let mut since = lock(&self.leaderless_since);
        *since = is_leaderless.then(|| since.unwrap_or_else(Instant::now));
        since.is_some_and(|since| since.elapsed() >= ELECTION_GRACE)
    }

    async fn update_metrics(self: Arc<Self>) {
        let metrics = &self.metrics.limits;
        loop {
            metrics.show_warnings(self.own().into_iter().map(|warning| warning.code).collect());
            metrics.disk_full_at.set(self.disk.room().and_then(|room| room.full_at_ms).unwrap_or(0) / 1000);
            let now_ms = self.clock.now_ms();
            let next = self.keys().values().filter_map(|key| key.expires_ms).filter(|end| *end > now_ms).min();
            metrics.key_expiry.set(next.unwrap_or(0) / 1000);
            sleep(METRICS_INTERVAL).await;
        }
    }

    async fn survey(self: Arc<Self>, query: Query) {
        let mut duration = Duration::ZERO;
        let mut is_first = true;
        loop {
            sleep((SURVEY_PAUSE_FACTOR * duration).clamp(SURVEY_PAUSE_MIN, SURVEY_PAUSE_MAX)).await;
            let begun = Instant::now();
            // A node starts without knowing the idle apps, and later does not notice that some were erased.
            if std::mem::take(&mut is_first) || limits::apps(self.apps.usage()).is_some() {
                self.apps.request_recount();
            }
            let hour = EventTime(self.clock.now_ms()).hour();
            let found = if self.cluster.leads_metadata() { routes::overflow(&query, hour).await } else { Ok(None) };
            let found =
                found.inspect_err(|error| tracing::debug!(%error, "cannot look for surplus routes at the moment"));
            *lock(&self.route_overflow) = found.unwrap_or_default();
            duration = begun.elapsed();
        }
    }
}

#[async_trait]
impl WarningSource for Warnings {
    fn own(&self) -> Vec<NodeWarning> {
        let name = Some(self.cluster.node_name());
        let warning = |code: &str, detail, node| NodeWarning { code: code.to_owned(), detail, node };
        let near = self.near_limits().into_iter();
        let near =
            near.map(|near| warning(near.limit.code(), near.detail, name.clone().filter(|_| near.key.is_none())));
        let routes = lock(&self.route_overflow).clone().map(|detail| warning("routes_overflowed", detail, None));
        let losses =
            lock(&self.otlp.rejected).clone().into_iter().map(|detail| warning("senders_rejected", detail, None));
        // A single node is replaced from a backup, which needs no snapshot.
        let replacement = self.disk.replacement_warning().filter(|_| self.cluster.status().nodes.len() > 1);
        let faults = faults::all(&self.clock, &self.cluster, &self.store).into_iter();
        let faults = faults.chain(replacement.map(|detail| ("no_room_to_replace", detail)));
        let table = &self.metrics.producers;
        let short = limits::short_windows(table.producers.get(), table.sequences.get(), table.sequences_max.get());
        let faults = faults.chain(short.map(|detail| ("retries_limited", detail)));
        let rejections = self.metrics.rejected_writes.warnings().into_iter();
        let faults = faults.chain(rejections.map(|detail| ("senders_rejected", detail))).chain(self.otlp.warnings());
        let is_leaderless = self.is_metadata_unavailable();
        let faults =
            faults.chain(is_leaderless.then(|| (METADATA_UNAVAILABLE, faults::no_metadata_leader(&self.cluster))));
        let catch_ups = self.cluster.catch_ups().into_iter().map(|detail| warning("replica_catching_up", detail, None));
        faults
            .map(|(code, detail)| warning(code, detail, name.clone()))
            .chain(near)
            .chain(routes)
            .chain(losses)
            .chain(catch_ups)
            .collect()
    }

    async fn all(&self) -> Vec<NodeWarning> {
        // A node without a replica accepts writes too.
        let mut others: BTreeMap<NodeId, Report> =
            peers::ask_all(&self.cluster, NodeRequest::Warnings, Instant::now() + CALL_TIMEOUT).await;
        others.remove(&self.cluster.node_id());
        let own = self.own().into_iter().map(|NodeWarning { code, detail, node }| (code, detail, node));
        let distinct: BTreeSet<_> = others.into_values().flat_map(|report| report.warnings).chain(own).collect();
        let mut all =
            Vec::from_iter(distinct.into_iter().map(|(code, detail, node)| NodeWarning { code, detail, node }));
        // A lost majority causes some of the other warnings.
        all.sort_by_key(|warning| warning.code != METADATA_UNAVAILABLE);
        all
    }
}

/// Asks the nodes, and returns a notice for each limit that will soon stop writes, and one if writes have stopped.
pub async fn notices(cluster: &Cluster) -> Vec<Notice> {
    let reports = reports(cluster).await;
    let of_limit = |limit: Limit| {
        let urgent = reports.values().flat_map(|report| &report.urgent).filter(|(code, _)| code == limit.code());
        let names: BTreeSet<String> = urgent.map(|(_, name)| name.clone()).collect();
        (!names.is_empty()).then(|| Notice::RunningOut(limit, names.into_iter().collect()))
    };
    let mut notices: Vec<Notice> = Limit::ALL.into_iter().filter_map(of_limit).collect();

    let status = cluster.status();
    let full: BTreeSet<NodeId> =
        reports.iter().filter(|(_, report)| report.is_disk_full).map(|(node, _)| *node).collect();
    let is_stopped =
        status.partitions.iter().any(|partition| lacks_room(&partition.voters, &full, |node| cluster.is_alive(node)));
    // A sender can use any node that it still trusts.
    let is_none_trusted = reports.values().all(|report| report.is_untrusted);
    let rejects =
        |node: NodeId| reports.contains_key(&node) && (is_none_trusted || (is_stopped && full.contains(&node)));
    let rejecting: Vec<String> =
        status.nodes.iter().filter(|node| rejects(node.id)).map(|node| node.name.clone()).collect();
    notices.extend((!rejecting.is_empty()).then_some(Notice::WritesRejected(rejecting)));
    notices
}

/// Returns whether full disks keep a partition from having a majority that accepts writes.
fn lacks_room(voters: &[NodeId], full: &BTreeSet<NodeId>, is_alive: impl Fn(NodeId) -> bool) -> bool {
    let usable = voters.iter().filter(|node| is_alive(**node) && !full.contains(node)).count();
    voters.iter().any(|node| full.contains(node)) && 2 * usable <= voters.len()
}

async fn reports(cluster: &Cluster) -> BTreeMap<NodeId, Report> {
    peers::ask_holders(cluster, NodeRequest::Warnings, Instant::now() + CALL_TIMEOUT).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_stop_once_full_and_dead_nodes_are_a_majority() {
        let stops = |full: &[u64], dead: u64| {
            lacks_room(&[1, 2, 3].map(NodeId), &full.iter().copied().map(NodeId).collect(), |node| node.0 != dead)
        };
        assert_eq!([stops(&[1], 0), stops(&[1, 4], 0), stops(&[1, 2], 0), stops(&[1], 2)], [false, false, true, true]);
    }
}
