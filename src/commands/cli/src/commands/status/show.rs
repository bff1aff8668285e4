//! The status of a cluster as text or as CSV. Pure.

use super::judge::{PartitionStatus, Status, Warning};
use super::outcomes;
use crate::{replication, retention_view, source_view, tiers};
use hourmark_admin_api::NodeState;
use hourmark_console::output::Table;
use hourmark_model::domain::format_bytes;

impl Status {
    pub fn to_text(&self) -> String {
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
            .chain(self.apps_without_outcomes.as_deref().and_then(outcomes::note))
            .chain(problems)
            .chain(warnings)
            .collect();
        // With the names that CSV has, it would not fit 80 columns.
        let name = |id| self.names.name(id);
        let mut partitions = self.partitions_table(name, |partition| joined(&partition.shown_replicas, name, ", "));
        partitions.header.iter_mut().for_each(|name| *name = name.replace("_offset", "").replace("_events", ""));
        let sources = match self.sources.is_empty() {
            true => String::new(),
            false => format!("\n{}", source_view::text(&self.sources, |id| self.names.name(id))),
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

    pub fn to_csv(&self) -> String {
        let number = |id: u64| id.to_string();
        self.partitions_table(number, |partition| joined(&partition.replicas, number, " ")).to_csv()
    }

    pub fn nodes_table(&self) -> Table {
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

fn joined(nodes: &[u64], format: impl Fn(u64) -> String, separator: &str) -> String {
    nodes.iter().copied().map(format).collect::<Vec<_>>().join(separator)
}

/// Formats bytes for people, in the largest unit of which there are at least ten.
pub fn rounded_bytes(bytes: usize) -> String {
    let unit = [1 << 30, 1 << 20, 1 << 10].into_iter().find(|unit| bytes >= 10 * unit).unwrap_or(1);
    format_bytes(bytes / unit * unit)
}
