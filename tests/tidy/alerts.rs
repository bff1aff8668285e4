//! Generates the manual's tables of alerts from `docs/prometheus-alerts.yml`.

use std::path::Path;

/// The tables stand between these two texts.
const BEFORE_TABLES: &str = "rewrites them. -->\n\n";
const AFTER_TABLES: &str = "The annotation `runbook`";

const HEADER: &str = "| Alert | Severity | Condition | For |\n|---|---|---|---|\n";

#[test]
fn the_manual_lists_every_alert_rule() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs");
    let rules = std::fs::read_to_string(docs.join("prometheus-alerts.yml")).unwrap();
    let tables: String = rules.split("\n  - name: ").skip(1).map(table).collect();
    assert!(!tables.is_empty(), "the groups of rules were not understood");

    let path = docs.join("operations/monitoring.md");
    let written = std::fs::read_to_string(&path).unwrap();
    let (start, rest) = written.split_once(BEFORE_TABLES).unwrap();
    let (_, end) = rest.split_once(AFTER_TABLES).unwrap();
    let generated = format!("{start}{BEFORE_TABLES}{tables}{AFTER_TABLES}{end}");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, generated).unwrap();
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
    let rows: String = group.split("- alert: ").skip(1).map(row).collect();
    format!("These alerts fire once per {scope}:\n\n{HEADER}{rows}\n")
}

/// The row of a rule, whose text begins with its name.
fn row(rule: &str) -> String {
    let name = rule.lines().next().unwrap();
    let required = |key: &str| value(rule, key).unwrap_or_else(|| panic!("{name} has no `{key}`"));
    let runbook = required("runbook").strip_prefix("docs/operations/").unwrap();
    let severity = required("labels").strip_prefix("{severity: ").unwrap().trim_end_matches('}');
    let condition = required("description").trim_matches('"');
    let wait = value(rule, "for").unwrap_or("0m");
    format!("| [`{name}`]({runbook}) | {severity} | {condition} | {wait} |\n")
}

/// The value of a key that is written on one line.
fn value<'a>(rule: &'a str, key: &str) -> Option<&'a str> {
    rule.lines().find_map(|line| line.trim_start().strip_prefix(key)?.strip_prefix(": "))
}
