//! Decides whether a verdict holds in spite of what its result lacks. Budgets, comparisons and gates all ask [`decide`]. Pure.
//!
//! A verdict holds if it is the same in the best and in the worst [`Case`]. In the worst case, each missing request was slow and has
//! failed, and so has each counted request without an outcome. In the best case, none was slow or has failed.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The requests that may belong to a result, and that it has not counted. By default, none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Missing {
    /// The requests that have arrived, but could not be counted.
    pub lost: u64,
    /// The requests that a lagging source has not read yet.
    pub unread: u64,
    /// The requests that may be good, and may be in production or in staging.
    pub mixed_good: u64,
    /// The same for the requests that may be bad.
    pub mixed_bad: u64,
    /// The requests that may be good, in the stored hours that service hours cut. Any number of them may be within the service hours.
    pub cut_good: u64,
    /// The same for the requests that may be bad.
    pub cut_bad: u64,
    /// Whether the selected labels leave hours out. They may have any number of its requests.
    pub has_labels_apart: bool,
}

/// What could overturn a verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum UndecidedReason {
    /// The estimate is not precise enough.
    Bounds,
    /// Some requests have no outcome, and may have failed.
    UnknownOutcomes,
    /// Some requests could not be counted.
    LostRequests,
    /// A source has not read some requests yet.
    LaggingSource,
    /// Some requests may be in staging, which an objective leaves out.
    MixedEnvironments,
    /// Service hours begin or end within a stored hour.
    CutHours,
    /// The selected labels are not stored for some hours.
    LabelsApart,
}

/// The best or the worst that a result can stand for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Case {
    is_worst: bool,
    /// The case allows for this reason and for the earlier ones.
    last_reason: UndecidedReason,
}

/// Returns the verdict that `judge` gives both in the best and in the worst case. Otherwise, it returns the first reason that makes the two
/// differ, together with the reasons before it.
pub fn decide<V: PartialEq>(judge: impl Fn(Case) -> V) -> Result<V, UndecidedReason> {
    let verdict = judge(Case::WORST);
    if verdict == judge(Case::BEST) {
        return Ok(verdict);
    }
    let overturns = |&last_reason: &UndecidedReason| {
        judge(Case { last_reason, ..Case::WORST }) != judge(Case { last_reason, ..Case::BEST })
    };
    Err(UndecidedReason::ALL.into_iter().find(overturns).expect("the last reason gives the two cases above"))
}

/// Returns what could overturn a verdict on the counted requests; `None` if it `holds` both in the best and in the worst case.
pub fn overturned_by(holds: impl Fn(Case) -> bool) -> Option<UndecidedReason> {
    decide(|case| (!holds(case)).then_some(case)).err()
}

impl Missing {
    /// Returns whether no request is missing.
    pub fn is_empty(&self) -> bool {
        *self == Missing::default()
    }
}

impl Case {
    /// All that is unknown has turned out well.
    pub const BEST: Case = Case { is_worst: false, last_reason: UndecidedReason::LabelsApart };
    /// All that is unknown has turned out badly.
    pub const WORST: Case = Case { is_worst: true, ..Case::BEST };

    /// Returns whether the unknown requests are bad.
    pub fn is_worst(self) -> bool {
        self.is_worst
    }

    /// Returns the case for the baseline of a comparison: a run looks worst beside the best baseline.
    pub fn opposite(self) -> Case {
        Case { is_worst: !self.is_worst, ..self }
    }

    /// Returns whether the case covers what is unknown for this reason.
    pub fn allows_for(self, reason: UndecidedReason) -> bool {
        reason <= self.last_reason
    }

    /// Returns how many requests the case adds to the counted ones. They are all bad in the worst case, and all good in the best.
    pub fn added(self, missing: Missing) -> u64 {
        let by_reason = [
            (UndecidedReason::LostRequests, missing.lost),
            (UndecidedReason::LaggingSource, missing.unread),
            (UndecidedReason::MixedEnvironments, if self.is_worst { missing.mixed_bad } else { missing.mixed_good }),
            (UndecidedReason::CutHours, if self.is_worst { missing.cut_bad } else { missing.cut_good }),
            (UndecidedReason::LabelsApart, if missing.has_labels_apart { u32::MAX.into() } else { 0 }),
        ];
        let allowed = by_reason.into_iter().filter(|(reason, _)| self.allows_for(*reason));
        allowed.fold(0, |sum, (_, requests)| sum.saturating_add(requests))
    }
}

impl UndecidedReason {
    const ALL: [UndecidedReason; 7] = [
        UndecidedReason::Bounds,
        UndecidedReason::UnknownOutcomes,
        UndecidedReason::LostRequests,
        UndecidedReason::LaggingSource,
        UndecidedReason::MixedEnvironments,
        UndecidedReason::CutHours,
        UndecidedReason::LabelsApart,
    ];

    /// Returns its name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            UndecidedReason::Bounds => "bounds",
            UndecidedReason::UnknownOutcomes => "unknown_outcomes",
            UndecidedReason::LostRequests => "lost_requests",
            UndecidedReason::LaggingSource => "lagging_source",
            UndecidedReason::MixedEnvironments => "mixed_environments",
            UndecidedReason::CutHours => "cut_hours",
            UndecidedReason::LabelsApart => "labels_apart",
        }
    }

    /// Returns words for a table, as in `undecided: lost requests`.
    pub fn words(self) -> &'static str {
        match self {
            UndecidedReason::Bounds => "imprecise estimate",
            UndecidedReason::UnknownOutcomes => "unknown outcomes",
            UndecidedReason::LostRequests => "lost requests",
            UndecidedReason::LaggingSource => "lagging source",
            UndecidedReason::MixedEnvironments => "mixed with staging",
            UndecidedReason::CutHours => "rounded service hours",
            UndecidedReason::LabelsApart => "hours without these labels",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Decides whether at most 10 requests are bad, of which 5 were counted.
    fn is_within_ten(missing: Missing) -> Result<bool, UndecidedReason> {
        decide(|case| !case.is_worst() || case.added(missing).saturating_add(5) <= 10)
    }

    #[test]
    fn a_verdict_is_undecided_by_the_reason_that_overturns_it() {
        let few = Missing { lost: 3, unread: 2, cut_good: 1000, ..Missing::default() };
        assert_eq!(is_within_ten(few), Ok(true));
        assert_eq!(is_within_ten(Missing { lost: u64::MAX, ..few }), Err(UndecidedReason::LostRequests));
        assert_eq!(is_within_ten(Missing { unread: 3, ..few }), Err(UndecidedReason::LaggingSource));
        assert_eq!(is_within_ten(Missing { cut_bad: 1, ..few }), Err(UndecidedReason::CutHours));
    }
}
