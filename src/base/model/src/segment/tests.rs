//! However events are divided, encoded and merged, they add up to the rollups and the checksum that they have when they are recorded directly.

use super::bits::{BitReader, BitWriter};
use super::*;
use crate::domain::{AppId, Hour, Outcome, ResponseTime, Rollup, Route, SketchConfig, Weight};
use crate::format::{Checkpoint, CheckpointReader, Entry, MinuteLimits, golden};
use proptest::prelude::*;
use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy)]
struct Event {
    route: usize,
    hour: Hour,
    minute: Option<u8>,
    value: ResponseTime,
    outcome: Outcome,
    is_late: bool,
    weight: u16,
}

type Stored = BTreeMap<Bucket, Vec<(Vec<u8>, Vec<u8>)>>;
type Rollups = BTreeMap<(Bucket, Vec<u8>, usize), Rollup>;

fn app() -> AppId {
    AppId::new("shop").unwrap()
}

fn route(number: usize) -> Option<Route> {
    Route::new(["", "GET /a", "GET /a/b"][number])
}

impl Event {
    fn rollup(self, config: &SketchConfig) -> Rollup {
        Rollup::weighted(self.value, Weight(self.weight.try_into().unwrap()), self.outcome, self.is_late, config)
    }
}

fn expected(events: &[Event], config: &SketchConfig) -> Rollups {
    let mut rollups = Rollups::new();
    for event in events {
        let (whole, own) = (SeriesKey::encode(&app(), None), SeriesKey::encode(&app(), route(event.route).as_ref()));
        let mut places = Vec::from_iter(event.minute.map(|minute| (Bucket::Minutes(event.hour), whole, minute.into())));
        if event.route > 0 {
            places.extend(event.minute.map(|minute| (Bucket::Minutes(event.hour), own.clone(), minute.into())));
            places.push((Bucket::Day(event.hour.day()), own, event.hour.0 as usize % 24));
        }
        for place in places {
            rollups.entry(place).or_default().merge_whole(&event.rollup(config), config);
        }
    }
    rollups
}

/// `as_rollups`: whether each cell is added as one rollup, as older versions and busy cells are.
fn runs(events: &[Event], as_rollups: bool, config: &SketchConfig) -> Runs {
    let mut events = events.to_vec();
    events.sort_by_key(|event| (event.route, event.hour, event.minute));
    let mut writer = RunsWriter::new(config);
    for series in events.chunk_by(|one, next| one.route == next.route) {
        let key = SeriesKey::encode(&app(), route(series[0].route).as_ref());
        let mut chunks = BTreeMap::<Bucket, (Vec<_>, Vec<_>)>::new();
        for cell in series.chunk_by(|one, next| (one.hour, one.minute) == (next.hour, next.minute)) {
            let Event { route, hour, minute, .. } = cell[0];
            let (summed, listed): (Vec<&Event>, Vec<_>) = cell.iter().partition(|event| as_rollups || event.weight > 1);
            let mut rollup = Rollup::default();
            summed.iter().for_each(|event| rollup.merge_whole(&event.rollup(config), config));
            let in_day = (route > 0).then_some((Bucket::Day(hour.day()), hour.0 as usize % 24));
            for (bucket, window) in
                minute.map(|minute| (Bucket::Minutes(hour), minute.into())).into_iter().chain(in_day)
            {
                let (samples, rollups) = chunks.entry(bucket).or_default();
                samples.extend(
                    listed.iter().map(|event| (window, Sample::new(event.value, event.outcome, event.is_late))),
                );
                rollups.extend((rollup.count() > 0).then(|| (window, rollup.clone())));
            }
        }
        for (bucket, (samples, rollups)) in chunks {
            let rollups = rollups.iter().map(|(window, rollup)| (*window, rollup));
            let counts_in_app = series[0].route > 0 && matches!(bucket, Bucket::Minutes(_));
            writer
                .add(bucket, SeriesKey(&key), counts_in_app, Contents { samples: samples.into_iter(), rollups })
                .unwrap();
        }
    }
    writer.finish()
}

fn entries(runs: Runs) -> Stored {
    let mut all = Stored::new();
    for (bucket, pages) in runs {
        for page in pages {
            let mut reader = PageReader::new(page).unwrap();
            loop {
                all.entry(bucket).or_default().push((reader.key().0.to_vec(), reader.chunk().0.to_vec()));
                if !reader.advance().unwrap() {
                    break;
                }
            }
        }
    }
    all
}

fn concat(mut all: Stored, others: Stored) -> Stored {
    others.into_iter().for_each(|(bucket, others)| all.entry(bucket).or_default().extend(others));
    all
}

fn merged(all: &Stored, erased: impl Fn(Bucket) -> WindowSet, config: &SketchConfig) -> Stored {
    let (mut merger, mut merged) = (Merger::new(config), Stored::new());
    for (bucket, own) in all {
        let mut entries = Entries::default();
        own.iter().for_each(|(key, chunk)| entries.push(SeriesKey(key), Chunk(chunk), erased(*bucket)));
        let out = merged.entry(*bucket).or_default();
        merger.merge(&mut entries, &mut |key, chunk| out.push((key.0.to_vec(), chunk.0.to_vec()))).unwrap();
        assert!(out.is_sorted_by(|one, next| one.0 < next.0));
    }
    merged
}

fn decoded(all: &Stored, config: &SketchConfig) -> (Rollups, Checksum) {
    let (mut sums, mut checksum) = (BTreeMap::<_, CellSum>::new(), Checksum::default());
    for (bucket, (key, chunk)) in all.iter().flat_map(|(bucket, own)| own.iter().map(move |entry| (*bucket, entry))) {
        let (key, chunk) = (SeriesKey(key), Chunk(chunk));
        checksum += Checksummer::new(config).check(bucket, key, chunk).unwrap();
        for wanted in [ALL_WINDOWS, 0b1010, 0b110, ALL_WINDOWS & !1] {
            let [mut whole, mut singly] = [(); 2].map(|()| BTreeMap::<usize, CellSum>::new());
            let mut decoder = Decoder::default();
            decoder.decode(chunk, wanted, |window, cell| whole.entry(window).or_default().add(cell, config)).unwrap();
            decoder
                .decode_for_sums(chunk, wanted, |window, cell| singly.entry(window).or_default().add(cell, config))
                .unwrap();
            let [whole, singly] = [whole, singly].map(|sums| {
                Vec::from_iter(sums.into_iter().map(|(window, mut sum)| (window, sum.take_rollup(config))))
            });
            assert_eq!(whole, singly);
            let (mut together, mut total) = (CellSum::default(), Rollup::default());
            decoder.decode_for_one_sum(chunk, wanted, |cell| together.add(cell, config)).unwrap();
            whole.iter().for_each(|(_, rollup)| total.merge_whole(rollup, config));
            assert_eq!(together.take_rollup(config), total);
        }
        for series in [Some(key), chunk.counts_in_app().then(|| key.whole_app())].into_iter().flatten() {
            let add = |window, cell: CellView<'_>| {
                sums.entry((bucket, series.0.to_vec(), window)).or_default().add(cell, config)
            };
            Decoder::default().decode(chunk, ALL_WINDOWS, add).unwrap();
        }
    }
    (sums.into_iter().map(|(place, mut sum)| (place, sum.take_rollup(config))).collect(), checksum)
}

/// Sparse events, and bursts in one cell that exceed the limit of exact values in some of its lanes.
fn some_events() -> impl Strategy<Value = Vec<Event>> {
    let value = prop_oneof![
        4 => (1u64..90_000).prop_map(|us| us * 1000),
        1 => 0..3u64,
        1 => 0..=ResponseTime::MAX.0,
        1 => Just(ResponseTime::MAX.0),
    ];
    let outcome = prop_oneof![
        4 => Just(Outcome::new(Some(200), None)),
        2 => (prop::option::of(0u64..1001), prop::option::of(any::<bool>())).prop_map(|(status, failed)| Outcome::new(status, failed)),
    ];
    let weight = prop_oneof![200 => Just(1u16), 1 => 2u16..70, 1 => Just(u16::MAX)];
    let events = prop_oneof![4 => 1..4usize, 1 => 50..140usize].prop_flat_map(move |count| {
        prop::collection::vec((value.clone(), outcome.clone(), prop::bool::weighted(0.1), weight.clone()), count)
    });
    let minute = prop::option::weighted(0.9, prop_oneof![0u8..3, 58u8..60]);
    let cell = (0..3usize, 22u32..26, minute, events).prop_map(|(route, hour, minute, events)| {
        let event = |(value, outcome, is_late, weight)| Event {
            route,
            hour: Hour(hour),
            minute,
            value: ResponseTime(value),
            outcome,
            is_late,
            weight,
        };
        events.into_iter().map(event).collect::<Vec<_>>()
    });
    prop::collection::vec(cell, 1..12).prop_map(|cells| cells.concat())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn rollups_and_checksums_do_not_depend_on_checkpoints_or_merges(
        checkpoints in prop::collection::vec((some_events(), any::<bool>(), any::<bool>()), 1..5),
    ) {
        let config = SketchConfig::default();
        let (mut stored, mut events) = (Stored::new(), Vec::new());
        for (added, as_rollups, is_merged) in checkpoints {
            stored = concat(stored, entries(runs(&added, as_rollups, &config)));
            if is_merged {
                stored = merged(&stored, |_| 0, &config);
            }
            events.extend(added);
        }
        let at_once = decoded(&entries(runs(&events, false, &config)), &config);
        prop_assert_eq!(&at_once.0, &expected(&events, &config));
        prop_assert_eq!(decoded(&stored, &config), at_once);
    }

    #[test]
    fn erased_windows_leave_the_rollups_and_the_checksum(events in some_events(), hour in 22u32..26) {
        let config = SketchConfig::default();
        let erased = |bucket: Bucket| bucket.windows_of(|own| own == Hour(hour));
        let stored = entries(runs(&events, false, &config));
        let mut checksum = decoded(&stored, &config).1;
        for (bucket, own) in &stored {
            for (key, chunk) in own {
                checksum -= Checksummer::new(&config).of(*bucket, SeriesKey(key), Chunk(chunk), erased(*bucket)).unwrap();
            }
        }
        let kept: Vec<_> = events.into_iter().filter(|event| event.hour != Hour(hour)).collect();
        prop_assert_eq!(decoded(&merged(&stored, erased, &config), &config), (expected(&kept, &config), checksum));
    }

    #[test]
    fn the_pieces_of_a_chunk_survive_a_backup_and_add_up_to_it(events in some_events(), bytes_max in 0usize..200) {
        let config = SketchConfig::default();
        let (stored, mut pieces) = (entries(runs(&events, false, &config)), Stored::new());
        for (bucket, own) in &stored {
            for (key, chunk) in own {
                Merger::new(&config).split(Chunk(chunk), bytes_max, &mut |piece| {
                    let cells = piece.windows().unwrap().count_ones();
                    assert!(piece.0.len() <= bytes_max || cells == 1);
                    let record = chunk_record(*bucket, SeriesKey(key), piece);
                    assert_eq!(record_totals(&record).unwrap().rollups, u64::from(cells));
                    let (bucket, key, piece) = record_chunk(&record).unwrap().unwrap();
                    pieces.entry(bucket).or_default().push((key, piece.0.to_vec()));
                }).unwrap();
            }
        }
        prop_assert_eq!(decoded(&pieces, &config), decoded(&stored, &config));
    }

    #[test]
    fn any_change_of_an_event_changes_the_checksum(events in some_events(), change in 0..6) {
        let config = SketchConfig::default();
        let mut events = events;
        events[0] = Event { minute: Some(1), value: ResponseTime(7), outcome: Outcome::new(Some(200), None), ..events[0] };
        let before = decoded(&entries(runs(&events, false, &config)), &config).1;
        let event = &mut events[0];
        match change {
            0 => event.route = (event.route + 1) % 3,
            1 => event.hour.0 += 1,
            2 => event.minute = Some(2),
            3 => event.value.0 += 1,
            4 => event.outcome = Outcome::new(Some(201), None),
            _ => event.is_late ^= true,
        }
        prop_assert_ne!(decoded(&entries(runs(&events, false, &config)), &config).1.hash, before.hash);
    }

    #[test]
    fn numbers_of_any_size_come_back(numbers in prop::collection::vec((any::<u64>(), 5u32..64, 0u32..59), 0..20)) {
        let mut bytes = Vec::new();
        let mut writer = BitWriter::new(&mut bytes);
        for (number, shift, order) in &numbers {
            writer.golomb(number >> shift, *order);
            writer.sized(u128::from(*number) << order);
        }
        writer.finish();
        let mut reader = BitReader::new(&bytes);
        for (number, shift, order) in numbers {
            prop_assert_eq!((reader.golomb(order), reader.sized()), (number >> shift, u128::from(number) << order));
        }
        prop_assert!(reader.is_exactly_read());
    }
}

fn steady(per_minute: u64) -> Vec<Event> {
    let event = |number: u64| Event {
        route: number as usize % 3,
        hour: Hour(25),
        minute: Some((number / per_minute) as u8),
        value: ResponseTime((1 + number * number % 977) * 1000),
        outcome: Outcome::new(Some(if number.is_multiple_of(17) { 500 } else { 200 }), None),
        is_late: number == 5,
        weight: if number == 400 { 3 } else { 1 },
    };
    (0..3 * per_minute).map(event).collect()
}

#[test]
fn only_a_busy_app_gets_minutes_of_its_own() {
    let config = SketchConfig::default();
    for (per_minute, routes_count_in_app) in [(30, true), (120, false)] {
        let stored = merged(&entries(runs(&steady(per_minute), false, &config)), |_| 0, &config);
        let flags: Vec<_> =
            stored[&Bucket::Minutes(Hour(25))].iter().map(|(_, chunk)| Chunk(chunk).counts_in_app()).collect();
        assert_eq!(flags, [false, routes_count_in_app, routes_count_in_app]);
    }
}

#[test]
fn series_with_further_labels_need_no_other_format() {
    let config = SketchConfig::default();
    let (bucket, stored) = (Bucket::Minutes(Hour(25)), entries(runs(&steady(30), false, &config)));
    let chunk = &stored[&bucket][0].1;
    let keys = [
        &b"shop\0\x01GET /a\0version\x011.5\0"[..],
        b"shop\0,\x01set\0#tier\x01gold\0version\x011.5\0",
        b"shop\0instance\x01pod-3\0region\x01eu\0",
    ];
    let labelled: Stored = [(bucket, keys.map(|key| (key.to_vec(), chunk.clone())).to_vec())].into();
    let all = concat(concat(stored.clone(), labelled.clone()), labelled);
    assert_eq!(decoded(&merged(&all, |_| 0, &config), &config), decoded(&all, &config));
    for key in keys {
        let record = chunk_record(bucket, SeriesKey(key), Chunk(chunk));
        assert_eq!(record_chunk(&record).unwrap().unwrap().1, key);
    }
    for invalid in [&b"shop"[..], b"\0", b"shop\0b\x01x\0a\x01x\0", b"shop\0a\x01\0", b"shop\0a\0", b"shop\0\x01\xff\0"]
    {
        assert!(!SeriesKey(invalid).is_valid(), "{invalid:?}");
    }
}

#[test]
fn the_layout_of_a_checkpoint_with_runs_never_changes() {
    let config = SketchConfig::default();
    let events = [steady(4), steady(300)].concat();
    let checkpoint = Checkpoint { base: Some(3), through: 9, ..Checkpoint::default() };
    let limits = Some(MinuteLimits { first_hour: Hour(20), bytes_max: u64::MAX });
    golden::check("checkpoint-v3", &checkpoint_entry(&checkpoint, limits, &runs(&events, false, &config)));

    let entry = golden::read("checkpoint-v3");
    let reader = CheckpointReader::new(Entry::checkpoint(&entry).unwrap()).unwrap();
    assert_eq!((reader.finish(), reader.limits()), (Ok(checkpoint), limits));
    let (rollups, checksum) = decoded(&entries(checkpoint_runs(&reader).unwrap().unwrap()), &config);
    assert_eq!(rollups, expected(&events, &config));
    // Replicas compare and store checksums, so they are part of the format.
    golden::check("checkpoint-v3-checksum", &postcard::to_vec(&checksum).unwrap());
}
