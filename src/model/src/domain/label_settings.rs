//! The settings for labels that all nodes of a cluster share.

use super::Hour;
use serde::{Deserialize, Serialize};

/// 90 days: long enough to review the incidents of a quarter.
const INSTANCE_HOURS_DEFAULT: u32 = 90 * 24;

/// How a cluster treats labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelSettings {
    /// For how many hours after its end a UTC day keeps its instances apart; `None` is forever.
    pub instance_hours: Option<u32>,
}

impl LabelSettings {
    /// Returns the start of the first UTC day that keeps its instances.
    pub fn instances_from(self, now: Hour) -> Hour {
        Hour(self.instance_hours.map_or(0, |kept| now.0.saturating_sub(kept))).day()
    }
}

impl Default for LabelSettings {
    fn default() -> LabelSettings {
        LabelSettings { instance_hours: Some(INSTANCE_HOURS_DEFAULT) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instances_expire_by_whole_days_and_never_early() {
        let first = |(instance_hours, now)| LabelSettings { instance_hours }.instances_from(Hour(now)).0;
        assert_eq!([(Some(2), 49), (Some(2), 50), (Some(99), 50), (None, 50)].map(first), [24, 48, 0, 0]);
    }
}
