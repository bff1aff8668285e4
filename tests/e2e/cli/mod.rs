//! Tests of the command line as scripts see it: help texts, exit codes, stdout and stderr of the built binary, with a fake
//! node.

mod fake;
mod help;
mod nodes;
mod noise;
mod query;
mod regressions;
mod report;
mod send;
mod status;
mod usage;

use crate::support::binary;
use std::process::Stdio;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

/// The result of running the binary.
struct Ran {
    code: i32,
    stdout: String,
    stderr: String,
}

impl Ran {
    fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {}{}", self.stdout, self.stderr))
    }

    /// The numbers that `send` prints: `accepted`, `duplicate` and `rejected`.
    fn counts(&self) -> [u64; 3] {
        let sum = self.json();
        ["accepted", "duplicate", "rejected"].map(|name| sum[name].as_u64().unwrap())
    }
}

/// Runs the binary without any environment variables that set something.
async fn hourmark(arguments: &[&str], stdin: &[u8]) -> Ran {
    hourmark_in(&[], arguments, stdin).await
}

/// Runs the binary with these environment variables only.
async fn hourmark_in(environment: &[(&str, &str)], arguments: &[&str], stdin: &[u8]) -> Ran {
    let mut child = Command::new(binary())
        .args(arguments)
        .env_clear()
        .envs(environment.iter().copied())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let mut pipe = child.stdin.take().unwrap();
    // An error means that the binary has ended without reading everything.
    let _ = pipe.write_all(stdin).await;
    drop(pipe);
    let output = child.wait_with_output().await.unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Ran { code: output.status.code().unwrap(), stdout: text(output.stdout), stderr: text(output.stderr) }
}

fn file(directory: &tempfile::TempDir, name: &str, content: &[u8]) -> String {
    let path = directory.path().join(name);
    std::fs::write(&path, content).unwrap();
    path.display().to_string()
}
