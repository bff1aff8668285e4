//! Previews and corrects what sources read.
//!
//! A correction pauses the source, works out the new definition from the offsets that are now final, and stores it unless any definition
//! has changed since the pause. After a failure, the source stays paused, and the correction can be repeated.

use super::{Manager, check_not_diverged, connect_like, has_same_events, has_same_topic, look_up, position_of};
use crate::messages::{self, LeaderOffsets};
use futures::future::join_all;
use hourmark_admin_api::{SourcePreview, SourceRecords, SourceRequest, SourceStart};
use hourmark_kafka::consumer::{self, HOW_TO_REPLACE, Preview, Reader};
use hourmark_model::format::{SourceDefinition, SourceId, SourceMode, continue_at, source_fields};
use hourmark_routes::admin::SourceError;
use std::fmt::Display;
use std::sync::Arc;

impl Manager {
    pub(super) async fn read_sample(&self, request: SourceRequest) -> Result<SourcePreview, SourceError> {
        let (mut fields, warning) = self.detect(&request).await?;
        let preview = look_up(async {
            let topic = self.open_requested(&request).await?;
            consumer::preview(&self.writer, topic, &fields, &request.exclude, position_of(&request)).await
        });
        let Preview { records, counts, mut warnings } = preview.await?;
        warnings.extend(warning);
        Ok(SourcePreview { layout: fields.mapping.remove(source_fields::LAYOUT), records, counts, warnings })
    }

    pub(super) async fn count_records(&self) -> SourceRecords {
        let definitions = &self.definitions;
        let counts = definitions.get().1.kafka.into_iter().map(|(name, source)| async move {
            Some((name, messages::counts(&definitions.cluster, definitions.home(source.id), source.id).await?))
        });
        SourceRecords { source_records: join_all(counts).await.into_iter().flatten().collect() }
    }

    pub(super) async fn resume_with_fields(&self, name: &str, request: SourceRequest) -> Result<(), SourceError> {
        let known = self.known(name).await?;
        check_not_diverged(name, &known)?;
        // The new layout applies to the next records, so it comes from the newest ones.
        let request = SourceRequest { from: SourceStart::Latest, ..request };
        let (fields, warning) = self.detect(&request).await?;
        if let Some(why) = warning.filter(|_| known.fields.mapping.contains_key(source_fields::LAYOUT_EXAMPLE)) {
            return Err(SourceError::InvalidFields(format!("source {name} keeps its layout, because {why}")));
        }
        let new = self.define_with(request, fields).await?;
        if !has_same_topic(&known, &new) {
            return Err(SourceError::Exists(format!(
                "source {name} reads another topic or Kafka cluster; to replace it, {HOW_TO_REPLACE}"
            )));
        }
        if self.definitions.get().1.kafka.values().any(|other| other.id != known.id && has_same_events(other, &new)) {
            return Err(SourceError::Exists("another source already reads this topic with these fields".to_owned()));
        }
        self.check_replay_ended(name, &known, &new).await?;
        let (revision, mut source) = self.pause(name, known.id).await?;
        connect_like(&mut source, &new);
        self.level(name, revision, &source).await?;
        self.resume_as(name, revision, SourceDefinition { fields: new.fields, exclude: new.exclude, ..source }).await
    }

    pub(super) async fn resume_at_unread(&self, name: &str) -> Result<(), SourceError> {
        let (mut topic, revision, mut source) = self.take_over_offsets(name).await?;
        look_up(consumer::rewind(&mut topic, &mut source)).await.map_err(|error| unfinished(name, error))?;
        self.resume_as(name, revision, source).await
    }

    pub(super) async fn resume_at_stored(&self, name: &str) -> Result<(), SourceError> {
        let (topic, revision, mut source) = self.take_over_offsets(name).await?;
        consumer::keep_offsets(&topic, &mut source).map_err(|error| unfinished(name, error))?;
        self.resume_as(name, revision, source).await
    }

    /// Pauses a source. Returns its topic, the revision, and a definition that starts at the stored offsets.
    async fn take_over_offsets(&self, name: &str) -> Result<(consumer::Topic, u64, SourceDefinition), SourceError> {
        let known = self.known(name).await?;
        let topic = look_up(self.open(&known)).await?;
        let (revision, mut source) = self.pause(name, known.id).await?;
        let cluster = &self.definitions.cluster;
        let stored = messages::stored_offsets(cluster, source.id).await;
        let stored = stored.ok_or_else(|| unfinished(name, "a partition did not report its offsets"))?;
        continue_at(&mut source.start, &mut source.counted, cluster.partitions().into_iter().zip(stored).collect());
        // Stored offsets only grow and keep their origin, so any others need a new ID.
        let id = SourceId(self.definitions.environment.entropy.next_u64());
        Ok((topic, revision, SourceDefinition { id, ..source }))
    }

    /// Continues a source at its offsets, and names its apps as the cluster's setting says.
    pub(super) async fn adopt_naming(&self, name: &str, known: &SourceDefinition) -> Result<(), SourceError> {
        // If the brokers are down, a running source must not end up paused.
        look_up(self.open(known)).await?;
        let (revision, source) = self.pause(name, known.id).await?;
        check_not_diverged(name, &source)?;
        self.level(name, revision, &source).await?;
        let fields = self.with_naming(&source.fields);
        self.resume_as(name, revision, SourceDefinition { fields, ..source }).await
    }

    /// A new mapping may send a record to another Hourmark partition, so no record may be in only some of them.
    async fn level(&self, name: &str, paused: u64, source: &SourceDefinition) -> Result<(), SourceError> {
        let stored = Arc::new(LeaderOffsets(self.definitions.cluster.clone()));
        let reader = Reader::new(name, source.clone(), self.writer.clone(), stored);
        reader.cursor().confirm(paused);
        look_up(reader.level()).await.map_err(|error| unfinished(name, error))
    }

    /// Until a replay has caught up, only its `since` keeps the earlier hours from counting twice.
    async fn check_replay_ended(
        &self,
        name: &str,
        old: &SourceDefinition,
        new: &SourceDefinition,
    ) -> Result<(), SourceError> {
        let Some(since) =
            old.fields.mapping.get("since").filter(|since| new.fields.mapping.get("since") != Some(*since))
        else {
            return Ok(());
        };
        let reader = messages::progress(&self.definitions.cluster, self.definitions.home(old.id), old.id).await;
        if reader.is_some_and(|(_, progress)| progress.is_running && progress.lag() == Some(0)) {
            return Ok(());
        }
        let why = format!("source {name} must keep --since {since} until it runs with a lag of 0");
        // Only an active source catches up while the client retries.
        Err(if old.mode == SourceMode::Active {
            SourceError::Unavailable(why)
        } else {
            SourceError::Exists(format!("{why}; resume it first"))
        })
    }

    /// `paused`: the revision that has paused the source.
    async fn resume_as(&self, name: &str, paused: u64, source: SourceDefinition) -> Result<(), SourceError> {
        let resumed = self.definitions.change(|sources| {
            if self.definitions.get().0 > paused {
                return Err(unfinished(name, "another command has changed the sources"));
            }
            sources.kafka.insert(name.to_owned(), SourceDefinition { mode: SourceMode::Active, ..source.clone() });
            Ok(())
        });
        resumed.await
    }
}

fn unfinished(name: &str, why: impl Display) -> SourceError {
    SourceError::Unavailable(format!("source {name} may stay paused until you repeat the command: {why}"))
}
