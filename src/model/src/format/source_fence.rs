//! Fences, which keep a source's ranges that are still in flight from counting after the source was paused or removed.
//!
//! The fencing token is the revision of the source definitions. A reader stamps each range with a revision in which its source is active,
//! and a partition rejects the ranges that are older than the source's fence. Resuming makes a newer revision, so no fence is ever lifted.
//!
//! A fence is a part without events. Its identity is that of a [`SourceRange`], with `fence` as the topic partition, and the revision as
//! the end of its offsets. It needs [`super::LEVEL_FENCES`]. Older nodes ignore the stamps.

use super::source::{SourceId, SourceRange};
use crate::domain::{EventTime, Identity, ProducerId, Sequence, TimeLimits};

const SUFFIX: &str = "fence";

/// Ends the writes of all readers that have not seen a revision of the definitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourceFence {
    /// The source.
    pub source: SourceId,
    /// A revision in which the source is not active.
    pub revision: u64,
}

impl SourceFence {
    /// Returns the identity of its part.
    pub fn identity(self) -> Identity {
        let name = self.source.producer_prefix() + SUFFIX;
        let producer = ProducerId::new(&name).expect("the name is short and printable");
        Identity { producer, sequence: Sequence(0), body_hash: self.revision, limits: TimeLimits::NONE }
    }

    /// Returns the producer ID of a source's fence, given that of any of the source's parts.
    pub fn producer_for(part: &ProducerId) -> String {
        let prefix = part.as_str().split_inclusive('/').next().unwrap_or_default();
        [prefix, SUFFIX].concat()
    }

    /// Returns the identity of a range whose source is active in `revision`.
    pub fn stamp(range: &SourceRange, revision: u64) -> Identity {
        Identity { limits: TimeLimits { earliest: EventTime(revision), ..TimeLimits::NONE }, ..range.identity() }
    }

    /// Returns the revision in the identity of a range; 0 if an older node has written it.
    pub fn stamp_of(range: &Identity) -> u64 {
        range.limits.earliest.0
    }
}
