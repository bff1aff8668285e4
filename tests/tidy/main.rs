//! The rules of `docs/architecture.md` that the compiler does not check.

#![allow(clippy::unwrap_used, reason = "a test that cannot read the sources fails")]

mod released_interface;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The modules of `cluster`, from the bottom up: each imports only from those before it.
const CLUSTER_MODULES: &[&str] = &[
    "tls",
    "listener",
    "log",
    "config",
    "error",
    "transport",
    "message",
    "envelope",
    "raft",
    "partition",
    "membership",
    "status",
    "node",
    "router",
    "control",
    "requests",
    "startup",
    "access",
    "cluster",
];

const LINES_MAX: usize = 600;

fn sources() -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = Vec::new();
    for folder in ["src", "cluster/src", "cluster/base/src", "simulation/src"] {
        collect(&root.join(folder), &mut files);
    }
    let name = |path: &Path| path.strip_prefix(root).unwrap().display().to_string();
    // Tests may use more than what they test. Only the path below the root counts: the root may be in any folder.
    let is_test = |name: &str| name.split('/').any(|part| part.starts_with("test"));
    let named = files.into_iter().map(|path| (name(&path), path)).filter(|(name, _)| !is_test(name));
    let sources: Vec<_> = named.map(|(name, path)| (name, std::fs::read_to_string(path).unwrap())).collect();
    assert!(sources.len() > 100, "the sources are where they were");
    sources
}

fn collect(directory: &Path, files: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
}

/// The lines of a file without comments.
fn code(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.trim_start().starts_with("//"))
}

/// The names that follow `prefix` in the code of a file, its tests apart.
fn names_after<'a>(text: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    let lines = code(text).take_while(|line| !line.starts_with("#[cfg(test)]"));
    let is_end = |letter: char| !letter.is_alphanumeric() && letter != '_';
    lines.flat_map(move |line| line.split(prefix).skip(1)).map(move |rest| rest.split(is_end).next().unwrap())
}

/// Path within `cluster/src`, and text, of each file but those that only declare others.
fn cluster_sources() -> impl Iterator<Item = (String, String)> {
    let files =
        sources().into_iter().filter_map(|(file, text)| Some((file.strip_prefix("cluster/src/")?.to_owned(), text)));
    files.filter(|(file, _)| file != "lib.rs")
}

#[test]
fn the_modules_of_cluster_import_downwards_only() {
    for (file, text) in cluster_sources() {
        let level = |name: &str| {
            let level = CLUSTER_MODULES.iter().position(|module| *module == name);
            level.unwrap_or_else(|| panic!("{file}: `{name}` is no module of cluster; import from where it is defined"))
        };
        let module = file.split(['/', '.']).next().unwrap();
        for imported in names_after(&text, "crate::") {
            assert!(level(imported) <= level(module), "{file} imports from {imported}, which is above {module}");
        }
    }
}

#[test]
fn no_files_of_cluster_import_each_other() {
    let mut imports: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (file, text) in cluster_sources().filter(|(file, _)| !file.ends_with("mod.rs")) {
        let Some((folder, _)) = file.rsplit_once('/') else { continue };
        let siblings = names_after(&text, "super::").map(|name| format!("{folder}/{name}.rs")).collect();
        imports.insert(file, siblings);
    }
    for (file, siblings) in &imports {
        let other = siblings.iter().find(|sibling| !imports.contains_key(*sibling));
        assert_eq!(other, None, "{file} imports what is no file beside it: only `mod.rs` imports from all");
    }
    // Takes away the files that import none of those left, again and again: only circles stay.
    while let Some(leaf) = imports.iter().find(|(_, siblings)| !siblings.iter().any(|file| imports.contains_key(file)))
    {
        let leaf = leaf.0.clone();
        imports.remove(&leaf);
    }
    assert!(imports.is_empty(), "these import each other, or one that does: {:?}", imports.keys());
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
fn each_file_says_what_it_is_and_fits_into_the_head() {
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
