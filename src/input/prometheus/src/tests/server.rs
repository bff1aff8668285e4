//! A Prometheus in memory, and the processes that it scrapes.

use crate::api::Transport;
use crate::response::Response;
use async_trait::async_trait;
use hourmark_ingest_testing::NOON_MS;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub const BEGIN_MS: u64 = NOON_MS;
pub const INTERVAL_MS: u64 = 15_000;

type LabelMap = BTreeMap<String, String>;

#[derive(Clone, Default)]
pub struct Server {
    pub series: BTreeMap<LabelMap, Vec<(u64, f64)>>,
    /// A query for more fails.
    pub samples_max: usize,
}

pub struct Process {
    instance: String,
    /// The label sets under which it is scraped, such as `job=a;job=b,zone=eu`. Each is scraped a second after the one before it.
    pub targets: String,
    pub now_ms: u64,
    pub start_ms: Option<u64>,
    pub route: String,
    /// Where its next requests fall.
    pub bucket: usize,
    counts: BTreeMap<String, [u64; 2]>,
}

impl Process {
    pub fn new(instance: &str) -> Process {
        let (instance, targets, route) = (instance.to_owned(), "job=a".to_owned(), "/cart".to_owned());
        Process {
            instance,
            targets,
            now_ms: BEGIN_MS,
            start_ms: Some(BEGIN_MS),
            route,
            bucket: 0,
            counts: BTreeMap::new(),
        }
    }

    pub fn serve(&mut self, status: &str, count: u64) {
        self.counts.entry(status.to_owned()).or_default()[self.bucket] += count;
    }

    pub fn restart(&mut self) {
        self.counts.clear();
        self.start_ms = self.start_ms.map(|_| self.now_ms + INTERVAL_MS / 2);
    }

    /// Moves on to its next scrape, and returns the time and the labels for each of its targets.
    fn tick(&mut self) -> Vec<(u64, LabelMap)> {
        self.now_ms += INTERVAL_MS;
        let labels = |target: &str| {
            let pairs =
                target.split(',').filter_map(|pair| pair.split_once('=')).chain([("instance", &*self.instance)]);
            pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
        };
        (self.now_ms..).step_by(1000).zip(self.targets.split(';').map(labels)).collect()
    }
}

impl Server {
    pub fn end_ms(&self) -> u64 {
        self.series.values().flatten().map(|(time_ms, _)| time_ms + 1).max().unwrap_or(BEGIN_MS)
    }

    pub fn scrape(&mut self, process: &mut Process) {
        self.scrape_without(process, "");
    }

    pub fn scrape_without(&mut self, process: &mut Process, lost_status: &str) {
        for (time_ms, target) in process.tick() {
            let mut add = |name: &str, own: &[(&str, &str)], value| self.add(name, &target, own, (time_ms, value));
            add("up", &[], 1.0);
            process
                .start_ms
                .into_iter()
                .for_each(|start_ms| add("process_start_time_seconds", &[], start_ms as f64 / 1000.0));
            for (status, [fast, slow]) in process.counts.iter().filter(|(status, _)| *status != lost_status) {
                let own = [("route", &*process.route), ("status", status)];
                for (le, count) in [("1", *fast), ("+Inf", fast + slow)] {
                    add("http_request_duration_seconds_bucket", &[own[0], own[1], ("le", le)], count as f64);
                }
                add("http_request_duration_seconds_sum", &own, *fast as f64 / 2.0 + *slow as f64 * 2.0);
            }
        }
    }

    pub fn miss(&mut self, process: &mut Process) {
        process.tick().into_iter().for_each(|(time_ms, target)| self.add("up", &target, &[], (time_ms, 0.0)));
    }

    fn add(&mut self, name: &str, target: &LabelMap, own: &[(&str, &str)], sample: (u64, f64)) {
        let mut labels = target.clone();
        labels
            .extend(own.iter().chain(&[("__name__", name)]).map(|(name, value)| (name.to_string(), value.to_string())));
        self.series.entry(labels).or_default().push(sample);
    }

    /// Like Prometheus 2, it includes the start of a range.
    fn select(&self, selector: &str, first_ms: u64, last_ms: u64) -> Vec<(&LabelMap, Vec<(f64, String)>)> {
        let matchers = selector.trim_matches(['{', '}']).split(',').filter_map(|matcher| matcher.split_once("=~"));
        let matchers = Vec::from_iter(matchers.map(|(name, values)| (name, values.replace(['"', '\\'], ""))));
        let matches = |labels: &LabelMap| {
            matchers
                .iter()
                .all(|(name, values)| values.split('|').any(|value| labels.get(*name).is_some_and(|own| own == value)))
        };
        let found = self.series.iter().filter(|(labels, _)| matches(labels)).map(|(labels, samples)| {
            let within = samples.iter().filter(|(time_ms, _)| (first_ms..=last_ms).contains(time_ms));
            (labels, Vec::from_iter(within.map(|(time_ms, value)| (*time_ms as f64 / 1000.0, value.to_string()))))
        });
        found.filter(|(_, samples)| !samples.is_empty()).collect()
    }
}

#[async_trait]
impl Transport for Server {
    async fn get(&self, path: &str, query: &str) -> Result<Response, String> {
        let parameters: BTreeMap<_, _> = form_urlencoded::parse(query.as_bytes()).collect();
        let as_ms = |seconds: &str| (seconds.parse::<f64>().unwrap() * 1000.0).round() as u64;
        let respond =
            |status, body: Value| Ok(Response { status, is_gzip: false, body: Some(body.to_string().into()) });
        if path == "label/job/values" {
            // A real server answers from the index of whole blocks.
            let found = self.select(&parameters["match[]"], 0, u64::MAX);
            return respond(
                200,
                json!({"status": "success", "data": BTreeSet::from_iter(found.iter().map(|(labels, _)| &labels["job"]))}),
            );
        }
        let (selector, length) = parameters["query"].rsplit_once('[').unwrap();
        let last_ms = as_ms(&parameters["time"]);
        let found = self.select(selector, last_ms - as_ms(length.trim_end_matches("s]")), last_ms);
        if found.iter().map(|(_, samples)| samples.len()).sum::<usize>() > self.samples_max {
            return respond(422, json!({"status": "error", "error": "query processing would load too many samples"}));
        }
        let result =
            Vec::from_iter(found.into_iter().map(|(labels, samples)| json!({"metric": labels, "values": samples})));
        respond(200, json!({"status": "success", "data": {"result": result}}))
    }
}
