//! What a cluster keeps of single events.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The settings that all nodes share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventSettings {
    /// Whether error messages are stored. `None` means yes in a new cluster, and no in an upgraded one, whose owner never agreed to it.
    pub error_messages: Option<bool>,
    /// The disk space for exemplars on each node. With 0, there are none.
    pub exemplar_bytes_max: u64,
    /// Whether outgoing calls are stored. `None` means the same as for error messages.
    pub calls: Option<bool>,
    /// Which events are kept whole; `None` until all nodes can keep any. The layout of the settings has it in a place of its own.
    #[serde(skip)]
    pub retention: Option<EventRetention>,
}

/// The limits for retained events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventRetention {
    /// How long an event is kept after its arrival. With zero, none are.
    pub period: Duration,
    /// Their disk space on each node.
    pub bytes_max: u64,
}

impl EventRetention {
    /// The longest period. Each flush adds a file, and files are never merged.
    pub const PERIOD_MAX: Duration = Duration::from_hours(31 * 24);

    /// Returns whether events are kept.
    pub fn is_on(self) -> bool {
        !self.period.is_zero()
    }
}

impl Default for EventRetention {
    fn default() -> EventRetention {
        EventRetention { period: Duration::ZERO, bytes_max: 4 << 30 }
    }
}

impl EventSettings {
    /// Returns whether events are kept whole.
    pub fn retains_events(self) -> bool {
        self.retention.is_some_and(EventRetention::is_on)
    }

    /// Returns the bytes of exemplars that each partition may keep. A node may have a replica of every partition.
    pub fn exemplar_share(self, partitions: usize) -> u64 {
        self.exemplar_bytes_max.div_ceil(partitions.max(1) as u64)
    }
}

impl Default for EventSettings {
    fn default() -> EventSettings {
        EventSettings { error_messages: None, exemplar_bytes_max: 1 << 30, calls: None, retention: None }
    }
}
