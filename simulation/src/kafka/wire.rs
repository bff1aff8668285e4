//! Frames, fields and record batches.

use bytes::{Buf, BufMut, Bytes};
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use turmoil::net::TcpStream;

/// The only topic of a run.
pub const TOPIC: &str = "requests";

/// The key of an API, and the version that the simulator speaks.
pub(super) type Api = (i16, i16);

pub(super) const PRODUCE: Api = (0, 8);
pub(super) const FETCH: Api = (1, 4);
pub(super) const LIST_OFFSETS: Api = (2, 2);
pub(super) const METADATA: Api = (3, 2);
pub(super) const API_VERSIONS: Api = (18, 0);
pub(super) const INIT_PRODUCER_ID: Api = (22, 0);

/// The fields of a record batch that vary.
pub struct BatchHeader {
    /// The offset of the first record.
    pub base_offset: i64,
    /// Flags for transactions and their markers.
    pub attributes: i16,
    /// The producer's ID, or -1.
    pub producer_id: i64,
    /// The sequence number of the first record, or -1.
    pub base_sequence: i32,
}

impl BatchHeader {
    /// Returns an uncompressed batch with a record for each line of `values`.
    pub fn encode(&self, key: &[u8], values: &str) -> Vec<u8> {
        let count = values.lines().count() as i32;
        let mut checked = Vec::<u8>::new();
        checked.put_i16(self.attributes);
        checked.put_i32(count - 1); // last_offset_delta
        checked.put_i64(0); // base_timestamp
        checked.put_i64(0); // max_timestamp
        checked.put_i64(self.producer_id);
        checked.put_i16(0); // producer_epoch
        checked.put_i32(self.base_sequence);
        checked.put_i32(count);
        for (offset_delta, value) in values.lines().enumerate() {
            let mut record = vec![0_u8, 0]; // attributes, timestamp_delta
            put_varint(&mut record, offset_delta);
            put_delimited(&mut record, key);
            put_delimited(&mut record, value.as_bytes());
            put_varint(&mut record, 0); // headers
            put_delimited(&mut checked, &record);
        }

        let mut batch = Vec::<u8>::new();
        batch.put_i64(self.base_offset);
        batch.put_i32(checked.len() as i32 + 9); // The next three fields have 9 bytes.
        batch.put_i32(0); // partition_leader_epoch
        batch.put_u8(2); // magic
        batch.put_u32(crc32c::crc32c(&checked));
        batch.put_slice(&checked);
        batch
    }
}

pub(super) async fn read_frame(stream: &mut TcpStream) -> io::Result<Bytes> {
    let mut frame = vec![0_u8; stream.read_u32().await? as usize];
    stream.read_exact(&mut frame).await?;
    Ok(Bytes::from(frame))
}

pub(super) async fn write_frame(stream: &mut TcpStream, content: &[u8]) -> io::Result<()> {
    let mut frame = Vec::new();
    put_sized(&mut frame, content);
    stream.write_all(&frame).await
}

pub(super) fn put_string(message: &mut Vec<u8>, text: &str) {
    message.put_i16(text.len() as i16);
    message.put_slice(text.as_bytes());
}

pub(super) fn put_sized(message: &mut Vec<u8>, content: &[u8]) {
    message.put_i32(content.len() as i32);
    message.put_slice(content);
}

/// Starts a list of topics that has only [`TOPIC`], up to the number of its partitions.
pub(super) fn put_topic(message: &mut Vec<u8>, partitions: i32) {
    message.put_i32(1);
    put_string(message, TOPIC);
    message.put_i32(partitions);
}

/// Reads a string. Null is read as empty.
pub(super) fn take_string(message: &mut Bytes) -> String {
    let length = usize::try_from(message.get_i16()).unwrap_or(0);
    String::from_utf8_lossy(&message.split_to(length)).into_owned()
}

/// Reads what [`put_topic`] writes, and returns the number of partitions.
pub(super) fn take_topic(message: &mut Bytes) -> i32 {
    assert_eq!(message.get_i32(), 1, "the number of topics");
    assert_eq!(take_string(message), TOPIC);
    message.get_i32()
}

fn put_delimited(bytes: &mut Vec<u8>, content: &[u8]) {
    put_varint(bytes, content.len());
    bytes.put_slice(content);
}

/// Writes a zigzag varint that is not negative.
fn put_varint(bytes: &mut Vec<u8>, value: usize) {
    let mut zigzag = value << 1;
    while zigzag >= 0x80 {
        bytes.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    bytes.push(zigzag as u8);
}
