//! The runtimes of commands that wait for the network or for other processes.

use super::failure::{Failure, Outcome};
use std::pin::{Pin, pin};
use tokio::runtime::Builder;

/// Runs a client command. Blocking work that is left at its end, such as a read from a terminal, is abandoned.
pub fn block_on(work: impl Future<Output = Outcome>) -> Outcome {
    block_on_runtime(Builder::new_multi_thread().worker_threads(2), pin!(work))
}

/// Runs a client command on the runtime of `builder`.
pub fn block_on_runtime(builder: &mut Builder, work: Pin<&mut dyn Future<Output = Outcome>>) -> Outcome {
    let runtime = builder.enable_all().build().map_err(|error| Failure::io("starting the runtime", &error))?;
    let outcome = runtime.block_on(work);
    runtime.shutdown_background();
    outcome
}
