//! `hourmark simulate` in a build without the simulator: prints how to get one with it.

use hourmark_cli::failure::{Exit, Failure, Outcome};
use std::ffi::OsString;

/// Run clusters in a simulated world
///
/// This build has no simulator: a release has one, and so has what `RUSTFLAGS="--cfg tokio_unstable" cargo install` builds.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Whatever the simulator takes
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    ignored: Vec<OsString>,
}

/// Fails with the way to a build that has the simulator.
pub fn run(_: &Arguments) -> Outcome {
    let what = "this build has no simulator: take a release's binary, or build one with \
                `RUSTFLAGS=\"--cfg tokio_unstable\" cargo install …`";
    Err(Failure::new(Exit::Usage, what))
}
