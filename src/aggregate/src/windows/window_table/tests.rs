//! Tests of folding entries into a table, and of reading it.

use super::*;
use bytes::Bytes;
use hourmark_model::domain::{Details, Event, MS_PER_HOUR, ROUTES_MAX, Route};
use hourmark_model::format::{AppFilter, BatchBuilder, Part, RouteFilter, Spans};
use proptest::prelude::*;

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

fn fold(
    table: &mut WindowTable,
    entry: &EventsEntry,
    acceptance: &Acceptance,
    watermark: &mut Watermark,
) -> Result<(), format::Error> {
    table.fold(entry, acceptance, watermark, &SketchConfig::default())
}

const HOUR: u64 = MS_PER_HOUR;

#[test]
fn events_go_to_their_app_and_hour() {
    let (mut table, mut watermark) = (WindowTable::default(), Watermark::new(0, HOUR));
    let entry = entry(vec![part(&[("a", 5, 1), ("b", HOUR - 1, 2), ("a", HOUR, 3), ("a", 6, 4)])]);
    fold(&mut table, &entry, &Acceptance::All, &mut watermark).unwrap();
    let deltas = table.deltas(&SketchConfig::default());
    let deltas: Vec<_> = deltas.iter().map(|(app, hour, delta)| (app.as_str(), hour.0, delta.count())).collect();
    assert_eq!(deltas, [("a", 0, 2), ("a", 1, 1), ("b", 0, 1)]);
    assert_eq!(table.tally(), Tally { counted: 4, duplicate: 0, quarantined: 0 });
    assert_eq!(watermark.reached_ms(), HOUR);
    assert!(table.bytes() > 0);
}

#[test]
fn routes_minutes_and_weights_reach_the_cells_and_scans() {
    let (config, mut batch) = (SketchConfig::default(), BatchBuilder::default());
    let scanned: Vec<_> = (0..ROUTES_MAX + 9).map(|url| format!("/scan-{url}")).collect();
    let real =
        [("/cart", 0, 500, 1), ("/cart", 61, 200, 1), ("", 62, 200, 1), ("/cart", 62, 500, 10), ("/cart", 300, 200, 1)];
    for (route, minute, status, weight) in real.into_iter().chain(scanned.iter().map(|url| (&url[..], 70, 404, 1))) {
        let (outcome, weight) = (Outcome::new(Some(status), None), Weight(u16::try_into(weight).unwrap()));
        let details = Details { method: "", route, outcome, weight };
        batch.add_event(&Event { app_id: "a", time: Minute(minute).start(), response_time: ResponseTime(5), details });
    }
    let part = Part { identity: None, events: batch.len() as u32, batch: batch.finish() };
    let mut table = WindowTable::default();
    // Hour 0 is too old for minutes, and hour 5 too far ahead.
    table.set_minutes_from(Some(Hour(1)));
    let entry = EventsEntry { stamp_ms: HOUR, ..entry(vec![part]) };
    fold(&mut table, &entry, &Acceptance::All, &mut Watermark::new(0, HOUR)).unwrap();
    let (deltas, cells) = table.deltas_with_cells(&config);
    assert_eq!(deltas.iter().map(|delta| delta.2.events()).sum::<u64>(), table.tally().counted);
    let has_minutes: Vec<_> = cells.iter().map(|cells| cells.iter().all(|cell| cell.minute.is_some())).collect();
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
    fold(&mut table, &entry, &Acceptance::Some([true, false].into()), &mut watermark).unwrap();
    fold(&mut table, &entry, &Acceptance::Nothing, &mut watermark).unwrap();
    assert_eq!(table.tally(), Tally { counted: 1, duplicate: 5, quarantined: 0 });
    assert!(!table.knows(&AppId::new("b").unwrap()));
}

#[test]
fn late_event_is_folded_and_marked() {
    let (mut table, mut watermark) = (WindowTable::default(), Watermark::new(10 * HOUR, HOUR));
    let entry = entry(vec![part(&[("a", 0, 1), ("a", 9 * HOUR, 1)])]);
    fold(&mut table, &entry, &Acceptance::All, &mut watermark).unwrap();
    let deltas = table.deltas(&SketchConfig::default());
    let late: Vec<_> = deltas.iter().map(|(_, hour, delta)| (hour.0, delta.late())).collect();
    assert_eq!((table.late(), late), (1, vec![(0, 1), (9, 0)]));
}

#[test]
fn tables_that_record_at_once_and_others_hold_the_same() {
    let (mut table, mut at_once) = (WindowTable::default(), WindowTable::recording_at_once());
    let events: Vec<_> = (0..2 * PENDING_MAX as u64 + 9).map(|i| ("a", i % 7 * HOUR, i)).collect();
    let entry = entry(vec![part(&events), part(&[("b", 5, 1)])]);
    for table in [&mut table, &mut at_once] {
        fold(table, &entry, &Acceptance::All, &mut Watermark::new(4 * HOUR, HOUR)).unwrap();
    }
    let config = SketchConfig::default();
    assert_eq!(table.deltas(&config), at_once.deltas(&config));
    assert_eq!(table.late(), at_once.late());
    let waiting = ["a", "b"].map(|app| [&table, &at_once].map(|table| table.apps.find(app).unwrap().pending()));
    assert_eq!(waiting, [[9, 0], [1, 0]]);
}

#[test]
fn damaged_batch_leaves_nothing_of_its_entry_behind() {
    let (mut table, mut watermark) = (WindowTable::default(), Watermark::new(0, HOUR));
    let mut damaged = part(&[("b", 5, 1)]);
    damaged.batch = Bytes::from([&damaged.batch[..damaged.batch.len() - 1], &[0x55]].concat());
    let entry = entry(vec![part(&[("a", 5, 1)]), damaged]);
    assert!(fold(&mut table, &entry, &Acceptance::All, &mut watermark).is_err());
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
    fold(&mut table, &entry, &Acceptance::All, &mut watermark).unwrap();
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
        at_once: bool,
        values_max in prop_oneof![Just(ResponseTime::MAX.0), Just(1_000_000_000), Just(1)],
        events in prop::collection::vec((any::<usize>(), any::<usize>(), any::<u64>()), 1..900),
    ) {
        const HEAD_BYTES: usize = 64;
        let mut table = if at_once { WindowTable::recording_at_once() } else { WindowTable::default() };
        let events: Vec<_> = events
            .iter()
            .map(|(app, hour, value)| {
                (["a", "bb", "ccc"][app % apps], hours[hour % hours.len()] * HOUR, value % (values_max + 1))
            })
            .collect();
        for events in events.chunks(50) {
            let entry = entry(vec![part(events)]);
            fold(&mut table, &entry, &Acceptance::All, &mut Watermark::new(0, HOUR)).unwrap();
            let deltas = table.deltas(&SketchConfig::default());
            let checkpoint = format::Checkpoint { deltas, ..format::Checkpoint::default() };
            let bytes = checkpoint.encode().len();
            prop_assert!(2 * table.bytes() + HEAD_BYTES >= bytes, "{} said, {bytes} taken", table.bytes());
        }
    }
}
