//! The constants that released programs use. New code names a [`Feature`] instead.

use super::Feature;

/// The level of commands in a partition's log, and of settings that change.
pub const LEVEL_COMMANDS: u16 = Feature::Commands.level();

/// The level of scans of many apps, and of rollups with quarters.
pub const LEVEL_SCANS: u16 = Feature::Scans.level();

/// The level of requests that are identified by their body.
pub const LEVEL_BODY_IDENTITIES: u16 = Feature::BodyIdentities.level();

/// The level of routes, outcomes, weights and minutes.
pub const LEVEL_BREAKDOWNS: u16 = Feature::Breakdowns.level();

/// The level of Kafka producers and sources.
pub const LEVEL_KAFKA: u16 = Feature::Kafka.level();

/// The level of backups and restores.
pub const LEVEL_BACKUPS: u16 = Feature::Backups.level();
