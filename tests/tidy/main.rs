//! The rules of `docs/CONTRIBUTING.md` that neither cargo nor the compiler checks.

#![allow(clippy::unwrap_used, reason = "a test that cannot read the sources fails")]

mod alerts;
mod constants;
mod dependencies;
mod imports;
mod links;

use std::path::{Path, PathBuf};

const LINES_MAX: usize = 600;

/// The path and text of each source file, except files of tests.
fn sources() -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = Vec::new();
    for folder in ["src", "cluster/src", "cluster/base/src", "simulation/src"] {
        collect(&root.join(folder), "rs", &mut files);
    }
    let name = |path: &Path| path.strip_prefix(root).unwrap().display().to_string();
    // Tests may use more than what they test. Only the path below the root counts: the root may be in any folder.
    let is_test = |name: &str| name.split('/').any(|part| part.starts_with("test") && part != "testbed");
    let named = files.into_iter().map(|path| (name(&path), path)).filter(|(name, _)| !is_test(name));
    let sources: Vec<_> = named.map(|(name, path)| (name, std::fs::read_to_string(path).unwrap())).collect();
    assert!(sources.len() > 100, "the sources are where they were");
    sources
}

fn collect(directory: &Path, extension: &str, files: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect(&path, extension, files);
        } else if path.extension().is_some_and(|found| found == extension) {
            files.push(path);
        }
    }
}

/// The lines of a file without comments.
fn code(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.trim_start().starts_with("//"))
}

#[test]
fn the_log_knows_nothing_of_events() {
    for (file, text) in sources().into_iter().filter(|(file, _)| file.starts_with("cluster/")) {
        let named =
            code(&text).find(|line| ["app_id", "rollup", "response_time"].iter().any(|word| line.contains(word)));
        assert!(named.is_none(), "{file}: {}", named.unwrap_or_default());
    }
}

#[test]
fn each_file_has_a_module_doc_and_a_limited_size() {
    for (file, text) in sources() {
        assert!(text.starts_with("//!"), "{file} has no header");
        let lines = text.lines().count();
        assert!(lines <= LINES_MAX, "{file} has {lines} lines: split it by meaning");
    }
}

#[test]
fn nothing_is_left_for_later() {
    let words =
        ["TO".to_owned() + "DO", "FIX".to_owned() + "ME", "unimpl".to_owned() + "emented!", "to".to_owned() + "do!"];
    for (file, text) in sources() {
        for word in &words {
            assert!(!text.contains(word), "{file} holds {word}");
        }
    }
}

#[test]
fn no_crate_has_a_unit_test_that_would_not_run() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    for (file, _) in sources().into_iter().filter(|(_, text)| text.contains("#[cfg(test)]")) {
        let manifests = root.join(&file).ancestors().map(|folder| folder.join("Cargo.toml")).collect::<Vec<_>>();
        let manifest = manifests.iter().find(|path| path.is_file()).unwrap();
        let manifest: toml::Table = std::fs::read_to_string(manifest).unwrap().parse().unwrap();
        let is_off = manifest.get("lib").and_then(|lib| lib.get("test")?.as_bool()) == Some(false);
        assert!(!is_off, "{file} has tests: remove `test = false` from its manifest");
    }
}

#[test]
fn no_comment_has_a_doctest_that_would_not_run() {
    for (file, text) in sources() {
        let comments = text.lines().map(str::trim).filter(|line| line.starts_with("///") || line.starts_with("//!"));
        let fences = comments.filter_map(|line| line[3..].trim().strip_prefix("```"));
        for language in fences.step_by(2) {
            assert!(["text", "console"].contains(&language), "{file}: doctests are turned off, so write a unit test");
        }
    }
}
