//! Routes and minutes as records of a backup: as chunks, or as rollups in the backups of early releases.
//!
//! The body of a [`RollupsRecord`] with a chunk is the byte 127, the series' labels other than its route (length,
//! bytes), and the chunk. A body with rollups begins with a window, which is below 60.
//!
//! The methods of [`RollupsRecord`] use `Hour` for every window, even for a minute. [`record_rollups`] converts that to the number of a
//! window within its [`Bucket`].

use super::checksum::check_place;
use super::chunk::{ALL_WINDOWS, Chunk, Decoder};
use super::key::{Bucket, SeriesKey};
use crate::domain::AppId;
use crate::format::codec::{Reader, put_bytes};
use crate::format::{Error, Period, RecordTotals, RollupsRecord, StoredRollup};

const HAS_CHUNK: u8 = 127;

/// The bucket, the key and the chunk in a record.
type RecordEntry<'a> = (Bucket, Vec<u8>, Chunk<'a>);

/// Returns the record of an entry with a valid key.
pub fn chunk_record(bucket: Bucket, key: SeriesKey<'_>, chunk: Chunk<'_>) -> RollupsRecord {
    let period = period_of(bucket);
    let mut body = vec![HAS_CHUNK];
    put_bytes(&mut body, key.labels().1);
    body.extend_from_slice(chunk.0);
    let app = AppId::stored(key.app_name()).expect("a valid key has a valid app");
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

/// Checks a record without a chunk, and returns its rollups with the numbers of their windows, ascending.
pub fn record_rollups(record: &RollupsRecord) -> Result<Vec<(usize, StoredRollup)>, Error> {
    let (first, _) = record.period.windows();
    Ok(record.decode()?.into_iter().map(|(window, stored)| ((window.0 - first) as usize, stored)).collect())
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

/// What a backup has of one bucket. While the bucket keeps this checksum, later backups can share its chunks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct PeriodSummary {
    /// The period of the bucket.
    pub period: Period,
    /// The checksum of its cells, which is the same on all replicas.
    pub checksum: super::checksum::Checksum,
    /// The number of rollups in its records.
    pub rollups: u64,
}

/// Returns the period in which a backup has the records of a bucket. The bucket must have no exemplars.
pub fn period_of(bucket: Bucket) -> Period {
    match bucket {
        Bucket::Day(day) => Period::RouteHours(day),
        Bucket::Minutes(hour) => Period::Minutes(hour),
        Bucket::Exemplars(_) => unreachable!("backups have no exemplars"),
    }
}
