//! Fetches what `hourmark status` needs. Only the view of the cluster is required, so each other part keeps its error.

use super::outcomes;
use crate::cluster_view::{ClusterView, NodeNames};
use crate::{cluster_view, record_view, replication, retention_view, tiers, warning_view};
use futures::future::{join_all, join3};
use hourmark_admin_api::{
    NotificationHealth, ProducerRecords, SourceRecords, SourceStatus, SourceStatuses, ZoneStatus,
};
use hourmark_client::{Client, Error};
use hourmark_console::failure::Failure;
use hourmark_query::events::RetainedEvents;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long to wait for the details of a single node, once another has described the cluster.
pub const NODE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to wait for a partition's leader. An election takes less, and must not look like a lost majority during a rolling restart.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);

/// What the nodes have reported.
pub struct Facts {
    pub view: ClusterView,
    /// What each node reports about itself, by node id.
    pub own_views: BTreeMap<u64, ClusterView>,
    pub sources: Result<Vec<SourceStatus>, Error>,
    pub notifications: Result<NotificationHealth, Error>,
    pub warnings: Vec<warning_view::Warning>,
    /// The nodes that respond, but fail their readiness check, each with its reason.
    pub unready: Vec<(u64, String)>,
    pub producers: Producers,
    pub source_records: Result<SourceRecords, Error>,
    pub zones: Result<Vec<ZoneStatus>, Error>,
    pub retained_events: Result<Option<RetainedEvents>, Error>,
    /// `None` if they could not be read.
    pub environments: Option<Vec<tiers::Treatment>>,
    /// `None` if they could not be read.
    pub apps_without_outcomes: Option<Vec<String>>,
}

/// The records of Kafka producers.
pub struct Producers {
    /// By the name of each node that has a Kafka port.
    pub records: BTreeMap<String, ProducerRecords>,
    /// Why further nodes may be missing.
    pub error: Option<Error>,
}

/// Asks the cluster, and then each of its nodes. `timeout` applies to the first request.
pub async fn facts(client: &Client, timeout: Duration) -> Result<Facts, Failure> {
    let deadline = tokio::time::Instant::now() + ELECTION_TIMEOUT.min(timeout);
    let view = loop {
        let view = cluster_view::fetch(client, timeout).await?;
        if cluster_view::led(&view) == view.partitions.len() || tokio::time::Instant::now() >= deadline {
            break view;
        }
        tokio::time::sleep(ELECTION_TIMEOUT / 10).await;
    };
    let (own_views, sources, notifications) = join3(
        own_views(client, &view),
        client.ask::<SourceStatuses>("/v1/cluster/sources", NODE_TIMEOUT),
        client.ask("/v1/notifications", NODE_TIMEOUT),
    )
    .await;
    let sources = sources.map(|all| all.sources);
    let warnings = warning_view::fetch(client, &view).await;
    let unready = unready_nodes(client, &view, &own_views).await;
    let producers = producers(client, &view, &own_views).await;
    let source_records = match producers.error.is_none() && sources.as_ref().is_ok_and(|all| !all.is_empty()) {
        true => record_view::fetch_sources(client, NODE_TIMEOUT).await,
        false => Ok(SourceRecords::default()),
    };
    let zones = replication::zones(client, NODE_TIMEOUT).await;
    let retained_events = retention_view::fetch(client, &view, NODE_TIMEOUT).await;
    let (environments, apps_without_outcomes) = match warning_view::is_led(&view, &warnings) {
        // A key that may see the nodes need not be allowed to read the settings or the events.
        true => (tiers::fetch(client, NODE_TIMEOUT).await.ok(), outcomes::fetch(client, NODE_TIMEOUT).await),
        false => (None, None),
    };
    Ok(Facts {
        view,
        own_views,
        sources,
        notifications,
        warnings,
        unready,
        producers,
        source_records,
        zones,
        retained_events,
        environments,
        apps_without_outcomes,
    })
}

/// Responses that name another node are left out: a loopback address or 0.0.0.0 may lead to one.
async fn own_views(client: &Client, view: &ClusterView) -> BTreeMap<u64, ClusterView> {
    let views = view.nodes.iter().filter(|node| node.alive).map(|node| async move {
        let client = client.of_node(&node.http_addr, &view.security).ok()?;
        let own = cluster_view::fetch(&client, NODE_TIMEOUT).await.ok()?;
        (own.node_id == node.id).then_some((node.id, own))
    });
    join_all(views).await.into_iter().flatten().collect()
}

/// A node can be unready because of a full disk or a closed partition, for example.
async fn unready_nodes(
    client: &Client,
    view: &ClusterView,
    own_views: &BTreeMap<u64, ClusterView>,
) -> Vec<(u64, String)> {
    // A partition without a leader makes nodes unready too, and has its own error.
    if cluster_view::led(view) < view.partitions.len() {
        return Vec::new();
    }
    let checks = view.nodes.iter().filter(|node| own_views.contains_key(&node.id)).map(|node| async move {
        match client.of_node(&node.http_addr, &view.security).ok()?.download("/readyz", NODE_TIMEOUT).await {
            Err(Error::Unavailable { last, .. }) => Some((node.id, last)),
            _ => None,
        }
    });
    join_all(checks).await.into_iter().flatten().collect()
}

async fn producers(client: &Client, view: &ClusterView, own_views: &BTreeMap<u64, ClusterView>) -> Producers {
    let names = NodeNames::of(view);
    let mut records = BTreeMap::new();
    for node in view.nodes.iter().filter(|node| own_views.contains_key(&node.id)) {
        let of_node = async {
            record_view::fetch_producers(&client.of_node(&node.http_addr, &view.security)?, NODE_TIMEOUT).await
        };
        match of_node.await {
            Ok(found) => records.extend((!found.mapping.is_empty()).then(|| (names.name(node.id), found))),
            Err(error) => return Producers { records, error: Some(error) },
        }
    }
    Producers { records, error: None }
}
