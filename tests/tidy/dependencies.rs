//! Which crate may depend on what. Cargo enforces each manifest; these tests keep the manifests to the architecture.

use super::{code, collect, sources};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The folders of `src`. A crate may use only its own folder and those before it.
const FOLDERS: [&str; 6] = ["base", "input", "pipeline", "alerting", "service", "commands"];

const OUTSIDE_SRC: [&str; 3] = ["hourmark-cluster", "hourmark-cluster-base", "hourmark-simulation"];

/// The crates that only process data.
const DATA_CRATES: &[&str] = &[
    "hourmark-model",
    "hourmark-readers",
    "hourmark-file-identity",
    "hourmark-scan",
    "hourmark-result-rows",
    "hourmark-analysis",
    "hourmark-auth",
    "hourmark-ingest",
    "hourmark-otlp",
    "hourmark-pull",
    "hourmark-kafka",
    "hourmark-prometheus",
    "hourmark-aggregate",
    "hourmark-store",
    "hourmark-query",
    "hourmark-detect",
    "hourmark-attention",
];

/// The stages of a node, which only `hourmark-node` connects.
const STAGES: &[&str] = &["hourmark-ingest", "hourmark-aggregate", "hourmark-store", "hourmark-query"];

/// A library, and the only part of its crate that may name it.
const WRAPPED_LIBRARIES: &[(&str, &str)] = &[
    ("openraft::", "cluster/src/raft/"),
    ("sled::Db", "src/pipeline/store/src/rows/sled/"),
    ("sketches_ddsketch::", "src/base/model/src/domain/sketch.rs"),
];

/// All direct and indirect dependencies of a package, including those of its tests.
fn dependencies(package: &str) -> BTreeSet<String> {
    let lock: toml::Table = include_str!("../../Cargo.lock").parse().unwrap();
    let mut direct: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for locked in lock["package"].as_array().unwrap() {
        let listed = locked.get("dependencies").and_then(toml::Value::as_array).into_iter().flatten();
        // An entry is a name, followed by a version if several are in use.
        let names = listed.map(|entry| entry.as_str().unwrap().split(' ').next().unwrap());
        direct.entry(locked["name"].as_str().unwrap()).or_default().extend(names);
    }
    let mut found = BTreeSet::new();
    let mut pending = direct[package].clone();
    while let Some(name) = pending.pop() {
        if found.insert(name.to_owned()) {
            pending.extend(&direct[name]);
        }
    }
    found
}

fn is_support(package: &str) -> bool {
    package.ends_with("-testing")
}

/// The packages in a folder of `src`.
fn packages_in(folder: &str) -> Vec<String> {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("src").join(folder).read_dir().unwrap();
    crates.map(|entry| format!("hourmark-{}", entry.unwrap().file_name().display())).collect()
}

#[test]
fn the_data_crates_build_without_raft_or_http() {
    for library in ["openraft", "axum", "hyper", "http", "reqwest"] {
        assert!(dependencies("hourmark").contains(library), "{library} is no longer used: update this test");
        for package in DATA_CRATES {
            assert!(!dependencies(package).contains(library), "{package} depends on {library}");
        }
    }
}

#[test]
fn the_client_and_the_configuration_build_without_raft() {
    for package in ["hourmark-client", "hourmark-node-config"] {
        assert!(!dependencies(package).contains("openraft"), "{package} must use cluster_base instead of cluster");
    }
}

#[test]
fn the_stages_do_not_depend_on_each_other() {
    for stage in STAGES {
        let used = dependencies(stage);
        let other = STAGES.iter().find(|other| used.contains(**other));
        assert_eq!(other, None, "{stage} must declare a trait that hourmark-node implements");
    }
}

#[test]
fn each_crate_is_in_a_folder_and_depends_on_no_later_folder() {
    let groups = FOLDERS.map(packages_in);
    let listed: BTreeSet<String> = groups.concat().into_iter().chain(OUTSIDE_SRC.map(str::to_owned)).collect();
    let all = dependencies("hourmark").into_iter().filter(|name| name.starts_with("hourmark-") && !is_support(name));
    assert_eq!(listed, all.collect(), "each crate must be in one of {FOLDERS:?}, and be named after its directory");
    for (index, group) in groups.iter().enumerate() {
        for package in group {
            let used = dependencies(package);
            assert_eq!(groups[index + 1..].iter().flatten().find(|later| used.contains(*later)), None, "{package}");
        }
    }
}

#[test]
fn the_settings_and_the_commands_that_read_files_need_neither_the_server_nor_the_store() {
    for package in ["hourmark-cluster-settings", "hourmark-send", "hourmark-report"] {
        for other in ["hourmark-server", "hourmark-store"] {
            assert!(!dependencies(package).contains(other), "{package} depends on {other}");
        }
    }
}

#[test]
fn the_log_and_the_simulator_do_not_depend_on_the_product() {
    for package in ["hourmark-cluster", "hourmark-simulation"] {
        let used = dependencies(package);
        let product = used.iter().find(|name| name.starts_with("hourmark") && !name.starts_with("hourmark-cluster"));
        assert_eq!(product, None, "{package}");
    }
}

#[test]
fn no_test_support_is_compiled_into_the_product() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut manifests = vec![root.join("Cargo.toml")];
    for folder in ["src", "cluster", "simulation"] {
        collect(&root.join(folder), "toml", &mut manifests);
    }
    for path in manifests.iter().filter(|path| path.ends_with("Cargo.toml")) {
        let manifest: toml::Table = std::fs::read_to_string(path).unwrap().parse().unwrap();
        let used = manifest["dependencies"].as_table().unwrap();
        assert_eq!(used.keys().find(|name| is_support(name)), None, "{}: use a dev-dependency", path.display());
    }
    for (file, text) in sources() {
        let declared = text.matches("mod testing;").count();
        assert_eq!(declared, text.matches("#[cfg(test)]\npub mod testing;").count(), "{file}: add #[cfg(test)]");
    }
}

#[test]
fn wrapped_libraries_are_named_only_by_their_wrapper() {
    let sources = sources();
    for (library, wrapper) in WRAPPED_LIBRARIES {
        let users: Vec<_> = sources.iter().filter(|(_, text)| code(text).any(|line| line.contains(library))).collect();
        assert!(!users.is_empty(), "{library} is no longer used: update this test");
        for (file, _) in users {
            assert!(file.starts_with(wrapper), "{file} names {library}");
        }
    }
}
