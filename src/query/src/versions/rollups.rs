//! The rollups of two versions. `hourmark compare` receives them as JSON, because its conditions need whole distributions.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hourmark_model::domain::Rollup;
use hourmark_model::format::StoredRollup;
use hourmark_table::{Cut, Times};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::ops::Range;

/// The events of two versions of an app in one time range.
#[derive(Debug, Serialize, Deserialize)]
pub struct VersionPair {
    /// The app.
    pub app_id: String,
    /// The time range that was read.
    pub times: Times,
    /// How the time range was rounded.
    pub cut: Option<Cut>,
    /// That of the cluster's sketches.
    pub relative_accuracy: f64,
    /// The new version.
    pub current: VersionRollups,
    /// The version that it is compared with.
    pub baseline: VersionRollups,
}

/// The events of one version. No rollup is empty.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct VersionRollups {
    /// The value of the label.
    pub version: String,
    /// `None` if the version has no events.
    pub total: Option<EncodedRollup>,
    /// They may have events that arrived after `total` was read.
    pub routes: BTreeMap<String, EncodedRollup>,
    /// Whether some events of the app count in `(other)` instead of their route or version.
    pub has_overflow: bool,
    /// The windows that have events, in ms since the Unix epoch. Empty unless they were requested.
    pub windows_ms: Vec<Range<u64>>,
}

/// A rollup that is serialized as its stored bytes, in Base64.
#[derive(Debug)]
pub struct EncodedRollup(pub Rollup);

impl Serialize for EncodedRollup {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(StoredRollup { revision: 1, rollup: self.0.clone() }.encode()))
    }
}

impl<'de> Deserialize<'de> for EncodedRollup {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<EncodedRollup, D::Error> {
        let bytes = STANDARD.decode(String::deserialize(deserializer)?).map_err(D::Error::custom)?;
        let rollup = StoredRollup::decode(&bytes).map_err(D::Error::custom)?.rollup;
        if rollup.count() > 0 { Ok(EncodedRollup(rollup)) } else { Err(D::Error::custom("a rollup has no events")) }
    }
}
