//! `hourmark status`: shows nodes, partitions, leaders, lag and disk usage.

use crate::cluster_view::{ClusterView, NodeNames, NodeView, PartitionView};
use crate::{cluster_view, receiver_view, record_view, replication, retention_view, source_view, tiers, warning_view};
use futures::future::{join_all, join3};
use hourmark_admin_api::{
    NodeState, NotificationHealth, ProducerRecords, SourceRecords, SourceStatus, SourceStatuses, ZoneStatus,
};
use hourmark_client::Client;
use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::escape::escaped_lines;
use hourmark_console::failure::{Exit, Failure, LOST_MAJORITY_HINT, Outcome};
use hourmark_console::output;
use hourmark_console::output::{Format, Output, Table, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::domain::format_bytes;
use hourmark_query::events::RetainedEvents;
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long to wait for the details of a single node, once another has described the cluster.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to wait for a partition's leader. An election takes less, and must not look like a lost majority during a rolling restart.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);

/// Show the status of nodes and partitions
///
/// Lists each node with its disk usage, and each partition with its leader, replicas and lag. If the cluster
/// reads Kafka topics, also lists each source with the number of records that it has not read yet.
///
/// The `lag` column (`lag_events` in JSON and CSV) counts events that are in the log but not yet in stored rollups.
/// Queries already include these events. The `behind` column counts log entries that the slowest live replica has not
/// applied yet.
///
/// CSV output lists only the partitions. JSON output includes everything. The exit code is 4 if any partition or the
/// cluster's metadata has no leader with a majority. Other problems are printed as warnings, and change the exit code
/// only with --check. Failing receivers, muted notifications, unfinished upgrades and zones that the cluster cannot
/// lose are warnings that never change it.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Check the cluster on this machine
  hourmark status

  # Fail in a script unless the cluster is fully healthy
  hourmark status --check > /dev/null

  # Get the status of a remote cluster as JSON
  hourmark status -o json --server http://10.0.0.5:3600")]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
    /// Exit with code 1 if a node is down, has a full disk or does not respond over HTTP, if a replica is missing or behind, if a
    /// founding node has never joined, if nodes reject each other's new certificates, if a source is retrying or stopped, if the nodes'
    /// Kafka mappings differ, or if the checks for incidents keep failing
    #[arg(long)]
    check: bool,
    /// Maximum time to wait for a response
    #[arg(long, value_name = "DURATION", default_value = "10s")]
    timeout: Timeout,
}

/// Fetches and prints the cluster's status.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let client = arguments.connection.client_with(arguments.timeout)?;
    let deadline = tokio::time::Instant::now() + ELECTION_TIMEOUT.min(arguments.timeout.duration);
    let view = loop {
        let view = cluster_view::fetch(&client, arguments.timeout.duration).await?;
        if cluster_view::led(&view) == view.partitions.len() || tokio::time::Instant::now() >= deadline {
            break view;
        }
        tokio::time::sleep(ELECTION_TIMEOUT / 10).await;
    };
    let format = arguments.output.format();
    let (own_views, sources, notifications) = join3(
        own_views(&client, &view),
        client.ask::<SourceStatuses>("/v1/cluster/sources", NODE_TIMEOUT),
        client.ask("/v1/notifications", NODE_TIMEOUT),
    )
    .await;
    let sources = sources.map(|all| all.sources);
    let warnings = warning_view::fetch(&client, &view).await;
    let is_led = warning_view::is_led(&view, &warnings);
    let mut status = Status::new(&view, &own_views, &warnings).with_sources(sources).with_notifications(notifications);
    status.problems.extend(unready_nodes(&client, &view, &own_views).await);
    if let Err(error) = status.add_records(&client, &view, &own_views).await {
        status.problems.push(format!("cannot get the counts of Kafka records: {error}"));
    }
    match replication::zones(&client, NODE_TIMEOUT).await {
        Ok(zones) => (status.cluster_warnings, status.zones) = (replication::warnings(&zones, &view), zones),
        Err(error) => status.cluster_warnings.push(format!("cannot get the zones: {error}")),
    }
    match retention_view::fetch(&client, &view, NODE_TIMEOUT).await {
        Ok(events) => status.retained_events = events,
        Err(error) => status.cluster_warnings.push(format!("cannot get the state of retained events: {error}")),
    }
    if is_led {
        // A key that may see the nodes need not be allowed to read the settings.
        status.environments = tiers::fetch(&client, NODE_TIMEOUT).await.ok();
    }
    for warning in warnings {
        let list = if warning.is_problem { &mut status.problems } else { &mut status.cluster_warnings };
        list.push(warning.text);
    }
    status.cluster_warnings.extend(warning_view::shared_names(&view, is_led));
    output::print(&match format {
        Format::Table => escaped_lines(&status.to_text()),
        Format::Json => json(&status),
        Format::Csv => status.to_csv(),
    })?;
    // The field `warnings` is only about security, and a script must not take the cluster for flawless.
    if format != Format::Table {
        status.unchecked_warnings().for_each(|warning| tell(format_args!("warning: {warning}")));
    }
    let (all, led) = (view.partitions.len(), cluster_view::led(&view));
    if is_led {
        if format == Format::Table {
            output::print(&crate::environments::suggestion(&client, NODE_TIMEOUT).await.unwrap_or_default())?;
        }
        return match arguments.check && !status.problems.is_empty() {
            true => Err(Failure::new(Exit::Failed, format!("the cluster is degraded: {}", status.problems.join("; ")))),
            false => Ok(()),
        };
    }
    if led == all {
        let message = "the metadata group has no leader with a majority; start the nodes that are down, or see \"The metadata \
                       has no majority\" in the runbook";
        return Err(Failure::new(Exit::Unavailable, message));
    }
    let message = format!(
        "{} of {all} partitions have no leader with a majority, so they reject writes and serve only queries with \
         --consistency local; start the nodes that are down, and check the network between the nodes\n\
         {LOST_MAJORITY_HINT}",
        all - led
    );
    Err(Failure::new(Exit::Unavailable, message))
}

/// What each node reports about itself, by node id. Responses that name another node are left out: a loopback address or
/// 0.0.0.0 may lead to one.
async fn own_views(client: &Client, view: &ClusterView) -> BTreeMap<u64, ClusterView> {
    let views = view.nodes.iter().filter(|node| node.alive).map(|node| async move {
        let client = client.of_node(&node.http_addr, &view.security).ok()?;
        let own = cluster_view::fetch(&client, NODE_TIMEOUT).await.ok()?;
        (own.node_id == node.id).then_some((node.id, own))
    });
    join_all(views).await.into_iter().flatten().collect()
}

/// Describes the nodes that respond, but fail their readiness check: for example, because of a full disk or a closed partition.
async fn unready_nodes(client: &Client, view: &ClusterView, own_views: &BTreeMap<u64, ClusterView>) -> Vec<String> {
    // A partition without a leader makes nodes unready too, and has its own error.
    if cluster_view::led(view) < view.partitions.len() {
        return Vec::new();
    }
    let names = &NodeNames::of(view);
    let checks = view.nodes.iter().filter(|node| own_views.contains_key(&node.id)).map(|node| async move {
        match client.of_node(&node.http_addr, &view.security).ok()?.download("/readyz", NODE_TIMEOUT).await {
            Err(hourmark_client::Error::Unavailable { last, .. }) => {
                Some(format!("{} is not ready: {last}", names.name_and_number(node.id)))
            }
            _ => None,
        }
    });
    join_all(checks).await.into_iter().flatten().collect()
}

/// Describes what makes the cluster less tolerant of failures than it should be.
fn problems(view: &ClusterView, own_views: &BTreeMap<u64, ClusterView>, is_led: bool) -> Vec<String> {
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

/// The state of a cluster, as it is printed.
#[derive(Debug, Serialize)]
struct Status {
    cluster_id: String,
    feature_level: Option<u16>,
    nodes: Vec<NodeStatus>,
    partitions: Vec<PartitionStatus>,
    replication_factor: u8,
    zones: Vec<ZoneStatus>,
    retained_events: Option<RetainedEvents>,
    /// `None` if they could not be read.
    environments: Option<Vec<tiers::Treatment>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    cluster_warnings: Vec<String>,
    #[serde(skip)]
    replica_note: Option<String>,
    sources: Vec<SourceStatus>,
    #[serde(flatten)]
    source_records: SourceRecords,
    /// By the name of each node that has a Kafka port.
    producer_records: BTreeMap<String, ProducerRecords>,
    notifications: Option<NotificationHealth>,
    #[serde(skip)]
    notification_warnings: Vec<String>,
    needs_key: bool,
    nodes_encrypted: bool,
    /// Whether any node runs with `--insecure`.
    insecure: bool,
    warnings: Vec<Warning>,
    problems: Vec<String>,
    #[serde(skip)]
    names: NodeNames,
    /// Whether all partitions and the metadata have a leader.
    #[serde(skip)]
    is_led: bool,
}

/// A security warning of one node.
#[derive(Debug)]
struct Warning {
    node: u64,
    text: String,
}

impl Serialize for Warning {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&format!("node {}: {}", self.node, self.text))
    }
}

#[derive(Debug, Serialize)]
struct NodeStatus {
    id: u64,
    name: String,
    http_addr: String,
    cluster_addr: String,
    alive: bool,
    standing: NodeState,
    leads: usize,
    replicas: usize,
    disk_used_bytes: Option<u64>,
    version: Option<String>,
    feature_level: Option<u16>,
}

#[derive(Debug, Serialize)]
struct PartitionStatus {
    id: u16,
    leader: Option<u64>,
    replicas: Vec<u64>,
    /// What the tables show as replicas. Only a leader knows which are in sync, so without one these include all nodes that report one.
    #[serde(skip)]
    shown_replicas: Vec<u64>,
    term: u64,
    commit_offset: Option<u64>,
    consumed_offset: Option<u64>,
    lag_events: Option<u64>,
    behind: Option<u64>,
}

impl Status {
    fn new(view: &ClusterView, own_views: &BTreeMap<u64, ClusterView>, warnings: &[warning_view::Warning]) -> Status {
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
            cluster_warnings: Vec::new(),
            replica_note: replication::note(view),
            sources: Vec::new(),
            source_records: SourceRecords::default(),
            producer_records: BTreeMap::new(),
            notifications: None,
            notification_warnings: Vec::new(),
        }
    }

    fn with_sources(mut self, sources: Result<Vec<SourceStatus>, hourmark_client::Error>) -> Status {
        match sources {
            Ok(sources) => self.sources = sources,
            Err(error) => self.problems.push(format!("cannot get the state of the sources: {error}")),
        }
        self.problems.extend(self.sources.iter().filter_map(source_view::problem));
        self
    }

    fn with_notifications(mut self, health: Result<NotificationHealth, hourmark_client::Error>) -> Status {
        match health {
            Ok(health) => self.notifications = Some(health),
            Err(error) => self.notification_warnings.push(format!("cannot get the state of notifications: {error}")),
        }
        self.notification_warnings.extend(self.notifications.iter().flat_map(receiver_view::warnings));
        self.problems.extend(self.notifications.iter().flat_map(receiver_view::problems));
        self
    }

    async fn add_records(
        &mut self,
        client: &Client,
        view: &ClusterView,
        own_views: &BTreeMap<u64, ClusterView>,
    ) -> Result<(), hourmark_client::Error> {
        for node in view.nodes.iter().filter(|node| own_views.contains_key(&node.id)) {
            let records =
                record_view::fetch_producers(&client.of_node(&node.http_addr, &view.security)?, NODE_TIMEOUT).await?;
            if !records.mapping.is_empty() {
                self.producer_records.insert(self.names.name(node.id), records);
            }
        }
        self.problems.extend(record_view::differences(&self.producer_records));
        if !self.sources.is_empty() {
            self.source_records = record_view::fetch_sources(client, NODE_TIMEOUT).await?;
        }
        Ok(())
    }

    /// These are not problems of the cluster: one bad record, or the outage of a receiver, must not fail `--check`.
    fn unchecked_warnings(&self) -> impl Iterator<Item = String> {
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

    fn to_text(&self) -> String {
        let alive = self.nodes.iter().filter(|node| node.alive).count();
        let led = self.partitions.iter().filter(|partition| partition.leader.is_some()).count();
        let level = self.feature_level.map_or(String::new(), |level| format!(" (feature level {level})"));
        let protections = [
            (self.needs_key, "\nauthentication is enabled"),
            (self.nodes_encrypted, "\nTLS is required between nodes"),
            (self.insecure, "\n--insecure is set: the network is trusted"),
        ];
        let protections = protections.into_iter().filter(|(holds, _)| *holds).map(|(_, line)| line.to_owned());
        let warnings =
            self.warnings.iter().map(|Warning { node, text }| format!("\nwarning: {}: {text}", self.names.name(*node)));
        let problems = self
            .problems
            .iter()
            .cloned()
            .chain(self.unchecked_warnings())
            .map(|problem| format!("\nwarning: {problem}"));
        let events = self.retained_events.as_ref().and_then(retention_view::note);
        let notes: String = protections
            .chain(events)
            .chain(self.environments.as_deref().map(tiers::notes))
            .chain(self.replica_note.clone())
            .chain(problems)
            .chain(warnings)
            .collect();
        // With the names that CSV has, it would not fit 80 columns.
        let name = |id| self.names.name(id);
        let mut partitions = self.partitions_table(name, |partition| joined(&partition.shown_replicas, name, ", "));
        partitions.header.iter_mut().for_each(|name| *name = name.replace("_offset", "").replace("_events", ""));
        let sources = match self.sources.is_empty() {
            true => String::new(),
            false => format!("\n{}", source_view::table(&self.sources, |id| self.names.name(id)).fitted(1)),
        };
        format!(
            "cluster {}{level}\n{alive} of {} nodes alive, {led} of {} partitions have a leader{notes}\n\n{}{}\n{}{sources}",
            self.cluster_id,
            self.nodes.len(),
            self.partitions.len(),
            self.nodes_table().fitted(1),
            replication::table(&self.zones, &self.names),
            partitions.fitted(1)
        )
    }

    fn to_csv(&self) -> String {
        let number = |id: u64| id.to_string();
        self.partitions_table(number, |partition| joined(&partition.replicas, number, " ")).to_csv()
    }

    fn nodes_table(&self) -> Table {
        let mut table =
            Table::new(["node", "name", "http_addr", "cluster_addr", "alive", "leads", "replicas", "disk", "version"]);
        table.rows.extend(self.nodes.iter().map(|node| {
            let disk = node.disk_used_bytes.and_then(|bytes| usize::try_from(bytes).ok());
            vec![
                node.id.to_string(),
                node.name.clone(),
                node.http_addr.clone(),
                node.cluster_addr.clone(),
                match (node.alive, node.standing) {
                    (true, NodeState::Draining) => "draining",
                    (true, _) => "yes",
                    (false, NodeState::Away) if self.is_led => "replaced",
                    (false, _) => "no",
                }
                .to_owned(),
                node.leads.to_string(),
                self.partitions
                    .iter()
                    .filter(|partition| partition.shown_replicas.contains(&node.id))
                    .count()
                    .to_string(),
                disk.map_or(String::new(), rounded_bytes),
                node.version.clone().unwrap_or_default(),
            ]
        }));
        table
    }

    /// Builds the partition table. `node` formats a node number, and `replicas` the replicas of a partition.
    fn partitions_table(&self, node: impl Fn(u64) -> String, replicas: impl Fn(&PartitionStatus) -> String) -> Table {
        let header =
            ["partition", "leader", "replicas", "term", "commit_offset", "consumed_offset", "lag_events", "behind"];
        let mut table = Table::new(header);
        let number = |number: Option<u64>| number.map_or(String::new(), |number| number.to_string());
        table.rows.extend(self.partitions.iter().map(|partition| {
            vec![
                partition.id.to_string(),
                partition.leader.map_or("none".to_owned(), &node),
                replicas(partition),
                partition.term.to_string(),
                number(partition.commit_offset),
                number(partition.consumed_offset),
                number(partition.lag_events),
                number(partition.behind),
            ]
        }));
        table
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

fn joined(nodes: &[u64], format: impl Fn(u64) -> String, separator: &str) -> String {
    nodes.iter().copied().map(format).collect::<Vec<_>>().join(separator)
}

/// Formats bytes for people, in the largest unit of which there are at least ten.
fn rounded_bytes(bytes: usize) -> String {
    let unit = [1 << 30, 1 << 20, 1 << 10].into_iter().find(|unit| bytes >= 10 * unit).unwrap_or(1);
    format_bytes(bytes / unit * unit)
}

#[cfg(test)]
mod tests;
