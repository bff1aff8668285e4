//! Reads and compares two versions of an app, route by route.

mod read;
mod response;
mod rollups;

pub use response::{CompareResponse, ComparedRoute, ComparedVersions, Difference, Differences, Verdicts};
pub use rollups::{EncodedPeriods, EncodedRollup, VersionPair, VersionRollups};
