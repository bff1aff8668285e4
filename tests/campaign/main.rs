//! Simulations of planted bugs, fixed bugs and scenarios. Their results depend only on seeds, never on the speed of the machine.

#![allow(clippy::unwrap_used, reason = "a test that cannot run the binary fails")]

mod command;
mod planted_bugs;
mod scenarios;

use std::sync::Mutex;
use std::thread;

/// Calls `work` for each item, with one thread for each core, because a simulated cluster keeps one core busy.
fn for_each_in_parallel<T: Sync>(items: &[T], work: impl Fn(&T) + Sync) {
    let items = Mutex::new(items.iter());
    let next = || items.lock().unwrap().next();
    let cores = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                while let Some(item) = next() {
                    work(item);
                }
            });
        }
    });
}
