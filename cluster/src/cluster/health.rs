//! The health checks for probes and `hourmark status`: whether a node can serve, whether the cluster can rely on the node, and what the
//! node waits for.

use super::Cluster;
use crate::control::{clock, controller, removal};
use crate::membership::enter::FORMING_MAX;
use crate::partition::Replica;
use crate::status::Agreement;
use cluster_base::environment::lock;
use cluster_base::label::GroupLabel;
use cluster_base::{GroupId, LOST_MAJORITY_ADVICE, NodeId, NodeState, PartitionId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How far a node's stamps must be ahead of the time that the node admits before the node is unready. A smaller lead comes from reading the
/// clock twice, or from a step of the clock between the two readings.
const CLOCK_LEAD_MIN_MS: u64 = 12 * 3_600_000;

impl Cluster {
    /// Checks that this node can serve at least one partition, and every partition of which it has a replica. The error gives the reason.
    pub fn ready(&self) -> Result<(), String> {
        if let Some(reason) = self.conflict() {
            return Err(reason);
        }
        if let Some(reason) = self.awaited_founders() {
            return Err(reason);
        }
        if !self.node.context.log.accepts_appends() {
            return Err(
                "the disk is full or too many files are open, so writes are rejected; lower the retention, erase \
                 data, free some space, or raise the open file limit"
                    .to_owned(),
            );
        }
        if let Some((_, reason)) = self.closed_replicas().pop_first() {
            return Err(reason);
        }
        let partitions = self.node.status().partitions;
        // If one partition made all nodes unready, a load balancer would cut off the healthy partitions too.
        let serves_none = partitions.iter().all(|partition| partition.leader.is_none());
        let mut needed = partitions.iter().filter(|partition| serves_none || self.replica(partition.id).is_some());
        let mut forming_since = lock(&self.node.forming_since);
        let Some(id) = needed.find(|partition| partition.leader.is_none()).map(|partition| partition.id) else {
            *forming_since = None;
            return self.check_clock();
        };
        if forming_since.is_some_and(|since| since.elapsed() < FORMING_MAX) {
            return Err(format!("the cluster is still forming: partition {id} has no leader yet"));
        }
        Err(format!(
            "partition {id} has no leader, or a majority of its replicas is unreachable; {LOST_MAJORITY_ADVICE}"
        ))
    }

    /// Returns why this node, which has created its cluster, accepts no writes yet.
    pub fn awaited_founders(&self) -> Option<String> {
        self.node.context.awaits_founders().then(|| {
            let missing = self.missing_founders().map(|missing| format!("; {missing}")).unwrap_or_default();
            format!("the cluster is still forming: writes wait until its founders hold replicas{missing}")
        })
    }

    /// Checks that this node, as a leader, would admit its own entries.
    fn check_clock(&self) -> Result<(), String> {
        let clock = &self.node.environment().clock;
        match clock.range().admitted_ms.saturating_add(CLOCK_LEAD_MIN_MS) < clock.entry_ms() {
            false => Ok(()),
            true => Err("this node's clock is more than a day ahead of the last time that it has stored, and no other \
                         node has confirmed the clock yet, so writes are rejected; start the other nodes, or remove them"
                .to_owned()),
        }
    }

    /// Returns whether this node decides the time without any other clock.
    pub fn has_only_clock(&self) -> bool {
        clock::is_single(&self.node)
    }

    /// Returns the partitions that are placed on this node but are not open, each with the reason.
    pub fn closed_replicas(&self) -> BTreeMap<PartitionId, String> {
        let reason = |partition| match self.node.obstacle(partition) {
            Some(obstacle) => format!("partition {partition} is not open on this node: {obstacle}"),
            None => format!("partition {partition} is being opened or rebuilt on this node"),
        };
        let placed = self.node.state().placed_on(self.node.id()).into_iter();
        placed
            .filter(|partition| self.replica(*partition).is_none())
            .map(|partition| (partition, reason(partition)))
            .collect()
    }

    /// Checks that this node is ready and that its replicas have caught up, so that another node may be stopped. The error says what is
    /// missing.
    ///
    /// This needs only a majority of each group, and no other node's probe, so nodes that start together never wait for each other.
    pub fn caught_up(&self) -> Result<(), String> {
        self.ready()?;
        self.missing_founders().or_else(|| self.certificate_mismatches().pop()).map_or(Ok(()), Err)?;
        self.check_metadata()?;

        let state = self.node.state();
        let own = self.node_id();
        // Until the controller has noticed a new node, the node has no replica that could be behind, and would pass the checks below.
        if state.node_state(own) == NodeState::Away || state.next_placement().as_ref() != Some(&state.placement) {
            return Err("the cluster has not assigned the partitions to its current nodes yet".to_owned());
        }
        let placed = state.placed_on(own);
        for partition in self.status().partitions {
            if (placed.contains(&partition.id) || partition.voters.contains(&own)) && !partition.replicas.contains(&own)
            {
                return Err(format!("this node's replica of partition {} has not caught up yet", partition.id));
            }
            // A single node that others have joined must not be stopped while it has the only copy.
            let running = state.placement.get(&partition.id).into_iter().flatten().filter(|id| self.is_alive(**id));
            if partition.voters == [own] && running.count() > 1 {
                return Err(format!("partition {} has no second replica yet", partition.id));
            }
        }
        // Some replicas of a predecessor may move to other nodes, so this node's own replicas do not prove that all have moved.
        let is_missed = |old: &NodeId| !self.is_alive(*old) && removal::is_needed(&self.node, &state, *old);
        match state.predecessors(own).into_iter().find(is_missed) {
            Some(old) => Err(format!(
                "the replicas of {}, which had this node's address, have not all moved yet; see `hourmark status`",
                self.node.label(old)
            )),
            None => Ok(()),
        }
    }

    /// Checks that this node has the current metadata, and votes in the metadata group if it should.
    pub fn check_metadata(&self) -> Result<(), String> {
        let own = self.node_id();
        let wanted = controller::wanted(&self.node.state(), GroupId::METADATA);
        let should_vote = wanted.is_some_and(|wanted| wanted.voters.contains(&own));
        let votes = |replica: Replica| replica.view().committed_voters.contains(&own);
        match self.has_applied_metadata()
            && (!should_vote || self.node.replica_of(GroupId::METADATA).is_some_and(votes))
        {
            true => Ok(()),
            false => Err("this node has not caught up with the cluster metadata yet".to_owned()),
        }
    }

    /// Returns whether this node has applied all metadata that a leader has committed, as of the last that this process heard from one.
    pub fn has_applied_metadata(&self) -> bool {
        self.node.replica_of(GroupId::METADATA).is_some_and(|replica| {
            let applied = replica.view().applied.map(|at| at.offset);
            replica.leading().is_some() || replica.last_committed().is_some_and(|(_, last)| Some(last) <= applied)
        })
    }

    /// Compares this node's revision of the changeable settings with those that the other members have reported within `age_max`.
    pub fn settings_agreement(&self, age_max: Duration) -> Agreement {
        // In this order, a report that arrives meanwhile cannot count as agreeing by its older revision.
        let recent = self.node.reports.fresh(age_max);
        let state = self.node.state();
        let members = state.members();
        let mut reported = members.iter().filter_map(|id| self.node.reports.applied(*id));
        let agrees = |id: &NodeId| *id == self.node_id() || recent.contains_key(id);
        let is_majority = |voters: &BTreeSet<NodeId>| 2 * voters.iter().filter(|id| agrees(id)).count() > voters.len();
        let voters = self.node.replica_of(GroupId::METADATA).map(|replica| replica.view().voters).unwrap_or_default();
        Agreement {
            is_outdated: reported.any(|applied| applied.settings_revision > state.features.revision),
            has_majority: !voters.is_empty() && voters.iter().all(is_majority),
            has_all_alive: members.iter().all(|id| agrees(id) || !self.is_alive(*id)),
        }
    }

    /// Names the nodes of `join` that have never joined, if there are any.
    pub fn missing_founders(&self) -> Option<String> {
        let state = self.node.state();
        let known: BTreeSet<&String> = state.nodes.values().map(|node| &node.address.cluster).collect();
        let listed: BTreeSet<&String> = self.node.config().join.iter().chain([&self.node.address.cluster]).collect();
        let missing: Vec<&str> = listed.difference(&known).map(|address| address.as_str()).collect();
        // If the list lacks this node, one address in the list may be this node's address from before a move.
        let is_listed = self.node.config().join.contains(&self.node.address.cluster);
        // A list that lacks some known nodes may have other names for those nodes, and so proves nothing.
        (known.is_subset(&listed) && missing.len() > usize::from(!is_listed)).then(|| {
            format!(
                "these nodes of --join have never joined: {}; start them and read their logs, or correct --join",
                missing.join(", ")
            )
        })
    }

    /// Describes the running nodes to which this node could not reconnect with its replaced certificate files.
    pub fn certificate_mismatches(&self) -> Vec<String> {
        lock(&self.node.certificate_mismatches).clone()
    }

    /// Returns the members that are down, and need no attention because they were replaced at their own address.
    pub fn replaced_nodes(&self) -> BTreeSet<NodeId> {
        // Without a leader, nobody knows whether the only remaining copy is on the disk of such a node.
        let status = self.status();
        let is_led =
            status.metadata_leader.is_some() && status.partitions.iter().all(|partition| partition.leader.is_some());
        if is_led { self.node.replaced() } else { BTreeSet::new() }
    }

    /// Describes the progress of each running replica that is far behind, in the groups that this node leads.
    pub fn catch_ups(&self) -> Vec<String> {
        let mut all = Vec::new();
        for replica in self.node.replicas() {
            let view = replica.view();
            let snapshots = replica.inner.group.catch_ups().snapshots();
            let behind = view.matched.iter().filter(|(id, _)| self.is_alive(**id) && !replica.is_caught_up(**id));
            for (id, matched) in behind {
                let progress = match (snapshots.get(id), matched.zip(view.committed)) {
                    (Some(bytes), _) => format!("has received {} KiB of a snapshot", bytes >> 10),
                    (None, Some((at, committed))) if at >= committed.offset => continue,
                    (None, Some((at, committed))) => format!("is {} log entries behind", committed.offset.0 - at.0),
                    (None, None) => "has accepted nothing yet".to_owned(),
                };
                all.push(format!(
                    "{} is catching up with {}, and {progress}",
                    self.node.label(*id),
                    GroupLabel(replica.inner.group.id())
                ));
            }
        }
        all
    }
}
