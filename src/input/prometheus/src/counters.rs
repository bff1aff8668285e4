//! Finds the outcomes of a process's requests on its request counter, if its histogram has none. Pure.

use crate::histogram::{Edges, Histogram, Values};
use crate::labels::Labels;
use crate::streams::{OfProcess, SeriesKey, as_point};
use hourmark_otlp::histograms::{Kind, add_label, shows_outcome};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The series of one counter of a target, without the target's labels.
pub type Counter = Vec<(Labels, Values)>;

/// Adds the series of a counter to the scrapes of a process, and makes its histograms their lenders, if only the counter has outcomes.
///
/// All scrapes decide together. A single one may lack the counter of a new route, whose requests would then count twice.
pub fn add_outcomes(scrapes: &mut OfProcess, counter: &Counter, metrics: &[String]) {
    let histograms = BTreeMap::from_iter(scrapes.values().flatten().map(|(key, one)| (&key.labels, (key, one))));
    if histograms.values().any(|(key, histogram)| as_point(key, histogram, metrics).has_outcome()) {
        return;
    }
    // A series has all labels of its histogram. An empty label is absent, so the histograms can differ in their names.
    let names = |labels: &Labels| Vec::from_iter(labels.pairs().map(|(name, _)| name.to_owned()));
    let all_names = BTreeSet::from_iter(histograms.keys().map(|labels| names(labels)));
    let mut by_lender: BTreeMap<u64, Vec<(SeriesKey, &Values)>> = BTreeMap::new();
    for (labels, values) in counter {
        let reduced =
            |names: &Vec<String>| Labels::new(labels.pairs().filter(|(name, _)| names.iter().any(|own| own == name)));
        let lenders = all_names.iter().filter_map(|names| Some(histograms.get(&reduced(names))?.0));
        let Some(lender) = lenders.max_by_key(|lender| lender.labels.pairs().count()) else { continue };
        // Any other label would claim times that nobody knows, such as those of one route.
        let outcome =
            Labels::new(labels.without(&lender.labels).as_exposed().filter(|(name, value)| shows_outcome(name, value)));
        let hash = labels.as_exposed().fold(lender.hash, |hash, (name, value)| add_label(hash, name, value));
        by_lender.entry(lender.hash).or_default().push((SeriesKey { outcome, hash, ..lender.clone() }, values));
    }
    if by_lender.values().flatten().all(|(key, _)| key.outcome.pairs().next().is_none()) {
        return;
    }

    let edges: Arc<[Edges]> = [(f64::NEG_INFINITY, f64::INFINITY)].into();
    for (time_ms, series) in scrapes {
        let mut counted = Vec::new();
        for (lender, histogram) in series.iter_mut() {
            lender.kind = Kind::Lender;
            let buckets = histogram.counts.iter().filter(|count| **count > 0).count();
            // Until the histogram has a time to lend, the requests wait in their counter.
            for (key, values) in by_lender.get(&lender.hash).into_iter().flatten().filter(|_| buckets > 0) {
                let key = SeriesKey { kind: Kind::Counter { lender: lender.hash, buckets }, ..key.clone() };
                let of_count = |count: &f64| Histogram {
                    edges: Arc::clone(&edges),
                    counts: [count.round() as u64].into(),
                    sum: None,
                };
                counted.extend(values.get(time_ms).map(|count| (key, of_count(count))));
            }
        }
        series.extend(counted);
        // If a round ends within a scrape, that separates at most one histogram from its counters.
        series.sort_by(|(one, _), (other, _)| one.labels.cmp(&other.labels));
    }
}
