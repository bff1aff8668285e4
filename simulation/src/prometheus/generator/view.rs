//! The ways in which servers in production show the samples of two scrapers.

use super::process::Labels;
use super::samples::Sample;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// What answers at an address.
#[derive(Debug, Clone, Copy)]
pub enum View {
    /// One replica of Prometheus.
    Replica(u8),
    /// A load balancer, which picks one of the two replicas for each query.
    Either,
    /// Thanos with sidecars, which shows both replicas with a label `replica`.
    Both,
    /// Thanos Receive with one scraper. A hash of all its labels assigns each series to receivers, which add `receive_replica`.
    Receivers {
        /// The number of receivers.
        count: u64,
        /// How many of them have each series.
        copies: u64,
    },
    /// VictoriaMetrics with both scrapers. Of the samples in a query's range, it keeps the last one in each interval.
    Thinned {
        /// Its flag `-dedup.minScrapeInterval`.
        interval_ms: u64,
    },
}

impl View {
    /// Returns the series that a stored one becomes. `picked` is the replica that a load balancer has picked for the query.
    pub(super) fn show(self, labels: &Labels, samples: &[Sample], picked: u8) -> Vec<(Labels, Vec<Sample>)> {
        let of = |scraper| Vec::from_iter(samples.iter().filter(|sample| sample.scraper == scraper).copied());
        let with = |name, value: u64| labels.clone().into_iter().chain([(name, value.to_string())]).collect();
        let mut shown = match self {
            View::Replica(scraper) => vec![(labels.clone(), of(scraper))],
            View::Either => vec![(labels.clone(), of(picked))],
            View::Both => vec![(with("replica", 0), of(0)), (with("replica", 1), of(1))],
            View::Receivers { count, copies } => {
                let hash = labels.values().fold(0, |hash, value| xxh3_64_with_seed(value.as_bytes(), hash));
                (0..copies).map(|copy| (with("receive_replica", (hash % count + copy) % count), of(0))).collect()
            }
            View::Thinned { interval_ms } => {
                let interval = |sample: &Sample| sample.time_ms.div_ceil(interval_ms);
                let intervals = samples.chunk_by(|one, next| interval(one) == interval(next));
                vec![(labels.clone(), intervals.filter_map(<[Sample]>::last).copied().collect())]
            }
        };
        shown.retain(|(_, samples)| !samples.is_empty());
        shown
    }
}
