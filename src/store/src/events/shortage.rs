//! Gives up the oldest retained events of a replica whose disk is running full.
//!
//! An ordinary expiry needs space first: for its mark in the log, and for a flush. So the node removes the files immediately, and asks for
//! the mark afterwards. The files stay listed until then, so that a restart finds them missing and no consumer skips events silently.

use super::file::EventFile;
use crate::state::{Condition, Inner, PartitionState};
use hourmark_model::format::RetentionMark;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Returns when the events of the oldest file that is left arrived, in ms since the epoch.
pub fn oldest_file_ms(state: &PartitionState) -> Option<u64> {
    let inner = state.shared.lock();
    Some(inner.summary.arrivals.span(oldest_file(&inner)?.index.last()?.0).end_ms)
}

/// Removes the oldest file that is left, and returns its size. Returns 0 if there is none.
pub async fn give_up_oldest_file(state: &PartitionState) -> io::Result<u64> {
    // A partition cannot be opened again meanwhile, which could give the file's number to another file.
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

/// Gives up the events that wait for a flush, so that the flush needs no space for them once the mark is applied. Does nothing while a
/// file is left, because the oldest events go first. Returns whether there were any.
pub fn give_up_queued(state: &PartitionState) -> bool {
    let mut inner = state.shared.lock();
    let first = readable(&inner).first;
    let last = inner.events.pages().after(|span| span.end <= first).next_back().map(|place| place.span());
    let last = last.filter(|_| oldest_file(&inner).is_none());
    inner.events.given_up = last.or(inner.events.given_up);
    last.is_some()
}

/// Returns the mark that would expire on all replicas what this one has given up; `None` if they have it.
pub fn missing_mark(state: &PartitionState) -> Option<RetentionMark> {
    let inner = state.shared.lock();
    Some(readable(&inner)).filter(|mark| *mark != inner.summary.retained.mark)
}

/// Returns the partition's mark, advanced past what this replica has given up.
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
