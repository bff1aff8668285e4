//! The released signatures of `hourmark::ingest`, except for the modules that have their own file.

use super::Implementor;
use bytes::Bytes;
use cluster::PartitionId;
use cluster::environment::Environment;
use hourmark::access::{Denied, KnownApps, RequestQuota};
use hourmark::domain::{EventTime, Expiry, ProducerId, ResponseTime, Sequence, TimeLimits};
use hourmark::format::{BatchBuilder, Token};
use hourmark::http::Endpoints;
use hourmark::ingest;
use hourmark::ingest::intake::{Checked, Declared, Sent, Translation};
use hourmark::ingest::readers::{Mapping, Options, Sink};
use hourmark::ingest::{
    Append, AppendError, BatchTooLarge, Body, BodyHash, DecompressError, Encoding, Error, Expired, Field, Format,
    Intake, Overloaded, PartitionEvents, Permit, Reason, Receipt, Rejections, Request, Settings, Source, Submission,
    intake,
};
use hourmark::metrics::{IngestMetrics, Overload};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const _: usize = ingest::POOLED_BYTES_MIN;
const _: usize = ingest::REJECTIONS_LISTED_MAX;
const _: u64 = ingest::SEQUENCE_SPAN_MAX;
const _: fn(Bytes, Encoding, usize, &mut Permit) -> Result<Bytes, DecompressError> = ingest::decompress;
const _: fn(Intake) -> Endpoints = ingest::endpoints;
const _: &str = intake::DETAILS_DROPPED;
const _: fn(u64) -> u64 = ingest::key_share;
fn collect(a: impl io::Read, b: usize, c: &mut Permit) -> Result<Bytes, DecompressError> {
    ingest::collect(a, b, c)
}
fn catching_panics<T>(a: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    intake::catching_panics(a)
}

#[async_trait::async_trait]
impl Append for Implementor {
    fn slots(&self) -> Arc<[PartitionId]> {
        unreachable!()
    }
    async fn append(&self, _: PartitionId, _: Bytes, _: Instant) -> Result<Bytes, AppendError> {
        unreachable!()
    }
}
const _: fn(&Implementor) -> Option<Arc<Expiry>> = <Implementor as Append>::expiry;
const _: fn(&Implementor) -> Option<&KnownApps> = <Implementor as Append>::known_apps;
const _: fn(&Implementor) -> bool = <Implementor as Append>::identifies_bodies;
const _: fn(&Implementor) -> bool = <Implementor as Append>::stores_details;

const _: fn(&BodyHash) -> bool = BodyHash::is_needed;
const _: fn(&mut BodyHash, &[u8]) = BodyHash::update;

const _: fn(&str) -> Option<Encoding> = Encoding::named;

fn expired_methods<'a>() {
    let _: fn(Option<&'a Expiry>) -> Expired<'a> = Expired::by;
    let _: fn(&Expired<'a>, EventTime) -> bool = Expired::may_contain;
    let _: fn(&Expired<'a>, &[u8], EventTime) -> bool = Expired::contains;
}

const _: fn(Field) -> &'static str = Field::name;

const _: fn(&str) -> Option<Format> = Format::named;
const _: fn(Format) -> &'static [u8] = Format::hash_suffix;

const _: fn(&Environment, Arc<dyn Append>, Settings, IngestMetrics) -> Intake = Intake::new;
const _: fn(&Environment, Arc<dyn Append>, Settings, IngestMetrics, Overload) -> Intake = Intake::with_overload;
const _: fn(&Intake) -> Result<Permit, Overloaded> = Intake::admit;
const _: fn(&Intake) -> &Settings = Intake::settings;
const _: fn(&Intake) -> &IngestMetrics = Intake::metrics;
const _: fn(&Intake) -> &Overload = Intake::overload;
const _: fn(&Intake) -> Duration = Intake::now;
async fn intake_identify_by_body(
    a: &Intake,
    b: Sent,
    c: &str,
    d: Permit,
) -> Result<(Sent, Permit, (ProducerId, Sequence)), Error> {
    Intake::identify_by_body(a, b, c, d).await
}
async fn intake_detect_and_submit(
    a: &Intake,
    b: Sent,
    c: Option<Box<Options>>,
    d: Option<String>,
    e: Option<(ProducerId, Sequence)>,
    f: Permit,
) -> Result<(Receipt, Translation), Error> {
    Intake::detect_and_submit(a, b, c, d, e, f).await
}
async fn intake_translate(a: &Intake, b: Sent, c: Permit) -> Result<(Option<Body>, Permit, Translation), Error> {
    Intake::translate(a, b, c).await
}
async fn intake_translate_back(a: &Intake, b: &mut Translation, c: &mut Receipt) {
    Intake::translate_back(a, b, c).await
}
fn intake_buffers() {
    let _: fn(&Intake) -> &_ = Intake::buffers;
}
async fn intake_accept(a: &Intake, b: Body, c: Option<(ProducerId, Sequence)>, d: Permit) -> Result<Receipt, Error> {
    Intake::accept(a, b, c, d).await
}
async fn intake_submit(a: &Intake, b: Submission, c: Permit) -> Result<Receipt, Error> {
    Intake::submit(a, b, c).await
}
async fn intake_check(a: &Intake, b: Submission, c: Permit) -> Result<Checked<'_>, Error> {
    Intake::check(a, b, c).await
}
async fn intake_prepare<T: Send + 'static, E: Send + 'static>(
    a: &Intake,
    b: Permit,
    c: impl FnOnce(&mut Permit) -> Result<T, E> + Send + 'static,
) -> Result<(T, Permit), E> {
    Intake::prepare(a, b, c).await
}

const _: fn(Permit, RequestQuota) -> Permit = Permit::within;
const _: fn(&Permit) -> &RequestQuota = Permit::allowance;
const _: fn(&mut Permit, usize) -> Result<(), Overloaded> = Permit::grow;
const _: fn(&Permit) -> u64 = Permit::bytes;
const _: fn(&mut Permit, usize) = Permit::shrink;

const _: fn(Reason) -> &'static str = Reason::code;
const _: fn(Reason) -> Option<Field> = Reason::field;

const _: fn(&Rejections, Reason) -> bool = Rejections::may_have;
const _: fn(&Rejections, u64, Reason) -> String = Rejections::message;
const _: fn(&mut Rejections, u64, Reason, &str) = Rejections::add;
const _: fn(&mut Rejections, u64, Reason, &str, String) = Rejections::add_explained;
const _: fn(&mut Rejections, u64, Reason, &str, &[u8]) = Rejections::add_text;
const _: fn(&mut Rejections, &str, ResponseTime) = Rejections::warn_if_implausible;
const _: fn(&mut Rejections, &str, ResponseTime) = Rejections::doubt;
fn rejections_explain(a: &mut Rejections, b: impl Display, c: &[u8]) {
    Rejections::explain(a, b, c)
}
fn rejections_warn(a: &mut Rejections, b: &str, c: impl FnOnce() -> String) {
    Rejections::warn(a, b, c)
}

const _: fn(&Request) -> Option<EventTime> = Request::oldest;
const _: fn(&mut Request) -> bool = Request::refuse_unless_whole;
const _: fn(&mut Request, BTreeSet<PartitionId>) = Request::include;
const _: fn(&mut Request, PartitionId) -> PartitionEvents = Request::take;
const _: fn(&[u8], Format, TimeLimits, &[PartitionId]) -> Result<Request, BatchTooLarge> = Request::read;
const _: fn(
    &mut BatchBuilder,
    &[u8],
    Format,
    TimeLimits,
    Expired<'_>,
    &[PartitionId],
    &mut dyn FnMut(&[u8]),
) -> Result<Request, BatchTooLarge> = Request::read_with;

impl Source for Implementor {
    fn bytes(&self) -> usize {
        unreachable!()
    }
    fn read(&self, _: &mut Sink<'_>, _: &mut BodyHash) -> Result<(), Error> {
        unreachable!()
    }
}

async fn checked_deliver(a: Checked<'_>) -> Result<Receipt, Error> {
    Checked::deliver(a).await
}

const _: fn(&str) -> Option<Declared> = Declared::named;

fields! {
    BatchTooLarge { bytes: usize }
    Body { format: Format, encoding: Encoding, bytes: Bytes, is_strict: bool }
    PartitionEvents { partition: PartitionId, events: u32, batch: Bytes }
    Receipt { accepted: u64, duplicate: u64, rejections: Rejections, token: Token }
    Rejections {
        count: u64, listed: Vec<(u64, Reason)>, explained: Vec<(u64, String)>, tallies: BTreeMap<(String, Reason), u64>,
        warnings: Vec<String>,
    }
    Request { partitions: Vec<PartitionEvents>, rejections: Rejections }
    Settings {
        body_bytes_max: usize, in_flight_bytes_max: u64, in_flight_requests_max: u64, deadline: Duration,
        future_max: Option<Duration>, age_max: Option<Duration>,
    }
    Submission { source: Arc<dyn Source>, producer: Option<(ProducerId, Sequence)>, is_strict: bool }
    Sent { declared: Declared, encoding: Encoding, bytes: Bytes, mapping: Option<Box<Mapping>>, is_strict: bool }
    Translation { read_as: Option<String>, hint: Option<String>, is_strict: bool }
}

variant_fields! {
    AppendError => Unavailable { 0: String }
    DecompressError => TooLarge { 0: usize }
    DecompressError => Damaged { 0: io::Error }
    DecompressError => Overloaded { 0: Overloaded }
    Error => Decompress { 0: DecompressError }
    Error => Overloaded { 0: Overloaded }
    Error => Denied { 0: Denied }
    Error => BatchTooLarge { 0: BatchTooLarge }
    Error => Unread { 0: String }
    Error => Unsupported { 0: String }
    Error => Append { 0: AppendError }
    Overloaded => Key { 0: Denied }
    Reason => DuplicateField { 0: Field }
    Reason => MissingField { 0: Field }
    Declared => Format { 0: Format }
}
