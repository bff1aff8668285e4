//! Reads a pipe or a terminal with a short timeout, so that the caller can send the lines so far, or stop between reads.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fs::File;
use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// How often a reader is told that it has to wait.
const TICK: Duration = Duration::from_millis(50);

/// Stops a [`Pipe`]. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Stop(Arc<AtomicBool>);

impl Stop {
    pub fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// The error of a stopped pipe. Unlike at the end of the input, the last line may be incomplete.
#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
struct Stopped;

/// Whether an error says that a pipe was stopped.
pub fn is_stop(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<Stopped>())
}

/// Fails with `WouldBlock` about once a tick while its writer is slower than its reader.
pub struct Pipe {
    file: File,
    stop: Stop,
    ticked_at: Instant,
    is_mid_line: bool,
    is_at_end: bool,
}

impl Pipe {
    pub fn new(file: File, stop: Stop) -> Pipe {
        Pipe { file, stop, ticked_at: Instant::now(), is_mid_line: false, is_at_end: false }
    }

    fn is_ready_within(&self, time: Duration) -> io::Result<bool> {
        let time = Timespec::try_from(time).map_err(io::Error::other)?;
        Ok(poll(&mut [PollFd::new(&self.file, PollFlags::IN)], Some(&time))? > 0)
    }
}

impl Read for Pipe {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.is_at_end && !self.stop.is_set() {
            if !self.is_ready_within(TICK.saturating_sub(self.ticked_at.elapsed()))? {
                self.ticked_at = Instant::now();
                return Err(io::ErrorKind::WouldBlock.into());
            }
            if let count @ 1.. = self.file.read(buffer)? {
                self.is_mid_line = buffer[count - 1] != b'\n';
                return Ok(count);
            }
            self.is_at_end = true;
            if self.is_mid_line {
                // Ctrl-C ends the writer, too, perhaps in the middle of a number, and its end may be seen before the signal.
                std::thread::sleep(TICK);
            }
        }
        if self.stop.is_set() { Err(io::Error::other(Stopped)) } else { Ok(0) }
    }
}
