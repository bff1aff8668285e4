//! The statistical tests. *Evidence* is a log-likelihood ratio: chance exceeds `x` with a probability of less than `exp(-x)`.

use std::iter::Sum;
use std::ops::Add;

/// The evidence that a change is no chance. Chance reaches it less than once in a million tests.
pub const CERTAIN: f64 = 14.0;

/// The evidence that a certain change is also larger than the tolerated one.
pub const LIKELY: f64 = 3.0;

/// A series may vary by this many of its own standard deviations.
pub const DEVIATIONS: f64 = 5.0;

/// Two measurements differ if they are this many standard errors apart. Chance does that in about 1 of 400 comparisons, so a table of
/// many apps rarely has a false mark.
pub const STANDARD_ERRORS: f64 = 3.0;

/// Bad requests among all requests, in samples: weights change the share, but add no certainty.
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

    /// Returns the evidence that its share is higher than that of another tally; 0 if it is not higher.
    pub fn evidence_above(self, other: Tally) -> f64 {
        if self.share() <= other.share() {
            return 0.0;
        }
        log_likelihood_ratio((self.hits, self.trials), (other.hits, other.trials))
    }

    /// Returns the evidence for one share against another, which is negative if the other fits better.
    pub fn evidence_for(self, share: f64, other: f64) -> f64 {
        // At 0 or 1, a single request would outweigh all others.
        let [share, other] = [share, other].map(|share| share.clamp(0.0001, 0.99));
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

/// Returns how much better two different shares explain two `(hits, trials)` than a common share does: half the statistic of the
/// G-test. Chance exceeds a value `x` with a probability of roughly `exp(-x)`, also if there are few hits.
pub fn log_likelihood_ratio(one: (f64, f64), other: (f64, f64)) -> f64 {
    let term = |part: f64, whole: f64| if part > 0.0 { part * (part / whole).ln() } else { 0.0 };
    let likelihood = |(hits, trials): (f64, f64)| term(hits, trials) + term(trials - hits, trials);
    likelihood(one) + likelihood(other) - likelihood((one.0 + other.0, one.1 + other.1))
}

/// Returns whether two counts of events in equally long spans differ. For weighted events, pass numbers of samples.
pub fn counts_differ(before: f64, now: f64) -> bool {
    (now - before).abs() > STANDARD_ERRORS * (before + now).sqrt()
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

/// Returns the position at which the usual share most likely changed to the found one; the length if it did not. The search goes
/// back until the tallies are certainly usual, so it does not reach an earlier incident.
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

/// Returns the standard deviation of some measurements that sampling does not explain. Each comes with its sampling variance.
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

/// Returns the middle value, or the higher of two.
pub fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

/// Returns the item with the highest score.
pub fn highest<T>(items: impl IntoIterator<Item = T>, score: impl Fn(&T) -> f64) -> Option<T> {
    items.into_iter().max_by(|one, other| score(one).total_cmp(&score(other)))
}
