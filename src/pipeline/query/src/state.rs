//! Versions of an hour's numbers.

use hourmark_model::domain::Hour;
use hourmark_model::format::StoredRollup;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// The numbers of an app's hour.
#[derive(Debug, Clone, PartialEq)]
pub struct HourRow {
    /// The hour.
    pub hour: Hour,
    /// The version of the numbers.
    pub version: Version,
    /// The numbers.
    pub stored: Arc<StoredRollup>,
}

/// Whether more events are expected for an hour (`open`), are not expected (`sealed`), or arrived late (`amended`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum HourState {
    /// The watermark has not reached the hour's end plus the allowed lateness: more events are expected.
    Open,
    /// The allowed lateness has passed, and no event has arrived since.
    Sealed,
    /// Late events arrived after the hour was sealed, and are included.
    Amended,
}

/// Identifies one state of an hour's numbers: responses with equal versions are equal.
///
/// For one app and hour, revision and count say which events are included: a partition's events are aggregated in the order of the log,
/// and an hour that was erased comes back with a higher revision. The other fields are there because responses show them too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// Grows with each checkpoint that changes the stored rollup.
    pub revision: u64,
    /// Events, in stored rows and open windows together.
    pub count: u64,
    /// How many of them were late.
    pub late: u64,
    /// Whether more events are expected.
    pub state: HourState,
}

impl HourState {
    /// Returns its name in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            HourState::Open => "open",
            HourState::Sealed => "sealed",
            HourState::Amended => "amended",
        }
    }

    /// The state of an hour with `late` late events when the watermark is `watermark_ms`.
    pub fn of(hour: Hour, late: u64, watermark_ms: u64, lateness: Duration) -> HourState {
        let lateness_ms = u64::try_from(lateness.as_millis()).unwrap_or(u64::MAX);
        match hour.end().0.saturating_add(lateness_ms) <= watermark_ms {
            false => HourState::Open,
            true if late == 0 => HourState::Sealed,
            true => HourState::Amended,
        }
    }
}

impl Version {
    /// The version of an hour with these numbers when the watermark is `watermark_ms`.
    pub fn of(hour: Hour, stored: &StoredRollup, watermark_ms: u64, lateness: Duration) -> Version {
        let StoredRollup { revision, rollup } = stored;
        let state = HourState::of(hour, rollup.late(), watermark_ms, lateness);
        Version { revision: *revision, count: rollup.count(), late: rollup.late(), state }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::MS_PER_HOUR;

    #[test]
    fn an_hour_is_open_until_the_watermark_passes_its_end_plus_lateness() {
        let lateness = Duration::from_secs(600);
        let sealed_at = 11 * MS_PER_HOUR + 600_000;
        assert_eq!(HourState::of(Hour(10), 0, sealed_at - 1, lateness), HourState::Open);
        assert_eq!(HourState::of(Hour(10), 0, sealed_at, lateness), HourState::Sealed);
        assert_eq!(HourState::of(Hour(10), 2, sealed_at, lateness), HourState::Amended);
    }

    #[test]
    fn no_watermark_overflows() {
        assert_eq!(HourState::of(Hour(u32::MAX), 0, u64::MAX, Duration::MAX), HourState::Sealed);
        assert_eq!(HourState::of(Hour(0), 0, 0, Duration::MAX), HourState::Open);
    }
}
