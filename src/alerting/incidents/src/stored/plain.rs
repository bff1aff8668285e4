//! What all rows have in common: a version, a checksum, and postcard. Also the rows that have only one version.

use crate::row::Row;
use crate::state::{Backlog, Trace};
use bytes::Bytes;
use hourmark_model::format::codec;
use hourmark_notify::Notification;
use serde::Serialize;
use serde::de::DeserializeOwned;

const LAYOUT: &str = "incident record";

/// The first version of every row.
pub const PLAIN: u8 = 1;

/// Checks the checksum and the version of a row, and decodes its content.
pub fn open<T: DeserializeOwned>(version: u8, bytes: &[u8]) -> Result<T, codec::Error> {
    codec::open(LAYOUT, version, bytes)?.last_value()
}

/// A row that has only version 1, and is stored as it is, so its fields keep their order.
trait PlainRow: Clone + PartialEq + Serialize + DeserializeOwned {}

impl<T: PlainRow> Row for T {
    fn encode(&self) -> Bytes {
        codec::seal_value(PLAIN, self)
    }

    fn decode(bytes: &[u8]) -> Result<T, codec::Error> {
        open(PLAIN, bytes)
    }
}

impl PlainRow for Trace {}
impl PlainRow for String {}
impl PlainRow for u64 {}

impl Row for Backlog {
    fn encode(&self) -> Bytes {
        codec::seal_value(PLAIN, &(&self.receivers, self.notification.encode()))
    }

    fn decode(bytes: &[u8]) -> Result<Backlog, codec::Error> {
        let (receivers, notification): (_, Bytes) = open(PLAIN, bytes)?;
        Ok(Backlog { receivers, notification: Notification::decode(&notification)? })
    }
}
