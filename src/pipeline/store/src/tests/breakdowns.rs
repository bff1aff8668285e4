//! Routes and minutes: through erasures, expiry, flushes, compactions, crashes and snapshots, scans agree with a list of all events.

use super::disk::Crash;
use super::world::{Log, Replica, SKETCH, app, events};
use crate::dedup::Limits;
use crate::stored::cells;
use cluster_base::environment::Disk;
use cluster_base::{Payload, StateMachine};
use hourmark_model::domain::{
    AppId, ErasedSeries, Hour, Minute, Outcome, Quantile, ResponseTime, Rollup, Route, Selection, Statistic,
};
use hourmark_model::format::{Breakdowns, Cell, Command, CommandEntry, Entry, Envelope, MinuteLimits};
use hourmark_model::segment::{self, Bucket};
use hourmark_scan::{AppFilter, Criterion, RouteFilter, SeriesSelection, Shortlist, Spans, TimeFilter};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

/// Two hours before a UTC day ends, so that hours 0 to 5 lie on two days.
const FIRST_HOUR: u32 = 490_006;
pub const NO_LIMITS: MinuteLimits = MinuteLimits { first_hour: Hour(0), bytes_max: u64::MAX };

/// The numbers of an app and of a route (0 for none), minutes since [`FIRST_HOUR`], and a value.
pub type Event = (u8, u8, u32, u64);

pub fn hour(number: u32) -> Hour {
    Hour(FIRST_HOUR + number)
}

pub fn minute(number: u32) -> Minute {
    Minute(Minute::of(hour(0)).0 + number)
}

pub fn name(number: u8) -> AppId {
    app(&format!("app {number}"))
}

pub fn route(number: u8) -> Option<Route> {
    Route::new(["", "GET /a", "GET /b", Route::OTHER][usize::from(number)])
}

pub fn record(rollup: &mut Rollup, value: u64) {
    let outcome = Outcome::new([None, Some(200), Some(200), Some(500)][value as usize % 4], None);
    rollup.record_with(outcome, [ResponseTime(value)].into_iter(), 0, &SKETCH);
}

pub struct World {
    pub log: Log,
    pub replicas: [Replica; 2],
    pub events: Vec<Event>,
}

impl World {
    pub fn new() -> World {
        World { log: Log::default(), replicas: [(); 2].map(|()| Replica::new(&Limits::default())), events: Vec::new() }
    }

    /// Applies an erasure, if there is one, and then events, in one checkpoint. Every third one has cells, as below feature level 8.
    pub fn checkpoint(&mut self, erased: Option<Selection>, added: &[Event], limits: MinuteLimits) {
        let sequence = self.log.entries.len() as u64;
        if let Some(selection) = erased {
            self.events.retain(|event| !selection.contains(name(event.0).as_str(), minute(event.2).hour()));
            let envelope = Envelope { edge: 2, edge_sequence: sequence, stamp_ms: 1, identities: vec![None] };
            let entry = Entry::Command(CommandEntry { envelope, command: Command::Erase(selection) }, None);
            self.log.push(Payload::Data(entry.encode()));
        }
        // Replicas only count the events of an entry.
        self.log.push_events(&events(1, sequence, 1, &[(None, vec![(0, 0, 0); added.len()])]));
        self.log.feed(&self.replicas[0]);
        let through = self.log.entries.len() as u64 - 1;
        let mut checkpoint = self.log.fold(&self.replicas[0], self.log.model.consumed, through, &BTreeSet::new());
        let mut hours: BTreeMap<_, (Rollup, BTreeMap<_, Rollup>)> = BTreeMap::new();
        for (app, route, at, value) in added {
            let (delta, cells) = hours.entry((name(*app), minute(*at).hour())).or_default();
            record(delta, *value);
            record(cells.entry((*route, minute(*at).place())).or_default(), *value);
        }
        let cell = |((number, minute), rollup)| Cell { route: route(number), minute: Some(minute), rollup };
        let hours = hours
            .into_iter()
            .map(|((app, hour), (delta, cells))| ((app, hour, delta), cells.into_iter().map(cell).collect()));
        let cells: Vec<Vec<Cell>>;
        (checkpoint.deltas, cells) = hours.unzip();
        let limits = Some(self.replicas[0].state.minutes_within(limits));
        let entry = if through % 3 == 2 {
            Entry::encode_checkpoint(&checkpoint, Some(&Breakdowns { limits, cells }))
        } else {
            checkpoint.deltas.iter_mut().for_each(|(.., delta)| delta.set_has_minutes(true));
            let cells = checkpoint
                .deltas
                .iter()
                .zip(cells)
                .flat_map(|((app, hour, _), cells)| cells.into_iter().map(|cell| (app.clone(), *hour, cell)));
            segment::checkpoint_entry(&checkpoint, limits, &cells::to_runs(cells.collect(), &SKETCH).unwrap())
        };
        self.log.push(Payload::Data(entry));
        self.log.model.consumed = Some(through);
        self.events.extend(added);
        self.replicas.iter().for_each(|replica| self.log.feed(replica));
    }

    /// Erases a route, in the checkpoint that also adds these events.
    pub fn erase_route(&mut self, selection: Selection, number: u8, added: &[Event], limits: MinuteLimits) {
        let is_erased = |event: &&mut Event| {
            event.1 == number && selection.contains(name(event.0).as_str(), minute(event.2).hour())
        };
        let mut hours = Vec::new();
        for event in self.events.iter_mut().filter(is_erased) {
            event.1 = 3;
            hours.push((event.0, minute(event.2).hour()));
        }
        let offset = self.log.entries.len() as u64;
        let envelope = Envelope { edge: 2, edge_sequence: offset, stamp_ms: 1, identities: vec![None] };
        let entry = CommandEntry { envelope, command: Command::Erase(selection) };
        self.log.push(Payload::Data(entry.encode(route(number).map(ErasedSeries::Route).as_ref())));
        self.checkpoint(None, added, limits);

        let found = self.replicas[1].state.shared.lock().summary.erasures.outcomes[&offset];
        let apps = BTreeSet::from_iter(hours.iter().map(|(app, _)| app));
        assert_eq!(
            [found.apps, found.hours, found.events],
            [apps.len(), BTreeSet::from_iter(&hours).len(), hours.len()].map(|count| count as u64)
        );
    }

    pub async fn settle(&self) {
        self.replicas[1].state.flush().await.unwrap();
        self.replicas[1].state.sweep().await.unwrap();
    }

    /// Compares a scan with the events. It is either complete, or reports an hour whose minutes have expired.
    pub fn compare(&self, replica: &Replica, routes: &RouteFilter, periods: &[Range<u32>], reads_max: usize) {
        self.compare_in(replica, routes, periods, TimeFilter::default(), reads_max);
    }

    fn compare_in(
        &self,
        replica: &Replica,
        routes: &RouteFilter,
        periods: &[Range<u32>],
        times: TimeFilter,
        reads_max: usize,
    ) {
        let spans = Spans(periods.iter().map(|period| minute(period.start)..minute(period.end)).collect());
        let whole = SeriesSelection::new(AppFilter::all(), spans, reads_max);
        let mut selection = SeriesSelection { routes: routes.clone(), times, ..whole };
        let (mut expected, mut undivided, mut has_overflow) = (BTreeMap::<_, Rollup>::new(), None, false);
        for (app, number, at, value) in &self.events {
            let (own, hour) = (route(*number), minute(*at).hour());
            has_overflow |= *routes != RouteFilter::Merged && *number == 3 && selection.has_hour(hour);
            let names = match routes {
                RouteFilter::One(wanted) if own.as_ref() != Some(wanted) => continue,
                RouteFilter::Any if own.is_none() => continue,
                RouteFilter::Each if own.is_some() => vec![None, own],
                _ => vec![None],
            };
            if hour < replica.state.minutes_from() && selection.has_hour(hour) && selection.cuts(hour) {
                undivided = undivided.max(Some(hour));
            }
            if !selection.times.covers(&(minute(*at)..minute(*at + 1))) {
                continue;
            }
            for (place, _) in periods.iter().enumerate().filter(|(_, period)| period.contains(at)) {
                names
                    .iter()
                    .for_each(|own| record(expected.entry((name(*app), own.clone(), place)).or_default(), *value));
            }
        }
        let (mut found, mut flags) = (Vec::new(), (None, false));
        loop {
            let page = replica.state.reader().series(&selection).unwrap().page;
            flags = (flags.0.max(page.undivided), flags.1 || page.has_overflow);
            for series in page.series {
                let key = |place| (series.app.clone(), series.route.clone(), place);
                found.extend(series.rollups.iter().map(|(place, rollup)| (key(*place), rollup.clone())));
            }
            let Some(through) = page.through else { break };
            selection.after = Some(through);
        }
        assert_eq!(flags, (undivided, has_overflow), "{routes:?} {periods:?}");
        let (total_undivided, totals) = totals(replica, SeriesSelection { after: None, ..selection.clone() });
        assert_eq!(total_undivided, undivided, "{routes:?} {periods:?}");
        if undivided.is_none() {
            assert_eq!(found, expected.into_iter().collect::<Vec<_>>(), "{routes:?} {periods:?}");
            if *routes == RouteFilter::Each {
                compare_shortlists(replica, &selection, &found);
                let routes = Vec::from_iter(found.iter().filter(|((_, route, _), _)| route.is_some()).cloned());
                assert_eq!(groups(replica, SeriesSelection { after: None, ..selection.clone() }), routes);
            }
            let found = found.into_iter().map(|((_, _, place), rollup)| (place, rollup));
            assert_eq!(totals, by_period(found));
        }
    }

    /// Compares all kinds of scans with the events, and the replica's data with the digest of the first one.
    pub async fn compare_all(&self, replica: &Replica) {
        assert_eq!(replica.state.verify().await.unwrap(), self.replicas[0].state.digest());
        for routes in [RouteFilter::Merged, RouteFilter::Each, RouteFilter::Any, RouteFilter::One(route(1).unwrap())] {
            self.compare(replica, &routes, &[0..120, 60..360], 4096);
            self.compare(replica, &routes, &[17..200, 190..301], 3);
            self.compare(replica, &routes, &[245..250, 250..251, 299..360], 40);
            for spans in [[60..120, 180..240, 300..360], [30..150, 200..215, 230..330]] {
                let times = TimeFilter::new(spans.map(|span| minute(span.start)..minute(span.end)));
                self.compare_in(replica, &routes, &[0..240, 120..360], times, 40);
            }
        }
        // The totals of whole hours by minute are cached, so this repeats a read from before the latest changes.
        self.compare(replica, &RouteFilter::Merged, &Vec::from_iter((120..360).map(|at| at..at + 1)), 4096);
        let listed = replica.state.reader().routes(&name(0), hour(2)).unwrap();
        let of_day = self.events.iter().filter(|event| event.0 == 0 && event.2 >= 120);
        assert_eq!(BTreeSet::from_iter(listed), of_day.filter_map(|event| route(event.1)).collect());
    }
}

/// The names of a replica's segment files.
pub fn files(replica: &Replica) -> Vec<String> {
    replica.disk.list(Path::new(crate::SEGMENTS_DIRECTORY)).unwrap()
}

fn by_period(rollups: impl Iterator<Item = (usize, Rollup)>) -> BTreeMap<usize, Rollup> {
    let mut sums: BTreeMap<usize, Rollup> = BTreeMap::new();
    rollups.for_each(|(place, rollup)| sums.entry(place).or_default().merge_whole(&rollup, &SKETCH));
    sums
}

/// Also returns the latest hour that lacks minutes.
fn totals(replica: &Replica, mut selection: SeriesSelection) -> (Option<Hour>, BTreeMap<usize, Rollup>) {
    let mut undivided = None;
    let mut rollups = Vec::new();
    loop {
        // As if the open windows ended the first page early.
        let last = selection.after.is_none().then(|| name(0));
        let page = replica.state.reader().scan_totals(&selection, last.as_ref()).unwrap().page;
        rollups.extend(page.series.into_iter().flat_map(|series| series.rollups));
        undivided = undivided.max(page.undivided);
        let Some(through) = page.through else { return (undivided, by_period(rollups.into_iter())) };
        selection.after = Some(through);
    }
}

/// An app, a route of it, and the number of a period.
type Place = (AppId, Option<Route>, usize);

/// Returns the routes of a scan that needs nothing else.
fn groups(replica: &Replica, mut selection: SeriesSelection) -> Vec<(Place, Rollup)> {
    let mut found = Vec::new();
    loop {
        let page = replica.state.reader().scan_groups(&selection, None, None).unwrap().0.page;
        for series in page.series.into_iter().filter(|series| series.route.is_some()) {
            let key = |place| (series.app.clone(), series.route.clone(), place);
            found.extend(series.rollups.iter().map(|(place, rollup)| (key(*place), rollup.clone())));
        }
        let Some(through) = page.through else { return found };
        selection.after = Some(through);
    }
}

/// Checks that a shortlist keeps the first route of a ranking, and counts those that it leaves out. `all`: the result of a full scan.
fn compare_shortlists(replica: &Replica, selection: &SeriesSelection, all: &[(Place, Rollup)]) {
    let ranked = all.iter().filter(|((_, route, place), _)| route.is_some() && *place == 1);
    let ranked = Vec::from_iter(ranked.map(|((app, route, _), rollup)| ((app.clone(), route.clone()), rollup.clone())));
    let statistics =
        [Statistic::Count, Statistic::Average, Statistic::Quantile(Quantile::MEDIAN)].map(Criterion::Latency);
    for criterion in statistics.into_iter().chain([Criterion::ErrorRate]) {
        for (is_ascending, direction) in [(false, 1.0), (true, -1.0)] {
            let shortlist = Shortlist::new(criterion, is_ascending, 1, 1, 1);
            let mut selection = SeriesSelection { after: None, ..selection.clone() };
            let (mut kept, mut groups, mut events) = (Vec::new(), 0, 0);
            loop {
                let (stored, left_out) =
                    replica.state.reader().scan_groups(&selection, None, Some(&shortlist)).unwrap();
                groups += left_out.groups as usize;
                events += left_out.events;
                let routes = stored.page.series.iter().filter(|series| series.route.is_some());
                kept.extend(
                    routes
                        .filter_map(|series| Some(((series.app.clone(), series.route.clone()), series.of(1)?.clone()))),
                );
                let Some(through) = stored.page.through else { break };
                selection.after = Some(through);
            }
            let score = |rollup: &Rollup| criterion.of(rollup, &SKETCH).map_or(f64::MIN, |score| direction * score);
            let count = |routes: &[(_, Rollup)]| routes.iter().map(|(_, rollup)| rollup.count()).sum::<u64>();
            let best = ranked.iter().map(|(_, rollup)| score(rollup)).fold(f64::MIN, f64::max);
            assert!(ranked.iter().all(|route| score(&route.1) < best || kept.contains(route)), "{criterion:?}");
            assert_eq!((kept.len() + groups, count(&kept) + events), (ranked.len(), count(&ranked)));
        }
    }
}

/// Sparse events, and dense ones that make sketches.
fn some_events() -> impl Strategy<Value = Vec<Event>> {
    let dense = (0u8..2, 0u8..4, 0u32..360)
        .prop_map(|(app, route, at)| (0..90).map(|value| (app, route, at, value * 999)).collect());
    prop_oneof![3 => prop::collection::vec((0u8..2, 0u8..4, 0u32..360, 0u64..1000), 1..120), 1 => dense]
}

/// With the number 1 or 2, only that route is erased.
type Erasure = (Selection, u8);

fn some_erasure() -> impl Strategy<Value = Option<Erasure>> {
    let erasure = (0u8..3, 0u32..6, 1u32..4).prop_map(|(app, from, length)| match app {
        2 => Selection::Prefix("app".to_owned(), hour(from)..hour(from + length)),
        _ => Selection::Named([(name(app), vec![hour(from)..hour(from + length)])].into()),
    });
    prop::option::of((erasure, 0u8..4))
}

fn some_limits() -> impl Strategy<Value = MinuteLimits> {
    prop_oneof![
        6 => Just(NO_LIMITS),
        1 => (0u32..4).prop_map(|first| MinuteLimits { first_hour: hour(first), ..NO_LIMITS }),
        1 => (100u64..2000).prop_map(|bytes_max| MinuteLimits { bytes_max, ..NO_LIMITS }),
    ]
}

async fn agrees_with_the_events(steps: Vec<(Option<Erasure>, Vec<Event>, MinuteLimits, u8)>) {
    let mut world = World::new();
    for (erased, added, limits, then) in steps {
        let (snapshot, digest) = (world.replicas[1].state.snapshot().await.unwrap(), world.replicas[1].state.digest());
        let snapshot = (then == 0).then_some(snapshot);
        match erased {
            Some((selection, route @ (1 | 2))) => world.erase_route(selection, route, &added, limits),
            erased => world.checkpoint(erased.map(|(selection, _)| selection), &added, limits),
        }
        assert!(world.replicas[0].state.minutes().first.is_none_or(|first| first >= limits.first_hour));
        match then {
            0 | 1 => world.settle().await,
            2 | 3 => world.replicas[1].state.flush().await.unwrap(),
            7 | 8 => {
                world.replicas[1].state.flush().await.unwrap();
                world.replicas[1].state.compact_segments().await.unwrap();
            }
            4 => world.replicas[0].install_from(&world.replicas[1]).await,
            _ => {
                world.replicas[1].state.sweep().await.unwrap();
                world.replicas[1].restart(Crash::PowerCut);
            }
        }
        if let Some(earlier) = snapshot {
            let other = Replica::new(&Limits::default());
            other.state.install(earlier.durable, earlier.chunks).await.unwrap();
            assert_eq!(other.state.digest(), digest);
        }
        for replica in &world.replicas {
            world.log.feed(replica);
            world.compare_all(replica).await;
        }
    }
    world.checkpoint(Some(Selection::Prefix(String::new(), Hour(0)..Hour(u32::MAX))), &[], NO_LIMITS);
    world.settle().await;
    assert_eq!((files(&world.replicas[1]), world.replicas[1].state.minutes().bytes), (Vec::new(), 0));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(if std::env::var_os("EXHAUSTIVE").is_some() { 64 } else { 8 }))]
    #[test]
    fn scans_of_routes_and_minutes_agree_with_the_events(
        steps in prop::collection::vec((some_erasure(), some_events(), some_limits(), 0u8..9), 1..12),
    ) {
        tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(agrees_with_the_events(steps));
    }
}

#[tokio::test]
async fn expired_minutes_leave_the_store_without_a_scrub_and_late_events_do_not_bring_them_back() {
    let mut world = World::new();
    let all: Vec<Event> = (0..180).map(|at| (0, 1, at, 5)).collect();
    world.checkpoint(None, &all, NO_LIMITS);
    world.settle().await;
    // A leader whose clock is far ahead, and then one whose clock is right.
    world.checkpoint(None, &[], MinuteLimits { first_hour: hour(9000), ..NO_LIMITS });
    world.checkpoint(None, &[(0, 1, 7, 5), (0, 1, 187, 5)], NO_LIMITS);
    world.settle().await;
    let listed = world.replicas[1].state.shared.lock().segments.buckets().clone();
    let buckets: Vec<_> = listed.keys().copied().collect();
    assert_eq!(buckets, [Bucket::Day(hour(0).day()), Bucket::Day(hour(2)), Bucket::Minutes(hour(3))]);
    assert_eq!(files(&world.replicas[1]).len(), super::segments::listed_files(&world.replicas[1]));
    assert!(world.replicas[1].state.is_swept(0));
    assert!(!crate::delete::remains::begin_scrub(&*world.replicas[1].state.shared.rows).unwrap());
    world.compare(&world.replicas[1], &RouteFilter::Each, &[0..180, 185..190], 4096);
}

#[test]
fn the_disk_budget_leaves_the_newest_two_hours() {
    let mut world = World::new();
    world.checkpoint(None, &[0, 60, 120, 180].map(|at| (0, 1, at, 5)), NO_LIMITS);
    let bytes = world.replicas[0].state.minutes().bytes;
    for (bytes_max, first) in [(bytes, Hour(0)), (bytes - 1, hour(1)), (1, hour(2))] {
        let limits = MinuteLimits { bytes_max, ..NO_LIMITS };
        world.checkpoint(None, &[], limits);
        assert!(!world.replicas[0].state.minutes().exceed(limits));
        assert_eq!(world.replicas.each_ref().map(|replica| replica.state.minutes_from()), [first; 2]);
    }
    world.compare(&world.replicas[0], &RouteFilter::Each, &[120..181, 180..185], 4096);
}
