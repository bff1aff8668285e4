//! The controller's decisions, and the compatibility of reports between versions.

use super::group_members::{metadata_voters, wanted};
use super::leaders::handovers;
use super::replicas::{has_newcomer, next_node_state};
use super::reports::decode_report;
use crate::config::Build;
use crate::envelope;
use crate::membership::command::{Command, NodeAddress, Outcome};
use crate::membership::state::State;
use crate::status::{LedReport, Progress, Report};
use bytes::Bytes;
use cluster_base::{ClusterId, GroupId, NodeId, NodeState, PartitionId, Term};
use std::collections::{BTreeMap, BTreeSet};

fn report(accepts_appends: bool, led: &[u16]) -> Report {
    let led = led.iter().map(|partition| LedReport {
        partition: PartitionId(*partition),
        term: Term(1),
        voters: vec![NodeId(1), NodeId(2)],
        learners: Vec::new(),
        members_at: None,
        caught_up: vec![NodeId(1), NodeId(2)],
        committed: None,
        applied: None,
        log_bytes: 0,
    });
    Report { led: led.collect(), accepts_appends, ..Report::default() }
}

#[test]
fn a_leader_whose_disk_is_full_is_relieved_by_one_whose_disk_is_not() {
    let reports = BTreeMap::from([(NodeId(1), report(false, &[4])), (NodeId(2), report(true, &[5]))]);
    assert_eq!(handovers(&reports, |_| true, |_, _| false), [(PartitionId(4), NodeId(1), NodeId(2))]);
    let reports = BTreeMap::from([(NodeId(1), report(false, &[4])), (NodeId(2), report(false, &[5]))]);
    assert_eq!(handovers(&reports, |_| true, |_, _| true), []);
}

#[test]
fn a_leader_that_drains_is_relieved() {
    let reports = BTreeMap::from([(NodeId(1), report(true, &[4])), (NodeId(2), report(true, &[5]))]);
    let stays = |node| node != NodeId(1);
    assert_eq!(handovers(&reports, stays, |_, _| false), [(PartitionId(4), NodeId(1), NodeId(2))]);
}

#[test]
fn reports_are_understood_by_and_from_nodes_that_do_not_say_how_far_their_log_is() {
    let report = report(true, &[4]);
    let build = Build { version: "9.0.0".to_owned(), feature_level: 9 };
    let (old, new) = (envelope::encode(&report), envelope::encode(&(&report, 7u64, "a:1", &build)));
    assert_eq!(decode_report(&old).unwrap(), (report.clone(), 0, String::new(), Build::default(), None));
    assert_eq!(decode_report(&new).unwrap(), (report.clone(), 7, "a:1".to_owned(), build.clone(), None));
    let progress = Progress { keys_revision: 5, nodes: 3, has_certificate: true };
    let newest = envelope::encode(&(&report, 7u64, "a:1", &build, progress));
    assert_eq!(decode_report(&newest).unwrap().4, Some(progress));
    assert_eq!(envelope::decode::<Report>(&new).unwrap(), report);
}

#[test]
fn leadership_is_balanced_among_those_who_keep_up() {
    let reports = BTreeMap::from([(NodeId(1), report(true, &[4, 5])), (NodeId(2), report(true, &[]))]);
    let second = |partition, node| (partition, node) == (PartitionId(5), NodeId(2));
    assert_eq!(handovers(&reports, |_| true, |_, _| false), []);
    assert_eq!(handovers(&reports, |_| true, second), [(PartitionId(5), NodeId(1), NodeId(2))]);
}

fn address(host: u64) -> NodeAddress {
    NodeAddress { name: String::new(), http: String::new(), cluster: format!("host-{host}:3601") }
}

#[test]
fn replacements_at_one_address_add_no_voters() {
    let mut state = members(3, 3);
    for entry in 10..14 {
        state.apply(Command::AddNode { entry, node: address(2) });
        assert_eq!(wanted(&state, GroupId::METADATA).unwrap().voters.len(), 3);
    }
}

fn members(count: u64, replication_factor: u8) -> State {
    let mut state = State::default();
    let (cluster, settings, node) = (ClusterId(1), Bytes::new(), address(0));
    state.apply(Command::Create { cluster, settings, partitions: 2, replication_factor, node });
    for entry in 1..count {
        state.apply(Command::AddNode { entry: entry.into(), node: address(entry) });
    }
    state
}

#[test]
fn a_late_removal_is_rejected_if_the_node_may_have_replicas_again() {
    let mut state = members(3, 3);
    let remove = |base| Command::RemoveDrained { id: NodeId(3), base };
    assert_eq!(state.apply(remove(1)), Outcome::Refused);
    state.apply(Command::SetStanding { id: NodeId(3), from: NodeState::Active, to: NodeState::Draining });
    state.apply(Command::Place { base: 1, placement: state.next_placement().unwrap() });
    assert_eq!(state.apply(remove(1)), Outcome::Refused);
    assert_eq!(state.apply(remove(2)), Outcome::Done);
}

#[test]
fn a_node_is_a_newcomer_only_if_it_is_to_get_replicas() {
    let mut state = members(4, 3);
    let place = |state: &mut State, partitions: u16| {
        state.placement = (0..partitions).map(|id| (PartitionId(id), vec![NodeId(1), NodeId(2), NodeId(3)])).collect();
    };
    place(&mut state, 1);
    assert!(!has_newcomer(&state, |_| true), "one partition has enough nodes, and one is always idle");
    place(&mut state, 3);
    assert!(has_newcomer(&state, |_| true));
    assert!(!has_newcomer(&state, |node| node != NodeId(4)));
}

#[test]
fn a_silent_node_is_replaced_only_where_others_can_take_its_share() {
    let silent = BTreeSet::from([NodeId(2)]);
    let next = |count: u64, holders: [u64; 3], is_alive: fn(NodeId) -> bool| {
        let mut state = members(count, 3);
        state.placement = [(PartitionId(0), holders.map(NodeId).to_vec())].into();
        next_node_state(&state, &silent, is_alive)
    };
    let away = Some((NodeId(2), NodeState::Active, NodeState::Away));
    assert_eq!(next(4, [1, 2, 3], |node| node != NodeId(2)), away);
    assert_eq!(next(3, [1, 2, 3], |node| node != NodeId(2)), None);
    assert_eq!(next(4, [1, 3, 4], |node| node > NodeId(2)), away, "it has no share yet, and must get none");
    assert_eq!(next_node_state(&members(4, 3), &BTreeSet::new(), |_| true), None);
}

#[test]
fn a_silent_node_with_the_only_copy_of_a_partition_is_not_replaced() {
    let mut state = members(3, 1);
    state.placement = (0..2u16).map(|id| (PartitionId(id), vec![NodeId(u64::from(id) + 1)])).collect();
    let next = |silent: NodeId| next_node_state(&state, &BTreeSet::from([silent]), |node| node != silent);
    assert_eq!(next(NodeId(2)), None);
    assert_eq!(next(NodeId(3)), Some((NodeId(3), NodeState::Active, NodeState::Away)));
}

#[test]
fn a_node_that_is_back_takes_a_share_again_but_one_that_drains_does_not() {
    for (standing, next) in
        [(NodeState::Away, Some((NodeId(2), NodeState::Away, NodeState::Active))), (NodeState::Draining, None)]
    {
        let mut state = members(4, 3);
        state.apply(Command::SetStanding { id: NodeId(2), from: NodeState::Active, to: standing });
        assert_eq!(next_node_state(&state, &BTreeSet::new(), |_| true), next);
    }
}

#[test]
fn a_node_that_drains_does_not_vote_on_metadata() {
    let mut state = members(4, 3);
    state.apply(Command::SetStanding { id: NodeId(1), from: NodeState::Active, to: NodeState::Draining });
    let wanted = wanted(&state, GroupId::METADATA).unwrap();
    assert_eq!(wanted.voters, BTreeSet::from([NodeId(2), NodeId(3), NodeId(4)]));
    assert_eq!(wanted.learners, BTreeSet::from([NodeId(1)]));
}

#[test]
fn the_metadata_group_has_an_odd_number_of_voters_from_three_nodes_on() {
    let voters: Vec<usize> = (1..=8).map(metadata_voters).collect();
    assert_eq!(voters, [1, 2, 3, 3, 5, 5, 5, 5]);
}

#[test]
fn the_metadata_survives_a_zone_whenever_there_are_three() {
    for (zones, voters) in [("aabc", "abc"), ("aaabc", "abc"), ("aaabbc", "aabbc"), ("aaabb", "aaabb")] {
        let mut state = members(zones.len() as u64, 3);
        for (number, zone) in (0_u64..).zip(zones.chars()) {
            state.apply(Command::SetZone { id: NodeId(number + 1), zone: Some(zone.into()) });
        }
        let wanted = wanted(&state, GroupId::METADATA).unwrap();
        assert_eq!(String::from_iter(wanted.voters.iter().map(|id| &*state.zones.0[id])), voters);
    }
}
