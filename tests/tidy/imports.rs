//! Import cycles between the files of a crate, which Rust allows.

use super::{code, sources};
use std::collections::{BTreeMap, BTreeSet};

/// The directory of a crate, followed by the path of a module in it.
type Module = Vec<String>;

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
    "round_trips",
    "node",
    "router",
    "control",
    "requests",
    "startup",
    "access",
    "cluster",
];

fn module_of(file: &str) -> Option<Module> {
    let (directory, path) = file.strip_suffix(".rs")?.rsplit_once("/src/")?;
    let names = path.split('/').filter(|name| !["lib", "mod"].contains(name));
    Some([directory].into_iter().chain(names).map(str::to_owned).collect())
}

/// Expands `a::{b, c::{d, e}}` to `a::b`, `a::c::d` and `a::c::e`. Also returns some of their prefixes.
pub fn expand(tree: &str) -> Vec<String> {
    let mut prefixes = vec![String::new()];
    let mut paths = Vec::new();
    for piece in tree.split_inclusive(['{', '}', ',']) {
        let name = piece.trim_end_matches(['{', '}', ',']).split_whitespace().next().unwrap_or_default();
        let path = format!("{}{name}", prefixes.last().unwrap());
        if piece.ends_with('{') {
            prefixes.push(path);
            continue;
        }
        if piece.ends_with('}') {
            prefixes.pop();
        }
        paths.push(path);
    }
    paths
}

/// The paths within its own crate that a module imports, outside of its tests.
fn imported_paths(module: &Module, text: &str) -> Vec<Module> {
    let lines: Vec<_> = code(text).take_while(|line| !line.ends_with("mod tests {")).collect();
    let statements = lines.join("\n");
    let is_child = |tree: &str| tree.split_once("::").is_some_and(|(name, _)| text.contains(&format!("mod {name};")));
    let trees = statements.match_indices("use ").filter_map(|(place, _)| {
        let (tree, _) = statements[place + "use ".len()..].split_once(';')?;
        // A module that only re-exports its child does not depend on it.
        let is_private = !statements[..place].rsplit('\n').next()?.trim_start().starts_with("pub");
        (tree.starts_with("crate::") || tree.starts_with("super::") || (is_private && is_child(tree))).then_some(tree)
    });
    let resolve = |path: String| {
        let mut resolved = module.clone();
        for name in path.split("::") {
            match name {
                "crate" => resolved.truncate(1),
                "super" => drop(resolved.pop()),
                _ => resolved.push(name.to_owned()),
            }
        }
        resolved
    };
    trees.flat_map(expand).map(resolve).collect()
}

/// For each module, the modules that it imports from, except its own ancestors.
fn imports() -> BTreeMap<Module, BTreeSet<Module>> {
    let texts: BTreeMap<_, _> =
        sources().into_iter().filter_map(|(file, text)| Some((module_of(&file)?, text))).collect();
    let mut imports = BTreeMap::new();
    for (module, text) in &texts {
        let mut imported = BTreeSet::new();
        for mut path in imported_paths(module, text) {
            while !texts.contains_key(&path) {
                path.pop().unwrap();
            }
            if !module.starts_with(&path) {
                imported.insert(path);
            }
        }
        imports.insert(module.clone(), imported);
    }
    imports
}

#[test]
fn no_files_import_each_other() {
    let mut imports = imports();
    assert!(imports.values().flatten().count() > 500, "the imports were not understood");
    // Removes modules that import none of the remaining ones, until only cycles and their users are left.
    loop {
        let remaining: BTreeSet<_> = imports.keys().cloned().collect();
        imports.retain(|_, imported| !imported.is_disjoint(&remaining));
        if imports.len() == remaining.len() {
            break;
        }
    }
    let modules: Vec<_> = imports.keys().map(|module| module.join("::")).collect();
    assert!(modules.is_empty(), "these modules are part of an import cycle, or import one: {modules:#?}");
}

#[test]
fn the_modules_of_cluster_import_only_lower_layers() {
    let layer = |module: &Module| {
        let layer = CLUSTER_MODULES.iter().position(|name| *name == module[1]);
        layer.unwrap_or_else(|| panic!("add {} to CLUSTER_MODULES", module[1]))
    };
    for (module, imported) in imports().iter().filter(|(module, _)| module[0] == "cluster" && module.len() > 1) {
        for other in imported {
            assert!(layer(other) <= layer(module), "{} imports {}", module.join("::"), other.join("::"));
        }
    }
}
