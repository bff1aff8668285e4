//! The table that an aggregator is filling, and how log entries are aggregated into it.

use super::condensing::Condensing;
use super::erasures::Erasures;
use super::exemplars::Thresholds;
use super::imports::Imports;
use super::labels::LabelPlaces;
use super::routes::RoutePlaces;
use super::series::Admission;
use super::table_limit::TableLimit;
use super::watermark::Watermark;
use super::window_table::{EarlierHours, History, WindowTable};
use crate::actors::arguments::Arguments;
use bytes::Bytes;
use cluster_base::history::{self, Observation};
use cluster_base::{Committed, HISTORY, Offset, Payload};
use hourmark_model::domain::{AppId, Hour};
use hourmark_model::format;
use hourmark_model::format::{
    CheckpointReader, Command, Consumed, Entry, EntryKind, EventsEntry, Quarantined, ReplayEntry, RestoreAction,
    RestoreStep,
};
use hourmark_scan::FilledHours;
use std::collections::VecDeque;

/// Another aggregator's checkpoint already covers an entry that was to be aggregated: this aggregator has to start
/// again from `consumed`.
#[derive(Debug, thiserror::Error)]
#[error("a checkpoint from another aggregator was applied")]
pub struct Overtaken;

/// The table that is being filled, and how far the log has been aggregated.
#[derive(Debug)]
pub struct Filling {
    /// Deltas of the entries since the last checkpoint.
    pub table: WindowTable,
    /// When the table is full.
    pub limit: TableLimit,
    /// Event time reached.
    pub watermark: Watermark,
    /// The last entry that was aggregated.
    pub aggregated: Option<Offset>,
    /// Which old events are not late.
    pub imports: Imports,
    /// Which routes have a place.
    pub places: RoutePlaces,
    /// Which labels have a place.
    pub label_places: LabelPlaces,
    /// What an event has to beat to become an exemplar.
    pub thresholds: Thresholds,
    /// What commands mean for reads of the table.
    pub erasures: Erasures,
    /// Which events are condensed, because the disk is full and they are about to be erased.
    pub condensing: Condensing,
}

impl Filling {
    /// Begins after the entries that are in the stored rollups.
    pub fn new(arguments: &Arguments) -> Filling {
        let Consumed { through, watermark_ms } = arguments.partition.consumed();
        Filling {
            table: arguments.empty_table(through),
            limit: TableLimit::default(),
            watermark: Watermark::new(watermark_ms, arguments.settings.lateness_ms),
            aggregated: through,
            imports: Imports::default(),
            places: RoutePlaces::default(),
            label_places: LabelPlaces::default(),
            thresholds: Thresholds::default(),
            erasures: Erasures::new(arguments.partition.expiry()),
            condensing: Condensing::default(),
        }
    }

    /// Moves the contents out, so that another thread can continue with them, and leaves an empty table.
    pub fn take(&mut self) -> Filling {
        Filling {
            table: std::mem::take(&mut self.table),
            imports: std::mem::take(&mut self.imports),
            places: std::mem::take(&mut self.places),
            label_places: std::mem::take(&mut self.label_places),
            thresholds: std::mem::take(&mut self.thresholds),
            erasures: self.erasures.clone(),
            condensing: self.condensing.clone(),
            ..*self
        }
    }

    /// Aggregates entries from the front of the queue until the queue is empty or the table has no room for the next
    /// entry. `in_flight` is the previous table, if it may not be in the stored rollups yet.
    pub fn aggregate(
        &mut self,
        entries: &mut VecDeque<Committed>,
        in_flight: Option<&WindowTable>,
        arguments: &Arguments,
    ) -> Result<(), Overtaken> {
        let earlier = |app: &AppId, hour: Hour| {
            // If the store cannot be read, the event is late. It is counted either way.
            let stored = arguments.progress.reading_store(|| arguments.partition.stored_hours_near(app, hour));
            let mut filled = stored.unwrap_or_else(|_| FilledHours { span: hour..Hour(hour.0 + 1), hours: vec![hour] });
            filled.hours.extend(in_flight.into_iter().flat_map(|table| table.filled_hours(app)));
            filled
        };
        self.table.set_window(arguments.partition.window());
        self.label_places.forbids_sets = !arguments.partition.reads_label_sets();
        let first_hour = arguments.minute_limits().map(|limits| limits.first_hour);
        self.table.set_minutes_from(first_hour.map(|first| first.max(arguments.partition.minutes_from())));
        self.table.set_confirmed_time(arguments.environment.clock.expiry_ms());
        while let Some(entry) = entries.pop_front_if(|next| self.has_room_for(next, arguments)) {
            let offset = entry.position.offset;
            assert_eq!(
                offset,
                self.aggregated.map_or(Offset(0), Offset::next),
                "entries are folded in order, each once"
            );
            if let Payload::Data(payload) = entry.payload {
                self.aggregate_one(offset, payload, &earlier, arguments)?;
            }
            self.aggregated = Some(offset);
        }
        Ok(())
    }

    /// Returns whether the table accepts this entry. An empty table accepts any entry.
    ///
    /// Only an empty table accepts a command, which has to find all events before it in the stored rollups. The same holds for a restore
    /// step, whose records are not part of the checkpoint.
    pub fn has_room_for(&self, entry: &Committed, arguments: &Arguments) -> bool {
        let Payload::Data(payload) = &entry.payload else { return true };
        let needs_empty_table = matches!(EntryKind::of(payload), Ok(EntryKind::Command | EntryKind::RestoreStep))
            && arguments.partition.acceptance(entry.position.offset).is_some_and(|parts| parts.counts(0));
        self.table.is_empty() || !(needs_empty_table || self.is_full(arguments))
    }

    /// Returns whether a command or a read may be waiting for the table's checkpoint.
    pub fn is_awaited(&self) -> bool {
        self.erasures.has_command() || !self.table.quarantined().is_empty()
    }

    /// Returns whether the table has to be checkpointed.
    pub fn is_full(&self, arguments: &Arguments) -> bool {
        !self.table.is_empty() && self.limit.is_reached(&self.table, arguments.settings.checkpoint_bytes)
    }

    /// Aggregates one entry. Quarantines the entry if it cannot be read, or if it has caused aggregators to die.
    fn aggregate_one(
        &mut self,
        offset: Offset,
        payload: Bytes,
        earlier: &EarlierHours<'_>,
        arguments: &Arguments,
    ) -> Result<(), Overtaken> {
        let read = match Entry::decode(&payload) {
            Ok(Entry::Events(events)) => Ok(Some(events)),
            Ok(Entry::Replay(replay)) => Ok(Some(replay.events)),
            Ok(Entry::Checkpoint(checkpoint)) => {
                check(&checkpoint, arguments.partition.consumed().through).map(|()| None)
            }
            // Reads wait for the erasure of a route or label as they do for that of its app.
            Ok(Entry::Command(entry, _)) => return self.pass_command(offset, &entry.command, arguments),
            Ok(Entry::RestoreStep(step)) => return self.pass_restore_step(offset, &step, arguments),
            Ok(Entry::RetentionMark(_) | Entry::ProducerCapacity(_)) => {
                self.table.pass_command();
                Ok(None)
            }
            Ok(Entry::ClockMark(mark)) => {
                self.watermark.correct(mark);
                self.table.pass_command();
                Ok(None)
            }
            Err(error) => Err(error),
        };
        let events = match read {
            Ok(Some(events)) => events,
            Ok(None) => return Ok(()),
            Err(error) => {
                self.quarantine(offset, 0, &error.to_string(), payload);
                return Ok(());
            }
        };
        if arguments.poisoned.contains(&offset) {
            let count = events.events();
            let payload = deduplicated(offset, events, arguments)?;
            self.quarantine(offset, count, "the aggregator crashed repeatedly on this entry", payload);
            return Ok(());
        }
        if let Err(error) = self.aggregate_events(offset, &payload, &events, earlier, arguments)? {
            self.quarantine(offset, events.events(), &error.to_string(), payload);
        }
        Ok(())
    }

    /// Counts a command as an entry. Replicas carry it out with the checkpoint.
    fn pass_command(&mut self, offset: Offset, command: &Command, arguments: &Arguments) -> Result<(), Overtaken> {
        if arguments.partition.acceptance(offset).ok_or(Overtaken)?.counts(0) {
            self.erasures.begin_with(command);
            if !cluster_base::planted::has("threshold-survives-erasure") {
                self.thresholds = Thresholds::default();
            }
        }
        self.table.pass_command();
        Ok(())
    }

    /// Counts a restore step as an entry. Replicas merge its records with the checkpoint.
    fn pass_restore_step(
        &mut self,
        offset: Offset,
        step: &RestoreStep,
        arguments: &Arguments,
    ) -> Result<(), Overtaken> {
        if arguments.partition.acceptance(offset).ok_or(Overtaken)?.counts(0) {
            self.erasures.begin_with_restore_step();
            if let RestoreAction::Finish { baseline, .. } = &step.action {
                self.watermark.raise(baseline.watermark_ms);
            }
        }
        self.table.pass_command();
        Ok(())
    }

    /// Aggregates the accepted parts of an entry. Meanwhile `progress` holds the entry's offset, so that the supervisor
    /// can identify the entry after a panic.
    fn aggregate_events(
        &mut self,
        offset: Offset,
        payload: &[u8],
        events: &EventsEntry,
        earlier: &EarlierHours<'_>,
        arguments: &Arguments,
    ) -> Result<Result<(), format::Error>, Overtaken> {
        arguments.progress.aggregating(offset);
        tracing::debug!(target: HISTORY, offset = offset.0, hash = crc32c::crc32c(payload), "folding");
        if history::is_observed() && arguments.term.is_some() {
            history::record(Observation::EntryConsuming { offset, checksum: crc32c::crc32c(payload) });
        }
        let acceptance = arguments.partition.acceptance(offset).ok_or(Overtaken);
        // If the store cannot be read, the routes and labels of that day get new places. Their number stays bounded.
        let stored_routes = &|app: &AppId, day: Hour| {
            arguments.progress.reading_store(|| arguments.partition.stored_routes(app, day)).unwrap_or_default()
        };
        let stored_labels = &|app: &AppId, day: Hour| {
            arguments.progress.reading_store(|| arguments.partition.stored_labels(app, day)).unwrap_or_default()
        };
        let admission =
            Admission { routes: &mut self.places, stored_routes, labels: &mut self.label_places, stored_labels };
        let history = History { imports: &mut self.imports, earlier, admission, thresholds: &mut self.thresholds };
        let result = acceptance.map(|acceptance| {
            let condensed = self.condensing.apply(offset, events, &acceptance);
            let (events, acceptance) =
                condensed.as_ref().map_or((events, &acceptance), |(entry, parts)| (entry, parts));
            self.table.aggregate_after(history, events, acceptance, &mut self.watermark, &arguments.settings.sketch)
        });
        arguments.progress.not_aggregating();
        result
    }

    fn quarantine(&mut self, offset: Offset, events: u64, reason: &str, payload: Bytes) {
        tracing::error!(%offset, events, reason, "quarantined a log entry; queries do not include its events");
        history::record(Observation::EntryQuarantined { offset });
        self.table.quarantine(Quarantined { offset: offset.0, events, reason: reason.to_owned(), payload });
    }
}

/// Returns the payload that is quarantined for an entry: only its parts that count, because a replay can no longer recognize a retry.
fn deduplicated(offset: Offset, mut events: EventsEntry, arguments: &Arguments) -> Result<Bytes, Overtaken> {
    let acceptance = arguments.partition.acceptance(offset).ok_or(Overtaken)?;
    let parts = events.parts.into_iter().enumerate();
    events.parts = parts.filter_map(|(index, part)| acceptance.counts(index).then_some(part)).collect();
    Ok(ReplayEntry { offset: offset.0, last_command: None, events }.encode())
}

/// Checks that a checkpoint can be read. The deltas of one that `consumed` has reached are left out: they were read when it was applied,
/// or never will be.
fn check(checkpoint: &[u8], consumed: Option<Offset>) -> Result<(), format::Error> {
    let mut reader = CheckpointReader::new(checkpoint)?;
    if consumed < Some(Offset(reader.head().through)) {
        while reader.next_delta()?.is_some() {}
        reader.finish()?;
    }
    Ok(())
}
