//! The rollups of two groups. `hourmark compare` receives them as JSON, because its conditions need whole distributions.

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

/// The events of two groups of an app in one time range.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupPair {
    /// The app.
    pub app_id: String,
    /// The label whose values are compared. 0.8.0 compares only versions, and does not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_by: Option<String>,
    /// The moment between the groups, if they are divided by time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// Whether the routes are not stored with the labels of the groups.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_routes: bool,
    /// The time range that was read.
    pub times: Times,
    /// What limits the meaning of the result.
    #[serde(flatten, serialize_with = "serialize_caveats")]
    pub caveats: Caveats,
    /// That of the cluster's sketches.
    pub relative_accuracy: f64,
    /// The new group.
    pub current: GroupRollups,
    /// The group that it is compared with.
    pub baseline: GroupRollups,
    /// The baseline in the periods of the new group, if the two ran side by side.
    #[serde(default)]
    pub concurrent: Option<GroupRollups>,
    /// Present if events come from histograms. The encoding of a rollup has no place for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buckets: Option<BucketBounds>,
}

impl GroupPair {
    /// Returns a comparison of two groups without further details, in sketches of this accuracy.
    pub fn new(
        app_id: &str,
        times: Times,
        [baseline, current]: [GroupRollups; 2],
        relative_accuracy: f64,
    ) -> GroupPair {
        GroupPair {
            app_id: app_id.to_owned(),
            group_by: None,
            at: None,
            lacks_routes: false,
            times,
            caveats: Caveats::default(),
            relative_accuracy,
            current,
            baseline,
            concurrent: None,
            buckets: None,
        }
    }

    /// Returns [`Noise::stretch_periods`](crate::noise::Noise::stretch_periods).
    pub fn stretch_periods(&self) -> Option<usize> {
        let periods = self.baseline.periods.get("").filter(|_| self.at.is_some())?.0.len() as u64;
        Some((periods * self.current.active_ms()).div_ceil(self.baseline.active_ms().max(1)) as usize)
    }

    /// Marks its decoded rollups with [`GroupPair::buckets`].
    pub fn mark_buckets(&mut self) {
        let Some(bounds) = self.buckets.clone().map(std::sync::Arc::new) else { return };
        for group in [&mut self.current, &mut self.baseline].into_iter().chain(&mut self.concurrent) {
            let rollups = group.total.iter_mut().chain(group.routes.values_mut());
            rollups.for_each(|rollup| rollup.0.mark_buckets(&bounds));
        }
    }

    /// Returns the totals, routes and periods of all groups.
    pub(super) fn rollups_mut(&mut self) -> Vec<&mut Rollup> {
        let mut all = Vec::new();
        for group in [&mut self.current, &mut self.baseline].into_iter().chain(&mut self.concurrent) {
            all.extend(group.total.iter_mut().chain(group.routes.values_mut()).map(|rollup| &mut rollup.0));
            all.extend(group.periods.values_mut().flat_map(|periods| &mut periods.0));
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

/// The events of one group. No rollup is empty.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct GroupRollups {
    /// Its value of the label, or words that name its time.
    pub version: String,
    /// `None` if the group has no events.
    pub total: Option<EncodedRollup>,
    /// They may have events that arrived after `total` was read.
    pub routes: BTreeMap<String, EncodedRollup>,
    /// Whether some events of the app count in `(other)` instead of their route or label.
    pub has_overflow: bool,
    /// The windows that have events, in ms since the Unix epoch.
    pub windows_ms: Vec<Range<u64>>,
    /// The busiest routes in equal periods, and with the empty name the total.
    #[serde(default)]
    pub periods: BTreeMap<String, EncodedPeriods>,
    /// The requests that the app lacks in the time of the group. Any of them may belong to any of its routes.
    #[serde(default, skip_serializing_if = "Missing::is_empty")]
    pub missing: Missing,
}

impl GroupRollups {
    /// Returns the length of its windows together, in ms.
    pub fn active_ms(&self) -> u64 {
        self.windows_ms.iter().map(|window| window.end - window.start).sum()
    }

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
