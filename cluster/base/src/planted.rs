//! Says which bug is planted on purpose, for the simulator or a test to find. Only builds with the cargo feature `planted-bugs` can
//! have one.

/// Returns whether the environment variable `HOURMARK_PLANT` names this bug.
#[cfg(feature = "planted-bugs")]
pub fn has(bug: &str) -> bool {
    use std::sync::LazyLock;

    static PLANTED: LazyLock<String> = LazyLock::new(|| std::env::var("HOURMARK_PLANT").unwrap_or_default());
    *PLANTED == bug
}

/// Returns `false`, because this build has no planted bugs. Inlining removes the callers' branches.
#[cfg(not(feature = "planted-bugs"))]
#[inline(always)]
pub fn has(_bug: &str) -> bool {
    false
}
