//! The help of every command, which is also the page `docs/reference/commands.md`.

use super::hourmark_in;
use crate::support::assert_generated;
use std::fmt::Write as _;

const HEADER: &str = "# Commands

<!-- Generated from the help texts; `UPDATE=1 cargo test --workspace --test e2e help` rewrites it. -->

This page shows the output of `hourmark COMMAND --help`. [Configuration](configuration.md) explains the flags of `hourmark start` in
detail, and [Simulation](../internals/simulation.md) covers `hourmark simulate`.
";

/// Returns each command with its help, starting with `hourmark` itself.
async fn all_help(columns: &str) -> Vec<(String, String)> {
    let mut all = Vec::new();
    let mut pending = vec![Vec::<String>::new()];
    while let Some(command) = pending.pop() {
        let flag = if command == ["start"] { "-h" } else { "--help" };
        let arguments: Vec<&str> = command.iter().map(String::as_str).chain([flag]).collect();
        let ran = hourmark_in(&[("COLUMNS", columns)], &arguments, b"").await;
        assert_eq!((ran.code, ran.stderr.as_str()), (0, ""), "{arguments:?}");
        for name in subcommands(&ran.stdout).into_iter().rev() {
            pending.push([&command[..], &[name.to_owned()]].concat());
        }
        all.push((format!("hourmark {}", command.join(" ")).trim_end().to_owned(), ran.stdout));
    }
    all
}

/// The commands that are listed between the usage and the options. `simulate` is left out, because its help depends on the build.
fn subcommands(help: &str) -> Vec<&str> {
    let lines = help.lines().skip_while(|line| !line.starts_with("Usage:"));
    let lines = lines.take_while(|line| !["Arguments:", "Options:"].contains(line));
    let names = lines.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    names.filter(|name| !["", "help", "simulate"].contains(name)).collect()
}

#[tokio::test]
async fn the_command_reference_is_the_help() {
    let mut page = HEADER.to_owned();
    for (command, help) in all_help("100").await {
        let lines: Vec<_> = help.lines().map(str::trim_end).collect();
        write!(page, "\n## {command}\n\n```text\n{}\n```\n", lines.join("\n")).unwrap();
    }
    assert!(page.contains("## hourmark key create") && page.contains("## hourmark man"), "commands are missing");
    assert_generated("docs/reference/commands.md", &page);
}

#[tokio::test]
async fn the_long_help_of_start_describes_every_setting() {
    let help = hourmark_in(&[("COLUMNS", "100")], &["start", "--help"], b"").await.stdout;
    let words = |text: &str| text.replace('`', "").split_whitespace().collect::<Vec<_>>().join(" ");
    let help = words(&help);
    for setting in hourmark_node_config::all_settings() {
        for part in [format!("--{}", setting.name.replace('_', "-")), words(setting.what), setting.variable()] {
            assert!(help.contains(&part), "{part}");
        }
    }
}

#[tokio::test]
async fn no_example_wraps_in_80_columns() {
    for ((command, wide), (_, narrow)) in all_help("100").await.iter().zip(&all_help("80").await) {
        let examples = wide.lines().skip_while(|line| !line.starts_with("Example")).skip(1);
        for example in examples.filter(|line| line.starts_with("  ")) {
            assert!(narrow.lines().any(|line| line == example), "{command}: {example}");
        }
    }
}

#[tokio::test]
async fn each_short_help_fits_on_a_screen_and_lists_the_options_of_its_example() {
    let mut commands: Vec<String> = all_help("100").await.into_iter().map(|(command, _)| command).collect();
    commands.push("hourmark simulate".to_owned());
    for command in commands {
        let arguments: Vec<&str> = command.split(' ').skip(1).chain(["-h"]).collect();
        let help = hourmark_in(&[("COLUMNS", "100")], &arguments, b"").await.stdout;
        assert!(help.lines().count() <= 40 && help.lines().all(|line| line.chars().count() <= 100), "{help}");
        // The example of a command with subcommands has their options.
        let Some((options, example)) = help.split_once("Example:").filter(|_| !help.contains("Commands:")) else {
            continue;
        };
        for flag in example.split_whitespace().filter(|word| word.starts_with("--") && !word.starts_with("--help")) {
            assert!(options.contains(flag), "{command} {flag}");
        }
    }
}

#[tokio::test]
async fn a_wrong_guess_names_the_right_command_and_never_a_destructive_one() {
    let guesses = [
        ("errors", "top --by error_rate"),
        ("traces", "exemplars"),
        ("ack", "incidents ack"),
        ("mute", "notify mute"),
        ("leader", "apps"),
        ("qeury", "query"),
    ];
    for (guess, meant) in guesses.into_iter().chain(["erose", "remote", "brain", "restart"].map(|guess| (guess, guess)))
    {
        let ran = hourmark_in(&[], &[guess], b"").await;
        assert!(ran.code == 2 && ran.stderr.contains(meant), "{}", ran.stderr);
        assert!(
            !["erase", "remove", "drain", "restore"].iter().any(|name| ran.stderr.contains(name)),
            "{}",
            ran.stderr
        );
    }
}
