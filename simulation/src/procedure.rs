//! How the simulator runs the procedures of `hourmark backup` and `hourmark restore`: the contract between it and the product.

use bytes::Bytes;
use cluster::environment::Environment;
use futures::channel::{mpsc, oneshot};
use futures::future::LocalBoxFuture;
use std::rc::Rc;

/// What the command line does. All procedures of a run use the same target.
pub enum Procedure {
    /// Backs up the running cluster.
    BackUp,
    /// Backs up the disks of stopped nodes, which it may change.
    BackUpDisks(Vec<Environment>),
    /// Deletes all backups but the last one.
    Prune,
    /// Restores the last backup.
    Restore,
}

/// A `POST` request to any node. Procedures are `Send` and the simulated clients are not, so requests go through a channel.
pub struct Post {
    /// Its path.
    pub path: &'static str,
    /// Its body.
    pub body: Bytes,
    /// Receives the status and the body of the response, or why there is none.
    pub response: oneshot::Sender<Result<(u16, Bytes), String>>,
}

/// Runs a procedure in the environment of the command line. Dropping the future kills the command.
pub type RunProcedure =
    Rc<dyn Fn(Procedure, Environment, mpsc::UnboundedSender<Post>) -> LocalBoxFuture<'static, Result<(), String>>>;
