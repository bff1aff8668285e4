//! Golden bytes for tests: a committed image of every version of every layout, because old data has to stay readable.

use std::path::PathBuf;

fn path(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data/golden").join(name)
}

/// Checks that `bytes` are the committed image. With `UPDATE_GOLDEN` set, writes them there first.
pub fn check(name: &str, bytes: &[u8]) {
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::create_dir_all(path("")).expect("the folder of golden files is writable");
        std::fs::write(path(name), bytes).expect("the golden file is writable");
    }
    assert_eq!(bytes, read(name), "the layout of {name} has changed; UPDATE_GOLDEN=1 rewrites it");
}

/// The committed image.
pub fn read(name: &str) -> Vec<u8> {
    std::fs::read(path(name)).unwrap_or_else(|error| panic!("reading the golden file {name}: {error}"))
}
