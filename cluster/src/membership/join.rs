//! What a node that wants to enter a cluster, or that has moved, asks a member.
//!
//! A node that wants to enter draws a random entry number, writes it to its disk, and asks any member. The member proposes it to
//! the metadata group, which answers with the node's id: always the same one for this entry number. So asking again, after a lost
//! answer or a crash of either side, does not add a second node.

use super::command::{NodeAddress, Outcome};
use super::founding::NewNode;
use crate::transport::{
    CallError, Gate, Identity, Incarnation, IncarnationRefusal, Request, call_as_unknown_peer, look_up,
};
use crate::{envelope, message};
use cluster_base::environment::Environment;
use cluster_base::{ClusterId, GroupId, LogPosition, NodeId, NodeState};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;

/// What is asked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinRequest {
    /// A node wants to enter. Its feature level and its join token follow the question, where builds of the first level do not look.
    Enter { entry: u128, node: NodeAddress },
    /// A member says where it is now.
    Announce { cluster: ClusterId, id: NodeId, node: NodeAddress },
    /// A member that starts, and listens at `address`, asks whether it may begin this incarnation.
    Rejoin { cluster: ClusterId, id: NodeId, address: String, incarnation: Incarnation },
    /// A member that has moved asks where the others are.
    Nodes { cluster: ClusterId },
}

/// What a member answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinResponse {
    /// The node belongs to the cluster now, with this id.
    Entered(NodeId),
    /// The address is noted.
    Noted,
    /// The cluster cannot decide now: ask again.
    NotNow,
    /// The cluster has decided against it.
    Refused,
    /// The node that answers belongs to no cluster either.
    New(NewNode),
    /// Nothing is known against that incarnation. With all nodes and where they were last heard of, what the member has committed, and its
    /// own incarnation if it was started with `--restored`.
    MayRejoin {
        nodes: Vec<(NodeId, NodeState, String)>,
        committed: Vec<(GroupId, LogPosition)>,
        restored: Option<Incarnation>,
    },
    /// That incarnation would be refused.
    MayNotRejoin(IncarnationRefusal),
    /// The nodes that the member reaches, and where.
    Nodes(Vec<(NodeId, NodeState, String)>),
    /// The cluster has this feature level, which is above that of the node.
    TooOld(u16),
    /// The node has a certificate, and some members have none yet: ask again.
    NotEncrypted,
    /// The node has shown no valid join token.
    NeedsToken,
    /// A member that is alive has a certificate with the same name: ask again.
    NameTaken,
    /// The node that answers has probably created its cluster by mistake, and admits nobody: ask another node.
    Stray,
}

impl JoinResponse {
    /// The answer for an outcome of the metadata group.
    pub fn of(outcome: Outcome) -> JoinResponse {
        match outcome {
            Outcome::Node(id) => JoinResponse::Entered(id),
            Outcome::Done | Outcome::Revision(_) => JoinResponse::Noted,
            Outcome::Refused => JoinResponse::Refused,
        }
    }
}

/// Returns the cluster of the node at an address. Returns `None` if that node does not respond, has no cluster, or knows that it has strayed.
pub async fn cluster_at(environment: &Environment, gate: &Gate, address: &str, timeout: Duration) -> Option<ClusterId> {
    // No cluster has this id, so a member responds with nothing but its identity.
    let question = JoinRequest::Nodes { cluster: ClusterId(0) };
    let (member, response) = ask(environment, gate, address, &question, timeout).await.ok()?;
    (response == JoinResponse::Refused).then_some(member.cluster)
}

/// Sends one member an [`JoinRequest`]. Returns who it is, and its answer.
pub async fn ask(
    environment: &Environment,
    gate: &Gate,
    address: &str,
    ask: &impl Serialize,
    timeout: Duration,
) -> Result<(Identity, JoinResponse), String> {
    // The call finds the result of a slow lookup in the cache, and so has the whole timeout for the member.
    look_up(&*environment.network, address).await.map_err(|error| error.to_string())?;
    let header = envelope::encode(ask);
    let request = Request { kind: message::JOIN, group: GroupId::METADATA, header, body: Vec::new() };
    let answered = call_as_unknown_peer(environment, gate, address, request, Instant::now() + timeout).await;
    let (identity, response) = answered.map_err(|error: CallError| error.to_string())?;
    let answer: JoinResponse = envelope::decode(&response.header).map_err(|error| error.to_string())?;
    Ok((identity, answer))
}
