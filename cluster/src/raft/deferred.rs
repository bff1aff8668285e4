//! Runs the work that applied entries have deferred. One piece of work runs at a time, in steps that are spread over time.

use bytes::Bytes;
use cluster_base::DeferredWork;
use cluster_base::environment::Tasks;
use std::io;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

/// A piece is spread over a third of the time since the previous piece began. So a piece ends long before the next piece is due, and
/// entries that defer work in quick succession are not delayed for long.
const SPREAD_DIVISOR: u32 = 3;
/// The longest time that a piece is spread over.
const SPREAD_MAX: Duration = Duration::from_secs(1);
/// How often a piece that is not ready to begin is polled.
const READY_INTERVAL: Duration = Duration::from_millis(5);

/// The deferred work of a group's entries.
#[derive(Default)]
pub struct Deferred {
    running: Option<Running>,
    /// When the last piece began.
    begun: Option<Instant>,
}

struct Running {
    /// The piece may pause between its steps until this sender is dropped.
    may_pause: Option<oneshot::Sender<()>>,
    /// The piece may wait to become ready until this sender is dropped.
    may_wait: Option<oneshot::Sender<()>>,
    /// Closes when the piece is done.
    done: oneshot::Receiver<()>,
}

/// Runs one piece of deferred work. The piece counts as done when this value is dropped.
pub struct DeferredRun {
    /// The time over which the steps are spread.
    spread: Duration,
    /// Closes when something waits for the piece.
    is_awaited: oneshot::Receiver<()>,
    /// Closes when the piece has to begin, even if it is not ready.
    is_urgent: oneshot::Receiver<()>,
    _done: oneshot::Sender<()>,
}

impl Deferred {
    /// Waits until no deferred work is left. The running piece continues without pauses from now on.
    pub async fn finish(&mut self) {
        if let Some(running) = &mut self.running {
            running.may_pause = None;
            // The channel closes when the piece is done. Nothing is ever sent on the channel.
            let _ = (&mut running.done).await;
            self.running = None;
        }
    }

    /// Like [`Deferred::finish`], but also starts work that is not ready yet.
    pub async fn finish_now(&mut self) {
        if let Some(running) = &mut self.running {
            running.may_wait = None;
        }
        self.finish().await;
    }

    /// Begins the next piece. [`Deferred::finish`] must have been called before, because only one piece may run at a time.
    pub fn begin(&mut self) -> DeferredRun {
        assert!(self.running.is_none(), "deferred work begins before the last one was waited for");
        let now = Instant::now();
        let before = self.begun.replace(now);
        let spread = before.map_or(Duration::ZERO, |before| ((now - before) / SPREAD_DIVISOR).min(SPREAD_MAX));
        let (may_pause, is_awaited) = oneshot::channel();
        let (may_wait, is_urgent) = oneshot::channel();
        let (is_done, done) = oneshot::channel();
        self.running = Some(Running { may_pause: Some(may_pause), may_wait: Some(may_wait), done });
        DeferredRun { spread, is_awaited, is_urgent, _done: is_done }
    }
}

impl DeferredRun {
    /// Runs all steps of `work`, and returns its response. Pauses between the steps, until something waits for the work.
    pub async fn run(&mut self, tasks: &Tasks, mut work: Box<dyn DeferredWork>) -> io::Result<Bytes> {
        let (begun, total) = (Instant::now(), work.remaining().max(1));
        while !work.is_ready() && timeout(READY_INTERVAL, &mut self.is_urgent).await.is_err() {}
        let mut may_pause = !self.spread.is_zero();
        loop {
            let stepped;
            (work, stepped) = tasks
                .background(move || {
                    let stepped = work.step();
                    (work, stepped)
                })
                .await;
            if let Some(answer) = stepped? {
                return Ok(answer);
            }
            if may_pause {
                // Pause until the elapsed share of the time matches the finished share of the work.
                let part = total.saturating_sub(work.remaining()) as f64 / total as f64;
                may_pause = timeout_at(begun + self.spread.mul_f64(part), &mut self.is_awaited).await.is_err();
            }
        }
    }
}
