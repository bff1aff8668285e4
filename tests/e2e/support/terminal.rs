//! Runs a command in a pseudo-terminal, where it behaves as it does for a person.

use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::{Command, ExitStatus, Stdio};

/// Runs `command` to its end with stdout and stderr on a terminal of this width. Returns its status and everything that it printed.
pub fn run_in_terminal(command: Command, columns: u16) -> (ExitStatus, String) {
    run(command, columns, None)
}

/// Like [`run_in_terminal`], with stdin on the terminal too, where `typed` waits to be read.
pub fn answer_in_terminal(command: Command, typed: &str) -> (ExitStatus, String) {
    run(command, 200, Some(typed))
}

/// Returns the side of a new terminal that a test types on, and the side that a command gets.
pub fn open_terminal(columns: u16) -> (File, File) {
    let controller = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&controller).unwrap();
    unlockpt(&controller).unwrap();
    let path = ptsname(&controller, Vec::new()).unwrap().into_string().unwrap();
    let flags = rustix::fs::OFlags::NOCTTY.bits().cast_signed();
    let terminal = File::options().read(true).write(true).custom_flags(flags).open(path).unwrap();
    tcsetwinsize(&terminal, Winsize { ws_row: 50, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 }).unwrap();
    (File::from(controller), terminal)
}

fn run(mut command: Command, columns: u16, typed: Option<&str>) -> (ExitStatus, String) {
    let (mut controller, terminal) = open_terminal(columns);
    controller.write_all(typed.unwrap_or_default().as_bytes()).unwrap();
    let stdin = if typed.is_some() { Stdio::from(terminal.try_clone().unwrap()) } else { Stdio::null() };

    command.envs([("TERM", "xterm"), ("LANG", "C.UTF-8"), ("NO_COLOR", "1")]);
    let mut child = command.stdin(stdin).stdout(terminal.try_clone().unwrap()).stderr(terminal).spawn().unwrap();
    // The command holds the terminal open, and reading ends only when nothing does.
    drop(command);
    let mut printed = Vec::new();
    // Linux reports the end as an error.
    let _ = controller.read_to_end(&mut printed);
    (child.wait().unwrap(), String::from_utf8_lossy(&printed).replace("\r\n", "\n"))
}
