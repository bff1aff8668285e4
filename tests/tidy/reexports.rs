//! The root library re-exports items one by one, so that a new `pub` item of a member crate does not become public by accident.

use super::imports::expand;
use super::{code, sources};

/// The paths that `text` re-exports from other crates and that are not single items: globs, crates and modules.
fn wholesale_reexports(text: &str, is_module: impl Fn(&str, &str) -> bool) -> Vec<String> {
    let statements = code(text).collect::<Vec<_>>().join("\n").replace("pub extern crate ", "pub use ");
    let trees = statements.split("pub use ").skip(1).map(|rest| rest.split_once(';').unwrap().0);
    let paths = trees.flat_map(|tree| expand(tree.trim_start_matches("::")));
    let is_wholesale = |path: &String| match path.rsplit_once("::") {
        None => !path.is_empty(),
        Some((parent, name)) => name == "*" || name == "self" || is_module(parent, name),
    };
    paths.filter(is_wholesale).collect()
}

/// Whether the module `parent` of a member crate declares a public module `name`.
fn declares_module(sources: &[(String, String)], parent: &str, name: &str) -> bool {
    let (package, modules) = parent.split_once("::").unwrap_or((parent, "lib"));
    let directory = match package {
        "cluster" | "cluster_base" => package.replace('_', "/"),
        _ => package.replace("hourmark_", "src/"),
    };
    let stem = format!("{directory}/src/{}", modules.replace("::", "/"));
    let mut files =
        sources.iter().filter(|(file, _)| *file == format!("{stem}.rs") || *file == format!("{stem}/mod.rs"));
    let declarations = [format!("pub mod {name};"), format!("pub mod {name} {{")];
    files.any(|(_, text)| code(text).any(|line| declarations.iter().any(|declaration| line == declaration)))
}

#[test]
fn the_root_library_reexports_only_single_items() {
    let sources = sources();
    let root: Vec<_> = sources.iter().filter(|(file, _)| file.starts_with("src/") && !file.contains("/src/")).collect();
    assert!(root.iter().any(|(file, _)| file == "src/lib.rs"));
    for (file, text) in root {
        let found = wholesale_reexports(text, |parent, name| declares_module(&sources, parent, name));
        assert!(found.is_empty(), "{file} must list the items of {found:?} by name");
    }
}

#[test]
fn globs_crates_and_modules_are_recognized() {
    let sources = sources();
    let found = |text| wholesale_reexports(text, |parent, name| declares_module(&sources, parent, name));
    assert_eq!(found("pub use hourmark_api::{Digest as Hash, *};"), ["hourmark_api::*"]);
    assert_eq!(found("pub use hourmark_node as node;"), ["hourmark_node"]);
    assert_eq!(found("pub extern crate hourmark_node;"), ["hourmark_node"]);
    assert_eq!(found("pub use hourmark_node::{self as node};"), ["hourmark_node::self"]);
    assert_eq!(found("pub use hourmark_model::zone;"), ["hourmark_model::zone"]);
    assert_eq!(found("pub use hourmark_model::{format::{Batch, codec as bytes}};"), ["hourmark_model::format::codec"]);
    assert!(found("pub use hourmark_node::{\n    Error,\n    run,\n};\npub use crate::telemetry;").is_empty());
}
