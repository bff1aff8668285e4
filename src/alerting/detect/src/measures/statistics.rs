//! The statistical tests. *Evidence* is a log-likelihood ratio: chance exceeds `x` with a probability of less than `exp(-x)`.

use crate::tuning::{CERTAIN, NEARLY_ALL, SHARE_MIN};
use hourmark_analysis::significance::log_likelihood_ratio;
use std::iter::Sum;
use std::ops::Add;

/// The bad requests (`hits`) among all requests (`trials`). Both are counted in samples, because weights change the share but add no
/// certainty.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Tally {
    pub hits: f64,
    pub trials: f64,
}

impl Tally {
    pub fn share(self) -> f64 {
        if self.trials > 0.0 { self.hits / self.trials } else { 0.0 }
    }

    /// Returns the hits beyond those that a share would give.
    pub fn excess(self, share: f64) -> f64 {
        self.hits - share * self.trials
    }

    /// Returns the evidence that this tally has a higher share than `other`, or 0 if its share is not higher.
    pub fn evidence_above(self, other: Tally) -> f64 {
        if self.share() <= other.share() {
            return 0.0;
        }
        log_likelihood_ratio((self.hits, self.trials), (other.hits, other.trials))
    }

    /// Returns the evidence that the true share is `share` and not `other`. The result is negative if `other` fits better.
    pub fn evidence_for(self, share: f64, other: f64) -> f64 {
        let [share, other] = [share, other].map(|share| share.clamp(SHARE_MIN, NEARLY_ALL));
        self.hits * (share / other).ln() + (self.trials - self.hits) * ((1.0 - share) / (1.0 - other)).ln()
    }
}

impl Add for Tally {
    type Output = Tally;

    fn add(self, other: Tally) -> Tally {
        Tally { hits: self.hits + other.hits, trials: self.trials + other.trials }
    }
}

impl Sum for Tally {
    fn sum<I: Iterator<Item = Tally>>(tallies: I) -> Tally {
        tallies.fold(Tally::default(), Add::add)
    }
}

/// Returns the evidence that a Poisson count is lower than expected; 0 if it is not lower.
pub fn evidence_below(count: f64, expected: f64) -> f64 {
    if count >= expected {
        return 0.0;
    }
    expected - count + if count > 0.0 { count * (count / expected).ln() } else { 0.0 }
}

/// Returns each position with the sum of the tallies from there on, the last position first.
pub fn suffixes(tallies: &[Tally]) -> impl Iterator<Item = (usize, Tally)> {
    tallies.iter().enumerate().rev().scan(Tally::default(), |sum, (index, tally)| {
        *sum = *sum + *tally;
        Some((index, *sum))
    })
}

/// Returns the position at which the share most likely changed from `usual` to `found`, or the length of `tallies` if it did not change.
/// The search goes back until the tallies are certainly usual, so it does not reach an earlier incident.
///
/// Source: Page, "Continuous inspection schemes", Biometrika 1954.
pub fn change_point(tallies: &[Tally], usual: f64, found: f64) -> usize {
    let mut best = (tallies.len(), 0.0);
    for (index, sum) in suffixes(tallies) {
        let evidence = sum.evidence_for(found, usual);
        if evidence > best.1 {
            best = (index, evidence);
        } else if evidence < best.1 - CERTAIN {
            break;
        }
    }
    best.0
}

/// Returns the part of the standard deviation of some measurements that sampling does not explain. Each measurement is a value and its
/// sampling variance.
pub fn excess_deviation(measurements: impl Iterator<Item = (f64, f64)>) -> f64 {
    let (values, variances): (Vec<f64>, Vec<f64>) = measurements.unzip();
    if values.len() < 3 {
        return 0.0;
    }
    let count = values.len() as f64;
    let mean = values.iter().sum::<f64>() / count;
    let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (count - 1.0);
    // The observed variance is itself uncertain, by this fraction.
    let margin = 1.0 + (2.0 / (count - 1.0)).sqrt();
    (variance - margin * variances.iter().sum::<f64>() / count).max(0.0).sqrt()
}

/// Returns the variance of the count in blocks of `length` minutes, as a multiple of a Poisson count's variance; 1 without data.
///
/// Each block is compared with the next, so that a slow trend adds little. The median keeps outages and spikes out of the result.
pub fn dispersion(periods: &[Vec<f64>], length: usize) -> f64 {
    /// The median of the square of a standard normal variable.
    const CHI_SQUARED_MEDIAN: f64 = 0.4549;
    let squares = periods.iter().flat_map(|counts| counts.windows(2 * length)).filter_map(|pair| {
        let [first, second]: [f64; 2] = [&pair[..length], &pair[length..]].map(|block| block.iter().sum());
        (first + second > 0.0).then(|| (first - second).powi(2) / (first + second))
    });
    median(squares).map_or(1.0, |square| square / CHI_SQUARED_MEDIAN)
}

/// Returns the median. For an even number of values, returns the higher of the two middle values.
pub fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

/// Returns the item with the highest score.
pub fn highest<T>(items: impl IntoIterator<Item = T>, score: impl Fn(&T) -> f64) -> Option<T> {
    items.into_iter().max_by(|one, other| score(one).total_cmp(&score(other)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::Xoshiro256PlusPlus;
    use rand::{RngExt, SeedableRng};

    #[test]
    fn evidence_closely_bounds_the_probabilities_in_the_poisson_and_binomial_tables() {
        let binomial = |hits: f64, trials: f64, share: f64| Tally { hits, trials }.evidence_for(hits / trials, share);
        for (evidence, published) in [
            (evidence_below(0.0, 5.0), 0.0067),
            (evidence_below(2.0, 10.0), 0.0028),
            (evidence_below(10.0, 20.0), 0.0108),
            (binomial(15.0, 20.0, 0.5), 0.0207),
            (binomial(7.0, 20.0, 0.1), 0.0024),
        ] {
            assert!((1.0..5.0).contains(&((-evidence).exp() / published)), "{evidence} {published}");
        }
    }

    #[test]
    fn the_excess_deviation_is_what_sampling_leaves_of_the_standard_deviation() {
        // The data set NumAcc1 of NIST's Statistical Reference Datasets has the standard deviation 1.
        let with = |variance: f64| {
            excess_deviation([1e7 + 1.0, 1e7 + 3.0, 1e7 + 2.0].into_iter().map(|value| (value, variance)))
        };
        assert_eq!([with(0.0), with(0.375), with(1.0)], [1.0, 0.5, 0.0]);
    }

    #[test]
    fn the_change_point_is_the_start_of_the_newest_rise() {
        let tallies = [30.0, 1.0, 0.0, 2.0, 18.0, 22.0, 19.0].map(|hits| Tally { hits, trials: 100.0 });
        assert_eq!([change_point(&tallies, 0.01, 0.2), change_point(&tallies[..3], 0.01, 0.2)], [4, 3]);
    }

    #[test]
    fn the_dispersion_is_the_size_of_the_bursts_despite_an_outage() {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut bursts: Vec<f64> =
            (0..2000).map(|_| (0..1000).filter(|_| random.random_bool(0.02)).count() as f64).collect();
        bursts[500..520].fill(0.0);
        for (size, length) in [(1.0, 1), (1.0, 3), (6.0, 3)] {
            let found = dispersion(&[bursts.iter().map(|count| count * size).collect()], length);
            assert!((0.8..1.25).contains(&(found / size)), "{size} {length}: {found}");
        }
    }
}
