//! Puts the samples of series together as the scrapes that they came from. Pure.
//!
//! A *target* is the label set of an `up` series, without the labels of replicas. A scrape that lacks parts keeps its whole histograms, and
//! the others are left to the next scrape.

use crate::counters::{Counter, add_outcomes};
use crate::exporters::{counter_of, is_caddy, is_left_out, passing_handlers, version_in};
use crate::histogram::{Histogram, Parts, Values, bucket, merge};
use crate::labels::Labels;
use crate::response::{Bucket, Series, as_ms};
use crate::streams::{OfProcess, SeriesKey, as_point};
use hourmark_model::domain::{EventTime, Minute};
use hourmark_otlp::histograms::{Kind, Name, Reading, add_label, repeated_scopes};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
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
    /// That of its first one.
    pub first_ms: Option<u64>,
    starts: Values,
    /// The version in each scrape that states one, after its [rank](version_in).
    versions: BTreeMap<u64, (u8, Arc<str>)>,
}

/// The histograms with the requests of one process at one time.
#[derive(Clone)]
pub struct Scrape {
    pub target: Labels,
    pub time_ms: u64,
    /// When the process began, if it says so.
    pub start_ms: Option<u64>,
    /// The version of the process, if a series of its own states it.
    pub version: Option<Arc<str>>,
    /// The target whose scrape this really is, if that counts it for another app.
    pub copy_of: Option<Labels>,
    pub histograms: Arc<[(SeriesKey, Histogram)]>,
}

impl Targets {
    /// Reads the series [`UP`] and [`START_TIME`] among these, and those with a version.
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
            target.first_ms = successful.clone().chain(target.first_ms).min();
            target.last_ms = successful.fold(target.last_ms, u64::max);
        }
        for Series { labels, values, .. } in named(START_TIME) {
            targets.owner_mut(labels).into_iter().for_each(|target| merge(&mut target.starts, values.clone()));
        }
        for Series { name, labels, values, .. } in series {
            let Some((rank, version)) = version_in(name, labels) else { continue };
            let Some(target) = targets.owner_mut(labels) else { continue };
            let stated = (rank, Arc::from(version));
            for (time_ms, _) in values {
                let known = target.versions.entry(*time_ms).or_insert_with(|| stated.clone());
                *known = known.clone().min(stated.clone());
            }
        }
        targets
    }

    fn owner_mut(&mut self, series: &Labels) -> Option<&mut Target> {
        let owner = self.owner(series)?.0.clone();
        self.by_instance.get_mut(owner.get("instance"))?.get_mut(&owner)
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

    /// Returns the minutes from its first successful scrape to its last one.
    pub fn minutes(&self) -> Range<Minute> {
        let [first, last] = [self.first_ms.unwrap_or(0), self.last_ms].map(|ms| Minute::at(EventTime(ms)));
        first..Minute(last.0.saturating_add(1))
    }

    /// Returns when its latest process began, if it says so.
    pub fn start_ms(&self) -> Option<u64> {
        self.starts.last_key_value().map(|(_, seconds)| as_ms(*seconds))
    }

    /// Returns the version of the process that has answered a scrape. If that part of it is not visible, the others must agree.
    fn version_at(&self, time_ms: u64) -> Option<Arc<str>> {
        let only = || self.versions.values().next().filter(|first| self.versions.values().all(|other| other == *first));
        Some(self.versions.get(&time_ms).or_else(only)?.1.clone())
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
            target: self
                .copy_of
                .as_ref()
                .unwrap_or(&self.target)
                .pairs()
                .fold(0, |hash, (name, value)| add_label(hash, name, value)),
            start_ms: self.start_ms,
        }
    }

    /// Returns the histogram at a place as the table of points takes it.
    pub fn reading(&self, place: usize) -> Reading {
        let (key, Histogram { edges, counts, sum }) = &self.histograms[place];
        let buckets = edges.iter().map(|(_, high)| *high).zip(counts.iter().copied());
        Reading { kind: key.kind, ..Reading::new(key.hash, buckets, *sum) }
    }
}

/// Returns the scrapes that have histograms, by instance and time. `metrics` are the names of the histograms, the preferred one first.
pub fn assemble(series: Vec<Series>, metrics: &[String]) -> Vec<Scrape> {
    let targets = Targets::new(&series);
    let counters = counters_of(&series, &targets, metrics);
    let mut processes: BTreeMap<(&Labels, Option<u64>), OfProcess> = BTreeMap::new();
    for ((metric, labels), parts) in parts_of(series, &targets, metrics) {
        let Some((owner, target)) = targets.owner(&labels) else { continue };
        let labels = labels.without(owner);
        let hash = labels
            .as_exposed()
            .fold(add_label(0, "", &metrics[metric]), |hash, (name, value)| add_label(hash, name, value));
        let key = SeriesKey { metric, labels, outcome: Labels::default(), kind: Kind::Histogram, hash };
        for (time_ms, histogram) in parts.histograms() {
            let Some(start_ms) = target.start_at(time_ms) else { continue };
            processes.entry((owner, start_ms)).or_default().entry(time_ms).or_default().push((key.clone(), histogram));
        }
    }
    let mut scrapes = Vec::new();
    for ((target, start_ms), of_process) in processes {
        let mut of_process = without_repeats(of_process, metrics);
        let name = of_process.values().flatten().next().and_then(|(key, _)| counter_of(&metrics[key.metric]));
        if let Some(counter) = name.and_then(|name| counters.get(&(target, name))) {
            add_outcomes(&mut of_process, counter, metrics);
        }
        let scrape = |(time_ms, histograms): (u64, Vec<_>)| Scrape {
            target: target.clone(),
            time_ms,
            start_ms,
            version: targets.by_instance[target.get("instance")][target].version_at(time_ms),
            copy_of: None,
            histograms: histograms.into(),
        };
        scrapes.extend(of_process.into_iter().map(scrape));
    }
    scrapes.sort_by(|one, other| {
        (one.target.get("instance"), one.time_ms).cmp(&(other.target.get("instance"), other.time_ms))
    });
    scrapes
}

/// Returns the request counters by their target and their name.
fn counters_of<'t>(
    series: &[Series],
    targets: &'t Targets,
    metrics: &[String],
) -> BTreeMap<(&'t Labels, String), Counter> {
    let names = BTreeSet::from_iter(metrics.iter().filter_map(|metric| counter_of(metric)));
    let mut merged: BTreeMap<(&String, Labels), Values> = BTreeMap::new();
    let wanted = series.iter().filter(|series| names.contains(&series.name) && !is_left_out(&series.labels));
    for Series { name, labels, values, .. } in wanted {
        merge(merged.entry((name, targets.without_replicas(labels))).or_default(), values.clone());
    }
    let mut all: BTreeMap<_, Counter> = BTreeMap::new();
    for ((name, labels), values) in merged {
        let Some((owner, _)) = targets.owner(&labels) else { continue };
        all.entry((owner, name.clone())).or_default().push((labels.without(owner), values));
    }
    all
}

/// Returns the series of each histogram, by the place of its metric and its labels.
fn parts_of(series: Vec<Series>, targets: &Targets, metrics: &[String]) -> BTreeMap<(usize, Labels), Parts> {
    let mut all: BTreeMap<(usize, Labels), Parts> = BTreeMap::new();
    for Series { name, labels, bucket: edges, values, native } in series {
        let suffix_after = |metric: &String| name.strip_prefix(metric.as_str()).filter(|rest| SUFFIXES.contains(rest));
        let named = metrics.iter().enumerate().find_map(|(place, metric)| Some((place, suffix_after(metric)?)));
        let Some((metric, suffix)) = named.filter(|_| !is_left_out(&labels)) else {
            continue;
        };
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
    if metric.is_some_and(|metric| is_caddy(&metrics[metric])) {
        let passing = passing_handlers(scrapes.values().flatten().map(|(key, one)| (&key.labels, one.count())));
        scrapes.values_mut().for_each(|histograms| histograms.retain(|(key, _)| !passing.contains(&key.labels)));
    }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::response::series;
    use serde_json::{Value, json};

    /// Returns the labels and the count of the series that count, for each scrape. A row has a name, labels, and a value for each scrape.
    fn counting(rows: &[(&str, Value, &[Option<u64>])]) -> Vec<Vec<(String, u64)>> {
        let up: (&str, Value, &[Option<u64>]) = ("up", json!({}), &[Some(1), Some(1)]);
        let result = Vec::from_iter(rows.iter().chain([&up]).map(|(name, labels, values)| {
            let mut labels = labels.clone();
            labels["__name__"] = json!(name);
            let values = (1..).zip(*values).filter_map(|(second, value)| Some(json!([second, (*value)?.to_string()])));
            json!({"metric": labels, "values": Vec::from_iter(values)})
        }));
        let body = json!({"status": "success", "data": {"resultType": "matrix", "result": result}}).to_string();
        let metrics = ["http_request_duration_seconds".to_owned()];
        let scrapes = assemble(series(body.as_bytes(), &(0..9000)).unwrap(), &metrics);
        Vec::from_iter(scrapes.iter().map(|scrape| {
            let counting = scrape.histograms.iter().filter(|(key, _)| key.kind != Kind::Lender);
            Vec::from_iter(counting.map(|(key, histogram)| {
                let values = Vec::from_iter(as_point(key, histogram, &metrics).labels.iter().map(|(_, value)| *value));
                (values.join(" "), histogram.count())
            }))
        }))
    }

    const BUCKET: &str = "http_request_duration_seconds_bucket";
    const COUNTER: &str = "http_requests_total";

    #[test]
    fn a_histogram_whose_counter_is_not_visible_yet_does_not_count_in_its_place() {
        let found = counting(&[
            (BUCKET, json!({"handler": "/a", "le": "+Inf"}), &[Some(3), Some(5)]),
            (BUCKET, json!({"handler": "/new", "le": "+Inf"}), &[None, Some(1)]),
            (COUNTER, json!({"handler": "/a", "method": "GET", "status": "2xx"}), &[Some(3), Some(4)]),
            (COUNTER, json!({"handler": "/a", "method": "GET", "status": "5xx"}), &[None, Some(1)]),
        ]);
        assert_eq!(found, [vec![("/a 2xx".to_owned(), 3)], vec![("/a 2xx".to_owned(), 4), ("/a 5xx".to_owned(), 1)]]);
    }

    #[test]
    fn a_series_that_stays_without_its_counterpart_is_kept_once() {
        let matched: [(&str, Value, &[Option<u64>]); 3] = [
            (BUCKET, json!({"handler": "/a", "le": "+Inf"}), &[Some(3), Some(3)]),
            (COUNTER, json!({"handler": "/a", "status": "2xx"}), &[Some(3), Some(3)]),
            (COUNTER, json!({"handler": "/b/7", "status": "5xx"}), &[Some(1), Some(2)]),
        ];
        assert_eq!(counting(&matched)[1], [("/a 2xx".to_owned(), 3), ("/b/7 5xx".to_owned(), 2)]);
        let other: (&str, Value, &[Option<u64>]) =
            (BUCKET, json!({"handler": "/b/<id>", "le": "+Inf"}), &[Some(1), Some(2)]);
        assert_eq!(
            counting(&[&matched[..], &[other]].concat())[1],
            [("/a 2xx".to_owned(), 3), ("/b/<id>".to_owned(), 2)]
        );
    }

    #[test]
    fn a_counter_is_ignored_if_the_histogram_has_a_status_or_a_label_that_the_counter_lacks() {
        for (labels, expected) in
            [(json!({"status": "200", "le": "+Inf"}), "200"), (json!({"handler": "/a", "le": "+Inf"}), "/a")]
        {
            let found = counting(&[(BUCKET, labels, &[Some(3)]), (COUNTER, json!({"status": "200"}), &[Some(9)])]);
            assert_eq!(found, [[(expected.to_owned(), 3)]]);
        }
    }
}
