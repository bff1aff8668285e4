//! What a table needs of its rows. Only `stored` implements it.

use bytes::Bytes;
use hourmark_model::format::codec;

/// What a table stores.
pub trait Row: Clone + PartialEq {
    /// Encodes it in the lowest version that can store it.
    fn encode(&self) -> Bytes;

    /// Decodes any of its versions.
    fn decode(bytes: &[u8]) -> Result<Self, codec::Error>;
}
