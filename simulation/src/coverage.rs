//! Situations that a good campaign must reach: a fault that never leads to them tests nothing.
//!
//! Most are recognised by the product's log messages, the rest by the simulated clients or the world. A campaign prints how
//! many runs reached each, and fails if no run reached a required one.

use crate::message::Message;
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
    /// The log message that shows it, and a text that its other fields must contain; empty if clients or the world report
    /// it.
    shown_by: (&'static str, &'static str),
}

const fn logged(name: &'static str, about: &'static str, text: &'static str, with: &'static str) -> Situation {
    Situation { name, about, is_required: true, shown_by: (text, with) }
}

const fn reported(name: &'static str, about: &'static str) -> Situation {
    Situation { name, about, is_required: true, shown_by: ("", "") }
}

const fn optional(situation: Situation) -> Situation {
    Situation { is_required: false, ..situation }
}

/// All situations.
pub const SITUATIONS: &[Situation] = &[
    logged("leader_elected", "a node leads a group", "leads", ""),
    logged("leadership_lost", "a leader stops leading a group and keeps running", "leads no more", ""),
    logged("leadership_handed_over", "a leader hands its leadership over on purpose", "handing leadership over", ""),
    logged("checkpoint_applied", "a replica merges a checkpoint", "checkpoint applied", ""),
    logged(
        "checkpoint_interrupted",
        "an aggregator ends because the outcome of its checkpoint is unknown",
        "aggregator ended, starting a fresh one",
        "outcome of the proposal is unknown",
    ),
    logged(
        "aggregator_restarted",
        "an aggregator ends and is started again",
        "aggregator ended, starting a fresh one",
        "",
    ),
    logged(
        "aggregator_panicked",
        "an aggregator panics",
        "aggregator ended, starting a fresh one",
        "simulated: folding",
    ),
    logged("quarantine_entered", "an entry is quarantined", "entry quarantined", ""),
    logged(
        "torn_tail_cut",
        "a log ends in a torn write after a power cut",
        "the log ended in a torn write, which was never acknowledged: it is cut",
        "",
    ),
    logged("log_purged", "a log is purged up to a durable state", "log purged", ""),
    logged("rollups_written_out", "changed rollups are written out", "rollups written out", ""),
    logged("snapshot_installed", "a replica takes its state from another", "snapshot installed", ""),
    reported("snapshot_while_purging", "a replica takes its state from another while logs of its group are purged"),
    logged("members_changed", "a group's members change", "changing members", ""),
    logged(
        "membership_change_finished",
        "a new leader ends a change of members that another began",
        "changing members",
        "Finish",
    ),
    logged("node_entered", "a node joins a cluster", "entered the cluster", ""),
    logged("node_stopped_itself", "a node stops itself after an error that it must not survive", "node stops", ""),
    logged(
        "append_tried_again",
        "the node that took a request appends it again, with the same identity",
        "append again",
        "",
    ),
    logged("forward_failed", "an append does not get through to the leader", "an append did not get through", ""),
    logged("connection_failed", "a connection between nodes fails", "connection to a node failed", ""),
    logged("node_answers_again", "a connection between nodes comes back", "node answers again", ""),
    logged(
        "log_disk_full",
        "the log's next segment does not fit on the disk",
        "a log segment cannot be made or removed now, appends are refused",
        "",
    ),
    logged(
        "store_disk_full",
        "rollups cannot be written out because the disk is full",
        "rollups were not written out now; it is tried again",
        "",
    ),
    logged(
        "store_moved_aside",
        "a damaged store is moved aside",
        "the row journal is not readable and was moved aside; its rows are rebuilt",
        "",
    ),
    optional(logged(
        "store_rebuilt",
        "a lost store is rebuilt from another replica",
        "a lost store was rebuilt from another replica",
        "",
    )),
    logged(
        "aggregator_stalled",
        "an aggregator makes no progress and is replaced",
        "aggregator stalls, replacing it",
        "",
    ),
    reported("old_copy_refused", "a node with an older copy of its files, or a second process of a node, stops"),
    reported("damaged_log_refused", "a node does not start because its log is damaged, and is removed by force"),
    reported(
        "retry_was_duplicate",
        "a request without an answer was counted, and its retry is answered as a duplicate",
    ),
    reported("retry_after_leader_change", "a retry is answered after another node has taken the lead of a partition"),
    reported("request_refused", "a request is refused for now and sent again"),
    reported("outcome_unknown", "a client never learns whether its request was counted"),
    logged(
        "shared_read",
        "one read answers several questions that arrived before it began",
        "a read answers others, too",
        "",
    ),
    logged("leader_confirmed", "a leader is confirmed by its voters' logs", "confirmed by the voters", ""),
    logged(
        "leader_doubted",
        "a leader is not confirmed that way, and a round of heartbeats decides",
        "not confirmed by the voters",
        "",
    ),
    reported("read_unavailable", "a linearizable read is refused because there is no majority"),
    reported("local_read_behind", "a local read is behind what was acked"),
    reported("hours_erased", "an erasure takes hours that have events"),
    reported("hours_expired", "a shorter retention takes hours that have events"),
    logged(
        "files_scrubbed",
        "a node gets removed data out of its log",
        "removed data is gone from the store and the log",
        "",
    ),
    // Only the scenarios of `scenarios/security.rs` reach these four.
    optional(reported("key_removed", "a key is removed while it is in use, and all nodes confirm it")),
    optional(reported("over_quota", "a request is refused because its key has sent too much")),
    optional(logged(
        "plain_text_ended",
        "all nodes have certificates, and refuse plain text from then on",
        "all nodes have certificates: plain text between them is refused from now on",
        "",
    )),
    optional(logged(
        "certificate_replaced",
        "a node takes a new certificate while it runs",
        "new certificates are in use",
        "",
    )),
    reported("all_apps_read", "a question over all apps is answered"),
    reported("own_write_read", "a read with the token of an ack is answered"),
    reported("hour_crossed", "an hour ends during the run"),
    reported("late_event", "an event arrives after its hour was sealed"),
    reported("node_drained", "a node is drained while clients send"),
    reported("node_removed", "a node is drained and removed"),
    reported("node_forced_away", "a lost node is removed by force"),
    reported("removed_node_returned", "a removed node is started again, and stops"),
    reported("all_down", "all nodes are without power at once"),
    reported("power_cut_in_write", "the power goes in the middle of a write"),
    reported("power_cut_in_sync", "the power goes in the middle of a sync"),
    reported("power_cut_in_rename", "the power goes in the middle of a rename"),
    reported("leader_paused", "a leader is paused and continues"),
    reported("leader_split", "a leader is separated from the majority"),
    reported("garbage_refused", "a malformed request is refused"),
];

thread_local! {
    static REACHED: RefCell<BTreeMap<&'static str, u64>> = const { RefCell::new(BTreeMap::new()) };

    /// Groups to which a snapshot is being sent, and whether a log of the group was purged meanwhile.
    static SNAPSHOTS: RefCell<BTreeMap<u64, bool>> = const { RefCell::new(BTreeMap::new()) };
}

/// Counts that a situation was reached.
pub fn reached(name: &'static str) {
    debug_assert!(SITUATIONS.iter().any(|situation| situation.name == name), "{name} is a situation");
    REACHED.with_borrow_mut(|reached| *reached.entry(name).or_default() += 1);
}

/// Counts the situations that a log message of the product shows.
pub fn on_message(message: &Message) {
    track_snapshots(message);
    for situation in SITUATIONS {
        let (text, with) = situation.shown_by;
        if text == message.text && message.rest.contains(with) {
            reached(situation.name);
        }
    }
}

fn track_snapshots(message: &Message) {
    let number = |name| message.number(name).unwrap_or(u64::MAX);
    SNAPSHOTS.with_borrow_mut(|snapshots| match message.text.as_str() {
        "sending a snapshot" => drop(snapshots.insert(number("group"), false)),
        "log purged" => drop(snapshots.get_mut(&number("group")).map(|is_purged| *is_purged = true)),
        "snapshot installed" if snapshots.remove(&(number("partition") + 1)) == Some(true) => {
            reached("snapshot_while_purging");
        }
        _ => {}
    });
}

/// How often each situation was reached so far.
pub fn counts() -> BTreeMap<String, u64> {
    REACHED.with_borrow(|reached| reached.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect())
}
