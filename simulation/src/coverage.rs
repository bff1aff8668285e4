//! Situations that a good campaign must reach: a fault that never leads to them tests nothing.
//!
//! Most are recognised by the nodes' observations, the rest by the simulated clients or the world. A campaign prints how
//! many runs reached each, and fails if no run reached a required one.

use cluster::history::Observation;
use cluster::{GroupId, NodeId};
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
    required("leader_elected", "a node becomes the leader of a group"),
    required("leadership_lost", "a leader stops leading a group and keeps running"),
    required("leadership_handed_over", "a leader transfers its leadership"),
    required("checkpoint_applied", "a replica merges a checkpoint"),
    required("checkpoint_interrupted", "an aggregator stops because the outcome of its checkpoint is unknown"),
    required("aggregator_restarted", "an aggregator stops and is restarted"),
    required("aggregator_panicked", "an aggregator panics"),
    required("quarantine_entered", "an entry is quarantined"),
    required("torn_tail_cut", "a log ends in a torn write after a power cut"),
    required("log_purged", "a log is purged up to a durable state"),
    required("rollups_written_out", "changed rollups are flushed to disk"),
    required("snapshot_installed", "a replica installs a snapshot from another replica"),
    required("snapshot_while_purging", "a replica installs a snapshot while its group's log is being purged"),
    required("members_changed", "a group's membership changes"),
    required("membership_change_finished", "a new leader completes a membership change that another leader started"),
    optional("log_reverted", "a leader finds that a follower no longer has entries that it acknowledged"),
    optional("late_reply_from_reverted_log", "a leader receives a reply from a replica that has dropped its log"),
    required("node_entered", "a node joins a cluster"),
    required("node_stopped_itself", "a node stops after a fatal error"),
    required("append_tried_again", "an ingest node retries an append with the same identity"),
    required("forward_failed", "forwarding an append to the leader fails"),
    required("connection_failed", "a connection between nodes fails"),
    required("node_answers_again", "a connection between nodes is restored"),
    required("log_disk_full", "the log's next segment does not fit on the disk"),
    required("store_disk_full", "rollups cannot be flushed because the disk is full"),
    required("store_moved_aside", "a damaged store is moved aside"),
    optional("store_rebuilt", "a lost store is rebuilt from another replica"),
    optional("aggregator_stalled", "an aggregator makes no progress and is replaced"),
    required("old_copy_refused", "a node with outdated files, or a clone of a node, is rejected and stops"),
    required("damaged_log_refused", "a node with a damaged log fails to start and is forcibly removed"),
    required("retry_was_duplicate", "a request is counted but not acknowledged, and its retry is a duplicate"),
    required("checkpoint_divided", "a checkpoint is too large for the log, and its entries are aggregated again"),
    optional("exemplars_dropped", "the checkpoint of a single entry is too large for its exemplars and links"),
    required("replacements_crashed", "a lost node is replaced by nodes that are lost too"),
    required(
        "joined_beside_empty_node",
        "a new node joins the real cluster while the first node runs without its disk",
    ),
    required("member_abandoned", "a node joins, and stays away for good without being removed"),
    required("all_slept", "all nodes and clients sleep for hours or days"),
    optional("slept_with_lead", "all nodes sleep while every partition must take that for a repair of its clocks"),
    required("most_clocks_behind", "a majority of several clocks is behind by more than ten minutes"),
    required("sequence_forgotten", "a full table of producers has forgotten a sequence, and rejects its retry"),
    optional("body_was_duplicate", "a repeated request without a sequence number is recognized by its body"),
    optional("body_repeated_after_sleep", "a body from before a sleep is recognized after it"),
    required("export_retried", "an OTLP export whose outcome is unknown is retried and acknowledged"),
    required("kafka_batch_retried", "a Kafka producer sends a batch again, and it is acknowledged"),
    required("kafka_batch_moved", "a Kafka batch is acknowledged after an attempt at another node"),
    required("kafka_sequence_wrapped", "a Kafka producer's sequence number wraps around to 0"),
    required("records_fetched_again", "a source's reader starts before an offset that was already fetched"),
    required("aborted_transaction_skipped", "a source's offset passes an aborted transaction"),
    required("added_partition_read", "a source reads a partition that was added to its topic"),
    required("source_retried", "a source reports a failure and retries"),
    required("source_resumed", "a paused source is resumed"),
    required("source_moved", "a source's reader moves to another node"),
    // Only plans with a Prometheus source reach these six.
    optional("prometheus_down", "a query arrives during an outage of Prometheus"),
    optional("query_too_large", "Prometheus rejects a query that has too many samples"),
    optional("result_incomplete", "Prometheus returns a part of a result, with a warning"),
    optional("import_paused", "a source is paused while it imports its history"),
    optional("source_added_again", "a Prometheus source is removed, and added again with the same history"),
    optional("scraped_app_erased", "an app is erased while sources read it"),
    required("retry_after_leader_change", "a retry succeeds after a partition's leader has changed"),
    required("request_refused", "a request is temporarily rejected and retried"),
    required("outcome_unknown", "a client never learns whether its request was counted"),
    required("shared_read", "one read serves several queries that arrived before it started"),
    required("leader_confirmed", "a leader is confirmed by its voters' logs"),
    required("leader_doubted", "the voters' logs do not confirm a leader, so it falls back to heartbeats"),
    required("read_unavailable", "a linearizable read fails because there is no majority"),
    required("local_read_behind", "a local read lacks acknowledged events"),
    required("hours_erased", "an erasure deletes hours that have events"),
    optional("cursor_expired", "a consumer resumes after its events have expired"),
    required("hours_expired", "a shorter retention period deletes hours that have events"),
    required("minutes_expired", "an hour that a query returned by minute no longer has minutes"),
    required("files_scrubbed", "a node removes deleted data from its log files"),
    // Only the scenarios of `scenarios/security.rs` reach these six.
    optional("key_removed", "an API key is removed while in use, and all nodes confirm the removal"),
    optional("over_quota", "a request is rejected because its API key exceeded its quota"),
    optional("plain_text_ended", "all nodes have certificates and start to reject unencrypted connections"),
    optional("certificate_replaced", "a running node loads a new certificate"),
    required("all_apps_read", "a query over all apps succeeds"),
    required("own_write_read", "a query with the token from an acknowledgement succeeds"),
    required("hour_crossed", "an hour ends during the run"),
    required("late_event", "an event arrives after its hour was sealed"),
    required("node_drained", "a node is drained while clients send events"),
    required("node_removed", "a node is drained and removed"),
    required("node_forced_away", "a lost node is forcibly removed"),
    required("removed_node_returned", "a removed node is restarted and stops again"),
    optional("removed_node_switched_off", "a node loses power as soon as its removal has returned"),
    required("replication_factor_changed", "the operator changes the replication factor under load"),
    required(
        "factor_changed_in_zones",
        "the operator changes the replication factor of a cluster with zones and retained events",
    ),
    required("erased_on_full_disk", "an erasure is accepted while full disks reject writes"),
    required(
        "filled_by_own_writes",
        "history fills the disks until writes are rejected, and only an erasure frees them",
    ),
    required("writes_resumed", "writes resume after space was freed on disks that stayed full"),
    required("served_beside_damage", "all nodes serve the other partitions after one was damaged on every node"),
    required("damaged_file_put_back", "a file stays damaged until the operator puts it back"),
    required("name_outside_rollups", "a dry run counts a name that only calls, exemplars or retained events have"),
    optional("source_fenced", "a source's count is watched after a pause or a removal"),
    required("delivery_failed", "a receiver responds to a notification with an error"),
    optional("notice_delivered", "a receiver is told that apps could not be checked"),
    optional("caller_acknowledged", "a team acknowledges its incident on a page whose origin it cannot see"),
    optional("worse_during_mute", "an incident gets much worse while its app is muted"),
    required("delivery_repeated", "a receiver accepts the same notification again"),
    required("delivery_interrupted", "a fault hits the evaluator's node while a notification is in flight"),
    required("backup_interrupted", "a backup command is killed and repeated"),
    required("all_disks_copied", "a backup is made from copies of all nodes' disks"),
    optional("one_disk_copied", "a backup is made from a copy of one node's disk"),
    required("restore_interrupted", "a restore command is killed and repeated"),
    required("backup_restored", "a backup is restored into a new cluster"),
    optional("request_partly_restored", "a retry adds the events of a request that a backup has only in part"),
    required("all_down", "all nodes are without power at the same time"),
    required("power_cut_in_write", "a node loses power during a write"),
    required("power_cut_in_sync", "a node loses power during a sync"),
    required("power_cut_in_rename", "a node loses power during a rename"),
    required("leader_paused", "a leader is paused and resumes"),
    required("leader_split", "a leader is separated from the majority"),
    required("garbage_refused", "a malformed request is rejected"),
];

thread_local! {
    static REACHED: RefCell<BTreeMap<&'static str, u64>> = const { RefCell::new(BTreeMap::new()) };

    /// Groups to which a snapshot is being sent, and whether a log of the group was purged meanwhile.
    static SNAPSHOTS: RefCell<BTreeMap<GroupId, bool>> = const { RefCell::new(BTreeMap::new()) };

    /// Replicas that were closed, and whether a leader has received an acknowledgement from that node since.
    static CLOSED: RefCell<BTreeMap<(GroupId, NodeId), bool>> = const { RefCell::new(BTreeMap::new()) };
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
        Observation::CheckpointDivided => reached("checkpoint_divided"),
        Observation::ExemplarsDropped => reached("exemplars_dropped"),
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
        Observation::ReplicaClosed { group, node } => {
            CLOSED.with_borrow_mut(|closed| closed.insert((group, node), false));
        }
        Observation::EntriesAcknowledged { group, follower } => CLOSED.with_borrow_mut(|closed| {
            closed.entry((group, follower)).and_modify(|has_replied| *has_replied = true);
        }),
        Observation::LogReverted { group, follower } => {
            reached("log_reverted");
            // The first reply of the new, empty replica is this conflict, so an earlier one came from the closed replica.
            if CLOSED.with_borrow_mut(|closed| closed.remove(&(group, follower))) == Some(true) {
                reached("late_reply_from_reverted_log");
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
        | Observation::ClockCheckpointed { .. }
        | Observation::LabelsDropped { .. }
        | Observation::StoreOpened { .. }
        | Observation::LogDamaged
        | Observation::IncarnationRejected => {}
    }
}

/// How often each situation was reached so far.
pub fn counts() -> BTreeMap<String, u64> {
    REACHED.with_borrow(|reached| reached.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect())
}
