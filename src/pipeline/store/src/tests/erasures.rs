//! Commands: wherever rollups are, and whenever replicas write, sweep, crash or send snapshots, they agree with a plain model.

use super::disk::Crash;
use super::world::{Event, Log, PARTITION, Replica, SKETCH, app, events};
use crate::dedup::Limits;
use crate::delete::remains;
use crate::rows::keys;
use bytes::Bytes;
use cluster_base::{Offset, Payload, StateMachine};
use hourmark_model::domain::{AppId, Expiry, Hour, Retention, Selection};
use hourmark_model::format::{Batch, Checkpoint, Command, CommandEntry, Entry, Envelope, EventsEntry, codec};
use proptest::prelude::*;
use std::collections::BTreeSet;

fn hour(number: u8) -> Hour {
    Hour(490_000 + u32::from(number))
}

fn named(name: &str, from: u8, to: u8) -> Selection {
    Selection::Named([(app(name), vec![hour(from)..hour(to)])].into())
}

struct World {
    log: Log,
    replicas: [Replica; 2],
    expiry: Expiry,
    revision_floor: u64,
}

impl World {
    fn new() -> World {
        let replicas = [(); 2].map(|()| Replica::new(&Limits::default()));
        World { log: Log::default(), replicas, expiry: Expiry::default(), revision_floor: 0 }
    }

    fn push_events(&mut self, added: Vec<Event>) -> Offset {
        self.log.push_events(&events(1, self.log.entries.len() as u64, 1, &[(None, added)]))
    }

    fn push_command(&mut self, command: Command) -> Offset {
        let envelope =
            Envelope { edge: 2, edge_sequence: self.log.entries.len() as u64, stamp_ms: 1, identities: vec![None] };
        self.log.push(Payload::Data(CommandEntry { envelope, command }.encode(None)))
    }

    fn fold(&mut self, poisoned: &BTreeSet<u64>) -> Checkpoint {
        self.log.feed(&self.replicas[0]);
        self.log.fold(&self.replicas[0], self.log.model.consumed, self.log.entries.len() as u64 - 1, poisoned)
    }

    fn checkpoint(&mut self, poisoned: &BTreeSet<u64>) {
        let checkpoint = self.fold(poisoned);
        let model = &mut self.log.model;
        model.consumed = Some(checkpoint.through);
        for (app, hour, delta) in &checkpoint.deltas {
            if *hour >= self.expiry.horizon(app.as_str().as_bytes()) {
                let row = model.rollups.entry((app.clone(), *hour)).or_insert((self.revision_floor, <_>::default()));
                row.0 += 1;
                row.1.merge(delta, &SKETCH);
            }
        }
        self.log.push(Payload::Data(Entry::Checkpoint(checkpoint.encode()).encode()));
        self.replicas.iter().for_each(|replica| self.log.feed(replica));
    }

    /// A command, events, and the same entry once more, all in one checkpoint.
    fn command(&mut self, command: &Command, later: Vec<Event>) {
        let erased = command.erases(&self.expiry).cloned();
        let is_counted = erased.is_some() || matches!(command, Command::Count(_));
        let is_found = |(app, hour): &(AppId, Hour)| is_counted && command.selection().contains(app.as_str(), *hour);
        let found = self.log.model.rollups.iter().filter(|(place, _)| is_found(place));
        let counts: Vec<u64> = found.map(|(_, (_, rollup))| rollup.count()).collect();
        for (_, (revision, _)) in self.log.model.rollups.extract_if(.., |place, _| erased.is_some() && is_found(place))
        {
            self.revision_floor = self.revision_floor.max(revision + 1);
        }
        if let Some(Selection::Expired(expiry)) = erased {
            self.expiry = expiry;
        }
        let offset = self.push_command(command.clone());
        let repeat = self.log.entries.last().unwrap().payload.clone();
        self.push_events(later);
        self.log.push(repeat);
        self.checkpoint(&BTreeSet::new());
        let outcome = self.replicas[1].state.outcome(offset).unwrap();
        assert_eq!((outcome.hours, outcome.events), (counts.len() as u64, counts.iter().sum()));
    }

    async fn settle(&self) {
        self.replicas[1].state.flush().await.unwrap();
        self.replicas[1].state.sweep().await.unwrap();
    }
}

fn some_events() -> impl Strategy<Value = Vec<Event>> {
    (0u8..3, 0u8..100, 0u8..150, 1u64..1000)
        .prop_map(|(app, first, hours, value)| (first..first + hours).map(|hour| (app, hour, value)).collect())
}

fn some_command() -> impl Strategy<Value = Command> {
    (0u8..5, 0u8..3, 0u8..120, 0u8..130).prop_map(|(kind, number, from, length)| match kind {
        0 => Command::Count(Selection::Prefix(String::new(), hour(from)..hour(from + length))),
        1 => Command::Erase(Selection::Prefix("app".to_owned(), hour(from)..hour(from + length))),
        2 => Command::Erase(named(&format!("app {number}"), from, from + length)),
        3 => Command::Erase(named(&format!("app {number}"), 0, 255)),
        _ => {
            let retention = Retention([(String::new(), Some(1)), ("app 1".to_owned(), None)].into());
            Command::Erase(Selection::Expired(Expiry { revision: number.into(), retention, now: hour(from) }))
        }
    })
}

async fn agrees_with_the_model(steps: Vec<(Command, Vec<Event>, u8)>) {
    let mut world = World::new();
    for (command, later, then) in steps {
        let (snapshot, digest) = (world.replicas[1].state.snapshot().await.unwrap(), world.replicas[1].state.digest());
        let snapshot = (then == 0).then_some(snapshot);
        world.command(&command, later);
        match then {
            0 | 1 => world.settle().await,
            2 | 3 => world.replicas[1].state.flush().await.unwrap(),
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
            world.log.compare(replica);
            assert_eq!(replica.state.verify().await.unwrap(), world.replicas[0].state.digest());
        }
    }
    world.command(&Command::Erase(Selection::Prefix(String::new(), Hour(0)..Hour(u32::MAX))), Vec::new());
    world.settle().await;
    let rows = world.replicas[1].state.shared.rows.scan(&[], &keys::partition_end(PARTITION), usize::MAX).unwrap();
    assert!(
        !rows
            .iter()
            .any(|(key, value)| [key, value].iter().any(|bytes| String::from_utf8_lossy(bytes).contains("app 2")))
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]
    #[test]
    fn replicas_agree_with_the_model(steps in prop::collection::vec((some_command(), some_events(), 0u8..7), 1..14)) {
        tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(agrees_with_the_model(steps));
    }
}

#[tokio::test]
async fn quarantined_entries_lose_the_erased_events_and_keep_the_others() {
    let mut world = World::new();
    let poisoned = world.push_events((0..9000).map(|value| (u8::from(value == 7), 1, value * 977)).collect());
    world.checkpoint(&[poisoned.0].into());
    world.settle().await;
    let erasure = world.push_command(Command::Erase(named("app 0", 0, 9)));
    world.checkpoint(&BTreeSet::new());
    let outcome = world.replicas[1].state.outcome(erasure).unwrap();
    assert_eq!((outcome.hours, outcome.events), (0, 8999));
    for _ in 0..2 {
        let state = &world.replicas[1].state;
        let entry = EventsEntry::decode(&state.reader().quarantined(Offset(0), 9).unwrap()[0].payload).unwrap();
        assert_eq!(entry.events(), 1);
        Batch::decode(&entry.parts[0].batch).unwrap().for_each_app(|name, _| assert_eq!(name, "app 1"));
        assert_eq!(state.verify().await.unwrap(), world.replicas[0].state.digest());
        world.settle().await;
    }
}

#[tokio::test]
async fn beside_erased_hours_an_import_is_told_of_those_that_are_kept() {
    let mut world = World::new();
    world.push_events((0..250).map(|hour| (0, hour, 5)).collect());
    world.checkpoint(&BTreeSet::new());
    world.settle().await;
    world.replicas[1].restart(Crash::PowerCut);
    world.command(&Command::Erase(named("app 0", 0, 200)), Vec::new());
    for asked in (0..=255).map(hour) {
        let near = world.replicas[1].state.reader().hours_near(&app("app 0"), asked).unwrap();
        assert!(near.span.contains(&asked));
        for told in (0..=255).map(hour).filter(|told| near.span.contains(told)) {
            assert_eq!(near.hours.contains(&told), (hour(200)..hour(250)).contains(&told), "{told:?} near {asked:?}");
        }
    }
}

#[tokio::test]
async fn a_scrub_is_not_the_last_one_if_an_erasure_came_after_its_start() {
    let mut world = World::new();
    world.push_events((0..9).map(|hour| (0, hour, 5)).collect());
    world.checkpoint(&BTreeSet::new());
    world.command(&Command::Erase(named("app 0", 1, 2)), Vec::new());
    world.settle().await;
    assert!(remains::begin_scrub(&*world.replicas[1].state.shared.rows).unwrap());

    world.command(&Command::Erase(named("app 0", 5, 6)), Vec::new());
    assert!(world.replicas[1].state.has_unswept_erasures());
    world.settle().await;
    let rows = &*world.replicas[1].state.shared.rows;
    assert!(!remains::end_scrub(rows).unwrap());

    assert!(remains::begin_scrub(rows).unwrap() && remains::end_scrub(rows).unwrap());
    assert!(!world.replicas[1].state.has_unswept_erasures());
}

#[tokio::test]
async fn an_erasure_leads_to_a_scrub_and_expiry_does_not() {
    let mut world = World::new();
    world.push_events((0..9).map(|hour| (0, hour, 5)).collect());
    world.checkpoint(&BTreeSet::new());
    let expiry = Expiry { revision: 1, retention: Retention([(String::new(), Some(1))].into()), now: hour(4) };
    for (selection, is_scrubbed) in [(Selection::Expired(expiry), false), (named("app 0", 5, 6), true)] {
        world.command(&Command::Erase(selection), Vec::new());
        assert!(!world.replicas[1].state.is_swept(1));
        world.settle().await;
        assert!(world.replicas[1].state.is_swept(1));
        assert_eq!(remains::begin_scrub(&*world.replicas[1].state.shared.rows).unwrap(), is_scrubbed);
    }
}

#[tokio::test]
async fn a_checkpoint_with_events_before_a_command_is_refused() {
    let mut world = World::new();
    world.push_events(vec![(0, 1, 5)]);
    world.push_command(Command::Erase(named("app 0", 0, 9)));
    let checkpoint = world.fold(&BTreeSet::new());
    assert!(world.replicas[0].state.check(&checkpoint).unwrap_err().to_string().contains("not the first"));
}

#[tokio::test]
async fn an_entry_of_a_newer_build_stops_the_replica() {
    let sealed = |kind: u8, version| Bytes::from([&[kind], &codec::seal_value(version, &99u8)[..]].concat());
    for entry in [sealed(9, 1), sealed(2, 9), sealed(3, 9), sealed(3, 1)] {
        let mut world = World::new();
        world.log.push(Payload::Data(entry));
        let error = world.replicas[0].state.apply(world.log.entries[0].clone()).unwrap_err();
        assert!(error.to_string().contains("too old"), "{error}");
        assert_eq!(world.replicas[0].state.applied(), None);
    }
}
