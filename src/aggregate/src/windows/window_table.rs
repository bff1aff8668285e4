//! The open windows of a partition, by app and hour. Pure.
//!
//! A table holds *deltas*: what a stretch of the log adds to the stored rollups. Deltas may be merged in any order. What matters
//! is that each entry is folded into exactly one table whose checkpoint is applied.

use super::imports::{Arrival, Imports};
use super::open_apps::{OpenApp, OpenApps, PENDING_MAX, Pending, WindowKey};
use super::watermark::Watermark;
use hourmark_model::domain::{
    Acceptance, AppId, EventTime, Hour, MS_PER_HOUR, ResponseTime, Rollup, SketchConfig, Window,
};
use hourmark_model::format;
use hourmark_model::format::{
    AppHours, AppSelection, Batch, EventsEntry, FilledHours, Quarantined, ScanSelection, Scanned, Tally,
};
use std::ops::{Bound, Range, RangeBounds};

/// Deltas by app and hour, how many events they count, and the entries that could not be folded.
#[derive(Debug)]
pub struct WindowTable {
    apps: OpenApps,
    tally: Tally,
    quarantined: Vec<Quarantined>,
    entries: u64,
    late: u64,
    /// Events of one app that are buffered before they are recorded in their windows.
    pending_max: usize,
    /// Whether events are recorded in the quarters of their hours too.
    window: Window,
    /// See [`WindowTable::bytes`].
    bytes: usize,
}

/// Says which hours of an app, around an hour, got events before a table began.
pub type EarlierHours<'a> = dyn Fn(&AppId, Hour) -> FilledHours + 'a;

/// What came before a table, as far as it decides which events are late.
pub struct History<'a> {
    /// The imports that are under way.
    pub imports: &'a mut Imports,
    /// The hours that had events.
    pub earlier: &'a EarlierHours<'a>,
}

impl Default for WindowTable {
    fn default() -> Self {
        WindowTable {
            apps: OpenApps::default(),
            tally: Tally::default(),
            quarantined: Vec::new(),
            entries: 0,
            late: 0,
            pending_max: PENDING_MAX,
            window: Window::Hour,
            bytes: 0,
        }
    }
}

impl WindowTable {
    /// An empty table that does not buffer events. Slower, but a panic while an event is recorded happens while its own entry is
    /// being folded, and so points to it.
    pub fn recording_at_once() -> WindowTable {
        WindowTable { pending_max: 1, ..WindowTable::default() }
    }

    /// Sets the window of the events that are folded from now on.
    pub fn set_window(&mut self, window: Window) {
        self.window = window;
    }

    /// Folds an entry into a table that nothing came before, see [`WindowTable::fold_after`].
    pub fn fold(
        &mut self,
        entry: &EventsEntry,
        acceptance: &Acceptance,
        watermark: &mut Watermark,
        config: &SketchConfig,
    ) -> Result<(), format::Error> {
        let none = FilledHours { span: Hour(0)..Hour(u32::MAX), hours: Vec::new() };
        let history = History { imports: &mut Imports::default(), earlier: &|_, _| none.clone() };
        self.fold_after(history, entry, acceptance, watermark, config)
    }

    /// Folds the parts of an entry that count, and advances the watermark by their events. An event is late if its window was
    /// sealed before this entry, unless it is [imported](super::imports).
    ///
    /// An error leaves the table as it was: all batches are decoded and checked before the first event is folded.
    pub(crate) fn fold_after(
        &mut self,
        mut history: History<'_>,
        entry: &EventsEntry,
        acceptance: &Acceptance,
        watermark: &mut Watermark,
        config: &SketchConfig,
    ) -> Result<(), format::Error> {
        // Nothing may be folded before all batches are known to be good.
        let mut batches = Vec::with_capacity(entry.parts.len());
        for (index, part) in entry.parts.iter().enumerate() {
            if !acceptance.counts(index) || part.events == 0 {
                continue;
            }
            let batch = Batch::decode(&part.batch)?;
            if batch.events() != u64::from(part.events) {
                return Err(format::Error::Invalid("events entry", "number of events"));
            }
            batches.push((part, batch));
        }
        let counted: u64 = batches.iter().map(|(_, batch)| batch.events()).sum();
        let (stamp_ms, sealed_hours) = (entry.stamp_ms, watermark.sealed_hours());
        for (part, batch) in batches {
            let mut pass = Pass { arrival: Arrival { part, stamp_ms, sealed_hours }, watermark, config };
            batch.for_each_app(|app_id, events| self.fold_app(app_id, events, &mut pass, &mut history));
        }
        self.tally.counted += counted;
        self.tally.duplicate += entry.events() - counted;
        self.entries += 1;
        Ok(())
    }

    /// Sets an entry aside that cannot be folded.
    pub fn quarantine(&mut self, entry: Quarantined) {
        self.tally.quarantined += entry.events;
        self.bytes += entry.payload.len() + entry.reason.len();
        self.quarantined.push(entry);
        self.entries += 1;
    }

    /// Counts a command as an entry. Replicas carry it out with the checkpoint.
    pub(crate) fn pass_command(&mut self) {
        self.entries += 1;
    }

    /// Whether no entry was folded into it, so that there is nothing to checkpoint. Entries without events need a checkpoint too:
    /// the log and all replicas keep them until one has passed them.
    pub fn is_empty(&self) -> bool {
        self.entries == 0
    }

    /// How many entries were folded or set aside.
    pub fn entries(&self) -> u64 {
        self.entries
    }

    /// How many events were counted, were duplicates, or were set aside.
    pub fn tally(&self) -> Tally {
        self.tally
    }

    /// Entries set aside, oldest first.
    pub fn quarantined(&self) -> &[Quarantined] {
        &self.quarantined
    }

    /// How many events were late.
    pub fn late(&self) -> u64 {
        self.late
    }

    /// An estimate of the bytes that its checkpoint takes, never less than half of them. A closer one, and so larger checkpoints,
    /// were no faster.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// All deltas, ascending by app and hour.
    pub fn deltas(&self, config: &SketchConfig) -> Vec<(AppId, Hour, Rollup)> {
        let mut deltas = Vec::new();
        for app in self.apps.sorted() {
            let hours = app.deltas(&(Hour(0)..Hour(u32::MAX)), config);
            deltas.extend(hours.into_iter().map(|(hour, delta)| (app.id.clone(), hour, delta)));
        }
        deltas
    }

    /// The deltas of one app's hours.
    pub fn hours(&self, app: &AppId, hours: &Range<Hour>, config: &SketchConfig) -> Vec<(Hour, Rollup)> {
        self.apps.find(app.as_str()).map_or_else(Vec::new, |app| app.deltas(hours, config))
    }

    /// The hours in which it has events of the app, in no order.
    pub(crate) fn filled_hours(&self, app: &AppId) -> impl Iterator<Item = Hour> {
        self.apps.find(app.as_str()).into_iter().flat_map(|app| app.filled_hours())
    }

    /// Whether it holds any events of the app.
    pub fn knows(&self, app: &AppId) -> bool {
        self.apps.find(app.as_str()).is_some()
    }

    /// How many apps it holds.
    pub fn app_count(&self) -> usize {
        self.apps.len()
    }

    /// The selected apps in the order of their names, each with its first and last hour in the table.
    pub fn apps(&self, selection: &AppSelection) -> Vec<AppHours> {
        let AppSelection { prefix, after, apps_max } = selection;
        let apps =
            self.apps.first(after.as_deref().map_or(Bound::Unbounded, Bound::Excluded), prefix, *apps_max).into_iter();
        apps.filter_map(|app| app.span().map(|(first, last)| AppHours { app: app.id.clone(), first, last })).collect()
    }

    /// A page of a scan.
    pub fn scan(&self, selection: &ScanSelection, config: &SketchConfig) -> Scanned {
        let ScanSelection { apps: filter, periods, reads_max, .. } = selection;
        let names = (selection.first_name(), Bound::Unbounded);
        let is_on_page = |app: &&OpenApp| RangeBounds::<str>::contains(&names, app.id.as_str());
        let apps = match filter.is_prefix {
            true => self.apps.first(names.0, &filter.text, reads_max.saturating_add(1)),
            false => self.apps.find(&filter.text).filter(is_on_page).into_iter().collect(),
        };
        let (mut scanned, mut reads, span) = (Scanned::default(), 0, periods.span());
        for (place, app) in apps.iter().enumerate() {
            // Apps that are not wanted count towards the limit too: folding waits for this.
            let deltas = if filter.has(app.id.as_str()) { app.deltas(&span, config) } else { Vec::new() };
            deltas.iter().for_each(|(hour, delta)| scanned.add(&app.id, *hour, delta, periods, config));
            reads += 1 + deltas.len();
            if reads >= *reads_max && place + 1 < apps.len() {
                return Scanned { through: Some(app.id.clone()), ..scanned };
            }
        }
        scanned
    }

    /// Folds one app's events: buffers them, and records them in their windows whenever the buffer is full.
    fn fold_app(
        &mut self,
        app_id: &str,
        events: &[(EventTime, ResponseTime)],
        pass: &mut Pass<'_>,
        history: &mut History<'_>,
    ) {
        let (app, is_new) = self.apps.find_or_insert(app_id);
        if is_new {
            self.bytes += app_id.len() + 4;
        }
        let Arrival { stamp_ms, sealed_hours, .. } = pass.arrival;
        let (oldest, newest) =
            events.iter().fold((u64::MAX, 0), |(oldest, newest), (time, _)| (oldest.min(time.0), newest.max(time.0)));
        // The newest event moves the watermark furthest, unless it is ahead of the clock and may not count.
        if newest <= stamp_ms {
            pass.watermark.observe(EventTime(newest), stamp_ms);
        } else {
            events.iter().for_each(|(time, _)| pass.watermark.observe(*time, stamp_ms));
        }
        let mut gaps = None;
        if oldest < sealed_hours * MS_PER_HOUR {
            let filled = |id: &AppId, hour| {
                let mut filled = (history.earlier)(id, hour);
                filled.hours.extend(app.filled_hours());
                filled
            };
            gaps = history.imports.gaps(app_id, events.iter().map(|(time, _)| time.hour()), pass.arrival, filled);
        }
        let mut rest = events;
        while !rest.is_empty() {
            let room = self.pending_max - app.pending();
            let (events, others) = rest.split_at(room.min(rest.len()));
            rest = others;
            self.bytes -= app.pending_bytes();
            let (mut late, length) = (0, self.window);
            app.add(events.iter().map(|(time, value)| {
                let window = WindowKey::at(*time, length);
                let hour = window.hour();
                let is_late = u64::from(hour.0) < sealed_hours && !gaps.is_some_and(|gaps| gaps.contains(hour));
                late += u64::from(is_late);
                Pending { window, is_late, value: *value }
            }));
            self.late += late;
            if app.pending() >= self.pending_max {
                self.bytes += app.record_pending(pass.config);
            }
            self.bytes += app.pending_bytes();
        }
    }
}

/// What is needed to fold the events of one part.
struct Pass<'a> {
    arrival: Arrival<'a>,
    watermark: &'a mut Watermark,
    config: &'a SketchConfig,
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use hourmark_model::domain::MS_PER_HOUR;
    use hourmark_model::format::{BatchBuilder, Part};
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
}
