//! Requests, responses, and why a request may stay without one.

use bytes::Bytes;
use cluster_base::{ClusterId, GroupId, NodeId};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::sync::{oneshot, watch};

/// What a node says about itself when it connects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The cluster it belongs to.
    pub cluster: ClusterId,
    /// Its number there.
    pub node: NodeId,
}

/// One incarnation of a node: from the start of its process to its end.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incarnation {
    /// How many incarnations there were in this directory, this one included.
    pub number: u64,
    /// Drawn at random for this incarnation.
    pub key: u64,
    /// How far the node's log goes when it says this: a number that only grows.
    pub log: u64,
    /// The incarnations before it, the latest first: the key of each, and how far the log went at its end.
    pub earlier: Vec<(u64, u64)>,
}

/// Most earlier incarnations that are told.
pub const EARLIER_INCARNATIONS_MAX: usize = 32;

/// Why a node refuses another node's incarnation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum IncarnationRefusal {
    /// An earlier incarnation is not over yet, as far as is known. That may end.
    #[error("another process is running as the same node")]
    AlsoRuns,
    /// A later incarnation, or a newer state of its directory, was seen.
    #[error("the same node has already run with newer data")]
    Older,
}

/// Kept while a connection to an incarnation of a node is open; closed when another incarnation takes its place.
pub type IncarnationWatch = watch::Receiver<()>;

/// Which of the two connections to a peer a request takes. Requests on one lane arrive in the order in which they were sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// Small and urgent: heartbeats, votes, queries.
    Control,
    /// Large: entries and snapshots. They never delay the control lane.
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

/// A question to another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// What is asked; the transport does not interpret it.
    pub kind: u8,
    /// The Raft group it is about.
    pub group: GroupId,
    /// The envelope, usually postcard.
    pub header: Bytes,
    /// The payload. Slices are sent without being joined; a received payload is one slice, or none if it is empty.
    pub body: Vec<Bytes>,
}

/// The answer to a [`Request`].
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
    /// A node of this cluster, according to itself.
    Node(NodeId),
    /// A sender without an identity. It may send only the kinds that [`super::Handler::serves_strangers`] allows.
    Stranger,
}

/// Why a call has no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The request never left this node: the peer has no known address, cannot be connected to, or could not be a moment ago. It is
    /// safe to try another node.
    #[error("{peer} is unreachable: {reason}")]
    Unreachable {
        /// The node or address that was to be called.
        peer: Arc<str>,
        /// What the last attempt to reach it met.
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
    /// No answer came in time: whether the request took effect is unknown.
    #[error("timed out waiting for a response")]
    Deadline,
    /// Too much is waiting for this peer already; nothing was sent. Try again later.
    #[error("too many requests or bytes are queued for the peer")]
    Overloaded,
    /// The request exceeds a frame's limits; nothing was sent.
    #[error("a request of {header_bytes} + {body_bytes} bytes exceeds the frame size limit")]
    TooLarge {
        /// Bytes of its header.
        header_bytes: usize,
        /// Bytes of its body.
        body_bytes: usize,
    },
    /// The peer refuses this node: it is of another cluster, another node listens at its address, or only nodes may send this
    /// request. Nothing took effect. Trying again does not help until someone changes the configuration.
    #[error("the connection to {peer} was rejected: {reason}")]
    Refused {
        /// The node or address that was called.
        peer: Arc<str>,
        /// What the handshake or the peer said.
        reason: Arc<str>,
    },
    /// The peer took the request and dropped it without an answer: whether it took effect is unknown.
    #[error("the peer dropped the request without responding")]
    Unanswered,
    /// This node's transport has stopped: whether the request took effect is unknown.
    #[error("the transport has stopped")]
    Stopped,
}

impl CallError {
    /// Whether the request may have reached the peer. If not, sending it to another node cannot repeat it.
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

/// The outcome of a call that is under way. Dropping it does not take the request back.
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
