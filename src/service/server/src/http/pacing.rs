//! Lets the exports of many periodic senders be read together, shortly before the tick for which they would wait anyway.
//!
//! An export that arrives alone finds the processor's caches cold, and takes much more CPU time. So if a connection's last export
//! has waited for a tick, its next request after a pause stays in the socket until [`until_paced_reading`] has passed.

use super::connections::Link;
use cluster::environment::WallClock;
use hourmark_ingest::until_paced_reading;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use tokio::time::sleep;

/// Marks an export whose connection was idle before it, so that its sender is not waiting to send the next one.
#[derive(Debug, Clone, Copy)]
pub struct Periodic;

/// Marks the response to a write that has waited for a tick.
#[derive(Debug, Clone, Copy)]
pub struct Paced;

/// Runs the future that serves a connection, and postpones its first poll after a paced export and a pause.
pub async fn serve_paced(link: &Link, clock: &WallClock, mut connection: Pin<&mut impl Future<Output = ()>>) {
    loop {
        let has_ended = poll_fn(|context| match link.begin_waiting() {
            true => Poll::Ready(false),
            false => connection.as_mut().poll(context).map(|()| true),
        });
        if has_ended.await {
            return;
        }
        sleep(until_paced_reading(clock.since_epoch())).await;
        link.end_waiting();
    }
}
