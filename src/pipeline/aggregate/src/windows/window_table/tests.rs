//! Tests of aggregating entries into a table, and of reading it.

use super::*;
use crate::checkpoint_entry::{self, Format};
use bytes::Bytes;
use hourmark_model::domain::{
    Details, Event, LABEL_SETS_MAX, Label, MS_PER_HOUR, Quantile, ROUTES_MAX, Route, Statistic, Weight,
};
use hourmark_model::format::{BatchBuilder, Part};
use hourmark_model::segment::{self, ALL_WINDOWS, Bucket, CellSum, Decoder, PageReader};
use hourmark_scan::{AppFilter, LabelFilter, RouteFilter, Spans};
use proptest::prelude::*;
use std::collections::BTreeMap;

fn part(events: &[(&str, u64, u64)]) -> Part {
    let mut batch = BatchBuilder::default();
    for (app, time, value) in events {
        batch.add(app, EventTime(*time), ResponseTime(*value));
    }
    Part { identity: None, events: u32::try_from(events.len()).unwrap(), batch: batch.finish() }
}

fn entry(parts: Vec<Part>) -> EventsEntry {
    EventsEntry { edge: 1, edge_sequence: 1, stamp_ms: u64::MAX, parts }
}

fn aggregate(
    table: &mut WindowTable,
    entry: &EventsEntry,
    acceptance: &Acceptance,
    watermark: &mut Watermark,
) -> Result<(), format::Error> {
    table.fold(entry, acceptance, watermark, &SketchConfig::default())
}

const HOUR: u64 = MS_PER_HOUR;

/// The events of one entry in [`labeled_table_of`].
const ENTRY_EVENTS: usize = 120;

/// An app, a route, a minute since the epoch, a value, a status and a weight.
type Detailed = (usize, usize, u32, u64, u64, u16);

type Cells = BTreeMap<(Vec<u8>, Bucket, usize), Rollup>;

fn name(number: usize, padding: usize) -> String {
    let letter = number as u32 + u32::from(if number < 26 { 'a' } else { 'À' });
    if number == 0 { String::new() } else { format!("/{}{}", char::from_u32(letter).unwrap(), "x".repeat(padding)) }
}

fn table_of(events: &[Detailed], padding: usize, table: WindowTable) -> WindowTable {
    labeled_table_of(events, &[], padding, table)
}

/// The first day is too old for minutes. `labels`: names, each with its number of values. An event's response time selects one of the
/// values, or none.
fn labeled_table_of(
    events: &[Detailed],
    labels: &[(&str, u64)],
    padding: usize,
    mut table: WindowTable,
) -> WindowTable {
    table.set_minutes_from(Some(Hour(24)));
    for entry in labeled_entries(events, labels, padding) {
        aggregate(&mut table, &entry, &Acceptance::All, &mut Watermark::new(0, 999 * HOUR)).unwrap();
    }
    table
}

fn labeled_entries(events: &[Detailed], labels: &[(&str, u64)], padding: usize) -> impl Iterator<Item = EventsEntry> {
    events.chunks(ENTRY_EVENTS).map(move |events| {
        let mut batch = BatchBuilder::default();
        for (app, route, minute, value, status, weight) in events {
            let (outcome, weight) = (Outcome::new(Some(*status), None), Weight((*weight).try_into().unwrap()));
            let details = Details { method: "", route: &name(*route, padding), outcome, weight };
            let (time, response_time) = (Minute(*minute).start(), ResponseTime(*value));
            batch.add_event(&Event::new(&name(app + 1, padding), time, response_time, details));
            let values: Vec<_> =
                labels.iter().map(|(_, count)| name((value % (count + 1)) as usize, padding)).collect();
            let set =
                batch.label_sets().number(labels.iter().zip(&values).map(|(label, value)| (label.0, value.as_str())));
            batch.label_last(set);
        }
        let part = Part { identity: None, events: events.len() as u32, batch: batch.finish() };
        EventsEntry { stamp_ms: 999 * HOUR, ..entry(vec![part]) }
    })
}

fn checkpoint(table: &WindowTable, bytes_max: usize) -> (format::Checkpoint, Bytes) {
    let format = Format { expired_exemplars: None, limits: None, bytes_max };
    checkpoint_entry::encode(&format::Checkpoint::default(), table, format, &SketchConfig::default())
}

/// Adds a rollup to the plain reference: to its route's hour and minute, and to its app's minute.
fn add_cell(
    cells: &mut Cells,
    app: &AppId,
    route: Option<&Route>,
    (hour, minute): (Hour, Option<u8>),
    rollup: &Rollup,
) {
    let mut add = |route, bucket, window| {
        let cell = cells.entry((segment::SeriesKey::encode(app, route), bucket, window)).or_default();
        cell.merge_whole(rollup, &SketchConfig::default());
    };
    if let Some(minute) = minute {
        add(None, Bucket::Minutes(hour), minute.into());
    }
    if route.is_some() {
        add(route, Bucket::Day(hour.day()), hour.0 as usize % 24);
        minute.inspect(|minute| add(route, Bucket::Minutes(hour), usize::from(*minute)));
    }
}

/// The routes and minutes in a checkpoint. The minutes of an app include the chunks that count in it.
fn cells_in(entry: &Bytes) -> Cells {
    let (config, body, mut cells) = (SketchConfig::default(), entry.slice(1..), Cells::new());
    let reader = format::CheckpointReader::new(body).unwrap();
    for (bucket, pages) in segment::checkpoint_runs(&reader).unwrap().unwrap_or_default() {
        for mut page in pages.into_iter().map(|page| PageReader::new(page).ok()) {
            while let Some(mut entry) = page {
                let add = |window, cell: segment::CellView<'_>| {
                    let mut sum = CellSum::default();
                    sum.add(cell, &config);
                    let rollup = sum.take_rollup(&config);
                    let app = entry.chunk().counts_in_app().then(|| entry.key().whole_app());
                    for key in app.into_iter().chain([entry.key()]) {
                        cells.entry((key.0.to_vec(), bucket, window)).or_default().merge_whole(&rollup, &config);
                    }
                };
                Decoder::default().decode(entry.chunk(), ALL_WINDOWS, add).unwrap();
                page = entry.advance().unwrap().then_some(entry);
            }
        }
    }
    cells
}

#[test]
fn minutes_and_then_routes_give_way_to_the_size_limit_but_the_hour_stays_whole() {
    let events: Vec<_> =
        (0..120).map(|number| (0, 1 + number / 60, 1440 + number as u32 % 60, number as u64, 200, 1)).collect();
    let table = table_of(&events, 0, WindowTable::default());
    let mut bytes_max = usize::MAX;
    for cells_left in [182, 2, 0] {
        let (_, entry) = checkpoint(&table, bytes_max);
        let mut deltas = format::Checkpoint::decode(&entry[1..]).unwrap().deltas;
        assert_eq!(deltas[0].2.has_minutes(), cells_left == 182);
        deltas[0].2.set_has_minutes(false);
        assert_eq!((deltas, cells_in(&entry).len()), (table.deltas(&SketchConfig::default()), cells_left));
        assert!(entry.len() <= bytes_max);
        bytes_max = entry.len() - 1;
    }
}

#[test]
fn labels_give_way_to_the_size_limit_before_minutes_and_routes() {
    // Odd response times select the only value of each label.
    let events: Vec<_> = (0..60).map(|minute| (0, 1, 1440 + minute, u64::from(2 * minute + 1), 200, 1)).collect();
    let table = labeled_table_of(&events, &[("version", 1), ("instance", 1)], 0, WindowTable::default());
    let mut bytes_max = usize::MAX;
    // The version shares its series with the route. A series has 60 minutes and an hour, and the app has 60 minutes.
    for (route_cells, other_cells) in [(61, 121), (61, 60), (1, 0), (0, 0)] {
        let (_, entry) = checkpoint(&table, bytes_max);
        let cells = cells_in(&entry);
        let with_route = cells.keys().filter(|(key, ..)| segment::SeriesKey(key).has_route()).count();
        assert_eq!((with_route, cells.len() - with_route), (route_cells, other_cells));
        let deltas = format::Checkpoint::decode(&entry[1..]).unwrap().deltas;
        assert_eq!((deltas[0].2.count(), deltas[0].2.has_minutes()), (60, route_cells == 61));
        assert!(entry.len() <= bytes_max);
        bytes_max = entry.len() - 1;
    }
}

/// Like [`labeled_table_of`], in a cluster that cannot store sets of labels yet.
fn table_without_sets(events: &[Detailed], labels: &[(&str, u64)]) -> WindowTable {
    let mut places = LabelPlaces::default();
    places.forbids_sets = true;
    table_by(places, events, labels)
}

/// Like [`labeled_table_of`], but all entries share the places of labels, as they do on a leader.
fn table_by(mut places: LabelPlaces, events: &[Detailed], labels: &[(&str, u64)]) -> WindowTable {
    let mut table = WindowTable::default();
    table.set_minutes_from(Some(Hour(24)));
    for entry in labeled_entries(events, labels, 0) {
        let none = FilledHours { span: ALL_HOURS, hours: Vec::new() };
        let history = History {
            imports: &mut Imports::default(),
            thresholds: &mut Thresholds::default(),
            earlier: &|_, _| none.clone(),
            admission: Admission {
                routes: &mut RoutePlaces::default(),
                stored_routes: &|_, _| Vec::new(),
                labels: &mut places,
                stored_labels: &|_, _| BTreeMap::new(),
            },
        };
        let watermark = &mut Watermark::new(0, 999 * HOUR);
        table.aggregate_after(history, &entry, &Acceptance::All, watermark, &SketchConfig::default()).unwrap();
    }
    table
}

#[test]
fn the_label_with_the_most_values_gives_way_first_and_only_in_its_app() {
    let events: Vec<_> = (1..=120).map(|value| (usize::from(value == 1), 1, 1440, value, 200, 1)).collect();
    let table = table_without_sets(&events, &[("id", 120), ("instance", 20), ("zone", 2)]);
    let mut bytes_max = usize::MAX;
    for labels_of_both_apps in [6, 5, 4, 0] {
        let (_, entry) = checkpoint(&table, bytes_max);
        let cells = cells_in(&entry);
        let keys = cells.keys().map(|(key, ..)| segment::SeriesKey(key));
        let labels: std::collections::BTreeSet<_> =
            keys.flat_map(|key| key.parts().labels().map(move |(name, _)| (key.app_name(), name))).collect();
        assert_eq!(labels.len(), labels_of_both_apps, "{labels:?}");
        bytes_max = entry.len() - 1;
    }
}

#[test]
fn a_table_of_several_entries_gives_up_no_detail() {
    let events: Vec<_> = (0..=ENTRY_EVENTS as u64).map(|value| (0, 1, 1440, value, 200, 1)).collect();
    let table = labeled_table_of(&events, &[("instance", 20)], 0, WindowTable::default());
    assert_eq!(checkpoint(&table, 1).1, checkpoint(&table, usize::MAX).1);
}

/// Returns the events that a checkpoint stores in the hours of each kind of series without a route, such as `[region tier]` for a set.
fn counts_by_kind(table: &WindowTable) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for ((key, bucket, _), cell) in cells_in(&checkpoint(table, usize::MAX).1) {
        let parts = segment::SeriesKey(&key).parts();
        let names = Vec::from_iter(parts.labels().map(|(name, _)| str::from_utf8(name).unwrap())).join(" ");
        if parts.route.is_none() && matches!(bucket, Bucket::Day(_)) {
            *counts.entry(if parts.is_set { format!("[{names}]") } else { names }).or_default() += cell.count();
        }
    }
    counts
}

#[test]
fn an_event_is_stored_once_for_its_labels_and_again_only_for_a_label_with_too_many_values() {
    // These response times give an event every label.
    let values = (0..).filter(|value| [2, 3, 1001].iter().all(|modulus| value % modulus != 0));
    let events: Vec<_> = values.take(300).map(|value| (0, 1, 1440, value, 200, 1)).collect();
    let kinds = |labels: &[(&str, u64)]| counts_by_kind(&table_by(LabelPlaces::default(), &events, labels));
    let expected = |kinds: &[(&str, usize)]| {
        BTreeMap::from_iter(kinds.iter().map(|(kind, count)| (kind.to_string(), *count as u64)))
    };
    assert_eq!(kinds(&[("version", 1)]), expected(&[]));
    assert_eq!(kinds(&[("region", 1), ("tier", 2), ("version", 1)]), expected(&[("[region tier version]", 300)]));
    let rest = 300 - LABEL_SETS_MAX;
    assert_eq!(
        kinds(&[("id", 1000), ("tier", 2)]),
        expected(&[("[id tier]", LABEL_SETS_MAX), ("[tier]", rest), ("id", rest)])
    );
    let without_sets = table_without_sets(&events, &[("region", 1), ("tier", 2), ("version", 1)]);
    assert_eq!(counts_by_kind(&without_sets), expected(&[("region", 300), ("tier", 300)]));
}

/// Events that are scattered over days, and others in a few cells, which fill up.
fn detailed_events() -> impl Strategy<Value = Vec<Detailed>> {
    let minute = prop_oneof![0u32..7000, 1439u32..1441, Just(1500)];
    let (status, weight) =
        (prop_oneof![9 => Just(200u64), 1 => 400u64..504], prop_oneof![99 => Just(1u16), 1 => 2u16..99]);
    prop::collection::vec((0usize..2, 0usize..3, minute, 0u64..2_000_000_000, status, weight), 1..2500)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn a_checkpoint_has_every_event_in_its_route_and_minute(
        events in detailed_events(),
        padding in prop_oneof![Just(0usize), Just(150)],
        // With 2, a cell has both recorded and buffered events.
        pending_max in prop_oneof![Just(1), Just(2), Just(PENDING_MAX)],
    ) {
        let (config, mut expected) = (SketchConfig::default(), Cells::new());
        let mut hours = BTreeMap::<_, Rollup>::new();
        for (app, route, minute, value, status, weight) in &events {
            let (outcome, weight) = (Outcome::new(Some(*status), None), Weight((*weight).try_into().unwrap()));
            let window = (Minute(*minute).hour(), (*minute >= 1440).then_some(Minute(*minute).place()));
            let (app, route) = (AppId::new(&name(app + 1, padding)).unwrap(), Route::new(&name(*route, padding)));
            let event = Rollup::weighted(ResponseTime(*value), weight, outcome, false, &config);
            add_cell(&mut expected, &app, route.as_ref(), window, &event);
            hours.entry((app, window.0)).or_default().merge_whole(&event, &config);
        }
        let numbers = |hour: &Rollup| {
            let statistics = [0.0, 0.5, 1.0].map(|share| Statistic::Quantile(Quantile::new(share).unwrap()));
            (hour.count(), hour.error_count(), Statistic::Sum.of(hour, &config).value, statistics.map(|statistic| statistic.of(hour, &config).value))
        };
        let table = table_of(&events, padding, WindowTable { pending_max, ..WindowTable::default() });
        let (checkpoint, entry) = checkpoint(&table, usize::MAX);
        prop_assert_eq!(&cells_in(&entry), &expected);
        let found = checkpoint.deltas.into_iter().map(|(app, hour, delta)| ((app, hour), numbers(&delta)));
        prop_assert_eq!(BTreeMap::from_iter(found), hours.iter().map(|(key, sum)| (key.clone(), numbers(sum))).collect());
        prop_assert!(2 * table.bytes() + 64 >= entry.len(), "{} said, {} taken", table.bytes(), entry.len());
    }

    #[test]
    fn scans_of_one_label_do_not_depend_on_whether_it_is_in_sets(events in detailed_events(), values in 1u64..300) {
        let labels = [("version", 2), ("instance", values), ("region", 3)];
        let tables = [table_without_sets(&events, &labels), table_by(LabelPlaces::default(), &events, &labels)];
        let [apart, joined] = tables.map(|table| {
            let filters = labels.into_iter().flat_map(|(label, _)| {
                [LabelFilter::Each(label.parse().unwrap()), LabelFilter::One(Label::new(label, &name(1, 0)).unwrap())]
            });
            let page = |labels| {
                let periods = Spans(vec![Minute(0)..Minute(1440), Minute(1440)..Minute(1441)]);
                let selection = SeriesSelection { labels, ..SeriesSelection::new(AppFilter::all(), periods, usize::MAX - 1) };
                table.series(&selection, &SketchConfig::default())
            };
            Vec::from_iter(filters.chain([LabelFilter::Names, LabelFilter::Merged]).map(page))
        });
        prop_assert_eq!(apart, joined);
    }

    #[test]
    fn a_combination_has_exactly_the_events_of_the_hours_that_it_does_not_leave_out(
        events in detailed_events(),
        values in 1u64..300,
    ) {
        let table = table_by(LabelPlaces::default(), &events, &[("version", 2), ("instance", values), ("region", 3)]);
        let labels = LabelFilter::new(vec![Label::new("version", &name(1, 0)).unwrap()], "instance".parse().ok());
        let whole = SeriesSelection::new(AppFilter::all(), Spans(vec![Minute(0)..Minute(7200)]), usize::MAX - 1);
        let page = table.series(&SeriesSelection { labels, ..whole }, &SketchConfig::default());
        let mut expected = BTreeMap::<_, u64>::new();
        for (app, _, minute, value, _, weight) in events.iter().filter(|event| event.3 % 3 == 1) {
            let app = AppId::new(&name(app + 1, 0)).unwrap();
            if page.apart.hours().all(|(other, _, hour)| (other, hour) != (&app, Minute(*minute).hour())) {
                for group in std::collections::BTreeSet::from([None, Route::new(&name((value % (values + 1)) as usize, 0))]) {
                    *expected.entry((app.clone(), group)).or_default() += u64::from(*weight);
                }
            }
        }
        let found = page.series.iter().map(|one| ((one.app.clone(), one.route.clone()), one.rollups[0].1.count()));
        prop_assert_eq!(BTreeMap::from_iter(found), expected);
        prop_assert!(page.apart.is_empty() || 12 * (values as usize + 1) > LABEL_SETS_MAX);
    }

    #[test]
    fn the_memory_of_a_table_covers_its_checkpoint_with_labels(
        events in detailed_events(),
        events_max in prop_oneof![1usize..10, 10usize..900],
        values in 1u64..25,
        padding in prop_oneof![Just(0usize), Just(150)],
        unbuffered: bool,
    ) {
        let long_name = "n".repeat(1 + padding / 2);
        let labels = [("version", 2), ("instance", values), (long_name.as_str(), 3)];
        let empty = if unbuffered { WindowTable::recording_at_once() } else { WindowTable::default() };
        let table = labeled_table_of(&events[..events.len().min(events_max)], &labels, padding, empty);
        let (_, entry) = checkpoint(&table, usize::MAX);
        prop_assert!(table.memory_bytes() >= entry.len(), "{} for {}", table.memory_bytes(), entry.len());
        prop_assert_eq!(table.memory_bytes, table.sorted_apps().iter().map(|app| app.memory_bytes()).sum::<usize>());
    }
}

#[test]
fn events_go_to_their_app_and_hour() {
    let (mut table, mut watermark) = (WindowTable::default(), Watermark::new(0, HOUR));
    let entry = entry(vec![part(&[("a", 5, 1), ("b", HOUR - 1, 2), ("a", HOUR, 3), ("a", 6, 4)])]);
    aggregate(&mut table, &entry, &Acceptance::All, &mut watermark).unwrap();
    let deltas = table.deltas(&SketchConfig::default());
    let deltas: Vec<_> = deltas.iter().map(|(app, hour, delta)| (app.as_str(), hour.0, delta.count())).collect();
    assert_eq!(deltas, [("a", 0, 2), ("a", 1, 1), ("b", 0, 1)]);
    assert_eq!(table.tally(), Tally { counted: 4, duplicate: 0, quarantined: 0 });
    assert_eq!(watermark.reached_ms(), HOUR);
    assert!(table.bytes() > 0);
}

#[test]
fn events_keep_their_minutes_if_a_node_whose_clock_is_behind_received_them() {
    let entry = EventsEntry { stamp_ms: 2 * HOUR, ..entry(vec![part(&[("a", 50 * HOUR, 5), ("a", 55 * HOUR, 5)])]) };
    for (watermark_ms, confirmed_ms) in [(50 * HOUR, 0), (0, 50 * HOUR)] {
        let mut table = WindowTable::default();
        table.set_minutes_from(Some(Hour(1)));
        table.set_confirmed_time(confirmed_ms);
        aggregate(&mut table, &entry, &Acceptance::All, &mut Watermark::new(watermark_ms, HOUR)).unwrap();
        let deltas = checkpoint(&table, usize::MAX).0.deltas;
        let has_minutes: Vec<_> = deltas.iter().map(|delta| delta.2.has_minutes()).collect();
        assert_eq!(has_minutes, [true, false], "hour 55 is too far ahead by every clock");
    }
}

#[test]
fn routes_minutes_and_weights_reach_the_cells_and_scans() {
    let (config, mut batch) = (SketchConfig::default(), BatchBuilder::default());
    let scanned: Vec<_> = (0..ROUTES_MAX + 9).map(|url| format!("/scan{url}")).collect();
    let real =
        [("/cart", 0, 500, 1), ("/cart", 61, 200, 1), ("", 62, 200, 1), ("/cart", 62, 500, 10), ("/cart", 300, 200, 1)];
    for (route, minute, status, weight) in real.into_iter().chain(scanned.iter().map(|url| (&url[..], 70, 403, 1))) {
        let (outcome, weight) = (Outcome::new(Some(status), None), Weight(u16::try_into(weight).unwrap()));
        let details = Details { method: "", route, outcome, weight };
        batch.add_event(&Event::new("a", Minute(minute).start(), ResponseTime(5), details));
    }
    let part = Part { identity: None, events: batch.len() as u32, batch: batch.finish() };
    let mut table = WindowTable::default();
    // Hour 0 is too old for minutes, and hour 5 too far ahead.
    table.set_minutes_from(Some(Hour(1)));
    let entry = EventsEntry { stamp_ms: HOUR, ..entry(vec![part]) };
    aggregate(&mut table, &entry, &Acceptance::All, &mut Watermark::new(0, HOUR)).unwrap();
    let deltas = checkpoint(&table, usize::MAX).0.deltas;
    assert_eq!(deltas.iter().map(|delta| delta.2.events()).sum::<u64>(), table.tally().counted);
    let has_minutes: Vec<_> = deltas.iter().map(|delta| delta.2.has_minutes()).collect();
    assert_eq!(has_minutes, [false, true, false]);

    let page = |minutes: Range<u32>| {
        let (apps, periods) = (AppFilter::named(&deltas[0].0), Spans(vec![Minute(minutes.start)..Minute(minutes.end)]));
        table.series(&SeriesSelection { routes: RouteFilter::Each, ..SeriesSelection::new(apps, periods, 9) }, &config)
    };
    let numbers = |page: &SeriesPage, name: &str| {
        let rollup = page.series.iter().find(|series| series.route == Route::new(name))?.of(0)?;
        Some((rollup.count(), rollup.error_count()?))
    };
    let minute = page(62..63);
    assert_eq!([numbers(&minute, ""), numbers(&minute, "/cart")], [Some((11, 10)), Some((10, 10))]);
    let hours = page(0..120);
    assert_eq!([numbers(&hours, "/cart"), numbers(&hours, Route::OTHER)], [Some((12, 11)), Some((10, 0))]);
    assert_eq!((hours.series.len(), hours.has_overflow, hours.undivided), (ROUTES_MAX + 2, true, None));
    assert_eq!(page(30..90).undivided, Some(Hour(0)));
}

#[test]
fn parts_that_do_not_count_are_only_tallied() {
    let (mut table, mut watermark) = (WindowTable::default(), Watermark::new(0, HOUR));
    let entry = entry(vec![part(&[("a", 5, 1)]), part(&[("b", 9, 2), ("b", 9, 2)])]);
    aggregate(&mut table, &entry, &Acceptance::Some([true, false].into()), &mut watermark).unwrap();
    aggregate(&mut table, &entry, &Acceptance::Nothing, &mut watermark).unwrap();
    assert_eq!(table.tally(), Tally { counted: 1, duplicate: 5, quarantined: 0 });
    assert!(!table.knows(&AppId::new("b").unwrap()));
}

#[test]
fn late_event_is_aggregated_and_marked() {
    let (mut table, mut watermark) = (WindowTable::default(), Watermark::new(10 * HOUR, HOUR));
    let entry = entry(vec![part(&[("a", 0, 1), ("a", 9 * HOUR, 1)])]);
    aggregate(&mut table, &entry, &Acceptance::All, &mut watermark).unwrap();
    let deltas = table.deltas(&SketchConfig::default());
    let late: Vec<_> = deltas.iter().map(|(_, hour, delta)| (hour.0, delta.late())).collect();
    assert_eq!((table.late(), late), (1, vec![(0, 1), (9, 0)]));
}

#[test]
fn tables_that_record_immediately_and_others_hold_the_same() {
    let (mut table, mut unbuffered) = (WindowTable::default(), WindowTable::recording_at_once());
    let events: Vec<_> = (0..2 * PENDING_MAX as u64 + 9).map(|i| ("a", i % 7 * HOUR, i)).collect();
    let entry = entry(vec![part(&events), part(&[("b", 5, 1)])]);
    for table in [&mut table, &mut unbuffered] {
        aggregate(table, &entry, &Acceptance::All, &mut Watermark::new(4 * HOUR, HOUR)).unwrap();
    }
    let config = SketchConfig::default();
    assert_eq!(table.deltas(&config), unbuffered.deltas(&config));
    assert_eq!(table.late(), unbuffered.late());
    let waiting = ["a", "b"]
        .map(|app| [&table, &unbuffered].map(|table| table.apps.find(app).unwrap().by_route.contents().1.len()));
    assert_eq!(waiting, [[9, 0], [1, 0]]);
}

#[test]
fn the_size_of_the_batches_does_not_change_the_rollups() {
    let count = 2 * PENDING_MAX + 9;
    for (time, late) in [(0, count as u64), (9 * HOUR, 0)] {
        let events: Vec<_> = (0..count as u64).map(|i| ("a", time + i, i * 1000)).collect();
        let [small, large, whole] = [7, PENDING_MAX, count].map(|size| {
            let mut table = WindowTable::default();
            let entry = entry(events.chunks(size).map(part).collect());
            aggregate(&mut table, &entry, &Acceptance::All, &mut Watermark::new(10 * HOUR, HOUR)).unwrap();
            assert_eq!(table.late(), late);
            table.deltas(&SketchConfig::default())
        });
        assert_eq!(small, large);
        assert_eq!(small, whole);
    }
}

#[test]
fn damaged_batch_leaves_nothing_of_its_entry_behind() {
    let (mut table, mut watermark) = (WindowTable::default(), Watermark::new(0, HOUR));
    let mut damaged = part(&[("b", 5, 1)]);
    damaged.batch = Bytes::from([&damaged.batch[..damaged.batch.len() - 1], &[0x55]].concat());
    let entry = entry(vec![part(&[("a", 5, 1)]), damaged]);
    assert!(aggregate(&mut table, &entry, &Acceptance::All, &mut watermark).is_err());
    assert!(table.is_empty() && table.deltas(&SketchConfig::default()).is_empty());
    assert_eq!(watermark.reached_ms(), 0);
}

#[test]
fn apps_are_listed_by_prefix_behind_a_cursor() {
    let (mut table, mut watermark) = (WindowTable::default(), Watermark::new(0, HOUR));
    let entry = entry(vec![part(&[
        ("b1", 0, 1),
        ("b3", 3 * HOUR, 1),
        ("b2", 0, 1),
        ("b2", 2 * HOUR, 1),
        ("a", 0, 1),
        ("c", 0, 1),
    ])]);
    aggregate(&mut table, &entry, &Acceptance::All, &mut watermark).unwrap();
    let names = |prefix: &str, after: Option<&str>, apps_max| -> Vec<String> {
        let selection = AppSelection { prefix: prefix.to_owned(), after: after.map(str::to_owned), apps_max };
        let apps = table.apps(&selection).into_iter();
        apps.map(|AppHours { app, first, last }| format!("{app} {}-{}", first.0, last.0)).collect()
    };
    assert_eq!(names("b", None, 2), ["b1 0-0", "b2 0-2"]);
    assert_eq!(names("b", Some("b1"), 9), ["b2 0-2", "b3 3-3"]);
    assert_eq!(names("", Some("b3"), 9), ["c 0-0"]);
}

proptest! {
    /// The aggregator relies on this to keep a checkpoint within the largest entry that the log accepts.
    #[test]
    fn a_table_says_at_least_half_of_what_its_checkpoint_takes(
        apps in 1usize..4,
        hours in prop::collection::vec(0u64..500_000, 1..5),
        unbuffered: bool,
        values_max in prop_oneof![Just(ResponseTime::MAX.0), Just(1_000_000_000), Just(1)],
        events in prop::collection::vec((any::<usize>(), any::<usize>(), any::<u64>()), 1..900),
    ) {
        const HEAD_BYTES: usize = 64;
        let mut table = if unbuffered { WindowTable::recording_at_once() } else { WindowTable::default() };
        let events: Vec<_> = events
            .iter()
            .map(|(app, hour, value)| {
                (["a", "bb", "ccc"][app % apps], hours[hour % hours.len()] * HOUR, value % (values_max + 1))
            })
            .collect();
        for events in events.chunks(50) {
            let entry = entry(vec![part(events)]);
            aggregate(&mut table, &entry, &Acceptance::All, &mut Watermark::new(0, HOUR)).unwrap();
            let deltas = table.deltas(&SketchConfig::default());
            let checkpoint = format::Checkpoint { deltas, ..format::Checkpoint::default() };
            let bytes = checkpoint.encode().len();
            prop_assert!(2 * table.bytes() + HEAD_BYTES >= bytes, "{} said, {bytes} taken", table.bytes());
        }
    }
}

/// A table that ends early repeats all its apps in the next checkpoint, and writes wait for those checkpoints.
#[test]
fn the_spare_room_for_further_apps_does_not_count_as_memory() {
    let (mut table, mut watermark) = (WindowTable::default(), Watermark::new(0, 0));
    let mut memory_before = 0;
    for apps in 1..=1100 {
        let next = entry(vec![part(&[(&format!("app-{apps}"), 0, 1)])]);
        aggregate(&mut table, &next, &Acceptance::All, &mut watermark).unwrap();
        let memory = table.memory_bytes();
        assert!(memory > memory_before, "app {apps} takes no memory");
        assert!(apps < 100 || memory < memory_before * 11 / 10, "app {apps} raises {memory_before} to {memory}");
        memory_before = memory;
    }
}
