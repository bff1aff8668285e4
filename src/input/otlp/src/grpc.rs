//! The framing of a unary gRPC call: one byte that says whether the message is compressed, its length in four bytes, and the message.

use crate::protocol::Malformed;
use bytes::Bytes;

/// The message of a request.
#[derive(Debug, PartialEq, Eq)]
pub struct Message {
    /// Whether the `grpc-encoding` header applies to it.
    pub is_compressed: bool,
    /// Its bytes, without the prefix.
    pub bytes: Bytes,
}

/// Returns the only message in the body of a request, without copying it.
pub fn unframe(body: &Bytes) -> Result<Message, Malformed> {
    let (&[flag, length @ ..], message) = body.split_first_chunk::<5>().ok_or(Malformed::Frame)?;
    if flag > 1 || u64::from(u32::from_be_bytes(length)) != message.len() as u64 {
        return Err(Malformed::Frame);
    }
    Ok(Message { is_compressed: flag == 1, bytes: body.slice(5..) })
}

/// Returns the body for an uncompressed message.
pub fn frame(message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).expect("a message is smaller than 4 GiB");
    [&[0][..], &length.to_be_bytes(), message].concat()
}
