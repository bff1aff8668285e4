//! The state that all connections of a node share.

use super::gate::Gate;
use super::handler::{Directory, Handler};
use super::heard::HeardNodes;
use super::limits::Limits;
use super::message::{Identity, Incarnation, IncarnationRefusal, IncarnationWatch, Lane};
use super::reader::Buffers;
use super::stats::Counters;
use cluster_base::NodeId;
use cluster_base::environment::Environment;
use cluster_base::label::NodeLabel;
use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;

/// The configuration, counters and buffers that all connections use.
pub(super) struct Shared {
    pub environment: Environment,
    pub identity: Identity,
    pub gate: Gate,
    pub directory: Arc<dyn Directory>,
    pub handler: Arc<dyn Handler>,
    pub limits: Limits,
    pub counters: Counters,
    /// When the last frame of each node arrived.
    pub heard: HeardNodes,
    /// When the last response of each node arrived.
    pub answered: HeardNodes,
    pub buffers: Arc<Buffers>,
    /// Whether the transport has stopped.
    pub stop: watch::Sender<bool>,
    /// The number for the next connection.
    pub numbers: AtomicU64,
}

impl Shared {
    /// Returns a watch that becomes true when the transport stops.
    pub fn stopped(&self) -> watch::Receiver<bool> {
        self.stop.subscribe()
    }

    pub fn label(&self, id: NodeId) -> NodeLabel {
        NodeLabel { id, name: self.directory.name(id) }
    }

    pub fn next_number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }
}

impl Shared {
    /// Lets the handler accept or reject the incarnation that another node has sent.
    pub fn admit_incarnation(
        &self,
        node: NodeId,
        incarnation: Incarnation,
        lane: Option<Lane>,
    ) -> Result<Option<IncarnationWatch>, IncarnationRefusal> {
        self.handler.admit_incarnation(node, incarnation, self.heard.last(node).map(|last| last.elapsed()), lane)
    }
}

/// Waits until the peer's incarnation has been replaced by another incarnation. Never returns if `link` is `None`.
pub(super) async fn until_over(link: Option<IncarnationWatch>) {
    match link {
        Some(mut link) => while link.changed().await.is_ok() {},
        None => std::future::pending().await,
    }
}

/// An error and its causes, in one line.
pub(super) fn with_sources(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text.push_str(": ");
        text.push_str(&cause.to_string());
        source = cause.source();
    }
    text
}
