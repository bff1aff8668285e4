//! Checks that the tables in `docs/reference/http-api.md` list exactly the error codes that the source uses.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The files that pass a variable to `Problem::new`, each with the text that precedes its codes.
const INDIRECT_CODES: [(&str, &str); 8] = [
    ("access/caller.rs", "later("),
    ("access/gate.rs", "unknown("),
    ("access/keys.rs", "conflict("),
    ("admin/routes/quarantine.rs", "conflict("),
    ("http/error.rs", "conflict("),
    ("ingest/errors.rs", "conflict("),
    ("ingest/errors.rs", "OVERLOADED: &str ="),
    ("ingest/response.rs", "_REJECTED: &str ="),
];

#[test]
fn reference_lists_exactly_the_http_error_codes() {
    let mut used = BTreeSet::new();
    let crates = ["src/service/server/src", "src/service/query-routes/src", "src/service/routes/src"];
    for path in crates.into_iter().flat_map(|folder| source_files(&in_repository(folder))) {
        let text = std::fs::read_to_string(&path).unwrap();
        let source = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let markers: Vec<_> = INDIRECT_CODES.iter().filter(|(file, _)| path.ends_with(file)).collect();
        for call in source.split("Problem::new(").skip(1) {
            let codes = enclosed(call.split(',').nth(1).unwrap(), '"');
            assert!(!codes.is_empty() || !markers.is_empty(), "add {} to INDIRECT_CODES", path.display());
            used.extend(codes);
        }
        for call in markers.into_iter().flat_map(|(_, marker)| source.split(marker).skip(1)) {
            used.extend(enclosed(call.split([',', ';']).next().unwrap(), '"'));
        }
    }
    let page = read("docs/reference/http-api.md");
    let rows = page.lines().filter(|line| line.starts_with("| 4") || line.starts_with("| 5"));
    assert_same_codes(&used, &listed_codes(rows));
}

#[test]
fn reference_lists_exactly_the_line_error_codes() {
    let source = read("src/input/readers/src/reason.rs");
    let used = enclosed(between(&source, "pub fn code(", "\n    }"), '"');
    let page = read("docs/reference/http-api.md");
    let rows = between(&page, "### Line errors", "\n#").lines().filter(|line| line.starts_with('|'));
    assert_same_codes(&used, &listed_codes(rows));
}

fn assert_same_codes(used: &BTreeSet<String>, listed: &BTreeSet<String>) {
    assert!(!used.is_empty(), "found no codes in the source");
    let missing: Vec<_> = used.difference(listed).collect();
    assert!(missing.is_empty(), "add {missing:?} to the tables in docs/reference/http-api.md");
    let unused: Vec<_> = listed.difference(used).collect();
    assert!(unused.is_empty(), "docs/reference/http-api.md lists {unused:?}, which the source does not use");
}

/// Returns the codes in the second column of the rows of a Markdown table.
fn listed_codes<'a>(rows: impl Iterator<Item = &'a str>) -> BTreeSet<String> {
    rows.flat_map(|row| enclosed(row.split('|').nth(2).unwrap(), '`')).collect()
}

/// Returns the parts of `text` that are enclosed in `quote`.
fn enclosed(text: &str, quote: char) -> BTreeSet<String> {
    text.split(quote).skip(1).step_by(2).map(str::to_owned).collect()
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    text.split_once(start).unwrap().1.split_once(end).unwrap().0
}

/// Returns the Rust files below `directory`, except for tests.
fn source_files(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    entries
        .filter(|path| path.file_stem().is_some_and(|stem| stem != "tests"))
        .flat_map(|path| if path.is_dir() { source_files(&path) } else { vec![path] })
        .filter(|path| path.extension().is_some_and(|extension| extension == "rs"))
        .collect()
}

fn read(file: &str) -> String {
    std::fs::read_to_string(in_repository(file)).unwrap()
}

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(path)
}
