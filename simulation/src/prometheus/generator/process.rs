//! The request histograms of one process, and the series that it exposes.

use std::collections::BTreeMap;

const METRIC: &str = "http_request_duration_seconds";

/// The upper bound of each bucket, and how many seconds each of its requests takes. Sums of these durations are exact.
const BUCKETS: [(&str, f64); 3] = [("0.25", 0.125), ("1", 0.5), ("+Inf", 2.0)];

/// The number of buckets of a histogram.
pub const BUCKET_COUNT: usize = BUCKETS.len();

/// The labels of a target, or those of a series with `__name__`.
pub type Labels = BTreeMap<&'static str, String>;

/// A process that serves one route. To show something that it has not served, scrape an edited copy.
#[derive(Clone)]
pub struct Process {
    /// The start time that it exposes, in Unix ms.
    pub start_ms: Option<u64>,
    /// The value of the label `route`.
    pub route: String,
    /// The requests in each bucket, by status. A series appears with its first request.
    pub counts: BTreeMap<u16, [u64; BUCKET_COUNT]>,
}

impl Process {
    /// Creates a process that has served nothing.
    pub fn new(start_ms: Option<u64>) -> Process {
        Process { start_ms, route: "/cart".to_owned(), counts: BTreeMap::new() }
    }

    /// Serves some requests, and returns their number and that of the errors among them.
    pub fn serve(&mut self, status: u16, bucket: usize, count: u64) -> [u64; 2] {
        self.counts.entry(status).or_default()[bucket] += count;
        [count, if status >= 500 { count } else { 0 }]
    }

    /// Returns how many requests it has served.
    pub fn count(&self) -> u64 {
        self.counts.values().flatten().sum()
    }

    /// Returns the current value of each series, without the labels of the target.
    pub(super) fn expose(&self) -> Vec<(Labels, f64)> {
        let start = |start_ms| (named("process_start_time_seconds"), start_ms as f64 / 1000.0);
        let mut values = Vec::from_iter(self.start_ms.map(start));
        for (status, counts) in &self.counts {
            let part = |suffix: &str, bound: Option<&str>| {
                let mut labels = named(&format!("{METRIC}_{suffix}"));
                labels.extend([("route", self.route.clone()), ("status", status.to_string())]);
                labels.extend(bound.map(|bound| ("le", bound.to_owned())));
                labels
            };
            let mut total = 0.0;
            let mut sum = 0.0;
            for ((bound, seconds), count) in BUCKETS.into_iter().zip(counts) {
                total += *count as f64;
                sum += *count as f64 * seconds;
                values.push((part("bucket", Some(bound)), total));
            }
            values.extend([(part("sum", None), sum), (part("count", None), total)]);
        }
        values
    }
}

/// Adds requests and errors to others.
pub fn add(total: &mut [u64; 2], [count, errors]: [u64; 2]) {
    *total = [total[0] + count, total[1] + errors];
}

pub(super) fn named(name: &str) -> Labels {
    Labels::from([("__name__", name.to_owned())])
}
