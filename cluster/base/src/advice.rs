//! Advice that the error messages of several crates share.

/// The end of every error that a lost majority can cause.
pub const LOST_MAJORITY_ADVICE: &str =
    "if a majority of the nodes is lost permanently, recover with `hourmark backup --from-data-dir`";
