//! How full the tables are in which partitions remember the requests of producers.

use super::{Level, metric};
use prometheus_client::registry::Registry;

/// The fullest table of this node, and its limits.
#[derive(Debug, Clone, Default)]
pub struct ProducerMetrics {
    /// Producers that were seen within the last day.
    pub producers: Level,
    /// The number of producers at which new ones are rejected.
    pub producers_max: Level,
    /// The size of the table, in sequences.
    pub sequences: Level,
    /// The size above which the oldest sequences are forgotten.
    pub sequences_max: Level,
}

impl ProducerMetrics {
    pub(super) fn register(registry: &mut Registry) -> ProducerMetrics {
        ProducerMetrics {
            producers: metric(
                registry,
                "producers",
                "Producer IDs of the last 25 hours, in the fullest partition of this node",
            ),
            producers_max: metric(
                registry,
                "producers_max",
                "The number of producer IDs at which a partition rejects new ones",
            ),
            sequences: metric(
                registry,
                "producer_sequences",
                "Remembered sequence numbers, plus 16 for each producer, in the fullest partition of this node",
            ),
            sequences_max: metric(
                registry,
                "producer_sequences_max",
                "The number of sequence numbers above which a partition forgets the oldest ones",
            ),
        }
    }
}
