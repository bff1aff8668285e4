//! No message advises an operator to destroy a node's data.
//!
//! A node cannot tell whether it is in production or a stray copy, so any of its messages may reach the operator of a healthy node.

use std::path::Path;

/// Advice that is safe only together with [`KEEP`].
const STARTS_OVER: [&str; 3] = ["empty directory", "empty data directory", "new data directory"];
const KEEP: &str = "keep this directory";

const DESTROYS: [&str; 5] = ["wipe", "rm -r", "delete this directory", "delete the data directory", "which discards"];

/// The lines of code under `path` that contain a string literal. A literal that spans several lines is joined into one.
fn lines_with_text(path: &Path) -> Vec<String> {
    if path.is_dir() {
        return path.read_dir().unwrap().flat_map(|entry| lines_with_text(&entry.unwrap().path())).collect();
    }
    let source = std::fs::read_to_string(path).unwrap();
    let joined: String = source.split("\\\n").map(str::trim_start).collect();
    let has_text = |line: &&str| line.contains('"') && !line.trim_start().starts_with("//");
    joined.lines().filter(has_text).map(str::to_lowercase).collect()
}

#[test]
fn advice_to_start_over_keeps_the_old_data_directory() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let directories = [
        "src",
        "base/src",
        "../src/service/node/src",
        "../src/service/recovery/src",
        "../src/service/cluster-settings/src",
        "../src/service/sources/src",
    ];
    let lines = directories.map(|directory| lines_with_text(&root.join(directory))).concat();
    assert!(lines.iter().any(|line| line.contains(KEEP)), "the messages were not found");
    for line in &lines {
        let has_any = |phrases: &[&str]| phrases.iter().any(|phrase| line.contains(phrase));
        assert!(!has_any(&DESTROYS), "{line}");
        assert!(!has_any(&STARTS_OVER) || line.contains(KEEP), "{line}");
    }
}
