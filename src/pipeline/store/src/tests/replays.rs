//! Replays of quarantined entries count once and bring no erased event back, whenever replicas flush, crash or install snapshots.

use super::disk::Crash;
use super::world::{Event, Log, Replica, app, events};
use crate::dedup::Limits;
use cluster_base::{Offset, Payload};
use hourmark_model::domain::{Expiry, Hour, Retention, Selection};
use hourmark_model::format::{Command, CommandEntry, Envelope, EventsEntry, ReplayEntry, ReplayResult, Tally};

/// The hour of the events with the hour number 1.
const HOUR: Hour = Hour(490_001);

struct World {
    log: Log,
    /// The first never flushes. The others are flushed, restarted and replaced by [`World::check`].
    replicas: [Replica; 3],
}

impl World {
    fn new() -> World {
        World { log: Log::default(), replicas: [(); 3].map(|()| Replica::new(&Limits::default())) }
    }

    fn quarantine(&mut self, added: Vec<Event>) -> Offset {
        let offset = self.log.push_events(&events(1, self.log.entries.len() as u64, 1, &[(None, added)]));
        self.checkpoint(Some(offset));
        offset
    }

    /// Consumes the whole log, as an aggregator that crashes on the `poisoned` entry.
    fn checkpoint(&mut self, poisoned: Option<Offset>) {
        self.log.feed(&self.replicas[0]);
        let poisoned = poisoned.iter().map(|offset| offset.0).collect();
        let through = self.log.entries.len() as u64 - 1;
        let mut checkpoint = self.log.fold(&self.replicas[0], self.log.model.consumed, through, &poisoned);
        for entry in &mut checkpoint.quarantined {
            let events = entry.decode_events().unwrap();
            entry.payload = ReplayEntry { offset: entry.offset, last_command: None, events }.encode();
        }
        self.log.push_checkpoint(&checkpoint);
        self.replicas.iter().for_each(|replica| self.log.feed(replica));
    }

    fn prepare(&self, offset: Offset) -> ReplayEntry {
        let state = &self.replicas[0].state;
        let events = state.reader().quarantined_at(offset).unwrap().unwrap().decode_events().unwrap();
        ReplayEntry { offset: offset.0, last_command: state.last_command(), events }
    }

    fn append(&mut self, replay: &ReplayEntry) -> ReplayResult {
        let offset = self.log.push(Payload::Data(replay.encode()));
        self.log.feed(&self.replicas[0]);
        postcard::from_bytes(self.log.response(offset)).unwrap()
    }

    fn erase(&mut self, selection: Selection) {
        let envelope =
            Envelope { edge: 2, edge_sequence: self.log.entries.len() as u64, stamp_ms: 1, identities: vec![None] };
        let command = Command::Erase(selection);
        self.log.push(Payload::Data(CommandEntry { envelope, command }.encode(None)));
    }

    /// Checks the counts of the apps 0 to 2 and the quarantine on all replicas, before and after they are flushed and restarted.
    async fn check(&mut self, counts: [u64; 3], quarantined: &[Offset]) {
        for round in 0..3 {
            for replica in &self.replicas {
                self.log.feed(replica);
                let reader = replica.state.reader();
                let count = |name| reader.summary(&app(name), Hour(0)..Hour(u32::MAX), 9).unwrap().rollup.count();
                assert_eq!(["app 0", "app 1", "app 2"].map(count), counts);
                for limit in [1, 9] {
                    let found = reader.quarantined(Offset(0), limit).unwrap();
                    let offsets = Vec::from_iter(found.iter().map(|entry| Offset(entry.offset)));
                    assert_eq!(offsets, quarantined[..limit.min(quarantined.len())]);
                }
                assert_eq!(replica.state.verify().await.unwrap(), self.replicas[0].state.digest());
            }
            if round == 0 {
                self.replicas[2] = Replica::new(&Limits::default());
                self.replicas[2].install_from(&self.replicas[1]).await;
            } else {
                self.replicas[1].state.flush().await.unwrap();
            }
            self.replicas[1].restart(Crash::PowerCut);
        }
    }

    async fn quarantined_apps(&self) -> Vec<String> {
        let hours = self.replicas[1].state.reader().quarantined_hours().await.unwrap();
        hours.iter().flat_map(|hours| hours.apps.keys().cloned()).collect()
    }
}

#[tokio::test]
async fn a_replay_counts_once_however_often_it_is_appended() {
    let mut world = World::new();
    let first = world.quarantine((0..9000).map(|value| (0, 1, value * 977)).collect());
    let second = world.quarantine(vec![(1, 1, 5)]);
    world.check([0, 0, 0], &[first, second]).await;
    assert_eq!(world.quarantined_apps().await, ["app 0", "app 1"]);

    let replay = world.prepare(first);
    assert!(world.append(&replay).is_accepted);
    assert!(!world.append(&replay).is_accepted);
    world.checkpoint(None);
    assert_eq!(world.quarantined_apps().await, ["app 1"]);
    world.check([9000, 0, 0], &[second]).await;
    assert!(!world.append(&replay).is_accepted);
    world.checkpoint(None);
    world.check([9000, 0, 0], &[second]).await;
    assert_eq!(world.replicas[1].state.account().tally, Tally { counted: 9000, duplicate: 27_000, quarantined: 1 });
}

#[tokio::test]
async fn a_failed_replay_leaves_the_entry_in_place_until_it_is_discarded() {
    let mut world = World::new();
    let offset = world.quarantine(vec![(0, 1, 5), (0, 1, 6)]);
    let failed = world.append(&world.prepare(offset));
    world.checkpoint(Some(Offset(failed.offset)));
    world.check([0, 0, 0], &[offset]).await;
    assert_eq!(world.replicas[1].state.account().tally, Tally { counted: 0, duplicate: 2, quarantined: 2 });

    let replay = world.prepare(offset);
    let discard = ReplayEntry { events: EventsEntry { parts: Vec::new(), ..replay.events }, ..replay };
    assert!(world.append(&discard).is_accepted);
    world.checkpoint(None);
    world.check([0, 0, 0], &[]).await;
    assert_eq!(world.quarantined_apps().await, [""; 0]);
}

#[tokio::test]
async fn erased_and_expired_events_do_not_return_with_a_replay() {
    let mut world = World::new();
    let offset = world.quarantine(vec![(0, 1, 5), (1, 1, 6), (2, 1, 7)]);
    assert_eq!(world.quarantined_apps().await, ["app 0", "app 1", "app 2"]);

    // One replay is overtaken by an erasure that is still pending, and one by an expiry that has been executed.
    let outdated = world.prepare(offset);
    world.erase(Selection::Named([(app("app 0"), vec![HOUR..Hour(HOUR.0 + 1)])].into()));
    assert!(!world.append(&outdated).is_accepted);
    world.checkpoint(None);
    let outdated = world.prepare(offset);
    let retention = Retention([("app 1".to_owned(), Some(24))].into());
    world.erase(Selection::Expired(Expiry { revision: 1, retention, now: Hour(HOUR.0 + 100) }));
    world.checkpoint(None);
    assert!(!world.append(&outdated).is_accepted);
    world.checkpoint(None);
    assert_eq!(world.quarantined_apps().await, ["app 2"]);
    world.check([0, 0, 0], &[offset]).await;

    assert!(world.append(&world.prepare(offset)).is_accepted);
    world.checkpoint(None);
    world.check([0, 0, 1], &[]).await;
}
