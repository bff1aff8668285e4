//! How a request names its apps. A name selects a partition, so a retry must use the naming of its first attempt.
//!
//! Partitions and backups store the [`TimeLimits`] of that attempt without interpreting them, and the type cannot gain a field. The
//! naming therefore travels in the highest bit of `earliest`. No release has stored that bit: it stands for 292 million years.

use hourmark_model::domain::{EventTime, TimeLimits};

/// Partitions store this bit, so it must never change.
const BY_ENVIRONMENT: u64 = 1 << 63;

/// How the apps of a request are named.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    AsSent,
    /// `ENVIRONMENT/APP`.
    ByEnvironment,
}

impl Naming {
    /// Returns the naming that `limits` carry.
    pub(super) fn of(limits: TimeLimits) -> Naming {
        if limits.earliest.0 & BY_ENVIRONMENT == 0 { Naming::AsSent } else { Naming::ByEnvironment }
    }

    /// Returns limits that carry this naming. Only their [`times`] can be compared with event times.
    pub(super) fn mark(self, limits: TimeLimits) -> TimeLimits {
        match self {
            Naming::AsSent => times(limits),
            Naming::ByEnvironment => TimeLimits { earliest: EventTime(limits.earliest.0 | BY_ENVIRONMENT), ..limits },
        }
    }
}

/// Returns the limits without their naming.
pub(super) fn times(limits: TimeLimits) -> TimeLimits {
    TimeLimits { earliest: EventTime(limits.earliest.0 & !BY_ENVIRONMENT), ..limits }
}
