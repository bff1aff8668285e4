//! Says which bug is planted on purpose, for the simulator or a test to find. Only builds with debug assertions can have one.

use std::sync::LazyLock;

/// Whether the environment variable `HOURMARK_PLANT` names this bug.
pub fn has(bug: &str) -> bool {
    static PLANTED: LazyLock<String> = LazyLock::new(|| std::env::var("HOURMARK_PLANT").unwrap_or_default());
    cfg!(debug_assertions) && *PLANTED == bug
}
