//! A checkpoint: what a stretch of the log adds to the stored rollups.
//!
//! A sealed layout (version 1, 2 or 3, CRC32C) of:
//!
//! | field | size | meaning |
//! |---|---|---|
//! | base | varint | 0 = nothing consumed yet, else the offset it builds on plus one |
//! | through | varint | the offset it reaches |
//! | watermark | varint | event time reached, ms since the epoch |
//! | counted, duplicate, quarantined | varints | what became of the stretch's events |
//! | limits of minutes | from version 2 | 0 = none; 1 = the first hour and the bytes follow (varints) |
//! | routes | version 2 | how many (varint), then length and bytes of each |
//! | runs | version 3 | length and bytes of the [runs](crate::segment::Runs) |
//! | apps | varint | how many follow, ascending by app id |
//! | app | each | app id (length, bytes), number of hours (varint), then per hour: hours since the epoch as difference to the hour before (first: to 0; varint), a [rollup](super::rollup); from version 2 on a scale precedes the rollup; in version 2 its [cells](super::cell) follow it |
//! | quarantined entries | varint | how many follow |
//! | quarantined entry | each | offset (varint), events (varint), reason and payload (length, bytes) |

use super::cell::{self, Breakdowns, Cell, MinuteLimits};
use super::codec::{self, Error, Reader, put_bytes, put_varint};
use super::rollup;
use crate::domain::{AppId, Hour, Rollup, Route};
use bytes::Bytes;
use cluster_base::Offset;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The deltas of a batch take at most this many times the bytes of the batch.
///
/// The worst case are short app ids with one event each and values of whole milliseconds. In the batch, id, count, time and value
/// take six bytes; the delta takes fourteen, because it names the hour and stores the value in nanoseconds.
pub const DELTA_RATIO: usize = 3;

/// The same for a batch with weights: an event can then take a whole sketch. With [cells](Cell), the deltas of any batch normally stay
/// below this too.
pub const DETAILED_DELTA_RATIO: usize = 8;

const LAYOUT: &str = "checkpoint";
const VERSION: u8 = 1;
const VERSION_WITH_BREAKDOWNS: u8 = 2;
const VERSION_WITH_RUNS: u8 = 3;

/// What a stretch of the log adds to the stored rollups.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Checkpoint {
    /// The `consumed` offset that it builds on, `None` for the empty state. A replica applies it only if this is its `consumed`.
    pub base: Option<u64>,
    /// The `consumed` offset after it is applied.
    pub through: u64,
    /// Event time reached, ms since the epoch.
    pub watermark_ms: u64,
    /// What became of the events after `base`, up to and including `through`.
    pub tally: Tally,
    /// What to merge into the stored rollups, ascending by app and hour, each pair once.
    pub deltas: Vec<(AppId, Hour, Rollup)>,
    /// Entries that could not be folded.
    pub quarantined: Vec<Quarantined>,
}

/// What became of the events of a stretch of the log. Each event is counted in exactly one field.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    /// Events in rollups.
    pub counted: u64,
    /// Events in parts that do not count: duplicates of counted ones, but also refused parts.
    pub duplicate: u64,
    /// Events in quarantined entries.
    pub quarantined: u64,
}

/// An entry that could not be folded, and was set aside whole.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Quarantined {
    /// Its offset in the log.
    pub offset: u64,
    /// How many events it has.
    pub events: u64,
    /// Why it could not be folded.
    pub reason: String,
    /// Its bytes.
    pub payload: Bytes,
}

/// How far applied checkpoints have folded the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Consumed {
    /// Everything up to and including this offset is in the stored rollups; `None` before the first checkpoint.
    pub through: Option<Offset>,
    /// Event time reached, ms since the epoch.
    pub watermark_ms: u64,
}

/// What became of a checkpoint. The answer to its append.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckpointResult {
    /// Its deltas are in the stored rollups.
    Applied,
    /// It does not build on `consumed`, or reaches no further: nothing changed. Also the answer of a replica whose state already
    /// has the checkpoint when the log gives it the entry again.
    Skipped,
}

impl CheckpointResult {
    /// Writes it.
    pub fn encode(&self) -> Bytes {
        postcard::to_vec(self).expect("encoding into memory cannot fail").into()
    }

    /// Reads it.
    pub fn decode(bytes: &[u8]) -> Result<CheckpointResult, Error> {
        Reader::new("result of a checkpoint", bytes).value()
    }
}

impl Tally {
    /// All events.
    pub fn total(self) -> u64 {
        self.counted + self.duplicate + self.quarantined
    }
}

impl Checkpoint {
    /// Writes it.
    pub fn encode(&self) -> Bytes {
        self.encode_with(None)
    }

    /// Writes it, with breakdowns if there are any.
    pub fn encode_with(&self, breakdowns: Option<&Breakdowns>) -> Bytes {
        let Some(breakdowns) = breakdowns else {
            return codec::seal(self.with_rest(self.encode_head(VERSION), rollup::put));
        };
        let mut out = self.encode_head(VERSION_WITH_BREAKDOWNS);
        put_limits(&mut out, breakdowns.limits);
        let routes = breakdowns.routes();
        put_varint(&mut out, routes.len() as u128);
        routes.keys().for_each(|route| put_bytes(&mut out, route.as_str().as_bytes()));
        let mut cells = breakdowns.cells.iter();
        codec::seal(self.with_rest(out, |out, delta| {
            rollup::put_scaled(out, delta);
            cell::put(out, cells.next().map_or(&[], Vec::as_slice), delta, &routes);
        }))
    }

    /// Writes it after `prefix`, with runs that consist of these pieces. The runs have megabytes, so they are copied only once.
    pub(crate) fn encode_with_runs(&self, prefix: u8, limits: Option<MinuteLimits>, runs: &[&[u8]]) -> Bytes {
        let mut head = self.encode_head(VERSION_WITH_RUNS);
        put_limits(&mut head, limits);
        put_varint(&mut head, runs.iter().map(|piece| piece.len() as u128).sum());
        let rest = self.with_rest(Vec::new(), rollup::put_scaled);
        let mut out = [&[&[prefix][..], &head], runs, &[&rest]].concat().concat();
        codec::seal_in_place(&mut out[1..]);
        out.into()
    }

    fn encode_head(&self, version: u8) -> Vec<u8> {
        let mut out = codec::begin(version);
        put_varint(&mut out, self.base.map_or(0, |base| u128::from(base) + 1));
        for number in
            [self.through, self.watermark_ms, self.tally.counted, self.tally.duplicate, self.tally.quarantined]
        {
            put_varint(&mut out, u128::from(number));
        }
        out
    }

    /// Appends the deltas and the quarantined entries.
    fn with_rest(&self, mut out: Vec<u8>, mut put_delta: impl FnMut(&mut Vec<u8>, &Rollup)) -> Vec<u8> {
        let apps = self.deltas.chunk_by(|one, other| one.0 == other.0);
        put_varint(&mut out, apps.clone().count() as u128);
        for hours in apps {
            put_bytes(&mut out, hours[0].0.as_str().as_bytes());
            put_varint(&mut out, hours.len() as u128);
            let mut before = 0;
            for (_, hour, delta) in hours {
                put_varint(&mut out, u128::from(hour.0 - before));
                before = hour.0;
                put_delta(&mut out, delta);
            }
        }
        put_varint(&mut out, self.quarantined.len() as u128);
        for entry in &self.quarantined {
            put_varint(&mut out, u128::from(entry.offset));
            put_varint(&mut out, u128::from(entry.events));
            put_bytes(&mut out, entry.reason.as_bytes());
            put_bytes(&mut out, &entry.payload);
        }
        out
    }

    /// Reads it without its breakdowns.
    pub fn decode(bytes: &[u8]) -> Result<Checkpoint, Error> {
        let mut reader = CheckpointReader::new(bytes)?;
        let mut deltas = Vec::new();
        while let Some((app, hour, delta)) = reader.next_delta()? {
            deltas.push((app.clone(), hour, delta));
        }
        Ok(Checkpoint { deltas, ..reader.finish()? })
    }

    /// Reads what [`Checkpoint::encode_with`] wrote.
    pub fn decode_with(bytes: &[u8]) -> Result<(Checkpoint, Option<Breakdowns>), Error> {
        let mut reader = CheckpointReader::new(bytes)?;
        if reader.runs.is_some() {
            return Err(Error::Version(LAYOUT, VERSION_WITH_RUNS));
        }
        let (mut deltas, mut cells) = (Vec::new(), Vec::new());
        while let Some((app, hour, delta, own)) = reader.next_with_cells()? {
            deltas.push((app.clone(), hour, delta));
            cells.push(own);
        }
        let breakdowns = reader.has_breakdowns().then_some(Breakdowns { limits: reader.limits, cells });
        Ok((Checkpoint { deltas, ..reader.finish()? }, breakdowns))
    }

    /// Reads what all versions begin with. Returns it with a reader of the rest.
    fn open(bytes: &[u8], version: u8) -> Result<(Checkpoint, Reader<'_>), Error> {
        let mut reader = codec::open(LAYOUT, version, bytes)?;
        let base = reader.varint()?.checked_sub(1);
        let (through, watermark_ms) = (reader.varint()?, reader.varint()?);
        let tally = Tally { counted: reader.varint()?, duplicate: reader.varint()?, quarantined: reader.varint()? };
        Ok((Checkpoint { base, through, watermark_ms, tally, ..Checkpoint::default() }, reader))
    }
}

type DeltaWithCells<'a> = (&'a AppId, Hour, Rollup, Vec<Cell>);

/// Reads a checkpoint delta by delta, so that they need not all be in memory. The deltas may be used only once
/// [`CheckpointReader::finish`] has returned, because the rest may turn out to be invalid.
pub struct CheckpointReader<B> {
    bytes: B,
    /// How many bytes, at the end, have not been read.
    unread: usize,
    head: Checkpoint,
    limits: Option<MinuteLimits>,
    /// Only in version 2.
    routes: Option<Vec<Route>>,
    /// Where the runs are in `bytes`, in version 3.
    runs: Option<Range<usize>>,
    apps_left: usize,
    /// The app whose hours are being read.
    app: Option<AppId>,
    hours_left: usize,
    /// The last hour that was read of this app.
    hour: Option<Hour>,
}

impl<B: AsRef<[u8]>> CheckpointReader<B> {
    /// Checks the checksum, and reads what comes before the deltas.
    pub fn new(bytes: B) -> Result<CheckpointReader<B>, Error> {
        let version = bytes.as_ref().first().copied().unwrap_or_default().clamp(VERSION, VERSION_WITH_RUNS);
        let (head, mut reader) = Checkpoint::open(bytes.as_ref(), version)?;
        let limits = if version == VERSION { None } else { take_limits(&mut reader)? };
        let routes = (version == VERSION_WITH_BREAKDOWNS).then(|| take_routes(&mut reader)).transpose()?;
        let runs = (version == VERSION_WITH_RUNS).then(|| reader.bytes()).transpose()?;
        let end = bytes.as_ref().len() - reader.remaining();
        let runs = runs.map(|runs| end - runs.len()..end);
        let apps_left = reader.length()?;
        let unread = reader.remaining();
        let (app, hours_left, hour) = Default::default();
        Ok(CheckpointReader { bytes, unread, head, limits, routes, runs, apps_left, app, hours_left, hour })
    }

    /// Returns the encoded runs, if the checkpoint has the version with runs.
    pub(crate) fn runs(&self) -> Option<&[u8]> {
        self.runs.clone().map(|runs| &self.bytes.as_ref()[runs])
    }

    /// How many bytes have not been read.
    pub fn remaining(&self) -> usize {
        self.unread
    }

    /// Returns whether the checkpoint has the version with cells.
    pub fn has_breakdowns(&self) -> bool {
        self.routes.is_some()
    }

    /// Returns which minutes are to be kept, if the checkpoint says so.
    pub fn limits(&self) -> Option<MinuteLimits> {
        self.limits
    }

    /// The next delta, `None` after the last.
    pub fn next_delta(&mut self) -> Result<Option<(&AppId, Hour, Rollup)>, Error> {
        Ok(self.next_with_cells()?.map(|(app, hour, delta, _)| (app, hour, delta)))
    }

    /// Returns the next delta with its cells, or `None` after the last. The cells have at most the events of the delta.
    pub fn next_with_cells(&mut self) -> Result<Option<DeltaWithCells<'_>>, Error> {
        let mut reader = reader_at(&self.bytes, self.unread);
        if self.hours_left == 0 {
            let Some(apps_left) = self.apps_left.checked_sub(1) else { return Ok(None) };
            let app = AppId::stored(reader.text()?).map_err(|_| reader.invalid("app id"))?;
            if self.app.as_ref().is_some_and(|before| *before >= app) {
                return Err(reader.invalid("order of apps"));
            }
            (self.apps_left, self.app, self.hour) = (apps_left, Some(app), None);
            self.hours_left = reader.length()?;
        }
        self.hours_left = self.hours_left.checked_sub(1).ok_or(reader.invalid("number of hours"))?;
        let hour = u64::from(self.hour.map_or(0, |before| before.0)).checked_add(reader.varint()?);
        let hour = hour.and_then(|hour| u32::try_from(hour).ok()).map(Hour);
        let hour = hour.filter(|hour| self.hour.is_none_or(|before| before < *hour)).ok_or(reader.invalid("hour"))?;
        self.hour = Some(hour);
        let (delta, cells) = match &self.routes {
            Some(routes) => {
                let delta = rollup::take_scaled(&mut reader)?;
                let cells = cell::take(&mut reader, &delta, routes)?;
                (delta, cells)
            }
            None if self.runs.is_some() => (rollup::take_scaled(&mut reader)?, Vec::new()),
            None => (rollup::take(&mut reader)?, Vec::new()),
        };
        self.unread = reader.remaining();
        Ok(self.app.as_ref().map(|app| (app, hour, delta, cells)))
    }

    /// The checkpoint without its deltas and quarantined entries.
    pub fn head(&self) -> &Checkpoint {
        &self.head
    }

    /// The checkpoint without its deltas, the last of which must have been read.
    pub fn finish(&self) -> Result<Checkpoint, Error> {
        let mut reader = reader_at(&self.bytes, self.unread);
        let count = reader.length()?;
        if count > reader.remaining() {
            return Err(reader.invalid("number of quarantined entries"));
        }
        let quarantined = (0..count).map(|_| take_quarantined(&mut reader)).collect::<Result<_, _>>()?;
        reader.end()?;
        Ok(Checkpoint { quarantined, ..self.head.clone() })
    }
}

/// A reader of the last `unread` bytes.
fn reader_at<B: AsRef<[u8]>>(bytes: &B, unread: usize) -> Reader<'_> {
    let bytes = bytes.as_ref();
    Reader::new(LAYOUT, &bytes[bytes.len() - unread..])
}

fn put_limits(out: &mut Vec<u8>, limits: Option<MinuteLimits>) {
    out.push(u8::from(limits.is_some()));
    if let Some(MinuteLimits { first_hour, bytes_max }) = limits {
        put_varint(out, u128::from(first_hour.0));
        put_varint(out, u128::from(bytes_max));
    }
}

fn take_limits(reader: &mut Reader<'_>) -> Result<Option<MinuteLimits>, Error> {
    match reader.byte()? {
        0 => Ok(None),
        1 => {
            let first_hour = Hour(u32::try_from(reader.varint()?).map_err(|_| reader.invalid("hour"))?);
            Ok(Some(MinuteLimits { first_hour, bytes_max: reader.varint()? }))
        }
        _ => Err(reader.invalid("flag")),
    }
}

fn take_routes(reader: &mut Reader<'_>) -> Result<Vec<Route>, Error> {
    (0..reader.length()?).map(|_| Route::new(reader.text()?).ok_or(reader.invalid("route"))).collect()
}

fn take_quarantined(reader: &mut Reader<'_>) -> Result<Quarantined, Error> {
    Ok(Quarantined {
        offset: reader.varint()?,
        events: reader.varint()?,
        reason: reader.text()?.to_owned(),
        payload: Bytes::copy_from_slice(reader.bytes()?),
    })
}

#[cfg(test)]
mod tests;
