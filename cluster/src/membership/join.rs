//! The requests that a node sends to a member, in order to join a cluster or after a move.
//!
//! A joining node chooses a random entry number, writes the number to its disk, and sends it to any member. The member proposes the number
//! to the metadata group, which responds with the node's id. The same entry number always gives the same id. So a retry after a lost
//! response, or after a crash of either side, does not add a second node.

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

/// A request to a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinRequest {
    /// A node asks to join. The node's feature level and join token are encoded after the request, where builds of the first level ignore
    /// them.
    Enter { entry: u128, node: NodeAddress },
    /// A member announces its current addresses.
    Announce { cluster: ClusterId, id: NodeId, node: NodeAddress },
    /// A starting member, which listens at `address`, asks whether it may begin this incarnation.
    Rejoin { cluster: ClusterId, id: NodeId, address: String, incarnation: Incarnation },
    /// A member that has moved asks for the addresses of the other nodes.
    Nodes { cluster: ClusterId },
}

/// The response of a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinResponse {
    /// The node belongs to the cluster now, with this id.
    Entered(NodeId),
    /// The member has recorded the address.
    Noted,
    /// The cluster cannot decide now. Retry later.
    NotNow,
    /// The cluster has rejected the request.
    Refused,
    /// The responding node has no cluster either.
    New(NewNode),
    /// The member has no objection to the incarnation. The response has all nodes with their last known addresses, and the member's commit
    /// positions. If the member was started with `--restored`, the response also has the member's own incarnation.
    MayRejoin {
        nodes: Vec<(NodeId, NodeState, String)>,
        committed: Vec<(GroupId, LogPosition)>,
        restored: Option<Incarnation>,
    },
    /// The incarnation would be rejected.
    MayNotRejoin(IncarnationRefusal),
    /// The nodes that the member can reach, with their addresses.
    Nodes(Vec<(NodeId, NodeState, String)>),
    /// The cluster has this feature level, which is higher than the joining node supports.
    TooOld(u16),
    /// The joining node has a certificate, but some members have no certificate yet. Retry later.
    NotEncrypted,
    /// The joining node has presented no valid join token.
    NeedsToken,
    /// A live member has a certificate with the same name. Retry later.
    NameTaken,
    /// The responding node has probably created its cluster by mistake, and admits no node. Ask another node.
    Stray,
}

impl JoinResponse {
    /// Converts an outcome of the metadata group into a response.
    pub fn of(outcome: Outcome) -> JoinResponse {
        match outcome {
            Outcome::Node(id) => JoinResponse::Entered(id),
            Outcome::Done | Outcome::Revision(_) => JoinResponse::Noted,
            Outcome::Refused => JoinResponse::Refused,
        }
    }
}

/// Sends a [`JoinRequest`] to one member. Returns the member's identity and response.
pub async fn ask(
    environment: &Environment,
    gate: &Gate,
    address: &str,
    ask: &impl Serialize,
    timeout: Duration,
) -> Result<(Identity, JoinResponse), String> {
    // Resolve the name first. The call then finds the result of a slow lookup in the cache, and the member gets the whole timeout.
    look_up(&*environment.network, address).await.map_err(|error| error.to_string())?;
    let header = envelope::encode(ask);
    let request = Request { kind: message::JOIN, group: GroupId::METADATA, header, body: Vec::new() };
    let answered = call_as_unknown_peer(environment, gate, address, request, Instant::now() + timeout).await;
    let (identity, response) = answered.map_err(|error: CallError| error.to_string())?;
    let answer: JoinResponse = envelope::decode(&response.header).map_err(|error| error.to_string())?;
    Ok((identity, answer))
}
