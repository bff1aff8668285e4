//! A chunk as a record of a backup.
//!
//! The body of such a [`RollupsRecord`] is the byte 127, the series' labels other than its route (length, bytes), and the chunk. A body with
//! rollups begins with a window, which is below 60.

use super::checksum::check_place;
use super::chunk::{ALL_WINDOWS, Chunk, Decoder};
use super::key::{Bucket, SeriesKey};
use crate::domain::AppId;
use crate::format::codec::{Reader, put_bytes};
use crate::format::{Error, Period, RecordTotals, RollupsRecord};

const HAS_CHUNK: u8 = 127;

/// The bucket, the key and the chunk in a record.
type RecordEntry<'a> = (Bucket, Vec<u8>, Chunk<'a>);

/// Returns the record of an entry with a valid key.
pub fn chunk_record(bucket: Bucket, key: SeriesKey<'_>, chunk: Chunk<'_>) -> RollupsRecord {
    let period = match bucket {
        Bucket::Day(day) => Period::RouteHours(day),
        Bucket::Minutes(hour) => Period::Minutes(hour),
    };
    let mut body = vec![HAS_CHUNK];
    put_bytes(&mut body, key.labels().1);
    body.extend_from_slice(chunk.0);
    let app = AppId::new(key.app_name()).expect("a valid key has a valid app");
    RollupsRecord { period, app, route: key.route(), body: body.into() }
}

/// Returns the entry in a record, whose cells are not checked yet; `None` if the record has rollups instead.
pub fn record_chunk(record: &RollupsRecord) -> Result<Option<RecordEntry<'_>>, Error> {
    let Some(body) = record.body.strip_prefix(&[HAS_CHUNK]) else { return Ok(None) };
    let mut reader = Reader::new("backup record", body);
    let bucket = match record.period {
        Period::RouteHours(day) if day.day() == day => Bucket::Day(day),
        Period::Minutes(hour) => Bucket::Minutes(hour),
        _ => return Err(reader.invalid("period")),
    };
    let mut key = SeriesKey::encode(&record.app, record.route.as_ref());
    key.extend_from_slice(reader.bytes()?);
    let chunk = Chunk(reader.take(reader.remaining())?);
    check_place(bucket, SeriesKey(&key), chunk)?;
    Ok(Some((bucket, key, chunk)))
}

/// Checks a record of either kind completely, and returns its totals. Each cell of a chunk counts as a rollup.
pub fn record_totals(record: &RollupsRecord) -> Result<RecordTotals, Error> {
    let Some((_, _, chunk)) = record_chunk(record)? else {
        return Ok(RecordTotals::of(record.period, &record.decode()?));
    };
    let mut totals = RecordTotals::default();
    Decoder::default().decode(chunk, ALL_WINDOWS, |_, _| totals.rollups += 1)?;
    Ok(totals)
}
