//! Writes record batches as producers and brokers do.

use bytes::{BufMut, Bytes};
use hourmark_kafka::records::Record;
use std::io::{self, Write};

/// The header of a batch. By default, the batch is uncompressed and has no producer ID.
#[derive(Debug, Clone, Copy)]
pub struct BatchSpec {
    /// The offset from which those of the records count.
    pub base_offset: i64,
    /// The leader's epoch, or -1.
    pub leader_epoch: i32,
    /// 1 to 4 for gzip, Snappy, LZ4 and Zstandard, plus 0x10 for a transaction and 0x20 for a control batch.
    pub attributes: i16,
    /// The producer's ID, or -1.
    pub producer_id: i64,
    /// The producer's epoch.
    pub producer_epoch: i16,
    /// The sequence number of the first record.
    pub base_sequence: i32,
}

impl Default for BatchSpec {
    fn default() -> BatchSpec {
        BatchSpec {
            base_offset: 0,
            leader_epoch: -1,
            attributes: 0,
            producer_id: -1,
            producer_epoch: -1,
            base_sequence: -1,
        }
    }
}

impl BatchSpec {
    /// Returns a batch with these records, whose offsets must ascend from `base_offset` or later.
    pub fn encode(&self, records: &[Record<'_>]) -> Bytes {
        let compressed = compress(self.attributes & 7, &self.encode_records(records));
        self.wrap(records, &compressed.expect("writing to memory does not fail"))
    }

    /// Returns the records of a batch before compression.
    pub fn encode_records(&self, records: &[Record<'_>]) -> Vec<u8> {
        let mut all = Vec::new();
        for record in records {
            let mut fields = vec![0];
            put_varint(&mut fields, record.timestamp_ms - records[0].timestamp_ms);
            put_varint(&mut fields, record.offset - self.base_offset);
            put_bytes(&mut fields, record.key);
            put_bytes(&mut fields, record.value);
            fields.extend_from_slice(record.headers.0);
            put_bytes(&mut all, Some(&fields));
        }
        all
    }

    /// Returns a batch with the header for `records` and a valid checksum, whatever `payload` is.
    pub fn wrap(&self, records: &[Record<'_>], payload: &[u8]) -> Bytes {
        let mut checked = Vec::<u8>::new();
        checked.put_i16(self.attributes);
        checked.put_i32(records.last().map_or(0, |last| (last.offset - self.base_offset) as i32));
        checked.put_i64(records.first().map_or(-1, |first| first.timestamp_ms));
        checked.put_i64(records.iter().map(|record| record.timestamp_ms).max().unwrap_or(-1));
        checked.put_i64(self.producer_id);
        checked.put_i16(self.producer_epoch);
        checked.put_i32(self.base_sequence);
        checked.put_i32(records.len() as i32);
        checked.put_slice(payload);

        let mut batch = Vec::<u8>::new();
        batch.put_i64(self.base_offset);
        batch.put_i32(checked.len() as i32 + 9);
        batch.put_i32(self.leader_epoch);
        batch.put_u8(2);
        batch.put_u32(crc32c::crc32c(&checked));
        batch.put_slice(&checked);
        batch.into()
    }
}

fn compress(codec: i16, plain: &[u8]) -> io::Result<Vec<u8>> {
    match codec {
        1 => {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(plain)?;
            encoder.finish()
        }
        2 => snap::raw::Encoder::new().compress_vec(plain).map_err(io::Error::other),
        3 => {
            let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
            encoder.write_all(plain)?;
            encoder.finish().map_err(io::Error::other)
        }
        4 => zstd::encode_all(plain, 1),
        _ => Ok(plain.to_vec()),
    }
}

fn put_varint(out: &mut Vec<u8>, value: i64) {
    let mut zigzag = ((value << 1) ^ (value >> 63)).cast_unsigned();
    while zigzag >= 0x80 {
        out.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag as u8);
}

fn put_bytes(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    put_varint(out, bytes.map_or(-1, |bytes| bytes.len() as i64));
    out.extend_from_slice(bytes.unwrap_or_default());
}
