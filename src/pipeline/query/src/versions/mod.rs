//! Reads and compares two versions of an app, route by route.

mod mix;
mod read;
mod response;
mod rollups;

pub use mix::{Expected, RouteMix};
pub use response::{CompareResponse, ComparedRoute, ComparedVersions, Verdict, Verdicts};
pub use rollups::{EncodedPeriods, EncodedRollup, VersionPair, VersionRollups};
