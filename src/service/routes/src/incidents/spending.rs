//! Finds out which requests spend a budget, and judges them. Pure.
//!
//! The stored data does not always say whether a request counts for an objective. A route is not stored by environment, the environment
//! `(other)` may be staging, and service hours can cut a stored hour. So the verdict rests on the requests that surely count, and allows
//! for any part of the others.

use hourmark_admin_api::ErrorBudget;
use hourmark_detect::Objective;
use hourmark_model::domain::{Below, Rollup, SketchConfig};
use hourmark_result_rows::{Missing, SloResponse, SloState};

/// Some requests of an app.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    count: u64,
    /// The good requests: at least, probably, and at most.
    good: [u64; 3],
    without_outcome: u64,
    from_buckets: bool,
}

/// All requests of an app, and those that have an environment.
#[derive(Debug, Clone, Copy, Default)]
pub struct AppCounts {
    pub total: Counts,
    pub production: Counts,
    pub staging: Counts,
    /// The environment `(other)`.
    pub other: Counts,
}

/// The requests of an app that count for an objective.
#[derive(Debug, Clone, Copy, Default)]
pub struct Spending {
    /// Those that surely count.
    sure: Counts,
    /// The best estimate.
    likely: Tally,
    /// No more good requests count, and no more bad ones.
    most: Tally,
    without_outcome: u64,
    from_buckets: bool,
    staging_count: u64,
}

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

#[derive(Debug, Clone, Copy, Default)]
struct Tally {
    good: u64,
    bad: u64,
}

impl Counts {
    /// Judges the requests of a rollup.
    pub fn of(objective: &Objective, rollup: &Rollup, sketch: &SketchConfig) -> Counts {
        let good = objective.count_good(rollup, sketch);
        Counts {
            count: rollup.count(),
            good: [good.low, good.count, good.high],
            without_outcome: rollup.count() - rollup.outcome_count(),
            from_buckets: rollup.buckets().is_some(),
        }
    }

    /// Returns the sum with other requests.
    pub fn plus(self, other: Counts) -> Counts {
        Counts {
            count: self.count + other.count,
            good: std::array::from_fn(|place| self.good[place] + other.good[place]),
            without_outcome: self.without_outcome + other.without_outcome,
            from_buckets: self.from_buckets || other.from_buckets,
        }
    }

    /// The bounds of a whole can be wider than those of its parts together, so the bounds of the rest are limited by its count.
    fn minus(self, part: Counts) -> Counts {
        let count = self.count.saturating_sub(part.count);
        let mut good: [u64; 3] =
            std::array::from_fn(|place| self.good[place].saturating_sub(part.good[place]).min(count));
        good.sort_unstable();
        let without_outcome = self.without_outcome.saturating_sub(part.without_outcome).min(count);
        Counts { count, good, without_outcome, from_buckets: self.from_buckets && count > 0 }
    }

    fn least(self) -> Tally {
        Tally { good: self.good[0], bad: self.count - self.good[2] }
    }

    fn likely(self) -> Tally {
        Tally { good: self.good[1], bad: self.count - self.good[1] }
    }

    fn most(self) -> Tally {
        Tally { good: self.good[2], bad: self.count - self.good[0] }
    }
}

impl Spending {
    /// Returns the spending of requests that all count.
    pub fn of(counts: Counts) -> Spending {
        Spending {
            sure: counts,
            likely: counts.likely(),
            most: counts.most(),
            without_outcome: counts.without_outcome,
            from_buckets: counts.from_buckets,
            staging_count: 0,
        }
    }

    /// Returns the spending of a whole app without staging. Events without an environment are production, and `(other)` probably is.
    pub fn of_app(app: AppCounts) -> Spending {
        let doubtful = app.staging.plus(app.other);
        if doubtful.count == 0 {
            return Spending::of(app.total);
        }
        let sure = app.total.minus(app.production.plus(doubtful)).plus(app.production);
        Spending { sure, staging_count: app.staging.count, ..Spending::of(sure.plus(app.other)) }
    }

    /// Returns the spending of a route without staging. Any of the app's requests in staging may be on this route, but the route has no
    /// more good or bad requests in production than its app.
    pub fn of_route(route: Counts, app: AppCounts) -> Spending {
        let doubtful = app.staging.plus(app.other);
        if doubtful.count == 0 {
            return Spending::of(route);
        }
        let least = route.least().minus(doubtful.most());
        let unclear = (route.good[2] - route.good[0]).saturating_sub(doubtful.count);
        let sure = Counts {
            count: least.good + unclear + least.bad,
            good: [least.good, least.good + unclear, least.good + unclear],
            without_outcome: route.without_outcome.min(unclear),
            ..route
        };
        let production = Spending::of_app(app);
        Spending {
            sure,
            likely: route.likely().at_most(production.likely),
            most: route.most().at_most(production.most),
            without_outcome: route.without_outcome.min(production.without_outcome),
            from_buckets: route.from_buckets,
            staging_count: production.staging_count,
        }
    }

    /// Returns the best estimate of its requests.
    pub fn count(&self) -> u64 {
        self.likely.good + self.likely.bad
    }
}

impl InService {
    /// Returns the budget of an objective with this `percent`, without its period and its coverage. `uncounted` has the lost and the
    /// unread requests.
    pub fn budget(&self, percent: f64, uncounted: Missing) -> ErrorBudget {
        let InService { inner, rounded, outer } = self;
        let mixed = inner.most.minus(inner.sure.most());
        let cut = outer.most.minus(inner.most);
        let missing =
            Missing { mixed_good: mixed.good, mixed_bad: mixed.bad, cut_good: cut.good, cut_bad: cut.bad, ..uncounted };
        let Counts { count, good: [low, likely, high], without_outcome, .. } = inner.sure;
        let objective = percent / 100.0;
        let verdict =
            SloResponse::of_counts(objective, Below { count: likely, low, high }, count, without_outcome, missing);

        let Tally { good, bad } = rounded.likely;
        let exactly = Below { count: good, low: good, high: good };
        let estimate = SloResponse::of_counts(objective, exactly, good + bad, 0, Missing::default());
        let has_requests = good + bad > 0;
        let is_decided = verdict.state != SloState::WithinBounds;
        let bad_high = outer.most.bad.saturating_add(uncounted.lost).saturating_add(uncounted.unread);
        ErrorBudget {
            count: good + bad,
            bad_count: bad,
            bad_count_low: Some(inner.sure.least().bad).filter(|low| *low < bad),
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

impl Tally {
    fn minus(self, other: Tally) -> Tally {
        Tally { good: self.good.saturating_sub(other.good), bad: self.bad.saturating_sub(other.bad) }
    }

    fn at_most(self, other: Tally) -> Tally {
        Tally { good: self.good.min(other.good), bad: self.bad.min(other.bad) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_detect::ObjectiveTarget;
    use hourmark_model::domain::{Outcome, ResponseTime};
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
        Counts::of(&objective, &rollup, &sketch)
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
