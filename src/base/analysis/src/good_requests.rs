//! Decides which requests count for an objective, and counts those that meet a limit of response times.

use hourmark_model::domain::{Below, BucketBounds, Environments, OutcomeKind, ResponseTime, Rollup, SketchConfig};

/// Counts the requests that took less than `limit` and did not fail. A request without an outcome may have failed, so only
/// the estimate and the upper bound include it.
///
/// Budgets, burn rates, severities and summaries all use this, so that they agree.
pub fn count_good(rollup: &Rollup, limit: ResponseTime, sketch: &SketchConfig) -> Below {
    count_good_by(Rollup::below, rollup, limit, sketch)
}

/// Like [`count_good`], but events from histograms count by their generated values, without the bounds of their buckets.
pub fn count_good_as_stored(rollup: &Rollup, limit: ResponseTime, sketch: &SketchConfig) -> Below {
    count_good_by(Rollup::stored_below, rollup, limit, sketch)
}

/// Returns whether an objective without an environment leaves out this environment of an app. An app that is named after its environment,
/// such as `staging/shop`, has no other requests.
pub fn is_left_out(app: &str, environment: &str, environments: &Environments) -> bool {
    let is_named_after_it = app.strip_prefix(environment).is_some_and(|rest| rest.starts_with('/'));
    !is_named_after_it && environments.is_staging(environment)
}

fn count_good_by(
    count_below: fn(&Rollup, ResponseTime, &SketchConfig) -> Below,
    rollup: &Rollup,
    limit: ResponseTime,
    sketch: &SketchConfig,
) -> Below {
    if rollup.buckets().is_some_and(BucketBounds::mixes_outcomes) {
        return among_any_times(count_below(rollup, limit, sketch), rollup);
    }
    let none = Below { count: 0, low: 0, high: 0 };
    let succeeded = rollup.part(OutcomeKind::Ok).map_or(none, |part| count_below(part, limit, sketch));
    let unknown = rollup.count() - rollup.outcome_count();
    if unknown == 0 {
        return succeeded;
    }
    // Requests without an outcome have no distribution of their own, so the failures are subtracted from all requests. The lower bound of
    // that difference uses the upper bound of the failures, and vice versa.
    let all = count_below(rollup, limit, sketch);
    // A part has no outcomes of its own, so it could not tell which failures have no duration.
    let failures = rollup.only(OutcomeKind::Error);
    let failed_below = |limit| failures.as_ref().map_or(none, |failures| count_below(failures, limit, sketch));
    let failed = failed_below(limit);
    let not_failed_low = all.low.saturating_sub(failed.high).max(succeeded.low);
    // Failures in the bin of the limit must not pass for good requests. At the end of that bin, both counts are exact.
    let end = end_of_bin(limit, sketch);
    let failed_in_time = failed_below(end).low;
    let at_most = count_below(rollup, end, sketch).high.saturating_sub(failed_in_time);
    let high = all.high.saturating_sub(failed.low).min(succeeded.high + unknown).min(at_most);
    Below { count: all.count.saturating_sub(failed.count).max(not_failed_low).min(high), low: succeeded.low, high }
}

/// Returns the good ones among the `fast` requests, if the failures may be any of them. The estimate assumes that they are as fast as the rest.
fn among_any_times(fast: Below, rollup: &Rollup) -> Below {
    let (all, not_failed) = (rollup.count(), rollup.count() - rollup.count_of(OutcomeKind::Error));
    let low = fast.low.saturating_sub(all - rollup.count_of(OutcomeKind::Ok));
    let count = (u128::from(fast.count) * u128::from(not_failed) / u128::from(all.max(1))) as u64;
    let high = fast.high.min(not_failed);
    Below { count: count.max(low).min(high), low, high }
}

/// Returns the shortest time that is in a later bin of the sketch than `time`.
fn end_of_bin(time: ResponseTime, sketch: &SketchConfig) -> ResponseTime {
    let (bin, mut within, mut beyond) = (sketch.bin(time), time.0, time.0.saturating_mul(2).saturating_add(1));
    while beyond - within > 1 {
        let middle = within.midpoint(beyond);
        if sketch.bin(ResponseTime(middle)) == bin { within = middle } else { beyond = middle }
    }
    ResponseTime(beyond)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::{NS_PER_MS, Outcome};

    #[test]
    fn the_failures_of_a_histogram_that_mixes_outcomes_may_be_its_fast_or_its_slow_requests() {
        let (mut rollup, sketch) = (Rollup::default(), SketchConfig::default());
        for (status, ms, count) in [(200, 5, 36), (200, 500, 9), (500, 5, 4), (500, 500, 1)] {
            let times = std::iter::repeat_n(ResponseTime(ms * NS_PER_MS), count);
            rollup.record_with(Outcome::new(Some(status), None), times, 0, &sketch);
        }
        rollup.mark_buckets(&BucketBounds::NARROWEST.with_mixed_outcomes(true).into());
        assert_eq!(count_good(&rollup, ResponseTime(100 * NS_PER_MS), &sketch), Below { count: 36, low: 35, high: 40 });
    }
}
