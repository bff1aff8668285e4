//! The histograms and counters of one process, as its scrapes have them.

use crate::exporters::describes_requests;
use crate::histogram::Histogram;
use crate::labels::Labels;
use hourmark_otlp::histograms::{Kind, ScrapedPoint};
use std::collections::BTreeMap;

/// Identifies a histogram within its target, or a series of the counter beside it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeriesKey {
    /// The place of its name among the metrics that the source reads.
    pub metric: usize,
    /// Those of the histogram.
    pub labels: Labels,
    /// The further labels of a counter.
    pub outcome: Labels,
    pub kind: Kind,
    pub hash: u64,
}

/// The histograms of one process by the time of their scrape.
pub type OfProcess = BTreeMap<u64, Vec<(SeriesKey, Histogram)>>;

/// Returns the requests of a series in the form that becomes events.
pub fn as_point<'a>(key: &'a SeriesKey, histogram: &'a Histogram, metrics: &'a [String]) -> ScrapedPoint<'a> {
    let Histogram { edges, counts, sum } = histogram;
    let metric = &metrics[key.metric];
    let labels =
        key.labels.as_exposed().chain(key.outcome.pairs()).filter(|(name, _)| describes_requests(metric, name));
    ScrapedPoint { metric, labels: labels.collect(), edges, counts, sum: *sum }
}
