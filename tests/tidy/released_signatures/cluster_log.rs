//! The released signatures of `cluster::log`.

use bytes::Bytes;
use cluster::environment::Environment;
use cluster::log::{Activity, Admitted, Done, Error, GroupLog, GroupState, Log, LogConfig, NeededPurge, Record, Space};
use cluster::{GroupId, LogPosition, Offset, log};
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

const _: Option<&Done> = None::<&Box<dyn FnOnce(io::Result<()>) + Send>>;
const _: u64 = log::RECORD_OVERHEAD_BYTES;
const _: usize = log::VOTE_BYTES_MAX;

const _: fn(&GroupLog) -> GroupState = GroupLog::state;
const _: fn(&GroupLog, u64) -> Option<Admitted> = GroupLog::admit;
const _: fn(&GroupLog, Offset) -> Option<LogPosition> = GroupLog::position;
const _: fn(&GroupLog) -> u64 = GroupLog::bytes;
const _: fn(&GroupLog, Option<Offset>, usize, u64) -> bool = GroupLog::has_at_most_after;
async fn group_log_append(a: &GroupLog, b: Vec<Record>, c: Done) -> io::Result<()> {
    GroupLog::append(a, b, c).await
}
async fn group_log_save_vote(a: &GroupLog, b: Bytes) -> io::Result<()> {
    GroupLog::save_vote(a, b).await
}
async fn group_log_save_committed(a: &GroupLog, b: Option<LogPosition>) -> io::Result<()> {
    GroupLog::save_committed(a, b).await
}
async fn group_log_truncate_after(a: &GroupLog, b: Option<LogPosition>) -> io::Result<()> {
    GroupLog::truncate_after(a, b).await
}
async fn group_log_purge(a: &GroupLog, b: LogPosition) -> io::Result<()> {
    GroupLog::purge(a, b).await
}
async fn group_log_reset(a: &GroupLog) -> io::Result<()> {
    GroupLog::reset(a).await
}
async fn group_log_read(a: &GroupLog, b: Range<Offset>, c: usize) -> io::Result<Vec<Record>> {
    GroupLog::read(a, b, c).await
}

const _: fn(&GroupState, Option<LogPosition>) -> bool = GroupState::is_covered_by;
const _: fn(&GroupState) -> bool = GroupState::is_whole;

const _: fn(&Log, GroupId) -> GroupLog = Log::group;
const _: fn(&Log) -> Vec<GroupId> = Log::groups;
const _: fn(&Log) -> Space = Log::space;
const _: fn(&Log, bool) = Log::yield_room;
const _: fn(&Log, u64, u64) = Log::keep_free;
const _: fn(&Log) -> bool = Log::accepts_appends;
const _: fn(&Log) -> u64 = Log::synced;
const _: fn(&Log) -> usize = Log::payload_bytes_max;
const _: fn(&Log) -> u64 = Log::bytes;
const _: fn(&Log) -> Vec<NeededPurge> = Log::needed_purges;
const _: fn(&Log) -> bool = Log::must_shrink;
const _: fn(&Log) -> Activity = Log::activity;
async fn log_open(a: &Environment, b: LogConfig) -> Result<Log, Error> {
    Log::open(a, b).await
}
async fn log_scrub(a: &Log) {
    Log::scrub(a).await
}
async fn log_close(a: &Log) {
    Log::close(a).await
}

fields! {
    Activity { syncs: u64, sync_time: Duration }
    GroupState {
        vote: Option<Bytes>, purged: Option<LogPosition>, last: Option<LogPosition>, committed: Option<LogPosition>,
        dropped: Option<LogPosition>,
    }
    LogConfig {
        directory: PathBuf, segment_bytes: u64, bytes_max: u64, spares_max: usize, cache_bytes_max: usize,
        queue_bytes_max: usize, mark_after: Duration, retry_after: Duration,
    }
    NeededPurge { group: GroupId, upto: LogPosition }
    Record { position: LogPosition, entry_kind: u8, payload: Bytes }
}

variant_fields! {
    Error => Io { action: &'static str, path: PathBuf, source: io::Error }
    Error => Damaged { path: PathBuf, position: u64, reason: String }
    Error => Setting { name: &'static str, bounds: &'static str }
}
