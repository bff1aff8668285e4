//! Named runs, each about one way in which a cluster can fail. The seed decides moments, nodes and delays.

mod aggregators;
mod disks;
mod draw;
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
    Scenario { name: "swarm", about: "each seed draws its own world and its own mix of faults", plan: swarm::plan },
    // Second because it takes the longest: if it started last, it would run alone while all other cores are idle.
    Scenario {
        name: "quiet-hours",
        about: "an hour and a half of little traffic and a power cut now and then",
        plan: time::quiet_hours,
    },
    Scenario {
        name: "split-and-crash",
        about: "one node is cut off and comes back, then all nodes lose power, one after the other or at once",
        plan: processes::split_and_crash,
    },
    Scenario {
        name: "leader-lost",
        about: "a leader is killed, paused, cut off, or its disk hangs: writes go on at the others within two seconds",
        plan: processes::leader_lost,
    },
    Scenario {
        name: "lost-while-balancing",
        about: "a node is cut off while leaders are spread over a new cluster: nothing is handed over to it",
        plan: network::lost_while_balancing,
    },
    Scenario {
        name: "leader-isolated",
        about: "leaders are cut off from everyone, one after the other",
        plan: network::leader_isolated,
    },
    Scenario {
        name: "leader-returns",
        about: "leaders are cut off for about as long as an election, again and again, and come back believing that they still lead",
        plan: network::leader_returns,
    },
    Scenario {
        name: "one-way-split",
        about: "a leader can send but not receive, then receive but not send",
        plan: network::one_way_split,
    },
    Scenario {
        name: "flapping-link",
        about: "a leader's network comes and goes, faster and slower",
        plan: network::flapping_link,
    },
    Scenario {
        name: "bridge",
        about: "only one of five nodes reaches the others, and they reach only it",
        plan: network::bridge,
    },
    Scenario { name: "slow-link", about: "a leader's messages take half a second and more", plan: network::slow_link },
    Scenario {
        name: "lossy-network",
        about: "links fail again and again: what is under way is lost, and connections with it",
        plan: network::lossy_network,
    },
    Scenario {
        name: "rolling-restart",
        about: "every node is stopped in order and started again, in turn",
        plan: processes::rolling_restart,
    },
    Scenario {
        name: "rack-lost",
        about: "two of five nodes lose power at once and stay away for long",
        plan: processes::rack_lost,
    },
    Scenario {
        name: "blackout",
        about: "all nodes lose power at once, again and again, on slow disks",
        plan: processes::blackout,
    },
    Scenario {
        name: "torn-tail",
        about: "the power goes in the middle of writes, syncs and renames",
        plan: processes::torn_tail,
    },
    Scenario {
        name: "restart-loop",
        about: "a node is killed whenever it has just started",
        plan: processes::restart_loop,
    },
    Scenario {
        name: "pause-leader",
        about: "a leader is paused for seconds and continues as if nothing had happened",
        plan: processes::pause_leader,
    },
    Scenario { name: "clock-jump", about: "wall clocks jump by hours, forward and back", plan: time::clock_jump },
    Scenario { name: "disk-full", about: "a leader's disk is full, then a follower's", plan: disks::disk_full },
    Scenario {
        name: "fsync-fails",
        about: "a sync fails: the node must stop, and nothing it promised may be lost",
        plan: disks::fsync_fails,
    },
    Scenario { name: "slow-disk", about: "a leader's disk takes seconds for everything", plan: disks::slow_disk },
    Scenario {
        name: "slow-node",
        about: "a node's disk and processor are slow for two minutes",
        plan: disks::slow_node,
    },
    Scenario {
        name: "disk-hangs",
        about: "a leader's disk does nothing for three quarters of an hour, then goes on",
        plan: disks::disk_hangs,
    },
    Scenario { name: "bit-rot", about: "a bit flips in a node's stored rollups while it is off", plan: disks::bit_rot },
    Scenario {
        name: "rotten-log",
        about: "a bit flips in a node's log while it is off: the node must refuse to start, and is removed",
        plan: disks::rotten_log,
    },
    Scenario {
        name: "poison-entry",
        about: "every aggregator panics at one entry, which is then quarantined",
        plan: aggregators::poison_entry,
    },
    Scenario {
        name: "aggregator-panics",
        about: "aggregators panic again and again",
        plan: aggregators::aggregator_panics,
    },
    Scenario {
        name: "aggregators-hang",
        about: "aggregators hang although entries wait, until they are replaced or their node is killed",
        plan: aggregators::aggregators_hang,
    },
    Scenario {
        name: "late-flood",
        about: "most events are days late, across many hours, while leaders change",
        plan: time::late_flood,
    },
    Scenario {
        name: "erase-under-fire",
        about: "apps are erased and hours expire while leaders are killed and cut off, and all nodes lose power",
        plan: time::erase_under_fire,
    },
    Scenario { name: "day-border", about: "an hour and a day end while nodes are killed", plan: time::day_border },
    Scenario {
        name: "created-together",
        about: "new nodes that are told of each other create one cluster, while they are killed and cut off",
        plan: members::created_together,
    },
    Scenario {
        name: "join-under-fire",
        about: "two nodes join while leaders are killed",
        plan: members::join_under_fire,
    },
    Scenario {
        name: "drain-under-fire",
        about: "a leader is drained and undrained while another is killed",
        plan: members::drain_under_fire,
    },
    Scenario {
        name: "drain-and-back",
        about: "a node is undrained before all its replicas have moved away, again and again",
        plan: members::drain_and_back,
    },
    Scenario {
        name: "node-removed",
        about: "a node is drained, removed, and started again: it must not take part again",
        plan: members::node_removed,
    },
    Scenario {
        name: "node-replaced",
        about: "a node is lost for good and removed by force, and a new one joins",
        plan: members::node_replaced,
    },
    Scenario {
        name: "old-copy",
        about: "a node comes back with a copy of its files that has forgotten acked events, while another is away: it must be refused",
        plan: members::old_copy,
    },
    Scenario {
        name: "old-snapshot",
        about: "the same with a snapshot of its disk; in odd seeds the node that knows better is away too, and wait_for_all is set",
        plan: members::old_snapshot,
    },
    Scenario {
        name: "cloned-node",
        about: "a second process starts as a node that is alive: it must stop",
        plan: members::cloned_node,
    },
    Scenario {
        name: "all-moved",
        about: "all nodes come back at other addresses, each told those of the others, and then again",
        plan: members::all_moved,
    },
    Scenario {
        name: "silent-node",
        about: "a node is silent until its replicas are created again elsewhere, and returns with the old ones, again and again",
        plan: members::silent_node,
    },
    Scenario {
        name: "follower-away",
        about: "a node is away until the log is purged and it needs a snapshot",
        plan: members::follower_away,
    },
    Scenario {
        name: "keys-under-fire",
        about: "keys with scopes and quotas are created, used and removed while leaders are killed and cut off",
        plan: security::keys_under_fire,
    },
    Scenario {
        name: "turning-tls-on",
        about: "one node after the other is restarted with a certificate, and writes go on; then one has a stranger's",
        plan: security::turning_tls_on,
    },
    Scenario {
        name: "bad-certificates",
        about: "a leader has an expired certificate, then a stranger's: it takes no part until it gets a good one",
        plan: security::bad_certificates,
    },
    Scenario {
        name: "lone-node",
        about: "a cluster of one node loses power again and again",
        plan: processes::lone_node,
    },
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
