//! Finds the outcomes of a process's requests on its request counter, if its histogram has none. Pure.

use crate::histogram::{Edges, Histogram, Values};
use crate::labels::Labels;
use crate::streams::{OfProcess, SeriesKey, as_point};
use hourmark_otlp::histograms::{Kind, add_label, shows_outcome};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The series of one counter of a target, without the target's labels.
pub type Counter = Vec<(Labels, Values)>;

/// The series of a counter by the hash of their histogram; `None` if they have none.
type Borrowers<'c> = BTreeMap<Option<u64>, Vec<(SeriesKey, &'c Values)>>;

/// Adds the series of a counter to the scrapes of a process, and makes its histograms their lenders, if only the counter has outcomes.
///
/// All scrapes decide together. A client does not read its metrics at the same moment, so one scrape may have a new route in only one of
/// them. Such a series waits for the next scrape. If it is still alone then, a histogram counts without outcomes, and a counter is lost.
pub fn add_outcomes(scrapes: &mut OfProcess, counter: &Counter, metrics: &[String]) {
    let mut borrowers = borrowers(scrapes, counter, metrics);
    let mut with_lender = borrowers.range(Some(0)..).flat_map(|(_, all)| all);
    if with_lender.all(|(key, _)| key.outcome.pairs().next().is_none()) {
        return;
    }
    let mut without_lender = borrowers.remove(&None).unwrap_or_default();
    let mut scrapes_alone: BTreeMap<u64, usize> = BTreeMap::new();
    for (key, histogram) in scrapes.values().flatten().filter(|(key, _)| !borrowers.contains_key(&Some(key.hash))) {
        *scrapes_alone.entry(key.hash).or_default() += usize::from(histogram.count() > 0);
    }
    let counts_alone = |key: &SeriesKey| scrapes_alone.get(&key.hash).is_some_and(|scrapes| *scrapes > 1);
    // Beside a histogram that is alone, they are probably its requests under other labels.
    without_lender.retain(|(_, values)| values.len() > 1 && scrapes_alone.values().all(|scrapes| *scrapes == 0));

    let edges: Arc<[Edges]> = [(f64::NEG_INFINITY, f64::INFINITY)].into();
    for (time_ms, series) in scrapes {
        let mut counted = Vec::new();
        let mut add = |all: &[(SeriesKey, &Values)], kind: Kind| {
            for (key, count) in all.iter().filter_map(|(key, values)| Some((key, values.get(time_ms)?))) {
                let histogram =
                    Histogram { edges: Arc::clone(&edges), counts: [count.round() as u64].into(), sum: None };
                counted.push((SeriesKey { kind, ..key.clone() }, histogram));
            }
        };
        series.retain_mut(|(key, histogram)| {
            let Some(own) = borrowers.get(&Some(key.hash)) else { return counts_alone(key) };
            key.kind = Kind::Lender;
            let buckets = histogram.counts.iter().filter(|count| **count > 0).count();
            // Until the histogram has a time to lend, the requests wait in their counter.
            if buckets > 0 {
                add(own, Kind::Counter { lender: key.hash, buckets });
            }
            true
        });
        add(&without_lender, Kind::Counter { lender: 0, buckets: 0 });
        series.extend(counted);
        // If a round ends within a scrape, that separates at most one histogram from its counters.
        series.sort_by(|(one, _), (other, _)| one.labels.cmp(&other.labels));
    }
}

/// Returns nothing if a histogram has an outcome. A series belongs to the histogram whose labels it has.
fn borrowers<'c>(scrapes: &OfProcess, counter: &'c Counter, metrics: &[String]) -> Borrowers<'c> {
    let histograms = BTreeMap::from_iter(scrapes.values().flatten().map(|(key, one)| (&key.labels, (key, one))));
    let mut all = Borrowers::new();
    let Some((any, _)) = histograms.values().next() else { return all };
    if histograms.values().any(|(key, histogram)| as_point(key, histogram, metrics).has_outcome()) {
        return all;
    }
    // An empty label is absent, so the histograms can differ in their names.
    let all_names =
        BTreeSet::from_iter(histograms.keys().map(|labels| Vec::from_iter(labels.pairs().map(|(name, _)| name))));
    for (labels, values) in counter {
        let reduced = |names: &Vec<&str>| Labels::new(labels.pairs().filter(|(name, _)| names.contains(name)));
        let lenders = all_names.iter().filter_map(|names| Some(histograms.get(&reduced(names))?.0));
        let lender = lenders.max_by_key(|lender| lender.labels.pairs().count());
        let own = lender.map_or(labels, |lender| &lender.labels).clone();
        // Any other label would claim times that nobody knows, such as those of one route.
        let outcome = Labels::new(labels.without(&own).as_exposed().filter(|(name, value)| shows_outcome(name, value)));
        let hash = labels
            .as_exposed()
            .fold(add_label(1, "", &metrics[any.metric]), |hash, (name, value)| add_label(hash, name, value));
        let key = SeriesKey { labels: own, outcome, hash, ..SeriesKey::clone(any) };
        all.entry(lender.map(|lender| lender.hash)).or_default().push((key, values));
    }
    all
}
