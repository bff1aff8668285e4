//! Answers the three kinds of queries that a source sends. It shares no code with the client that it tests, and panics on any other query.

use super::process::Labels;
use super::samples::{Sample, Samples};
use super::selector::Selector;
use super::view::View;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// How far an instant query looks back, as in Prometheus by default.
const LOOK_BACK_MS: u64 = 300_000;

/// The values of labels come from the index of whole blocks, which have this length.
const BLOCK_MS: u64 = 7_200_000;

/// One address with the API of Prometheus.
pub struct Server {
    view: View,
    /// A query for more samples fails.
    samples_max: usize,
    random: StdRng,
}

/// What one query can see.
struct Query<'a> {
    samples: &'a Samples,
    view: View,
    picked: u8,
    now_ms: u64,
}

impl Server {
    /// Creates a server. The seed decides what a load balancer picks.
    pub fn new(view: View, samples_max: usize, seed: u64) -> Server {
        Server { view, samples_max, random: StdRng::seed_from_u64(seed) }
    }

    /// Returns the status and the body for a GET. `path` is what follows `/api/v1/`, and `now_ms` is in Unix ms.
    pub fn respond(&mut self, samples: &Samples, path: &str, query: &str, now_ms: u64) -> (u16, Value) {
        let picked = self.random.random_range(0..2);
        let data = Query { samples, view: self.view, picked, now_ms }.evaluate(path, query);
        let data = data.unwrap_or_else(|| panic!("a source sent a query that is not simulated: {path}?{query}"));
        let rows = data["result"].as_array().into_iter().flatten();
        if rows.filter_map(|row| row["values"].as_array()).map(Vec::len).sum::<usize>() > self.samples_max {
            let error = "query processing would load too many samples into memory";
            return (422, json!({"status": "error", "errorType": "execution", "error": error}));
        }
        (200, Value::from_iter([("status", "success".into()), ("data", data)]))
    }
}

impl Query<'_> {
    /// Returns the field `data` of the response; `None` for an unknown query.
    fn evaluate(&self, path: &str, query: &str) -> Option<Value> {
        let parameters: BTreeMap<_, _> = form_urlencoded::parse(query.as_bytes()).collect();
        let time_ms = |name: &str| Some((parameters.get(name)?.parse::<f64>().ok()? * 1000.0).round() as u64);
        if let Some(label) = path.strip_prefix("label/").and_then(|rest| rest.strip_suffix("/values")) {
            let (selector, _) = Selector::parse(parameters.get("match[]")?)?;
            return Some(self.label_values(label, &selector, time_ms("start")?, time_ms("end")?));
        }
        let query = parameters.get("query").filter(|_| path == "query")?;
        if let Some(argument) = query.strip_prefix("timestamp(") {
            return Some(self.newest_times(&Selector::parse(argument)?.0));
        }
        let (selector, range) = Selector::parse(query)?;
        let range_s: u64 = range.strip_prefix('[')?.strip_suffix("s]")?.parse().ok()?;
        // A range includes its start, as in Prometheus 2.
        Some(self.raw_samples(&selector, time_ms("time")?.saturating_sub(1000 * range_s), time_ms("time")?))
    }

    fn label_values(&self, label: &str, selector: &Selector, first_ms: u64, last_ms: u64) -> Value {
        let blocks_ms = first_ms - first_ms % BLOCK_MS..=last_ms.next_multiple_of(BLOCK_MS);
        let series = self.samples.select(selector, blocks_ms, self.now_ms);
        let series = series.iter().flat_map(|(labels, samples)| self.view.show(labels, samples, self.picked));
        BTreeSet::from_iter(series.filter_map(|(mut labels, _)| labels.remove(label))).into_iter().collect()
    }

    fn newest_times(&self, selector: &Selector) -> Value {
        let mut series = self.samples.select(selector, self.now_ms - LOOK_BACK_MS..=self.now_ms, self.now_ms);
        series.retain(|(labels, _)| !self.samples.is_stale(labels, self.now_ms));
        self.result("vector", &series, |mut labels, samples| {
            labels.remove("__name__");
            json!({"metric": labels, "value": pair(self.now_ms, seconds(samples[samples.len() - 1].time_ms))})
        })
    }

    fn raw_samples(&self, selector: &Selector, first_ms: u64, last_ms: u64) -> Value {
        self.result("matrix", &self.samples.select(selector, first_ms..=last_ms, self.now_ms), |labels, samples| {
            let values = samples.iter().map(|sample| pair(sample.time_ms, sample.value)).collect();
            Value::from_iter([("metric", json!(labels)), ("values", values)])
        })
    }

    /// Returns a row for each series that the view shows.
    fn result(&self, kind: &str, series: &[(&Labels, Vec<Sample>)], row: impl Fn(Labels, &[Sample]) -> Value) -> Value {
        let shown = series.iter().flat_map(|(labels, samples)| self.view.show(labels, samples, self.picked));
        let rows: Value = shown.map(|(labels, samples)| row(labels, &samples)).collect();
        Value::from_iter([("resultType", kind.into()), ("result", rows)])
    }
}

fn pair(time_ms: u64, value: f64) -> Value {
    json!([seconds(time_ms), value.to_string()])
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}
