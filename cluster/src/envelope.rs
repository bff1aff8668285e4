//! Encodes small structures for other nodes and for the log, as a version byte followed by postcard.
//!
//! The transport and the log check lengths and checksums. So bytes that fail to decode here come from another version of this program. Such
//! bytes are rejected, and their meaning is never guessed.

use crate::transport::{Reply, Response};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;

/// Version of all envelopes.
const VERSION: u8 = 1;

/// Encodes an envelope.
pub fn encode<T: Serialize>(value: &T) -> Bytes {
    let mut bytes = vec![VERSION];
    postcard::to_extend(value, &mut bytes).expect("plain data encodes into memory");
    bytes.into()
}

/// Decodes an envelope. Fails with `InvalidData` if the envelope has another version or is malformed.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    match bytes.split_first() {
        Some((&VERSION, rest)) => postcard::from_bytes(rest).map_err(invalid),
        Some((version, _)) => Err(invalid(format!("unsupported message version {version}"))),
        None => Err(invalid("the message is empty")),
    }
}

/// An error of kind `InvalidData`.
pub fn invalid(error: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}

/// Responds to a request with an envelope and no payload.
pub fn answer<A: Serialize>(reply: Reply, answer: &A) {
    reply.send(Response { header: encode(answer), body: Vec::new() });
}
