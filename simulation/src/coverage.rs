//! Situations that a good campaign must reach: a fault that never leads to them tests nothing.
//!
//! Most are recognised by the nodes' observations, the rest by the simulated clients or the world. A campaign prints how
//! many runs reached each, and fails if no run reached a required one.

use cluster::GroupId;
use cluster::history::Observation;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// A situation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Situation {
    /// Its name.
    pub name: &'static str,
    /// What happens in it.
    pub about: &'static str,
    /// Whether a campaign that never reaches it fails.
    pub is_required: bool,
}

const fn required(name: &'static str, about: &'static str) -> Situation {
    Situation { name, about, is_required: true }
}

const fn optional(name: &'static str, about: &'static str) -> Situation {
    Situation { name, about, is_required: false }
}

/// All situations.
pub const SITUATIONS: &[Situation] = &[
    required("leader_elected", "a node leads a group"),
    required("leadership_lost", "a leader stops leading a group and keeps running"),
    required("leadership_handed_over", "a leader hands its leadership over on purpose"),
    required("checkpoint_applied", "a replica merges a checkpoint"),
    required("checkpoint_interrupted", "an aggregator ends because the outcome of its checkpoint is unknown"),
    required("aggregator_restarted", "an aggregator ends and is started again"),
    required("aggregator_panicked", "an aggregator panics"),
    required("quarantine_entered", "an entry is quarantined"),
    required("torn_tail_cut", "a log ends in a torn write after a power cut"),
    required("log_purged", "a log is purged up to a durable state"),
    required("rollups_written_out", "changed rollups are written out"),
    required("snapshot_installed", "a replica takes its state from another"),
    required("snapshot_while_purging", "a replica takes its state from another while logs of its group are purged"),
    required("members_changed", "a group's members change"),
    required("membership_change_finished", "a new leader ends a change of members that another began"),
    required("node_entered", "a node joins a cluster"),
    required("node_stopped_itself", "a node stops itself after an error that it must not survive"),
    required("append_tried_again", "the node that took a request appends it again, with the same identity"),
    required("forward_failed", "an append does not get through to the leader"),
    required("connection_failed", "a connection between nodes fails"),
    required("node_answers_again", "a connection between nodes comes back"),
    required("log_disk_full", "the log's next segment does not fit on the disk"),
    required("store_disk_full", "rollups cannot be written out because the disk is full"),
    required("store_moved_aside", "a damaged store is moved aside"),
    optional("store_rebuilt", "a lost store is rebuilt from another replica"),
    required("aggregator_stalled", "an aggregator makes no progress and is replaced"),
    required("old_copy_refused", "a node with an older copy of its files, or a second process of a node, stops"),
    required("damaged_log_refused", "a node does not start because its log is damaged, and is removed by force"),
    required(
        "retry_was_duplicate",
        "a request without an answer was counted, and its retry is answered as a duplicate",
    ),
    required("retry_after_leader_change", "a retry is answered after another node has taken the lead of a partition"),
    required("request_refused", "a request is refused for now and sent again"),
    required("outcome_unknown", "a client never learns whether its request was counted"),
    required("shared_read", "one read answers several questions that arrived before it began"),
    required("leader_confirmed", "a leader is confirmed by its voters' logs"),
    required("leader_doubted", "a leader is not confirmed that way, and a round of heartbeats decides"),
    required("read_unavailable", "a linearizable read is refused because there is no majority"),
    required("local_read_behind", "a local read is behind what was acked"),
    required("hours_erased", "an erasure takes hours that have events"),
    required("hours_expired", "a shorter retention takes hours that have events"),
    required("files_scrubbed", "a node gets removed data out of its log"),
    // Only the scenarios of `scenarios/security.rs` reach these four.
    optional("key_removed", "a key is removed while it is in use, and all nodes confirm it"),
    optional("over_quota", "a request is refused because its key has sent too much"),
    optional("plain_text_ended", "all nodes have certificates, and refuse plain text from then on"),
    optional("certificate_replaced", "a node takes a new certificate while it runs"),
    required("all_apps_read", "a question over all apps is answered"),
    required("own_write_read", "a read with the token of an ack is answered"),
    required("hour_crossed", "an hour ends during the run"),
    required("late_event", "an event arrives after its hour was sealed"),
    required("node_drained", "a node is drained while clients send"),
    required("node_removed", "a node is drained and removed"),
    required("node_forced_away", "a lost node is removed by force"),
    required("removed_node_returned", "a removed node is started again, and stops"),
    required("all_down", "all nodes are without power at once"),
    required("power_cut_in_write", "the power goes in the middle of a write"),
    required("power_cut_in_sync", "the power goes in the middle of a sync"),
    required("power_cut_in_rename", "the power goes in the middle of a rename"),
    required("leader_paused", "a leader is paused and continues"),
    required("leader_split", "a leader is separated from the majority"),
    required("garbage_refused", "a malformed request is refused"),
];

thread_local! {
    static REACHED: RefCell<BTreeMap<&'static str, u64>> = const { RefCell::new(BTreeMap::new()) };

    /// Groups to which a snapshot is being sent, and whether a log of the group was purged meanwhile.
    static SNAPSHOTS: RefCell<BTreeMap<GroupId, bool>> = const { RefCell::new(BTreeMap::new()) };
}

/// Counts that a situation was reached.
pub fn reached(name: &'static str) {
    assert!(SITUATIONS.iter().any(|situation| situation.name == name), "{name} is a situation");
    REACHED.with_borrow_mut(|reached| *reached.entry(name).or_default() += 1);
}

/// Counts the situations that an observation shows.
pub(crate) fn on_observation(observation: Observation<'_>) {
    match observation {
        Observation::LeadershipGained { .. } => reached("leader_elected"),
        Observation::LeadershipLost { .. } => reached("leadership_lost"),
        Observation::LeadershipTransferred => reached("leadership_handed_over"),
        Observation::LeadershipConfirmed => reached("leader_confirmed"),
        Observation::LeadershipUnconfirmed => reached("leader_doubted"),
        Observation::MembershipChanging { .. } => reached("members_changed"),
        Observation::MembershipChangeResumed => reached("membership_change_finished"),
        Observation::TornWriteTruncated => reached("torn_tail_cut"),
        Observation::LogDiskFull => reached("log_disk_full"),
        Observation::StoreFlushed { .. } => reached("rollups_written_out"),
        Observation::StoreDiskFull => reached("store_disk_full"),
        Observation::StoreMovedAside => reached("store_moved_aside"),
        Observation::StoreRebuilt => reached("store_rebuilt"),
        Observation::FilesScrubbed => reached("files_scrubbed"),
        Observation::EntryQuarantined { .. } => reached("quarantine_entered"),
        Observation::CheckpointApplied { .. } => reached("checkpoint_applied"),
        Observation::CheckpointOutcomeUnknown => reached("checkpoint_interrupted"),
        Observation::ConsumerStalled => reached("aggregator_stalled"),
        Observation::ReadShared => reached("shared_read"),
        Observation::AppendRetried => reached("append_tried_again"),
        Observation::ForwardFailed => reached("forward_failed"),
        Observation::ConnectionFailed => reached("connection_failed"),
        Observation::ConnectionRestored => reached("node_answers_again"),
        Observation::EncryptionEnforced => reached("plain_text_ended"),
        Observation::CertificatesReloaded => reached("certificate_replaced"),
        Observation::NodeJoined => reached("node_entered"),
        Observation::NodeFailed { .. } => reached("node_stopped_itself"),
        Observation::ConsumerStopped { panicked_at, .. } => {
            reached("aggregator_restarted");
            if panicked_at.is_some() {
                reached("aggregator_panicked");
            }
        }
        Observation::SnapshotSending { group } => {
            SNAPSHOTS.with_borrow_mut(|snapshots| snapshots.insert(group, false));
        }
        Observation::LogPurged { group, .. } => {
            reached("log_purged");
            SNAPSHOTS.with_borrow_mut(|snapshots| {
                snapshots.entry(group).and_modify(|is_purged| *is_purged = true);
            });
        }
        Observation::SnapshotInstalled { group, .. } if group != GroupId::METADATA => {
            reached("snapshot_installed");
            if SNAPSHOTS.with_borrow_mut(|snapshots| snapshots.remove(&group)) == Some(true) {
                reached("snapshot_while_purging");
            }
        }
        Observation::SnapshotInstalled { .. }
        | Observation::EntryApplied { .. }
        | Observation::EntryConsuming { .. }
        | Observation::StoreOpened { .. }
        | Observation::LogDamaged
        | Observation::IncarnationRejected => {}
    }
}

/// How often each situation was reached so far.
pub fn counts() -> BTreeMap<String, u64> {
    REACHED.with_borrow(|reached| reached.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect())
}
