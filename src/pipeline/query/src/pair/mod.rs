//! Reads and compares two groups of an app's events: two values of a label, or the times before and after a moment.

mod read;
mod response;
mod rollups;

pub use read::{Division, Groups};
pub use response::{CompareResponse, ComparedRoute, ComparedVersions, Difference, Differences, Verdicts};
pub use rollups::{EncodedPeriods, EncodedRollup, GroupPair, GroupRollups};
