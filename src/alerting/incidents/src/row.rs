//! The bytes of a row: a version, a checksum, and postcard. The rows that have several versions are in `layout`.

use bytes::Bytes;
use hourmark_model::format::codec;
use serde::Serialize;
use serde::de::DeserializeOwned;

const LAYOUT: &str = "incident record";

/// The version that every node with incidents can read.
pub const PLAIN: u8 = 1;

/// What a table stores.
pub trait Row: Clone + PartialEq {
    /// Encodes it in the lowest version that can store it.
    fn encode(&self) -> Bytes;

    /// Decodes any of its versions.
    fn decode(bytes: &[u8]) -> Result<Self, codec::Error>;

    /// Removes what the nodes of a feature level cannot read. Most rows need nothing, because requests with newer fields are rejected.
    fn at_level(self, _level: u16) -> Self {
        self
    }
}

/// A row that has only version 1, and is stored as it is.
pub trait PlainRow: Clone + PartialEq + Serialize + DeserializeOwned {}

impl<T: PlainRow> Row for T {
    fn encode(&self) -> Bytes {
        codec::seal_value(PLAIN, self)
    }

    fn decode(bytes: &[u8]) -> Result<T, codec::Error> {
        open(PLAIN, bytes)
    }
}

/// Checks the checksum and the version of a row, and decodes its content.
pub fn open<T: DeserializeOwned>(version: u8, bytes: &[u8]) -> Result<T, codec::Error> {
    codec::open(LAYOUT, version, bytes)?.last_value()
}
