//! Tests of the command `hourmark simulate`: a seed always gives the same run, and the flags work.
//!
//! `tests/campaign` uses the command to test the product.

use std::path::Path;
use std::process::{Command, Output};

fn simulate(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hourmark"));
    command.current_dir(env!("CARGO_TARGET_TMPDIR")).arg("simulate").args(arguments).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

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
        let (_, pause) = page.split_once("after a pause of ").unwrap();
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
    let mut command = Command::new(env!("CARGO_BIN_EXE_hourmark"));
    let ran = command.args(["simulate", "--seed", "1"]).env("HOURMARK_PLANT", "no-sync").output().unwrap();
    assert_eq!(ran.status.code(), Some(2));
    assert!(text(&ran.stderr).contains("this build has no planted bugs"), "{}", text(&ran.stderr));
}

#[test]
fn no_story_has_a_takeover_without_a_majority() {
    let directory = tempfile::tempdir().unwrap();
    let plan = directory.path().join("plan.jsonl");
    for (seed, second_ms) in [(1, 3000), (2, 2200), (3, 4500)] {
        let kill = |at_ms, who| format!(r#"{{"at_ms":{at_ms},"fault":"kill","who":{who},"down_ms":6000}}"#);
        let who = if seed == 3 { r#""leader""# } else { "2" };
        std::fs::write(&plan, [kill(2000, "1"), kill(second_ms, who)].join("\n")).unwrap();
        let mut command = std::process::Command::new(crate::support::binary());
        command.args(["simulate", "--seed", &seed.to_string(), "--schedule"]).arg(&plan);
        let (status, story) = crate::support::terminal::run_in_terminal(command, 200);
        assert!(status.success() && story.contains(" 2.0 s  n1 is killed") && story.contains("no majority"), "{story}");

        let (mut running, mut last_s) = (3, 0.0);
        for (time, event) in story.lines().filter_map(|line| line.split_once(" s  ")) {
            let at_s: f64 = time.trim().parse().unwrap();
            running += i32::from(event.ends_with(" returns")) - i32::from(event.contains("is killed"));
            assert!(at_s >= last_s && (running >= 2 || !event.contains("takes over")), "{story}");
            last_s = at_s;
        }
        assert!(running == 3 && story.contains("takes over"), "{story}");
    }
}

#[test]
fn a_person_gets_only_scenarios_and_faults() {
    let listed = text(&simulate(&["--list", "-o", "table"]).stdout);
    assert!(listed.lines().skip(1).all(|line| line.starts_with("scenario ") || line.starts_with("fault ")), "{listed}");
    assert!(text(&simulate(&["--scenario", "partition"]).stderr).contains("split-and-crash"));
}

#[test]
fn scenarios_invariants_and_situations_are_listed() {
    let listed = text(&simulate(&["--list", "-o", "csv"]).stdout);
    for line in ["scenario,pause-leader,", "invariant,fresh-reads,", "situation,torn_tail_cut,", "fault,kill,"] {
        assert!(listed.contains(line), "{line} in {listed}");
    }
}
