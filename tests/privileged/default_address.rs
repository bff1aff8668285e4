//! Commands without a node at the default address. A private network namespace ensures that no node listens there.

use crate::support::binary;
use crate::support::terminal::run_in_terminal;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

const RETRY_NOTICE: &str = "retrying for another";

fn without_network(arguments: &[&str]) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--net"]).arg(binary()).args(arguments).env_remove("HOURMARK_SERVER");
    command
}

#[test]
fn in_a_terminal_a_command_fails_without_retrying_and_suggests_dev() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("events").display().to_string();
    std::fs::write(&file, crate::support::event("a", "2026-03-01T10:15:03Z", "1")).unwrap();
    let commands: [&[&str]; 10] = [
        &["top"],
        &["query", "a"],
        &["send", &file],
        &["erase", "a"],
        &["settings"],
        &["status"],
        &["verify"],
        &["key", "list"],
        &["bench", "--events", "1k"],
        &["bench", "query"],
    ];
    for arguments in commands {
        let (status, printed) = run_in_terminal(without_network(arguments), 80);
        assert_eq!(status.code(), Some(4), "{arguments:?}: {printed}");
        assert!(printed.contains("`hourmark dev`") && !printed.contains("retrying"), "{arguments:?}: {printed}");
        // A progress bar may precede the error.
        let (_, error) = printed.split_once("hourmark: ").unwrap();
        assert!(format!("hourmark: {error}").lines().all(|line| line.len() <= 80), "{arguments:?}: {printed}");
    }
}

#[test]
fn a_script_and_an_explicit_timeout_still_wait() {
    let (status, printed) = run_in_terminal(without_network(&["top", "--timeout", "5s"]), 200);
    assert!(status.code() == Some(4) && printed.contains(RETRY_NOTICE), "{printed}");

    let mut script = without_network(&["top"]).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notice = String::new();
    BufReader::new(script.stderr.take().unwrap()).read_line(&mut notice).unwrap();
    script.kill().unwrap();
    script.wait().unwrap();
    assert!(notice.contains(RETRY_NOTICE), "{notice}");
}
