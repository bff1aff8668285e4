//! Hashes sets of labels, by which the table of points knows resources and streams.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The attributes that a resource has only if it is a single process.
const PROCESS_KEYS: [&str; 2] = ["service.instance.id", "process.pid"];

/// All attributes of a resource.
#[derive(Debug, Clone, Copy, Default)]
pub struct Identity {
    pub hash: u64,
    pub is_one_process: bool,
}

impl Identity {
    pub fn add(&mut self, key: &str, value: &str) {
        self.hash = add_label(self.hash, key, value);
        self.is_one_process |= PROCESS_KEYS.contains(&key);
    }
}

/// Adds a label to the hash of a set of labels, which does not depend on their order. Partitions store such hashes, so it must not change.
pub fn add_label(hash: u64, name: &str, value: &str) -> u64 {
    hash.wrapping_add(xxh3_64_with_seed(value.as_bytes(), xxh3_64(name.as_bytes())))
}
