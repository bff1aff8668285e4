//! Shows what a source would count, and says why it cannot read some jobs. Stores nothing.

use crate::api::{Api, BUCKET_SUFFIXES};
use crate::labels::{APP, Labels, is_plain, resource};
use crate::ownership::{self, Host};
use crate::range::{self, INSTANCES_MAX, LOOK_BACK_MS};
use crate::response::Error;
use crate::rules::{self, MASK_MS_MAX, Pair, Scrape};
use crate::scrapes::{Scraped, Targets, as_point};
use hourmark_admin_api::{PrometheusApp, left_out_warning};
use hourmark_model::domain::{EventTime, MS_PER_HOUR};
use hourmark_model::format::PrometheusSource;
use hourmark_otlp::Rules;
use hourmark_otlp::histograms::{scraped_instance, unit_ns};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// One instance of each service is read, for at most this many services. The command must not take long for a large fleet.
const SAMPLED_MAX: usize = 200;

/// The sampling ends this long after the preview has begun, so that a slow server can still be added.
const SAMPLING_TIME_MAX: Duration = Duration::from_secs(8);

/// How far back jobs are looked for, at least and at most.
const JOBS_AGE_MS: Range<u64> = MS_PER_HOUR..7 * 24 * MS_PER_HOUR;

/// The most jobs or metrics that each kind of advice names.
const NAMED_MAX: usize = 10;

/// What a source would read.
#[derive(Default)]
pub struct Preview {
    /// The apps of the sampled instances.
    pub apps: Vec<PrometheusApp>,
    /// Whether each service was sampled.
    pub is_complete: bool,
    /// The jobs that only scrape the processes of other jobs, under other app names.
    pub repeated_jobs: BTreeSet<String>,
    /// What the source cannot count, and what to change.
    pub warnings: Vec<String>,
}

/// What the sampled scrapes show of an app.
#[derive(Default)]
struct Seen {
    metric: String,
    instances: usize,
    routes: BTreeSet<String>,
    has_unknown_outcome: bool,
    flaw: Option<String>,
}

/// Reads the newest scrape of one instance of each service. Fails if no job is usable. `api` must not ignore any job.
pub async fn preview(
    api: &Api,
    host: &dyn Host,
    name: &str,
    source: &PrometheusSource,
    now: EventTime,
) -> Result<Preview, String> {
    let deadline = Instant::now() + SAMPLING_TIME_MAX;
    let age_ms = now.0.saturating_sub(source.since.start().0).clamp(JOBS_AGE_MS.start, JOBS_AGE_MS.end);
    let warnings = check_jobs(api, &(now.0.saturating_sub(age_ms)..now.0)).await?;
    let mut preview = Preview { warnings, ..Preview::default() };
    let rules = Rules { splits_environments: source.selection.splits_environments, ..host.rules() };
    let app_label = source.selection.app_label.as_deref();
    let app_of = |target: &Labels, own: &Labels| Some(scraped_instance(&resource(target, own, app_label), &rules)?.app);

    // The node's clock may be behind the server's.
    let targets = range::targets(api, None, &(now.0.saturating_sub(LOOK_BACK_MS)..now.0 + MASK_MS_MAX)).await?;
    let services = preview.services(&targets, |target| app_of(target, &Labels::default()).unwrap_or_default());
    let mut seen: BTreeMap<String, Seen> = BTreeMap::new();
    let mut has_app_label = false;
    let mut sampled = 0;
    for page in Vec::from_iter(services.values().take(SAMPLED_MAX)).chunks(INSTANCES_MAX / 5) {
        let scrapes = Vec::from_iter(page.iter().map(|pairs| &pairs[0].scrape));
        let series = match timeout_at(deadline, range::histogram_samples(api, &scrapes)).await {
            Err(_) => break,
            // The reader would divide such a query.
            Ok(Err(Error::TooLarge(_))) => continue,
            Ok(series) => series?,
        };
        sampled += page.len();
        let (known, metrics) = (targets.clone(), api.metrics.clone());
        let scraped = api.compute(move || Scraped::default().with(series, &known, &metrics)).await;
        for pairs in page {
            let target = &pairs[0].scrape.target;
            let histograms = scraped.step(&pairs[0], &api.metrics).new;
            if histograms.is_empty() && scraped.has_target(target) {
                preview.warnings.push(format!(
                    "the samples of job {:?} lack the time of their scrape, and may not count: set honor_timestamps to false",
                    target.get("job")
                ));
            }
            let mut apps = BTreeSet::new();
            for (key, histogram) in histograms {
                has_app_label |= target.pairs().chain(key.labels.as_exposed()).any(|(name, _)| Some(name) == app_label);
                let Some(app) = app_of(target, &key.labels) else { continue };
                let point = as_point(key, histogram, &api.metrics);
                let own = seen.entry(app.clone()).or_default();
                own.instances += if apps.insert(app) { pairs.len() } else { 0 };
                point.metric.clone_into(&mut own.metric);
                own.routes.extend(point.route());
                own.has_unknown_outcome |= !point.has_outcome();
                own.flaw = own.flaw.take().or(point.flaw().map(|flaw| flaw.to_string()));
            }
        }
    }
    preview.is_complete = sampled == services.len();
    if !preview.is_complete {
        preview
            .warnings
            .push(format!("the preview has only {sampled} of {} services; the source reads all", services.len()));
    }
    if let Some(label) = app_label.filter(|_| preview.is_complete && !has_app_label && !seen.is_empty()) {
        return Err(format!(
            "no request histogram has the label {label:?}: give --app the name of a label, such as job"
        ));
    }
    preview.describe(host, name, source, seen).await?;
    Ok(preview)
}

/// Returns the jobs whose histograms can be read, and advice for the others.
pub async fn usable_jobs(api: &Api, times_ms: &Range<u64>) -> Result<(BTreeSet<String>, Vec<String>), Error> {
    let with_buckets = api.histogram_jobs(times_ms).await?;
    let scraped = api.jobs(&["up".to_owned()], times_ms).await?;
    // In Kubernetes, one job has many apps.
    let mut summaries = BTreeMap::new();
    for label in APP.iter().copied().chain(api.selection.app_label.as_deref().filter(|label| is_plain(label))) {
        let with_sums = api.values(label, &api.names(&["_sum"]), times_ms).await?;
        if !with_sums.is_empty() {
            let with_buckets = api.values(label, &api.names(&BUCKET_SUFFIXES), times_ms).await?;
            summaries.extend(with_sums.difference(&with_buckets).map(|name| (name.clone(), label)));
        }
    }
    let summaries = summaries.into_iter().take(NAMED_MAX).map(|(name, label)| {
        format!(
            "{label} {name:?} is left out, because it has a summary, whose quantiles cannot be merged. Make it a histogram. In Spring Boot, \
             set management.metrics.distribution.percentiles-histogram.http.server.requests=true"
        )
    });
    let pushed = with_buckets.difference(&scraped).take(NAMED_MAX).map(|job| {
        format!(
            "job {job:?} is left out, because it has no series `up`. If its metrics are federated, read the Prometheus that scrapes \
             it. With --select, name only labels of the targets"
        )
    });
    Ok((&with_buckets & &scraped, summaries.chain(pushed).collect()))
}

/// Says why a source ignores a job.
pub fn explain_repeated(job: &str) -> String {
    format!(
        "job {job:?} is left out, because other jobs scrape the same processes. If that changes, repeat `hourmark source add`"
    )
}

/// Returns the advice for the jobs that cannot be read. Fails if that is all of them.
async fn check_jobs(api: &Api, times_ms: &Range<u64>) -> Result<Vec<String>, String> {
    let (jobs, mut advice) = usable_jobs(api, times_ms).await?;
    let names = api.metrics.join(", ");
    let mut others = api.other_metrics(times_ms).await.unwrap_or_default();
    others.retain(|other| !api.metrics.contains(other));
    others.truncate(NAMED_MAX);
    if !others.is_empty() && (jobs.is_empty() || api.selection.metric.is_none()) {
        advice.push(format!(
            "these histograms are not read; if one has your requests, add a source with --metric: {}",
            others.join(", ")
        ));
    }
    if !jobs.is_empty() {
        let has_unit = api.metrics.iter().all(|metric| unit_ns(metric, "").is_some());
        let no_unit =
            || format!("the unit of {names} is unknown: its name needs one, such as _seconds or _milliseconds");
        return has_unit.then_some(advice).ok_or_else(no_unit);
    }
    let selected = if api.selection.matchers.is_some() { " that --select matches" } else { "" };
    let advice = if advice.is_empty() { "name yours with --metric".to_owned() } else { advice.join("; ") };
    Err(format!("Prometheus has no usable histogram{selected} with one of the names {names}; {advice}"))
}

impl Preview {
    /// Returns the newest counted scrape of each target, by job and app. Notes the targets that repeat others.
    fn services(
        &mut self,
        targets: &Targets,
        app_of: impl Fn(&Labels) -> String,
    ) -> BTreeMap<(String, String), Vec<Pair>> {
        let mut services: BTreeMap<(String, String), Vec<Pair>> = BTreeMap::new();
        let mut masked = BTreeSet::new();
        let service_of = |scrape: &Scrape| (scrape.target.get("job").to_owned(), app_of(&scrape.target));
        for (instance, scrapes) in &targets.scrapes {
            let pairs = rules::pair(scrapes);
            let newest = BTreeMap::from_iter(scrapes.iter().map(|scrape| (&scrape.target, scrape)));
            let mut jobs_without_start = BTreeSet::new();
            for scrape in newest.into_values() {
                // A job that was just renamed is also masked for a while, but only by scrapes from before its first one.
                let first = scrapes.iter().find(|other| other.target == scrape.target);
                let has_rival = pairs.last().is_some_and(|pair| Some(&pair.scrape) > first);
                if has_rival && pairs.iter().all(|pair| pair.scrape != *scrape) {
                    masked.insert(service_of(scrape));
                } else {
                    services
                        .entry(service_of(scrape))
                        .or_default()
                        .push(Pair { previous: None, scrape: scrape.clone() });
                }
                jobs_without_start.extend(scrape.start_ms.is_none().then(|| scrape.target.get("job")));
            }
            if jobs_without_start.len() > 1 && self.warnings.len() < NAMED_MAX {
                self.warnings.push(format!(
                    "the jobs {jobs_without_start:?} scrape {instance:?}, which has no process_start_time_seconds. If that is one \
                     process, its requests count for each job: leave one out with --select 'job!=\"NAME\"'"
                ));
            }
        }
        // Such a job's app would get only the requests of the gaps in the other job's scrapes.
        let is_repeated =
            |(job, app): &(String, String)| services.keys().all(|(other, name)| other != job && name != app);
        self.repeated_jobs = masked.iter().filter(|service| is_repeated(service)).map(|(job, _)| job.clone()).collect();
        self.warnings.extend(self.repeated_jobs.iter().map(|job| explain_repeated(job)));

        for ((_, app), pairs) in &mut services {
            pairs.sort_by_key(|pair| std::cmp::Reverse(pair.scrape.time_ms));
            let namespaces = BTreeSet::from_iter(pairs.iter().map(|pair| pair.scrape.target.get("namespace")));
            self.warnings.extend((namespaces.len() > 1).then(|| {
                format!("{app:?} combines the namespaces {namespaces:?}. To read one of them, add --select 'namespace=\"NAME\"'")
            }));
        }
        services
    }

    async fn describe(
        &mut self,
        host: &dyn Host,
        name: &str,
        source: &PrometheusSource,
        seen: BTreeMap<String, Seen>,
    ) -> Result<(), String> {
        let free = ownership::free_apps(host, seen.keys().cloned().collect(), source.since).await?;
        let settings = host.rules().cluster;
        if seen.is_empty() && self.is_complete {
            self.warnings.push("no target has shown a request histogram in the last six minutes".to_owned());
        }
        for (app_id, Seen { metric, instances, routes, has_unknown_outcome, flaw }) in seen {
            let is_own =
                settings.histograms_of(&app_id).any(|period| period.is_of(Some(source.id)) && period.to.is_none());
            let counted = is_own
                || (free.contains_key(&app_id) && !ownership::has_claimed(&settings.histograms, source.id, &app_id));
            if counted {
                self.warnings
                    .extend(flaw.map(|flaw| format!("some requests of {app_id:?} cannot count, because {flaw}")));
                self.warnings.extend(has_unknown_outcome.then(|| {
                    format!("the errors of {app_id:?} are unknown, because its histogram has no status: give it a label `status`")
                }));
            }
            self.apps.push(PrometheusApp { app_id, metric, instances, routes: routes.len(), counted });
        }
        let left_out = Vec::from_iter(self.apps.iter().filter(|app| !app.counted).map(|app| app.app_id.clone()));
        self.warnings.extend(left_out_warning(name, &left_out));
        Ok(())
    }
}
