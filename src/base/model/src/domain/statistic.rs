//! Single numbers of a rollup, by which apps are ranked and times are compared.

use super::{Below, Quantile, ResponseTime, Rollup, SketchConfig, ms_from_ns};
use serde::{Deserialize, Serialize};

/// Apdex counts a response as tolerable up to this many times the target.
const TOLERABLE: u64 = 4;

/// A number of a rollup. Response times are in ms.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Statistic {
    /// How many events.
    Count,
    /// Their sum.
    Sum,
    /// Their average.
    Average,
    /// A quantile; 0 is the smallest value and 1 the largest.
    Quantile(Quantile),
    /// The share of those that took less than so many ns.
    Below(u64),
    /// The Apdex for a target in ns: the share of those up to it, plus half the share of the others up to four times as much.
    Apdex(u64),
}

/// An estimate, and what the true value cannot be below and above.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Bounded {
    /// The estimate.
    pub value: f64,
    /// The lower bound.
    pub low: f64,
    /// The upper bound.
    pub high: f64,
}

impl Statistic {
    /// Returns whether a rollup that is not empty has this statistic. An average and a quantile need a request with a duration.
    pub fn is_known(self, rollup: &Rollup) -> bool {
        match self {
            Statistic::Count => true,
            Statistic::Average | Statistic::Quantile(_) => rollup.timed_count() > 0,
            Statistic::Sum | Statistic::Below(_) | Statistic::Apdex(_) => !rollup.lacks_times(),
        }
    }

    /// Its value in a rollup that is not empty; zero if it is not [known](Statistic::is_known).
    pub fn of(self, rollup: &Rollup, config: &SketchConfig) -> Bounded {
        let exactly = |value| Bounded { value, low: value, high: value };
        let shares = |below: Below, of: u64| {
            let share = |count| count as f64 / of as f64;
            Bounded { value: share(below.count), low: share(below.low), high: share(below.high) }
        };
        match self {
            Statistic::Count => exactly(rollup.count() as f64),
            Statistic::Sum => exactly(ms_from_ns(rollup.timed_sum_ns(config))),
            Statistic::Average => exactly(rollup.average_ms(config)),
            Statistic::Quantile(quantile) => {
                let estimate = rollup.quantile(quantile, config);
                Bounded { value: estimate.value_ms, low: estimate.low_ms, high: estimate.high_ms }
            }
            Statistic::Below(ns) => shares(rollup.below(ResponseTime(ns), config), rollup.count()),
            Statistic::Apdex(ns) => {
                let up_to = |ns: u64| rollup.below(ResponseTime(ns.saturating_add(1)), config);
                let (one, other) = (up_to(ns), up_to(ns.saturating_mul(TOLERABLE)));
                let both =
                    Below { count: one.count + other.count, low: one.low + other.low, high: one.high + other.high };
                shares(both, 2 * rollup.count())
            }
        }
    }
}
