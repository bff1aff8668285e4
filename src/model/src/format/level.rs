//! Feature levels: what a node may write or send once all members of its cluster understand it.
//!
//! A release adds one level, for all that it introduces. Only levels up to 10 belong to single features.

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

/// [Fences](super::WriteId::SourceFence) and [origins](super::RecordOrigin) for sources.
pub const LEVEL_FENCES: u16 = 8;

/// Route templates in the settings.
pub const LEVEL_TEMPLATES: u16 = 8;

/// Commands that apply to one route.
pub const LEVEL_ROUTE_ERASURES: u16 = 8;

/// Labels: their column in batches, their series in runs and backups, scans and erasures of them, and their settings.
pub const LEVEL_LABELS: u16 = 9;

/// Records in the metadata: incidents, objectives, receivers and their outbox.
pub const LEVEL_INCIDENTS: u16 = 10;

/// Everything that release 0.3.0 has added. No release has a level from 11 to 18.
///
/// - In the log: batches with trace IDs, error messages and links, companions of apps, retention marks, and a home of its own for each
///   request that is identified by its body.
/// - In partitions: exemplars, retained events, and versions 6 and 7 of the state.
/// - In the metadata: versions 6 to 8 of the settings, versions 2 to 5 of incident records, notices, acknowledgements, keys that can
///   respond, and more kinds and options of receivers.
/// - Between nodes: the requests for exemplars, links, retained events, the usage of minutes, and the senders of metrics.
pub const LEVEL_0_3: u16 = 19;

/// Everything that release 0.4.0 has added: the operations of calls, versions 6 to 8 of incident records, the notice of a disk that is
/// almost full, the exclusion of targets, and the requests for the state of a disk, for the rehearsal of a command and for the senders of
/// spans.
pub const LEVEL_0_4: u16 = 20;

/// Everything that release 0.5.0 has added: the [capacity for producers](super::ProducerCapacity), the request for whole replicas,
/// the route for a node's warnings, severity by harm, the environments of objectives, the sites of calls, and version 9 of incident records.
pub const LEVEL_0_5: u16 = 21;

/// Everything that release 0.6.0 has added: [clock marks](super::ClockMark), version 8 of a partition's state, the reserve in the table of
/// producers, the tiers of environments, the requests for positions and for the statistics of a scan, version 10 of incident records, and
/// that a node which moves takes its new address from other members.
pub const LEVEL_0_6: u16 = 22;

/// Everything that release 0.7.0 has added: [clock marks](super::ClockMark) whose corrections can be undone, version 9 of a partition's
/// state, version 11 of incident records, and mutes of one problem or route.
pub const LEVEL_0_7: u16 = 23;

/// The highest level that this build understands.
pub const FEATURE_LEVEL: u16 = LEVEL_0_7;

const _: () = assert!(cluster_base::PROTECTION_LEVEL <= FEATURE_LEVEL);
const _: () = assert!(cluster_base::ZONES_LEVEL == LEVEL_0_3);
