//! What a cluster keeps of single events.

use serde::{Deserialize, Serialize};

/// The settings that all nodes share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventSettings {
    /// Whether error messages are stored. `None` means yes in a new cluster, and no in an upgraded one, whose owner never agreed to it.
    pub error_messages: Option<bool>,
    /// The disk space for exemplars on each node. With 0, there are none.
    pub exemplar_bytes_max: u64,
    /// Whether outgoing calls are stored. `None` means the same as for error messages.
    pub calls: Option<bool>,
}

impl EventSettings {
    /// Returns the bytes of exemplars that each partition may keep. A node may have a replica of every partition.
    pub fn exemplar_share(self, partitions: usize) -> u64 {
        self.exemplar_bytes_max.div_ceil(partitions.max(1) as u64)
    }
}

impl Default for EventSettings {
    fn default() -> EventSettings {
        EventSettings { error_messages: None, exemplar_bytes_max: 1 << 30, calls: None }
    }
}
