//! Labels: through erasures, flushes, compactions, crashes, snapshots and backups, scans agree with a list of all events.

use super::backups::restored_copy;
use super::breakdowns::{NO_LIMITS, hour, minute, name, record};
use super::disk::Crash;
use super::world::{Log, Replica, SKETCH, events};
use crate::dedup::Limits;
use crate::delete::remains;
use crate::segments::merge::MergeToFile;
use cluster_base::Payload;
use hourmark_model::domain::{ErasedSeries, Expiry, Hour, Label, Rollup, Route, Selection};
use hourmark_model::format::{Command, CommandEntry, Envelope};
use hourmark_model::segment::{self, Bucket, Runs, RunsWriter};
use hourmark_scan::{AppFilter, LabelFilter, RouteFilter, SeriesSelection, Spans};
use proptest::prelude::*;
use proptest::sample::select;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// The model treats the route as a label. Keys of `zone` follow those of the version.
const NAMES: [&str; 5] = ["route", "instance", "region", "version", "zone"];

#[derive(Debug, Clone)]
struct Event {
    app: u8,
    minute: u32,
    value: u64,
    labels: BTreeMap<&'static str, &'static str>,
}

/// How an event's labels are stored.
#[derive(PartialEq)]
enum Form {
    Set,
    /// A set of all but the instance.
    InstanceApart,
    /// As in 0.8.0, which has appended the region to the instance.
    RegionAppended,
    AllApart,
}

impl Event {
    /// The first two hours have only sets, so that combinations find events.
    fn form(&self) -> Form {
        match (self.minute / 60, self.value % 4) {
            (2, 0) => Form::InstanceApart,
            (3, 1) => Form::RegionAppended,
            (3, 2) => Form::AllApart,
            _ => Form::Set,
        }
    }

    /// Returns the names in each of its series without a route and apart from a set.
    fn series_apart(&self) -> Vec<Vec<&'static str>> {
        let all = match self.form() {
            Form::Set => vec![],
            Form::InstanceApart => vec![vec!["instance"]],
            Form::RegionAppended => vec![vec!["instance", "region"], vec!["zone"]],
            Form::AllApart => vec![vec!["instance"], vec!["region"], vec!["zone"]],
        };
        let own = all
            .into_iter()
            .map(|names| Vec::from_iter(names.into_iter().filter(|name| self.labels.contains_key(name))));
        own.filter(|names| !names.is_empty()).collect()
    }

    /// Returns the labels of a combination that it matches in a series without the others.
    fn apart_from<'a>(&self, labels: &'a LabelFilter) -> Vec<&'a str> {
        let named = Vec::from_iter(labels.names().map(|name| name.as_str()));
        let differs = |name: &str| {
            labels
                .selected()
                .iter()
                .any(|label| label.name.as_str() == name && label.value.as_str() != self.labels[name])
        };
        let apart = self.series_apart().into_iter().filter(|names| !named.iter().all(|name| names.contains(name)));
        let apart = Vec::from_iter(apart.flatten().filter(|name| !differs(name)));
        named.into_iter().filter(|name| apart.contains(name)).collect()
    }
}

struct World {
    log: Log,
    /// Only the second one flushes and restarts.
    replicas: [Replica; 2],
    events: Vec<Event>,
}

impl World {
    fn new() -> World {
        World { log: Log::default(), replicas: [(); 2].map(|()| Replica::new(&Limits::default())), events: Vec::new() }
    }

    fn add(&mut self, added: &[Event]) {
        // Replicas only count the events of an entry.
        let entry = events(1, self.log.entries.len() as u64, 1, &[(None, vec![(0, 0, 0); added.len()])]);
        let through = self.log.push_events(&entry).0;
        self.log.feed(&self.replicas[0]);
        let mut checkpoint = self.log.fold(&self.replicas[0], self.log.model.consumed, through, &BTreeSet::new());
        let mut hours: BTreeMap<_, Rollup> = BTreeMap::new();
        for event in added {
            record(hours.entry((name(event.app), minute(event.minute).hour())).or_default(), event.value);
        }
        hours.values_mut().for_each(|delta| delta.set_has_minutes(true));
        checkpoint.deltas = hours.into_iter().map(|((app, hour), delta)| (app, hour, delta)).collect();
        self.log.push(Payload::Data(segment::checkpoint_entry(&checkpoint, Some(NO_LIMITS), &runs(added))));
        self.log.model.consumed = Some(through);
        self.events.extend_from_slice(added);
        self.replicas.iter().for_each(|replica| self.log.feed(replica));
    }

    /// Erases in the replicas only, and returns the number of events that they report.
    fn command(&mut self, selection: Selection, series: Option<&ErasedSeries>) -> u64 {
        let offset = self.log.entries.len() as u64;
        let envelope = Envelope { edge: 2, edge_sequence: offset, stamp_ms: 1, identities: vec![None] };
        let entry = CommandEntry { envelope, command: Command::Erase(selection) };
        self.log.push(Payload::Data(entry.encode(series)));
        self.add(&[]);
        self.replicas[1].state.shared.lock().summary.erasures.outcomes[&offset].events
    }

    fn erase(&mut self, prefix: &str, hours: Range<Hour>, series: Option<&ErasedSeries>) {
        let selection = Selection::Prefix(prefix.to_owned(), hours);
        let mut count = 0;
        self.events.retain_mut(|event| {
            let (label, value) = match series {
                _ if !selection.contains(name(event.app).as_str(), minute(event.minute).hour()) => return true,
                Some(ErasedSeries::Route(route)) => ("route", Some(route.as_str())),
                Some(ErasedSeries::Value(label)) => (label.name.as_str(), Some(label.value.as_str())),
                Some(ErasedSeries::AllValues(name)) => (name.as_str(), None),
                Some(ErasedSeries::ExpiredInstances { .. }) => ("instance", None),
                None => {
                    count += 1;
                    return false;
                }
            };
            if let Some(own) = event.labels.get_mut(label)
                && *own != Route::OTHER
                && value.is_none_or(|value| value == *own)
            {
                *own = Route::OTHER;
                count += 1;
            }
            true
        });
        assert_eq!(self.command(selection, series), count);
    }

    async fn settle(&self) {
        self.replicas[1].state.flush().await.unwrap();
        self.replicas[1].state.sweep().await.unwrap();
    }

    async fn verify(&self) {
        for replica in &self.replicas {
            assert_eq!(replica.state.verify().await.unwrap(), self.replicas[0].state.digest());
        }
        self.compare_all(&self.replicas[1]);
    }

    fn compare_all(&self, replica: &Replica) {
        let mut filters = vec![LabelFilter::Merged, LabelFilter::Names];
        for name in &NAMES[1..] {
            filters.push(LabelFilter::Each(name.parse().unwrap()));
            filters.push(LabelFilter::One(Label::new(name, "a").unwrap()));
        }
        for (selected, group) in [
            ("instance region", ""),
            ("region version zone", ""),
            ("version", "instance"),
            ("zone", "version"),
            ("region", "instance"),
            ("instance", "region"),
        ] {
            let selected = selected.split(' ').map(|name| Label::new(name, "a").unwrap());
            filters.push(LabelFilter::new(selected.collect(), group.parse().ok()));
        }
        for routes in
            [RouteFilter::Merged, RouteFilter::Each, RouteFilter::Any, RouteFilter::One(Route::new("a").unwrap())]
        {
            for labels in filters.iter().filter(|labels| labels.is_stored_with(&routes)) {
                for (periods, reads_max) in [([0..120, 60..240], 1), ([1..130, 125..200], 4), ([0..7, 7..239], 4096)] {
                    let spans = Spans(periods.iter().map(|period| minute(period.start)..minute(period.end)).collect());
                    let apps = AppFilter::all();
                    let series =
                        SeriesSelection { routes: routes.clone(), ..SeriesSelection::new(apps, spans, reads_max) };
                    let all = SeriesSelection { labels: labels.clone(), ..series };
                    if reads_max == 4 && all.has_groups() {
                        let groups = ["a", "absent", "version"].into_iter().filter_map(Route::new).collect();
                        self.compare(replica, SeriesSelection { groups, ..all.clone() });
                    }
                    // Only the versions of one app are cached, so this repeats a read from before the latest changes.
                    if reads_max == 4 {
                        self.compare(replica, SeriesSelection { apps: AppFilter::named(&name(0)), ..all.clone() });
                    }
                    self.compare(replica, all);
                }
            }
        }
    }

    fn compare(&self, replica: &Replica, mut selection: SeriesSelection) {
        let mut expected: BTreeMap<_, Rollup> = BTreeMap::new();
        let mut expects_overflow = false;
        let events = self.events.iter().filter(|event| selection.apps.has(name(event.app).as_str()));
        let mut expected_apart = BTreeSet::new();
        for event in events.clone() {
            let place = |label: &str| (name(event.app), minute(event.minute).hour(), label.to_owned());
            expected_apart.extend(event.apart_from(&selection.labels).into_iter().map(place));
        }
        let left_out = BTreeSet::from_iter(expected_apart.iter().map(|(app, hour, _)| (app.clone(), *hour)));
        for event in events.filter(|event| !left_out.contains(&(name(event.app), minute(event.minute).hour()))) {
            let is_other = |name: &str| event.labels.get(name) == Some(&Route::OTHER);
            expects_overflow |= selection.routes != RouteFilter::Merged && is_other("route");
            expects_overflow |= selection.labels.names().any(|name| is_other(name.as_str()));
            let periods = selection.periods.0.iter().enumerate();
            for (place, _) in periods.filter(|(_, period)| period.contains(&minute(event.minute))) {
                for group in groups(event, &selection) {
                    record(expected.entry((name(event.app), group, place)).or_default(), event.value);
                }
            }
        }
        let mut found = Vec::new();
        let mut has_overflow = false;
        let mut apart = BTreeSet::new();
        loop {
            let page = replica.state.reader().series(&selection).unwrap().page;
            assert_eq!(page.undivided, None);
            has_overflow |= page.has_overflow;
            apart.extend(page.apart.hours().map(|(app, label, hour)| (app.clone(), hour, label.to_string())));
            for series in page.series {
                let key = |place| (series.app.clone(), series.route.clone(), place);
                found.extend(series.rollups.iter().map(|(place, rollup)| (key(*place), rollup.clone())));
            }
            let Some(through) = page.through else { break };
            selection.after = Some(through);
        }
        assert_eq!((found, apart), (Vec::from_iter(expected), expected_apart), "{selection:?}");
        // A combination need not notice the `(other)` of events that lack one of its other labels.
        assert!(
            has_overflow == expects_overflow || (expects_overflow && selection.labels.is_combined()),
            "{selection:?}"
        );
    }
}

/// Returns the groups of a scan in which an event counts. `None` is the total.
fn groups(event: &Event, selection: &SeriesSelection) -> Vec<Option<Route>> {
    let value_of = |name: &str| event.labels.get(name).copied();
    if (selection.routes == RouteFilter::Any && value_of("route").is_none())
        || selection.route().is_some_and(|route| value_of("route") != Some(route.as_str()))
        || selection.labels.selected().iter().any(|label| value_of(label.name.as_str()) != Some(label.value.as_str()))
    {
        return Vec::new();
    }
    let groups: Vec<&str> = match &selection.labels {
        LabelFilter::Names => event.labels.keys().copied().filter(|name| *name != "route").collect(),
        LabelFilter::Each(name) | LabelFilter::Combined(_, Some(name)) => Vec::from_iter(value_of(name.as_str())),
        _ => Vec::from_iter(value_of("route").filter(|_| selection.routes == RouteFilter::Each)),
    };
    let is_needed =
        |group: &&str| selection.groups.is_empty() || selection.groups.iter().any(|one| one.as_str() == *group);
    groups.into_iter().filter(is_needed).map(Route::new).chain([None]).collect()
}

fn runs(added: &[Event]) -> Runs {
    let mut all: BTreeMap<_, BTreeMap<u32, Rollup>> = BTreeMap::new();
    for event in added {
        let route = event.labels.get("route").copied().and_then(Route::new);
        let key_of = |route: Option<&Route>, is_set: bool, names: &[&str]| {
            let mut key = segment::SeriesKey::encode(&name(event.app), route);
            if is_set {
                segment::SeriesKey::push_set(&mut key);
            }
            let labels = names.iter().filter_map(|name| Some((name, event.labels.get(name)?)));
            labels.for_each(|(name, value)| segment::SeriesKey::push_label(name, value, &mut key));
            key
        };
        let mut keys = BTreeSet::from([key_of(route.as_ref(), false, &["version"])]);
        keys.extend(route.is_none().then(|| key_of(None, false, &[])));
        keys.extend(event.series_apart().iter().map(|names| key_of(None, false, names)));
        let joined = match event.form() {
            Form::Set => &NAMES[1..],
            Form::InstanceApart => &NAMES[2..],
            Form::RegionAppended | Form::AllApart => &[],
        };
        let has_set = joined.iter().any(|name| *name != "version" && event.labels.contains_key(name));
        keys.extend(has_set.then(|| key_of(None, true, joined)));
        for key in keys {
            record(all.entry(key).or_default().entry(event.minute).or_default(), event.value);
        }
    }
    let mut writer = RunsWriter::new(&SKETCH);
    for (key, minutes) in all {
        let cells = minutes.iter().map(|(at, rollup)| (minute(*at).hour(), Some(minute(*at).place()), rollup));
        writer.add_rollups(segment::SeriesKey(&key), &Vec::from_iter(cells)).unwrap();
    }
    writer.finish()
}

fn labeled(minute: u32) -> Event {
    Event { app: 0, minute, value: 5, labels: NAMES.map(|name| (name, "a")).into() }
}

/// Sparse events, and dense ones that make sketches.
fn some_events() -> impl Strategy<Value = Vec<Event>> {
    let event = || {
        let values = prop::array::uniform5(select(vec!["", "a", "ab", "b"]));
        (0u8..2, 0u32..240, 0u64..1000, values).prop_map(|(app, minute, value, values)| {
            let labels = NAMES.into_iter().zip(values).filter(|(_, value)| !value.is_empty()).collect();
            Event { app, minute, value, labels }
        })
    };
    prop_oneof![3 => prop::collection::vec(event(), 1..40), 1 => event().prop_map(|event| vec![event; 70])]
}

/// A prefix, the first of two hours, and the series.
type Erasure = (&'static str, u32, Option<ErasedSeries>);

fn some_erasure() -> impl Strategy<Value = Erasure> {
    let mut series = vec![None, Route::new("a").map(ErasedSeries::Route), Route::new("b").map(ErasedSeries::Route)];
    for name in ["instance", "region", "version"] {
        series.push(Some(ErasedSeries::Value(Label::new(name, "a").unwrap())));
        series.push(Some(ErasedSeries::AllValues(name.parse().unwrap())));
    }
    (select(vec!["", "app 0"]), 0u32..3, select(series))
}

async fn agrees_with_the_events(steps: Vec<(Erasure, Vec<Event>, u8)>) {
    let mut world = World::new();
    for ((prefix, first, series), added, then) in steps {
        world.erase(prefix, hour(first)..hour(first + 2), series.as_ref());
        world.add(&added);
        if then < 4 {
            world.replicas[1].state.flush().await.unwrap();
        }
        match then {
            0 => world.settle().await,
            1 => world.replicas[1].state.compact_segments().await.unwrap(),
            2 => world.replicas[1].restart(Crash::PowerCut),
            4 => world.replicas[1].install_from(&world.replicas[0]).await,
            _ => {}
        }
        world.log.feed(&world.replicas[1]);
        world.verify().await;
    }
    world.compare_all(&restored_copy(&world.replicas[1]).await);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(if std::env::var_os("EXHAUSTIVE").is_some() { 12 } else { 3 }))]
    #[test]
    fn scans_of_labels_agree_with_the_events(steps in prop::collection::vec((some_erasure(), some_events(), 0u8..6), 4..9)) {
        tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(agrees_with_the_events(steps));
    }
}

#[tokio::test]
async fn an_erasure_during_a_compaction_does_not_change_the_minutes_of_the_app() {
    let mut world = World::new();
    // Only both files together have so many events that the app gets minutes of its own.
    for _ in 0..2 {
        world.add(&vec![labeled(3); 40]);
        world.settle().await;
    }
    let shared = Arc::clone(&world.replicas[1].state.shared);
    let bucket = Bucket::Minutes(hour(0));
    let inputs = shared.lock().segments.buckets()[&bucket].clone();
    let merged = MergeToFile::new(&shared.files, bucket, &inputs, &SKETCH).complete().unwrap().finish().unwrap();
    world.erase("", hour(0)..hour(1), Route::new("a").map(ErasedSeries::Route).as_ref());
    shared.lock().segments.replace(bucket, &inputs, merged.map(Arc::new));
    world.verify().await;
}

#[tokio::test]
async fn instances_expire_without_a_scrub_even_if_they_arrive_late_but_not_by_outdated_settings() {
    let mut world = World::new();
    let state = world.replicas[1].state.clone();
    let day = hour(0).day()..hour(2);
    world.command(Selection::Expired(Expiry { revision: 2, ..Expiry::default() }), None);
    for _ in 0..2 {
        world.add(&[labeled(3), labeled(130)]);
        let outdated = ErasedSeries::ExpiredInstances { revision: 1 };
        assert_eq!(world.command(Selection::Prefix(String::new(), day.clone()), Some(&outdated)), 0);
        assert_eq!(state.days_with_instances(day.end).await.unwrap(), [day.start]);
        world.erase("", day.clone(), Some(&ErasedSeries::ExpiredInstances { revision: 2 }));
        assert!(state.days_with_instances(day.end).await.unwrap().is_empty());
        world.settle().await;
    }
    world.verify().await;
    assert!(state.is_swept(2) && !remains::begin_scrub(&*state.shared.rows).unwrap());
}

#[tokio::test]
async fn scans_and_checks_read_each_byte_about_once_however_many_values_have_come_and_gone() {
    const DAYS: u32 = 20;
    let mut world = World::new();
    let routes: Vec<&'static str> = (0..100).map(|route| &*format!("/{route}").leak()).collect();
    let mut added = Vec::new();
    for deploy in 0..DAYS * 24 {
        let commit: &'static str = format!("{:08x}", deploy.wrapping_mul(0x9E37_79B9)).leak();
        let labels = |route| [("route", route), ("version", commit), ("instance", commit)].into();
        added.extend(routes.iter().map(|route| Event {
            app: 0,
            minute: deploy * 60,
            value: 5,
            labels: labels(*route),
        }));
    }
    added.chunks(2400).for_each(|day| world.add(day));
    world.settle().await;
    let Replica { disk, state, .. } = &world.replicas[1];
    let buckets = state.shared.lock().segments.buckets().clone();
    let size = |is_wanted: fn(&Bucket) -> bool| -> usize {
        buckets
            .iter()
            .filter(|(bucket, _)| is_wanted(bucket))
            .flat_map(|(_, all)| all)
            .map(|one| one.segment.bytes() as usize)
            .sum()
    };

    for name in ["version", "instance"] {
        let days = Spans((0..DAYS).map(|day| minute(day * 1440)..minute((day + 1) * 1440)).collect());
        let apps = AppFilter::all();
        let whole = SeriesSelection::new(apps, days, 4096);
        disk.take_bytes_read();
        world
            .compare(&world.replicas[1], SeriesSelection { labels: LabelFilter::Each(name.parse().unwrap()), ..whole });
        let read = disk.take_bytes_read();
        let stored = size(|bucket| matches!(bucket, Bucket::Day(_)));
        assert!((1..stored * 3 / 2).contains(&read), "{name}: {read} of {stored} bytes");
    }

    // The series of the routes are most of a day, and a repeated scan of the versions of one app skips them.
    let days = Spans(vec![minute(0)..minute(DAYS * 1440)]);
    let of_app = SeriesSelection::new(AppFilter::named(&name(0)), days, 4096);
    let [first, second] = [(); 2].map(|()| {
        let labels = LabelFilter::Each("version".parse().unwrap());
        world.compare(&world.replicas[1], SeriesSelection { labels, ..of_app.clone() });
        disk.take_bytes_read()
    });
    assert!(second < first / 2, "{second} bytes after {first}");

    state.check_stored().await.unwrap();
    let read = disk.take_bytes_read();
    assert!((size(|_| true) / 2..size(|_| true) * 3 / 2).contains(&read), "{read} bytes");
}
