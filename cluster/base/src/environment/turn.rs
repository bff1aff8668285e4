//! Letting other tasks run first.

use std::future::poll_fn;
use std::task::Poll;

/// Lets each task that is ready on this thread run once, so that the caller can batch what these tasks send. An idle thread may resume the
/// caller sooner.
///
/// Unlike `tokio::task::yield_now`, this function does not wait until the thread polls its sockets and timers again. A busy thread polls
/// them only after up to 61 tasks, however long these tasks take. Use `yield_now` where data from sockets is worth waiting for, and between
/// the parts of long work.
pub async fn next_turn() {
    let mut has_waited = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        // A task that wakes itself is queued after the tasks that are already ready.
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tasks of the test's own")]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    #[tokio::test]
    async fn a_task_that_is_always_ready_runs_once_a_turn() {
        let runs = Arc::new(AtomicUsize::new(0));
        let counter = runs.clone();
        let busy = tokio::spawn(poll_fn(move |context| {
            counter.fetch_add(1, Ordering::Relaxed);
            context.waker().wake_by_ref();
            Poll::<()>::Pending
        }));
        let waiting = tokio::spawn(async move {
            next_turn().await;
            let before = runs.load(Ordering::Relaxed);
            for _ in 0..10 {
                next_turn().await;
            }
            runs.load(Ordering::Relaxed) - before
        });
        assert_eq!(waiting.await.unwrap(), 10);
        busy.abort();
    }
}
