//! The samples of a run, which follow from its seed, and the requests that they show.
//!
//! A source can count every generated request exactly. All processes report their start time, a restart always lowers the total, and no
//! request is served after the last scrape of its process.

use crate::oracle::SCRAPED_PREFIX;
use crate::schedule::Plan;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::ops::Range;

/// How much history a source must import. Its start then lies in [`QUIET_S`].
pub const HISTORY: &str = "1h";

/// The seconds without requests, relative to the start of the run. Earlier requests are in the counters, but must not be counted.
const QUIET_S: Range<i64> = -3720..-3000;

/// The app of each target, and the seconds in which it is scraped. One app exists only in the history, and one appears while a reader runs.
const TARGETS: [(&str, Range<i64>); 5] = [
    ("cart", -4200..i64::MAX),
    ("cart", -4200..i64::MAX),
    ("search", -4200..i64::MAX),
    ("retired", -2700..-1800),
    ("launched", 0..i64::MAX),
];

/// From this second on, targets are scraped often, so that each poll finds new scrapes. Rare scrapes before it keep the history cheap.
const FREQUENT_FROM_S: i64 = -60;
const FREQUENT_INTERVAL_MS: u64 = 5000;
const RARE_INTERVAL_MS: u64 = 40_000;

/// A source stays this far behind, so it would read later requests only after the faults.
const SOURCE_LAG_MS: u64 = 15_000;

/// Scrapes continue for longer after the load than the judge waits for the clients.
const AFTER_LOAD_MS: u64 = 120_000;

/// The longest time from a scrape's timestamp until queries see its samples.
const LATE_MS_MAX: u64 = 7000;

/// The most requests between two scrapes. A process restarts only when it has served more.
const REQUESTS_MAX: u64 = 6;

const METRIC: &str = "http_request_duration_seconds";
const BOUNDS: [f64; 3] = [0.05, 0.25, f64::INFINITY];

/// The labels of a series, including `__name__`.
pub(super) type Labels = BTreeMap<&'static str, String>;

/// The requests and the errors of each app that has requests.
pub type Totals = BTreeMap<String, [u64; 2]>;

/// One value of a series. Times are Unix ms.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    pub(super) time_ms: u64,
    /// From when queries see it. The samples of a series become visible in order.
    pub(super) visible_ms: u64,
    pub(super) value: f64,
}

/// Everything that Prometheus scrapes before and during a run.
#[derive(Default)]
pub struct Scrapes {
    /// The samples of each series, oldest first.
    pub(super) series: BTreeMap<Labels, Vec<Sample>>,
    /// For each request that must count: its app, the time of the first scrape that has it, and whether it failed.
    requests: Vec<(String, u64, bool)>,
}

/// The counters of a process.
struct Process {
    start_ms: u64,
    /// The cumulative buckets and the sum in seconds of each status. A series appears with its first request.
    histograms: BTreeMap<u16, ([u64; BOUNDS.len()], f64)>,
}

impl Scrapes {
    /// Generates the scrapes of a plan.
    pub fn new(plan: &Plan) -> Scrapes {
        let mut random = StdRng::seed_from_u64(plan.seed ^ 0x5343_5241);
        let mut scrapes = Scrapes::default();
        for (number, (app, seconds)) in TARGETS.into_iter().enumerate() {
            scrapes.add_target(plan, number, &format!("{SCRAPED_PREFIX}{app}"), seconds, &mut random);
        }
        scrapes
    }

    /// Returns what a source must have counted once it has read the scrapes before `end_ms`, in Unix ms.
    pub fn totals_before(&self, end_ms: u64) -> Totals {
        let mut totals = Totals::new();
        for (app, _, has_failed) in self.requests.iter().filter(|(_, time_ms, _)| *time_ms < end_ms) {
            let [count, errors] = totals.entry(app.clone()).or_default();
            *count += 1;
            *errors += u64::from(*has_failed);
        }
        totals
    }

    fn add_target(&mut self, plan: &Plan, number: usize, app: &str, seconds: Range<i64>, random: &mut StdRng) {
        let at = |second: i64| plan.began_ms.saturating_add_signed(second.saturating_mul(1000));
        let quiet = at(QUIET_S.start)..at(QUIET_S.end);
        let load_end_ms = plan.began_ms + plan.load_ms;
        let mut time_ms = at(seconds.start) + random.random_range(0..FREQUENT_INTERVAL_MS);
        let mut visible_ms = 0;
        let mut process = Process::new(time_ms);
        let mut pod = 0;
        while time_ms < at(seconds.end).min(load_end_ms + AFTER_LOAD_MS) {
            if process.count() > REQUESTS_MAX && random.random_ratio(1, 15) {
                process = Process::new(time_ms);
                pod += u64::from(random.random_bool(0.5));
            }
            let is_up = !random.random_ratio(1, 10);
            if is_up && !quiet.contains(&time_ms) && time_ms + SOURCE_LAG_MS < load_end_ms {
                for _ in 0..random.random_range(0..=REQUESTS_MAX) {
                    let has_failed = random.random_ratio(1, 12);
                    process.observe(if has_failed { 500 } else { 200 }, random.random_range(0.001..0.4));
                    self.requests.extend((time_ms >= quiet.end).then(|| (app.to_owned(), time_ms, has_failed)));
                }
            }
            let late_ms = if random.random_bool(0.4) { random.random_range(0..=LATE_MS_MAX) } else { 0 };
            visible_ms = visible_ms.max(time_ms + late_ms);
            let target = Labels::from([("job", app.to_owned()), ("instance", format!("10.0.{number}.{pod}:80"))]);
            let up = (named("up"), f64::from(u8::from(is_up)));
            for (mut labels, value) in is_up.then(|| process.expose()).into_iter().flatten().chain([up]) {
                labels.extend(target.clone());
                self.series.entry(labels).or_default().push(Sample { time_ms, visible_ms, value });
            }
            time_ms += if time_ms < at(FREQUENT_FROM_S) { RARE_INTERVAL_MS } else { FREQUENT_INTERVAL_MS };
        }
    }
}

impl Process {
    fn new(first_scrape_ms: u64) -> Process {
        Process { start_ms: first_scrape_ms - 2000, histograms: BTreeMap::new() }
    }

    fn count(&self) -> u64 {
        self.histograms.values().map(|([.., count], _)| count).sum()
    }

    fn observe(&mut self, status: u16, seconds: f64) {
        let (buckets, sum) = self.histograms.entry(status).or_default();
        buckets.iter_mut().zip(BOUNDS).for_each(|(count, bound)| *count += u64::from(seconds <= bound));
        *sum += seconds;
    }

    /// Returns the current value of each series, without the labels of the target.
    fn expose(&self) -> Vec<(Labels, f64)> {
        let mut values = vec![(named("process_start_time_seconds"), self.start_ms as f64 / 1000.0)];
        for (status, (buckets @ [.., count], sum)) in &self.histograms {
            let part = |suffix: &str, bound: Option<f64>| {
                let mut labels = named(&format!("{METRIC}_{suffix}"));
                labels.insert("status", status.to_string());
                labels.extend(bound.map(|bound| ("le", bound.to_string().replace("inf", "+Inf"))));
                labels
            };
            values
                .extend(BOUNDS.iter().zip(buckets).map(|(bound, count)| (part("bucket", Some(*bound)), *count as f64)));
            values.extend([(part("sum", None), *sum), (part("count", None), *count as f64)]);
        }
        values
    }
}

fn named(name: &str) -> Labels {
    Labels::from([("__name__", name.to_owned())])
}
