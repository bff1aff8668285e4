//! Ends the process when a simulated run makes no progress, for example because a node is deadlocked or loops without yielding.
//!
//! A run has no limit in real time, so it cannot fail because the machine is slow. A run that makes progress always ends, because
//! the simulator limits its simulated time.

use hourmark_console::failure::{Exit, Failure};
use hourmark_console::process::tell;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

/// The pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A run is stuck after this many consecutive checks without a tick. A tick takes milliseconds of CPU time. Counting checks
/// instead of reading a clock leaves out the time during which the whole process was suspended.
const IDLE_CHECKS_MAX: u32 = 300;

/// Watches the run in this process until it is dropped.
pub struct Watchdog {
    _stop: Sender<()>,
}

impl Watchdog {
    /// Starts the thread that watches the run.
    pub fn start() -> Result<Watchdog, Failure> {
        let (stop, stopped) = mpsc::channel();
        let watch = move || {
            if becomes_stuck(&stopped, CHECK_INTERVAL, simulation::ticks) {
                tell(format!("the run is stuck: simulated time has not advanced since tick {}", simulation::ticks()));
                std::process::exit(Exit::Failed as i32);
            }
        };
        let spawned = std::thread::Builder::new().name("watchdog".to_owned()).spawn(watch);
        spawned.map_err(|error| Failure::io("starting the watchdog thread", &error))?;
        Ok(Watchdog { _stop: stop })
    }
}

/// Returns `true` when `ticks` has stopped changing, or `false` when the sender of `stopped` is dropped.
fn becomes_stuck(stopped: &Receiver<()>, interval: Duration, mut ticks: impl FnMut() -> u64) -> bool {
    let mut last = ticks();
    let mut idle_checks = 0;
    while idle_checks < IDLE_CHECKS_MAX {
        if stopped.recv_timeout(interval) != Err(RecvTimeoutError::Timeout) {
            return false;
        }
        let now = ticks();
        idle_checks = if now == last { idle_checks + 1 } else { 0 };
        last = now;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_without_ticks_is_stuck() {
        let (_stop, stopped) = mpsc::channel();
        assert!(becomes_stuck(&stopped, Duration::ZERO, || 7));
    }

    #[test]
    fn a_slow_run_is_not_stuck() {
        let (stop, stopped) = mpsc::channel();
        let mut stop = Some(stop);
        let mut checks = 0;
        let ticks = || {
            checks += 1;
            stop.take_if(|_| checks == 10 * IDLE_CHECKS_MAX);
            u64::from(checks / IDLE_CHECKS_MAX)
        };
        assert!(!becomes_stuck(&stopped, Duration::ZERO, ticks));
    }
}
