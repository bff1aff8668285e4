//! Simulated time, and which machine is running. One thread runs everything.

use std::cell::{Cell, RefCell};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

static TICKS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static BETWEEN_TICKS: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static SLEPT: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static IS_TICKING: Cell<bool> = const { Cell::new(false) };
    static MACHINES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    static RUNNING: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Time since the run began.
pub fn now() -> Duration {
    let host = if IS_TICKING.get() { turmoil::sim_elapsed() } else { None };
    host.unwrap_or(BETWEEN_TICKS.get())
}

/// Returns how far a right wall clock has advanced since the run began. Unlike [`now`], this includes the sleeps.
pub fn on_wall() -> Duration {
    now() + slept()
}

/// Returns the length of all sleeps so far.
pub fn slept() -> Duration {
    SLEPT.get()
}

/// Advances all wall clocks, and no timer.
pub fn sleep_all(duration: Duration) {
    SLEPT.set(SLEPT.get() + duration);
}

/// Returns how many ticks this process has simulated. Any thread may call this to see whether a run makes progress.
pub fn ticks() -> u64 {
    TICKS.load(Ordering::Relaxed)
}

/// The machine that is running; empty outside of all machines.
pub fn running() -> String {
    RUNNING.get().map(|number| MACHINES.with_borrow(|machines| machines[number].clone())).unwrap_or_default()
}

/// The number of a machine, for [`enter`].
pub fn number(machine: &str) -> usize {
    MACHINES.with_borrow_mut(|machines| {
        machines.iter().position(|known| known == machine).unwrap_or_else(|| {
            machines.push(machine.to_owned());
            machines.len() - 1
        })
    })
}

/// Notes that a machine begins to run.
pub fn enter(number: usize) {
    RUNNING.set(Some(number));
}

/// Notes that no machine runs.
pub fn leave() {
    RUNNING.set(None);
}

/// Notes that a tick begins: during a tick each machine has its own time.
pub(super) fn begin_tick() {
    IS_TICKING.set(true);
}

/// Notes that the tick is over, at time `at`.
pub(super) fn end_tick(at: Duration) {
    IS_TICKING.set(false);
    BETWEEN_TICKS.set(at);
    TICKS.fetch_add(1, Ordering::Relaxed);
}
