//! A complete node: [`run`] starts it from a configuration and an environment, and stops it. `assembly.rs` connects its parts.
//!
//! The ingest, aggregate, store and query crates do not depend on each other. Each declares what it needs as a trait, and this crate
//! implements those traits.

mod admin;
mod append;
mod apps;
mod assembly;
mod brokers;
mod certificates;
mod checks;
mod clock_marks;
mod commands;
mod configuration;
mod confirmation;
mod deferred;
mod erased_periods;
mod erasing;
mod error;
mod exposure;
mod freshness;
mod host;
mod housekeeping;
mod incidents;
mod kafka;
mod notice;
mod otlp;
mod outcomes;
mod partition;
mod peers;
#[cfg(feature = "planted-bugs")]
mod planted;
mod points;
mod positions;
mod producers;
mod reads;
mod rehearsal;
mod repair;
mod retained;
mod senders;
mod setting_changes;
mod shortage;
mod stopped;
mod templates;
mod warnings;

pub use assembly::Ready;
pub use certificates::ReadFile;
pub use error::Error;
pub use hourmark_cluster_settings::stored::restored_retention;
pub use hourmark_recovery::AcceptedLoss;
pub use notice::{LOADING_FILE, NOTICE_FILE};
pub use stopped::{open_data_directories, open_stopped_nodes};

use assembly::{HTTP_GRACE, Node};
use cluster::environment::Environment;
use futures::future::BoxFuture;
use hourmark_model::format::ProducerCapacity;
use hourmark_node_config::Config;
use hourmark_store::Engine;

/// Runs a node until `shutdown` completes. Calls `ready` once the node serves.
///
/// `capacity` is the size of each table of producers. Only the simulator differs from [`hourmark_store::PRODUCER_CAPACITY`].
pub async fn run(
    config: Config,
    capacity: ProducerCapacity,
    environment: Environment,
    engine: Engine,
    read_file: ReadFile,
    shutdown: impl Future<Output = ()>,
    ready: impl FnOnce(&Ready),
) -> Result<(), Error> {
    #[cfg(feature = "planted-bugs")]
    let environment = planted::environment(environment);
    tokio::pin!(shutdown);
    let started = tokio::select! {
        started = start(&config, capacity, &environment, engine, read_file) => started?,
        // No clean stop is needed: nothing was acknowledged yet, and the files on disk are valid at any time.
        () = &mut shutdown => {
            environment.tasks.shutdown();
            return Ok(());
        }
    };
    ready(&started.ready);
    let outcome = tokio::select! {
        () = shutdown => Ok(()),
        reason = environment.tasks.failed() => match started.cluster.has_left() {
            true => Err(Error::Removed(reason)),
            false => Err(Error::Failed(reason)),
        },
    };
    match &outcome {
        Ok(()) => stop(started).await,
        // The request that has removed this node may be waiting for its response here.
        Err(Error::Removed(_)) => _ = started.server.shutdown(HTTP_GRACE).await,
        Err(_) => {}
    }
    environment.tasks.shutdown();
    outcome
}

/// Boxed, so that the node is compiled once, here, and not again in each crate that awaits [`run`].
fn start<'a>(
    config: &'a Config,
    capacity: ProducerCapacity,
    environment: &'a Environment,
    engine: Engine,
    read_file: ReadFile,
) -> BoxFuture<'a, Result<Node, Error>> {
    Box::pin(Node::start(config, capacity, environment, engine, read_file))
}

/// Boxed for the same reason as [`start`].
fn stop(node: Node) -> BoxFuture<'static, ()> {
    Box::pin(node.stop())
}

#[cfg(test)]
mod tests;
