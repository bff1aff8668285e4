//! Tells a change in how events are counted from a change of demand. Pure.
//!
//! If the same events begin or cease to have weights, their count jumps, but the number of received events does not.

use crate::measures::statistics::median;
use hourmark_model::domain::Rollup;

/// The weights of a sampler with a fixed rate differ by less than this from minute to minute. Real demand varies more.
const FIXED_WEIGHT_DEVIATION: f64 = 0.001;

/// Returns the factor by which counts have grown from the minutes `before` to the rollups `after` only because their weights have changed.
/// `scale` is the length of the second period, divided by that of the first.
///
/// The factor is 1 if the weights have changed for a good reason: the sampler keeps another share of the events, or follows the demand.
pub fn factor(before: &[&Rollup], after: &[&Rollup], scale: f64) -> f64 {
    // The weights of histograms depend on the size of an export, and their counts are exact.
    if !before.iter().chain(after).any(|rollup| rollup.is_estimated() && rollup.buckets().is_none()) {
        return 1.0;
    }
    let growth = |count: fn(&Rollup) -> u64| {
        let sum = |rollups: &[&Rollup]| rollups.iter().copied().map(count).sum::<u64>() as f64;
        sum(after) / (sum(before) * scale)
    };
    let [requests, events] = [growth(Rollup::count), growth(Rollup::events)];
    let has_unweighted = before.iter().chain(after).any(|rollup| rollup.count() > 0 && !rollup.is_estimated());
    let is_recounted = events.ln().abs() < requests.ln().abs() && (has_unweighted || has_fixed_weight(before));
    if is_recounted { requests / events } else { 1.0 }
}

/// Like [`factor`], for two runs of minutes.
pub fn factor_of_minutes(before: &[Rollup], after: &[Rollup]) -> f64 {
    factor(&Vec::from_iter(before), &Vec::from_iter(after), after.len() as f64 / before.len() as f64)
}

fn has_fixed_weight(minutes: &[&Rollup]) -> bool {
    let weights =
        || minutes.iter().filter(|minute| minute.count() > 0).map(|one| one.count() as f64 / one.events() as f64);
    median(weights()).is_some_and(|usual| {
        2 * weights().filter(|weight| (weight / usual - 1.0).abs() <= FIXED_WEIGHT_DEVIATION).count()
            > weights().count()
    })
}
