//! Adds, changes and describes the sources that read Prometheus.

use super::{Manager, certificates_in, check_room, mode_of, state_of};
use crate::{messages, transport};
use cluster::Secret;
use hourmark_admin_api::{PrometheusChange, PrometheusRequest, SourceResponse, SourceStatus};
use hourmark_model::domain::{EventTime, Minute};
use hourmark_model::format::source_fields::SPLIT_ENVIRONMENTS;
use hourmark_model::format::{
    ClientCertificate, Header, PrometheusSelection, PrometheusServer, PrometheusSource, SourceDefinitions, SourceId,
    SourceMode, TopicOffsets, next_offsets,
};
use hourmark_prometheus::{Error, HISTORY, LIVE, Preview, offset_at, positions};
use hourmark_query::request::time_range::TimeRange;
use hourmark_routes::admin::{SourceAction, SourceError};
use tokio::time::timeout;

/// Enough to compare today with yesterday.
const DEFAULT_HISTORY: &str = "24h";

impl Manager {
    pub(super) async fn preview_and_add(
        &self,
        name: &str,
        request: PrometheusRequest,
    ) -> Result<PrometheusChange, SourceError> {
        let environment = &self.definitions.environment;
        let now = EventTime(environment.clock.now_ms());
        let is_dry_run = request.dry_run;
        let mut new = self.define_prometheus(request, now)?;
        let sources = if is_dry_run { self.definitions.get().1 } else { self.including(name).await? };
        check_others(&sources, name, &new)?;
        let known = sources.prometheus.get(name);
        if let Some(known) = known {
            new = PrometheusSource { server: new.server, selection: new.selection, ..known.clone() };
        }

        let api = transport::api(environment, &self.memory, &new);
        let preview =
            timeout(super::LOOKUP_TIMEOUT, hourmark_prometheus::preview(&api, &*self.host, name, &new, now)).await;
        let slow = "Prometheus did not respond in time; if it is reachable, read fewer targets with --select";
        let Preview { apps, is_complete, repeated_jobs, warnings } =
            preview.map_err(|_| SourceError::Prometheus(slow.to_owned()))?.map_err(explain)?;
        new.selection.ignored_jobs = repeated_jobs;
        match known {
            _ if is_dry_run => {}
            Some(known) => {
                let names = Vec::from_iter(apps.iter().map(|app| app.app_id.as_str()));
                self.replace(name, known, &new, is_complete.then_some(&names)).await?;
            }
            None => self.definitions.change(|sources| add(sources, name, &new)).await?,
        }
        Ok(PrometheusChange { created: known.is_none() && !is_dry_run, apps, warnings })
    }

    pub(super) async fn change_prometheus(
        &self,
        name: &str,
        known: PrometheusSource,
        action: SourceAction,
    ) -> Result<(), SourceError> {
        match action {
            SourceAction::Pause => self.pause_any(name, known.id).await.map(drop),
            SourceAction::Resume if known.server.lacks_secrets() => Err(SourceError::Prometheus(format!(
                "a backup has no credentials, so repeat `hourmark source add {name}` before you resume the source"
            ))),
            SourceAction::Resume => {
                let mut new = PrometheusSource { mode: SourceMode::Active, ..known.clone() };
                new.selection.splits_environments = self.writer.ranges.log.splits_environments();
                self.replace(name, &known, &new, None).await
            }
            SourceAction::Remove => {
                self.pause_any(name, known.id).await?;
                self.release(&known, &self.final_positions(name, &known).await?, &[]).await?;
                self.remove(name, known.id, &SourceMode::Paused).await
            }
            SourceAction::ResumeSkippingMissing | SourceAction::ResumeAt { .. } => {
                Err(SourceError::Exists(format!("source {name} reads Prometheus, so resume it without flags")))
            }
        }
    }

    pub(super) async fn describe_prometheus(&self, name: String, source: PrometheusSource) -> SourceResponse {
        let home = self.definitions.home(source.id);
        let (node, progress) = messages::prometheus_progress(&self.definitions.cluster, home, &source).await;
        let node = node.map(|node| node.0);
        let prometheus = Some(progress.status(&source, EventTime(self.definitions.environment.clock.now_ms())));
        let (state, error) = state_of(source.mode, progress.is_running, progress.error);
        let PrometheusSelection { metric, app_label, matchers, ignored_jobs, splits_environments } = source.selection;
        let fields = [
            ("url", Some(source.server.url.clone())),
            ("from", Some(source.since.to_string())),
            ("metric", metric),
            ("app_label", app_label),
            ("select", matchers),
            ("ignored_jobs", ignored_jobs.into_iter().reduce(|all, job| all + "," + &job)),
            (SPLIT_ENVIRONMENTS, splits_environments.then(|| true.to_string())),
        ];
        SourceResponse {
            status: SourceStatus {
                name,
                topic: String::new(),
                state,
                node,
                lag_records: None,
                accepted: node.and(Some(progress.accepted)),
                rejected: node.and(Some(progress.rejected)),
                last_rejection: None,
                error,
                prometheus,
            },
            brokers: Vec::new(),
            tls: source.server.url.starts_with("https:"),
            sasl: None,
            fields: fields.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect(),
            exclude: Vec::new(),
            partitions: Vec::new(),
        }
    }

    fn define_prometheus(&self, request: PrometheusRequest, now: EventTime) -> Result<PrometheusSource, SourceError> {
        let PrometheusRequest { url, from, metric, app_label, select, headers, ca, certificate, key, dry_run: _ } =
            request;
        let header =
            |(name, value): (String, String)| Header { name: name.to_ascii_lowercase(), value: Secret::new(value) };
        if ca.as_deref().is_some_and(|pem| certificates_in(pem).is_empty()) {
            return Err(SourceError::Invalid("ca", "has no certificate in PEM format".to_owned()));
        }
        // One file often has both a certificate and its key, which would then reach the backups.
        let client = certificate
            .zip(key)
            .map(|(pem, key)| ClientCertificate { chain: certificates_in(&pem), key: Secret::new(key) });
        let server = PrometheusServer {
            url: transport::base_url(&url).map_err(|why| SourceError::Invalid("url", why))?,
            headers: headers.into_iter().map(header).collect(),
            ca: ca.as_deref().map(certificates_in),
            client,
        };
        let selection = PrometheusSelection {
            metric: metric.map(|name| name.trim().trim_end_matches("_bucket").to_owned()),
            app_label,
            matchers: select.map(|text| text.trim().trim_start_matches('{').trim_end_matches('}').to_owned()),
            splits_environments: self.writer.ranges.log.splits_environments(),
            ..PrometheusSelection::default()
        };
        let since = first_minute(from.as_deref().unwrap_or(DEFAULT_HISTORY), now)?;
        // The live data begins early enough to have a scrape, and late enough not to count as lagging.
        let live_from = since.max(Minute(Minute::at(now).0.saturating_sub(1)));
        Ok(PrometheusSource {
            id: SourceId(self.definitions.environment.entropy.next_u64()),
            server,
            selection,
            since,
            live_from,
            start: [(LIVE, offset_at(live_from.start())), (HISTORY, offset_at(since.start()))].into(),
            mode: SourceMode::Active,
            counted: Vec::new(),
        })
    }

    /// Lets a source continue at its offsets with another definition. `apps` are all that this definition has, if they are known.
    async fn replace(
        &self,
        name: &str,
        known: &PrometheusSource,
        new: &PrometheusSource,
        apps: Option<&[&str]>,
    ) -> Result<(), SourceError> {
        let store = |source: PrometheusSource| {
            self.definitions.change(move |sources| {
                mode_of(sources, name, known.id)?;
                if sources.prometheus[name].selection != known.selection {
                    return Err(SourceError::Unavailable(format!("another command has changed source {name}")));
                }
                sources.prometheus.insert(name.to_owned(), source.clone());
                Ok(())
            })
        };
        let mut new = new.clone();
        if new.selection != known.selection {
            self.pause_any(name, known.id).await?;
            // Under another selection, a process can have another app. It must not count its earlier scrapes again there.
            let positions = self.final_positions(name, known).await?;
            new.start.extend(&positions);
            if let Some(apps) = apps {
                self.release(known, &positions, apps).await?;
            }
        }
        store(new).await
    }

    /// Gives up the apps of a paused source, apart from the `kept` ones.
    async fn release(
        &self,
        source: &PrometheusSource,
        positions: &TopicOffsets,
        kept: &[&str],
    ) -> Result<(), SourceError> {
        let now = EventTime(self.definitions.environment.clock.now_ms());
        hourmark_prometheus::release(&*self.host, source, (positions, now), kept).await.map_err(explain)
    }

    /// Returns how far the tracks of a paused source have come.
    async fn final_positions(&self, name: &str, source: &PrometheusSource) -> Result<TopicOffsets, SourceError> {
        let stored = messages::stored_offsets(&self.definitions.cluster, source.id).await.ok_or_else(|| {
            SourceError::Unavailable(format!(
                "a partition did not report its offsets, so source {name} stays paused until you resume it"
            ))
        })?;
        Ok(positions(&next_offsets(&source.start, &stored)))
    }
}

fn explain(error: Error) -> SourceError {
    match error {
        Error::Cluster(_) | Error::Upgrading | Error::Write(_) => SourceError::Unavailable(error.to_string()),
        _ => SourceError::Prometheus(error.to_string()),
    }
}

fn add(sources: &mut SourceDefinitions, name: &str, new: &PrometheusSource) -> Result<(), SourceError> {
    match sources.prometheus.get(name) {
        // An earlier attempt has succeeded.
        Some(known) if known.id == new.id => return Ok(()),
        Some(_) => return Err(SourceError::Unavailable(format!("another command has added source {name}"))),
        None => check_others(sources, name, new).and_then(|()| check_room(sources))?,
    }
    sources.prometheus.insert(name.to_owned(), new.clone());
    Ok(())
}

/// Under another name, the same targets would give the same apps, or count again as other apps.
fn check_others(sources: &SourceDefinitions, name: &str, new: &PrometheusSource) -> Result<(), SourceError> {
    if sources.kafka.contains_key(name) {
        return Err(SourceError::Exists(format!("source {name} already reads Kafka; choose another name")));
    }
    let is_same = |other: &PrometheusSource| {
        let [own, others] = [new, other].map(|PrometheusSource { server, selection, .. }| {
            (&server.url, &server.headers, &selection.matchers, &selection.metric)
        });
        own == others
    };
    match sources.prometheus.iter().find(|(other, source)| *other != name && is_same(source)) {
        Some((other, _)) => Err(SourceError::Exists(format!(
            "source {other} already reads these targets; to change it, repeat this command with the name {other}"
        ))),
        None => Ok(()),
    }
}

fn first_minute(text: &str, now: EventTime) -> Result<Minute, SourceError> {
    let parse = |text: &str| TimeRange::parse_time("from", text, None, now).ok();
    let time = if text == "latest" { Some(now) } else { parse(text).or_else(|| parse(&format!("-{text}"))) };
    let why = || format!("{text:?} is not a duration such as 7d, a past time such as 2026-11-22T20:00:00Z, or latest");
    time.filter(|time| *time <= now).map(Minute::at).ok_or_else(|| SourceError::Invalid("from", why()))
}
