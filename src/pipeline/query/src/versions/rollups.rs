//! The rollups of two versions. `hourmark compare` receives them as JSON, because its conditions need whole distributions.

use crate::noise::Row;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hourmark_model::domain::{BucketBounds, Rollup};
use hourmark_model::format::StoredRollup;
use hourmark_result_rows::{Caveats, Missing, Times};
use serde::de::Error as _;
use serde::ser::SerializeMap as _;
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
    /// What limits the meaning of the result.
    #[serde(flatten, serialize_with = "serialize_caveats")]
    pub caveats: Caveats,
    /// That of the cluster's sketches.
    pub relative_accuracy: f64,
    /// The new version.
    pub current: VersionRollups,
    /// The version that it is compared with.
    pub baseline: VersionRollups,
    /// The baseline in the periods of the new version, if the two ran side by side.
    #[serde(default)]
    pub concurrent: Option<VersionRollups>,
    /// Present if events come from histograms. The encoding of a rollup has no place for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buckets: Option<BucketBounds>,
}

impl VersionPair {
    /// Marks its decoded rollups with [`VersionPair::buckets`].
    pub fn mark_buckets(&mut self) {
        let Some(bounds) = self.buckets.clone().map(std::sync::Arc::new) else { return };
        for version in [&mut self.current, &mut self.baseline].into_iter().chain(&mut self.concurrent) {
            let rollups = version.total.iter_mut().chain(version.routes.values_mut());
            rollups.for_each(|rollup| rollup.0.mark_buckets(&bounds));
        }
    }

    /// Returns the totals, routes and periods of all versions.
    pub(super) fn rollups_mut(&mut self) -> Vec<&mut Rollup> {
        let mut all = Vec::new();
        for version in [&mut self.current, &mut self.baseline].into_iter().chain(&mut self.concurrent) {
            all.extend(version.total.iter_mut().chain(version.routes.values_mut()).map(|rollup| &mut rollup.0));
            all.extend(version.periods.values_mut().flat_map(|periods| &mut periods.0));
        }
        all
    }
}

/// The released response has `cut` first, even if it is null.
fn serialize_caveats<S: Serializer>(caveats: &Caveats, serializer: S) -> Result<S::Ok, S::Error> {
    let mut object = serializer.serialize_map(None)?;
    object.serialize_entry("cut", &caveats.cut)?;
    Caveats { cut: None, ..caveats.clone() }.write(&mut object)?;
    object.end()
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
    /// The windows that have events, in ms since the Unix epoch.
    pub windows_ms: Vec<Range<u64>>,
    /// The busiest routes in equal periods, and with the empty name the total.
    #[serde(default)]
    pub periods: BTreeMap<String, EncodedPeriods>,
    /// The requests that the app lacks in the time of the version. Any of them may belong to any of its routes.
    #[serde(default, skip_serializing_if = "Missing::is_empty")]
    pub missing: Missing,
}

impl VersionRollups {
    /// Returns a route, or for the empty name the total.
    pub(super) fn row(&self, route: &str) -> Option<Row<'_>> {
        let whole = if route.is_empty() { self.total.as_ref() } else { self.routes.get(route) };
        Some((&whole?.0, self.periods.get(route).map(|periods| periods.0.as_slice()).unwrap_or_default()))
    }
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

/// Rollups that are serialized like [`EncodedRollup`], with null for an empty one.
#[derive(Debug)]
pub struct EncodedPeriods(pub Vec<Rollup>);

impl Serialize for EncodedPeriods {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|period| (period.count() > 0).then(|| EncodedRollup(period.clone()))))
    }
}

impl<'de> Deserialize<'de> for EncodedPeriods {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<EncodedPeriods, D::Error> {
        let periods = Vec::<Option<EncodedRollup>>::deserialize(deserializer)?.into_iter();
        Ok(EncodedPeriods(periods.map(|period| period.map(|period| period.0).unwrap_or_default()).collect()))
    }
}
