//! Decides what the facts about a cluster mean: its problems, its warnings and the exit code. Pure.

use super::fetch::Facts;
use crate::cluster_view::{ClusterView, NodeNames, NodeView, PartitionView};
use crate::{receiver_view, record_view, replication, source_view, tiers, warning_view};
use hourmark_admin_api::{NodeState, NotificationHealth, ProducerRecords, SourceRecords, SourceStatus, ZoneStatus};
use hourmark_console::failure::{Exit, Failure, LOST_MAJORITY_HINT, Outcome};
use hourmark_query::events::RetainedEvents;
use serde::Serialize;
use std::collections::BTreeMap;

/// The state of a cluster, as it is printed.
#[derive(Debug, Serialize)]
pub struct Status {
    pub cluster_id: String,
    pub feature_level: Option<u16>,
    pub nodes: Vec<NodeStatus>,
    pub partitions: Vec<PartitionStatus>,
    pub replication_factor: u8,
    pub zones: Vec<ZoneStatus>,
    pub retained_events: Option<RetainedEvents>,
    /// `None` if they could not be read.
    pub environments: Option<Vec<tiers::Treatment>>,
    /// `None` if they could not be read.
    pub apps_without_outcomes: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cluster_warnings: Vec<String>,
    #[serde(skip)]
    pub replica_note: Option<String>,
    pub sources: Vec<SourceStatus>,
    #[serde(flatten)]
    pub source_records: SourceRecords,
    /// By the name of each node that has a Kafka port.
    pub producer_records: BTreeMap<String, ProducerRecords>,
    pub notifications: Option<NotificationHealth>,
    #[serde(skip)]
    pub notification_warnings: Vec<String>,
    pub needs_key: bool,
    pub nodes_encrypted: bool,
    /// Whether any node runs with `--insecure`.
    pub insecure: bool,
    pub warnings: Vec<Warning>,
    pub problems: Vec<String>,
    #[serde(skip)]
    pub names: NodeNames,
    /// Whether all partitions and the metadata have a leader.
    #[serde(skip)]
    pub is_led: bool,
}

/// A security warning of one node.
#[derive(Debug)]
pub struct Warning {
    pub node: u64,
    pub text: String,
}

impl Serialize for Warning {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&format!("node {}: {}", self.node, self.text))
    }
}

#[derive(Debug, Serialize)]
pub struct NodeStatus {
    pub id: u64,
    pub name: String,
    pub http_addr: String,
    pub cluster_addr: String,
    pub alive: bool,
    pub standing: NodeState,
    pub leads: usize,
    pub replicas: usize,
    pub disk_used_bytes: Option<u64>,
    pub version: Option<String>,
    pub feature_level: Option<u16>,
}

#[derive(Debug, Serialize)]
pub struct PartitionStatus {
    pub id: u16,
    pub leader: Option<u64>,
    pub replicas: Vec<u64>,
    /// What the tables show as replicas. Only a leader knows which are in sync, so without one these include all nodes that report one.
    #[serde(skip)]
    pub shown_replicas: Vec<u64>,
    pub term: u64,
    pub commit_offset: Option<u64>,
    pub consumed_offset: Option<u64>,
    pub lag_events: Option<u64>,
    pub behind: Option<u64>,
}

impl Status {
    /// Judges all facts. A part that could not be fetched is a problem or a warning.
    pub fn of(facts: Facts) -> Status {
        let Facts {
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
        } = facts;
        let mut status =
            Status::new(&view, &own_views, &warnings).with_sources(sources).with_notifications(notifications);
        for (node, why) in unready {
            status.problems.push(format!("{} is not ready: {why}", status.names.name_and_number(node)));
        }
        if producers.error.is_none() {
            status.problems.extend(record_view::differences(&producers.records));
        }
        status.producer_records = producers.records;
        match producers.error.map_or(source_records, Err) {
            Ok(records) => status.source_records = records,
            Err(error) => status.problems.push(format!("cannot get the counts of Kafka records: {error}")),
        }
        match zones {
            Ok(zones) => (status.cluster_warnings, status.zones) = (replication::warnings(&zones, &view), zones),
            Err(error) => status.cluster_warnings.push(format!("cannot get the zones: {error}")),
        }
        match retained_events {
            Ok(events) => status.retained_events = events,
            Err(error) => status.cluster_warnings.push(format!("cannot get the state of retained events: {error}")),
        }
        status.environments = environments;
        status.apps_without_outcomes = apps_without_outcomes;
        for warning in warnings {
            let list = if warning.is_problem { &mut status.problems } else { &mut status.cluster_warnings };
            list.push(warning.text);
        }
        status.cluster_warnings.extend(warning_view::shared_names(&view, status.is_led));
        status
    }

    /// Judges only the nodes and the partitions.
    pub fn new(
        view: &ClusterView,
        own_views: &BTreeMap<u64, ClusterView>,
        warnings: &[warning_view::Warning],
    ) -> Status {
        let is_led = warning_view::is_led(view, warnings);
        let node = |node: &NodeView| NodeStatus {
            id: node.id,
            name: node.name.clone(),
            http_addr: node.http_addr.clone(),
            cluster_addr: node.cluster_addr.clone(),
            alive: node.alive,
            standing: node.standing,
            leads: view.partitions.iter().filter(|partition| partition.leader == Some(node.id)).count(),
            replicas: view.partitions.iter().filter(|partition| partition.replicas.contains(&node.id)).count(),
            disk_used_bytes: own_views.get(&node.id).and_then(|own| own.disk_used_bytes),
            version: node.version.clone(),
            feature_level: node.feature_level,
        };
        let views = [(view.node_id, view)].into_iter().chain(own_views.iter().map(|(id, own)| (*id, own)));
        let warnings = views.collect::<BTreeMap<_, _>>().into_iter().flat_map(|(id, own)| {
            own.security.warnings.iter().map(move |text| Warning { node: id, text: text.clone() })
        });
        Status {
            needs_key: view.security.needs_key,
            nodes_encrypted: view.security.nodes_encrypted,
            insecure: own_views.values().chain([view]).any(|own| own.security.insecure),
            warnings: warnings.collect(),
            problems: problems(view, own_views, is_led),
            is_led,
            names: NodeNames::of(view),
            cluster_id: view.cluster_id.clone(),
            feature_level: view.feature_level,
            nodes: view.nodes.iter().map(node).collect(),
            partitions: view
                .partitions
                .iter()
                .map(|partition| PartitionStatus::new(partition, view.node_id, own_views))
                .collect(),
            replication_factor: view.settings.replication_factor,
            zones: Vec::new(),
            retained_events: None,
            environments: None,
            apps_without_outcomes: None,
            cluster_warnings: Vec::new(),
            replica_note: replication::note(view),
            sources: Vec::new(),
            source_records: SourceRecords::default(),
            producer_records: BTreeMap::new(),
            notifications: None,
            notification_warnings: Vec::new(),
        }
    }

    pub fn with_sources(mut self, sources: Result<Vec<SourceStatus>, hourmark_client::Error>) -> Status {
        match sources {
            Ok(sources) => self.sources = sources,
            Err(error) => self.problems.push(format!("cannot get the state of the sources: {error}")),
        }
        self.problems.extend(self.sources.iter().filter_map(source_view::problem));
        self
    }

    pub fn with_notifications(mut self, health: Result<NotificationHealth, hourmark_client::Error>) -> Status {
        match health {
            Ok(health) => self.notifications = Some(health),
            Err(error) => self.notification_warnings.push(format!("cannot get the state of notifications: {error}")),
        }
        self.notification_warnings.extend(self.notifications.iter().flat_map(receiver_view::warnings));
        self.problems.extend(self.notifications.iter().flat_map(receiver_view::problems));
        self
    }

    /// Fails unless all partitions and the metadata have a leader.
    pub fn check_leaders(&self) -> Outcome {
        if self.is_led {
            return Ok(());
        }
        let all = self.partitions.len();
        let message = match self.partitions.iter().filter(|partition| partition.leader.is_none()).count() {
            0 => "the metadata group has no leader with a majority; start the nodes that are down, or see \"The metadata \
                  has no majority\" in the runbook"
                .to_owned(),
            unled => format!(
                "{unled} of {all} partitions have no leader with a majority, so they reject writes and serve only queries with \
                 --consistency local; start the nodes that are down, and check the network between the nodes\n\
                 {LOST_MAJORITY_HINT}"
            ),
        };
        Err(Failure::new(Exit::Unavailable, message))
    }

    /// Fails if the cluster has any problem.
    pub fn check_problems(&self) -> Outcome {
        match self.problems.is_empty() {
            true => Ok(()),
            false => Err(Failure::new(Exit::Failed, format!("the cluster is degraded: {}", self.problems.join("; ")))),
        }
    }

    /// These are not problems of the cluster: one bad record, or the outage of a receiver, must not fail `--check`.
    pub fn unchecked_warnings(&self) -> impl Iterator<Item = String> {
        let rejections = self.sources.iter().flat_map(source_view::losses);
        rejections
            .chain(record_view::source_warnings(&self.source_records))
            .chain(record_view::producer_warnings(&self.producer_records))
            .chain(self.notification_warnings.iter().cloned())
            .chain(self.cluster_warnings.iter().cloned())
            .chain(self.upgrade_warnings())
    }

    /// Releases can share a version number, so the `version` column does not always show an unfinished upgrade.
    fn upgrade_warnings(&self) -> impl Iterator<Item = String> {
        let newest = self.nodes.iter().filter_map(|node| node.feature_level).max().unwrap_or_default();
        self.nodes.iter().filter_map(move |node| {
            let level = node.feature_level.filter(|level| *level < newest)?;
            let name = self.names.name_and_number(node.id);
            Some(format!("{name} needs an upgrade from feature level {level} to {newest}"))
        })
    }
}

impl PartitionStatus {
    /// `partition` is from the view of the node `viewer`.
    fn new(partition: &PartitionView, viewer: u64, own_views: &BTreeMap<u64, ClusterView>) -> PartitionStatus {
        let of = |node: &u64| own_views.get(node)?.partitions.iter().find(|own| own.id == partition.id);
        // Views are taken at slightly different times; the furthest one is the most recent.
        let views = || std::iter::once(partition).chain(partition.replicas.iter().filter_map(of));
        let commit_offset = views().filter_map(|view| view.commit_offset).max();
        let slowest = partition.replicas.iter().filter_map(|node| of(node)?.applied_offset).min();
        let mut shown_replicas = partition.replicas.clone();
        if partition.leader.is_none() {
            // With a leader, a node that has no replica reports the leader's offset.
            let has_replica = |own: &PartitionView| own.leader.is_none() && own.applied_offset.is_some();
            shown_replicas.extend(own_views.keys().filter(|node| of(node).is_some_and(has_replica)));
            shown_replicas.extend(has_replica(partition).then_some(viewer));
            shown_replicas.sort_unstable();
            shown_replicas.dedup();
        }
        PartitionStatus {
            id: partition.id,
            leader: partition.leader,
            replicas: partition.replicas.clone(),
            shown_replicas,
            term: partition.term,
            commit_offset,
            consumed_offset: partition.consumed_offset,
            lag_events: partition.lag_events,
            behind: commit_offset.zip(slowest).map(|(commit, applied)| commit.saturating_sub(applied)),
        }
    }
}

/// Describes what makes the cluster less tolerant of failures than it should be.
pub fn problems(view: &ClusterView, own_views: &BTreeMap<u64, ClusterView>, is_led: bool) -> Vec<String> {
    let names = NodeNames::of(view);
    let of_node = |node: &NodeView| {
        let name = names.name_and_number(node.id);
        if !node.alive {
            return (!warning_view::is_replaced(view, node, is_led)).then(|| format!("{name} is down"));
        }
        let has_responded = node.id == view.node_id || own_views.contains_key(&node.id);
        (!has_responded)
            .then(|| format!("{name} did not respond at {}; check its address and its certificate", node.http_addr))
    };
    let wanted = view.nodes.len().min(view.settings.replication_factor.into());
    let is_short = |partition: &&PartitionView| partition.leader.is_some() && partition.replicas.len() < wanted;
    let short = view.partitions.iter().filter(is_short).count();
    let all = view.partitions.len();
    let of_partitions =
        (short > 0).then(|| format!("{short} of {all} partitions have fewer than {wanted} replicas in sync"));
    view.nodes.iter().filter_map(of_node).chain(of_partitions).collect()
}
