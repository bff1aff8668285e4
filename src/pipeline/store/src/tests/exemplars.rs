//! Exemplars give the same results from plain pages, from compressed pages and from a mix of both, and from the cache.

use super::breakdowns::{Event, NO_LIMITS, World, files, hour, minute, name, route};
use super::disk::Crash;
use super::segments::{read, upkeep};
use super::world::{Replica, events};
use crate::dedup::Limits;
use crate::segments::list::Listed;
use cluster_base::Payload;
use hourmark_model::domain::{
    EventTime, Exemplar, ExemplarKind, Hour, Link, Outcome, ResponseTime, Selection, TraceId,
};
use hourmark_model::segment::{self, Bucket, Chunk, PageWriter, SeriesKey};
use hourmark_scan::{AppFilter, ExemplarList, ExemplarSelection, LinkSelection, OpenExemplars, RouteFilter};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

const ROUNDS: u32 = 4;

/// Returns a world whose log and files have compressed pages from this round on. The second replica has flushed all rounds but the last.
async fn upgraded_in(upgrade: u32) -> World {
    let mut world = World::new();
    let writes_plain_pages = world.replicas[1].state.shared.files.writes_plain_pages.clone();
    for round in 0..ROUNDS {
        world.replicas[1].state.flush().await.unwrap();
        writes_plain_pages.store(round < upgrade, Ordering::Relaxed);
        let event =
            |number: u32| ((number % 2) as u8, 1 + (number % 3) as u8, number % 119, u64::from(number * 7 + round));
        let added: Vec<Event> = (0..600).map(event).collect();
        world.checkpoint(None, &added, NO_LIMITS);
        add_exemplars(&mut world, &added, if round < upgrade { PageWriter::default } else { PageWriter::compressing });
    }
    writes_plain_pages.store(false, Ordering::Relaxed);
    world
}

fn add_exemplars(world: &mut World, added: &[Event], new_writer: fn() -> PageWriter) {
    let mut chunks: BTreeMap<(Hour, Vec<u8>), Vec<Exemplar<'_>>> = BTreeMap::new();
    for &(app, number, at, value) in added {
        let has_failed = value % 3 == 0;
        let key = SeriesKey::encode(&name(app), route(number).as_ref());
        chunks.entry((minute(at).hour(), key)).or_default().push(Exemplar {
            time: EventTime(minute(at).start().0 + value),
            response_time: ResponseTime(value),
            outcome: Outcome::new(None, Some(has_failed)),
            trace_id: TraceId::at(&[0x81, 7]),
            message: if has_failed { ["no stock", "a secret"][usize::from(app)] } else { "" },
            labels: ["instance:pod-1\n", "instance:pod-2\n"][value as usize % 2],
        });
    }
    let mut writers = BTreeMap::new();
    for ((hour, key), mut all) in chunks {
        let writer = writers.entry(Bucket::Exemplars(hour)).or_insert_with(new_writer);
        let mut links = vec![Link { window: all[0].window(), hash: all[0].response_time.0 }];
        writer.push(SeriesKey(&key), Chunk::select_exemplars(&mut all, &mut links, &mut Vec::new()));
    }
    let runs = writers.into_iter().map(|(bucket, mut writer)| (bucket, writer.take_all())).collect();
    let through = world.log.push_events(&events(1, world.log.entries.len() as u64, 1, &[(None, Vec::new())])).0;
    world.log.feed(&world.replicas[0]);
    let checkpoint = world.log.fold(&world.replicas[0], world.log.model.consumed, through, &BTreeSet::new());
    world.log.push(Payload::Data(segment::checkpoint_entry(&checkpoint, Some(NO_LIMITS), &runs)));
    world.log.model.consumed = Some(through);
    world.replicas.iter().for_each(|replica| world.log.feed(replica));
}

fn lists(replica: &Replica) -> Vec<ExemplarList> {
    let list = |app, kind, route| {
        let period = minute(0)..minute(120);
        let selection = ExemplarSelection { app: name(app), kind, period, route, labels: Vec::new(), limit: 1000 };
        replica.state.reader().exemplars(&selection, OpenExemplars::new()).unwrap().0
    };
    let of_app = |app| ExemplarKind::ALL.map(|kind| [list(app, kind, None), list(app, kind, route(2))]);
    [0, 1].into_iter().flat_map(of_app).flatten().collect()
}

fn segments(replica: &Replica) -> Vec<Listed> {
    let buckets = replica.state.shared.lock().segments.buckets().clone();
    buckets.range(Bucket::Exemplars(Hour(0))..).flat_map(|(_, all)| all.clone()).collect()
}

/// Returns the versions of the first pages in the files of exemplars.
fn versions(replica: &Replica) -> BTreeSet<u8> {
    let numbers = segments(replica).into_iter().filter_map(|listed| listed.segment.number());
    numbers.map(|number| read(replica, &format!("3-{number}.segment"))[0]).collect()
}

#[tokio::test]
async fn old_files_new_files_and_a_mix_of_both_give_equal_responses() {
    let expected = lists(&upgraded_in(ROUNDS).await.replicas[0]);
    assert!(expected.iter().all(|list| list.exemplars.len() > 10));
    for (upgrade, before) in [(ROUNDS, &[1][..]), (2, &[1, 2]), (0, &[2])] {
        let mut world = upgraded_in(upgrade).await;
        assert_eq!(Vec::from_iter(versions(&world.replicas[1])), before);
        assert_eq!([lists(&world.replicas[0]), lists(&world.replicas[1])], [expected.clone(), expected.clone()]);

        // Merging writes compressed pages, whatever it has read.
        upkeep(&world.replicas[1].state).await.unwrap();
        assert_eq!(versions(&world.replicas[1]), [2].into());
        world.replicas[1].restart(Crash::PowerCut);
        assert_eq!(lists(&world.replicas[1]), expected);
        world.compare(&world.replicas[1], &RouteFilter::Each, &[0..60, 60..120], 1000);

        let copy = Replica::new(&Limits::default());
        copy.install_from(&world.replicas[1]).await;
        assert_eq!((versions(&copy), lists(&copy)), ([2].into(), expected.clone()));
    }
}

#[tokio::test]
async fn an_erasure_leaves_no_byte_in_a_compressed_page() {
    let mut world = upgraded_in(2).await;
    let has_secret = |replica: &Replica| {
        let pages = segments(replica)
            .into_iter()
            .flat_map(|listed| (0..listed.segment.pages()).map(move |page| listed.segment.read(page)));
        pages.map(Result::unwrap).any(|mut page| {
            let mut bytes = page.chunk().0.to_vec();
            while page.advance().unwrap() {
                bytes.extend(page.chunk().0);
            }
            bytes.windows(6).any(|text| text == b"secret")
        })
    };
    let (kept, old_files) = (lists(&world.replicas[1])[..4].to_vec(), files(&world.replicas[1]));
    assert!(has_secret(&world.replicas[1]));
    world.checkpoint(Some(Selection::Prefix(name(1).to_string(), hour(0)..hour(2))), &[], NO_LIMITS);
    let replica = &world.replicas[1];
    upkeep(&replica.state).await.unwrap();
    assert!(!has_secret(replica) && files(replica).iter().all(|file| !old_files.contains(file)));
    assert_eq!((versions(replica), &lists(replica)[..4]), ([2].into(), &kept[..]));
}

#[tokio::test]
async fn cached_lists_are_not_read_again_but_follow_late_events_and_erasures() {
    let mut world = upgraded_in(0).await;
    for step in 0..3 {
        upkeep(&world.replicas[1].state).await.unwrap();
        // The first replica never flushes, so nothing of it is cached.
        let before = lists(&world.replicas[0]);
        assert_eq!(lists(&world.replicas[1]), before);
        world.replicas[1].disk.take_bytes_read();
        assert_eq!((lists(&world.replicas[1]), world.replicas[1].disk.take_bytes_read()), (before.clone(), 0));

        match step {
            0 => add_exemplars(&mut world, &[(0, 2, 7, 9000)], PageWriter::compressing),
            1 => world.erase_route(Selection::Prefix(String::new(), hour(0)..hour(1)), 2, &[], NO_LIMITS),
            _ => world.checkpoint(Some(Selection::Prefix(name(1).to_string(), hour(0)..hour(2))), &[], NO_LIMITS),
        }
        let after = lists(&world.replicas[0]);
        assert_ne!(after, before);
        assert_eq!(lists(&world.replicas[1]), after);
    }
}

#[tokio::test]
async fn the_links_of_several_hours_equal_those_of_each_and_include_late_ones() {
    let mut world = upgraded_in(0).await;
    let links = |world: &World, app, last, first| {
        let selection = LinkSelection { apps: AppFilter::named(&name(app)), hour: hour(last), after: None };
        world.replicas[1].state.reader().links(&selection, hour(first), OpenExemplars::new()).unwrap()
    };
    let counts = |world: &World| Vec::from_iter(links(world, 2, 1, 0).iter().map(|page| page.series.len()));
    upkeep(&world.replicas[1].state).await.unwrap();
    assert_eq!(links(&world, 0, 5, 0), [5, 1, 0].map(|only| links(&world, 0, only, only)).concat());
    assert_eq!([counts(&world), counts(&world)], [[0, 0], [0, 0]]);
    add_exemplars(&mut world, &[(2, 1, 7, 5)], PageWriter::compressing);
    assert_eq!(counts(&world), [0, 1]);
    world.replicas[1].state.flush().await.unwrap();
    assert_eq!(counts(&world), [0, 1]);
}
