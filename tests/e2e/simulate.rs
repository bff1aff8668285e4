//! Tests of the command `hourmark simulate`: a seed always gives the same run, and the flags work.
//!
//! `tests/campaign` uses the command to test the product.

#[path = "../campaign/command.rs"]
mod command;

use command::{simulate, text};
use std::path::Path;

#[test]
fn the_same_seed_gives_the_same_trace_in_two_processes() {
    let ran = simulate(&["--scenario", "split-and-crash", "--seed", "3", "--check-determinism", "-o", "json"]);
    assert!(ran.status.success(), "{}{}", text(&ran.stdout), text(&ran.stderr));
}

#[test]
fn a_run_is_saved_replayed_and_shown() {
    let ran = simulate(&[
        "--scenario",
        "lone-node",
        "--seed",
        "2",
        "--save",
        "lone.jsonl",
        "--html",
        "lone.html",
        "-o",
        "json",
    ]);
    assert!(ran.status.success(), "{}", text(&ran.stderr));
    let again = simulate(&["--schedule", "lone.jsonl", "-o", "json"]);
    assert_eq!(text(&ran.stdout), text(&again.stdout));
    let page = std::fs::read_to_string(Path::new(env!("CARGO_TARGET_TMPDIR")).join("lone.html")).unwrap();
    assert!(page.starts_with("<!doctype html>") && page.contains("lone-node"));
}

#[test]
fn wrong_usage_is_told_with_exit_code_2() {
    for arguments in [
        &["--scenario", "no-such"][..],
        &["--schedule", "no-such.jsonl", "--scenario", "swarm"],
        &["--seed", "5..3"],
        &["--runs", "2", "--html", "x.html"],
        &["--runs", "2", "--shrink"],
    ] {
        assert_eq!(simulate(arguments).status.code(), Some(2), "{arguments:?}");
    }
}

#[cfg(not(feature = "planted-bugs"))]
#[test]
fn the_ordinary_binary_plants_no_bug() {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_hourmark"));
    let ran = command.args(["simulate", "--seed", "1"]).env("HOURMARK_PLANT", "no-sync").output().unwrap();
    assert_eq!(ran.status.code(), Some(2));
    assert!(text(&ran.stderr).contains("this build has no planted bugs"), "{}", text(&ran.stderr));
}

#[test]
fn scenarios_invariants_and_situations_are_listed() {
    let listed = text(&simulate(&["--list", "-o", "csv"]).stdout);
    for line in ["scenario,pause-leader,", "invariant,fresh-reads,", "situation,torn_tail_cut,", "fault,kill,"] {
        assert!(listed.contains(line), "{line} in {listed}");
    }
}
