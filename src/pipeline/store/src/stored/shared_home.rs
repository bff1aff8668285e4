//! The hashes of bodies from before feature level 19, when they all had the same home. Pure. Replicas of older releases apply the same
//! entries, and backups have these hashes, so the rules must not change. Newer hashes are in `dedup/bodies.rs`.
//!
//! Hashes have no order, so the rule for producers ("remember the highest sequences") does not work for them. They are remembered in
//! *generations* instead. A generation ends with its hour, or when it is full. Each generation is a window in the table of producers, under
//! a name that no producer can have, so it is stored, snapshotted and digested like any other window.
//!
//! The newest [`GENERATIONS`] are kept. While no generation fills up, a hash is thus remembered for at least two hours. Otherwise a hash is
//! remembered for at least one hour or one full generation of newer requests, whichever is less. Hours without requests start no
//! generation, so an outage does not count, but no hash is recognised after [`AGE_MAX_HOURS`]. A request is never rejected for lack of
//! room: log shippers would retry it forever.

use crate::dedup::clock::Hours;
use crate::dedup::sequence_windows::{Owner, SequenceWindow, SequenceWindows, Slot};
use crate::dedup::slot::SlotRef;
use hourmark_model::format::PARTS_MAX;
use std::ops::Bound;
use std::sync::Arc;

/// Requests in a full generation. Each takes about 200 bytes of memory.
pub const GENERATION_REQUESTS_MAX: u64 = 1 << 16;
const _: () = assert!((PARTS_MAX as u64) < GENERATION_REQUESTS_MAX);

const GENERATIONS: usize = 3;
const AGE_MAX_HOURS: u32 = 24;

/// The start of every generation's name. A producer ID has no control characters.
const PREFIX: &str = "\0";

/// The name of an empty window that marks the handover. The window is created by the first lookup, and keeps the hour of that lookup.
const HANDOVER: &[u8] = b"\x01";

/// Closes the shared home for new requests. Returns whether any of its requests must still be recognised.
pub fn hand_over<T: Slot>(table: &mut SequenceWindows<T>, hours: Hours) -> bool {
    if !is_closed(table) {
        table.admit(HANDOVER, hours.latest);
    }
    let hour = hours.reached;
    table.window(HANDOVER).is_some_and(|first| hour < first.seen_hour().saturating_add(GENERATIONS as u32))
        && generations(table).any(|(_, window)| is_recent(window.seen_hour(), hour))
}

/// Returns whether new requests have homes of their own. A node that has not learned of the feature level must then no longer use the
/// shared home.
pub fn is_closed<T: Slot>(table: &SequenceWindows<T>) -> bool {
    table.window(HANDOVER).is_some()
}

/// Forgets the generations of all hours before `hour`.
pub fn forget_before<T: Slot>(table: &mut SequenceWindows<T>, hour: u32) {
    let old = generations(table).filter(|(_, window)| window.seen_hour() < hour);
    for owner in old.map(|(owner, _)| owner.clone()).collect::<Vec<_>>() {
        table.evict(&owner);
    }
}

/// Returns the first attempt of the request with this hash, if it is remembered.
pub fn find<T: Slot>(table: &SequenceWindows<T>, hash: u64, hour: u32) -> Option<SlotRef<'_, T>> {
    let recent = generations(table).filter(|(_, window)| is_recent(window.seen_hour(), hour));
    recent.filter_map(|(_, window)| window.get(hash)).next()
}

/// Remembers the first attempt of a request that [`find`] does not know. `hour` is the request's date, and `offset` is the offset of its
/// entry.
pub fn remember<T: Slot>(table: &mut SequenceWindows<T>, hash: u64, first: T, hour: u32, offset: u64) {
    let newest = generations(table).next_back();
    let current = newest.filter(|(_, window)| window.seen_hour() == hour && window.count() < GENERATION_REQUESTS_MAX);
    let owner = match current {
        Some((owner, _)) => owner.clone(),
        None => begin_generation(table, hour, offset),
    };
    table.insert(&owner, hash, first, offset);
}

/// Returns whether a window of the table of producers is a generation.
pub fn is_generation(owner: &[u8]) -> bool {
    owner.starts_with(PREFIX.as_bytes())
}

/// Returns whether the hashes of a generation from `seen_hour` are still recognised in `hour`.
pub fn is_recent(seen_hour: u32, hour: u32) -> bool {
    hour < seen_hour.saturating_add(AGE_MAX_HOURS)
}

/// Returns the name of the generation that the entry at `offset` begins. Names sort by age.
pub fn generation_name(offset: u64) -> Owner {
    format!("{PREFIX}{offset:020}").as_bytes().into()
}

fn begin_generation<T: Slot>(table: &mut SequenceWindows<T>, hour: u32, offset: u64) -> Owner {
    let existing: Vec<Owner> = generations(table).map(|(owner, _)| owner.clone()).collect();
    for oldest in existing.iter().rev().skip(GENERATIONS - 1) {
        table.evict(oldest);
    }
    // Names are never reused. An entry has fewer parts than a generation has requests, so an entry begins at most one generation.
    let owner = generation_name(offset);
    table.admit(&owner, hour);
    owner
}

/// Returns the generations, oldest first.
fn generations<T: Slot>(
    table: &SequenceWindows<T>,
) -> impl DoubleEndedIterator<Item = (&Owner, &Arc<SequenceWindow<T>>)> {
    table.owners().range::<[u8], _>((Bound::Included(PREFIX.as_bytes()), Bound::Excluded(&b"\x01"[..])))
}
