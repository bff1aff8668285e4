//! The open windows of a partition, by app and hour. Pure.
//!
//! A table holds *deltas*: what a stretch of the log adds to the stored rollups. Deltas may be merged in any order. What matters
//! is that each entry is aggregated into exactly one table whose checkpoint is applied.

use super::breakdown::PENDING_MAX;
use super::cells::{CellKey, Pending, WindowKey};
use super::exemplars::Thresholds;
use super::hour_set::HourSet;
use super::imports::{Arrival, Imports};
use super::label_sets::ResolvedSets;
use super::labels::LabelPlaces;
use super::open_apps::{OpenApp, OpenApps};
use super::pass::{Pass, Placed};
use super::routes::{RouteName, RoutePlaces};
use super::scan;
use super::series::Admission;
use super::watermark::Watermark;
use cluster_base::Offset;
use hourmark_model::domain::{
    Acceptance, AppId, EventTime, Hour, MS_PER_HOUR, Minute, Outcome, ResponseTime, Rollup, SketchConfig, Window,
    is_companion,
};
use hourmark_model::format;
use hourmark_model::format::{Batch, Detail, EventsEntry, LabelSet, Quarantined, Tally};
use hourmark_scan::{
    AppFilter, AppHours, AppSelection, FilledHours, OpenExemplars, OpenSelection, OpenTable, SeriesPage,
    SeriesSelection,
};
use std::collections::BTreeMap;
use std::ops::{Bound, Range};

/// Deltas by app and hour, how many events they count, and the entries that could not be aggregated.
#[derive(Debug)]
pub struct WindowTable {
    apps: OpenApps,
    tally: Tally,
    quarantined: Vec<Quarantined>,
    entries: u64,
    late: u64,
    /// How many of the counted events are outgoing calls.
    calls: u64,
    /// Events of one app that are buffered before they are recorded in their windows.
    pending_max: usize,
    /// Whether events are recorded in the quarters of their hours too.
    window: Window,
    /// Events from this hour on are recorded in their minutes too.
    minutes_from: Option<Hour>,
    /// A time that the leader knows to have been reached, in ms since the Unix epoch.
    confirmed_ms: u64,
    /// Whether any batch had labels.
    has_labels: bool,
    /// See [`WindowTable::bytes`].
    bytes: usize,
    /// See [`WindowTable::memory_bytes`].
    memory_bytes: usize,
}

/// All hours.
pub const ALL_HOURS: Range<Hour> = Hour(0)..Hour(u32::MAX);

/// Says which hours of an app, around an hour, got events before a table began.
pub type EarlierHours<'a> = dyn Fn(&AppId, Hour) -> FilledHours + 'a;

/// What came before a table, as far as it decides which events are late and which series have a place.
pub struct History<'a> {
    /// The imports in progress.
    pub imports: &'a mut Imports,
    /// The hours that had events.
    pub earlier: &'a EarlierHours<'a>,
    /// The routes and labels that have a place.
    pub admission: Admission<'a>,
    /// What an event has to beat to become an exemplar.
    pub thresholds: &'a mut Thresholds,
}

impl Default for WindowTable {
    fn default() -> Self {
        WindowTable {
            apps: OpenApps::default(),
            tally: Tally::default(),
            quarantined: Vec::new(),
            entries: 0,
            late: 0,
            calls: 0,
            pending_max: PENDING_MAX,
            window: Window::Hour,
            minutes_from: None,
            confirmed_ms: 0,
            has_labels: false,
            bytes: 0,
            memory_bytes: 0,
        }
    }
}

impl WindowTable {
    /// Returns an empty table that does not buffer events. It is slower, but if recording an event panics, the entry
    /// that is being aggregated is the cause.
    pub fn recording_at_once() -> WindowTable {
        WindowTable { pending_max: 1, ..WindowTable::default() }
    }

    /// Sets the window of the events that are aggregated from now on.
    pub fn set_window(&mut self, window: Window) {
        self.window = window;
    }

    /// Sets the first hour whose events are recorded in their minutes from now on; `None` turns that off.
    pub fn set_minutes_from(&mut self, first: Option<Hour>) {
        self.minutes_from = first;
    }

    /// Sets a time that has certainly been reached. Events up to the hour after it keep their minutes, whatever their stamp.
    pub(crate) fn set_confirmed_time(&mut self, confirmed_ms: u64) {
        self.confirmed_ms = confirmed_ms;
    }

    /// Aggregates an entry as if the partition had no earlier data, see [`WindowTable::aggregate_after`].
    pub fn fold(
        &mut self,
        entry: &EventsEntry,
        acceptance: &Acceptance,
        watermark: &mut Watermark,
        config: &SketchConfig,
    ) -> Result<(), format::Error> {
        let none = FilledHours { span: Hour(0)..Hour(u32::MAX), hours: Vec::new() };
        let history = History {
            imports: &mut Imports::default(),
            thresholds: &mut Thresholds::default(),
            earlier: &|_, _| none.clone(),
            admission: Admission {
                routes: &mut RoutePlaces::default(),
                stored_routes: &|_, _| Vec::new(),
                labels: &mut LabelPlaces::default(),
                stored_labels: &|_, _| BTreeMap::new(),
            },
        };
        self.aggregate_after(history, entry, acceptance, watermark, config)
    }

    /// Aggregates the parts of an entry that count, and advances the watermark by their events. An event is late if its
    /// window was sealed before this entry, unless it is [imported](super::imports).
    ///
    /// An error leaves the table as it was: all batches are decoded and checked before the first event is aggregated.
    pub(crate) fn aggregate_after(
        &mut self,
        mut history: History<'_>,
        entry: &EventsEntry,
        acceptance: &Acceptance,
        watermark: &mut Watermark,
        config: &SketchConfig,
    ) -> Result<(), format::Error> {
        // Nothing may be aggregated before all batches are known to be good.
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
        let stamp_ms = entry.stamp_ms;
        let watermark_before = *watermark;
        // Minutes far in the future would not expire, and the disk budget would remove the present ones first.
        // The stamp alone does not tell the present, because the node that received the events may have a clock that is behind, or
        // may have been cut off while all machines slept.
        let present = EventTime(stamp_ms.max(watermark.reached_ms()).max(self.confirmed_ms));
        let minutes_end = Minute::all_of(Hour(present.hour().0.saturating_add(1))).end;
        let minutes = self.minutes_from.map_or(minutes_end, Minute::of)..minutes_end;
        for (part, batch) in batches {
            self.has_labels |= Batch::has_labels(&part.batch);
            let arrival = history.imports.arrive(part, stamp_ms, watermark_before);
            let routes = batch.routes().iter().map(|name| RouteName::new(name)).collect();
            let mut pass = Pass {
                arrival,
                watermark,
                config,
                minutes: minutes.clone(),
                routes,
                last_series: vec![None; batch.routes().len()],
                app_number: 0,
                label_sets: ResolvedSets::new(batch.labels()),
                repetitions: batch.repetitions(),
                newest_ms: 0,
                annotated: Batch::has_annotations(&part.batch).then_some(&batch),
                series: Vec::new(),
            };
            batch.for_each_app_with_labels(|app_id, events, details, labels| {
                self.aggregate_app(app_id, events, details, labels, &mut pass, &mut history);
            });
            history.imports.extend_backfill(arrival, pass.newest_ms);
        }
        self.tally.counted += counted;
        self.tally.duplicate += entry.events() - counted;
        self.entries += 1;
        Ok(())
    }

    /// Sets an entry aside that cannot be aggregated.
    pub fn quarantine(&mut self, entry: Quarantined) {
        self.tally.quarantined += entry.events;
        self.bytes += entry.payload.len() + entry.reason.len();
        self.memory_bytes += entry.payload.len();
        self.quarantined.push(entry);
        self.entries += 1;
    }

    /// Counts a command as an entry. Replicas carry it out with the checkpoint.
    pub(crate) fn pass_command(&mut self) {
        self.entries += 1;
    }

    /// Whether no entry was aggregated into it, so that there is nothing to checkpoint. Entries without events need a
    /// checkpoint too: the log and all replicas keep them until one has passed them.
    pub fn is_empty(&self) -> bool {
        self.entries == 0
    }

    /// How many entries were aggregated or set aside.
    pub fn entries(&self) -> u64 {
        self.entries
    }

    /// Returns whether its entries could also be aggregated into two tables.
    pub(crate) fn can_be_divided(&self) -> bool {
        self.entries > 1
    }

    /// How many events were counted, were duplicates, or were set aside.
    pub fn tally(&self) -> Tally {
        self.tally
    }

    /// Returns how many of the counted events are requests.
    pub(crate) fn requests(&self) -> u64 {
        self.tally.counted - self.calls
    }

    /// Entries set aside, oldest first.
    pub fn quarantined(&self) -> &[Quarantined] {
        &self.quarantined
    }

    /// How many events were late.
    pub fn late(&self) -> u64 {
        self.late
    }

    /// Estimates the bytes of the hours, routes and minutes in the table's checkpoint. The estimate is at least half of the actual size. A
    /// more accurate estimate allowed larger checkpoints, but was no faster.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the bytes of memory that the table uses.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes + self.apps.memory_bytes()
    }

    /// All deltas, ascending by app and hour.
    pub fn deltas(&self, config: &SketchConfig) -> Vec<(AppId, Hour, Rollup)> {
        let of_apps = self.apps.sorted().into_iter().flat_map(|app| {
            app.deltas(&ALL_HOURS, config).into_iter().map(|(hour, delta, _)| (app.id.clone(), hour, delta))
        });
        of_apps.collect()
    }

    /// Returns all apps, ascending by name.
    pub(crate) fn sorted_apps(&self) -> Vec<&OpenApp> {
        self.apps.sorted()
    }

    /// Returns whether any of its events came with labels.
    pub(crate) fn has_labels(&self) -> bool {
        self.has_labels
    }

    /// The deltas of one app's hours.
    pub fn hours(&self, app: &AppId, hours: &Range<Hour>, config: &SketchConfig) -> Vec<(Hour, Rollup)> {
        let deltas = self.apps.find(app.as_str()).map_or_else(Vec::new, |app| app.deltas(hours, config));
        deltas.into_iter().map(|(hour, delta, _)| (hour, delta)).collect()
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
        let from = after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let apps = self.apps.first_where(from, prefix, *apps_max, |name| !is_companion(name)).into_iter();
        apps.filter_map(|app| app.span().map(|(first, last)| AppHours { app: app.id.clone(), first, last })).collect()
    }

    /// Returns the part that a read selects. `base` is the `consumed` offset that the table builds on.
    pub(crate) fn select(&self, base: Option<Offset>, selection: &OpenSelection, config: &SketchConfig) -> OpenTable {
        match selection {
            OpenSelection::Hours(app, hours) => OpenTable {
                base,
                is_known: self.knows(app),
                deltas: self.hours(app, hours, config),
                ..OpenTable::default()
            },
            OpenSelection::Apps(selection) => OpenTable { base, apps: self.apps(selection), ..OpenTable::default() },
        }
    }

    /// Returns a page of a scan of series.
    pub fn series(&self, selection: &SeriesSelection, config: &SketchConfig) -> SeriesPage {
        scan::page(&self.apps, selection, config)
    }

    /// Adds the chunks with the exemplars and links of these apps.
    pub(crate) fn add_exemplars(&self, apps: &AppFilter, found: &mut OpenExemplars) {
        for app in self.apps.first_where(Bound::Unbounded, &apps.text, usize::MAX, |name| apps.has(name)) {
            let Some(candidates) = &app.candidates else { continue };
            candidates.select(&app.id, &app.by_route.series, |hour, key, chunk| {
                found.entry(hour).or_default().push(key, chunk, 0)
            });
        }
    }

    /// Aggregates one app's events: buffers them, and records them in their cells whenever the buffer is full.
    /// `details` and `labels`: one for each event, or none.
    fn aggregate_app(
        &mut self,
        app_id: &str,
        events: &[(EventTime, ResponseTime)],
        details: &[Detail],
        labels: &[LabelSet],
        pass: &mut Pass<'_>,
        history: &mut History<'_>,
    ) {
        debug_assert!(details.is_empty() || details.len() == events.len(), "details for only some events");
        debug_assert!(labels.is_empty() || labels.len() == events.len(), "labels for only some events");

        // Find the app. `self.bytes` estimates the size of a checkpoint, so every step below adds what it stores.
        let (app, is_new) = self.apps.find_or_insert(app_id);
        if is_new {
            self.bytes += app_id.len() + 4;
        }
        pass.begin_app(app_id);
        let repetitions = pass.repetitions.split_off(..events.len()).unwrap_or_default();

        // Advance the watermark. The newest event moves it furthest, unless that event is ahead of the clock and may not count. Calls
        // and losses do not move it, because they must not make a request late.
        let Arrival { stamp_ms, sealed_hours, .. } = pass.arrival;
        let (oldest, newest) =
            events.iter().fold((u64::MAX, 0), |(oldest, newest), (time, _)| (oldest.min(time.0), newest.max(time.0)));
        pass.newest_ms = pass.newest_ms.max(newest);
        let are_calls = is_companion(app_id);
        if are_calls {
            self.calls += events.len() as u64;
        } else if newest <= stamp_ms {
            pass.watermark.observe(EventTime(newest), stamp_ms);
        } else {
            events.iter().for_each(|(time, _)| pass.watermark.observe(*time, stamp_ms));
        }

        // Events of sealed hours are late, unless an import fills those hours. Only a batch with such events needs the lookup.
        let mut gaps = None;
        if oldest < sealed_hours * MS_PER_HOUR {
            let filled = |id: &AppId, hour| {
                let mut filled = (history.earlier)(id, hour);
                filled.hours.extend(app.filled_hours());
                filled
            };
            gaps = history.imports.gaps(app_id, events.iter().map(|(time, _)| time.hour()), pass.arrival, filled);
        }

        // Prepare `place`, which returns the window of a time and whether it is late, and counts the late events.
        let length = self.window;
        let config = pass.config;
        let mut late = 0;
        let minutes = pass.minutes.clone();
        let window_at = |time_ms: u64| WindowKey::at(EventTime(time_ms), length, &minutes);
        // Live events of one request are nearly always in one window, which then is computed once. Repeated events are counted one
        // row at a time.
        let is_one_window = repetitions.is_empty() && window_at(oldest) == window_at(newest);
        let mut place = |time: EventTime, events: usize| {
            let window = window_at(time.0);
            let is_late = is_late(window.hour(), sealed_hours, gaps);
            late += if is_late { events as u64 } else { 0 };
            (window, is_late)
        };

        // The buffers grow and shrink below, so their sizes are subtracted here and added again at the end.
        let mut done = 0;
        self.bytes -= app.pending_bytes();
        self.memory_bytes -= app.memory_bytes();

        // Many events without details in one window bypass the buffer, which they would fill immediately.
        if !details.is_empty() {
            app.by_route.expect_details();
        } else if is_one_window && events.len() >= PENDING_MAX {
            let (window, is_late) = place(EventTime(oldest), events.len());
            self.bytes +=
                app.by_route.record_in_window(window, is_late, events.iter().map(|(_, value)| *value), config);
            done = events.len();
        }

        // Buffer all other events, as many at a time as there is room for. The cheapest case comes first: no details and one window,
        // then no details, then routes and labels.
        while done < events.len() {
            let next = done..events.len().min(done + app.by_route.room(self.pending_max));
            done = next.end;
            let common = is_one_window.then(|| place(EventTime(oldest), next.len()));
            if let Some((window, is_late)) = common.filter(|_| details.is_empty()) {
                app.by_route.add_to_window(window, is_late, events[next].iter().map(|(_, value)| *value));
            } else if details.is_empty() {
                for (time, value) in &events[next] {
                    let (window, is_late) = place(*time, 1);
                    app.by_route.add(Pending::new(CellKey::new(window, 0), Outcome::UNKNOWN, is_late, *value));
                }
            } else {
                for ((index, (time, value)), detail) in next.clone().zip(&events[next.clone()]).zip(&details[next]) {
                    let repetitions = repetitions.get(index).copied().unwrap_or_default();
                    let (window, is_late) = common.unwrap_or_else(|| place(*time, repetitions.get() as usize));
                    let labels = labels.get(index).copied().unwrap_or_default();
                    let event = Placed { window, is_late, value: *value, detail: *detail, labels, repetitions };
                    self.bytes += pass.add_to_route(app, event, &mut history.admission);
                    if labels != LabelSet::EMPTY {
                        pass.add_to_labels(app, event, &mut history.admission, self.pending_max);
                    }
                }
            }
            self.bytes += app.by_route.record_if_full(self.pending_max, config);
        }

        // Offer the events as candidates for exemplars, and update the totals.
        pass.add_candidates(app, events, details, labels, history.thresholds);
        self.bytes += app.pending_bytes();
        self.memory_bytes += app.memory_bytes();
        self.late += if are_calls { 0 } else { late };
    }
}

/// `gaps`: the hours that an import fills.
#[inline]
fn is_late(hour: Hour, sealed_hours: u64, gaps: Option<&HourSet>) -> bool {
    u64::from(hour.0) < sealed_hours && !gaps.is_some_and(|gaps| gaps.contains(hour))
}

#[cfg(test)]
mod tests;
