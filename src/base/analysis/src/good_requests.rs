//! Decides which requests count for an objective, and counts those that meet a limit of response times.

use hourmark_model::domain::{Below, Environments, OutcomeKind, ResponseTime, Rollup, SketchConfig};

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

/// Returns the shortest time that is in a later bin of the sketch than `time`.
fn end_of_bin(time: ResponseTime, sketch: &SketchConfig) -> ResponseTime {
    let (bin, mut within, mut beyond) = (sketch.bin(time), time.0, time.0.saturating_mul(2).saturating_add(1));
    while beyond - within > 1 {
        let middle = within.midpoint(beyond);
        if sketch.bin(ResponseTime(middle)) == bin { within = middle } else { beyond = middle }
    }
    ResponseTime(beyond)
}
