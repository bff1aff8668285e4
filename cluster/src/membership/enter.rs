//! Gets a new node into a cluster. Either a member admits the node, or the node creates a cluster together with other new nodes.

use super::command::NodeAddress;
use super::founding::NewNode;
use super::founding_responder::FoundingResponder;
use super::join::{JoinRequest, JoinResponse, ask};
use crate::config::Config;
use crate::transport::{Gate, Identity, try_certificates};
use cluster_base::LOST_MAJORITY_ADVICE;
use cluster_base::environment::{Backoff, Environment};
use cluster_base::{ClusterId, Host, NodeId, Secret};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long one member may take to respond. The member's cluster may be in the middle of an election.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// The first and the longest delay before the members are asked again. Every founder asks at least once within [`NEW_FOR`].
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(1);

/// How long all nodes must have responded that they are new before the cluster is created. If an existing cluster knows these nodes, its
/// members call the nodes several times within this period.
const NEW_FOR: Duration = Duration::from_secs(2);
const _: () = assert!(RETRY_MAX.as_millis() < NEW_FOR.as_millis(), "every founder asks within NEW_FOR");

/// The last responses of all nodes must arrive within this time, because older responses may be outdated.
const LAST_ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// How long a founder lets its predecessor go first, before it asks all nodes again.
const PREDECESSOR_WAIT_MAX: Duration = Duration::from_secs(30);

/// Waiting is normal for this long, while the nodes of a cluster start one by one. Warnings and advice about lost nodes come later.
pub(crate) const FORMING_MAX: Duration = Duration::from_secs(30);

/// How a new node gets its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Entrance {
    /// The node has joined this cluster, and has this id.
    Entered(ClusterId, NodeId),
    /// The node has to create the cluster.
    Creates,
}

/// Asks the nodes at `config.join` in turn, until a member of a cluster admits this node, or until all nodes are new and this node has to
/// create their cluster. An error means that the cluster has rejected this node.
pub async fn enter(
    environment: &Environment,
    config: &Config,
    entry: u128,
    node: &NodeAddress,
    answering: &FoundingResponder,
    host: &dyn Host,
) -> Result<Entrance, String> {
    let token = config.join_token.as_ref().map(Secret::reveal);
    let question = (JoinRequest::Enter { entry, node: node.clone() }, config.build.feature_level, token);
    let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
    let started = Instant::now();
    let mut last_logged = None;
    let mut agreed_since = None;
    loop {
        let mut wait = backoff.next_wait();
        let begun = Instant::now();

        // Ask every other node. Admission by one member is enough.
        let mut round = Round { is_overdue: started.elapsed() >= FORMING_MAX, ..Round::default() };
        for address in config.join.iter().filter(|address| **address != node.cluster) {
            let response = ask(environment, answering.gate(), address, &question, ANSWER_TIMEOUT).await;
            if let Some(entrance) = round.record(config, address, response)? {
                return Ok(entrance);
            }
        }

        // Create the cluster once all nodes have been new for long enough. Any other result restarts that wait, because a node that did not
        // respond may belong to a cluster.
        let founder = answering.node();
        let is_founding =
            round.obstacle.is_none() && round.new_nodes.values().all(|other| other.nodes == founder.nodes);
        let mut may_create = founder.check_may_create(&round.new_nodes);
        if may_create.is_ok() && agreed_since.is_none() {
            may_create = check_certificates_differ(environment, config, answering.gate(), &founder).await;
        }
        let reason = match (round.obstacle, may_create) {
            (None, Ok(())) => {
                let since = *agreed_since.get_or_insert(begun);
                if begun >= since + NEW_FOR && begun.elapsed() <= LAST_ANSWERS_WITHIN {
                    return Ok(Entrance::Creates);
                }
                wait = wait.min(NEW_FOR / 4);
                "all nodes are new, and this node is about to create the cluster".to_owned()
            }
            (Some(reason), _) | (None, Err(reason)) => {
                agreed_since = None;
                reason
            }
        };

        // Tell the operator what this node waits for.
        host.starting(&reason);
        log_if_changed(reason, started.elapsed(), &mut last_logged);

        // Wait for the next round. Nodes are numbered as they join, and operators expect the third node of the list to be number 3,
        // so a founder lets its predecessor go first.
        match founder.predecessor().filter(|_| is_founding) {
            Some(predecessor) => {
                let give_up = Instant::now() + PREDECESSOR_WAIT_MAX;
                let request = || ask(environment, answering.gate(), predecessor, &question, ANSWER_TIMEOUT);
                while Instant::now() < give_up && matches!(request().await, Ok((_, JoinResponse::New(_)))) {
                    sleep(RETRY_MIN).await;
                }
                sleep(RETRY_MIN).await;
            }
            None => sleep(wait).await,
        }
    }
}

/// Checks that no two founders have the same certificate name. The cluster would admit only one of the two founders, and would accept
/// writes without the other.
async fn check_certificates_differ(
    environment: &Environment,
    config: &Config,
    gate: &Gate,
    founder: &NewNode,
) -> Result<(), String> {
    let Some(tls) = &config.tls else { return Ok(()) };
    let mut owners = BTreeMap::from([(tls.certificate().name.unwrap_or_default(), &founder.address)]);
    for address in founder.nodes.iter().filter(|address| **address != founder.address) {
        let (_, certificate) =
            try_certificates(environment, gate, address).await.map_err(|why| format!("{address}: {why}"))?;
        let name = certificate.name.unwrap_or_default();
        if let Some(other) = owners.insert(name.clone(), address) {
            return Err(format!(
                "{other} and {address} both have a certificate for {name}; give each node a certificate with its own first DNS name"
            ));
        }
    }
    Ok(())
}

/// What a new node has learned by asking each node of `--join` once.
#[derive(Default)]
struct Round<'a> {
    /// The nodes that have no cluster either, by the address that was asked.
    new_nodes: BTreeMap<&'a str, NewNode>,
    /// Why this node was not admitted, according to the last node that is not known to be new.
    obstacle: Option<String>,
    /// Whether this node has waited for [`FORMING_MAX`].
    is_overdue: bool,
}

impl<'a> Round<'a> {
    /// Records the response of the node at `address`, and returns the entrance if this node was admitted. An error is a rejection that
    /// waiting cannot change.
    fn record(
        &mut self,
        config: &Config,
        address: &'a str,
        response: Result<(Identity, JoinResponse), String>,
    ) -> Result<Option<Entrance>, String> {
        let own = config.build.feature_level;
        match response {
            Ok((member, JoinResponse::Entered(id))) => return Ok(Some(Entrance::Entered(member.cluster, id))),
            Ok((member, JoinResponse::Refused)) => {
                return Err(format!(
                    "cluster {} at {address} rejected this node's request to join; see the log of that node",
                    member.cluster
                ));
            }
            Ok((_, JoinResponse::TooOld(level))) => {
                return Err(format!(
                    "this version is too old for the cluster at {address}: it supports feature level {own}, but \
                     the cluster uses level {level}; upgrade this node"
                ));
            }
            Ok((_, JoinResponse::NeedsToken)) => return Err(needs_token(config, address)),
            Ok((_, JoinResponse::NotEncrypted)) => {
                self.obstacle = Some(format!("some nodes of the cluster at {address} do not have a certificate yet"));
            }
            Ok((_, JoinResponse::NameTaken)) => {
                self.obstacle = Some(format!(
                    "a running node of the cluster at {address} has a certificate with the same name; unless \
                     that node has just stopped, give this node its own certificate"
                ));
            }
            Ok((_, JoinResponse::Stray)) => {
                self.obstacle = Some(format!(
                    "the node at {address} has probably started without its data, and admits no node; see its log"
                ));
            }
            Ok((_, JoinResponse::New(other))) => drop(self.new_nodes.insert(address, other)),
            Ok(_) if !self.is_overdue => {
                self.obstacle =
                    Some(format!("the cluster at {address} is still forming, and cannot add this node yet"));
            }
            Ok(_) => {
                let why = "a majority of its nodes must be running with their data";
                self.obstacle =
                    Some(format!("the cluster at {address} cannot add this node yet: {why}; {LOST_MAJORITY_ADVICE}"));
            }
            Err(error) => {
                self.obstacle = Some(format!("no response from {address}, which is listed in --join: {error}"))
            }
        }
        Ok(None)
    }
}

/// Logs why this node waits, unless the last message had the same reason and level. `last_logged` has the last reason, and whether that
/// message was a warning.
fn log_if_changed(reason: String, waited: Duration, last_logged: &mut Option<(String, bool)>) {
    let is_overdue = waited >= FORMING_MAX;
    let current = Some((reason.clone(), is_overdue));
    if current != *last_logged {
        match is_overdue {
            true => tracing::warn!(%reason, "still waiting to join a cluster"),
            false => tracing::info!(%reason, "waiting to join a cluster"),
        }
        *last_logged = current;
    }
}

fn needs_token(config: &Config, address: &str) -> String {
    let why = match config.join_token {
        Some(_) => "rejected the join token, which is unknown, expired or used up",
        None => "requires a join token",
    };
    format!("the cluster at {address} {why}; create a token with `hourmark join-token` and pass it with --join-token")
}
