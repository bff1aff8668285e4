//! Screens the routes of all apps, beginning with the apps that have waited longest.
//!
//! Routes outnumber apps by far, so a round reads as little of them as it can:
//!
//! - The [`Baseline`]s of an app's routes are kept for as long as the app has the same [`Version`]. Only the last minutes are read then.
//! - The work of a round is bounded. Apps that a round does not reach keep their old suspicions, which is safe because the examination
//!   tests each suspicion.

use crate::input::reader::{Reader, filter_of, spans};
use crate::input::source::{Error, Selection};
use crate::screening::baseline::{Baseline, HOURS};
use crate::screening::suspects::{Screen, Suspicion, Version};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use hourmark_model::domain::{AppId, EventTime, Route, SketchConfig};
use hourmark_scan::{AppFilter, RouteFilter, SeriesRollups};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The work of a round while no app is due: about 20,000 routes.
const SPARE_WORK: usize = 100_000;

/// An app is due in the third round after its last screening.
const DUE_MS: u64 = 50_000;

/// The memory for baselines, which is enough for about 300,000 routes. The hours of further apps are read each time.
const BASELINE_BYTES_MAX: usize = 128 << 20;

/// What a route takes in a map, besides its name and its baseline.
const ENTRY_BYTES: usize = 64;

/// A shorter run of consecutive apps is read app by app, because the last page of a range scan would be mostly wasted.
const STRETCH_APPS_MIN: usize = 16;

/// How many stretches are read at a time.
const STRETCHES_AT_ONCE: usize = 4;

/// What is kept of the routes between rounds.
#[derive(Default)]
pub struct Sweep(BTreeMap<AppId, Screened>);

/// The last screening of an app's routes.
struct Screened {
    at: EventTime,
    suspicions: Vec<Suspicion>,
    baselines: Option<Arc<Baselines>>,
}

/// The baselines of those routes of an app that have events in the hours.
struct Baselines {
    version: Version,
    routes: BTreeMap<Route, Baseline>,
    bytes: usize,
}

/// Apps that follow each other in a partition, have waited equally long, and either all have baselines or all lack them.
struct Stretch {
    partition: u16,
    /// The scan, which begins with the first app of the stretch.
    selection: Selection,
    /// The time of the last screening.
    last: Option<EventTime>,
    progress: Progress,
}

/// How far the scan of a [`Stretch`] has come. Pure.
struct Progress {
    screen: Screen,
    now: EventTime,
    waiting: VecDeque<(AppId, Option<Arc<Baselines>>)>,
    /// What has been read of the first waiting app.
    series: Vec<SeriesRollups>,
    done: Vec<(AppId, Screened)>,
}

impl Sweep {
    /// Screens the routes of some apps, with at most about `work_max` of work. `versions` has all apps of the filters that have events.
    pub async fn advance(
        &mut self,
        reader: &Reader<'_>,
        screen: &Screen,
        filters: &[AppFilter],
        versions: &BTreeMap<AppId, Version>,
        work_max: usize,
    ) {
        // A partition that is electing a leader will have the same hours afterwards.
        self.0.retain(|app, _| versions.contains_key(app) || !reader.is_checked(app));
        for (app, screened) in &mut self.0 {
            screened.baselines.take_if(|kept| versions.get(app).is_some_and(|version| *version != kept.version));
        }
        let mut stretches = Vec::new();
        for filter in filters {
            let mut partitions: BTreeMap<u16, Vec<&AppId>> = BTreeMap::new();
            for app in versions.keys().filter(|app| filter.has(app.as_str())) {
                partitions.entry(reader.partition_of(app)).or_default().push(app);
            }
            for (partition, apps) in partitions {
                stretches.extend(self.stretches(partition, filter, &apps, screen, reader.now.0));
            }
        }
        stretches.sort_by_key(|stretch| stretch.last);

        let begun = reader.work();
        let read = |stretch: Stretch| {
            let is_due = stretch.last.is_none_or(|last| last.0.abs_diff(reader.now.0.0) >= DUE_MS);
            stretch.read(reader, begun + if is_due { work_max } else { work_max.min(SPARE_WORK) })
        };
        let reads: Vec<_> = stretches.into_iter().map(read).collect();
        let mut reads = stream::iter(reads).buffer_unordered(STRETCHES_AT_ONCE);
        let mut bytes: usize = self.0.values().map(Screened::bytes).sum();
        while let Some(done) = reads.next().await {
            for (app, mut screened) in done {
                bytes -= self.0.get(&app).map_or(0, Screened::bytes);
                screened.baselines.take_if(|baselines| bytes + baselines.bytes > BASELINE_BYTES_MAX);
                bytes += screened.bytes();
                self.0.insert(app, screened);
            }
        }
    }

    /// Returns the apps that have suspicious routes.
    pub fn suspects(&self) -> impl Iterator<Item = (&AppId, &[Suspicion])> {
        let all = self.0.iter().map(|(app, screened)| (app, screened.suspicions.as_slice()));
        all.filter(|(_, suspicions)| !suspicions.is_empty())
    }

    /// Drops all baselines. The erasure of a route moves its events within their app, which does not change the app's [`Version`].
    pub fn forget_baselines(&mut self) {
        self.0.values_mut().for_each(|screened| screened.baselines = None);
    }

    /// Divides the apps that a filter matches in one partition into stretches.
    fn stretches(
        &self,
        partition: u16,
        filter: &AppFilter,
        apps: &[&AppId],
        screen: &Screen,
        now: EventTime,
    ) -> Vec<Stretch> {
        let baselines = |app: &AppId| self.0.get(app).and_then(|screened| screened.baselines.clone());
        let state = |app: &AppId| (self.0.get(app).map(|screened| screened.at), baselines(app).is_some());
        let stretch = |apps: &[&AppId], filter: AppFilter, after: Option<AppId>| {
            let (last, has_baselines) = state(apps[0]);
            let periods = spans(&screen.periods[if has_baselines { HOURS } else { 0 }..]);
            let selection = Selection { routes: RouteFilter::Each, after, ..Selection::new(vec![filter], periods) };
            let waiting = apps.iter().map(|app| ((*app).clone(), baselines(app))).collect();
            let progress = Progress { screen: screen.clone(), now, waiting, series: Vec::new(), done: Vec::new() };
            Stretch { partition, selection, last, progress }
        };

        let mut stretches = Vec::new();
        let mut after = None;
        for alike in apps.chunk_by(|one, next| state(one) == state(next)) {
            if alike.len() >= STRETCH_APPS_MIN || alike.last() == apps.last() {
                stretches.push(stretch(alike, filter.clone(), after));
            } else {
                stretches.extend(alike.iter().map(|app| stretch(&[app], filter_of(app), None)));
            }
            after = alike.last().map(|app| (*app).clone());
        }
        stretches
    }
}

impl Screened {
    fn bytes(&self) -> usize {
        self.baselines.as_ref().map_or(0, |baselines| baselines.bytes)
    }
}

impl Stretch {
    /// Screens the apps of the stretch until the work reaches `work_end`, and returns the apps that are finished.
    async fn read(self, reader: &Reader<'_>, work_end: usize) -> Vec<(AppId, Screened)> {
        let partition = self.partition;
        if reader.work() >= work_end || reader.unchecked().partitions.contains_key(&partition) {
            return Vec::new();
        }
        reader.count_scan();
        self.try_read(reader, work_end).await.unwrap_or_else(|error| {
            reader.skip_partition(partition, error);
            Vec::new()
        })
    }

    async fn try_read(self, reader: &Reader<'_>, work_end: usize) -> Result<Vec<(AppId, Screened)>, Error> {
        let Stretch { partition, selection, mut progress, .. } = self;
        let mut pages = reader.pages(partition, selection).await?;
        // The first app is always finished, or an app with very many routes would hold up all later ones.
        while !progress.waiting.is_empty() && (progress.done.is_empty() || reader.work() < work_end) {
            let page = pages.try_next().await?;
            let add = move |sketch: &SketchConfig| {
                match page {
                    Some(page) => page.series.into_iter().for_each(|series| progress.add(series, sketch)),
                    None => progress.finish_while(|_| true, sketch),
                }
                progress
            };
            progress = reader.compute(add).await;
        }
        Ok(progress.done)
    }
}

impl Progress {
    /// Adds the next series of the scan, which may be of an app that is not waiting.
    fn add(&mut self, series: SeriesRollups, sketch: &SketchConfig) {
        self.finish_while(|app| *app < series.app, sketch);
        if self.waiting.front().is_some_and(|(app, _)| *app == series.app) {
            self.series.push(series);
        }
    }

    /// Screens the waiting apps that the scan has passed.
    fn finish_while(&mut self, is_passed: impl Fn(&AppId) -> bool, sketch: &SketchConfig) {
        while self.waiting.front().is_some_and(|(app, _)| is_passed(app)) {
            let (app, kept) = self.waiting.pop_front().expect("it has a front");
            let mut series = std::mem::take(&mut self.series);
            let baselines = match kept {
                Some(kept) => {
                    series.iter_mut().flat_map(|series| &mut series.rollups).for_each(|(place, _)| *place += HOURS);
                    kept
                }
                None => Arc::new(Baselines::of(&app, &series, &self.screen, sketch)),
            };
            let suspicions = baselines.suspicions(&app, series, &self.screen, sketch);
            self.done.push((app, Screened { at: self.now, suspicions, baselines: Some(baselines) }));
        }
    }
}

impl Baselines {
    /// Computes the baselines of an app's routes. `series` holds the total and the routes of the app, including their hours.
    fn of(app: &AppId, series: &[SeriesRollups], screen: &Screen, sketch: &SketchConfig) -> Baselines {
        let nothing = without_events(app, None);
        let version = screen.version(series.first().filter(|first| first.route.is_none()).unwrap_or(&nothing));
        let with_hours = series.iter().filter(|series| series.rollups.first().is_some_and(|(place, _)| *place < HOURS));
        let routes: BTreeMap<Route, Baseline> =
            with_hours.filter_map(|series| Some((series.route.clone()?, Baseline::of(series, sketch)))).collect();
        let sizes = routes.iter().map(|(route, baseline)| ENTRY_BYTES + route.as_str().len() + baseline.memory_bytes());
        Baselines { version, bytes: size_of::<Baselines>() + sizes.sum::<usize>(), routes }
    }

    /// Screens the routes in `series`, and the routes that have a baseline but no recent events. The suspicions are ordered by route.
    fn suspicions(
        &self,
        app: &AppId,
        series: Vec<SeriesRollups>,
        screen: &Screen,
        sketch: &SketchConfig,
    ) -> Vec<Suspicion> {
        let mut routes: BTreeMap<Route, SeriesRollups> =
            series.into_iter().filter_map(|series| Some((series.route.clone()?, series))).collect();
        for route in self.routes.keys() {
            if !routes.contains_key(route) {
                routes.insert(route.clone(), without_events(app, Some(route)));
            }
        }
        let of_new_route = Baseline::default();
        let screen_route = |(route, series): (&Route, &SeriesRollups)| {
            screen.suspicions(series, self.routes.get(route).unwrap_or(&of_new_route), sketch)
        };
        routes.iter().flat_map(screen_route).collect()
    }
}

fn without_events(app: &AppId, route: Option<&Route>) -> SeriesRollups {
    SeriesRollups { app: app.clone(), route: route.cloned(), rollups: Vec::new() }
}
