//! Runs `hourmark simulate`.

use std::process::{Command, Output};

pub fn simulate(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hourmark"));
    command.current_dir(env!("CARGO_TARGET_TMPDIR")).arg("simulate").args(arguments).output().unwrap()
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
