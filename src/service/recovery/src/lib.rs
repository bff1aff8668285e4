//! The cluster's side of backups and restores.
//!
//! ```text
//!   routes ──▶ online (Source), restore (Destination) ── messages ──▶ replicas ──▶ exports
//!   data directories ──▶ copy ──▶ replay ──▶ offline (Source) ───────────────────▶ exports
//! ```
//!
//! `docs/internals/decisions/0029-back-up-records-and-restore-through-the-log.md` explains the design.
//!
//! For an export, the leader passes a read barrier and forces a checkpoint up to it. An export closes after a minute without a request. If
//! it is lost, only that partition is exported again.

mod copy;
mod exports;
mod incidents;
mod messages;
mod metadata;
mod offline;
mod online;
mod replay;
mod replicas;
mod restore;
mod stopped;

pub use offline::{AcceptedLoss, Error, open_data_directories, open_stopped_nodes};
pub use replicas::{Replicas, read_barrier};

use cluster::Cluster;
use cluster::environment::Environment;
use hourmark_cluster_settings::ClusterSettings;
use hourmark_server::access::KeyGate;
use hourmark_server::api::Endpoints;
use online::OnlineSource;
use restore::ClusterDestination;
use std::sync::Arc;

/// Returns the routes for backups and restores.
pub fn endpoints(environment: &Environment, cluster: &Cluster, settings: ClusterSettings, gate: &KeyGate) -> Endpoints {
    let source =
        OnlineSource { cluster: cluster.clone(), environment: environment.clone(), settings, gate: gate.clone() };
    let destination = ClusterDestination { cluster: cluster.clone(), settings, gate: gate.clone() };
    hourmark_routes::backup::endpoints(Arc::new(source), Arc::new(destination))
}
