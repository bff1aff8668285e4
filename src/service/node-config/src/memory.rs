//! The budgets that follow from `memory_max`. They add up to more than it, because they are rarely full at the same time.

use super::settings::Config;

impl Config {
    /// The defaults of a node with this much memory.
    pub(crate) fn within(memory_max: usize) -> Config {
        Config { memory_max, inflight_bytes_max: memory_max / 2, cache_bytes: memory_max / 8, ..Config::default() }
    }

    /// Bytes of running queries and their unread responses.
    pub fn query_bytes(&self) -> usize {
        self.memory_max / 2
    }

    /// Bytes of the responses of Prometheus that sources are reading and counting.
    pub fn source_bytes(&self) -> usize {
        self.memory_max / 2
    }

    /// Bytes of the store's page cache. The operating system caches its file as well.
    pub fn store_cache_bytes(&self) -> u64 {
        self.memory_max as u64 / 16
    }

    /// Bytes of changed rollups at which they are written out.
    pub fn changed_rollups_bytes(&self) -> usize {
        self.memory_max / 16 * 3
    }

    /// Bytes of one checkpoint of each partition together. While they are made and merged they take some eight times as much.
    pub fn checkpoints_bytes(&self) -> usize {
        self.memory_max / 32
    }
}
