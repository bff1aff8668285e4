//! Reads record batches (magic 2, since Kafka 0.11) with all compression codecs.
//!
//! | offset | size | field |
//! |---|---|---|
//! | 0 | 8 | base offset |
//! | 8 | 4 | bytes that follow |
//! | 12 | 4 | leader epoch |
//! | 16 | 1 | magic |
//! | 17 | 4 | CRC32C of all that follows |
//! | 21 | 2 | attributes: codec (bits 0 to 2), broker's timestamps (3), transactional (4), control (5) |
//! | 23 | 4 | last offset delta |
//! | 27 | 16 | first and largest timestamp |
//! | 43 | 14 | producer ID (8), epoch (2) and base sequence (4) |
//! | 57 | 4 | number of records |
//! | 61 | | records, compressed as a whole |

use crate::codec::Malformed;
use bytes::{Buf, Bytes};
use hourmark_ingest::{DecompressError, Overloaded, Permit, append_snappy_block, collect, decompress};
use hourmark_readers::Encoding;

const HEADER_BYTES: usize = 61;
const MAGIC_OFFSET: usize = 16;
const LAST_DELTA_OFFSET: usize = 23;

const CODEC: i16 = 0x07;
const BROKER_TIMESTAMPS: i16 = 0x08;
const TRANSACTIONAL: i16 = 0x10;
const CONTROL: i16 = 0x20;

/// Java frames its Snappy blocks with a header of 16 bytes that begins so. librdkafka sends one bare block.
const SNAPPY_MAGIC: &[u8] = b"\x82SNAPPY\0";
const SNAPPY_HEADER_BYTES: usize = 16;

const CORRUPT: Malformed = Malformed("the records cannot be decompressed");
const TRUNCATED: Malformed = Malformed("a record is incomplete");

/// Why the records of a batch cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The batch is corrupt.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The batch has this magic number instead of 2.
    #[error("message format {0} is not supported: use the format of Kafka 0.11 or later")]
    OldFormat(u8),
    /// The records exceed this limit.
    #[error("a record batch is larger than {0} bytes after decompression: reduce the producer's batch size")]
    TooLarge(usize),
    /// There is no memory for the records now.
    #[error(transparent)]
    Overloaded(#[from] Overloaded),
}

/// A batch whose checksum is valid, and whose records have not been read.
#[derive(Debug, Clone)]
pub struct RecordBatch {
    /// The offset from which those of the records count.
    pub base_offset: i64,
    /// The epoch of the leader that has appended the batch.
    pub leader_epoch: Option<u32>,
    /// The distance to the batch's last offset. Compaction may have removed that record.
    pub last_offset_delta: i32,
    /// The ID of an idempotent or transactional producer, or -1.
    pub producer_id: i64,
    /// The producer's sequence numbers begin again with each epoch.
    pub producer_epoch: i16,
    /// The sequence number of the first record.
    pub base_sequence: i32,
    /// The number of records that the batch claims to have.
    pub count: i32,
    attributes: i16,
    base_timestamp_ms: i64,
    timestamp_ms_max: i64,
    records: Bytes,
}

/// A batch after decompression.
#[derive(Debug)]
pub struct Records(RecordBatch);

/// A record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Record<'a> {
    /// The position in the partition, or in the batch if a producer has sent the record.
    pub offset: i64,
    /// Milliseconds since 1970; negative if the record has no timestamp.
    pub timestamp_ms: i64,
    /// The key.
    pub key: Option<&'a [u8]>,
    /// The value; `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    /// The headers, which are not checked.
    pub headers: Headers<'a>,
}

/// The encoded headers of a record: their number, and then each key and value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Headers<'a>(pub &'a [u8]);

impl Default for Headers<'_> {
    fn default() -> Self {
        Headers(&[0])
    }
}

impl<'a> Headers<'a> {
    /// Returns the value of the last header with this key. Malformed headers count as none, because most records are read without them.
    pub(crate) fn last(self, key: &[u8]) -> Option<&'a [u8]> {
        let mut rest = self.0;
        let mut found = None;
        for _ in 0..take_varint(&mut rest).ok()? {
            let is_wanted = take_bytes(&mut rest).ok()? == Some(key);
            let value = take_bytes(&mut rest).ok()?;
            found = if is_wanted { value } else { found };
        }
        found
    }
}

impl RecordBatch {
    /// Removes the first batch from `bytes`. Returns `None` if there is no complete batch, as at the end of a fetch.
    pub fn take(bytes: &mut Bytes) -> Result<Option<RecordBatch>, Error> {
        let Some(&magic) = bytes.get(MAGIC_OFFSET) else { return Ok(None) };
        if magic != 2 {
            return Err(Error::OldFormat(magic));
        }
        let size = (&bytes[8..]).get_u32() as usize + 12;
        if size < HEADER_BYTES {
            return Err(Malformed("a record batch is shorter than its header").into());
        }
        if size > bytes.len() {
            return Ok(None);
        }
        let mut batch = bytes.split_to(size);
        let base_offset = batch.get_i64();
        batch.advance(4);
        let leader_epoch = batch.get_i32().try_into().ok();
        batch.advance(1);
        let checksum = batch.get_u32();
        if checksum != crc32c::crc32c(&batch) {
            return Err(Malformed("the checksum of a record batch is wrong").into());
        }
        Ok(Some(RecordBatch {
            base_offset,
            leader_epoch,
            attributes: batch.get_i16(),
            last_offset_delta: batch.get_i32(),
            base_timestamp_ms: batch.get_i64(),
            timestamp_ms_max: batch.get_i64(),
            producer_id: batch.get_i64(),
            producer_epoch: batch.get_i16(),
            base_sequence: batch.get_i32(),
            count: batch.get_i32(),
            records: batch,
        }))
    }

    /// Like [`RecordBatch::next_offset`] for the first batch of `bytes`, which may be corrupt or have an old format.
    pub(crate) fn claimed_next_offset(bytes: &[u8]) -> Option<i64> {
        let offset = i64::from_be_bytes(*bytes.first_chunk::<8>()?);
        // The old formats start with their last offset.
        let delta = match *bytes.get(MAGIC_OFFSET)? {
            0 | 1 => 0,
            _ => i32::from_be_bytes(*bytes.get(LAST_DELTA_OFFSET..)?.first_chunk::<4>()?),
        };
        Some(offset.saturating_add(i64::from(delta) + 1))
    }

    /// Returns the offset at which the next batch begins at the earliest.
    pub(crate) fn next_offset(&self) -> i64 {
        self.base_offset.saturating_add(i64::from(self.last_offset_delta) + 1)
    }

    /// Returns whether the batch belongs to a transaction.
    pub(crate) fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL != 0
    }

    /// Returns whether the batch has a marker, such as the end of a transaction, instead of data.
    pub fn is_control(&self) -> bool {
        self.attributes & CONTROL != 0
    }

    /// Returns whether the records are compressed.
    pub fn is_compressed(&self) -> bool {
        self.attributes & CODEC != 0
    }

    /// Returns the size of the batch on the wire.
    pub fn bytes(&self) -> usize {
        HEADER_BYTES + self.records.len()
    }

    /// Decompresses the records up to `bytes_max`. If they are compressed, `permit` grows by [`Records::bytes`].
    pub fn decompress(&self, bytes_max: usize, permit: &mut Permit) -> Result<Records, Error> {
        let as_body = |encoding: Encoding, permit: &mut Permit| -> Result<Bytes, DecompressError> {
            // `decompress` releases the compressed bytes, which the caller still holds.
            permit.grow(self.records.len())?;
            decompress(self.records.clone(), encoding, bytes_max, permit)
        };
        let records = match self.attributes & CODEC {
            0 if self.records.len() > bytes_max => return Err(DecompressError::TooLarge(bytes_max).into()),
            0 => self.records.clone(),
            1 => as_body(Encoding::Gzip, permit)?,
            2 => decompress_snappy(&self.records, bytes_max, permit)?,
            3 => collect(lz4_flex::frame::FrameDecoder::new(&self.records[..]), bytes_max, permit)?,
            4 => as_body(Encoding::Zstd, permit)?,
            _ => return Err(Malformed("a record batch has an unknown compression codec").into()),
        };
        Ok(Records(RecordBatch { records, ..*self }))
    }
}

impl Records {
    /// Returns the size of the records.
    pub fn bytes(&self) -> usize {
        self.0.records.len()
    }

    /// Returns the records in order. An error is the last item.
    pub fn iter(&self) -> impl Iterator<Item = Result<Record<'_>, Malformed>> {
        let mut rest = &self.0.records[..];
        let mut records_left = self.0.count;
        std::iter::from_fn(move || {
            let record = match records_left {
                0 if rest.is_empty() => return None,
                1.. => self.take_record(&mut rest),
                _ => Err(Malformed("a record batch has more records than it declares")),
            };
            if record.is_ok() {
                records_left -= 1;
            } else {
                rest = &[];
                records_left = 0;
            }
            Some(record)
        })
    }

    #[inline]
    fn take_record<'a>(&self, rest: &mut &'a [u8]) -> Result<Record<'a>, Malformed> {
        let batch = &self.0;
        // The first byte has attributes that Kafka does not use.
        let Some([_, fields @ ..]) = take_bytes(rest)? else { return Err(TRUNCATED) };
        let mut fields: &'a [u8] = fields;
        let created_ms = batch.base_timestamp_ms.saturating_add(take_varint(&mut fields)?);
        Ok(Record {
            timestamp_ms: if batch.attributes & BROKER_TIMESTAMPS == 0 { created_ms } else { batch.timestamp_ms_max },
            offset: batch.base_offset.saturating_add(take_varint(&mut fields)?),
            key: take_bytes(&mut fields)?,
            value: take_bytes(&mut fields)?,
            headers: Headers(fields),
        })
    }
}

impl From<DecompressError> for Error {
    fn from(error: DecompressError) -> Error {
        match error {
            DecompressError::TooLarge(bytes_max) => Error::TooLarge(bytes_max),
            DecompressError::Damaged(_) => Error::Malformed(CORRUPT),
            DecompressError::Overloaded(error) => Error::Overloaded(error),
        }
    }
}

/// Reads a zigzag varint. With `integer-encoding` instead, splitting a batch into its records takes a third longer.
#[inline]
fn take_varint(rest: &mut &[u8]) -> Result<i64, Malformed> {
    let mut zigzag = 0_u64;
    let bytes = *rest;
    for (index, byte) in bytes.iter().take(10).enumerate() {
        zigzag |= u64::from(byte & 0x7f) << (7 * index);
        if *byte < 0x80 {
            *rest = &bytes[index + 1..];
            return Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
        }
    }
    Err(TRUNCATED)
}

/// Reads a length and that many bytes; `None` for null.
#[inline]
fn take_bytes<'a>(rest: &mut &'a [u8]) -> Result<Option<&'a [u8]>, Malformed> {
    let Ok(length) = usize::try_from(take_varint(rest)?) else { return Ok(None) };
    let (bytes, after) = rest.split_at_checked(length).ok_or(TRUNCATED)?;
    *rest = after;
    Ok(Some(bytes))
}

fn decompress_snappy(compressed: &[u8], bytes_max: usize, permit: &mut Permit) -> Result<Bytes, Error> {
    let mut records = Vec::new();
    let mut append = |block: &[u8]| append_snappy_block(block, &mut records, bytes_max, permit);
    if compressed.starts_with(SNAPPY_MAGIC) {
        let mut rest = compressed.get(SNAPPY_HEADER_BYTES..).ok_or(CORRUPT)?;
        while !rest.is_empty() {
            let (length, after) = rest.split_first_chunk::<4>().ok_or(CORRUPT)?;
            let (block, after) = after.split_at_checked(u32::from_be_bytes(*length) as usize).ok_or(CORRUPT)?;
            append(block)?;
            rest = after;
        }
    } else {
        append(compressed)?;
    }
    Ok(records.into())
}

#[cfg(test)]
mod tests;
