//! Generates the manual's tables of alerts from the two files of rules in `docs`.

use std::path::{Path, PathBuf};

/// Generated text begins after these words.
const MARKER: &str = "rewrites them. -->\n\n";

const HEADER: &str = "| Alert | Severity | Condition | For |\n|---|---|---|---|\n";

#[test]
fn the_manual_lists_every_alert_rule() {
    let tables: String = read("prometheus-alerts.yml").split("\n  - name: ").skip(1).map(table).collect();
    assert!(!tables.is_empty(), "the groups of rules were not understood");
    assert_generated("operations/monitoring.md", &tables, "The annotation `runbook`");
}

#[test]
fn the_manual_lists_every_alert_rule_for_apps() {
    let rows = rows(&read("app-alerts.yml"), |name, _| format!("`{name}`"));
    assert!(!rows.is_empty(), "the rules were not understood");
    assert_generated("guides/alerting.md", &format!("{HEADER}{rows}\n"), "The rules on errors need");
}

fn path(page: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("docs").join(page)
}

fn read(page: &str) -> String {
    std::fs::read_to_string(path(page)).unwrap()
}

/// Asserts that a page has `text` between [`MARKER`] and the words `after`, or writes it there if `UPDATE` is set.
fn assert_generated(page: &str, text: &str, after: &str) {
    let written = read(page);
    let (start, rest) = written.split_once(MARKER).unwrap();
    let (_, end) = rest.split_once(after).unwrap();
    let generated = format!("{start}{MARKER}{text}{after}{end}");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path(page), generated).unwrap();
    } else {
        assert_eq!(written, generated, "run the tests with UPDATE=1");
    }
}

/// The table of a group of rules, whose text begins with its name.
fn table(group: &str) -> String {
    let scope = match group.lines().next().unwrap() {
        "hourmark-cluster" => "cluster",
        "hourmark-node" => "affected node",
        name => panic!("say how often the alerts of the group {name} fire"),
    };
    let rows = rows(group, |name, rule| {
        format!("[`{name}`]({})", value(rule, "runbook").strip_prefix("docs/operations/").unwrap())
    });
    format!("These alerts fire once per {scope}:\n\n{HEADER}{rows}\n")
}

/// A row for each rule. `title` returns the first cell from the rule's name and text.
fn rows(rules: &str, title: impl Fn(&str, &str) -> String) -> String {
    let row = |rule: &str| {
        let title = title(rule.lines().next().unwrap(), rule);
        let severity = value(rule, "labels").strip_prefix("{severity: ").unwrap().trim_end_matches('}');
        let condition = value(rule, "description").trim_matches('"');
        let wait = optional_value(rule, "for").unwrap_or("0m");
        format!("| {title} | {severity} | {condition} | {wait} |\n")
    };
    rules.split("- alert: ").skip(1).map(row).collect()
}

fn value<'a>(rule: &'a str, key: &str) -> &'a str {
    optional_value(rule, key).unwrap_or_else(|| panic!("this rule has no `{key}`: {rule}"))
}

/// The value of a key that is written on one line.
fn optional_value<'a>(rule: &'a str, key: &str) -> Option<&'a str> {
    rule.lines().find_map(|line| line.trim_start().strip_prefix(key)?.strip_prefix(": "))
}
