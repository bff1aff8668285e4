//! What the routes that erase need from the rest of the node.

use async_trait::async_trait;
use cluster::NodeId;
use hourmark_admin_api::CommandError;
use hourmark_model::domain::{Erased, ErasedDetails, ErasedSeries, ProducerId, Selection};
use hourmark_model::format::{Command, Token};
use std::collections::BTreeSet;

/// Gives commands to partitions. `src/service/node` implements it.
#[async_trait]
pub trait CommandSender: Send + Sync + 'static {
    /// Has all partitions that a command concerns carry it out, for some series or for whole apps. With a `key`, each partition does so
    /// once, however often this is called.
    async fn give(
        &self,
        command: Command,
        series: Option<ErasedSeries>,
        key: Option<ProducerId>,
    ) -> Result<Outcome, CommandError>;

    /// Counts what the outcome of a dry run leaves out. `counted` is the token of that outcome.
    async fn count_details(
        &self,
        selection: &Selection,
        series: Option<&ErasedSeries>,
        counted: &Token,
    ) -> Result<ErasedDetails, CommandError>;

    /// Returns how many incidents an erasure would remove, as far as this node knows.
    fn count_incidents(&self, selection: &Selection, series: Option<&ErasedSeries>) -> u64;
}

/// What a command has done.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outcome {
    /// What it has found.
    pub erased: Erased,
    /// Whether any partition had it before.
    pub is_repeat: bool,
    /// Where it stands in the logs.
    pub token: Token,
    /// Nodes with replicas that are not known to have carried it out yet.
    pub pending_nodes: BTreeSet<NodeId>,
}
