//! Named runs, each about one way in which a cluster can fail. The seed decides moments, nodes and delays.

mod aggregators;
mod backups;
mod disks;
mod draw;
mod incidents;
mod kafka;
mod liveness;
mod members;
mod network;
mod processes;
mod security;
mod time;

use crate::schedule::{Plan, swarm};

/// A named kind of run.
#[derive(Debug, Clone, Copy)]
pub struct Scenario {
    /// Its name on the command line.
    pub name: &'static str,
    /// What happens in it.
    pub about: &'static str,
    /// Makes the plan of a seed.
    pub plan: fn(seed: u64) -> Plan,
}

/// All scenarios. The first is the default.
pub const SCENARIOS: &[Scenario] = &[
    Scenario { name: "swarm", about: "each seed selects a random cluster, load and mix of faults", plan: swarm::plan },
    // Second because it takes the longest: if it started last, it would run alone while all other cores are idle.
    Scenario {
        name: "quiet-hours",
        about: "90 minutes of light traffic with occasional power cuts",
        plan: time::quiet_hours,
    },
    Scenario {
        name: "split-and-crash",
        about: "one node is isolated and reconnects, then all nodes lose power, one by one or together",
        plan: processes::split_and_crash,
    },
    Scenario {
        name: "leader-lost",
        about: "a leader is killed, paused or isolated, or its disk hangs; writes must resume within 2 s",
        plan: processes::leader_lost,
    },
    Scenario {
        name: "lost-while-balancing",
        about: "a node is isolated while a new cluster balances its leaders; it must not become a leader",
        plan: network::lost_while_balancing,
    },
    Scenario {
        name: "leader-isolated",
        about: "leaders are isolated from all nodes and clients, one after another",
        plan: network::leader_isolated,
    },
    Scenario {
        name: "leader-returns",
        about: "leaders are repeatedly isolated for about one election, and return as stale leaders",
        plan: network::leader_returns,
    },
    Scenario {
        name: "one-way-split",
        about: "a leader can send but not receive, then receive but not send",
        plan: network::one_way_split,
    },
    Scenario {
        name: "flapping-link",
        about: "a leader's network repeatedly fails and recovers, at different intervals",
        plan: network::flapping_link,
    },
    Scenario {
        name: "bridge",
        about: "four of five nodes can communicate only with the fifth; later the cluster splits in two",
        plan: network::bridge,
    },
    Scenario {
        name: "slow-link",
        about: "a leader's messages are delayed by half a second or more",
        plan: network::slow_link,
    },
    Scenario {
        name: "liveness",
        about: "a minority stays down, slow or partly connected while the load pauses; the other nodes must serve",
        plan: liveness::liveness,
    },
    Scenario {
        name: "zone-lost",
        about: "all nodes of a zone fail and return, and then another zone stays down; the other nodes must serve",
        plan: liveness::zone_lost,
    },
    Scenario {
        name: "lossy-network",
        about: "links fail repeatedly, which drops messages in flight and breaks connections",
        plan: network::lossy_network,
    },
    Scenario {
        name: "otlp-retries",
        about: "exporters of spans and histograms retry while responses are lost, a leader is killed and all nodes lose power",
        plan: network::otlp_retries,
    },
    Scenario {
        name: "missed-switch",
        about: "apps are switched to histograms while a node that gets their exports is cut off or down",
        plan: network::missed_switch,
    },
    Scenario {
        name: "full-producer-table",
        about: "a tiny table of producers forgets sequences while requests are retried, a leader fails and power fails",
        plan: processes::full_producer_table,
    },
    Scenario {
        name: "kafka-retries",
        about: "idempotent Kafka producers resend batches while connections break, leaders fail and power fails",
        plan: kafka::kafka_retries,
    },
    Scenario {
        name: "source-restarts",
        about: "a source's reader is replaced during slow commits, while brokers, a leader and the power fail",
        plan: kafka::source_restarts,
    },
    Scenario {
        name: "prometheus-restarts",
        about: "like source-restarts, with up to three sources that read unkind samples from Prometheus; even seeds add splits",
        plan: kafka::prometheus_restarts,
    },
    Scenario {
        name: "evaluator-lost",
        about: "the node that records incidents is killed, paused or isolated, also while it notifies a webhook",
        plan: incidents::evaluator_lost,
    },
    Scenario {
        name: "pager",
        about: "apps fail or stay healthy while all, most or some nodes are down for minutes, under an impatient operator",
        plan: incidents::pager,
    },
    Scenario {
        name: "impatient-operator",
        about: "nodes, replicas and sources are changed without a pause between commands, during splits and crashes",
        plan: members::impatient_operator,
    },
    Scenario {
        name: "rolling-restart",
        about: "the nodes are shut down gracefully and restarted, one at a time",
        plan: processes::rolling_restart,
    },
    Scenario {
        name: "rack-lost",
        about: "two of five nodes lose power together and stay down for over half a minute",
        plan: processes::rack_lost,
    },
    Scenario {
        name: "blackout",
        about: "all nodes repeatedly lose power at the same time, with slow disks",
        plan: processes::blackout,
    },
    Scenario {
        name: "torn-tail",
        about: "nodes lose power in the middle of writes, syncs and renames",
        plan: processes::torn_tail,
    },
    Scenario {
        name: "restart-loop",
        about: "a node is repeatedly killed just after it starts",
        plan: processes::restart_loop,
    },
    Scenario {
        name: "pause-leader",
        about: "a leader is paused for several seconds and then resumes",
        plan: processes::pause_leader,
    },
    Scenario {
        name: "clock-jump",
        about: "wall clocks jump forward and backward by up to a day",
        plan: time::clock_jump,
    },
    Scenario {
        name: "clock-far-ahead",
        about: "after a power cut, the first node to start has a clock that is a year ahead",
        plan: time::clock_far_ahead,
    },
    Scenario {
        name: "clocks-behind",
        about: "all clocks are two days behind for some seconds, while events are retained",
        plan: time::clocks_behind,
    },
    Scenario {
        name: "clocks-stay-behind",
        about: "all clocks are behind for eleven minutes and across a power cut, while bodies are retried",
        plan: time::clocks_stay_behind,
    },
    Scenario {
        name: "sleep-with-wrong-clock",
        about: "all machines sleep for hours while one clock or all clocks are wrong, and bodies are retried afterwards",
        plan: time::sleep_with_wrong_clock,
    },
    Scenario {
        name: "sleep-without-majority",
        about: "all machines sleep while one node is down and another's clock is wrong, so no two clocks agree on the new time",
        plan: time::sleep_without_majority,
    },
    Scenario {
        name: "disk-full",
        about: "a leader's disk fills up, then the disk of a random node",
        plan: disks::disk_full,
    },
    Scenario {
        name: "history-fills-disks",
        about: "the cluster's own history fills all disks, and an erasure must free them",
        plan: disks::history_fills_disks,
    },
    Scenario {
        name: "disks-stay-full",
        about: "all disks stay full; an erasure must be accepted, and writes must resume once there is room",
        plan: disks::disks_stay_full,
    },
    Scenario {
        name: "files-stay-damaged",
        about: "a partition is damaged on every node; the other partitions must be served until its files are put back",
        plan: disks::files_stay_damaged,
    },
    Scenario {
        name: "fsync-fails",
        about: "an fsync fails; the node must stop without losing acknowledged events",
        plan: disks::fsync_fails,
    },
    Scenario {
        name: "slow-disk",
        about: "every operation on a leader's disk takes up to several seconds",
        plan: disks::slow_disk,
    },
    Scenario { name: "slow-node", about: "a node's disk and CPU are slow for two minutes", plan: disks::slow_node },
    Scenario {
        name: "disk-hangs",
        about: "a leader's disk hangs for 45 minutes and then recovers",
        plan: disks::disk_hangs,
    },
    Scenario {
        name: "bit-rot",
        about: "a bit flips in a node's stored rollups while the node is down",
        plan: disks::bit_rot,
    },
    Scenario {
        name: "rotten-segment",
        about: "a bit flips in a node's segment files while the node is down",
        plan: disks::rotten_segment,
    },
    Scenario {
        name: "rotten-log",
        about: "a bit flips in a stopped node's log; the node must fail to start and is then removed",
        plan: disks::rotten_log,
    },
    Scenario {
        name: "poison-entry",
        about: "one log entry makes every aggregator panic, and is then quarantined",
        plan: aggregators::poison_entry,
    },
    Scenario { name: "aggregator-panics", about: "aggregators panic repeatedly", plan: aggregators::aggregator_panics },
    Scenario {
        name: "aggregators-hang",
        about: "aggregators hang with entries pending, until they are replaced or their node is killed",
        plan: aggregators::aggregators_hang,
    },
    Scenario {
        name: "late-flood",
        about: "most events arrive days late and span many hours, while leaders change",
        plan: time::late_flood,
    },
    Scenario {
        name: "erase-under-fire",
        about: "apps are erased and hours expire while leaders are killed or isolated and power fails",
        plan: time::erase_under_fire,
    },
    Scenario {
        name: "minutes-expire",
        about: "a short retention or a small disk budget expires minutes while a leader is killed and power fails",
        plan: time::minutes_expire,
    },
    Scenario {
        name: "day-border",
        about: "nodes are killed around midnight, when an hour and a day end",
        plan: time::day_border,
    },
    Scenario {
        name: "created-together",
        about: "new nodes that know each other's addresses form one cluster while being killed or isolated",
        plan: members::created_together,
    },
    Scenario {
        name: "join-under-fire",
        about: "two nodes join while leaders are killed",
        plan: members::join_under_fire,
    },
    Scenario {
        name: "disk-not-mounted",
        about: "the first node starts with an empty directory while two nodes join; it must not create a cluster",
        plan: members::disk_not_mounted,
    },
    Scenario {
        name: "replacements-crash",
        about: "a node is lost, and several of its replacements crash soon after they have joined",
        plan: members::replacements_crash,
    },
    Scenario {
        name: "member-abandoned",
        about: "a second node joins and disappears, and the first one is then off for more than a day",
        plan: members::member_abandoned,
    },
    Scenario {
        name: "drain-under-fire",
        about: "a leader is drained and undrained while another leader is killed",
        plan: members::drain_under_fire,
    },
    Scenario {
        name: "drain-and-back",
        about: "a node is repeatedly undrained before all of its replicas have moved",
        plan: members::drain_and_back,
    },
    Scenario {
        name: "log-reverts",
        about: "a slow node drops its logs just after it is undrained, while its replies are still in flight",
        plan: members::log_reverts,
    },
    Scenario {
        name: "node-removed",
        about: "a node is drained, removed and restarted; it must not rejoin the cluster",
        plan: members::node_removed,
    },
    Scenario {
        name: "node-replaced",
        about: "a node is permanently lost and forcibly removed, and a new node joins",
        plan: members::node_replaced,
    },
    Scenario {
        name: "old-copy",
        about: "a node restarts from an outdated copy of its files while another is down; it must be rejected",
        plan: members::old_copy,
    },
    Scenario {
        name: "old-snapshot",
        about: "like old-copy, with a disk snapshot; odd seeds set wait_for_all and stop the third node too",
        plan: members::old_snapshot,
    },
    Scenario {
        name: "cloned-node",
        about: "a second process starts with the identity of a running node; the clone must stop",
        plan: members::cloned_node,
    },
    Scenario {
        name: "all-moved",
        about: "all nodes restart at new addresses, twice, and are given each other's addresses",
        plan: members::all_moved,
    },
    Scenario {
        name: "silent-node",
        about: "a node is repeatedly unreachable until its replicas are replaced, and returns with stale ones",
        plan: members::silent_node,
    },
    Scenario {
        name: "follower-away",
        about: "a node is down until the log is purged, so it needs a snapshot to catch up",
        plan: members::follower_away,
    },
    Scenario {
        name: "keys-under-fire",
        about: "API keys with scopes and quotas are created, used and removed while leaders fail",
        plan: security::keys_under_fire,
    },
    Scenario {
        name: "turning-tls-on",
        about: "nodes restart with certificates one by one under load; then one uses an untrusted CA",
        plan: security::turning_tls_on,
    },
    Scenario {
        name: "bad-certificates",
        about: "a leader's certificate is expired, then from an untrusted CA; it is excluded until fixed",
        plan: security::bad_certificates,
    },
    Scenario {
        name: "backup-and-restore",
        about: "a cluster or its disks are backed up while leaders fail, and restored into more partitions under faults",
        plan: backups::backup_and_restore,
    },
    Scenario {
        name: "upgrade-and-restore",
        about: "bodies are retried across a rolling upgrade that changes their homes, and across a restore",
        plan: backups::upgrade_and_restore,
    },
    Scenario {
        name: "exemplars",
        about: "the slowest and failed requests are selected and erased while leaders fail",
        plan: aggregators::exemplars,
    },
    Scenario {
        name: "calls",
        about: "outgoing calls are retried, resolved and erased while leaders fail",
        plan: aggregators::calls,
    },
    Scenario {
        name: "replay",
        about: "consumers resume while events are retried, erased and expired, and while leaders fail",
        plan: aggregators::replay,
    },
    Scenario {
        name: "forgetting",
        about: "names in rollups, calls, exemplars and retained events are counted and erased while leaders fail",
        plan: aggregators::forgetting,
    },
    Scenario { name: "lone-node", about: "a single-node cluster repeatedly loses power", plan: processes::lone_node },
];

/// Finds a scenario by its name.
pub fn find(name: &str) -> Option<Scenario> {
    SCENARIOS.iter().find(|scenario| scenario.name == name).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_scenario_has_a_valid_plan_in_order() {
        for scenario in SCENARIOS {
            for seed in 0..50 {
                let plan = (scenario.plan)(seed);
                assert_eq!(plan.validate(), Ok(()), "{} {seed}", scenario.name);
                assert_eq!(plan.scenario, scenario.name);
                assert!(plan.steps.is_sorted_by_key(|step| step.at_ms), "{} {seed}", scenario.name);
            }
        }
        assert!(SCENARIOS.len() >= 16);
    }
}
