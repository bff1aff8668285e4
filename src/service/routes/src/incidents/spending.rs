//! Turns the spending of an app into its error budget. Service hours can cut a stored hour, so the verdict allows for any part of it. Pure.

use hourmark_admin_api::ErrorBudget;
use hourmark_query::spending::{Spending, Tally};
use hourmark_result_rows::{Missing, SloState};

/// The [`Spending`] in service hours. All three are equal unless the service hours cut stored hours.
#[derive(Debug, Clone, Copy, Default)]
pub struct InService {
    /// Without the cut hours.
    pub inner: Spending,
    /// With those that begin in the service hours, as in a query.
    pub rounded: Spending,
    /// With all of them.
    pub outer: Spending,
}

impl InService {
    /// Returns the budget of an objective with this `percent`, without its period and its coverage. `uncounted` has the lost and the
    /// unread requests.
    pub fn budget(&self, percent: f64, uncounted: Missing) -> ErrorBudget {
        let InService { inner, rounded, outer } = self;
        let cut = outer.most.minus(inner.most);
        let objective = percent / 100.0;
        let verdict = inner.verdict(objective, Missing { cut_good: cut.good, cut_bad: cut.bad, ..uncounted });

        let Tally { good, bad } = rounded.likely;
        let estimate = rounded.estimate(objective);
        let has_requests = good + bad > 0;
        let is_decided = verdict.state != SloState::WithinBounds;
        let bad_high = outer.most.bad.saturating_add(uncounted.lost).saturating_add(uncounted.unread);
        ErrorBudget {
            count: good + bad,
            bad_count: bad,
            bad_count_low: Some(inner.bad_low()).filter(|low| *low < bad),
            bad_count_high: Some(bad_high).filter(|high| *high > bad),
            remaining: (has_requests && is_decided).then_some(1.0 - estimate.spent),
            state: (has_requests || !is_decided).then_some(verdict.state),
            undecided_reason: verdict.undecided_reason,
            without_outcome: Some(rounded.without_outcome).filter(|count| *count > 0),
            from_buckets: rounded.from_buckets,
            staging_count: Some(rounded.staging_count).filter(|count| *count > 0),
            ..ErrorBudget::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_detect::{Objective, ObjectiveTarget};
    use hourmark_model::domain::{Outcome, ResponseTime, Rollup, SketchConfig};
    use hourmark_query::spending::{AppCounts, Counts};
    use hourmark_result_rows::UndecidedReason;
    use proptest::prelude::*;

    /// `requests`: how many, their time in ms, and their status.
    fn counts(below_ms: Option<u64>, requests: &[(usize, u64, Option<u64>)]) -> Counts {
        let (mut rollup, sketch) = (Rollup::default(), SketchConfig::default());
        let time = |ms| ResponseTime(ms * 1_000_000);
        for (count, ms, status) in requests.iter().filter(|(count, ..)| *count > 0) {
            rollup.record_with(Outcome::new(*status, None), std::iter::repeat_n(time(*ms), *count), 0, &sketch);
        }
        let target = ObjectiveTarget { app: "shop".to_owned(), is_prefix: false, route: None, environment: None };
        let objective = Objective { target, percent: 99.0, below: below_ms.map(time), service_hours: None };
        Counts::new(objective.count_good(&rollup, &sketch), &rollup)
    }

    fn exact(good: usize, bad: usize) -> Counts {
        counts(None, &[(good, 50, Some(200)), (bad, 50, Some(500))])
    }

    fn budget(percent: f64, spending: Spending, uncounted: Missing) -> ErrorBudget {
        InService { inner: spending, rounded: spending, outer: spending }.budget(percent, uncounted)
    }

    fn budget_of(percent: f64, below_ms: Option<u64>, requests: &[(usize, u64, Option<u64>)]) -> ErrorBudget {
        budget(percent, Spending::of(counts(below_ms, requests)), Missing::default())
    }

    #[test]
    fn requests_near_the_limit_leave_the_objective_undecided() {
        let near = budget_of(99.0, Some(300), &[(949, 50, Some(200)), (50, 301, Some(200)), (1, 900, Some(200))]);
        assert_eq!((near.undecided_reason, near.bad_bounds()), (Some(UndecidedReason::Bounds), [1, 51]));
        let beyond = budget_of(99.0, Some(300), &[(950, 50, Some(200)), (50, 320, Some(200))]);
        assert_eq!((beyond.state, beyond.remaining, beyond.bad_count_high), (Some(SloState::Missed), Some(-4.0), None));
    }

    #[test]
    fn an_objective_that_is_met_exactly_is_met() {
        let exact = budget_of(99.9, None, &[(999, 50, Some(200)), (1, 50, Some(500))]);
        assert_eq!((exact.state, exact.remaining), (Some(SloState::Met), Some(0.0)));
    }

    #[test]
    fn requests_without_an_outcome_may_have_failed() {
        for (below_ms, known) in [(None, 0), (None, 10), (Some(300), 0), (Some(300), 10)] {
            let unknown = budget_of(99.9, below_ms, &[(990, 50, None), (known, 50, Some(200))]);
            assert_eq!((unknown.state, unknown.remaining), (Some(SloState::WithinBounds), None));
            assert_eq!(
                (unknown.undecided_reason, unknown.bad_bounds()),
                (Some(UndecidedReason::UnknownOutcomes), [0, 990])
            );
        }
        assert_eq!(budget_of(99.9, Some(300), &[(4, 900, None)]).state, Some(SloState::Missed));
    }

    #[test]
    fn lost_requests_decide_nothing_unless_they_could_spend_the_budget() {
        let with = |good, lost| budget(99.9, Spending::of(exact(good, 0)), Missing { lost, ..Missing::default() });
        assert_eq!((with(10_000, 1).state, with(10_000, 1).bad_bounds()), (Some(SloState::Met), [0, 1]));
        for undecided in [with(10_000, 11), with(0, 1)] {
            assert_eq!((undecided.undecided_reason, undecided.remaining), (Some(UndecidedReason::LostRequests), None));
        }
        assert_eq!(with(0, 0), ErrorBudget::default());
    }

    #[test]
    fn what_is_unknown_about_staging_leaves_production_exact() {
        let staging = [(9000, 301, None)];
        let production = [(995, 50, Some(200)), (5, 50, Some(500))];
        let total = counts(Some(300), &[&staging[..], &production].concat());
        let unlabeled = AppCounts { total, staging: counts(Some(300), &staging), ..AppCounts::default() };
        let labeled = AppCounts { production: counts(Some(300), &production), ..unlabeled };
        let [unlabeled, labeled] =
            [unlabeled, labeled].map(|app| budget(99.0, Spending::of_app(app), Missing::default()));
        assert_eq!((labeled.count, labeled.bad_bounds(), labeled.remaining), (1000, [5, 5], Some(0.5)));
        assert_eq!((labeled.without_outcome, labeled.staging_count), (None, Some(9000)));
        assert_eq!((unlabeled.count, unlabeled.state), (1000, Some(SloState::Met)));
    }

    #[test]
    fn the_environment_other_may_be_staging() {
        let app = AppCounts { total: exact(9980, 20), other: exact(9000, 0), ..AppCounts::default() };
        let mixed = budget(99.0, Spending::of_app(app), Missing::default());
        assert_eq!((mixed.count, mixed.undecided_reason), (10_000, Some(UndecidedReason::MixedEnvironments)));
    }

    proptest! {
        #[test]
        fn staging_never_overturns_the_verdict_of_a_route(
            [own, elsewhere, own_staging, staging_elsewhere] in prop::array::uniform4((0..40usize, 0..4usize)),
        ) {
            let [own, elsewhere, own_staging, staging_elsewhere] =
                [own, elsewhere, own_staging, staging_elsewhere].map(|(good, bad)| exact(good, bad));
            let staging = own_staging.plus(staging_elsewhere);
            let app = AppCounts { total: own.plus(elsewhere).plus(staging), staging, ..AppCounts::default() };
            let shown = budget(90.0, Spending::of_route(own.plus(own_staging), app), Missing::default());
            let truth = budget(90.0, Spending::of(own), Missing::default());
            let [low, high] = shown.bad_bounds();
            prop_assert!((low..=high).contains(&truth.bad_count));
            let is_missed = |budget: &ErrorBudget| budget.state == Some(SloState::Missed);
            prop_assert!(shown.state == Some(SloState::WithinBounds) || is_missed(&shown) == is_missed(&truth));
            prop_assert_eq!(shown.remaining.is_some_and(|remaining| remaining < 0.0), is_missed(&shown));
        }
    }
}
