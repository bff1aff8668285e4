//! Feature levels: what a node may write or send once all members of its cluster understand it.

/// Commands in a partition's log, questions for their outcome, version 3 of a partition's state, and settings that change.
pub const LEVEL_COMMANDS: u16 = 2;

/// Scans of many apps, rollups with quarters, and the setting that asks for them.
pub const LEVEL_SCANS: u16 = 3;

/// Requests that are identified by their body, see [`ProducerId::of_bodies`](crate::domain::ProducerId::of_bodies).
pub const LEVEL_BODY_IDENTITIES: u16 = 4;

/// Events with routes, outcomes and weights, and rollups by route and minute: version 2 of batches and checkpoints, rollups with details,
/// version 4 of a partition's state, scans of series, and the settings for minutes.
pub const LEVEL_BREAKDOWNS: u16 = 5;

/// [Kafka producers](crate::domain::ProducerId::of_kafka) and sources: their definitions in the metadata, their
/// [ranges of offsets](super::SourceRange) in events entries, and the requests for their offsets and progress.
pub const LEVEL_KAFKA: u16 = 6;

/// Backups and restores: the requests for exports, [restore steps](super::RestoreStep), version 5 of a partition's state, version 2 of the
/// source definitions, and the time of the last backup in the metadata.
pub const LEVEL_BACKUPS: u16 = 7;

/// [Fences](super::SourceFence) and [origins](super::Origin) for sources.
pub const LEVEL_FENCES: u16 = 8;

/// Route templates in the settings.
pub const LEVEL_TEMPLATES: u16 = 8;

/// Commands that apply to one route.
pub const LEVEL_ROUTE_ERASURES: u16 = 8;

/// Labels: their column in batches, their series in runs and backups, scans and erasures of them, and their settings.
pub const LEVEL_LABELS: u16 = 9;

/// Records in the metadata: incidents, objectives, receivers and their outbox.
pub const LEVEL_INCIDENTS: u16 = 10;

/// Version 2 of incident records, the evaluator's watch and its notices, and the request for the usage of minutes.
pub const LEVEL_NOTICES: u16 = 11;

/// Version 6 of the settings, which has those for spans, and the request for the senders of metrics.
pub const LEVEL_OTLP_SETTINGS: u16 = 12;

/// A home of its own for each request that is identified by its body, and the compact table of these requests.
pub const LEVEL_BODY_HOMES: u16 = 13;

/// Batches with trace IDs and error messages, exemplars, their settings, and receivers that quote them.
pub const LEVEL_EXEMPLARS: u16 = 14;

/// Outgoing calls: companions of apps, and links in batches and among exemplars.
pub const LEVEL_CALLS: u16 = 15;
/// Version 4 of incident records, which has origins and pages.
pub const LEVEL_ORIGINS: u16 = 16;
/// Acknowledgements, keys that can respond, and more kinds and options of receivers.
pub const LEVEL_RESPONDING: u16 = 17;

/// Retained events: their marks in the log, their settings, version 7 of a partition's state, and the requests that read them.
pub const LEVEL_RETAINED_EVENTS: u16 = cluster_base::ZONES_LEVEL + 1;

const _: () = assert!(cluster_base::PROTECTION_LEVEL <= FEATURE_LEVEL);

/// The highest level that this build understands.
pub const FEATURE_LEVEL: u16 = LEVEL_RETAINED_EVENTS;
