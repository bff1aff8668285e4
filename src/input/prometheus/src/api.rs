//! The three kinds of queries that a source sends. None of them lets the server compute anything from the histograms.

use crate::error::Error;
use crate::exporters::{METRICS, VERSION_METRICS, counter_of};
use crate::horizon::Horizon;
use crate::labels::Labels;
use crate::memory::{Memory, RESPONSE_BYTES_MAX, Reservation};
use crate::response::{self, Newest, Response, Series};
use crate::scrapes::{START_TIME, SUFFIXES, UP};
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::environment::{Tasks, lock};
use hourmark_model::domain::MS_PER_HOUR;
use hourmark_model::format::PrometheusSelection;
use hourmark_otlp::histograms::unit_ns;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex};

/// The histograms with one of these words describe the monitoring itself or outgoing calls, or repeat a usual one.
const UNSUGGESTED: [&str; 7] =
    ["prometheus_", "alertmanager_", "grafana_", "thanos_", "client", "highr", "including_middlewares"];

/// The endings of the series that have buckets. A native histogram has none. Nor have the quantiles of a summary, which no query selects.
pub const BUCKET_SUFFIXES: [&str; 2] = ["", "_bucket"];

/// The jobs in one query. Proxies accept URLs of about 8 KB.
const JOBS_MAX: usize = 50;

/// A query that is too large is halved down to this length.
const RANGE_MS_MIN: u64 = 2000;

/// The most samples that the parts of a divided query may have together. They take about 100 MB.
const DIVIDED_SAMPLES_MAX: usize = 4_000_000;

/// By how much the memory for a response grows if that does not fit. The server computes each try in full, so there must be few.
const GROWTH: usize = 16;

/// Thanos would otherwise mix the samples of replicas, and both it and VictoriaMetrics would hide failures. Other servers ignore these.
const PARAMETERS: [(&str, &str); 4] =
    [("dedup", "false"), ("partial_response", "false"), ("deny_partial_response", "1"), ("nocache", "1")];

/// Reaches one server. `hourmark-sources` implements it.
#[async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Sends a GET for a path below `/api/v1/`. It reads at most `bytes_max` of the body. The error has no credentials.
    async fn get(&self, path: &str, query: &str, bytes_max: usize) -> Result<Response, String>;
}

/// The values that some labels may have.
type Choices<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// What a query asks for. Each kind has its own usual size.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Names,
    Newest,
    Targets,
    Scrapes,
}

/// One server, and what a source reads from it.
pub struct Api {
    transport: Arc<dyn Transport>,
    tasks: Tasks,
    memory: Memory,
    /// The JSON that the next query reserves memory for.
    expected_bytes: Mutex<BTreeMap<Subject, usize>>,
    pub(crate) selection: Arc<PrometheusSelection>,
    /// The names of the histograms, the preferred one first.
    pub(crate) metrics: Arc<[String]>,
}

impl Api {
    /// Creates the client. It parses responses on `tasks`.
    pub fn new(transport: Arc<dyn Transport>, tasks: &Tasks, memory: &Memory, selection: PrometheusSelection) -> Api {
        let metrics = selection.metric.clone().map_or_else(|| METRICS.map(str::to_owned).into(), |name| [name].into());
        let (tasks, memory, selection) = (tasks.clone(), memory.clone(), Arc::new(selection));
        Api { transport, tasks, memory, expected_bytes: Mutex::default(), selection, metrics }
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
        Ok(self
            .label_values(label, &self.selector(&any_of(names), &Choices::new()), times_ms)
            .await?
            .into_iter()
            .collect())
    }

    /// Returns the classic histograms whose names suggest that they have requests.
    pub(crate) async fn other_metrics(&self, times_ms: &Range<u64>) -> Result<Vec<String>, Error> {
        let matchers = self.selection.matchers.as_deref().map(|matchers| format!(",{matchers}")).unwrap_or_default();
        let selector = format!(r#"{{__name__=~".*(http|request|grpc_server).*_bucket"{matchers}}}"#);
        let names = self.label_values("__name__", &selector, times_ms).await?;
        let metrics = names.iter().filter_map(|name| name.strip_suffix("_bucket"));
        let is_suggested =
            |name: &&str| unit_ns(name, "").is_some() && !UNSUGGESTED.iter().any(|word| name.contains(word));
        Ok(metrics.filter(is_suggested).map(str::to_owned).collect())
    }

    /// Returns how far the scrapes of the current targets reach; `None` if the server has no such target.
    pub(crate) async fn horizon(&self, now_ms: u64) -> Result<Option<Horizon>, Error> {
        let jobs = Vec::from_iter(self.histogram_jobs(&(now_ms.saturating_sub(MS_PER_HOUR)..now_ms)).await?);
        let mut newest = Vec::new();
        for jobs in jobs.chunks(JOBS_MAX) {
            newest.extend(self.newest_scrapes(&of_jobs(jobs)).await?);
        }
        // If all services are gone, the other targets show that the server still works, so that their silence is noticed.
        if newest.is_empty() {
            newest = self.newest_scrapes(&Choices::new()).await?;
        }
        Ok(Horizon::of(&newest))
    }

    /// Returns some of the series that describe the scrapes of the jobs with histograms.
    pub(crate) async fn target_samples(&self, names: &[&str], times_ms: &Range<u64>) -> Result<Vec<Series>, Error> {
        let mut all = Vec::new();
        for jobs in Vec::from_iter(self.histogram_jobs(times_ms).await?).chunks(JOBS_MAX) {
            let selector = self.selector(&any_of(names), &of_jobs(jobs));
            all.extend(self.samples_in_parts(Subject::Targets, &selector, times_ms).await?.0);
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
    ) -> Result<(Vec<Series>, Reservation), Error> {
        let counters = BTreeSet::from_iter(self.metrics.iter().filter_map(|metric| counter_of(metric)));
        let names =
            [[UP, START_TIME].map(str::to_owned).into(), self.names(&SUFFIXES), Vec::from_iter(counters)].concat();
        let choices =
            ["job", "instance"].map(|name| (name, targets.iter().map(|target| target.get(name)).collect())).into();
        let selector = self.selector(&format!("{}|{VERSION_METRICS}", any_of(&names)), &choices);
        if may_divide {
            return self.samples_in_parts(Subject::Scrapes, &selector, times_ms).await;
        }
        let mut memory = self.reserve(Subject::Scrapes).await;
        Ok((self.samples((Subject::Scrapes, &mut memory), &selector, times_ms).await?, memory))
    }

    /// Like [`Api::samples`], but halves a time range that is too large. A series then appears once for each part.
    async fn samples_in_parts(
        &self,
        subject: Subject,
        selector: &str,
        times_ms: &Range<u64>,
    ) -> Result<(Vec<Series>, Reservation), Error> {
        let mut memory = self.reserve(subject).await;
        let mut all = Vec::new();
        let mut parts = vec![times_ms.clone()];
        while let Some(part) = parts.pop() {
            match self.samples((subject, &mut memory), selector, &part).await {
                Err(Error::TooLarge(_)) if part.end - part.start > RANGE_MS_MIN => {
                    memory.grow_to(RESPONSE_BYTES_MAX).await;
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
        Ok((all, memory))
    }

    /// Returns the raw samples of some series.
    async fn samples(
        &self,
        reserved: (Subject, &mut Reservation),
        selector: &str,
        times_ms: &Range<u64>,
    ) -> Result<Vec<Series>, Error> {
        let query = format!("{selector}[{}s]", (times_ms.end - times_ms.start) / 1000 + 2);
        let time = format!("{}.{:03}", times_ms.end / 1000, times_ms.end % 1000);
        let json = self.get(reserved, "query", &[("query", &query), ("time", &time)]).await?;
        let times_ms = times_ms.clone();
        self.compute(move || response::series(&json, &times_ms)).await
    }

    /// Runs work that takes too long for an async thread. A panic is a crash of the reader, and not of the node.
    pub(crate) async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let outcome = self.tasks.blocking(move || catch_unwind(AssertUnwindSafe(work))).await;
        outcome.unwrap_or_else(|panic| resume_unwind(panic))
    }

    async fn label_values(&self, label: &str, selector: &str, times_ms: &Range<u64>) -> Result<Vec<String>, Error> {
        let [start, end] = [times_ms.start / 1000, times_ms.end / 1000 + 1].map(|seconds| seconds.to_string());
        let parameters = [("match[]", selector), ("start", &start), ("end", &end)];
        let mut memory = self.reserve(Subject::Names).await;
        let json = self.get((Subject::Names, &mut memory), &format!("label/{label}/values"), &parameters).await?;
        self.compute(move || response::names(&json)).await
    }

    async fn newest_scrapes(&self, choices: &Choices<'_>) -> Result<Vec<Newest>, Error> {
        let up = self.selector(UP, choices);
        // In VictoriaMetrics, `timestamp` alone also returns the targets that are gone.
        let query = format!("timestamp({up}) and {up}");
        let mut memory = self.reserve(Subject::Newest).await;
        let json = self.get((Subject::Newest, &mut memory), "query", &[("query", &query)]).await?;
        self.compute(move || response::newest(&json)).await
    }

    async fn reserve(&self, subject: Subject) -> Reservation {
        let bytes = lock(&self.expected_bytes).get(&subject).copied().unwrap_or(0);
        self.memory.reserve(bytes).await
    }

    /// Returns the JSON of a response. If that does not fit its memory, it reserves more, and asks again.
    async fn get(
        &self,
        (subject, memory): (Subject, &mut Reservation),
        path: &str,
        parameters: &[(&str, &str)],
    ) -> Result<Bytes, Error> {
        let query =
            form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).extend_pairs(PARAMETERS).finish();
        loop {
            let bytes_max = memory.response_bytes();
            let response = self.transport.get(path, &query, bytes_max).await.map_err(Error::Server)?;
            let json = self.compute(move || response::body(response, bytes_max)).await?;
            // It shrinks slowly, because the small responses of new scrapes alternate with the large ones of the history.
            let expected = (2 * json.as_ref().map_or(bytes_max, Bytes::len)).max(bytes_max / 4 * 3);
            lock(&self.expected_bytes).insert(subject, expected);
            match json {
                Some(json) => return Ok(json),
                None if memory.grow_to(GROWTH * bytes_max).await => {}
                None => {
                    return Err(Error::TooLarge(format!("a response of Prometheus exceeds {} MiB", bytes_max >> 20)));
                }
            }
        }
    }

    /// `names` is a regular expression.
    fn selector(&self, names: &str, choices: &Choices<'_>) -> String {
        let matcher = |label: &str, pattern: &str| format!("{label}=~{}", serde_json::Value::from(pattern));
        let mut matchers = vec![matcher("__name__", names)];
        matchers.extend(choices.iter().map(|(label, values)| matcher(label, &any_of(values))));
        matchers.push(r#"quantile="""#.to_owned());
        matchers.extend(self.selection.matchers.clone());
        format!("{{{}}}", matchers.join(","))
    }
}

fn of_jobs(jobs: &[String]) -> Choices<'_> {
    [("job", jobs.iter().map(String::as_str).collect())].into()
}

/// Returns a regular expression in which each value stays text.
fn any_of(values: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let escape = |letter: char| r"\.+*?()|[]{}^$".contains(letter).then_some('\\').into_iter().chain([letter]);
    Vec::from_iter(values.into_iter().map(|value| String::from_iter(value.as_ref().chars().flat_map(escape)))).join("|")
}
