//! Bugs [planted](cluster_base::planted) in consensus that take more than a line.

use cluster_base::planted::has;
use cluster_base::{GroupId, LogPosition, Offset, Payload};
use std::sync::atomic::{AtomicBool, Ordering};

/// Bug `lost-entry`: the first replica that applies a certain entry applies a blank entry instead.
pub fn lose_one_entry(group: GroupId, at: LogPosition, payload: Payload) -> Payload {
    static IS_LOST: AtomicBool = AtomicBool::new(false);
    match has("lost-entry") && group == GroupId(1) && at.offset == Offset(40) && !IS_LOST.swap(true, Ordering::Relaxed)
    {
        true => Payload::Blank,
        false => payload,
    }
}
