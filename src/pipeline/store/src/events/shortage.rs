//! Drops the oldest retained events of a replica whose disk is almost full.
//!
//! An ordinary expiry needs space first, for its mark in the log and for a flush. The node therefore removes the files immediately, and
//! requests the mark afterwards. The files stay listed until the mark is applied, so that a restart finds them missing and no consumer
//! skips events silently.

use super::file::EventFile;
use crate::state::{Condition, Inner, PartitionState};
use hourmark_model::format::RetentionMark;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Returns the time at which the oldest remaining file ends, as an arrival time in ms since the epoch.
pub fn oldest_file_ms(state: &PartitionState) -> Option<u64> {
    let inner = state.shared.lock();
    Some(inner.summary.arrivals.span(oldest_file(&inner)?.index.last()?.0).end_ms)
}

/// Removes the oldest remaining file, and returns its size. Returns 0 if no file is left.
pub async fn give_up_oldest_file(state: &PartitionState) -> io::Result<u64> {
    // The lock prevents a reopening of the partition, which could give the file's number to another file.
    let _turn = state.shared.compacting.lock().await;
    let file = {
        let mut inner = state.shared.lock();
        let Some(file) = oldest_file(&inner).filter(|_| inner.condition != Condition::Closed) else { return Ok(0) };
        inner.events.given_up = file.index.last().map(|(span, _)| *span);
        file
    };
    let (files, number) = (state.shared.event_files.clone(), file.number);
    state.shared.environment.tasks.blocking(move || files.remove_all(&[number])).await?;
    file.is_given_up.store(true, Ordering::Relaxed);
    Ok(file.bytes())
}

/// Drops the events that wait for a flush, so that the flush needs no space for them once the mark is applied. Does nothing while a file is
/// left, because the oldest events are dropped first. Returns whether any events were dropped.
pub fn give_up_queued(state: &PartitionState) -> bool {
    let mut inner = state.shared.lock();
    let first = readable(&inner).first;
    let last = inner.events.pages().after(|span| span.end <= first).next_back().map(|place| place.span());
    let last = last.filter(|_| oldest_file(&inner).is_none());
    inner.events.given_up = last.or(inner.events.given_up);
    last.is_some()
}

/// Returns the mark that would make all replicas expire the events that this replica has dropped; `None` if the partition's mark already
/// covers these events.
pub fn missing_mark(state: &PartitionState) -> Option<RetentionMark> {
    let inner = state.shared.lock();
    Some(readable(&inner)).filter(|mark| *mark != inner.summary.retained.mark)
}

/// Returns the partition's mark, advanced past the events that this replica has dropped.
pub(super) fn readable(inner: &Inner) -> RetentionMark {
    let mark = inner.summary.retained.mark;
    match inner.events.given_up.filter(|span| mark.is_on && span.end > mark.first) {
        Some(span) => RetentionMark {
            first: span.end,
            first_ms: inner.summary.arrivals.span(span).end_ms.max(mark.first_ms),
            ..mark
        },
        None => mark,
    }
}

fn oldest_file(inner: &Inner) -> Option<Arc<EventFile>> {
    inner.events.file_from(readable(inner).first)
}
