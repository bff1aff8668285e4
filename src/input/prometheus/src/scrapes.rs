//! Puts the samples of series together as the scrapes that they came from. Pure.

use crate::histogram::{Edges, Histogram};
use crate::labels::Labels;
use crate::response::{Bucket, Series, as_ms};
use crate::rules::{Histograms, Pair, SERIES_GAP_MS_MAX, Scrape, SeriesKey, Step};
use hourmark_otlp::histograms::{ScrapedPoint, repeated_scopes};
use std::collections::{BTreeMap, BTreeSet};

/// The endings of the names of a histogram's series.
pub const SUFFIXES: [&str; 4] = ["", "_bucket", "_sum", "_count"];

/// The label in which an OpenTelemetry SDK names the instrumentation.
const SCOPE_LABEL: &str = "otel_scope_name";

/// Some targets, and their successful scrapes.
#[derive(Default)]
pub struct Targets {
    /// By instance.
    labels: BTreeMap<String, BTreeSet<Labels>>,
    /// By instance, and ascending.
    pub scrapes: BTreeMap<String, Vec<Scrape>>,
}

/// The cumulative histograms of some scrapes, by target and time.
#[derive(Default)]
pub struct Scraped(BTreeMap<Labels, BTreeMap<u64, Vec<(SeriesKey, Histogram)>>>);

/// Times in ms, with values. Ascending.
type Values = Vec<(u64, f64)>;

/// The series of one histogram.
#[derive(Default)]
struct Parts {
    sums: Values,
    counts: Values,
    up_to: Vec<(f64, Values)>,
    between: Vec<(Edges, Values)>,
    native: Vec<(u64, Histogram)>,
}

impl Targets {
    /// Reads the series `up` and `process_start_time_seconds`.
    pub fn new(series: Vec<Series>) -> Targets {
        let (ups, starts): (Vec<_>, Vec<_>) = series.into_iter().partition(|series| series.name == "up");
        let mut targets = Targets::default();
        for Series { labels, .. } in &ups {
            targets.labels.entry(labels.get("instance").to_owned()).or_default().insert(labels.clone());
        }
        let mut starts_ms: BTreeMap<Labels, BTreeMap<u64, u64>> = BTreeMap::new();
        for Series { labels, values, .. } in starts {
            let Some(target) = targets.owner(&labels) else { continue };
            starts_ms
                .entry(target.clone())
                .or_default()
                .extend(values.iter().map(|(time_ms, start)| (*time_ms, as_ms(*start))));
        }
        for Series { labels, values, .. } in ups {
            let starts_ms = starts_ms.get(&labels);
            let scrape = |&(time_ms, _): &(u64, f64)| {
                let start_ms = starts_ms.and_then(|starts_ms| starts_ms.get(&time_ms)).copied();
                Scrape { time_ms, target: labels.clone(), start_ms }
            };
            let successful = values.iter().filter(|(_, up)| *up == 1.0).map(scrape);
            targets.scrapes.entry(labels.get("instance").to_owned()).or_default().extend(successful);
        }
        for scrapes in targets.scrapes.values_mut() {
            scrapes.sort();
            scrapes.dedup();
        }
        targets
    }

    /// Returns the scrapes that have this label `instance`, ascending.
    pub fn of_instance(&self, instance: &str) -> &[Scrape] {
        self.scrapes.get(instance).map_or(&[], Vec::as_slice)
    }

    /// Returns the target of a series. Relabeling may have dropped some of the target's labels, so the best match wins.
    fn owner(&self, series: &Labels) -> Option<&Labels> {
        let candidates = self.labels.get(series.get("instance"))?.iter();
        candidates.filter(|target| target.get("job") == series.get("job")).max_by_key(|target| {
            let shared = target.pairs().filter(|(name, value)| series.get(name) == *value).count();
            (shared, std::cmp::Reverse(target.pairs().count()))
        })
    }
}

impl Scraped {
    /// Adds the histograms that are complete. `metrics` are the names that their keys refer to.
    pub fn with(mut self, series: Vec<Series>, targets: &Targets, metrics: &[String]) -> Scraped {
        let mut all: BTreeMap<(usize, Labels), Parts> = BTreeMap::new();
        for Series { name, labels, bucket, values, native } in series {
            let suffix_after =
                |metric: &String| name.strip_prefix(metric.as_str()).filter(|rest| SUFFIXES.contains(rest));
            let named = metrics.iter().enumerate().find_map(|(place, metric)| Some((place, suffix_after(metric)?)));
            // Istio reports each request at both ends.
            let Some((metric, suffix)) = named.filter(|_| labels.get("reporter") != "source") else { continue };
            let parts = all.entry((metric, labels)).or_default();
            match (suffix, bucket) {
                ("_sum", _) => parts.sums.extend(values),
                ("_count", _) => parts.counts.extend(values),
                ("_bucket", Some(Bucket::UpTo(high))) => parts.up_to.push((high, values)),
                ("_bucket", Some(Bucket::Between(edges))) => parts.between.push((edges, values)),
                _ => parts.native.extend(native),
            }
        }
        for ((metric, labels), parts) in all {
            let Some(target) = targets.owner(&labels) else { continue };
            let key = SeriesKey { metric, labels: labels.without(target) };
            let scrapes = self.0.entry(target.clone()).or_default();
            for (time_ms, histogram) in parts.histograms() {
                scrapes.entry(time_ms).or_default().push((key.clone(), histogram));
            }
        }
        self
    }

    /// Returns a pair with the histograms that describe its requests. A process can report them under two names, or twice under one.
    pub fn step<'a>(&'a self, pair: &'a Pair, metrics: &[String]) -> Step<'a> {
        let mut new = self.of(&pair.scrape);
        let metric = new.keys().next().map(|key| key.metric);
        new.retain(|key, _| Some(key.metric) == metric);
        let repeated = repeats(&new, metrics);
        let is_chosen = |key: &SeriesKey| Some(key.metric) == metric && !repeated.contains(key.labels.get(SCOPE_LABEL));
        new.retain(|key, _| is_chosen(key));
        let mut old = pair.previous.as_ref().map(|previous| self.of(previous)).unwrap_or_default();
        old.retain(|key, _| is_chosen(key));
        Step { pair, old, new }
    }

    /// Returns the last sample of a series that the process had before `previous`, with its time. `scrapes` are those of its instance.
    pub fn last_sample(&self, key: &SeriesKey, previous: &Scrape, scrapes: &[Scrape]) -> Option<(u64, &Histogram)> {
        let times_ms = previous.time_ms.saturating_sub(SERIES_GAP_MS_MAX)..previous.time_ms;
        let of_target = self.0.get(&previous.target)?;
        let of_process =
            scrapes.iter().filter(|scrape| scrape.target == previous.target && scrape.has_start_of(previous));
        of_process.rev().filter(|scrape| times_ms.contains(&scrape.time_ms)).find_map(|scrape| {
            let (_, histogram) = of_target.get(&scrape.time_ms)?.iter().find(|(other, _)| other == key)?;
            Some((scrape.time_ms, histogram))
        })
    }

    /// Returns whether a target has any histogram, at whatever time.
    pub fn has_target(&self, target: &Labels) -> bool {
        self.0.get(target).is_some_and(|scrapes| !scrapes.is_empty())
    }

    fn of(&self, scrape: &Scrape) -> Histograms<'_> {
        let found = self.0.get(&scrape.target).and_then(|scrapes| scrapes.get(&scrape.time_ms));
        found.into_iter().flatten().map(|(key, histogram)| (key, histogram)).collect()
    }
}

impl Parts {
    /// A scrape can have a histogram in both forms. The native one is finer.
    fn histograms(mut self) -> BTreeMap<u64, Histogram> {
        self.up_to.sort_by(|(one, _), (other, _)| one.total_cmp(other));
        self.between.sort_by(|(one, _), (other, _)| one.0.total_cmp(&other.0));
        let mut all = BTreeMap::new();
        for &(time_ms, sum) in &self.sums {
            let like = all.last_key_value().map(|(_, last)| last);
            if let Some(histogram) = self.buckets_at(time_ms).and_then(|buckets| Histogram::new(&buckets, sum, like)) {
                all.insert(time_ms, histogram);
            }
        }
        all.extend(self.native);
        all
    }

    /// Returns `None` if a part is missing, as after a lost batch of remote write.
    fn buckets_at(&self, time_ms: u64) -> Option<Vec<(Edges, f64)>> {
        let at = |values: &Values| Some(values[values.binary_search_by_key(&time_ms, |(time_ms, _)| *time_ms).ok()?].1);
        let mut buckets = Vec::new();
        let (mut low, mut below) = (f64::NEG_INFINITY, 0.0);
        for (high, count) in self.up_to.iter().filter_map(|(high, values)| Some((*high, at(values)?))) {
            buckets.push(((low, high), count - below));
            (low, below) = (high, count);
        }
        if low == f64::INFINITY {
            return Some(buckets);
        }
        let buckets = Vec::from_iter(self.between.iter().filter_map(|(edges, values)| Some((*edges, at(values)?))));
        let count: f64 = buckets.iter().map(|(_, count)| count).sum();
        (!buckets.is_empty() && Some(count) == at(&self.counts)).then_some(buckets)
    }
}

/// Returns some requests of a series in the form that becomes events.
pub fn as_point<'a>(key: &'a SeriesKey, histogram: &'a Histogram, metrics: &'a [String]) -> ScrapedPoint<'a> {
    let Histogram { edges, counts, sum } = histogram;
    ScrapedPoint { metric: &metrics[key.metric], labels: key.labels.as_exposed().collect(), edges, counts, sum: *sum }
}

/// Returns the instrumentations whose requests another one has too.
fn repeats<'a>(histograms: &Histograms<'a>, metrics: &[String]) -> BTreeSet<&'a str> {
    let scope_of = |key: &'a SeriesKey| key.labels.get(SCOPE_LABEL);
    if BTreeSet::from_iter(histograms.keys().copied().map(scope_of)).len() < 2 {
        return BTreeSet::new();
    }
    repeated_scopes(histograms.iter().map(|(key, histogram)| (scope_of(key), as_point(key, histogram, metrics))))
}
