//! Signals that tell a command to end: SIGTERM, SIGINT (Ctrl-C), and for some commands SIGHUP.

use super::failure::Failure;
use std::process::Command;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Receives signals from its creation on.
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Option<Signal>,
    has_ctrl_c: bool,
}

impl Signals {
    /// Creates a receiver. From then on SIGTERM and SIGINT no longer end the process by themselves.
    pub fn new() -> Result<Signals, Failure> {
        let (terminate, interrupt) = (listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?);
        Ok(Signals { terminate, interrupt, hangup: None, has_ctrl_c: false })
    }

    /// Receives SIGHUP, too, for commands that have something to clean up when their terminal is closed. Under `nohup`,
    /// SIGHUP stays ignored.
    pub fn with_hangup() -> Result<Signals, Failure> {
        let hangup = (!is_hangup_ignored()).then(|| listen(SignalKind::hangup())).transpose()?;
        Ok(Signals { hangup, ..Signals::new()? })
    }

    /// Waits for the next signal. Cancelling this loses none.
    pub async fn next(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => self.has_ctrl_c = true,
            // Both the shell and the kernel may send SIGHUP when a terminal closes, so only the first one counts.
            Some(_) = async { self.hangup.as_mut()?.recv().await } => self.hangup = None,
        }
    }

    /// Whether [`Signals::next`] has returned for SIGINT, which usually means that a person is waiting.
    pub fn has_ctrl_c(&self) -> bool {
        self.has_ctrl_c
    }
}

/// Whether this process ignores SIGHUP, as `nohup` has it do. Child processes inherit that, so a shell that survives its own
/// SIGHUP proves it. Must be called before listening for SIGHUP.
fn is_hangup_ignored() -> bool {
    Command::new("sh").args(["-c", "kill -HUP $$"]).status().is_ok_and(|status| status.success())
}

fn listen(kind: SignalKind) -> Result<Signal, Failure> {
    signal(kind).map_err(|error| Failure::io("listening for signals", &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Set in the process that the test starts.
    const IS_CHILD: &str = "HOURMARK_TEST_IGNORES_HANGUP";

    #[test]
    fn a_process_knows_that_it_ignores_hangups() {
        if std::env::var_os(IS_CHILD).is_some() {
            assert!(is_hangup_ignored());
            return;
        }
        let mut command = Command::new("sh");
        command.args(["-c", "trap '' HUP && exec \"$0\" a_process_knows_that_it_ignores_hangups"]);
        let child = command.arg(std::env::current_exe().unwrap()).env(IS_CHILD, "1").output().unwrap();
        let told = String::from_utf8_lossy(&child.stdout);
        assert!(child.status.success() && told.contains("1 passed"), "{told}");
    }
}
