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
fn writes_resume_soon_after_a_failover_and_after_a_full_disk_has_room_again() {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR"));
    for (nodes, fault) in [(3, r#""kill", "down_ms": 9000"#), (1, r#""full_disk", "ms": 2000"#)] {
        let plan = format!("{{\"nodes\": {nodes}}}\n{{\"at_ms\": 2000, \"who\": 1, \"fault\": {fault}}}");
        std::fs::write(directory.join("resume.jsonl"), plan).unwrap();
        let ran = simulate(&["--schedule", "resume.jsonl", "--html", "resume.html"]);
        assert!(ran.status.success(), "{}", text(&ran.stderr));
        let page = std::fs::read_to_string(directory.join("resume.html")).unwrap();
        let (_, pause) = page.split_once("writes pause for ").unwrap();
        let seconds: f64 = pause.split_once(" s").unwrap().0.parse().unwrap();
        assert!(seconds < 5.0, "writes paused for {seconds} simulated seconds after {fault}");
    }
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
