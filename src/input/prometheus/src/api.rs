//! The three kinds of queries that a source sends. None of them lets the server compute anything from the histograms.

use crate::error::Error;
use crate::labels::Labels;
use crate::response::{self, Response, Series};
use crate::scrapes::{START_TIME, SUFFIXES, UP};
use async_trait::async_trait;
use cluster_base::environment::Tasks;
use hourmark_model::domain::{MS_PER_HOUR, MS_PER_MINUTE};
use hourmark_model::format::PrometheusSelection;
use hourmark_otlp::histograms::unit_ns;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

/// The request histograms of the usual clients, the preferred one first.
const METRICS: [&str; 7] = [
    "http_server_request_duration_seconds",
    "http_server_requests_seconds",
    "http_request_duration_seconds",
    "http_server_request_duration",
    "http_server_duration_milliseconds",
    "flask_http_request_duration_seconds",
    "starlette_request_duration_seconds",
];

/// The histograms with one of these words describe the monitoring itself or outgoing calls, or repeat a usual one.
const UNSUGGESTED: [&str; 6] = ["prometheus_", "alertmanager_", "grafana_", "thanos_", "client", "highr"];

/// The endings of the series that have buckets. A native histogram has none. Nor have the quantiles of a summary, which no query selects.
pub const BUCKET_SUFFIXES: [&str; 2] = ["", "_bucket"];

/// The jobs in one query. Proxies accept URLs of about 8 KB.
const JOBS_MAX: usize = 50;

/// A query that is too large is halved down to this length.
const RANGE_MS_MIN: u64 = 2000;

/// The most samples that the parts of a divided query may have together. They take about 100 MB.
const DIVIDED_SAMPLES_MAX: usize = 4_000_000;

/// A scrape has the time at which it began, and becomes visible when it has ended. Its default timeout is 10 seconds.
const SETTLE_MS: u64 = 15_000;

/// How long a target without a new scrape holds the source back.
const HOLD_MS_MAX: u64 = 2 * MS_PER_MINUTE;

/// Thanos would otherwise mix the samples of replicas, and both it and VictoriaMetrics would hide failures. Other servers ignore these.
const PARAMETERS: [(&str, &str); 4] =
    [("dedup", "false"), ("partial_response", "false"), ("deny_partial_response", "1"), ("nocache", "1")];

/// Reaches one server. `hourmark-sources` implements it.
#[async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Sends a GET for a path below `/api/v1/`. The error is a message without credentials.
    async fn get(&self, path: &str, query: &str) -> Result<Response, String>;
}

/// The values that some labels may have.
type Choices<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// One server, and what a source reads from it.
pub struct Api {
    transport: Arc<dyn Transport>,
    tasks: Tasks,
    pub(crate) selection: Arc<PrometheusSelection>,
    /// The names of the histograms, the preferred one first.
    pub(crate) metrics: Arc<[String]>,
}

impl Api {
    /// Creates the client. It parses responses on `tasks`.
    pub fn new(transport: Arc<dyn Transport>, tasks: &Tasks, selection: PrometheusSelection) -> Api {
        let metrics = selection.metric.clone().map_or_else(|| METRICS.map(str::to_owned).into(), |name| [name].into());
        Api { transport, tasks: tasks.clone(), selection: Arc::new(selection), metrics }
    }

    /// Returns the names of all metrics with each of these endings.
    pub(crate) fn names(&self, suffixes: &[&str]) -> Vec<String> {
        self.metrics.iter().flat_map(|metric| suffixes.iter().map(move |suffix| format!("{metric}{suffix}"))).collect()
    }

    /// Returns the jobs that have one of the histograms. Like [`Api::jobs`], it may return too many.
    pub(crate) async fn histogram_jobs(&self, times_ms: &Range<u64>) -> Result<BTreeSet<String>, Error> {
        self.jobs(&self.names(&BUCKET_SUFFIXES), times_ms).await
    }

    /// Returns the jobs that have a series with one of these names. A server may add those of the surrounding hours.
    pub(crate) async fn jobs(&self, names: &[String], times_ms: &Range<u64>) -> Result<BTreeSet<String>, Error> {
        Ok(&self.values("job", names, times_ms).await? - &self.selection.ignored_jobs)
    }

    /// Like [`Api::jobs`] for any label.
    pub(crate) async fn values(
        &self,
        label: &str,
        names: &[String],
        times_ms: &Range<u64>,
    ) -> Result<BTreeSet<String>, Error> {
        Ok(self.label_values(label, &self.selector(names, &Choices::new()), times_ms).await?.into_iter().collect())
    }

    /// Returns the classic histograms whose names suggest that they have requests.
    pub(crate) async fn other_metrics(&self, times_ms: &Range<u64>) -> Result<Vec<String>, Error> {
        let matchers = self.selection.matchers.as_deref().map(|matchers| format!(",{matchers}")).unwrap_or_default();
        let selector = format!(r#"{{__name__=~".*(http|request).*_bucket"{matchers}}}"#);
        let names = self.label_values("__name__", &selector, times_ms).await?;
        let metrics = names.iter().filter_map(|name| name.strip_suffix("_bucket"));
        let is_suggested =
            |name: &&str| unit_ns(name, "").is_some() && !UNSUGGESTED.iter().any(|word| name.contains(word));
        Ok(metrics.filter(is_suggested).map(str::to_owned).collect())
    }

    /// Returns the time before which the scrapes of all current targets are visible; `None` if the server has no such target.
    ///
    /// The node's clock must not decide, because a server can be behind, or can receive its samples late.
    pub(crate) async fn complete_until(&self, now_ms: u64) -> Result<Option<u64>, Error> {
        let jobs = Vec::from_iter(self.histogram_jobs(&(now_ms.saturating_sub(MS_PER_HOUR)..now_ms)).await?);
        let mut newest_ms = Vec::new();
        for jobs in jobs.chunks(JOBS_MAX) {
            newest_ms.extend(self.newest_scrapes(&of_jobs(jobs)).await?);
        }
        // If all services are gone, the other targets show that the server still works, so that their silence is noticed.
        if newest_ms.is_empty() {
            newest_ms = self.newest_scrapes(&Choices::new()).await?;
        }
        let latest_ms = newest_ms.iter().copied().max().unwrap_or(0);
        let oldest_ms = newest_ms.into_iter().filter(|time_ms| time_ms + HOLD_MS_MAX >= latest_ms).min();
        Ok(oldest_ms.map(|time_ms| time_ms.saturating_sub(SETTLE_MS)))
    }

    /// Returns some of the series that describe the scrapes of the jobs with histograms.
    pub(crate) async fn target_samples(&self, names: &[&str], times_ms: &Range<u64>) -> Result<Vec<Series>, Error> {
        let names = Vec::from_iter(names.iter().map(|name| (*name).to_owned()));
        let mut all = Vec::new();
        for jobs in Vec::from_iter(self.histogram_jobs(times_ms).await?).chunks(JOBS_MAX) {
            all.extend(self.samples_in_parts(&names, &of_jobs(jobs), times_ms).await?);
        }
        Ok(all)
    }

    /// Returns the histograms of some targets, and perhaps of others. One query also has the series that describe their scrapes, because a
    /// second one could reach another replica. `may_divide` allows several queries for parts of the time.
    pub(crate) async fn scrape_samples(
        &self,
        targets: &[&Labels],
        times_ms: &Range<u64>,
        may_divide: bool,
    ) -> Result<Vec<Series>, Error> {
        let names = [[UP, START_TIME].map(str::to_owned).into(), self.names(&SUFFIXES)].concat();
        let choices =
            ["job", "instance"].map(|name| (name, targets.iter().map(|target| target.get(name)).collect())).into();
        match may_divide {
            true => self.samples_in_parts(&names, &choices, times_ms).await,
            false => self.samples(&names, &choices, times_ms).await,
        }
    }

    /// Like [`Api::samples`], but halves a time range that is too large. A series then appears once for each part.
    async fn samples_in_parts(
        &self,
        names: &[String],
        choices: &Choices<'_>,
        times_ms: &Range<u64>,
    ) -> Result<Vec<Series>, Error> {
        let mut all = Vec::new();
        let mut parts = vec![times_ms.clone()];
        while let Some(part) = parts.pop() {
            match self.samples(names, choices, &part).await {
                Err(Error::TooLarge(_)) if part.end - part.start > RANGE_MS_MIN => {
                    let middle = part.start.midpoint(part.end);
                    parts.extend([middle..part.end, part.start..middle]);
                }
                outcome => all.extend(outcome?),
            }
            if all.iter().map(Series::samples).sum::<usize>() > DIVIDED_SAMPLES_MAX {
                return Err(Error::TooLarge(
                    "the targets have too many samples; divide them among sources with --select".to_owned(),
                ));
            }
        }
        Ok(all)
    }

    /// Returns the raw samples of the series with these names.
    async fn samples(
        &self,
        names: &[String],
        choices: &Choices<'_>,
        times_ms: &Range<u64>,
    ) -> Result<Vec<Series>, Error> {
        let query = format!("{}[{}s]", self.selector(names, choices), (times_ms.end - times_ms.start) / 1000 + 2);
        let time = format!("{}.{:03}", times_ms.end / 1000, times_ms.end % 1000);
        let times_ms = times_ms.clone();
        self.get("query", &[("query", &query), ("time", &time)], move |json| response::series(json, &times_ms)).await
    }

    /// Runs work that takes too long for an async thread. A panic is a crash of the reader, and not of the node.
    pub(crate) async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let outcome = self.tasks.blocking(move || catch_unwind(AssertUnwindSafe(work))).await;
        outcome.unwrap_or_else(|panic| resume_unwind(panic))
    }

    async fn label_values(&self, label: &str, selector: &str, times_ms: &Range<u64>) -> Result<Vec<String>, Error> {
        let [start, end] = [times_ms.start / 1000, times_ms.end / 1000 + 1].map(|seconds| seconds.to_string());
        let parameters = [("match[]", selector), ("start", &start), ("end", &end)];
        self.get(&format!("label/{label}/values"), &parameters, response::names).await
    }

    async fn newest_scrapes(&self, choices: &Choices<'_>) -> Result<Vec<u64>, Error> {
        let up = self.selector(&[UP.to_owned()], choices);
        // In VictoriaMetrics, `timestamp` alone also returns the targets that are gone.
        self.get("query", &[("query", &format!("timestamp({up}) and {up}"))], response::times).await
    }

    async fn get<T: Send + 'static>(
        &self,
        path: &str,
        parameters: &[(&str, &str)],
        parse: impl FnOnce(&[u8]) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let query =
            form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).extend_pairs(PARAMETERS).finish();
        let response = self.transport.get(path, &query).await.map_err(Error::Server)?;
        self.compute(move || parse(&response::body(response)?)).await
    }

    fn selector(&self, names: &[String], choices: &Choices<'_>) -> String {
        let mut matchers = vec![one_of("__name__", names.iter().map(String::as_str))];
        matchers.extend(choices.iter().map(|(label, values)| one_of(label, values.iter().copied())));
        matchers.push(r#"quantile="""#.to_owned());
        matchers.extend(self.selection.matchers.clone());
        format!("{{{}}}", matchers.join(","))
    }
}

fn of_jobs(jobs: &[String]) -> Choices<'_> {
    [("job", jobs.iter().map(String::as_str).collect())].into()
}

/// Returns a matcher in which each value stays text.
fn one_of<'a>(label: &str, values: impl Iterator<Item = &'a str>) -> String {
    let escaped = |value: &str| {
        let escape = |letter: char| r"\.+*?()|[]{}^$".contains(letter).then_some('\\').into_iter().chain([letter]);
        String::from_iter(value.chars().flat_map(escape))
    };
    format!("{label}=~{}", serde_json::Value::from(Vec::from_iter(values.map(escaped)).join("|")))
}
