//! Reads retained events, and finds those that should expire.

use super::arrival::Arrivals;
use super::list::Pages;
use super::page::{decode, erase};
use super::shortage::readable;
use crate::delete::command::ScopedCommand;
use crate::error::Error;
use crate::segments::file::Files;
use crate::state::{Condition, PartitionState};
use cluster_base::planted;
use hourmark_model::domain::ErasedDetails;
use hourmark_model::format::{RetainedEntry, RetentionMark};
use hourmark_scan::{EventGap, EventRun, EventSelection, EventStart, EventUsage};

/// The least space that a file takes on a disk.
const BLOCK_BYTES: u64 = 4096;

/// Returns the combined effect of the retention marks up to `consumed`.
pub fn mark(state: &PartitionState) -> RetentionMark {
    state.shared.lock().summary.retained.mark
}

/// Returns the disk usage and the start time of a replica's retained events; `None` if retention is off.
pub fn usage(state: &PartitionState) -> Option<EventUsage> {
    let inner = state.shared.lock();
    let mark = readable(&inner);
    mark.is_on.then(|| usage_of(mark, inner.events.pages()))
}

/// Returns a mark that expires the pages that are older than `period_ms` at `now_ms`, and the oldest pages that do not fit into
/// `bytes_max`. Returns `None` if no page has to expire.
pub fn expiry(state: &PartitionState, now_ms: u64, period_ms: u64, bytes_max: u64) -> Option<RetentionMark> {
    let inner = state.shared.lock();
    // After a repair of the clocks, events must not age until the repair's mark has corrected the arrival times.
    let clock = inner.summary.clock();
    let now_ms = if clock.is_repair(now_ms) { clock.marked_ms() } else { now_ms };
    let since_ms = now_ms.saturating_sub(period_ms);
    let mark = inner.summary.retained.mark;
    let pages = inner.events.pages().clone();
    let arrivals = inner.summary.arrivals.clone();
    drop(inner);

    // Search from the newest page backwards. The first page that exceeds a limit expires, together with all older pages.
    let mut bytes = 0;
    let newest = pages.after(|span| span.end <= mark.first).rfind(|place| {
        bytes += place.disk_bytes().next_multiple_of(BLOCK_BYTES);
        bytes > bytes_max || arrivals.aging_from_ms(place.span()) <= since_ms
    })?;
    let span = arrivals.span(newest.span());
    Some(RetentionMark { first: span.end, first_ms: span.end_ms, ..mark })
}

/// Reads consecutive entries as of `applied`. Blocks.
///
/// Fails with [`Error::Busy`] while an erasure or a change of the retention setting waits for its checkpoint, because an earlier leader may
/// already have confirmed the operation.
pub fn read(state: &PartitionState, selection: EventSelection) -> Result<Result<EventRun, EventGap>, Error> {
    let inner = state.shared.lock();
    let mark = readable(&inner);
    if inner.condition != Condition::Sound {
        return Err(Error::Closed);
    }
    if inner.tail.has_commands() || inner.tail.marks().any(|next| next.is_on != mark.is_on) {
        return Err(Error::Busy);
    }
    let end = inner.applied().map_or(0, |applied| applied.next().0);
    let from = match Bound::of(selection.start, mark, &inner.summary.arrivals, end) {
        Ok(from) => from,
        Err(gap) => return Ok(Err(gap)),
    };
    // An entry arrives no earlier than the preceding entries, whatever its own stamp is.
    let stamp_ms = if inner.summary.clock_ms < from.time_ms { from.time_ms } else { 0 };
    let next = inner.tail.first_accepted(from.offset, stamp_ms).unwrap_or(end);
    let pages = inner.events.pages().clone();
    let tombstones = inner.tombstones.clone();
    let arrivals = inner.summary.arrivals.clone();
    drop(inner);

    // Read the files without the lock. The cloned list of pages keeps the files from being removed.
    let mut run = EventRun { next, end, usage: usage_of(mark, &pages), ..EventRun::default() };
    if let Some(gap) = fill(&mut run, &pages, &arrivals, &state.shared.event_files, from, selection.bytes_max)? {
        return Ok(Err(gap));
    }
    if !planted::has("replays-erased") {
        erase(&mut run.entries, &tombstones.0);
    }
    Ok(Ok(run))
}

/// Counts the events that an erasure would remove or change in the first page at the offset `from` or later. Also returns the offset after
/// that page. Returns `None` if there is no such page. Blocks.
pub fn count_erased(
    state: &PartitionState,
    from: u64,
    scoped: &ScopedCommand,
) -> Result<Option<(ErasedDetails, u64)>, Error> {
    let inner = state.shared.lock();
    let from = from.max(readable(&inner).first);
    let pages = inner.events.pages().clone();
    let tombstones = inner.tombstones.clone();
    drop(inner);

    let Some(place) = pages.after(|span| span.end <= from).next() else { return Ok(None) };
    let mut page = place.read(&state.shared.event_files)?;
    // A lost page makes the count incomplete, because a repair may bring its events back.
    let incomplete = page.is_lost();
    page.entries.retain(|entry| entry.offset >= from);
    erase(&mut page.entries, &tombstones.0);
    let batches = page.entries.iter().flat_map(|entry| &entry.batches);
    let counts = batches.map(|batch| decode(batch).count_erased(scoped.command.selection(), scoped.series.as_ref()));
    let retained_events = counts.sum::<usize>() as u64;
    Ok(Some((ErasedDetails { retained_events, incomplete, ..ErasedDetails::default() }, page.span.end)))
}

/// The lowest offset and arrival time that a read returns.
#[derive(Clone, Copy)]
struct Bound {
    offset: u64,
    time_ms: u64,
}

impl Bound {
    fn of(start: EventStart, mark: RetentionMark, arrivals: &Arrivals, end: u64) -> Result<Bound, EventGap> {
        let at = |offset| Ok(Bound { offset, time_ms: 0 });
        match start {
            _ if !mark.is_on => Err(EventGap::Off),
            EventStart::Earliest => at(mark.first),
            EventStart::Latest => at(end),
            EventStart::Position(offset) if offset > end => Err(EventGap::Foreign),
            EventStart::Position(offset) if offset >= mark.first => at(offset),
            EventStart::TimeOfCursor(time_ms) if time_ms <= arrivals.raised_to_ms => at(end),
            EventStart::Time(time_ms) | EventStart::TimeOfCursor(time_ms) if time_ms >= mark.first_ms => {
                Ok(Bound { offset: mark.first, time_ms })
            }
            EventStart::Position(_) | EventStart::Time(_) | EventStart::TimeOfCursor(_) => {
                Err(EventGap::Expired(mark.first_ms))
            }
        }
    }
}

/// Adds entries to a run. If the run cannot include all entries, its `next` position is set to the first entry that is left out.
fn fill(
    run: &mut EventRun,
    pages: &Pages,
    arrivals: &Arrivals,
    files: &Files,
    from: Bound,
    bytes_max: usize,
) -> Result<Option<EventGap>, Error> {
    let mut bytes = 0;
    for place in pages.after(|span| span.end <= from.offset || arrivals.span(span).end_ms <= from.time_ms) {
        let span = arrivals.span(place.span());
        // A full run needs no further page, unless the page starts before `from`. Only its entries then give the next position.
        let is_needed = bytes < bytes_max || span.start < from.offset || span.start_ms < from.time_ms;
        let Some(page) = is_needed.then(|| place.read(files)).transpose()?.filter(|page| !page.is_lost()) else {
            // Report a lost page as a gap only if the run is empty, so that the caller first gets the entries before the gap.
            (run.next, run.next_ms) = (span.start, Some(span.start_ms));
            return Ok((is_needed && run.entries.is_empty()).then_some(EventGap::Damaged(span.end_ms)));
        };
        let corrected =
            |entry: RetainedEntry| RetainedEntry { arrival_ms: arrivals.time(entry.offset, entry.arrival_ms), ..entry };
        for entry in page
            .entries
            .into_iter()
            .map(corrected)
            .skip_while(|entry| entry.offset < from.offset || entry.arrival_ms < from.time_ms)
        {
            bytes += entry.bytes();
            if bytes_max == 0 || (bytes > bytes_max && !run.entries.is_empty()) {
                (run.next, run.next_ms) = (entry.offset, Some(entry.arrival_ms));
                return Ok(None);
            }
            run.entries.push(entry);
        }
    }
    Ok(None)
}

fn usage_of(mark: RetentionMark, pages: &Pages) -> EventUsage {
    let kept = pages.files.iter().filter(|file| file.end() > mark.first);
    EventUsage { since_ms: mark.first_ms, bytes: kept.map(|file| file.bytes()).sum() }
}
