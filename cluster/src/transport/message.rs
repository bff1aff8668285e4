//! Requests, responses, and the errors of a call.

use bytes::Bytes;
use cluster_base::{ClusterId, GroupId, NodeId};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::sync::{oneshot, watch};

/// The identity that a node claims when it connects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The node's cluster.
    pub cluster: ClusterId,
    /// The node's id in that cluster.
    pub node: NodeId,
}

/// One incarnation of a node: from the start of its process to its end.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incarnation {
    /// How many incarnations the data directory has had, including this one.
    pub number: u64,
    /// A random number that identifies this incarnation.
    pub key: u64,
    /// How far the node's log is durable when the node sends this message. The number only grows.
    pub log: u64,
    /// The earlier incarnations, newest first. Each pair has the incarnation's key, and how far the log went when the incarnation ended.
    pub earlier: Vec<(u64, u64)>,
}

/// The most earlier incarnations that a node sends.
pub const EARLIER_INCARNATIONS_MAX: usize = 32;

/// Why a node rejects another node's incarnation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum IncarnationRefusal {
    /// An earlier incarnation still seems to be running. A later attempt may succeed.
    #[error("another process is running as the same node")]
    AlsoRuns,
    /// A later incarnation of the node, or a newer state of its data directory, has been seen.
    #[error("the same node has already run with newer data")]
    Older,
}

/// Each connection to an incarnation of a node holds such a watch. The watch closes when another incarnation replaces that incarnation.
pub type IncarnationWatch = watch::Receiver<()>;

/// Selects one of the two connections to a peer. Requests on one lane arrive in the order in which they were sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// For small and urgent requests: heartbeats, votes and queries.
    Control,
    /// For large requests: entries and snapshots. These requests never delay the control lane.
    Bulk,
}

impl fmt::Display for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Lane::Control => "control",
            Lane::Bulk => "bulk",
        })
    }
}

/// A request to another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The kind of request. The transport does not interpret this value.
    pub kind: u8,
    /// The Raft group that the request is for.
    pub group: GroupId,
    /// The envelope, usually postcard.
    pub header: Bytes,
    /// The payload. The slices are sent without being joined. A received payload has one slice, or no slice if it is empty.
    pub body: Vec<Bytes>,
}

/// The response to a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Response {
    /// The envelope, usually postcard.
    pub header: Bytes,
    /// The payload, as in [`Request::body`].
    pub body: Vec<Bytes>,
}

/// The sender of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peer {
    /// A peer that claims to be this node of the cluster.
    Node(NodeId),
    /// A sender without an identity. It may send only the kinds that [`super::Handler::serves_strangers`] allows.
    Stranger,
}

/// Why a call has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The request never left this node. The peer has no known address, or an attempt to connect has failed, now or a moment ago. It is
    /// safe to try another node.
    #[error("{peer} is unreachable: {reason}")]
    Unreachable {
        /// The node or address that was to be called.
        peer: Arc<str>,
        /// Why the last attempt to connect has failed.
        reason: Arc<str>,
    },
    /// The connection broke after the request may have been sent: whether it took effect is unknown.
    #[error("connection to {peer} was lost: {reason}")]
    Lost {
        /// The node or address that was called.
        peer: Arc<str>,
        /// How the connection ended.
        reason: Arc<str>,
    },
    /// No response arrived in time. Whether the request took effect is unknown.
    #[error("timed out waiting for a response")]
    Deadline,
    /// Too many calls or bytes are already queued for this peer. Nothing was sent. Try again later.
    #[error("too many requests or bytes are queued for the peer")]
    Overloaded,
    /// The request exceeds a frame's limits; nothing was sent.
    #[error("a request of {header_bytes} + {body_bytes} bytes exceeds the frame size limit")]
    TooLarge {
        /// The size of the request's header, in bytes.
        header_bytes: usize,
        /// The size of the request's body, in bytes.
        body_bytes: usize,
    },
    /// The connection or the request was rejected: the peer belongs to another cluster, another node listens at the address, or only nodes
    /// may send this request. Nothing took effect. A retry does not help until someone changes the configuration.
    #[error("the connection to {peer} was rejected: {reason}")]
    Refused {
        /// The node or address that was called.
        peer: Arc<str>,
        /// The reason that the handshake or the peer has given.
        reason: Arc<str>,
    },
    /// The peer received the request, and dropped it without responding. Whether the request took effect is unknown.
    #[error("the peer dropped the request without responding")]
    Unanswered,
    /// This node's transport has stopped: whether the request took effect is unknown.
    #[error("the transport has stopped")]
    Stopped,
}

impl CallError {
    /// Returns whether the request may have reached the peer. If not, the request can be sent to another node without taking effect twice.
    pub fn may_have_arrived(&self) -> bool {
        match self {
            CallError::Lost { .. } | CallError::Deadline | CallError::Unanswered | CallError::Stopped => true,
            CallError::Unreachable { .. }
            | CallError::Overloaded
            | CallError::TooLarge { .. }
            | CallError::Refused { .. } => false,
        }
    }
}

/// The future outcome of a call in flight. Dropping this future does not cancel the request.
#[derive(Debug)]
pub struct Pending {
    receiver: oneshot::Receiver<Result<Response, CallError>>,
}

/// The sending end of a [`Pending`].
pub(super) type Outcome = oneshot::Sender<Result<Response, CallError>>;

impl Pending {
    pub(super) fn new() -> (Outcome, Pending) {
        let (sender, receiver) = oneshot::channel();
        (sender, Pending { receiver })
    }

    pub(super) fn failed(error: CallError) -> Pending {
        let (outcome, pending) = Pending::new();
        // The receiver still exists.
        let _ = outcome.send(Err(error));
        pending
    }
}

impl Future for Pending {
    type Output = Result<Response, CallError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.receiver).poll(context).map(|outcome| outcome.unwrap_or(Err(CallError::Stopped)))
    }
}
