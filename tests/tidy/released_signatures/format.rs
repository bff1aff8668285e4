//! The released signatures of `hourmark::format`.

use bytes::Bytes;
use cluster::{Offset, PartitionId, Secret};
use hourmark::domain::{
    AppId, Coverage, Details, Event, EventTime, Expiry, Hour, Identity, Minute, MinuteRetention, Outcome, OutcomeKind,
    ProducerId, QuarterHour, ResponseTime, Rollup, Route, Selection, SketchConfig, TimeLimits, Weight,
};
use hourmark::format;
use hourmark::format::codec::Reader;
use hourmark::format::{
    AppFilter, AppHours, AppRollups, AppSelection, Baseline, Batch, BatchBuilder, Block, Breakdowns, Brokers, Cell,
    Checkpoint, CheckpointReader, CheckpointResult, Collector, Command, CommandEntry, Consumed, CountedOffsets, Cursor,
    Detail, Encoded, Entry, EntryBody, Envelope, Error, EventsEntry, FilledHours, HourSelection, MinuteLimits,
    OpenSelection, OpenSeries, OpenTable, OpenWindows, Part, PartitionHead, Period, Periods, Quarantined, Record,
    RecordTotals, RememberedRequest, RequestsRecord, RestoreAction, RestoreId, RestorePhase, RestoreStep,
    RollupsRecord, RouteFilter, Sasl, SaslMechanism, ScanSelection, Scanned, SeriesPage, SeriesRollups,
    SeriesSelection, SourceDefinition, SourceDefinitions, SourceId, SourceMode, SourceRange, Spans, StoredApps,
    StoredAt, StoredHours, StoredRollup, StoredScan, StoredSeries, StoredSummary, Tally, Token, TopicOffsets, Unpacked,
    codec,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;
use std::time::Duration;

const _: usize = format::BATCH_BYTES_MAX;
const _: usize = format::DELTA_RATIO;
const _: usize = format::DETAILED_DELTA_RATIO;
const _: usize = format::ENTRY_BYTES_MAX;
const _: usize = format::ENTRY_BYTES_TARGET;
const _: u16 = format::FEATURE_LEVEL;
const _: u16 = format::LEVEL_BACKUPS;
const _: u16 = format::LEVEL_BODY_IDENTITIES;
const _: u16 = format::LEVEL_BREAKDOWNS;
const _: u16 = format::LEVEL_COMMANDS;
const _: u16 = format::LEVEL_KAFKA;
const _: u16 = format::LEVEL_SCANS;
const _: usize = format::PARTS_MAX;
const _: usize = format::RECORD_REQUESTS_MAX;
const _: &str = format::RESTORING_MESSAGE;
const _: &[u8] = format::RESTORING_RESPONSE;
const _: usize = format::STEP_BYTES_MAX;
const _: Option<&TopicOffsets> = None::<&BTreeMap<i32, u64>>;
const _: usize = format::WEIGHTED_BATCH_BYTES_MAX;
const _: fn(&mut Vec<(usize, Rollup)>, usize, &Rollup, &SketchConfig) = format::add_to;
const _: usize = codec::VARINT_BYTES_MAX;
const _: fn(u8) -> Vec<u8> = codec::begin;
const _: fn(u8, usize) -> Vec<u8> = codec::begin_for;
const _: for<'a> fn(&'static str, u8, &'a [u8]) -> Result<Reader<'a>, Error> = codec::open;
const _: fn(&mut Vec<u8>, &[u8]) = codec::put_bytes;
const _: fn(&mut Vec<u8>, TimeLimits) = codec::put_limits;
const _: fn(&mut Vec<u8>, u128) = codec::put_varint;
const _: fn(Vec<u8>) -> Bytes = codec::seal;
const _: fn(&mut Reader<'_>) -> Result<TimeLimits, Error> = codec::take_limits;
const _: fn(u64) -> i64 = codec::unzigzag;
const _: fn(&mut [u8], u64) -> usize = codec::write_varint;
const _: fn(i64) -> u64 = codec::zigzag;
const _: fn(&mut Vec<u8>, &Rollup) = format::put_rollup;
const _: fn(&mut Reader<'_>) -> Result<Rollup, Error> = format::take_rollup;
fn seal_value(a: u8, b: &impl Serialize) -> Bytes {
    codec::seal_value(a, b)
}

const _: fn(&AppId) -> AppFilter = AppFilter::named;
const _: fn(&AppFilter, &str) -> bool = AppFilter::spans;
const _: fn(&AppFilter, &str) -> bool = AppFilter::has;
const _: for<'a> fn(&'a AppFilter, Option<Bound<&'a str>>) -> Bound<&'a str> = AppFilter::first_name;

const _: fn(&mut AppRollups, usize, &Rollup, &SketchConfig) = AppRollups::add;
const _: fn(&AppRollups, usize) -> Option<&Rollup> = AppRollups::of;

fn batch_split_by(
    a: Batch<'_>,
    b: impl Fn(&str) -> u16,
    c: impl Fn(&str, EventTime) -> bool,
) -> Vec<(u16, u32, Bytes)> {
    Batch::split_by(a, b, c)
}
fn batch_apps_of_own<'a>(a: &'a [u8]) -> impl Iterator<Item = &'a str> {
    Batch::apps_of_own(a)
}
fn batch_times<'a, 's>(a: &'s Batch<'a>) -> impl Iterator<Item = EventTime> + 's {
    Batch::times(a)
}
fn batch_for_each_app<'a>(a: &Batch<'a>, b: impl FnMut(&'a str, &[(EventTime, ResponseTime)])) {
    Batch::for_each_app(a, b)
}
fn batch_for_each_app_with_details<'a>(a: &Batch<'a>, b: impl FnMut(&'a str, &[(EventTime, ResponseTime)], &[Detail])) {
    Batch::for_each_app_with_details(a, b)
}
fn batch_methods<'a: 's, 's>() {
    let _: fn(&'a [u8]) -> Result<Batch<'a>, Error> = Batch::decode;
    let _: fn(&[u8]) -> bool = Batch::has_details;
    let _: fn(&[u8]) -> bool = Batch::has_weights;
    let _: fn(&[u8]) -> usize = Batch::bytes_max;
    let _: fn(&mut Batch<'a>) = Batch::drop_details;
    let _: fn(&'s Batch<'a>) -> &'s [&'a str] = Batch::routes;
    let _: fn(&Batch<'a>) -> u64 = Batch::events;
}

const _: fn(&mut BatchBuilder, &str, EventTime, ResponseTime) = BatchBuilder::add;
const _: fn(&mut BatchBuilder, &[u8], EventTime, ResponseTime) -> bool = BatchBuilder::add_known;
const _: fn(&mut BatchBuilder, &Event<'_>) = BatchBuilder::add_event;
const _: fn(&mut BatchBuilder, &Details<'_>) = BatchBuilder::describe_last;
const _: fn(&mut BatchBuilder) = BatchBuilder::drop_details;
const _: fn(&BatchBuilder) -> usize = BatchBuilder::len;
const _: fn(&BatchBuilder) -> bool = BatchBuilder::is_empty;
const _: fn(&BatchBuilder) -> usize = BatchBuilder::memory_bytes;
const _: fn(&mut BatchBuilder) -> Bytes = BatchBuilder::finish;
const _: fn(&mut BatchBuilder) = BatchBuilder::clear;
fn batch_builder_finish_by(a: &mut BatchBuilder, b: impl Fn(&str) -> u16) -> Vec<(u16, u32, Bytes)> {
    BatchBuilder::finish_by(a, b)
}

const _: fn(Hour, Vec<u8>) -> Result<Block, Error> = Block::decode;
const _: fn(&Block) -> Hour = Block::first;
const _: fn(&Block) -> Hour = Block::last;
const _: fn(&Block) -> bool = Block::is_full;
const _: fn(&Block) -> Result<Unpacked, Error> = Block::unpack;

const _: fn(&Checkpoint) -> Bytes = Checkpoint::encode;
const _: fn(&Checkpoint, Option<&Breakdowns>) -> Bytes = Checkpoint::encode_with;
const _: fn(&[u8]) -> Result<Checkpoint, Error> = Checkpoint::decode;
const _: fn(&[u8]) -> Result<(Checkpoint, Option<Breakdowns>), Error> = Checkpoint::decode_with;

const _: fn(&CheckpointResult) -> Bytes = CheckpointResult::encode;
const _: fn(&[u8]) -> Result<CheckpointResult, postcard::Error> = CheckpointResult::decode;

fn checkpoint_reader_new<B: AsRef<[u8]>>(a: B) -> Result<CheckpointReader<B>, Error> {
    CheckpointReader::new(a)
}
fn checkpoint_reader_remaining<B: AsRef<[u8]>>(a: &CheckpointReader<B>) -> usize {
    CheckpointReader::remaining(a)
}
fn checkpoint_reader_has_breakdowns<B: AsRef<[u8]>>(a: &CheckpointReader<B>) -> bool {
    CheckpointReader::has_breakdowns(a)
}
fn checkpoint_reader_limits<B: AsRef<[u8]>>(a: &CheckpointReader<B>) -> Option<MinuteLimits> {
    CheckpointReader::limits(a)
}
fn checkpoint_reader_next_delta<B: AsRef<[u8]>>(
    a: &mut CheckpointReader<B>,
) -> Result<Option<(&AppId, Hour, Rollup)>, Error> {
    CheckpointReader::next_delta(a)
}
fn checkpoint_reader_next_with_cells<B: AsRef<[u8]>>(
    a: &mut CheckpointReader<B>,
) -> Result<Option<(&AppId, Hour, Rollup, Vec<Cell>)>, Error> {
    CheckpointReader::next_with_cells(a)
}
fn checkpoint_reader_head<B: AsRef<[u8]>>(a: &CheckpointReader<B>) -> &Checkpoint {
    CheckpointReader::head(a)
}
fn checkpoint_reader_finish<B: AsRef<[u8]>>(a: &CheckpointReader<B>) -> Result<Checkpoint, Error> {
    CheckpointReader::finish(a)
}

fn collector_methods<'a>() {
    let _: fn(&'a SeriesSelection, &'a SketchConfig) -> Collector<'a> = Collector::new;
    let _: fn(&mut Collector<'a>, &AppId, Option<&Route>, Hour, &Rollup, Hour) -> Option<Range<Minute>> =
        Collector::add_hour;
    let _: fn(&mut Collector<'a>, &AppId, Option<&Route>, Minute, &Rollup) = Collector::add_minute;
    let _: fn(&mut Collector<'a>, &AppId, Option<&Route>, &Range<Minute>, &Rollup) = Collector::add_window;
    let _: fn(&mut Collector<'a>) = Collector::note_overflow;
    let _: fn(&mut Collector<'a>, usize) = Collector::count_reads;
    let _: fn(&Collector<'a>) -> usize = Collector::reads;
    let _: fn(&Collector<'a>) -> bool = Collector::is_full;
    let _: fn(Collector<'a>, Option<Cursor>) -> SeriesPage = Collector::finish;
}

const _: fn(&Command) -> &Selection = Command::selection;
const _: for<'s> fn(&'s Command, &Expiry) -> Option<&'s Selection> = Command::erases;

const _: fn(&CountedOffsets, u16) -> bool = CountedOffsets::has_slot;

const _: fn(AppId) -> Cursor = Cursor::after_app;
const _: fn(&Cursor, &AppId, Option<&Route>) -> bool = Cursor::has_passed;

fn encoded_methods<'a>() {
    let _: fn(Encoded<'a>) -> Result<StoredRollup, Error> = Encoded::decode;
}

const _: fn(&Bytes) -> Result<Entry, Error> = Entry::decode;
const _: fn(&[u8]) -> bool = Entry::is_command;
const _: fn(&[u8]) -> Option<u64> = Entry::stamp_of;
const _: fn(&[u8]) -> Option<&[u8]> = Entry::checkpoint;
const _: fn(&Checkpoint, Option<&Breakdowns>) -> Bytes = Entry::encode_checkpoint;
const _: fn(&Entry) -> Bytes = Entry::encode;

const _: fn(&Bytes) -> Result<EntryBody, Error> = EntryBody::decode;

const _: fn(&EventsEntry) -> Envelope = EventsEntry::envelope;
const _: fn(&EventsEntry) -> u64 = EventsEntry::events;
const _: fn(&EventsEntry) -> Bytes = EventsEntry::encode;
const _: fn(&[u8]) -> Option<u64> = EventsEntry::stamp_of;
const _: fn(&Bytes) -> Result<EventsEntry, Error> = EventsEntry::decode;

const _: fn(Hour, MinuteRetention) -> MinuteLimits = MinuteLimits::at;

const _: fn(Hour) -> Period = Period::of_hour;

const _: fn(&Periods) -> Range<Hour> = Periods::span;
const _: fn(&Periods, Hour) -> Option<Hour> = Periods::next_hour;
const _: fn(&Periods) -> bool = Periods::cut_hours;

const _: fn(&Record) -> Option<u16> = Record::slot;
const _: fn(&Record) -> usize = Record::bytes;

const _: fn(Period, &[(Hour, StoredRollup)]) -> RecordTotals = RecordTotals::of;

const _: fn(RestorePhase, &RestoreStep, bool) -> Option<RestorePhase> = RestorePhase::after;
const _: fn(RestorePhase) -> bool = RestorePhase::is_restoring;

const _: fn(&[u8]) -> bool = RestoreStep::is_entry;
const _: fn(&RestoreStep) -> Bytes = RestoreStep::encode;
const _: fn(&[u8]) -> Result<RestoreStep, Error> = RestoreStep::decode;

const _: fn(Period, &AppId, Option<&Route>, &[(Hour, StoredRollup)]) -> Vec<RollupsRecord> = RollupsRecord::encode_all;
const _: fn(&RollupsRecord) -> Result<Vec<(Hour, StoredRollup)>, Error> = RollupsRecord::decode;

const _: fn(SaslMechanism) -> &'static str = SaslMechanism::name;

const _: fn(&ScanSelection) -> Bound<&str> = ScanSelection::first_name;
const _: fn(&SeriesSelection) -> Option<ScanSelection> = ScanSelection::of;

const _: fn(&mut Scanned, &AppId, Hour, &Rollup, &Periods, &SketchConfig) = Scanned::add;
const _: fn(Scanned, Scanned, &SketchConfig) -> Scanned = Scanned::merge;

const _: fn(SeriesPage, SeriesPage, &SketchConfig) -> SeriesPage = SeriesPage::merge;

const _: fn(&SeriesRollups, usize) -> Option<&Rollup> = SeriesRollups::of;
const _: fn(&SeriesRollups) -> (&AppId, Option<&Route>) = SeriesRollups::name;

const _: fn(AppFilter, Spans, usize) -> SeriesSelection = SeriesSelection::new;
const _: fn(&SeriesSelection) -> Bound<&str> = SeriesSelection::first_name;
const _: for<'s> fn(&'s SeriesSelection, &AppId) -> Option<&'s Route> = SeriesSelection::last_route;

const _: fn(&SourceDefinition, &[TopicOffsets]) -> TopicOffsets = SourceDefinition::next_offsets;

const _: fn(SourceDefinitions) -> SourceDefinitions = SourceDefinitions::without_passwords;
const _: fn(SourceDefinitions, &[PartitionHead]) -> SourceDefinitions = SourceDefinitions::restored;
const _: fn(&SourceDefinitions) -> Bytes = SourceDefinitions::encode;
const _: fn(&[u8]) -> Result<SourceDefinitions, Error> = SourceDefinitions::decode;

const _: fn(SourceId) -> usize = SourceId::slot;
const _: fn(SourceId) -> String = SourceId::producer_prefix;
const _: fn(&str) -> Option<(SourceId, i32)> = SourceId::of_producer;

const _: &str = SourceMode::DIVERGED;
const _: fn(&SourceMode) -> Option<&str> = SourceMode::divergence;
const _: fn(&mut SourceMode) = SourceMode::pause;

const _: fn(&SourceRange) -> Identity = SourceRange::identity;
const _: fn(&Identity) -> Option<Range<u64>> = SourceRange::offsets_of;

const _: fn(&Spans) -> Range<Hour> = Spans::hours;
const _: fn(&Spans, Hour) -> Option<Hour> = Spans::next_hour;
const _: fn(&Spans, Hour) -> bool = Spans::has_hour;
const _: fn(&Spans) -> bool = Spans::cut_hours;
const _: fn(&Spans, Hour) -> bool = Spans::cut;

const _: fn(&StoredRollup) -> Bytes = StoredRollup::encode;
const _: fn(&[u8]) -> Result<StoredRollup, Error> = StoredRollup::decode;

const _: fn(Tally) -> u64 = Tally::total;

const _: fn(&mut Token, PartitionId, Offset) = Token::add;
const _: fn(&Token, PartitionId) -> Option<Offset> = Token::offset;
fn token_offsets(a: &Token) -> impl Iterator<Item = (PartitionId, Offset)> + '_ {
    Token::offsets(a)
}

const _: fn(&mut Unpacked, Hour, &StoredRollup) = Unpacked::push;
const _: fn(&mut Unpacked, Hour, Encoded<'_>) = Unpacked::push_encoded;
const _: fn(&Unpacked, Option<Hour>) -> Result<Vec<(Hour, Vec<u8>)>, Error> = Unpacked::pack;
fn unpacked_hours_from(a: &Unpacked, b: Hour) -> impl Iterator<Item = (Hour, Encoded<'_>)> {
    Unpacked::hours_from(a, b)
}

fn reader_last_value<'a, T: DeserializeOwned>(a: Reader<'a>) -> Result<T, Error> {
    Reader::last_value(a)
}
fn reader_methods<'a>() {
    let _: fn(&'static str, &'a [u8]) -> Reader<'a> = Reader::new;
    let _: fn(&Reader<'a>) -> usize = Reader::remaining;
    let _: fn(&mut Reader<'a>, usize) -> Result<&'a [u8], Error> = Reader::take;
    let _: fn(&mut Reader<'a>) -> Result<u8, Error> = Reader::byte;
    let _: fn(&mut Reader<'a>) -> Result<u64, Error> = Reader::varint;
    let _: fn(&mut Reader<'a>, usize) -> Option<&'a [[u8; 2]]> = Reader::short_pairs;
    let _: fn(&mut Reader<'a>) -> Result<u128, Error> = Reader::varint_128;
    let _: fn(&mut Reader<'a>) -> Result<usize, Error> = Reader::length;
    let _: fn(&mut Reader<'a>) -> Result<&'a [u8], Error> = Reader::bytes;
    let _: fn(&mut Reader<'a>) -> Result<&'a str, Error> = Reader::text;
    let _: fn(&mut Reader<'a>) -> Result<u32, Error> = Reader::u32;
    let _: fn(&mut Reader<'a>) -> Result<u64, Error> = Reader::u64;
    let _: fn(&mut Reader<'a>) -> Result<u128, Error> = Reader::u128;
    let _: fn(&Reader<'a>) -> Result<(), Error> = Reader::end;
    let _: fn(&Reader<'a>, &'static str) -> Error = Reader::invalid;
}

fields! {
    AppFilter { text: String, is_prefix: bool, part: String }
    AppHours { app: AppId, first: Hour, last: Hour }
    AppRollups { app: AppId, rollups: Vec<(usize, Rollup)> }
    AppSelection { prefix: String, after: Option<String>, apps_max: usize }
    Baseline {
        watermark_ms: u64, clock_ms: u64, minutes_from: Hour, revision_floor: u64, duplicate: u64, quarantined: u64,
        erased: u64,
    }
    Breakdowns { limits: Option<MinuteLimits>, cells: Vec<Vec<Cell>> }
    Brokers { addresses: Vec<String>, tls: bool, ca: Option<String>, sasl: Option<Sasl> }
    Cell { route: Option<Route>, minute: Option<u8>, rollup: Rollup }
    Checkpoint {
        base: Option<u64>, through: u64, watermark_ms: u64, tally: Tally, deltas: Vec<(AppId, Hour, Rollup)>,
        quarantined: Vec<Quarantined>,
    }
    CommandEntry { envelope: Envelope, command: Command }
    Consumed { through: Option<Offset>, watermark_ms: u64 }
    CountedOffsets { partition: u16, partitions: u16, offsets: TopicOffsets }
    Cursor { app: AppId, route: Option<Route> }
    Detail { route: u32, outcome: Outcome, weight: Weight }
    Envelope { edge: u128, edge_sequence: u64, stamp_ms: u64, identities: Vec<Option<Identity>> }
    EventsEntry { edge: u128, edge_sequence: u64, stamp_ms: u64, parts: Vec<Part> }
    FilledHours { span: Range<Hour>, hours: Vec<Hour> }
    HourSelection { app: AppId, hours: Range<Hour>, hours_max: usize }
    MinuteLimits { first_hour: Hour, bytes_max: u64 }
    OpenSeries { base: Option<Offset>, page: SeriesPage }
    OpenTable {
        base: Option<Offset>, is_known: bool, deltas: Vec<(Hour, Rollup)>, apps: Vec<AppHours>, scanned: Scanned,
    }
    OpenWindows { tables: Vec<OpenTable>, watermark_ms: u64 }
    Part { identity: Option<Identity>, events: u32, batch: Bytes }
    PartitionHead {
        partition: PartitionId, consumed: Option<Offset>, baseline: Baseline, sources: BTreeMap<SourceId, TopicOffsets>,
    }
    Periods { 0: Vec<Range<QuarterHour>> }
    Quarantined { offset: u64, events: u64, reason: String, payload: Bytes }
    RecordTotals { rollups: u64, events: u64 }
    RememberedRequest { sequence: u64, body_hash: u64, limits: TimeLimits, coverage: Coverage }
    RequestsRecord { producer: ProducerId, floor: u64, seen_hour: u32, requests: Vec<RememberedRequest> }
    RestoreId { 0: u128 }
    RestoreStep { id: RestoreId, action: RestoreAction }
    RollupsRecord { period: Period, app: AppId, route: Option<Route> }
    Sasl { mechanism: SaslMechanism, username: Secret, password: Secret }
    ScanSelection { apps: AppFilter, after: Option<AppId>, periods: Periods, reads_max: usize }
    Scanned { apps: Vec<AppRollups>, through: Option<AppId>, is_undivided: bool }
    SeriesPage { series: Vec<SeriesRollups>, through: Option<Cursor>, undivided: Option<Hour>, has_overflow: bool }
    SeriesRollups { app: AppId, route: Option<Route>, rollups: Vec<(usize, Rollup)> }
    SeriesSelection {
        apps: AppFilter, routes: RouteFilter, outcome: Option<OutcomeKind>, after: Option<Cursor>, periods: Spans,
        reads_max: usize,
    }
    SourceDefinition {
        id: SourceId, brokers: Brokers, kafka_cluster: Option<String>, topic: String, fields: BTreeMap<String, String>,
        exclude: Vec<String>, start: TopicOffsets, mode: SourceMode, counted: Vec<CountedOffsets>,
    }
    SourceDefinitions { 0: BTreeMap<String, SourceDefinition> }
    SourceId { 0: u64 }
    SourceRange { source: SourceId, topic_partition: i32, offsets: Range<u64> }
    Spans { 0: Vec<Range<Minute>> }
    StoredApps { at: StoredAt, apps: Vec<AppHours>, has_more: bool }
    StoredAt { consumed: Option<Offset>, watermark_ms: u64, age: Duration, revision_floor: u64 }
    StoredHours { at: StoredAt, rows: Vec<(Hour, Arc<StoredRollup>)>, has_more: bool, is_known: bool }
    StoredRollup { revision: u64, rollup: Rollup }
    StoredScan { at: StoredAt, scanned: Scanned }
    StoredSeries { at: StoredAt, page: SeriesPage }
    StoredSummary { at: StoredAt, hours: Vec<Hour>, rollup: Rollup, has_more: bool, is_known: bool }
    Tally { counted: u64, duplicate: u64, quarantined: u64 }
}

variant_fields! {
    Command => Count { 0: Selection }
    Command => Erase { 0: Selection }
    Entry => Events { 0: EventsEntry }
    Entry => Checkpoint { 0: Checkpoint }
    Entry => Command { 0: CommandEntry }
    EntryBody => Events { 0: EventsEntry }
    EntryBody => Checkpoint { 0: Bytes }
    EntryBody => Command { 0: CommandEntry }
    Error => Truncated { 0: &'static str }
    Error => Checksum { 0: &'static str }
    Error => Version { 0: &'static str, 1: u8 }
    Error => Invalid { 0: &'static str, 1: &'static str }
    Error => TooLarge { 0: &'static str, 1: usize }
    OpenSelection => Hours { 0: AppId, 1: Range<Hour> }
    OpenSelection => Apps { 0: AppSelection }
    OpenSelection => Scan { 0: ScanSelection }
    Period => Hours { 0: Hour }
    Period => RouteHours { 0: Hour }
    Period => Minutes { 0: Hour }
    Record => Requests { 0: RequestsRecord }
    Record => Rollups { 0: RollupsRecord }
    RestoreAction => Add { range: Range<u64>, records: Vec<Record> }
    RestoreAction => Finish { records: u64, baseline: Baseline }
    RestorePhase => Restoring { id: RestoreId, next: u64 }
    RestorePhase => Restored { 0: RestoreId }
    RouteFilter => One { 0: Route }
    SourceMode => Stopped { 0: String }
}
