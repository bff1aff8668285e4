//! Recognises the retries of an idempotent Kafka producer with few remembered batches, so that the table holds many producers. Pure.
//!
//! A client has at most five batches in flight on a connection. So within a [run](KafkaSequence), all batches but the newest
//! [`RUN_BATCHES`] are acknowledged, and may be forgotten. That does not hold across runs: while a node hangs with a batch, the client can
//! send any number of later batches to another node, and only then retry the first batch. The end of an earlier run is therefore kept.
//!
//! ```text
//!   first connection                     second connection
//!   ▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒ ● ● ● ● ● ● ● ● ○ ○ ▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒ ● ● ● ● ● ● ● ●
//!   forgotten        remembered      still missing
//! ```
//!
//! A *marker* stands for a forgotten stretch, which reaches to the next remembered batch. A batch in such a stretch is expired: it is a
//! delayed copy of a batch that was already counted.

use super::ProducerSlot;
use super::sequence_windows::{SequenceWindow, SequenceWindows};
use hourmark_model::domain::{KafkaSequence, TimeLimits};

/// The batches that are remembered of each run.
pub const RUN_BATCHES: usize = 8;
/// The maximum number of batches and markers that are remembered for a producer. This is more than its newest two runs need.
pub const SLOTS_MAX: u64 = 24;

/// How many records a retry may be behind the newest batch. A producer gives up on a batch before it has sent this many further records.
const LOOKBACK: u64 = 1 << 28;
/// Replaces [`LOOKBACK`] for a producer that this partition has not seen for hours. Such a producer has sent its records to other
/// partitions, so its sequence may have advanced by almost a whole wrap.
const IDLE_LOOKBACK: u64 = 1 << 20;

/// Begins a forgotten stretch.
pub const MARKER: ProducerSlot = ProducerSlot { body_hash: 0, offset: u64::MAX, limits: TimeLimits::NONE };

type Window = SequenceWindow<ProducerSlot>;

/// Returns the position of a batch: its first sequence, extended to 64 bits so that it never wraps.
pub fn position(window: Option<&Window>, sequence: KafkaSequence, hour: u32) -> u64 {
    let first = u64::from(sequence.first);
    let Some((window, (highest, _))) = window.and_then(|window| Some((window, window.slots().next_back()?))) else {
        // This leaves room for older batches from before a wrap.
        return KafkaSequence::END + first;
    };
    let lookback = if hour > window.seen_hour().saturating_add(1) { IDLE_LOOKBACK } else { LOOKBACK };
    let base = highest.saturating_sub(lookback);
    base.saturating_add(first.wrapping_sub(base) % KafkaSequence::END)
}

/// Returns whether the window can no longer tell if the batch at this position was counted.
pub fn is_forgotten(window: &Window, position: u64) -> bool {
    let mut below = window.slots().rev().skip_while(|(other, _)| *other > position);
    match below.next() {
        Some((_, slot)) => slot == MARKER,
        // In a full window, this batch would be the first to be forgotten.
        None => position < window.floor() || window.count() >= SLOTS_MAX,
    }
}

/// Forgets the batches that are no longer needed, now that the entry at `offset` has added the batch at `position`. `run` is the number of
/// records that precede that batch in its run.
pub fn forget(table: &mut SequenceWindows<ProducerSlot>, producer: &[u8], position: u64, run: u32, offset: u64) {
    let window = |table: &SequenceWindows<ProducerSlot>| -> Vec<(u64, bool)> {
        let slots = table.window(producer).into_iter().flat_map(Window::slots);
        slots.map(|(position, slot)| (position, slot == MARKER)).collect()
    };
    let run = position.saturating_sub(run.into())..=position;
    let slots = window(table);
    let in_run = |(position, is_marker): &(u64, bool)| !is_marker && run.contains(position);
    let mut acknowledged = slots.iter().filter(|slot| in_run(slot)).count().saturating_sub(RUN_BATCHES);
    let mut follows_marker = false;
    for slot in &slots {
        let is_forgotten = acknowledged > 0 && in_run(slot);
        if is_forgotten {
            acknowledged -= 1;
            table.remove(producer, slot.0, offset);
            if !follows_marker {
                table.insert(producer, slot.0, MARKER, offset);
            }
        }
        follows_marker = is_forgotten || slot.1;
    }
    let slots = window(table);
    if let Some(excess) = slots.len().checked_sub(SLOTS_MAX as usize + 1) {
        // The floor must cover the whole stretch of a marker.
        let floor = if slots[excess].1 { slots[excess + 1].0 } else { slots[excess].0 + 1 };
        table.raise_floor(producer, floor, offset);
    }
}
