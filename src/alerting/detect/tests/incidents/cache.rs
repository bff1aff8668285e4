//! What the evaluator keeps between rounds must save work, and change no finding.

use crate::{DAY, START};
use async_trait::async_trait;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use hourmark_detect::{
    Change, Edge, Error, Evaluator, Group, Known, Problem, RollupPage, RollupPages, RollupSource, Round, Selection,
};
use hourmark_detect_testing::Memory;
use hourmark_model::domain::{AppId, EventTime, Hour, Minute, Outcome, ResponseTime, Route, SketchConfig};
use hourmark_scan::{Forgotten, RouteFilter};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};
use std::ops::Range;
use std::sync::Mutex;

/// Equal requests of one minute.
#[derive(Clone)]
struct Batch {
    app: AppId,
    route: Route,
    minute: u32,
    count: usize,
    ms: u64,
    status: u64,
}

/// Returns its rollups in pages that end within apps, as a cluster does.
#[derive(Default)]
struct Fleet {
    memory: Memory,
    batches: Vec<Batch>,
    known: Known,
    /// For each scan of many routes that has read hours, the text of its filter.
    hour_scans: Mutex<Vec<String>>,
}

fn app(number: usize) -> AppId {
    AppId::new(&format!("app-{number:03}")).unwrap()
}

impl Fleet {
    fn send(&mut self, number: usize, route: &str, minutes: Range<u32>, count: usize, ms: u64) {
        for minute in minutes {
            self.add(Batch { app: app(number), route: Route::new(route).unwrap(), minute, count, ms, status: 200 });
        }
    }

    fn add(&mut self, batch: Batch) {
        let Batch { app, route, minute, count, ms, status } = &batch;
        let events = vec![(Outcome::new(Some(*status), None), ResponseTime(ms * 1_000_000)); *count];
        for group in [None, Some(Group::Route(route.clone()))] {
            self.memory.record_in(app, group.as_ref(), Minute(*minute), &events);
        }
        self.batches.push(batch);
    }

    /// Moves the events of a route before a minute to `(other)`, which leaves the counts of its app as they are.
    fn erase(&mut self, number: usize, route: &str, end: u32) {
        self.memory = Memory::default();
        for mut batch in std::mem::take(&mut self.batches) {
            if batch.app == app(number) && batch.route.as_str() == route && batch.minute < end {
                batch.route = Route::other();
            }
            self.add(batch);
        }
        self.known.erasures += 1;
    }

    fn round(&self, evaluator: &mut Evaluator, at: EventTime) -> Round {
        evaluator.round(self, at, &self.known).now_or_never().unwrap().unwrap()
    }

    fn record(&mut self, changes: &[Change]) {
        for change in changes {
            self.known.incidents.retain(|incident| incident.id != change.incident().id);
            self.known.incidents.push(change.incident().clone());
        }
    }
}

#[async_trait]
impl RollupSource for Fleet {
    fn partitions(&self) -> Vec<u16> {
        vec![0]
    }

    fn partition_of(&self, _: &str) -> u16 {
        0
    }

    async fn scan(&self, partition: u16, selection: Selection) -> Result<RollupPages, Error> {
        let periods = &selection.periods.0;
        if selection.routes == RouteFilter::Each && periods.len() > 8 && periods[0].start.0 < START - 6 * DAY {
            self.hour_scans.lock().unwrap().push(selection.apps[0].text.clone());
        }
        let series = self.memory.scan(partition, selection).await?.map_ok(|page| page.series).try_concat().await?;
        Ok(stream::iter(series).chunks(7).map(|series| Ok(RollupPage { series, undivided: None })).boxed())
    }

    fn has_calls(&self) -> bool {
        false
    }

    async fn edges(&self, _: Range<Hour>) -> Result<Vec<Edge>, Error> {
        Ok(Vec::new())
    }

    fn retained_from(&self) -> Hour {
        Hour(0)
    }

    async fn forgotten(&self, _: u16, _: Hour) -> Result<Option<Forgotten>, Error> {
        Ok(None)
    }

    async fn compute(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    fn sketch(&self) -> &SketchConfig {
        self.memory.sketch()
    }
}

/// The route `/quick` is too quick to show in its app, so only its baseline can lead to its slowdown. That baseline is slow at first in
/// some apps, and hides the slowdown until late events or an erasure correct it.
#[test]
fn the_cache_changes_no_finding_under_late_events_erasures_and_leader_changes() {
    const APPS: usize = 18;
    for seed in 1..=3 {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
        let mut fleet = Fleet::default();
        // The hours of today's baselines move at half past.
        let first = START + 22;
        let faulty = [1, 2, 3].map(|third| random.random_range((third - 1) * APPS / 3..third * APPS / 3));
        for number in 0..APPS {
            fleet.send(number, "/list", START - 120..first, 20, 400);
            fleet.send(number, "/quick", START - 120..START - 5, 1, if faulty[1..].contains(&number) { 60 } else { 5 });
            fleet.send(number, "/quick", START - 5..first, 10, 5);
        }
        let [late_at, erased_at] = [(); 2].map(|()| first + random.random_range(4..7));

        let mut evaluator = Evaluator::default();
        for minute in first..first + 12 {
            for number in 0..APPS {
                fleet.send(number, "/list", minute..minute + 1, 20, 400);
                fleet.send(number, "/quick", minute..minute + 1, 10, if faulty.contains(&number) { 60 } else { 5 });
            }
            if minute == late_at {
                fleet.send(faulty[1], "/quick", START - 120..START - 5, 30, 5);
            }
            if minute == erased_at {
                fleet.erase(faulty[2], "/quick", START - 5);
            }
            fleet.send(random.random_range(0..APPS), "/late", START - 100..START - 99, 1, 5);
            for second in [40, 60] {
                if random.random_ratio(1, 10) {
                    evaluator = Evaluator::default();
                }
                let at = EventTime(Minute(minute).start().0 + second * 1000);
                let changes = fleet.round(&mut evaluator, at).changes;
                assert_eq!(changes, fleet.round(&mut Evaluator::default(), at).changes, "seed {seed} at {at}");
                fleet.record(&changes);
            }
        }
        let slower = fleet.known.incidents.iter().filter(|incident| incident.finding.problem == Problem::Slower);
        let mut found = Vec::from_iter(slower.map(|incident| incident.finding.app.clone()));
        found.sort();
        assert_eq!(found, faulty.map(app), "seed {seed}");
    }
}

#[test]
fn hours_are_read_again_only_for_the_apps_that_have_changed_them() {
    let mut fleet = Fleet::default();
    (0..40).for_each(|number| fleet.send(number, "/list", START - 120..START + 10, 5, 400));
    let mut evaluator = Evaluator::default();
    let mut hour_scans = |fleet: &Fleet, minute: u32| {
        fleet.round(&mut evaluator, Minute(minute).start());
        std::mem::take(&mut *fleet.hour_scans.lock().unwrap())
    };
    assert_eq!(hour_scans(&fleet, START + 1), [""]);
    assert_eq!(hour_scans(&fleet, START + 2), [""; 0]);
    fleet.send(20, "/list", START - 100..START - 99, 1, 400);
    assert_eq!(hour_scans(&fleet, START + 3), ["app-020"]);
    fleet.erase(3, "/list", START - 119);
    assert_eq!(hour_scans(&fleet, START + 4), [""]);
}

#[test]
fn a_new_leader_finds_outages_in_its_first_round_and_reaches_all_routes_in_the_next() {
    const APPS: usize = 40;
    let mut fleet = Fleet::default();
    // Each route has events in nine periods, so that all routes together are more than the work of a round.
    let minutes = [7 * DAY, 2 * DAY, DAY, 90, 30, 15, 5, 2, 1].map(|ago| START + 10 - ago);
    let event = [(Outcome::new(Some(200), None), ResponseTime(400_000_000))];
    for (number, route) in (0..APPS - 2).flat_map(|number| (0..900).map(move |route| (number, route))) {
        let route = Group::Route(Route::new(&format!("/{route}")).unwrap());
        minutes.iter().for_each(|minute| fleet.memory.record_in(&app(number), Some(&route), Minute(*minute), &event));
    }
    (0..APPS).for_each(|number| fleet.send(number, "/list", START - 120..START + 11, 20, 400));
    fleet.send(APPS - 2, "/quick", START - 120..START + 5, 10, 5);
    fleet.send(APPS - 2, "/quick", START + 5..START + 11, 10, 60);
    for minute in START + 8..START + 11 {
        fleet.add(Batch {
            app: app(APPS - 1),
            route: Route::new("/pay").unwrap(),
            minute,
            count: 100,
            ms: 400,
            status: 500,
        });
    }

    let mut evaluator = Evaluator::default();
    for (second, expected) in [(10, app(APPS - 1)), (30, app(APPS - 2))] {
        let changes = fleet.round(&mut evaluator, EventTime(Minute(START + 10).start().0 + second * 1000)).changes;
        let opened = changes.iter().filter(|change| matches!(change, Change::Opened(_)));
        assert_eq!(Vec::from_iter(opened.map(|change| change.incident().finding.app.clone())), [expected]);
        fleet.record(&changes);
    }
}
