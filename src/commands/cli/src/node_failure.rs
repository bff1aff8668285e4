//! The exit codes for the errors of a node.

use hourmark_console::failure::{Exit, Failure};
use hourmark_node::Error;

/// Converts the error of a node, or of opening its data directory.
pub fn node_failure(error: Error) -> Failure {
    let exit = match error {
        Error::Configuration(_) => Exit::Usage,
        Error::Failed(_) => Exit::Failed,
        Error::Removed(_) => Exit::Removed,
    };
    Failure::new(exit, error.to_string())
}
