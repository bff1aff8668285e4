//! Implements the routes for sources.

mod corrections;
mod prometheus;
#[cfg(test)]
mod tests;

use super::definitions::Definitions;
use super::{messages, registry};
use async_trait::async_trait;
use cluster::Secret;
use futures::future::{join, join_all};
use hourmark_admin_api::{
    PrometheusChange, PrometheusRequest, SaslRequest, SourceChange, SourcePartition, SourcePreview, SourceRecords,
    SourceRequest, SourceResponse, SourceStart, SourceState, SourceStatus,
};
use hourmark_kafka::consumer::{self, HOW_TO_REPLACE, Position, Topic, Writer};
use hourmark_model::format::source_fields::{self, DETECTED, REGISTRY};
use hourmark_model::format::{
    Brokers, Sasl, SourceDefinition, SourceDefinitions, SourceFields, SourceId, SourceMode, TopicOffsets, next_offsets,
    topic_positions,
};
use hourmark_prometheus::{Host, Memory};
use hourmark_routes::admin::{SourceAction, SourceError, SourceManager, TopicSharing};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// Each running source may hold some tens of megabytes of the budget for writes.
const SOURCES_MAX: usize = 32;
/// Longer than the timeout of one connection, whose error says more, and shorter than an attempt of the command line.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);

pub struct Manager {
    pub definitions: Definitions,
    pub writer: Arc<Writer>,
    pub host: Arc<dyn Host>,
    pub memory: Memory,
}

#[async_trait]
impl SourceManager for Manager {
    async fn list(&self) -> Vec<SourceResponse> {
        let (_, SourceDefinitions { kafka, prometheus }) = self.definitions.get();
        let (mut all, others) = join(
            join_all(kafka.into_iter().map(|(name, source)| self.describe(name, source))),
            join_all(prometheus.into_iter().map(|(name, source)| self.describe_prometheus(name, source))),
        )
        .await;
        all.extend(others);
        all.sort_by(|one, other| one.status.name.cmp(&other.status.name));
        all
    }

    async fn add(
        &self,
        name: &str,
        request: SourceRequest,
        sharing: TopicSharing,
    ) -> Result<SourceChange, SourceError> {
        let new = self.define(request).await?;
        let added = self.definitions.change(|sources| match sharing {
            TopicSharing::Rejected => add(sources, name, &new),
            TopicSharing::Allowed => add_unless(has_same_events, sources, name, &new),
        });
        added.await
    }

    async fn add_prometheus(&self, name: &str, request: PrometheusRequest) -> Result<PrometheusChange, SourceError> {
        self.preview_and_add(name, request).await
    }

    async fn change(&self, name: &str, action: SourceAction) -> Result<(), SourceError> {
        if let Some(source) = self.including(name).await?.prometheus.remove(name) {
            return self.change_prometheus(name, source, action).await;
        }
        let known = self.known(name).await?;
        if !matches!(action, SourceAction::Pause | SourceAction::Remove) {
            check_not_diverged(name, &known)?;
        }
        let earliest = match action {
            SourceAction::ResumeSkippingMissing => self.offsets_of(&known, Position::Earliest).await?,
            SourceAction::ResumeAt { partition, offset } => {
                checked_start(&self.offsets_of(&known, Position::End).await?, partition, offset)?
            }
            SourceAction::Resume if self.with_naming(&known.fields) != known.fields => {
                return self.adopt_naming(name, &known).await;
            }
            SourceAction::Resume => TopicOffsets::new(),
            SourceAction::Pause => return self.pause_any(name, known.id).await.map(drop),
            SourceAction::Remove => {
                return self.remove(name, known.id, &self.pause(name, known.id).await?.1.mode).await;
            }
        };
        let resumed = self.definitions.change(|sources| {
            let source = find(sources, name, known.id)?;
            // The reader may have stored a divergence since the first check.
            check_not_diverged(name, source)?;
            resume(source, &earliest);
            Ok(())
        });
        resumed.await
    }

    async fn preview(&self, request: SourceRequest) -> Result<SourcePreview, SourceError> {
        self.read_sample(request).await
    }

    async fn records(&self) -> SourceRecords {
        self.count_records().await
    }

    async fn change_fields(&self, name: &str, request: SourceRequest) -> Result<(), SourceError> {
        self.resume_with_fields(name, request).await
    }

    async fn accept_loss(&self, name: &str) -> Result<(), SourceError> {
        self.resume_at_unread(name).await
    }

    async fn keep_offsets(&self, name: &str) -> Result<(), SourceError> {
        self.resume_at_stored(name).await
    }
}

impl Manager {
    /// Returns the definitions, which have the source with this name if it exists.
    async fn including(&self, name: &str) -> Result<SourceDefinitions, SourceError> {
        if !self.definitions.get().1.ids().any(|(other, _)| other == name) {
            // Another node may just have added it. Even an empty change succeeds only once this node has the newest definitions.
            self.definitions.change(|_| Ok(())).await?;
        }
        Ok(self.definitions.get().1)
    }

    async fn known(&self, name: &str) -> Result<SourceDefinition, SourceError> {
        let mut sources = self.including(name).await?;
        check_kind(&sources, name)?;
        sources.kafka.remove(name).ok_or_else(|| SourceError::NotFound(name.to_owned()))
    }

    /// Pauses a source, and waits until no partition accepts its ranges any more. Returns the revision and the definitions.
    async fn pause_any(&self, name: &str, id: SourceId) -> Result<(u64, SourceDefinitions), SourceError> {
        let paused = self.definitions.revise(|sources| {
            mode_of(sources, name, id)?.pause();
            Ok(sources.clone())
        });
        let (revision, sources) = paused.await?;
        self.writer.ranges.fence(id, revision).await.map_err(|pending| {
            SourceError::Unavailable(format!("source {name} may still write until you repeat the command: {pending}"))
        })?;
        Ok((revision, sources))
    }

    /// Like [`Manager::pause_any`], and returns only the definition of a source that reads Kafka.
    async fn pause(&self, name: &str, id: SourceId) -> Result<(u64, SourceDefinition), SourceError> {
        let (revision, mut sources) = self.pause_any(name, id).await?;
        Ok((revision, find(&mut sources, name, id)?.clone()))
    }

    /// Removes a source that still has the mode in which it was `paused`. That comes last, so that a command that fails can be repeated.
    async fn remove(&self, name: &str, id: SourceId, paused: &SourceMode) -> Result<(), SourceError> {
        let removed = self.definitions.change(|sources| {
            if mode_of(sources, name, id)? != paused {
                return Err(SourceError::Unavailable(format!("source {name} was resumed during its removal")));
            }
            sources.kafka.remove(name);
            sources.prometheus.remove(name);
            Ok(())
        });
        removed.await
    }

    /// Checks a request against the brokers, and returns the definition of a new source.
    async fn define(&self, request: SourceRequest) -> Result<SourceDefinition, SourceError> {
        let (fields, _) = self.detect(&request).await?;
        self.define_with(request, fields).await
    }

    /// Like [`Manager::define`], with the result of [`Manager::detect`].
    async fn define_with(&self, request: SourceRequest, fields: SourceFields) -> Result<SourceDefinition, SourceError> {
        let (brokers, position) = (brokers_of(&request), position_of(&request));
        let SourceRequest { topic, exclude, .. } = request;
        let (kafka_cluster, start) = look_up(async {
            let mut topic = Topic::open(&self.definitions.environment, &brokers, &fields.credentials, &topic).await?;
            let start = topic.start_offsets(position).await?;
            Ok((topic.cluster_id().map(str::to_owned), start))
        })
        .await?;
        let id = SourceId(self.definitions.environment.entropy.next_u64());
        Ok(SourceDefinition {
            id,
            brokers,
            kafka_cluster,
            topic,
            fields,
            exclude,
            start,
            mode: SourceMode::Active,
            counted: Vec::new(),
        })
    }

    /// Returns the fields of a request with the layout of its topic, and any warning about that layout.
    async fn detect(&self, request: &SourceRequest) -> Result<(SourceFields, Option<String>), SourceError> {
        let mut fields = self.with_naming(&request.fields);
        fields.mapping.retain(|key, _| !DETECTED.contains(&key.as_str()));
        let checked =
            consumer::check_fields(&self.writer, &fields, &request.exclude).and_then(|()| registry::check(&fields));
        checked.map_err(SourceError::InvalidFields)?;
        // One file often has both the certificate and its key, which would then reach the backups.
        fields.credentials.client_certificate = fields.credentials.client_certificate.as_deref().map(certificates_in);
        let detection = look_up(async {
            let topic = self.open_requested(request).await?;
            consumer::detect(&self.writer, topic, &fields, &request.exclude, position_of(request)).await
        });
        let detection = detection.await?;
        detection.store_in(&mut fields);
        let warning = detection.warning;
        match consumer::mapper(&self.writer, &fields, &request.exclude) {
            Ok(_) => Ok((fields, warning)),
            Err(why) => {
                Err(SourceError::InvalidFields(warning.iter().fold(why, |why, warning| format!("{why}; {warning}"))))
            }
        }
    }

    async fn open_requested(&self, request: &SourceRequest) -> Result<Topic, String> {
        Topic::open(&self.definitions.environment, &brokers_of(request), &request.fields.credentials, &request.topic)
            .await
    }

    /// Returns a field mapping that names apps as the cluster's setting says now.
    fn with_naming(&self, fields: &SourceFields) -> SourceFields {
        let mut fields = fields.clone();
        fields.mapping.remove(source_fields::SPLIT_ENVIRONMENTS);
        if self.writer.ranges.log.splits_environments() {
            fields.mapping.insert(source_fields::SPLIT_ENVIRONMENTS.to_owned(), true.to_string());
        }
        fields
    }

    /// Opens the topic of a source, unless its brokers now belong to another cluster.
    async fn open(&self, source: &SourceDefinition) -> Result<Topic, String> {
        let topic =
            Topic::open(&self.definitions.environment, &source.brokers, &source.fields.credentials, &source.topic)
                .await?;
        if topic.cluster_id() != source.kafka_cluster.as_deref() {
            return Err(format!("the brokers belong to another Kafka cluster now; to read it, {HOW_TO_REPLACE}"));
        }
        Ok(topic)
    }

    async fn offsets_of(&self, source: &SourceDefinition, position: Position) -> Result<TopicOffsets, SourceError> {
        look_up(async { self.open(source).await?.offsets(position).await }).await
    }

    async fn describe(&self, name: String, source: SourceDefinition) -> SourceResponse {
        let mut reader = None;
        let mut idle_offsets = TopicOffsets::new();
        if source.mode == SourceMode::Active {
            reader = messages::progress(&self.definitions.cluster, self.definitions.home(source.id), source.id).await;
        } else if let Some(stored) = messages::stored_offsets(&self.definitions.cluster, source.id).await {
            idle_offsets = next_offsets(&source.start, &stored);
        }
        let node = reader.as_ref().map(|(node, _)| node.0);
        let progress = reader.map(|(_, progress)| progress).unwrap_or_default();
        let (state, error) = state_of(source.mode, progress.is_running, progress.error.clone());
        let partitions = progress.partitions.iter().map(|(partition, read)| SourcePartition {
            partition: *partition,
            offset: read.offset,
            end_offset: read.end,
        });
        let idle = topic_positions::unpack(&idle_offsets).into_iter().map(|(partition, position)| SourcePartition {
            partition,
            offset: position.offset,
            end_offset: None,
        });
        SourceResponse {
            status: SourceStatus {
                name,
                topic: source.topic,
                state,
                node,
                lag_records: progress.lag(),
                accepted: node.and(Some(progress.accepted)),
                rejected: node.and(Some(progress.rejected)),
                last_rejection: progress.last_rejection.clone(),
                error,
                prometheus: None,
            },
            brokers: source.brokers.addresses,
            tls: source.brokers.tls,
            sasl: source.brokers.sasl.map(|sasl| sasl.mechanism),
            fields: source.fields.mapping,
            exclude: source.exclude,
            partitions: partitions.chain(idle).collect(),
        }
    }
}

/// Returns the state of a source and its error, given how the last round of its reader has ended.
fn state_of(mode: SourceMode, is_running: bool, error: Option<String>) -> (SourceState, Option<String>) {
    match mode {
        SourceMode::Paused => (SourceState::Paused, None),
        SourceMode::Stopped(reason) => (SourceState::Stopped, Some(reason)),
        SourceMode::Active if is_running => (SourceState::Running, None),
        SourceMode::Active if error.is_some() => (SourceState::Retrying, error),
        SourceMode::Active => (SourceState::Starting, None),
    }
}

fn check_kind(sources: &SourceDefinitions, name: &str) -> Result<(), SourceError> {
    match sources.prometheus.contains_key(name) {
        true => Err(SourceError::Exists(format!("source {name} reads Prometheus, and this command is for Kafka"))),
        false => Ok(()),
    }
}

fn check_room(sources: &SourceDefinitions) -> Result<(), SourceError> {
    if sources.ids().count() < SOURCES_MAX { Ok(()) } else { Err(SourceError::TooMany(SOURCES_MAX)) }
}

/// Like [`find`], for the mode of any kind of source.
fn mode_of<'a>(
    sources: &'a mut SourceDefinitions,
    name: &str,
    id: SourceId,
) -> Result<&'a mut SourceMode, SourceError> {
    sources.mode_mut(name, id).ok_or_else(|| SourceError::NotFound(name.to_owned()))
}

/// Fails if the name now belongs to another source.
fn find<'a>(
    sources: &'a mut SourceDefinitions,
    name: &str,
    id: SourceId,
) -> Result<&'a mut SourceDefinition, SourceError> {
    sources.kafka.get_mut(name).filter(|source| source.id == id).ok_or_else(|| SourceError::NotFound(name.to_owned()))
}

/// Limits the time of requests to the brokers.
async fn look_up<T>(requests: impl Future<Output = Result<T, String>>) -> Result<T, SourceError> {
    let found = timeout(LOOKUP_TIMEOUT, requests).await;
    found.unwrap_or_else(|_| Err("the brokers did not respond in time".to_owned())).map_err(SourceError::Kafka)
}

/// The reader would stop again, or skip records if it has stored no origins.
fn check_not_diverged(name: &str, source: &SourceDefinition) -> Result<(), SourceError> {
    match source.mode.divergence() {
        Some(reason) => Err(SourceError::Kafka(format!("source {name} stays stopped, because {reason}"))),
        None => Ok(()),
    }
}

fn brokers_of(request: &SourceRequest) -> Brokers {
    let SourceRequest { brokers: addresses, tls, ca, sasl, .. } = request.clone();
    Brokers {
        addresses,
        tls: tls || ca.is_some() || request.fields.credentials.client_certificate.is_some(),
        ca,
        sasl: sasl.map(login),
    }
}

/// Returns only the certificates of a PEM file.
fn certificates_in(pem: &str) -> String {
    let bodies = pem.split("-----BEGIN CERTIFICATE-----").skip(1).filter_map(|rest| rest.split("-----").next());
    bodies.flat_map(|body| ["-----BEGIN CERTIFICATE-----", body, "-----END CERTIFICATE-----\n"]).collect()
}

fn position_of(request: &SourceRequest) -> Position {
    if request.from == SourceStart::Latest { Position::Stable } else { Position::Earliest }
}

fn login(SaslRequest { mechanism, username, password }: SaslRequest) -> Sasl {
    Sasl { mechanism, username: Secret::new(username), password: Secret::new(password) }
}

fn add(sources: &mut SourceDefinitions, name: &str, new: &SourceDefinition) -> Result<SourceChange, SourceError> {
    add_unless(has_same_topic, sources, name, new)
}

/// Updates the source of this name, or adds it unless it `conflicts` with another one.
fn add_unless(
    conflicts: fn(&SourceDefinition, &SourceDefinition) -> bool,
    sources: &mut SourceDefinitions,
    name: &str,
    new: &SourceDefinition,
) -> Result<SourceChange, SourceError> {
    if let Some(existing) = sources.kafka.get_mut(name) {
        if existing.topic != new.topic {
            return Err(SourceError::Exists(format!(
                "source {name} already reads topic {}, and each topic needs its own source; to replace it, {HOW_TO_REPLACE}",
                existing.topic
            )));
        }
        if !has_same_events(existing, new) {
            return Err(SourceError::Exists(format!(
                "source {name} already exists with another Kafka cluster or field mapping; to change the mapping at \
                 the current offsets, add --change-fields; otherwise, {HOW_TO_REPLACE}"
            )));
        }
        connect_like(existing, new);
        return Ok(SourceChange { created: existing.id == new.id });
    }
    if let Some((other, _)) = sources.kafka.iter().find(|(_, other)| conflicts(other, new)) {
        let why = format!(
            "source {other} already reads this topic, so its records would count twice; to change the field \
             mapping, run `hourmark source add {other}` with --change-fields"
        );
        return Err(SourceError::Exists(why));
    }
    check_kind(sources, name)?;
    check_room(sources)?;
    sources.kafka.insert(name.to_owned(), new.clone());
    Ok(SourceChange { created: true })
}

/// Replaces the brokers, the registry and their credentials. Whether there is a registry stays, because that belongs to the mapping.
fn connect_like(source: &mut SourceDefinition, new: &SourceDefinition) {
    source.brokers = new.brokers.clone();
    let SourceFields { mapping, credentials } = &mut source.fields;
    let new_credentials = new.fields.credentials.clone();
    if let (Some(url), Some(new_url)) = (mapping.get_mut(REGISTRY), new.fields.mapping.get(REGISTRY)) {
        url.clone_from(new_url);
        *credentials = new_credentials;
    } else {
        credentials.client_certificate = new_credentials.client_certificate;
        credentials.client_key = new_credentials.client_key;
    }
}

fn has_same_topic(one: &SourceDefinition, other: &SourceDefinition) -> bool {
    one.kafka_cluster == other.kafka_cluster && one.topic == other.topic
}

fn has_same_events(one: &SourceDefinition, other: &SourceDefinition) -> bool {
    has_same_topic(one, other)
        && chosen_fields(one).eq(chosen_fields(other))
        && one.fields.mapping.contains_key(REGISTRY) == other.fields.mapping.contains_key(REGISTRY)
        && one.exclude == other.exclude
}

/// Returns the part of a field mapping that the user has chosen.
fn chosen_fields(source: &SourceDefinition) -> impl Iterator<Item = (&String, &String)> {
    let is_automatic = |key: &str| DETECTED.contains(&key) || key == source_fields::SPLIT_ENVIRONMENTS;
    source.fields.mapping.iter().filter(move |(key, _)| !is_automatic(key) && *key != REGISTRY)
}

/// A start offset cannot be lowered again, so a mistyped one must not skip records that are not even written yet.
fn checked_start(ends: &TopicOffsets, partition: i32, offset: u64) -> Result<TopicOffsets, SourceError> {
    let why = match ends.get(&partition) {
        Some(end) if offset <= *end => return Ok([(partition, offset)].into()),
        Some(end) => format!("partition {partition} ends at offset {end}"),
        None => format!("the topic has no partition {partition}"),
    };
    Err(SourceError::Kafka(format!("{why}: use the position that `hourmark source list` names")))
}

/// Raises the start offsets to `earliest`. A start below a stored offset has no effect, so nothing is read twice.
fn resume(source: &mut SourceDefinition, earliest: &TopicOffsets) {
    source.mode = SourceMode::Active;
    topic_positions::change(&mut source.start, |start| {
        for (&partition, &offset) in earliest {
            let position = start.entry(partition).or_default();
            if position.offset < offset {
                position.offset = offset;
                position.origin.epoch = None;
            }
        }
    });
}
