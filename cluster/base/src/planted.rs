//! Says which bug is planted on purpose, for the simulator or a test to find.
//!
//! A process has no bug until it calls [`plant_from_environment`]. Only tests do that, and a binary with the cargo feature
//! `planted-bugs`. This crate has no such feature, because switching it would compile the whole workspace again.

use crate::IS_DEVELOPMENT_BUILD;
use std::sync::OnceLock;

/// Both conditions are false in the profiles `release` and `dist`, so the compiler removes the branches that call [`has`].
const CAN_PLANT: bool = IS_DEVELOPMENT_BUILD || cfg!(debug_assertions);

static PLANTED: OnceLock<String> = OnceLock::new();

/// Returns whether this bug is planted.
#[inline(always)]
pub fn has(bug: &str) -> bool {
    CAN_PLANT && PLANTED.get().is_some_and(|planted| planted == bug)
}

/// Plants the bug that the environment variable `HOURMARK_PLANT` names, if it is set.
///
/// Panics if this build cannot have bugs, because a test would otherwise pass without its bug.
pub fn plant_from_environment() {
    if let Ok(bug) = std::env::var("HOURMARK_PLANT") {
        match CAN_PLANT {
            true => drop(PLANTED.set(bug)),
            false => panic!("planting {bug} needs the cargo profile dev or simulation"),
        }
    }
}
