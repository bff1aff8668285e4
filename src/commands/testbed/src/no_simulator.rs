//! `hourmark simulate` in a build without the simulator: prints how to get one with it.

use hourmark_console::failure::{Exit, Failure, Outcome};
use std::ffi::OsString;

/// Test simulated clusters under faults
///
/// This build does not include the simulator. Build without `--no-default-features` to get it.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Ignored in this build
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    ignored: Vec<OsString>,
}

/// Fails with the way to a build that has the simulator.
pub fn run(_: &Arguments) -> Outcome {
    let what = "this build does not include the simulator; build without --no-default-features to get it";
    Err(Failure::new(Exit::Usage, what))
}
