//! The metadata group's state: a pure function of its entries.
//!
//! Invariants:
//! - node ids are given in order from 1, and never twice, even after a node has left;
//! - every slot belongs to a partition that exists; slots and partitions are fixed at creation;
//! - a placement names only nodes that have not left, each at most once per partition, at least one.

use super::command::{Command, Confidential, NodeAddress, Outcome};
use super::placement::{self, Placement};
use super::protection::Protection;
use super::records::Records;
use super::zones::Zones;
use crate::config::{FIRST_LEVEL, PARTITIONS_MAX};
use bytes::Bytes;
use cluster_base::{ClusterId, NodeId, NodeState, PartitionId, SecretHash};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// From this feature level on, a member has no known address once another member has moved there. Older logs are replayed without that rule.
const ADDRESS_SWAPS_LEVEL: u16 = 22;

/// Number of slots that keys are hashed into. Each slot belongs to a partition; a key's slot never changes.
pub const SLOTS: usize = 1024;
const _: () = assert!(PARTITIONS_MAX as usize <= SLOTS, "every partition has a slot");

/// The state of the metadata group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The cluster, once its first entry is applied.
    pub cluster: Option<ClusterInfo>,
    /// All nodes that have ever joined.
    pub nodes: BTreeMap<NodeId, Node>,
    /// Which partition owns each slot.
    pub slots: Vec<PartitionId>,
    /// The nodes that should hold each partition, in the order in which the nodes were assigned.
    pub placement: BTreeMap<PartitionId, Vec<NodeId>>,
    /// How often the placement has changed.
    pub placement_version: u64,
    /// The feature level and the settings. Old nodes read the first layout of the state, which lacks this field. So [`super::machine`]
    /// stores the field after that layout.
    #[serde(skip)]
    pub features: Features,
    /// The keys, certificates, join tokens and audit log. Stored after the first layout, like `features`.
    #[serde(skip)]
    pub protection: Protection,
    /// The product's sources. Stored after the first layout, like `features`.
    #[serde(skip)]
    pub sources: Sources,
    /// When the newest complete backup began, in ms since 1970; 0 if there is no backup. Stored after the first layout, like `features`.
    #[serde(skip)]
    pub last_backup_ms: u64,
    /// The product's records. Stored after the first layout, like `features`.
    #[serde(skip)]
    pub records: Records,
    /// The zones of the nodes. Stored after the first layout, like `features`.
    #[serde(skip)]
    pub zones: Zones,
}

/// The definitions of the sources that the product reads by itself. Feature level 6 has added sources.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sources {
    /// How often `definitions` have changed.
    pub revision: u64,
    /// The definitions, which are opaque to the cluster.
    pub definitions: Confidential,
}

/// The feature level, and the metadata that level 2 has added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Features {
    /// The level that all members support. The level never decreases.
    pub level: u16,
    /// How often `settings` have changed.
    pub revision: u64,
    /// The product's settings that are not fixed, opaque.
    pub settings: Bytes,
}

impl Default for Features {
    fn default() -> Features {
        Features { level: FIRST_LEVEL, revision: 0, settings: Bytes::new() }
    }
}

/// The values that are set when a cluster is created. Only the replication factor can change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterInfo {
    /// The cluster's id.
    pub id: ClusterId,
    /// Product settings, opaque.
    pub settings: Bytes,
    /// How many replicas a partition should have, if there are enough nodes.
    pub replication_factor: u8,
}

/// A node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// The node's name and addresses.
    pub address: NodeAddress,
    /// The entry number with which the node asked to join; 0 for the first node.
    pub entry: u128,
    /// Whether the node belongs to the cluster, and whether it should hold partitions.
    pub standing: NodeState,
}

impl State {
    /// Applies one command.
    ///
    /// The state may have changed since the command was proposed. So the command's conditions are checked here, where all replicas get the
    /// same result.
    pub fn apply(&mut self, command: Command) -> Outcome {
        match command {
            // These commands change the members. An encrypted cluster admits nodes only with `AddCertifiedNode`.
            Command::Create { cluster, settings, partitions, replication_factor, node } => {
                let info = ClusterInfo { id: cluster, settings, replication_factor };
                self.create(info, partitions, node)
            }
            Command::AddNode { .. } if self.protection.is_encrypted() => Outcome::Refused,
            Command::AddNode { entry, node } => self.add_node(entry, node),
            Command::UpdateNode { id, node } => self.update_node(id, node),
            Command::SetStanding { id, from, to } => self.set_node_state(id, from, to),
            // A node that was seen empty may have been given partitions since then.
            Command::RemoveDrained { id, base } if base != self.placement_version || self.takers().contains(&id) => {
                Outcome::Refused
            }
            Command::RemoveNode { id } | Command::RemoveDrained { id, .. } => self.remove_node(id),

            // These commands decide which nodes hold each partition.
            Command::SetZone { id, zone } => {
                self.zones.0.remove(&id);
                self.zones.0.extend(zone.map(|zone| (id, zone)));
                Outcome::Done
            }
            Command::SetReplicationFactor { from, to } => self.set_replication_factor(from, to),
            Command::Place { base, placement } => self.place(base, placement),

            // The level rises only if the proposer has checked every member. A node that joined since then may be too old.
            Command::RaiseLevel { members, .. } if !self.members().is_subset(&members) => Outcome::Refused,
            Command::RaiseLevel { level, .. } => {
                self.features.level = self.features.level.max(level);
                Outcome::Done
            }

            // These commands store data for the product.
            Command::ChangeSettings { base, settings } => self.change_settings(base, settings),
            Command::ChangeSources { base, sources } => self.change_sources(base, sources),
            Command::ChangeRecords { id, base, changes } => self.records.change(id, base, changes),
            Command::RecordBackup { began_ms } => {
                self.last_backup_ms = self.last_backup_ms.max(began_ms);
                Outcome::Done
            }

            // These commands control access. Encryption begins only once, and must not lock out a member without a certificate.
            Command::ChangeKeys { base, keys } => {
                self.protection.change_keys(base, keys).map_or(Outcome::Refused, Outcome::Revision)
            }
            Command::Encrypt { certified, .. }
                if self.protection.is_encrypted() || self.members().iter().any(|id| !certified.contains_key(id)) =>
            {
                Outcome::Refused
            }
            Command::Encrypt { certified, invitations } => {
                self.protection.certified = certified;
                self.protection.tokens.extend(invitations);
                Outcome::Done
            }
            Command::AddToken { hash, token, now_ms } => {
                if self.protection.add_token(hash, token, now_ms) {
                    Outcome::Done
                } else {
                    Outcome::Refused
                }
            }
            Command::RevokeTokens(hashes) => {
                let tokens = self.protection.tokens.iter_mut();
                tokens.filter(|(hash, _)| hashes.contains(hash)).for_each(|(_, token)| token.uses = 0);
                Outcome::Done
            }
            Command::AddCertifiedNode { entry, node, name, tokens, now_ms } => {
                self.add_certified_node(entry, node, name, &tokens, now_ms)
            }
            Command::Audit(record) => {
                self.protection.record(record);
                Outcome::Done
            }
        }
    }

    /// The nodes that have not left.
    pub fn members(&self) -> BTreeSet<NodeId> {
        self.nodes.iter().filter(|(_, node)| node.standing != NodeState::Left).map(|(id, _)| *id).collect()
    }

    /// Returns the other members that have the same cluster address as node `id`. These members can be newer than `id`, if the disk of `id`
    /// was missing for a while.
    pub fn predecessors(&self, id: NodeId) -> Vec<NodeId> {
        let Some(own) = self.nodes.get(&id) else { return Vec::new() };
        let others = self.nodes.iter().filter(|(other, old)| **other != id && old.standing != NodeState::Left);
        others.filter(|(_, old)| old.address.cluster == own.address.cluster).map(|(id, _)| *id).collect()
    }

    /// The nodes that should hold partitions: the active ones, or all members if none is active.
    pub fn takers(&self) -> BTreeSet<NodeId> {
        let active = self.nodes.iter().filter(|(_, node)| node.standing == NodeState::Active);
        let active: BTreeSet<NodeId> = active.map(|(id, _)| *id).collect();
        if active.is_empty() { self.members() } else { active }
    }

    /// The placement that the current nodes, zones and replication factor call for; `None` before there is a cluster.
    pub fn next_placement(&self) -> Option<Placement> {
        let takers = self.takers();
        let cluster = self.cluster.as_ref().filter(|_| !takers.is_empty())?;
        Some(placement::plan(&self.placement, &takers, &self.zones, cluster.replication_factor.into()))
    }

    /// Returns a node's state. An unknown node counts as having left.
    pub fn node_state(&self, node: NodeId) -> NodeState {
        self.nodes.get(&node).map_or(NodeState::Left, |node| node.standing)
    }

    /// Returns the partitions that a node should hold. A node that has left should hold no partition, even if the placement still lists it.
    pub fn placed_on(&self, node: NodeId) -> Vec<PartitionId> {
        let is_member = self.node_state(node) != NodeState::Left;
        let placed = self.placement.iter().filter(|(_, nodes)| is_member && nodes.contains(&node));
        placed.map(|(partition, _)| *partition).collect()
    }

    fn create(&mut self, info: ClusterInfo, partitions: u16, node: NodeAddress) -> Outcome {
        if let Some(known) = &self.cluster {
            return if known.id == info.id { Outcome::Done } else { Outcome::Refused };
        }
        if partitions == 0 || usize::from(partitions) > SLOTS {
            return Outcome::Refused;
        }
        let first = NodeId(1);
        self.cluster = Some(info);
        self.nodes.insert(first, Node { address: node, entry: 0, standing: NodeState::Active });
        self.slots = (0..SLOTS).map(|slot| PartitionId((slot % usize::from(partitions)) as u16)).collect();
        self.placement = (0..partitions).map(|partition| (PartitionId(partition), vec![first])).collect();
        self.placement_version = 1;
        Outcome::Done
    }

    fn add_node(&mut self, entry: u128, address: NodeAddress) -> Outcome {
        if self.cluster.is_none() || entry == 0 {
            return Outcome::Refused;
        }
        if let Some((id, known)) = self.nodes.iter_mut().find(|(_, node)| node.entry == entry) {
            if known.standing == NodeState::Left {
                return Outcome::Refused;
            }
            known.address = address;
            return Outcome::Node(*id);
        }
        let last = self.nodes.last_key_value().map_or(0, |(id, _)| id.0);
        let id = NodeId(last + 1);
        self.nodes.insert(id, Node { address, entry, standing: NodeState::Active });
        Outcome::Node(id)
    }

    fn add_certified_node(
        &mut self,
        entry: u128,
        address: NodeAddress,
        name: String,
        tokens: &[SecretHash],
        now_ms: u64,
    ) -> Outcome {
        let is_let_in = match self.nodes.iter().find(|(_, node)| node.entry == entry) {
            Some((id, _)) => self.protection.certified.get(id) == Some(&name),
            None => self.protection.is_encrypted() && self.protection.use_token(tokens, now_ms),
        };
        let outcome = if is_let_in { self.add_node(entry, address) } else { Outcome::Refused };
        if let Outcome::Node(id) = outcome {
            self.protection.certified.insert(id, name);
        }
        outcome
    }

    fn update_node(&mut self, id: NodeId, address: NodeAddress) -> Outcome {
        let Some(known) = self.nodes.get(&id).filter(|known| known.standing != NodeState::Left) else {
            return Outcome::Refused;
        };
        // A new node replaces the member whose address it takes, but a member that moves does not. The member that had the address has
        // moved too, so its address is now unknown.
        if self.features.level >= ADDRESS_SWAPS_LEVEL && known.address.cluster != address.cluster {
            for other in self.nodes.values_mut().filter(|other| other.address.cluster == address.cluster) {
                other.address.cluster.clear();
            }
        }
        self.nodes.entry(id).and_modify(|known| known.address = address);
        Outcome::Done
    }

    fn remove_node(&mut self, id: NodeId) -> Outcome {
        let is_last = self.members() == BTreeSet::from([id]);
        match self.nodes.get_mut(&id) {
            Some(node) if !is_last => {
                node.standing = NodeState::Left;
                Outcome::Done
            }
            _ => Outcome::Refused,
        }
    }

    fn set_node_state(&mut self, id: NodeId, from: NodeState, to: NodeState) -> Outcome {
        let is_last = self.takers() == BTreeSet::from([id]) && to != NodeState::Active;
        let is_for_good = from == NodeState::Left || to == NodeState::Left;
        match self.nodes.get_mut(&id) {
            Some(node) if !is_for_good && node.standing == to => Outcome::Done,
            Some(node) if !is_for_good && node.standing == from && !is_last => {
                node.standing = to;
                Outcome::Done
            }
            _ => Outcome::Refused,
        }
    }

    /// Also succeeds if the factor is `to` already, so that the command can be retried.
    fn set_replication_factor(&mut self, from: u8, to: u8) -> Outcome {
        match &mut self.cluster {
            Some(cluster) if [from, to].contains(&cluster.replication_factor) => {
                cluster.replication_factor = to;
                Outcome::Done
            }
            _ => Outcome::Refused,
        }
    }

    fn change_settings(&mut self, base: u64, settings: Bytes) -> Outcome {
        let features = &mut self.features;
        if features.settings != settings {
            if base != features.revision {
                return Outcome::Refused;
            }
            (features.revision, features.settings) = (base + 1, settings);
        }
        Outcome::Revision(features.revision)
    }

    fn change_sources(&mut self, base: u64, definitions: Confidential) -> Outcome {
        if self.sources.definitions != definitions {
            if base != self.sources.revision {
                return Outcome::Refused;
            }
            self.sources = Sources { revision: base + 1, definitions };
        }
        Outcome::Revision(self.sources.revision)
    }

    fn place(&mut self, base: u64, placement: BTreeMap<PartitionId, Vec<NodeId>>) -> Outcome {
        let members = self.members();
        let is_sound = |nodes: &Vec<NodeId>| {
            let distinct: BTreeSet<NodeId> = nodes.iter().copied().collect();
            !nodes.is_empty() && distinct.len() == nodes.len() && distinct.is_subset(&members)
        };
        let is_complete = placement.keys().eq(self.placement.keys());
        if base != self.placement_version || !is_complete || !placement.values().all(is_sound) {
            return Outcome::Refused;
        }
        self.placement = placement;
        self.placement_version += 1;
        Outcome::Done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub fn address(name: &str) -> NodeAddress {
        NodeAddress { name: name.into(), http: format!("{name}:3600"), cluster: format!("{name}:3601") }
    }

    fn created() -> State {
        let mut state = State::default();
        let settings = Bytes::from_static(b"s");
        let create = Command::Create {
            cluster: ClusterId(7),
            settings,
            partitions: 6,
            replication_factor: 3,
            node: address("a"),
        };
        assert_eq!(state.apply(create), Outcome::Done);
        state
    }

    #[test]
    fn a_new_cluster_has_one_node_that_holds_every_partition_and_all_slots_are_owned() {
        let state = created();
        assert_eq!(state.members(), BTreeSet::from([NodeId(1)]));
        assert_eq!(state.slots.len(), SLOTS);
        assert_eq!(state.placed_on(NodeId(1)).len(), 6);
        for partition in state.placement.keys() {
            let owned = state.slots.iter().filter(|owner| *owner == partition).count();
            assert!((170..=171).contains(&owned), "partition {partition} owns {owned} slots");
        }
    }

    #[test]
    fn a_second_creation_changes_nothing() {
        let mut state = created();
        let before = state.clone();
        let again = Command::Create {
            cluster: ClusterId(8),
            settings: Bytes::new(),
            partitions: 1,
            replication_factor: 1,
            node: address("b"),
        };
        assert_eq!(state.apply(again), Outcome::Refused);
        assert_eq!(state, before);
    }

    #[test]
    fn asking_to_enter_twice_gives_the_same_id() {
        let mut state = created();
        let enter = |entry| Command::AddNode { entry, node: address("b") };
        assert_eq!(state.apply(enter(5)), Outcome::Node(NodeId(2)));
        assert_eq!(state.apply(enter(5)), Outcome::Node(NodeId(2)));
        assert_eq!(state.apply(enter(6)), Outcome::Node(NodeId(3)));
    }

    #[test]
    fn an_id_is_never_given_again() {
        let mut state = created();
        state.apply(Command::AddNode { entry: 5, node: address("b") });
        assert_eq!(state.apply(Command::RemoveNode { id: NodeId(2) }), Outcome::Done);
        assert_eq!(state.apply(Command::AddNode { entry: 6, node: address("c") }), Outcome::Node(NodeId(3)));
        assert_eq!(state.apply(Command::AddNode { entry: 5, node: address("b") }), Outcome::Refused);
        assert_eq!(state.apply(Command::UpdateNode { id: NodeId(2), node: address("b") }), Outcome::Refused);
    }

    #[test]
    fn a_node_that_drains_or_is_away_takes_nothing_and_stays_a_member() {
        let mut state = created();
        state.apply(Command::AddNode { entry: 5, node: address("b") });
        let set = |id, from, to| Command::SetStanding { id: NodeId(id), from, to };
        assert_eq!(state.apply(set(1, NodeState::Active, NodeState::Draining)), Outcome::Done);
        assert_eq!((state.takers(), state.members().len()), (BTreeSet::from([NodeId(2)]), 2));
        // A standing that has changed meanwhile stays, and one node has to hold the partitions.
        assert_eq!(state.apply(set(1, NodeState::Away, NodeState::Active)), Outcome::Refused);
        assert_eq!(state.apply(set(2, NodeState::Active, NodeState::Away)), Outcome::Refused);
        assert_eq!(state.apply(set(1, NodeState::Draining, NodeState::Active)), Outcome::Done);
        assert_eq!(state.takers().len(), 2);
    }

    #[test]
    fn nobody_leaves_or_returns_by_standing() {
        let mut state = created();
        state.apply(Command::AddNode { entry: 5, node: address("b") });
        let set = |from, to| Command::SetStanding { id: NodeId(2), from, to };
        assert_eq!(state.apply(set(NodeState::Active, NodeState::Left)), Outcome::Refused);
        state.apply(Command::RemoveNode { id: NodeId(2) });
        assert_eq!(state.apply(set(NodeState::Left, NodeState::Active)), Outcome::Refused);
        assert_eq!(state.node_state(NodeId(2)), NodeState::Left);
    }

    #[test]
    fn the_last_node_cannot_leave() {
        assert_eq!(created().apply(Command::RemoveNode { id: NodeId(1) }), Outcome::Refused);
    }

    #[test]
    fn a_placement_built_on_an_older_one_is_refused() {
        let mut state = created();
        state.apply(Command::AddNode { entry: 5, node: address("b") });
        let placement: BTreeMap<_, _> = state.placement.keys().map(|id| (*id, vec![NodeId(1), NodeId(2)])).collect();
        assert_eq!(state.apply(Command::Place { base: 1, placement: placement.clone() }), Outcome::Done);
        assert_eq!(state.apply(Command::Place { base: 1, placement }), Outcome::Refused);
        assert_eq!(state.placement_version, 2);
    }

    #[test]
    fn a_placement_on_strangers_or_without_replicas_is_refused() {
        let mut state = created();
        for nodes in [vec![NodeId(9)], vec![], vec![NodeId(1), NodeId(1)]] {
            let placement: BTreeMap<_, _> = state.placement.keys().map(|id| (*id, nodes.clone())).collect();
            assert_eq!(state.apply(Command::Place { base: 1, placement }), Outcome::Refused);
        }
    }
}
