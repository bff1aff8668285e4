//! Finds out which requests spend a budget, and judges them. Pure.
//!
//! The stored data does not always say whether a request counts for an objective. A route is not stored by environment, and the
//! environment `(other)` may be staging. So the verdict rests on the requests that surely count, and allows for any part of the others.

use hourmark_model::domain::{Below, Rollup};
use hourmark_result_rows::{Missing, SloResponse};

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
    /// With or without an environment.
    pub total: Counts,
    /// The environments that count.
    pub production: Counts,
    /// The environments that do not.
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
    pub likely: Tally,
    /// No more good requests count, and no more bad ones.
    pub most: Tally,
    /// Those that may or may not have failed.
    pub without_outcome: u64,
    /// Whether some come from histograms.
    pub from_buckets: bool,
    /// The requests of the app that were left out.
    pub staging_count: u64,
}

/// Requests by whether they meet an objective.
#[derive(Debug, Clone, Copy, Default)]
pub struct Tally {
    /// Those that do.
    pub good: u64,
    /// The others.
    pub bad: u64,
}

impl Counts {
    /// Returns the requests of a rollup, of which `good` meet the objective.
    pub fn new(good: Below, rollup: &Rollup) -> Counts {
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

    /// Returns how many bad requests surely count.
    pub fn bad_low(&self) -> u64 {
        self.sure.least().bad
    }

    /// Judges the requests that surely count, and allows for the others and for the `uncounted` ones. `objective` is a fraction.
    pub fn verdict(&self, objective: f64, uncounted: Missing) -> SloResponse {
        let mixed = self.most.minus(self.sure.most());
        let missing = Missing { mixed_good: mixed.good, mixed_bad: mixed.bad, ..uncounted };
        let Counts { count, good: [low, likely, high], without_outcome, .. } = self.sure;
        SloResponse::of_counts(objective, Below { count: likely, low, high }, count, without_outcome, missing)
    }

    /// Judges the best estimate as if it were exact.
    pub fn estimate(&self, objective: f64) -> SloResponse {
        let good = self.likely.good;
        SloResponse::of_counts(
            objective,
            Below { count: good, low: good, high: good },
            self.count(),
            0,
            Missing::default(),
        )
    }
}

impl Tally {
    /// Returns the requests beyond `other`.
    pub fn minus(self, other: Tally) -> Tally {
        Tally { good: self.good.saturating_sub(other.good), bad: self.bad.saturating_sub(other.bad) }
    }

    fn at_most(self, other: Tally) -> Tally {
        Tally { good: self.good.min(other.good), bad: self.bad.min(other.bad) }
    }
}
