//! Measures the good requests that an app, a route or a label's value has lost. Pure.
//!
//! A request is *served* if it has neither failed nor got a 4xx status, and *good* if it is also not [too slow](Usual::limit). Bad requests
//! are a loss only if they have taken the place of good requests. For example, a route that serves its usual 50 requests a minute has lost
//! nothing to the 100 requests of a crawler that it rejects.

use crate::measures::symptom::{Symptom, quantile_ms};
use crate::tuning::{CONTRAST_MIN, MOST, REFERENCE_SAMPLES_MIN};
use hourmark_model::domain::{NS_PER_MS, ResponseTime, Rollup, SketchConfig};

/// How long a loss must last. A warm-up or a failover is over sooner.
pub const HARMFUL_MINUTES: usize = 10;

/// A request is too slow if it takes this many times the usual median.
const HARMFUL_SLOWDOWN: f64 = 4.0;

/// A route or a label's value is steadily used if it usually serves this many requests per minute.
const STEADY_RATE: f64 = 1.0;

/// Errors can count as additional requests only above this error rate. Below it, they are within the normal variation of the route's
/// traffic.
const EXTRA_SHARE_MIN: f64 = 0.2;

/// If a route's served requests have grown by this factor, the route has more real users, and its errors affect them.
const GROWTH_FACTOR: f64 = 1.5;

/// One client's retries are this few. More errors are extra only on a route that is as fast as a probe.
const RETRIES_MAX: f64 = 100.0;

/// A route with a lower median may be a probe. Nobody notices that a probe takes 10 ms instead of 2.
pub const PROBE_MEDIAN_MS_MAX: f64 = 25.0;

/// A route has been replaced if it has at most this fraction of its requests left, and at least this many were expected.
const REPLACED_FRACTION: f64 = 0.25;
const REPLACED_REQUESTS_MIN: f64 = 10.0;

/// A count has changed if it differs by this many standard deviations of a Poisson count.
const COUNT_DEVIATIONS: f64 = 3.0;

/// The requests of a series before a problem. A period without events has an empty rollup.
pub struct Before<'a> {
    /// The hour of the day in which the problem began, one week earlier and one day earlier.
    pub week_ago: &'a Rollup,
    pub day_ago: &'a Rollup,
    /// The last [`HARMFUL_MINUTES`] before the problem, and the rest of that hour.
    pub recent: &'a Rollup,
    pub earlier: &'a Rollup,
}

/// What a series has served before a problem. Rates are per minute.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usual {
    /// The highest rate that can be expected now. The start of a gradual problem is found late, so the last minutes alone would be too low.
    pub expected_rate: f64,
    /// The rates in the last [`HARMFUL_MINUTES`] and in the last hour before the problem.
    pub recent_rate: f64,
    pub hour_rate: f64,
    /// The recent rate, or that of the same hour on earlier days if it is lower. The end of a surge is no loss.
    pub normal_rate: f64,
    /// Whether the series has served any request.
    pub has_worked: bool,
    median_ms: Option<f64>,
    /// The share of requests that is too slow even in a healthy period, such as the misses of a cache.
    slow_share: f64,
}

/// The requests of a series in one period.
#[derive(Debug, Clone, Copy, Default)]
pub struct Requests {
    pub all: f64,
    /// The requests with the symptom of the problem.
    pub bad: f64,
}

/// A route of a failing app, since the problem began.
#[derive(Debug, Clone, Copy)]
pub struct FailingRoute {
    pub usual: Usual,
    pub served: f64,
    pub failed: f64,
}

/// Returns how many requests have neither failed nor got a 4xx status.
pub fn served(rollup: &Rollup, sketch: &SketchConfig) -> f64 {
    let [failed, rejected] = [Symptom::Failed, Symptom::Rejected].map(|symptom| symptom.counts(rollup, sketch).0);
    rollup.count().saturating_sub(failed + rejected) as f64
}

/// Returns the symptom of the requests that are too slow for this usual median.
pub fn too_slow(median_ms: f64) -> Symptom {
    Symptom::SlowerThan(ResponseTime((HARMFUL_SLOWDOWN * median_ms * NS_PER_MS as f64) as u64))
}

impl Usual {
    pub fn of(before: &Before<'_>, sketch: &SketchConfig) -> Usual {
        let periods = [before.week_ago, before.day_ago, before.earlier, before.recent];
        let [week_ago, day_ago, earlier, recent] = periods.map(|period| served(period, sketch));
        let recent_minutes = HARMFUL_MINUTES as f64;
        let recent_rate = recent / recent_minutes;
        let daily_rate = week_ago.max(day_ago) / 60.0;

        // One of the periods may have had a slowdown too.
        let measurable = periods.into_iter().filter(|period| period.events() >= REFERENCE_SAMPLES_MIN);
        let mut medians: Vec<_> = measurable.map(|period| (quantile_ms(period, 0.5, sketch), period)).collect();
        medians.sort_by(|one, other| one.0.total_cmp(&other.0));
        let typical = medians.get(medians.len().saturating_sub(1) / 2);
        Usual {
            // Yesterday may have been a working day, and today a day off.
            expected_rate: recent_rate.max(earlier / (60.0 - recent_minutes)).max(week_ago / 60.0),
            recent_rate,
            hour_rate: (earlier + recent) / 60.0,
            normal_rate: if daily_rate > 0.0 { recent_rate.min(daily_rate) } else { recent_rate },
            has_worked: week_ago + day_ago + earlier + recent > 0.0,
            median_ms: typical.map(|(median_ms, _)| *median_ms),
            slow_share: typical.map_or(0.0, |(median_ms, period)| too_slow(*median_ms).tally(period, sketch).share()),
        }
    }

    pub fn is_steady(&self) -> bool {
        self.expected_rate >= STEADY_RATE
    }

    /// Returns the symptom of requests that are too slow for this series, or `None` if it has no usual median. A median below
    /// `median_ms_min` is raised to that value.
    pub fn limit(&self, median_ms_min: f64) -> Option<Symptom> {
        self.median_ms.map(|median_ms| too_slow(median_ms.max(median_ms_min)))
    }

    /// Returns the fraction of its good requests that a series has kept in a period of `minutes`. For example, a route that usually serves
    /// 50 requests a minute, and now serves 20 and fails 100, has kept 0.4.
    pub fn kept(&self, symptom: Symptom, requests: Requests, minutes: f64) -> f64 {
        let good = requests.all - requests.bad;
        let wanted = match symptom {
            // A slow request was served, so it was real demand.
            Symptom::SlowerThan(_) => requests.all * (1.0 - self.slow_share),
            // Without history, nothing shows that the bad requests are additional traffic.
            _ if self.expected_rate == 0.0 => requests.all,
            Symptom::Failed | Symptom::Rejected => (self.expected_rate * minutes).max(good).min(requests.all),
        };
        if wanted > 0.0 { good / wanted } else { 1.0 }
    }
}

/// Returns for each route whether its errors have cost no good requests. A scanner's errors are on routes that have never worked. The
/// errors of a retrying client, or of the probes of a pod that is not ready, come on top of the requests that their route serves.
pub fn has_extra_errors(routes: &[FailingRoute], minutes: f64) -> Vec<bool> {
    if !routes.iter().any(|route| route.usual.has_worked && route.served + route.failed > 0.0) {
        return vec![false; routes.len()];
    }
    let stands_out = |route: &FailingRoute| route.failed > EXTRA_SHARE_MIN * (route.served + route.failed);
    let (failing, others): (Vec<&FailingRoute>, Vec<_>) =
        routes.iter().filter(|route| route.usual.has_worked).partition(|route| stands_out(route));
    let may_be_probe = |route: &&FailingRoute| route.usual.median_ms.is_some_and(|ms| ms < PROBE_MEDIAN_MS_MAX);
    let are_probes = failing.iter().all(may_be_probe);
    let failing = Sum::of(&failing);
    // The rate of a probe says nothing about demand. Fast routes are a reference only if they had more traffic than the failing ones.
    let slower = Sum::of(&Vec::from_iter(others.iter().copied().filter(|route| !may_be_probe(route))));
    let healthy = if slower.rate_before > 0.0 {
        Some(slower)
    } else {
        Some(Sum::of(&others)).filter(|all| all.rate_before >= failing.rate_before)
    };
    let are_on_top =
        (are_probes || failing.failed <= RETRIES_MAX) && healthy.is_some_and(|healthy| are_on_top(&failing, &healthy));
    // A release can rename a route and break it.
    let has_replaced_route = routes.iter().any(|route| {
        let expected = route.usual.hour_rate * minutes;
        expected >= REPLACED_REQUESTS_MIN && route.served + route.failed <= REPLACED_FRACTION * expected
    });
    let is_extra = |route: &FailingRoute| {
        if route.usual.has_worked { are_on_top && stands_out(route) } else { !has_replaced_route }
    };
    routes.iter().map(is_extra).collect()
}

/// Some routes together.
struct Sum {
    rate_before: f64,
    served: f64,
    failed: f64,
}

impl Sum {
    fn of(routes: &[&FailingRoute]) -> Sum {
        Sum {
            rate_before: routes.iter().map(|route| route.usual.hour_rate).sum(),
            served: routes.iter().map(|route| route.served).sum(),
            failed: routes.iter().map(|route| route.failed).sum(),
        }
    }

    fn error_rate(&self) -> f64 {
        self.failed / (self.served + self.failed)
    }
}

/// Returns whether the failing routes serve as many requests as the traffic of the healthy routes predicts.
fn are_on_top(failing: &Sum, healthy: &Sum) -> bool {
    let is_comparable = failing.rate_before > 0.0
        && healthy.rate_before > 0.0
        && healthy.served > 0.0
        && CONTRAST_MIN * healthy.error_rate() <= failing.error_rate();
    if !is_comparable {
        return false;
    }
    let expected = failing.rate_before * healthy.served / healthy.rate_before;
    // The count of the healthy routes varies too, and so does the expectation that follows from it.
    let noise = COUNT_DEVIATIONS * (expected + expected * expected / healthy.served).sqrt();
    let has_fallen = expected - failing.served >= noise.max(MOST * failing.failed.min(expected));
    let has_grown = failing.served >= GROWTH_FACTOR * expected + noise;
    !has_fallen && !has_grown
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usual(rate: f64) -> Usual {
        Usual { expected_rate: rate, recent_rate: rate, hour_rate: rate, has_worked: rate > 0.0, ..Usual::default() }
    }

    #[test]
    fn rejections_are_a_loss_only_in_the_place_of_served_requests() {
        let kept = |(rate, all, bad)| usual(rate).kept(Symptom::Rejected, Requests { all, bad }, 1.0);
        let cases = [(60.0, 60.0, 45.0), (60.0, 240.0, 180.0), (60.0, 20.0, 0.0), (0.0, 60.0, 45.0)];
        assert_eq!(cases.map(kept), [0.25, 1.0, 1.0, 0.25]);
    }

    #[test]
    fn slow_requests_are_a_loss_however_many_arrive() {
        assert_eq!(usual(60.0).kept(too_slow(10.0), Requests { all: 300.0, bad: 225.0 }, 1.0), 0.25);
    }

    #[test]
    fn neither_probes_nor_a_new_name_make_real_errors_extra() {
        let route = |rate, served, failed| FailingRoute {
            usual: Usual { median_ms: Some(80.0), ..usual(rate) },
            served,
            failed,
        };
        for probes in [2.0, 12.0, 120.0] {
            let growing_demand = [route(probes, 20.0 * probes, 0.0), route(40.0, 840.0, 360.0)];
            assert_eq!(has_extra_errors(&growing_demand, 20.0), [false; 2], "{probes}");
        }
        let renamed = [route(40.0, 800.0, 0.0), route(10.0, 0.0, 0.0), route(0.0, 0.0, 200.0)];
        assert_eq!(has_extra_errors(&renamed, 20.0), [false; 3]);
    }

    #[test]
    fn an_app_that_rejects_everything_from_the_start_of_its_day_has_lost_everything() {
        let idle_so_far = Usual { has_worked: true, ..usual(0.0) };
        assert_eq!(idle_so_far.kept(Symptom::Rejected, Requests { all: 600.0, bad: 600.0 }, 10.0), 0.0);
    }

    #[test]
    fn errors_are_extra_only_if_their_route_is_new_or_serves_as_before() {
        let is_extra = |(rate, served, failed)| {
            let healthy = FailingRoute { usual: usual(50.0), served: 1000.0, failed: 1.0 };
            let probe = Usual { median_ms: Some(2.0), ..usual(rate) };
            has_extra_errors(&[healthy, FailingRoute { usual: probe, served, failed }], 20.0)
        };
        assert_eq!(is_extra((0.0, 0.0, 300.0)), [false, true], "a scanner");
        assert_eq!(is_extra((30.0, 600.0, 200.0)), [false, true], "the probes of one more pod");
        assert_eq!(is_extra((30.0, 400.0, 200.0)), [false, false], "a third of the users fail");
        assert_eq!(is_extra((30.0, 0.0, 3000.0)), [false, false], "all users fail, and retry");
        assert_eq!(is_extra((30.0, 1200.0, 1800.0)), [false, false], "a rush overloads the route");
        assert_eq!(
            has_extra_errors(&[FailingRoute { usual: usual(0.0), served: 0.0, failed: 9.0 }], 20.0),
            [false],
            "a new app"
        );
    }
}
