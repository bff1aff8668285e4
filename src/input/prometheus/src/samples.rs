//! Divides scrapes among their apps, and decides which of them the source counts. Pure.

use crate::labels::{Labels, VERSION, resource};
use crate::periods::{self, RANGE_MS_MAX, remembered_from};
use crate::position::{HISTORY, LIVE, bookmark_of, offset_at, offset_of, time_of};
use crate::scrapes::Scrape;
use crate::streams::as_point;
use cluster_base::PartitionId;
use hourmark_model::domain::{EventTime, Minute, PeriodSource, slot_of};
use hourmark_model::format::{Address, PrometheusSource};
use hourmark_otlp::histograms::{LOOK_BACK_MS, Role, Sample, Samples, Subtraction, scraped_instance};
use hourmark_otlp::{Instance, Rules};
use hourmark_pull::Offsets;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// What decides the app of a series.
#[derive(Clone)]
pub struct Naming {
    pub rules: Rules,
    pub metrics: Arc<[String]>,
    pub app_label: Option<String>,
}

/// What a track may count.
pub struct Track {
    pub source: PrometheusSource,
    pub number: i32,
    /// As the reader has loaded them.
    pub offsets: Offsets,
    /// The partition of each slot.
    pub slots: Arc<[PartitionId]>,
}

/// The histograms of one app in one scrape.
pub struct Part {
    app: Arc<str>,
    scrape: Scrape,
    places: Vec<usize>,
}

/// The samples of some scrapes.
pub struct Page {
    naming: Naming,
    samples: Vec<(Sample, Part)>,
}

/// The scrapes of one app that a track leaves out, and where the app's points are stored.
struct Window {
    /// The offsets that the track does not count, because they precede it or have counted without leaving points.
    foreign: Vec<Range<u64>>,
    /// The offsets that may have counted, and whose points may have been forgotten since the source was added.
    doubted: Vec<Range<u64>>,
    /// The offset before which the track has counted so long ago that the points may be gone.
    forgotten_before: u64,
    /// The time from which the source no longer counts the app.
    end_ms: u64,
    generation: u64,
}

impl Naming {
    /// Returns the process that has exposed a series with the labels `own`; `None` if the name of its app is invalid.
    pub fn instance(&self, target: &Labels, own: &Labels) -> Option<Instance> {
        scraped_instance(&resource(target, own, self.app_label.as_deref()), &self.rules)
    }

    /// Returns the app of the first series of a scrape.
    pub fn first_app(&self, scrape: &Scrape) -> Option<String> {
        Some(self.instance(&scrape.target, &scrape.histograms.first()?.0.labels)?.app)
    }

    /// Divides scrapes among their apps. Also returns whether the name of any app is invalid.
    pub fn divide(&self, scrapes: &[Scrape]) -> (Vec<Part>, bool) {
        let mut known: BTreeMap<(&Labels, &Labels), Option<Arc<str>>> = BTreeMap::new();
        let mut parts = Vec::new();
        for scrape in scrapes {
            let mut by_app: BTreeMap<Arc<str>, Vec<usize>> = BTreeMap::new();
            for (place, (key, _)) in scrape.histograms.iter().enumerate() {
                let find = || Some(self.instance(&scrape.target, &key.labels)?.app.into());
                let app = known.entry((&scrape.target, &key.labels)).or_insert_with(find);
                app.iter().for_each(|app| by_app.entry(app.clone()).or_default().push(place));
            }
            parts.extend(by_app.into_iter().map(|(app, places)| Part { app, scrape: scrape.clone(), places }));
        }
        (parts, known.values().any(Option::is_none))
    }
}

/// Returns the apps of some parts.
pub fn apps_of(parts: &[Part]) -> BTreeSet<String> {
    BTreeSet::from_iter(parts.iter().map(|part| &*part.app)).into_iter().map(str::to_owned).collect()
}

impl Page {
    /// Returns the samples of the apps that the source counts, and their addresses.
    pub fn new(parts: Vec<Part>, naming: Naming, track: &Track, now: Minute) -> (Page, BTreeSet<Address>) {
        let mut windows = BTreeMap::new();
        let mut samples = Vec::new();
        for Part { app, scrape, places } in parts {
            let window = windows.entry(app.clone()).or_insert_with(|| track.window(&app, &naming.rules, now));
            let Some(window) = window.as_ref().filter(|window| scrape.time_ms < window.end_ms) else { continue };
            let address =
                Address::new(&app, &[scrape.target.get("instance").as_bytes(), &window.generation.to_le_bytes()]);
            // The series of a scrape differ only if 0.8.0 has stopped among them.
            let mut by_role: BTreeMap<(bool, u64, u64), Vec<usize>> = BTreeMap::new();
            for place in places {
                let offset = offset_of(scrape.time_ms, &scrape.target, &scrape.histograms[place].0.labels);
                window.place_of(offset).into_iter().for_each(|key| by_role.entry(key).or_default().push(place));
            }
            for ((counts, from_ms, floor_ms), places) in by_role {
                let role = match counts {
                    false => Role::Seed,
                    true if scrape.copy_of.is_some() => Role::CountedElsewhere,
                    true if window.is_doubted(scrape.time_ms) => Role::Doubted,
                    true => Role::Scraped,
                };
                let readings = places.iter().map(|place| scrape.reading(*place)).collect();
                let sample =
                    Sample { address, name: scrape.name(), time_ms: scrape.time_ms, from_ms, floor_ms, role, readings };
                samples.push((sample, Part { app: app.clone(), scrape: scrape.clone(), places }));
            }
        }
        let addresses = samples.iter().map(|(sample, _)| sample.address).collect();
        (Page { naming, samples }, addresses)
    }
}

impl Samples for Page {
    fn add_to(&self, subtraction: &mut Subtraction<'_>) -> Result<(), hourmark_ingest::Error> {
        let Naming { metrics, app_label, .. } = &self.naming;
        for (sample, Part { scrape, places, .. }) in &self.samples {
            if subtraction.takes(sample.address) {
                subtraction.add_scrape(sample, |place| {
                    let (key, histogram) = &scrape.histograms[places[place]];
                    // A label of the target or of the series comes later, and so replaces it.
                    let mut attributes = Vec::from_iter(scrape.version.as_deref().map(|version| (VERSION, version)));
                    attributes.extend(resource(&scrape.target, &key.labels, app_label.as_deref()));
                    (attributes, as_point(key, histogram, metrics))
                });
            }
        }
        Ok(())
    }
}

impl Track {
    /// Returns `None` if the source does not count the app.
    fn window(&self, app: &str, rules: &Rules, now: Minute) -> Option<Window> {
        let periods = Vec::from_iter(rules.cluster.histograms_of(app));
        let own = periods.iter().rposition(|period| period.is_of(Some(self.source.id)))?;
        let slot = slot_of(app);
        let reached = |number: i32| self.offsets.reached(number, self.slots[usize::from(slot)], slot);
        let added = periods[own].source.as_ref().and_then(|owner| owner.points).map_or(now, |points| points.added);
        let [mut foreign, mut doubted] =
            [added, now].map(|time| periods::counted_without_points(&periods[..=own], self.source.id, time));
        foreign.push(0..reached(self.number));
        foreign.extend((self.number == HISTORY).then(|| offset_at(self.source.live_from.start())..reached(LIVE)));
        let bookmark = reached(bookmark_of(self.number));
        let is_forgotten = time_of(bookmark) < remembered_from(now).start();
        // The track may have stopped within its next range. An import is always far behind, but has counted recently if its source is new.
        if is_forgotten && added < remembered_from(now) {
            doubted.push(bookmark..offset_at(EventTime(time_of(bookmark).0 + RANGE_MS_MAX)));
        }
        Some(Window {
            foreign,
            doubted,
            forgotten_before: if is_forgotten { bookmark } else { 0 },
            end_ms: periods[own].to.map_or(u64::MAX, |to| to.start().0 + LOOK_BACK_MS),
            generation: PeriodSource::generation_of(periods.iter().copied())?,
        })
    }
}

impl Window {
    fn is_doubted(&self, time_ms: u64) -> bool {
        let offsets = offset_at(EventTime(time_ms))..offset_at(EventTime(time_ms + 1));
        self.doubted.iter().any(|doubted| doubted.start <= offsets.start && offsets.end <= doubted.end)
    }

    /// Returns whether a sample counts, and its [`Sample::from_ms`] and [`Sample::floor_ms`]; `None` if it is not even a seed.
    fn place_of(&self, offset: u64) -> Option<(bool, u64, u64)> {
        let mut next_own = offset;
        while let Some(foreign) = self.foreign.iter().find(|foreign| foreign.contains(&next_own)) {
            next_own = foreign.end;
        }
        let first = self
            .foreign
            .iter()
            .filter(|one| !one.is_empty() && one.end <= next_own)
            .map(|one| one.end)
            .max()
            .unwrap_or(0);
        let floor_ms = time_of(first).0.saturating_sub(LOOK_BACK_MS);
        let from = first.max(self.forgotten_before);
        (time_of(offset) >= EventTime(floor_ms)).then_some((offset >= from, time_of(from).0, floor_ms))
    }
}
