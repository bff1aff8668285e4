//! Retained events, through flushes, crashes, snapshots, erasures, expiry and damage.

use super::disk::Crash;
use super::world::{Log, Replica, app, events as entry};
use crate::dedup::Limits;
use crate::events::{self, Peers};
use cluster_base::Payload;
use cluster_base::environment::{Access, Disk};
use hourmark_model::domain::{Hour, Selection};
use hourmark_model::format::{Batch, Command, CommandEntry, Envelope, RetentionMark, golden};
use hourmark_scan::{EventGap, EventRun, EventSelection, EventStart};
use std::collections::BTreeSet;
use std::io::IoSlice;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// Two replicas. An event's value is also its arrival time, and tells its app by being even or odd.
struct World {
    log: Log,
    replicas: [Replica; 2],
}

impl World {
    fn new() -> World {
        let mut world = World { log: Log::default(), replicas: [(); 2].map(|()| Replica::new(&Limits::default())) };
        world.mark(RetentionMark::switch(1, true, 0));
        world
    }

    async fn flushed(values: Range<u64>) -> World {
        let mut world = World::new();
        world.send(values);
        world.replicas[0].state.flush().await.unwrap();
        world
    }

    /// Appends each event, and a retry of it through another node.
    fn append(&mut self, values: Range<u64>) {
        for (value, edge) in values.flat_map(|value| [(value, 0), (value, 1)]) {
            self.log.push_events(&entry(
                edge,
                value,
                value,
                &[(Some((0, value, 0)), vec![(value as u8 % 2, 0, value)])],
            ));
        }
        self.feed();
    }

    fn send(&mut self, values: Range<u64>) {
        self.append(values);
        self.checkpoint(&BTreeSet::new());
    }

    fn mark(&mut self, mark: RetentionMark) {
        self.log.push(Payload::Data(mark.encode()));
        self.send(0..0);
    }

    fn erase_odd(&mut self) {
        let envelope = Envelope { edge: 9, edge_sequence: 0, stamp_ms: 0, identities: vec![None] };
        let command = Command::Erase(Selection::Named([(app("app 1"), vec![Hour(0)..Hour(u32::MAX)])].into()));
        self.log.push(Payload::Data(CommandEntry { envelope, command }.encode(None)));
        self.send(0..0);
    }

    fn checkpoint(&mut self, poisoned: &BTreeSet<u64>) {
        let through = self.log.entries.len() as u64 - 1;
        self.log.push_checkpoint(&self.log.fold(&self.replicas[0], self.log.model.consumed, through, poisoned));
        self.feed();
    }

    fn feed(&mut self) {
        self.replicas.iter().for_each(|replica| self.log.feed(replica));
    }
}

#[async_trait::async_trait]
impl Peers for Replica {
    async fn read(&self, selection: EventSelection, _: u64) -> Option<EventRun> {
        events::read(&self.state, selection).unwrap().ok()
    }
}

fn values(replica: &Replica, mut start: EventStart) -> Result<Vec<u64>, EventGap> {
    let mut values = Vec::new();
    loop {
        let run = events::read(&replica.state, EventSelection { start, bytes_max: 300 }).unwrap()?;
        for batch in run.entries.iter().flat_map(|entry| &entry.batches) {
            Batch::decode(batch).unwrap().for_each_app(|_, events| values.extend(events.iter().map(|event| event.1.0)));
        }
        if run.next_ms.is_none() {
            return Ok(values);
        }
        start = EventStart::Position(run.next);
    }
}

fn all(replica: &Replica) -> Vec<u64> {
    values(replica, EventStart::Earliest).unwrap()
}

fn position(replica: &Replica, start: EventStart) -> EventStart {
    EventStart::Position(events::read(&replica.state, EventSelection { start, bytes_max: 0 }).unwrap().unwrap().next)
}

fn files(replica: &Replica) -> Vec<PathBuf> {
    replica.disk.list(Path::new("events")).unwrap().iter().map(|name| Path::new("events").join(name)).collect()
}

fn content(replica: &Replica) -> Vec<u8> {
    let read = |path: PathBuf| {
        let file = replica.disk.open(&path, Access::Cached).unwrap();
        let mut bytes = vec![0; file.len().unwrap() as usize];
        file.read_at(&mut bytes, 0).unwrap();
        bytes
    };
    files(replica).into_iter().flat_map(read).collect()
}

fn has_odd_app(replica: &Replica) -> bool {
    String::from_utf8_lossy(&content(replica)).contains("app 1")
}

#[tokio::test]
async fn a_read_begins_at_any_time_in_files_in_memory_or_in_the_tail() {
    let mut world = World::flushed(0..80).await;
    world.send(80..100);
    world.append(100..110);
    let starts = Vec::from_iter((0..=110).map(|time| position(&world.replicas[0], EventStart::Time(time))));
    assert_eq!(starts[110], position(&world.replicas[0], EventStart::Latest));
    world.send(110..120);
    for (time, start) in (0..).zip(starts) {
        assert_eq!(values(&world.replicas[1], start), Ok(Vec::from_iter(time..120)));
    }
    assert_eq!(values(&world.replicas[0], EventStart::Position(1000)), Err(EventGap::Foreign));
}

#[tokio::test]
async fn only_events_that_are_counted_while_retention_is_on_are_kept() {
    let mut world = World::flushed(0..5).await;
    let cursor = position(&world.replicas[0], EventStart::Latest);
    world.mark(RetentionMark::switch(2, false, 5));
    assert_eq!(values(&world.replicas[0], cursor), Err(EventGap::Off));
    world.replicas[0].state.flush().await.unwrap();
    assert!(files(&world.replicas[0]).is_empty());

    world.append(5..10);
    let mark = world.log.push(Payload::Data(RetentionMark::switch(3, true, 10).encode()));
    world.append(10..13);
    world.checkpoint(&[mark.next().0].into());
    assert_eq!(all(&world.replicas[0]), [11, 12]);
    assert_eq!(values(&world.replicas[0], cursor), Err(EventGap::Expired(10)));
}

#[tokio::test]
async fn expiry_is_the_same_on_all_replicas_and_spares_a_consumer_that_has_caught_up() {
    let mut world = World::flushed(0..100).await;
    let [behind, caught_up] =
        [EventStart::Earliest, EventStart::Latest].map(|start| position(&world.replicas[0], start));
    assert_eq!(events::expiry(&world.replicas[0].state, 0, 0, u64::MAX), None);
    for (since_ms, bytes_max, first) in [(30, u64::MAX, 20..31), (0, 20_000, 70..90), (100, u64::MAX, 100..101)] {
        let mark = events::expiry(&world.replicas[0].state, since_ms, 0, bytes_max).unwrap();
        assert!(first.contains(&mark.first_ms), "{mark:?}");
        world.mark(mark);
        for replica in &world.replicas {
            assert_eq!(all(replica), Vec::from_iter(mark.first_ms..100));
            assert_eq!(values(replica, behind), Err(EventGap::Expired(mark.first_ms)));
            assert_eq!(values(replica, EventStart::Time(mark.first_ms - 1)), Err(EventGap::Expired(mark.first_ms)));
            assert_eq!(values(replica, caught_up), Ok(Vec::new()));
        }
    }
    world.replicas[0].state.flush().await.unwrap();
    assert!(files(&world.replicas[0]).is_empty());
}

#[tokio::test]
async fn an_erasure_hides_only_earlier_events_also_from_a_snapshot() {
    let mut world = World::flushed(0..60).await;
    world.send(60..70);
    world.erase_odd();
    let new = Replica::new(&Limits::default());
    new.install_from(&world.replicas[0]).await;
    assert!(has_odd_app(&world.replicas[0]) && !has_odd_app(&new));
    world.send(70..80);
    world.log.feed(&new);
    for replica in world.replicas.iter().chain([&new]) {
        let left = Vec::from_iter((0..70).step_by(2).chain(70..80));
        assert_eq!(all(replica), left);
        replica.state.flush().await.unwrap();
        assert_eq!(replica.state.sweep().await.map(|_| all(replica)).unwrap(), left);
        assert_eq!(replica.state.verify().await.unwrap(), new.state.digest());
    }
}

#[tokio::test]
async fn a_crash_at_any_operation_loses_no_event_and_leaves_no_erased_one() {
    for (crash, installs) in
        [(Crash::Kill, false), (Crash::PowerCut, false), (Crash::Kill, true), (Crash::PowerCut, true)]
    {
        for cut in 0.. {
            let mut world = World::flushed(0..40).await;
            world.send(40..80);
            world.erase_odd();
            let [replica, other] = &mut world.replicas;
            replica.disk.cut_at(replica.disk.operations() + cut);
            let is_done = if installs {
                let snapshot = other.state.capture().unwrap().into_snapshot();
                replica.state.install_snapshot(snapshot.durable, snapshot.chunks).await.is_ok()
            } else {
                replica.state.flush().await.is_ok() && replica.state.sweep().await.is_ok()
            };
            replica.restart(crash);
            world.log.feed(replica);
            replica.state.flush().await.unwrap();
            replica.state.sweep().await.unwrap();
            assert_eq!(all(replica), Vec::from_iter((0..80).step_by(2)), "{crash:?} at {cut}");
            assert!(!has_odd_app(replica), "{crash:?} at {cut}");
            if is_done {
                break;
            }
        }
    }
}

#[tokio::test]
async fn a_full_disk_only_delays_the_files() {
    let mut world = World::new();
    world.send(0..50);
    world.replicas[0].disk.set_full(true);
    assert!(world.replicas[0].state.flush().await.is_err());
    world.send(50..60);
    let replica = &mut world.replicas[0];
    assert_eq!((all(replica), files(replica)), (Vec::from_iter(0..60), Vec::new()));
    replica.disk.set_full(false);
    replica.state.flush().await.unwrap();
    replica.restart(Crash::PowerCut);
    assert_eq!(all(replica), Vec::from_iter(0..60));
}

#[tokio::test]
async fn damage_costs_no_rollup_stops_no_snapshot_or_erasure_and_is_repaired() {
    let mut world = World::flushed(0..100).await;
    let damaged = &mut world.replicas[0];
    let paths = files(damaged);
    damaged.disk.open(&paths[0], Access::Cached).unwrap().write_at(&mut [IoSlice::new(b"\xff")], 20).unwrap();
    damaged.disk.remove(paths.last().unwrap()).unwrap();
    damaged.state.mark_suspect().await;
    damaged.restart(Crash::Kill);
    world.log.compare(damaged);
    damaged.state.check_stored().await.unwrap();
    assert_eq!(events::damage(&damaged.state).len(), 2);
    let copy = Replica::new(&Limits::default());
    copy.install_from(damaged).await;
    world.log.compare(&copy);

    world.erase_odd();
    world.log.feed(&copy);
    for replica in [&copy, &world.replicas[0]] {
        replica.state.flush().await.unwrap();
        replica.state.sweep().await.unwrap();
        events::repair(&replica.state, &world.replicas[0]).await.unwrap();
        assert!(matches!(values(replica, EventStart::Earliest), Err(EventGap::Damaged(1..10))));
        events::repair(&replica.state, &world.replicas[1]).await.unwrap();
        assert_eq!(all(replica), Vec::from_iter((0..100).step_by(2)));
        assert!(events::damage(&replica.state).is_empty() && !has_odd_app(replica));
    }
}

#[tokio::test]
async fn giving_up_events_frees_space_without_a_write_and_leaves_no_silent_gap() {
    let mut world = World::flushed(0..100).await;
    world.send(100..110);
    let replica = &world.replicas[0];
    let before = files(replica).len();
    assert!(!events::give_up_queued(&replica.state), "older events go first");
    assert!(events::give_up_oldest_file(&replica.state).await.unwrap() > 0);
    assert_eq!(files(replica).len(), before - 1);
    let left = all(replica);
    assert!(left[0] > 0 && left == Vec::from_iter(left[0]..110), "{left:?}");
    let mark = events::missing_mark(&replica.state).unwrap();
    assert!(matches!(values(replica, EventStart::Position(mark.first - 1)), Err(EventGap::Expired(_))));
    replica.state.check_stored().await.unwrap();
    assert!(events::damage(&replica.state).is_empty(), "a repair would fill the disk again");

    let mut restarted = Replica::of(replica.disk.after(Crash::Kill), replica.state.clone());
    restarted.restart(Crash::Kill);
    assert!(matches!(values(&restarted, EventStart::Earliest), Err(EventGap::Damaged(_))));

    world.mark(mark);
    world.log.feed(&restarted);
    for replica in world.replicas.iter().chain([&restarted]) {
        assert_eq!((all(replica), events::missing_mark(&replica.state)), (left.clone(), None));
    }
    let replica = &world.replicas[0];
    while events::give_up_oldest_file(&replica.state).await.unwrap() > 0 {}
    assert!(events::give_up_queued(&replica.state) && all(replica).is_empty());
}

#[tokio::test]
async fn an_erasure_leaves_a_file_that_was_given_up_alone() {
    let mut world = World::flushed(0..100).await;
    world.erase_odd();
    let replica = &world.replicas[0];
    replica.state.flush().await.unwrap();
    let oldest = replica.state.shared.lock().events.file_from(0).unwrap().number;
    assert!(events::give_up_oldest_file(&replica.state).await.unwrap() > 0);
    let left = all(replica);
    replica.state.sweep().await.unwrap();
    assert_eq!(replica.state.shared.event_files.damage_of(oldest), None);
    assert!(all(replica) == left && !has_odd_app(replica));
}

#[tokio::test]
async fn the_layouts_are_stable() {
    let [replica, _] = World::flushed(0..3).await.replicas;
    let shared = &replica.state.shared;
    golden::check("events-page-v1", &content(&replica));
    golden::check("events-index-v1", &shared.rows.get(&shared.key(1, &crate::rows::keys::events(1))).unwrap().unwrap());
    golden::check("partition-state-v7", &shared.lock().summary.encode());
}
