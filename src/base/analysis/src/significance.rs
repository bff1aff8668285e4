//! The statistical tests that decide whether two shares or two counts differ by more than chance.

/// Two measurements differ if they are this many standard errors apart. Chance does that in about 1 of 400 comparisons, so a table of
/// many apps rarely has a false mark.
pub const STANDARD_ERRORS: f64 = 3.0;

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_g_test_matches_a_published_example() {
        // Heart attacks with a placebo and with aspirin. Agresti, "Categorical Data Analysis", has G² = 25.37.
        let statistic = 2.0 * log_likelihood_ratio((189.0, 11_034.0), (104.0, 11_037.0));
        assert!((statistic - 25.37).abs() < 0.005, "{statistic}");
    }
}
