//! The metrics, and the statistic of a rollup that each of their series reports.

use super::series::{LIMIT, Labels, NAME, QUANTILE};
use hourmark_model::domain::{Quantile, Rollup, SketchConfig, Statistic};

/// All response times of a window, as if they were a native histogram. It has no samples of its own, and only stands in `histogram_*`.
pub const DISTRIBUTION: &str = "hourmark_response_time_seconds";

/// A metric.
#[derive(Debug)]
pub struct Metric {
    /// Its name.
    pub name: &'static str,
    /// What it is.
    pub help: &'static str,
    /// The label that selects one of the metric's statistics, and the default values of that label.
    pub choice: Option<(&'static str, &'static [&'static str])>,
    /// Returns the statistic for the number in that label, if the number is valid.
    statistic: fn(f64) -> Option<Statistic>,
}

const LIMITS: &[&str] = &["0.1", "0.3", "1"];

/// All metrics with samples.
pub static METRICS: [Metric; 8] = [
    Metric {
        name: "hourmark_apdex_ratio",
        help: "Apdex score in the window, for a target of `limit` seconds.",
        choice: Some((LIMIT, LIMITS)),
        statistic: |seconds| ns(seconds).map(Statistic::Apdex),
    },
    Metric {
        name: "hourmark_response_time_average_seconds",
        help: "Average response time in the window.",
        choice: None,
        statistic: |_| Some(Statistic::Average),
    },
    Metric {
        name: "hourmark_response_time_max_seconds",
        help: "Maximum response time in the window.",
        choice: None,
        statistic: |_| Quantile::new(1.0).map(Statistic::Quantile),
    },
    Metric {
        name: "hourmark_response_time_min_seconds",
        help: "Minimum response time in the window.",
        choice: None,
        statistic: |_| Quantile::new(0.0).map(Statistic::Quantile),
    },
    Metric {
        name: "hourmark_response_time_quantile_seconds",
        help: "Quantiles of the response times in the window.",
        choice: Some((QUANTILE, &["0.5", "0.9", "0.95", "0.99"])),
        statistic: |quantile| Quantile::new(quantile).map(Statistic::Quantile),
    },
    Metric {
        name: "hourmark_response_time_sum_seconds",
        help: "Sum of the response times in the window.",
        choice: None,
        statistic: |_| Some(Statistic::Sum),
    },
    Metric {
        name: "hourmark_responses",
        help: "Number of events in the window.",
        choice: None,
        statistic: |_| Some(Statistic::Count),
    },
    Metric {
        name: "hourmark_responses_below_ratio",
        help: "Fraction of the events in the window that took less than `limit` seconds.",
        choice: Some((LIMIT, LIMITS)),
        statistic: |seconds| ns(seconds).map(Statistic::Below),
    },
];

/// A response time in ns, if it is one. Infinity is longer than any.
pub fn ns(seconds: f64) -> Option<u64> {
    (seconds >= 0.0).then(|| (seconds * 1e9).round() as u64)
}

/// A series that each app has.
#[derive(Debug, Clone)]
pub struct Kind {
    /// Its labels, but for the app.
    pub labels: Labels,
    /// What its samples are.
    pub statistic: Statistic,
}

impl Metric {
    /// Its series for this value of the label of its choice, if that is a number that fits.
    pub fn kind(&self, value: &str) -> Option<Kind> {
        let labels = Labels::default().with(NAME, self.name);
        Some(match self.choice {
            Some((label, _)) => {
                Kind { labels: labels.with(label, value), statistic: (self.statistic)(value.parse().ok()?)? }
            }
            None => Kind { labels, statistic: (self.statistic)(0.0)? },
        })
    }

    /// The default values of the label that selects the statistic.
    pub fn default_choices(&self) -> &'static [&'static str] {
        self.choice.map_or(&[""], |(_, values)| values)
    }

    /// Its type. Prometheus reserves the label `quantile` for summaries.
    pub fn type_name(&self) -> &'static str {
        if matches!(self.choice, Some((QUANTILE, _))) { "summary" } else { "gauge" }
    }
}

impl Kind {
    /// Its sample in a rollup, unless that needs a duration and no request has one. Times are in seconds, as Prometheus wants them.
    pub fn of(&self, rollup: &Rollup, sketch: &SketchConfig) -> Option<f64> {
        let value = self.statistic.of(rollup, sketch).value;
        let is_time = matches!(self.statistic, Statistic::Sum | Statistic::Average | Statistic::Quantile(_));
        self.statistic.is_known(rollup).then_some(if is_time { value / 1e3 } else { value })
    }

    /// Whether the statistic of merged rollups is the sum of their statistics.
    pub fn adds_up(&self) -> bool {
        matches!(self.statistic, Statistic::Count | Statistic::Sum)
    }
}
