//! The hash that names chunks and checks manifests.

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A SHA-256 hash, written as 64 lowercase hexadecimal digits. Clients choose much of a backup's content, so a weaker hash could be made
/// to collide.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Sha256(pub [u8; 32]);

impl Sha256 {
    /// Hashes bytes.
    pub fn of(bytes: &[u8]) -> Sha256 {
        Sha256(digest(&SHA256, bytes).as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }

    /// Parses a hash; `None` unless the text is exactly what [`fmt::Display`] writes.
    pub fn parse(text: &str) -> Option<Sha256> {
        HEXLOWER.decode(text.as_bytes()).ok()?.try_into().ok().map(Sha256)
    }
}

impl fmt::Display for Sha256 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&HEXLOWER.encode(&self.0))
    }
}

impl TryFrom<String> for Sha256 {
    type Error = &'static str;
    fn try_from(text: String) -> Result<Sha256, &'static str> {
        Sha256::parse(&text).ok_or("a hash must have 64 lowercase hexadecimal digits")
    }
}

impl From<Sha256> for String {
    fn from(hash: Sha256) -> String {
        hash.to_string()
    }
}
