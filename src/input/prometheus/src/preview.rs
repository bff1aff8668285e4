//! Shows what a source would count, and says why it cannot read some jobs. Stores nothing.

use crate::api::{Api, BUCKET_SUFFIXES};
use crate::error::Error;
use crate::labels::{APP, Labels, is_plain};
use crate::pages::INSTANCES_MAX;
use crate::periods::{self, Host};
use crate::position::{offset_at, time_of};
use crate::samples::Naming;
use crate::scrapes::{START_TIME, Target, Targets, UP, assemble};
use crate::streams::as_point;
use crate::twins::{self, OVERLAP_MS};
use hourmark_admin_api::{PrometheusApp, left_out_warning};
use hourmark_model::domain::{EventTime, MS_PER_HOUR, Minute};
use hourmark_model::format::PrometheusSource;
use hourmark_otlp::Rules;
use hourmark_otlp::histograms::{Flaw, Kind, LOOK_BACK_MS, unit_ns};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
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

/// The usual first segments of the paths for scrapes and health probes.
const PROBES: [&str; 8] = ["metrics", "actuator", "health", "healthz", "healthcheck", "livez", "ready", "readyz"];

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

/// The targets of one job and app.
#[derive(Default)]
struct Service<'a> {
    /// The most recently scraped one first.
    targets: Vec<(&'a Labels, &'a Target)>,
    /// Whether the start time of each is also that of a target which sorts before it.
    may_repeat: bool,
}

/// What the sampled scrapes show of an app.
#[derive(Default)]
struct Seen {
    metric: String,
    instances: BTreeSet<String>,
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
) -> Result<Preview, Error> {
    let began = Instant::now();
    let deadline = began + SAMPLING_TIME_MAX;
    let age_ms = now.0.saturating_sub(source.since.start().0).clamp(JOBS_AGE_MS.start, JOBS_AGE_MS.end);
    let mut warnings = check_jobs(api, &(now.0.saturating_sub(age_ms)..now.0)).await?;
    let horizon = api.horizon(now.0).await?;
    warnings
        .extend(horizon.and_then(|horizon| horizon.advice(now..EventTime(now.0 + began.elapsed().as_millis() as u64))));
    let mut preview = Preview { warnings, ..Preview::default() };
    let rules = Rules { splits_environments: source.selection.splits_environments, ..host.rules() };
    let app_label = source.selection.app_label.as_deref();
    let naming = Naming { rules, metrics: api.metrics.clone(), app_label: app_label.map(str::to_owned) };

    // The node's clock may be behind the server's.
    let series =
        api.target_samples(&[UP, START_TIME], &(now.0.saturating_sub(LOOK_BACK_MS)..now.0 + 2 * OVERLAP_MS)).await?;
    let targets = api.compute(move || Targets::new(&series)).await;
    let services = preview.services(&targets, &naming);
    let mut seen: BTreeMap<String, Seen> = BTreeMap::new();
    let mut repeating = BTreeSet::new();
    let mut has_app_label = false;
    let mut sampled = 0;
    let wanted = Vec::from_iter(services.iter().take(SAMPLED_MAX));
    let mut pages = VecDeque::from_iter(wanted.chunks(INSTANCES_MAX / 5));
    while let Some(page) = pages.pop_front() {
        let newest = || page.iter().map(|(_, service)| service.targets[0]);
        let with_twins =
            Vec::from_iter(newest().flat_map(|(target, _)| targets.by_instance[target.get("instance")].keys()));
        let times_ms = || newest().map(|(_, target)| target.last_ms);
        let times_ms = times_ms().min().unwrap_or(0).saturating_sub(OVERLAP_MS)..times_ms().max().unwrap_or(0) + 1;
        let (series, _memory) = match timeout_at(deadline, api.scrape_samples(&with_twins, &times_ms, false)).await {
            Err(_) => break,
            Ok(Err(Error::TooLarge(_))) => {
                match page {
                    [((_, app), _)] => {
                        preview.warnings.push(format!("{app:?} may be skipped, because {}", Flaw::TooManySeries))
                    }
                    _ => pages.extend(page.chunks(1)),
                }
                continue;
            }
            Ok(series) => series?,
        };
        sampled += page.len();
        let own = naming.clone();
        let scrapes =
            api.compute(move || twins::mask(&assemble(series, &own.metrics), |scrape| own.first_app(scrape))).await;
        for (key, service) in page {
            let Some(scrape) = scrapes.iter().rfind(|scrape| scrape.target == *service.targets[0].0) else { continue };
            // If the other job has ended before this one began, it was only renamed.
            if scrape.copy_of.is_some() && service.may_repeat && service.targets[0].1.first_ms < Some(scrape.time_ms) {
                repeating.insert(*key);
                continue;
            }
            for (key, histogram) in scrape.histograms.iter() {
                has_app_label |=
                    scrape.target.pairs().chain(key.labels.as_exposed()).any(|(name, _)| Some(name) == app_label);
                let Some(instance) = naming.instance(&scrape.target, &key.labels) else { continue };
                let point = as_point(key, histogram, &api.metrics);
                if key.kind == Kind::Lender || !point.counts(&naming.rules) {
                    continue;
                }
                let own = seen.entry(instance.app).or_default();
                if !own.instances.contains(scrape.target.get("instance")) {
                    own.instances.extend(service.targets.iter().map(|(target, _)| target.get("instance").to_owned()));
                }
                point.metric.clone_into(&mut own.metric);
                own.routes.extend(point.route());
                own.has_unknown_outcome |= !point.has_outcome();
                own.flaw = own
                    .flaw
                    .take()
                    .or(point.flaw().filter(|_| key.kind == Kind::Histogram).map(|flaw| flaw.to_string()));
            }
        }
    }
    // Such a job's app would get only the requests of the gaps in the other job's scrapes.
    let is_repeated = |job: &String| services.keys().all(|service| service.0 != *job || repeating.contains(service));
    preview.repeated_jobs = repeating.iter().map(|(job, _)| job.clone()).filter(is_repeated).collect();
    preview.warnings.extend(preview.repeated_jobs.iter().map(|job| explain_repeated(job)));
    preview.is_complete = sampled == services.len();
    if !preview.is_complete {
        preview
            .warnings
            .push(format!("the preview has only {sampled} of {} services; the source reads all", services.len()));
    }
    if let Some(label) = app_label.filter(|_| preview.is_complete && !has_app_label && !seen.is_empty()) {
        let why = format!("no request histogram has the label {label:?}: give --app the name of a label, such as job");
        return Err(Error::Selection(why));
    }
    preview.describe(host, (name, source), Minute::at(now), seen).await?;
    Ok(preview)
}

/// Returns the jobs whose histograms can be read, and advice for the others.
pub async fn usable_jobs(api: &Api, times_ms: &Range<u64>) -> Result<(BTreeSet<String>, Vec<String>), Error> {
    let with_buckets = api.histogram_jobs(times_ms).await?;
    let scraped = api.jobs(&[UP.to_owned()], times_ms).await?;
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

/// Says how to leave out the scrapes and the health probes among some routes, if there are any.
fn explain_probes<'a>(routes: impl Iterator<Item = &'a String>) -> Option<String> {
    let first_segments = BTreeSet::from_iter(routes.filter_map(|route| route.split('/').nth(1)));
    let found = PROBES.iter().filter(|probe| first_segments.contains(*probe));
    let flags = found.map(|probe| format!(" --route '/{probe}*'")).reduce(|all, flag| all + &flag)?;
    Some(format!(
        "scrapes or health probes count as requests. To leave them out, first run `hourmark otlp exclude{flags}`"
    ))
}

/// Returns the advice for the jobs that cannot be read. Fails if that is all of them.
async fn check_jobs(api: &Api, times_ms: &Range<u64>) -> Result<Vec<String>, Error> {
    let (jobs, mut advice) = usable_jobs(api, times_ms).await?;
    let names = api.metrics.join(", ");
    let mut others = api.other_metrics(times_ms).await.unwrap_or_default();
    others.retain(|other| !api.metrics.contains(other));
    others.truncate(NAMED_MAX);
    if !others.is_empty() && (jobs.is_empty() || api.selection.metric.is_none()) {
        advice.push(format!(
            "these histograms are not read; if one has requests that the others lack, add a source with --metric: {}",
            others.join(", ")
        ));
    }
    if !jobs.is_empty() {
        let has_unit = api.metrics.iter().all(|metric| unit_ns(metric, "").is_some());
        let no_unit =
            || format!("the unit of {names} is unknown: its name needs one, such as _seconds or _milliseconds");
        return has_unit.then_some(advice).ok_or_else(no_unit).map_err(Error::Selection);
    }
    let selected = if api.selection.matchers.is_some() { " that --select matches" } else { "" };
    let advice = if advice.is_empty() { "name yours with --metric".to_owned() } else { advice.join("; ") };
    Err(Error::Selection(format!(
        "Prometheus has no usable histogram{selected} with one of the names {names}; {advice}"
    )))
}

impl Preview {
    /// Returns the targets that have answered, by job and app.
    fn services<'a>(&mut self, targets: &'a Targets, naming: &Naming) -> BTreeMap<(String, String), Service<'a>> {
        let mut services: BTreeMap<(String, String), Service<'a>> = BTreeMap::new();
        for (instance, of_instance) in &targets.by_instance {
            let mut starts_ms = BTreeSet::new();
            let mut jobs_without_start = BTreeSet::new();
            for (labels, target) in of_instance.iter().filter(|(_, target)| target.is_up()) {
                let app = naming.instance(labels, &Labels::default()).map(|instance| instance.app).unwrap_or_default();
                let service = services.entry((labels.get("job").to_owned(), app)).or_default();
                let may_repeat = target.start_ms().is_some_and(|start_ms| !starts_ms.insert(start_ms));
                service.may_repeat = may_repeat && (service.may_repeat || service.targets.is_empty());
                service.targets.push((labels, target));
                jobs_without_start.extend(target.start_ms().is_none().then(|| labels.get("job")));
            }
            if jobs_without_start.len() > 1 && self.warnings.len() < NAMED_MAX {
                self.warnings.push(format!(
                    "the jobs {jobs_without_start:?} scrape {instance:?}, which has no process_start_time_seconds. If that is one \
                     process, its requests count for each job: leave one out with --select 'job!=\"NAME\"'"
                ));
            }
        }
        for service in services.values_mut() {
            service.targets.sort_by_key(|(_, target)| std::cmp::Reverse(target.last_ms));
        }
        services
    }

    async fn describe(
        &mut self,
        host: &dyn Host,
        (name, source): (&str, &PrometheusSource),
        now: Minute,
        seen: BTreeMap<String, Seen>,
    ) -> Result<(), Error> {
        let free = periods::free_apps(host, seen.keys().cloned().collect(), source.since).await?;
        let settings = host.rules().cluster;
        if seen.is_empty() && self.is_complete {
            self.warnings.push("no target has shown a request histogram in the last six minutes".to_owned());
        }
        self.warnings.extend(explain_probes(seen.values().flat_map(|seen| &seen.routes)));
        for (app_id, Seen { metric, instances, routes, has_unknown_outcome, flaw }) in seen {
            let is_own =
                settings.histograms_of(&app_id).any(|period| period.is_of(Some(source.id)) && period.to.is_none());
            let counted = is_own
                || (free.contains_key(&app_id) && !periods::has_claimed(&settings.histograms, source.id, &app_id));
            if counted {
                self.warnings
                    .extend(flaw.map(|flaw| format!("some requests of {app_id:?} cannot count, because {flaw}")));
                self.warnings.extend(has_unknown_outcome.then(|| {
                    format!("the errors of {app_id:?} are unknown, because neither its histogram nor a counter with the same labels has a status: give the histogram a label `status`")
                }));
            }
            if counted && !is_own && !free[&app_id].is_erased() {
                let read =
                    periods::counted_without_points(&Vec::from_iter(settings.histograms_of(&app_id)), source.id, now);
                let end =
                    read.iter().map(|offsets| offsets.end).max().filter(|end| *end > offset_at(source.since.start()));
                self.warnings.extend(end.map(|end| {
                    format!("until {}, {app_id:?} gets only the times that no other source has read, so that nothing counts twice", time_of(end))
                }));
            }
            self.apps.push(PrometheusApp { app_id, metric, instances: instances.len(), routes: routes.len(), counted });
        }
        let left_out = Vec::from_iter(self.apps.iter().filter(|app| !app.counted).map(|app| app.app_id.clone()));
        self.warnings.extend(left_out_warning(name, &left_out));
        Ok(())
    }
}
