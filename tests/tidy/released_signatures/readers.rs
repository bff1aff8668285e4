//! The released signatures of `hourmark::ingest::ndjson` and `hourmark::ingest::readers`.

use bytes::Bytes;
use hourmark::domain::{EventTime, Outcome, ResponseTime, TimeLimits};
use hourmark::format::BatchBuilder;
use hourmark::ingest::ndjson::{Event, Parser, Record};
use hourmark::ingest::readers::spans::{Attributes, Kind, Request};
use hourmark::ingest::readers::{
    Batches, ColumnsChange, DateOrder, DecimalMark, DetectError, Encoded, ErrorStatuses, FieldFilter, Layout, LeftOut,
    Mapping, OptionStyle, Options, Plan, Records, RoutePattern, Sink, TextReader, Unit, spans,
};
use hourmark::ingest::{Encoding, Expired, Reason, Rejections, ndjson, readers};
use hourmark::zone::Zone;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;

const _: ResponseTime = ndjson::AMBIGUOUS_MIN;
const _: usize = ndjson::LINE_BYTES_MAX;
const _: fn(&TimeLimits, u64) -> Result<EventTime, Reason> = ndjson::check_time;
const _: for<'a> fn(&'a [u8], &TimeLimits) -> Result<Option<Event<'a>>, Reason> = ndjson::exact_line;
const _: for<'a> fn(&'a [u8], &TimeLimits, Option<&str>) -> Result<Option<Record<'a>>, Reason> = ndjson::exact_record;
const _: &[u8] = readers::BYTE_ORDER_MARK;
const _: Option<&Batches> = None::<&Vec<(u16, u32, Bytes)>>;
const _: usize = readers::HEAD_BYTES;
const _: usize = readers::HELD_BYTES_MAX;
const _: &[u8] = readers::PARQUET_MAGIC;
const _: fn(&[u8]) -> Encoding = readers::compression_of;
const _: fn(&[u8]) -> bool = readers::has_own_names;
const _: fn(&[u8], bool, &Mapping) -> Result<Plan, DetectError> = readers::recognise;
const _: fn(&[u8], bool, &Mapping) -> Result<Plan, DetectError> = readers::recognise_lines;
const _: fn(&[u8], bool, &Mapping) -> Result<Plan, DetectError> = readers::recognise_parquet_rows;
const _: &str = spans::UNKNOWN_SERVICE;
const _: for<'a> fn(&'a str, &mut dyn FnMut(&'a str)) = spans::elements;
const _: for<'a> fn(&'a str, &mut dyn FnMut(&str, &'a str)) -> bool = spans::entries;
const _: fn(&[RoutePattern], &str, &str, &mut String) -> bool = spans::is_excluded;
const _: fn(&str) -> Cow<'_, str> = spans::scalar;
const _: fn(&str, &[u8], &[u8]) -> u64 = spans::server_key;
const _: fn(&[u8]) -> Option<Bytes> = readers::without_details;
fn look_up<T: Copy>(a: &[(&str, T)], b: &str) -> Option<T> {
    readers::look_up(a, b)
}

const _: fn(TimeLimits) -> Parser = Parser::new;
const _: for<'a> fn(&mut Parser, &'a [u8]) -> Result<Option<Event<'a>>, Reason> = Parser::line;
const _: for<'a> fn(&mut Parser, &'a [u8]) -> (Result<Option<Event<'a>>, Reason>, &'a [u8]) = Parser::first_line;

fn record_methods<'a: 's, 's>() {
    let _: fn(&'s Record<'a>, u64) -> hourmark::domain::Event<'s> = Record::event;
}

const _: fn(&io::Error) -> Option<ColumnsChange> = ColumnsChange::of;

const _: fn(&str) -> Result<ErrorStatuses, &'static str> = str::parse;
const _: fn(&ErrorStatuses) -> bool = ErrorStatuses::is_empty;
const _: fn(&ErrorStatuses, Option<u64>, Outcome) -> Outcome = ErrorStatuses::apply;

const _: fn(&str) -> Result<FieldFilter, &'static str> = str::parse;
const _: fn(&FieldFilter) -> &str = FieldFilter::field;

const _: fn(Layout, Option<&str>) -> Layout = Layout::with_weights;
const _: fn(&Layout) -> bool = Layout::has_weights;
const _: fn(&Layout) -> bool = Layout::is_usual;
const _: fn(&Layout) -> (Option<DateOrder>, Option<DecimalMark>) = Layout::spelling;
const _: fn(&Layout, usize) -> bool = Layout::uses;
const _: fn(&Layout, usize) -> bool = Layout::is_optional;
const _: fn(&Layout) -> bool = Layout::is_table;
const _: fn(&Layout) -> Option<&[u8]> = Layout::header;
const _: fn(&Layout, &[u8]) -> Vec<u8> = Layout::as_written;
const _: fn(&Layout, &[u8], &mut Sink<'_>) = Layout::read;
const _: fn(&Layout, &[u8], &mut Sink<'_>) -> Bytes = Layout::read_and_encode;
const _: fn(&Layout, &[u8]) -> Encoded = Layout::encode;
const _: fn(&Layout, &[u8]) -> (Encoded, BTreeMap<LeftOut, u64>) = Layout::encode_counting;
const _: fn(&Layout, &[u8]) -> Encoded = Layout::encode_without_details;
const _: fn(&Layout, &[u8], &mut dyn FnMut(u64, &str, EventTime, ResponseTime)) = Layout::for_each;
const _: fn(&Layout, &[u8], &mut dyn FnMut(u64, &hourmark::domain::Event<'_>)) -> (Rejections, BTreeMap<LeftOut, u64>) =
    Layout::for_each_event;
const _: fn(&Layout, &[u8]) -> Vec<u64> = Layout::places;

const _: fn(LeftOut, u64) -> String = LeftOut::describe;
const _: fn(LeftOut) -> bool = LeftOut::is_requested;
const _: &[LeftOut] = &[
    LeftOut::WebSocket,
    LeftOut::Transaction,
    LeftOut::NestedSpan,
    LeftOut::OutboundSidecar,
    LeftOut::Excluded,
    LeftOut::Message,
    LeftOut::Connection,
    LeftOut::SubResult,
    LeftOut::OtherTimer,
    LeftOut::InnerSpan,
    LeftOut::QueuePoll,
    LeftOut::Filtered,
    LeftOut::EventStream,
    LeftOut::Repeated,
    LeftOut::RepeatedFailure,
    LeftOut::NestedMessage,
    LeftOut::Invocation,
    LeftOut::BackgroundCall,
    LeftOut::PartialSpan,
    LeftOut::SetupSpan,
    LeftOut::WorkerProcess,
    LeftOut::RepeatedSpan,
    LeftOut::SameRequest,
];

const _: fn(&Mapping) -> bool = Mapping::is_empty;

const _: fn(OptionStyle, &str, &str) -> String = OptionStyle::option;

const _: fn(&Options, &[u8], bool) -> Result<Plan, DetectError> = Options::recognise;
const _: fn(&Options, &[u8], bool) -> Result<Plan, DetectError> = Options::recognise_parquet_rows;
const _: fn(&Options, &[u8], bool) -> Result<Plan, DetectError> = Options::recognise_lines;
const _: fn(&Options) -> bool = Options::is_empty;

const _: fn(&Plan) -> bool = Plan::is_by_lines;
const _: fn(&Plan, &[u8], bool) -> Records = Plan::records;
const _: fn(&Plan) -> Option<String> = Plan::describe;
fn plan_lines<'a>(a: &Plan, b: impl io::Read + Send + 'a) -> Box<dyn io::Read + Send + 'a> {
    Plan::lines(a, b)
}

const _: fn(&RoutePattern, &str, &str) -> bool = RoutePattern::matches;

fn sink_methods<'s>() {
    let _: fn(&'s mut BatchBuilder, TimeLimits, Expired<'s>, &'s dyn Fn(&str) -> u16) -> Sink<'s> = Sink::new;
    let _: fn(&'s mut BatchBuilder) -> Sink<'s> = Sink::unlimited;
    let _: fn(&mut Sink<'s>) = Sink::drop_details;
    let _: fn(&Sink<'s>) -> bool = Sink::has_dropped_weights;
    let _: fn(&mut Sink<'s>, u64, &hourmark::domain::Event<'_>) = Sink::push;
    let _: fn(&mut Sink<'s>, u64, Reason, &str) = Sink::reject;
    let _: fn(&'s Sink<'s>) -> &'s BTreeMap<LeftOut, u64> = Sink::left_out;
    let _: fn(&mut Sink<'s>, &[u8]) = Sink::push_batch;
    let _: fn(Sink<'s>) -> (Batches, Rejections) = Sink::finish;
}

fn text_reader_methods<'r, 's: 'r>() {
    let _: fn(&'r mut Sink<'s>, Option<&str>, &'r mut dyn FnMut(&[u8])) -> TextReader<'r, 's> = TextReader::new;
    let _: fn(TextReader<'r, 's>, &[u8]) = TextReader::read_lines;
    let _: fn(TextReader<'r, 's>, &[u8]) = TextReader::read_json;
}

fn attributes_methods<'a>() {
    let _: fn(&[u8]) -> bool = Attributes::may_read;
    let _: fn(&mut Attributes<'a>, &str, &'a str) = Attributes::set_text;
    let _: fn(&mut Attributes<'a>, &str, u64) = Attributes::set_number;
    let _: fn(&mut Attributes<'a>) = Attributes::set_failed;
    let _: fn(&Attributes<'a>, &'a str) -> Request<'a> = Attributes::request;
}

const _: fn(u64) -> Kind = Kind::from_number;
const _: fn(&str) -> Kind = Kind::from_name;
const _: fn(Kind, bool) -> bool = Kind::is_request;

fields! {
    Event<'static> { app_id: Cow<'static, str>, time: EventTime, response_time: ResponseTime }
    ColumnsChange { line: u64 }
    DetectError { message: String, plan: Option<Box<Plan>> }
    Encoded { batch: Bytes, events: u64, rejections: Rejections }
    Mapping {
        app: Option<String>, fixed_app: Option<String>, time: Option<String>, value: Option<String>, unit: Option<Unit>,
        timezone: Option<Zone>, date_order: Option<DateOrder>, decimal: Option<DecimalMark>, voice: OptionStyle,
    }
    Options {
        mapping: Mapping, log_format: Option<String>, start: Option<EventTime>, route: Option<String>,
        status: Option<String>, exclude: Vec<RoutePattern>, filter: Option<FieldFilter>, error_statuses: ErrorStatuses,
        method: Option<String>, error: Option<String>, success: Option<String>,
    }
    Plan { layout: Layout, name: String, has_event: bool, vague: Option<String> }
    Records { lines: Vec<u8>, used: usize, is_before_header: bool }
    Request<'static> { method: &'static str, route: [&'static str; 3], status: Option<u64>, has_failed: bool }
}
