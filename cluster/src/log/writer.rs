//! The writer takes all queued records, writes them with one write and one fsync, and then calls their callbacks in order.
//!
//! The next batch gathers while one batch is being synced. So the more groups write, the more records share an fsync.
//!
//! A failed write or fsync is never retried: the kernel may have dropped the pages, and a second fsync would return `Ok` although data is
//! lost. The log fails permanently, and the node stops.

use super::record::Kind;
use super::segment::Queued;
use super::shared::Shared;
use std::io;
use tokio::time::Instant;

/// Runs until the log is closed or fails.
pub(super) async fn run(shared: &Shared) {
    loop {
        let (batch, synced, is_closing) = {
            let mut state = shared.lock();
            if state.failure.is_some() {
                drop(state);
                return shared.abandon();
            }
            let is_due = state.is_urgent || state.is_closing;
            let batch = if is_due { state.take() } else { Vec::new() };
            (batch, state.synced_lsn, state.is_closing)
        };
        if !batch.is_empty() {
            write(shared, batch, synced).await;
        } else if !is_closing {
            rest(shared).await;
        } else if !shared.mark() {
            return;
        }
    }
}

/// Waits for work. After a short idle time, marks the last write as synced.
async fn rest(shared: &Shared) {
    let has_something_to_write = {
        let state = shared.lock();
        state.is_unmarked || !state.queue.is_empty()
    };
    let work = shared.work.notified();
    if !has_something_to_write {
        work.await;
    } else if tokio::time::timeout(shared.config.mark_after, work).await.is_err() {
        shared.mark();
    }
}

async fn write(shared: &Shared, batch: Vec<Queued>, synced: u64) {
    let begin = Instant::now();
    let (batch, written) = shared
        .environment
        .tasks
        .blocking(move || {
            let written = write_batch(&batch, synced);
            (batch, written)
        })
        .await;
    shared.note_activity(begin.elapsed());
    let lsn = batch.last().expect("a batch has a record").header.lsn;
    let changes = batch.iter().filter(|queued| queued.header.kind != Kind::Mark);
    let changed = changes.map(|queued| queued.header.lsn).last();
    let payload_bytes = batch.iter().map(|queued| queued.payload.len()).sum();
    // This drops the references to the segments, because a segment is recycled only if nothing else holds it.
    let waiting: Vec<_> = batch.into_iter().filter_map(|queued| queued.done).collect();
    if let Err(error) = &written {
        shared.fail(format!("cannot write to the write-ahead log: {error}"));
        waiting.into_iter().for_each(|done| done(Err(io::Error::new(error.kind(), error.to_string()))));
        return;
    }
    if shared.lock().note_synced(lsn, changed, payload_bytes) {
        shared.chores.notify_one();
    }
    shared.room.notify_waiters();
    waiting.into_iter().for_each(|done| done(Ok(())));
}

/// Writes records, segment by segment. Each segment is synced before the next segment is written.
fn write_batch(batch: &[Queued], mut synced: u64) -> io::Result<()> {
    for records in batch.chunk_by(|one, next| one.header.generation == next.header.generation) {
        records[0].segment.write(records, synced)?;
        synced = records[records.len() - 1].header.lsn;
    }
    Ok(())
}
