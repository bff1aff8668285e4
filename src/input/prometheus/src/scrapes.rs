//! Puts the samples of series together as the scrapes that they came from. Pure.
//!
//! A *target* is the label set of an `up` series, without the labels of replicas. A scrape that lacks parts keeps its whole histograms, and
//! the others are left to the next scrape.

use crate::histogram::{Histogram, Parts, Values, bucket, merge};
use crate::labels::Labels;
use crate::response::{Bucket, Series, as_ms};
use hourmark_otlp::histograms::{Name, Reading, ScrapedPoint, add_label, repeated_scopes};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The endings of the names of a histogram's series.
pub const SUFFIXES: [&str; 4] = ["", "_bucket", "_sum", "_count"];

/// The series that describe a scrape itself.
pub const UP: &str = "up";
pub const START_TIME: &str = "process_start_time_seconds";

/// The label in which an OpenTelemetry SDK names the instrumentation.
const SCOPE_LABEL: &str = "otel_scope_name";

/// Some targets by their label `instance`.
#[derive(Default)]
pub struct Targets {
    pub by_instance: BTreeMap<String, BTreeMap<Labels, Target>>,
    /// The labels by which the servers that have scraped or stored a target differ.
    replica_labels: BTreeSet<String>,
}

/// What the series about the scrapes of a target say.
#[derive(Default)]
pub struct Target {
    /// The time of its latest successful scrape.
    pub last_ms: u64,
    starts: Values,
}

/// The histograms with the requests of one process at one time.
#[derive(Clone)]
pub struct Scrape {
    pub target: Labels,
    pub time_ms: u64,
    /// When the process began, if it says so.
    pub start_ms: Option<u64>,
    /// Whether another job scrapes the process too, and counts it as another app.
    pub is_masked: bool,
    pub histograms: Arc<[(SeriesKey, Histogram)]>,
}

/// Identifies a histogram within its target.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeriesKey {
    /// The place of its name among the metrics that the source reads.
    pub metric: usize,
    pub labels: Labels,
    hash: u64,
}

/// The histograms of one process by the time of their scrape.
type OfProcess = BTreeMap<u64, Vec<(SeriesKey, Histogram)>>;

impl Targets {
    /// Reads the series [`UP`] and [`START_TIME`] among these.
    pub fn new(series: &[Series]) -> Targets {
        let named =
            |name: &'static str| series.iter().filter(move |series| series.name == name && !series.values.is_empty());
        let names = named(UP).flat_map(|up| up.labels.pairs()).map(|(name, _)| name);
        let replica_labels =
            names.filter(|name| name.trim_end_matches('_').ends_with("replica")).map(str::to_owned).collect();
        let mut targets = Targets { replica_labels, ..Targets::default() };
        for Series { labels, values, .. } in named(UP) {
            let labels = targets.without_replicas(labels);
            let target =
                targets.by_instance.entry(labels.get("instance").to_owned()).or_default().entry(labels).or_default();
            let successful = values.iter().filter(|(_, up)| *up == 1.0).map(|(time_ms, _)| *time_ms);
            target.last_ms = successful.fold(target.last_ms, u64::max);
        }
        for Series { labels, values, .. } in named(START_TIME) {
            let Some(owner) = targets.owner(labels).map(|(owner, _)| owner.clone()) else { continue };
            let target = targets.by_instance.get_mut(owner.get("instance")).and_then(|all| all.get_mut(&owner));
            target.into_iter().for_each(|target| merge(&mut target.starts, values.clone()));
        }
        targets
    }

    fn without_replicas(&self, labels: &Labels) -> Labels {
        match self.replica_labels.is_empty() {
            true => labels.clone(),
            false => Labels::new(labels.pairs().filter(|(name, _)| !self.replica_labels.contains(*name))),
        }
    }

    /// Returns the target of a series. Relabeling may have dropped some of the target's labels, so the best match wins.
    fn owner(&self, series: &Labels) -> Option<(&Labels, &Target)> {
        let candidates = self.by_instance.get(series.get("instance"))?.iter();
        candidates.filter(|(target, _)| target.get("job") == series.get("job")).max_by_key(|(target, _)| {
            let shared = target.pairs().filter(|(name, value)| series.get(name) == *value).count();
            (shared, std::cmp::Reverse(target.pairs().count()))
        })
    }
}

impl Target {
    /// Returns whether any scrape has succeeded.
    pub fn is_up(&self) -> bool {
        self.last_ms > 0
    }

    /// Returns when its latest process began, if it says so.
    pub fn start_ms(&self) -> Option<u64> {
        self.starts.last_key_value().map(|(_, seconds)| as_ms(*seconds))
    }

    /// Returns the start time of the process that has answered a scrape; `None` if that part of the scrape is not visible.
    fn start_at(&self, time_ms: u64) -> Option<Option<u64>> {
        if time_ms > self.last_ms {
            return None;
        }
        let Some((last_ms, last)) = self.starts.last_key_value() else { return Some(None) };
        let only = || (time_ms < *last_ms && self.starts.values().all(|start| start == last)).then_some(last);
        Some(Some(as_ms(*self.starts.get(&time_ms).or_else(only)?)))
    }
}

impl Scrape {
    /// Returns how the table of points knows its process.
    pub fn name(&self) -> Name {
        Name {
            target: self.target.pairs().fold(0, |hash, (name, value)| add_label(hash, name, value)),
            start_ms: self.start_ms,
        }
    }

    /// Returns the histogram at a place as the table of points takes it.
    pub fn reading(&self, place: usize) -> Reading {
        let (key, Histogram { edges, counts, sum }) = &self.histograms[place];
        Reading::new(key.hash, edges.iter().map(|(_, high)| *high).zip(counts.iter().copied()), *sum)
    }
}

/// Returns the scrapes that have histograms, by instance and time. `metrics` are the names of the histograms, the preferred one first.
pub fn assemble(series: Vec<Series>, metrics: &[String]) -> Vec<Scrape> {
    let targets = Targets::new(&series);
    let mut processes: BTreeMap<(&Labels, Option<u64>), OfProcess> = BTreeMap::new();
    for ((metric, labels), parts) in parts_of(series, &targets, metrics) {
        let Some((owner, target)) = targets.owner(&labels) else { continue };
        let labels = labels.without(owner);
        let hash = labels
            .as_exposed()
            .fold(add_label(0, "", &metrics[metric]), |hash, (name, value)| add_label(hash, name, value));
        let key = SeriesKey { metric, labels, hash };
        for (time_ms, histogram) in parts.histograms() {
            let Some(start_ms) = target.start_at(time_ms) else { continue };
            processes.entry((owner, start_ms)).or_default().entry(time_ms).or_default().push((key.clone(), histogram));
        }
    }
    let mut scrapes = Vec::new();
    for ((target, start_ms), of_process) in processes {
        let scrape = |(time_ms, histograms): (u64, Vec<_>)| Scrape {
            target: target.clone(),
            time_ms,
            start_ms,
            is_masked: false,
            histograms: histograms.into(),
        };
        scrapes.extend(without_repeats(of_process, metrics).into_iter().map(scrape));
    }
    scrapes.sort_by(|one, other| {
        (one.target.get("instance"), one.time_ms).cmp(&(other.target.get("instance"), other.time_ms))
    });
    scrapes
}

/// Returns the requests of a series in the form that becomes events.
pub fn as_point<'a>(key: &'a SeriesKey, histogram: &'a Histogram, metrics: &'a [String]) -> ScrapedPoint<'a> {
    let Histogram { edges, counts, sum } = histogram;
    ScrapedPoint { metric: &metrics[key.metric], labels: key.labels.as_exposed().collect(), edges, counts, sum: *sum }
}

/// Returns the series of each histogram, by the place of its metric and its labels.
fn parts_of(series: Vec<Series>, targets: &Targets, metrics: &[String]) -> BTreeMap<(usize, Labels), Parts> {
    let mut all: BTreeMap<(usize, Labels), Parts> = BTreeMap::new();
    for Series { name, labels, bucket: edges, values, native } in series {
        let suffix_after = |metric: &String| name.strip_prefix(metric.as_str()).filter(|rest| SUFFIXES.contains(rest));
        let named = metrics.iter().enumerate().find_map(|(place, metric)| Some((place, suffix_after(metric)?)));
        // Istio reports each request at both ends.
        let Some((metric, suffix)) = named.filter(|_| labels.get("reporter") != "source") else { continue };
        let parts = all.entry((metric, targets.without_replicas(&labels))).or_default();
        match (suffix, edges) {
            ("_sum", _) => merge(&mut parts.sums, values),
            ("_count", _) => merge(&mut parts.counts, values),
            ("_bucket", Some(Bucket::UpTo(high))) => merge(bucket(&mut parts.up_to, high), values),
            ("_bucket", Some(Bucket::Between(edges))) => merge(bucket(&mut parts.between, edges), values),
            _ => parts.native.extend(native),
        }
    }
    all
}

/// Keeps one description of the requests. A process can report them under two names, or twice under one.
///
/// All scrapes of the process decide together, because a single one may lack the preferred description.
fn without_repeats(mut scrapes: OfProcess, metrics: &[String]) -> OfProcess {
    let metric = scrapes.values().flatten().map(|(key, _)| key.metric).min();
    scrapes.values_mut().for_each(|histograms| histograms.retain(|(key, _)| Some(key.metric) == metric));
    let mut repeated = BTreeSet::new();
    for histograms in scrapes.values() {
        let scopes = || histograms.iter().map(|(key, _)| key.labels.get(SCOPE_LABEL));
        if scopes().min() != scopes().max() {
            let points = histograms.iter().map(|(key, histogram)| as_point(key, histogram, metrics));
            repeated.extend(repeated_scopes(scopes().zip(points)).into_iter().map(str::to_owned));
        }
    }
    scrapes.retain(|_, histograms| {
        histograms.retain(|(key, _)| !repeated.contains(key.labels.get(SCOPE_LABEL)));
        !histograms.is_empty()
    });
    scrapes
}
