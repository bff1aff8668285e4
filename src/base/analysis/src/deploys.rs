//! Finds deploys in the traffic of an app's versions. Incidents and `/v1/deploys` share this definition.
//!
//! A deploy is the first appearance of a version, or its return to the *lead*. A version takes the lead in the first window in which it
//! gains a lasting majority of the events that have a version.

use crate::significance::counts_differ;
use hourmark_model::domain::{LabelValue, Minute, Resolution};
use hourmark_scan::SeriesRollups;
use std::collections::BTreeMap;
use std::ops::Range;

/// A majority or an absence is judged by this many received events, which give a share within about 10 percentage points.
const DEPLOY_SAMPLES_ENOUGH: u64 = 100;

/// In a quiet app, this many received events are enough for a version to take the lead from a version that has stopped.
const DEPLOY_SAMPLES_MIN: u64 = 3;

/// The share of the events that a version needs to take the lead. The margin keeps an even split from counting.
const LEAD_SHARE: f64 = 0.55;

/// The share that a former leader needs to take the lead again. It is higher, so that two versions that run side by side do not alternate.
const RETURN_SHARE: f64 = 0.75;

/// A share that changes by more than this between two hours may hide a lead of a few minutes.
const SHARE_CHANGE_MIN: f64 = 0.05;

/// The events that have a version, in one window. There is at least one such event.
#[derive(Debug)]
pub struct Traffic {
    /// The first minute of the window.
    pub start: Minute,
    /// The precision of `start`.
    pub resolution: Resolution,
    /// The weighted number of events of each version, including `(other)`.
    pub counts: BTreeMap<LabelValue, u64>,
    /// The number of received events.
    pub samples: u64,
}

/// A deploy. Its times are indexes of windows.
#[derive(Debug)]
pub struct Found<'a> {
    /// The deployed version.
    pub version: &'a LabelValue,
    /// When the version appeared or returned.
    pub first_seen: usize,
    /// When the version took the lead.
    pub took_over: Option<usize>,
    /// The version that led before.
    pub previous: Option<&'a LabelValue>,
    /// Whether the deployed version has led before.
    pub is_rollback: bool,
}

/// What the windows so far say about a version.
struct Seen {
    /// The index of the version's first deploy, until the version takes the lead.
    pending: Option<usize>,
    /// The window in which the version appeared, or last returned from an absence.
    arrived: usize,
    /// The received events of all versions, up to and including the latest window that has this version.
    samples_through: u64,
}

/// Returns the deploys in ascending windows, oldest first. The windows before `from` are history, and their deploys are not reliable.
pub fn find(windows: &[Traffic], from: Minute) -> Vec<Found<'_>> {
    let mut last_seen = BTreeMap::new();
    for (index, window) in windows.iter().enumerate() {
        last_seen.extend(window.versions().map(|version| (version, index)));
    }
    let mut deploys: Vec<Found<'_>> = Vec::new();
    let mut versions = BTreeMap::<&LabelValue, Seen>::new();
    let mut leader: Option<&LabelValue> = None;
    let mut led_since = 0;
    let mut samples = 0;
    for (index, window) in windows.iter().enumerate() {
        let previous = leader;
        for version in window.versions() {
            let seen = versions.entry(version).or_insert_with(|| {
                deploys.push(Found { version, first_seen: index, took_over: None, previous, is_rollback: false });
                Seen { pending: Some(deploys.len() - 1), arrived: index, samples_through: samples }
            });
            if samples - seen.samples_through >= DEPLOY_SAMPLES_ENOUGH {
                seen.arrived = index;
            }
            seen.samples_through = samples + window.samples;
        }
        samples += window.samples;

        let Some(version) = window.busiest().filter(|version| Some(*version) != leader) else { continue };
        let Some((share, judged)) = majority(version, &windows[index..=last_seen[version]]) else { continue };
        let seen = versions.get_mut(version).expect("the versions of this window were just added");
        let is_unopposed = leader.is_none_or(|leader| last_seen[leader] <= index && judged >= DEPLOY_SAMPLES_MIN);
        let is_beyond_chance = counts_differ(share * judged as f64, (1.0 - share) * judged as f64);
        let share_min = if seen.pending.is_some() { LEAD_SHARE } else { RETURN_SHARE };
        if share >= share_min && (is_unopposed || is_beyond_chance) {
            let first_seen = if seen.arrived >= led_since { seen.arrived } else { index };
            let found =
                Found { version, first_seen, took_over: Some(index), previous, is_rollback: seen.pending.is_none() };
            match seen.pending.take().filter(|pending| windows[deploys[*pending].first_seen].start >= from) {
                Some(pending) => deploys[pending] = Found { first_seen: deploys[pending].first_seen, ..found },
                None => deploys.push(found),
            }
            leader = Some(version);
            led_since = index;
        }
    }
    deploys.sort_by_key(|deploy| deploy.first_seen);
    deploys
}

/// Returns whether a version may have appeared or taken the lead within the hour at `index`.
pub fn needs_minutes(hours: &[Traffic], index: usize) -> bool {
    let hour = &hours[index];
    let differs = |other: &Traffic| {
        let has_changed = |(own, others): (f64, f64)| (own - others).abs() > SHARE_CHANGE_MIN;
        !hour.counts.keys().eq(other.counts.keys()) || hour.shares().zip(other.shares()).any(has_changed)
    };
    hours[..index].last().is_none_or(differs) || (hour.counts.len() > 1 && hours.get(index + 1).is_none_or(differs))
}

/// Returns the share of a version in the first windows, and the number of received events in those windows. Windows are added until they
/// have enough events. Returns `None` if the version lacks a majority at any point.
fn majority(version: &LabelValue, windows: &[Traffic]) -> Option<(f64, u64)> {
    let mut own = 0.0;
    let mut total = 0.0;
    let mut samples = 0;
    for window in windows {
        own += window.counts.get(version).map_or(0.0, |count| *count as f64);
        total += window.total();
        samples += window.samples;
        if 2.0 * own <= total {
            return None;
        }
        if samples >= DEPLOY_SAMPLES_ENOUGH {
            break;
        }
    }
    Some((own / total, samples))
}

impl Traffic {
    /// Returns a window without events. The caller must remove the window unless [`Traffic::add`] adds events to it.
    pub fn of(period: &Range<Minute>) -> Traffic {
        let resolution = if period.end.0 - period.start.0 == 1 { Resolution::Minute } else { Resolution::Hour };
        Traffic { start: period.start, resolution, counts: BTreeMap::new(), samples: 0 }
    }

    /// Adds a page of a scan by version to the windows of its periods.
    pub fn add(windows: &mut [Traffic], page: Vec<SeriesRollups>) {
        for series in page {
            let Some(version) = series.route else { continue };
            for (place, rollup) in series.rollups {
                windows[place].counts.insert(version.clone(), rollup.count());
                windows[place].samples += rollup.events();
            }
        }
    }

    fn versions(&self) -> impl Iterator<Item = &LabelValue> {
        self.counts.keys().filter(|version| version.as_str() != LabelValue::OTHER)
    }

    fn busiest(&self) -> Option<&LabelValue> {
        self.versions().max_by_key(|version| self.counts[*version])
    }

    fn total(&self) -> f64 {
        self.counts.values().map(|count| *count as f64).sum()
    }

    fn shares(&self) -> impl Iterator<Item = f64> {
        let total = self.total();
        self.counts.values().map(move |count| *count as f64 / total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses windows such as `a=90 b=10, b=100`.
    fn windows(script: &str) -> Vec<Traffic> {
        let window = |(minute, text): (u32, &str)| {
            let pairs = text.split(' ').map(|pair| pair.split_once('=').unwrap());
            let counts: BTreeMap<LabelValue, u64> =
                pairs.map(|(version, count)| (LabelValue::new(version).unwrap(), count.parse().unwrap())).collect();
            Traffic { start: Minute(minute), resolution: Resolution::Minute, samples: counts.values().sum(), counts }
        };
        (0..).zip(script.split(", ")).map(window).collect()
    }

    #[test]
    fn a_deploy_is_a_new_version_or_a_return_to_the_lead() {
        // The first window is history.
        for (story, script, expected) in [
            ("rollout", "a=100, a=95 b=5, a=60 b=40, a=20 b=80, b=100", "a>b 1-3"),
            ("canary", "a=100, a=95 b=5, a=100, a=95 b=5", "a>b 1-"),
            ("single requests", "a=100, b=1, a=50, b=1", "a>b 1-"),
            ("straggler", "a=100, b=100, a=1, b=100, a=1", "a>b 1-1"),
            ("rollback", "a=100, b=100, a=10 b=90, a=100", "a>b 1-1, b>a 2-3"),
            ("rollback of a partial rollout", "a=100, a=10 b=90, a=10 b=90, a=100", "a>b 1-1, b>a 3-3"),
            ("rollback into history", "a=10 b=90, b=100, a=100", "b>a 2-2"),
            ("side by side", "a=900, a=400 b=600, a=600 b=400, a=400 b=600", "a>b 1-1"),
            ("earlier deploy", "a=90 b=10, b=100", ""),
            ("quiet app", "a=1, a=1, a=1", ""),
            ("quiet deploys", "a=1, b=1, b=2, c=2, c=1", "a>b 1-1, b>c 3-3"),
            ("overflow", "a=100, (other)=100, a=100", ""),
        ] {
            let windows = windows(script);
            let deploys = find(&windows, Minute(1)).into_iter().filter(|deploy| deploy.first_seen > 0).map(|deploy| {
                let took_over = deploy.took_over.map(|index| index.to_string()).unwrap_or_default();
                format!("{}>{} {}-{took_over}", deploy.previous.unwrap(), deploy.version, deploy.first_seen)
            });
            assert_eq!(deploys.collect::<Vec<_>>().join(", "), expected, "{story}");
        }
    }

    #[test]
    fn steady_hours_need_no_minutes() {
        let hours = windows("a=9, a=5, a=9 b=1, a=90 b=11, a=9 b=1, a=1 b=9, b=9, b=9");
        let needed: Vec<_> = (1..hours.len()).filter(|index| needs_minutes(&hours, *index)).collect();
        assert_eq!(needed, [2, 4, 5, 6]);
    }
}
