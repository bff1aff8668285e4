//! `hourmark apply`. No app has an incident, so no receiver is contacted.

use crate::support::terminal::answer_in_terminal;
use crate::support::{Node, binary, single};
use std::process::Command;

const FILE: &str = r#"templates = ["/shop/{slug}"]

[[receivers]]
name = "team"
kind = "teams"
url = { env = "RECEIVER_TEAM_URL" }
min_severity = "critical"
remind_every = "90m"

[[receivers]]
name = "mail"
kind = "email"
url = { file = "server.txt" }
from = "hourmark@example.com"
to = ["a@example.com", "B <b@example.com>"]

[[objectives]]
app_id = 'a "b"'
objective = 99
below_ms = 0.5

[[links]]
name = "Logs"
url = "https://example.com/{app}"
"#;
const NOTHING: &str = "templates = []";
const SMTP: &str = "smtp://me:canary@127.0.0.1:1";

/// Returns stdout followed by stderr.
fn apply(node: &Node, code: i32, text: &str, flags: &[&str]) -> String {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("server.txt"), format!("{SMTP}\n")).unwrap();
    let path = directory.path().join("alerting.toml");
    std::fs::write(&path, text).unwrap();
    let variables = [
        ("RECEIVER_TEAM_URL", "http://127.0.0.1:1/canary"),
        ("ROTATED", "http://127.0.0.1:1/canary2"),
        ("RECEIVER_MAIL_URL", SMTP),
    ];
    let output = Command::new(binary())
        .args(["apply", "--server", &node.http])
        .arg(path)
        .args(flags)
        .envs(variables)
        .output()
        .unwrap();
    let told = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.code() == Some(code) && !told.contains("canary"), "{told}");
    told
}

/// Prunes everything, and returns what the terminal shows.
fn prune_in_terminal(node: &Node, code: i32, typed: &str, flags: &[&str]) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), NOTHING).unwrap();
    let mut command = Command::new(binary());
    command.args(["apply", "--prune", "--server", &node.http]).arg(file.path()).args(flags);
    let (status, shown) = answer_in_terminal(command, typed);
    assert_eq!(status.code(), Some(code), "{shown}");
    shown
}

fn lists(node: &Node) -> [String; 4] {
    ["notify", "slo", "link", "template"].map(|noun| node.run(0, &format!("{noun} list -o json")))
}

#[test]
fn a_file_is_applied_once_and_its_export_gives_another_cluster_equal_lists() {
    let clusters = [single(&[]), single(&[])];
    let [node, other] = clusters.each_ref().map(|cluster| &cluster.nodes[0]);
    [node, other].into_iter().for_each(Node::wait_for_breakdowns);
    let empty = lists(node);
    assert!(apply(node, 0, FILE, &["--dry-run"]).contains("+ receiver team: teams at 127.0.0.1:1, only critical"));
    assert_eq!(lists(node), empty);
    assert!(apply(node, 0, FILE, &[]).contains("applied 5 changes"));
    let audit = node.run(0, "audit");
    assert!(apply(node, 0, &format!("\u{feff}{}", FILE.replace('\n', "\r\n")), &[]).contains("no changes"));
    assert!(apply(node, 0, "", &[]).contains("keeps 5 items"));
    assert_eq!(node.run(0, "audit"), audit);

    let exported = node.run(0, "apply --export");
    assert!(!exported.contains("canary") && !audit.contains("canary"));
    apply(other, 0, &exported, &[]);
    assert_eq!(lists(other), lists(node));
    assert!(apply(node, 0, &FILE.replace("RECEIVER_TEAM_URL", "ROTATED"), &[]).contains("with another URL or secret"));

    let full = lists(node);
    for text in ["", "\n# Nothing.\n"] {
        assert!(apply(node, 2, text, &["--prune", "--yes"]).contains("the file is empty"));
    }
    assert!(prune_in_terminal(node, 1, "\n", &[]).contains("This will remove 5 items"));
    assert_eq!(lists(node), full);
    apply(node, 0, NOTHING, &["--prune"]);
    assert_eq!(lists(node), empty);
    for (typed, flags) in [("y\n", &[][..]), ("n\n", &["--yes"][..])] {
        apply(other, 0, FILE, &[]);
        prune_in_terminal(other, 0, typed, flags);
        assert_eq!(lists(other), empty);
    }
}

#[test]
fn a_bad_file_names_the_line_and_changes_nothing() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let empty = lists(node);
    for (good, bad, line) in [
        ("{slug}", "{slug", 1),
        ("\"teams\"", "\"fax\"", 5),
        ("RECEIVER_TEAM_URL", "UNSET_VARIABLE", 6),
        ("{ env = \"RECEIVER_TEAM_URL\" }", "\"http://canary\"", 6),
        ("90m", "1s", 8),
        ("\"mail\"", "\"team\"", 10),
        ("server.txt", "missing.txt", 13),
        ("= 99", "= 100", 19),
        ("below_ms", "below", 20),
        ("\"Logs\"", "\"Logs", 23),
        ("https://example", "ftp://example", 24),
    ] {
        let told = apply(node, 2, &FILE.replace(good, bad), &[]);
        assert!(told.contains(&format!("alerting.toml, line {line}:")), "{bad}: {told}");
    }
    assert_eq!(lists(node), empty);
}
