//! A chunk: records of one partition and period, in a file that is named after its content.
//!
//! The file is one zstd frame of the content. The content is a sealed layout (version 1, CRC32C) of a list of [`Record`]s in postcard.
//! The name is the hash of the content instead of the file, so it does not depend on the version of zstd.

use crate::error::Error;
use crate::hash::Sha256;
use crate::target::CHUNKS;
use bytes::Bytes;
use hourmark_model::format::{self, Record, codec};
use serde::{Deserialize, Serialize};

const LAYOUT: &str = "backup chunk";
const VERSION: u8 = 1;

/// A chunk ends once the sum of [`Record::bytes`] reaches this. A backup keeps one unfinished chunk in memory for each period.
pub const BYTES_TARGET: usize = 256 << 10;

/// Larger content is damage. Far above a chunk that ends with the largest record.
const BYTES_MAX: usize = 16 << 20;

/// A chunk that is not compressed yet.
#[derive(Debug, Clone)]
pub struct Chunk {
    /// What a manifest lists.
    pub reference: ChunkReference,
    content: Bytes,
}

/// A manifest's reference to a chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkReference {
    /// The hash of its content.
    pub sha256: Sha256,
    /// The size of its content.
    pub bytes: usize,
    /// The number of its records.
    pub records: u64,
}

impl Chunk {
    /// Encodes and hashes records.
    pub fn new(records: &[Record]) -> Chunk {
        let content = codec::seal_value(VERSION, &records);
        let reference =
            ChunkReference { sha256: Sha256::of(&content), bytes: content.len(), records: records.len() as u64 };
        Chunk { reference, content }
    }

    /// Returns its file.
    pub fn compress(&self) -> Bytes {
        zstd::bulk::compress(&self.content, 1).expect("compressing in memory cannot fail").into()
    }
}

impl ChunkReference {
    /// Returns the path of the chunk's file.
    pub fn path(&self) -> String {
        format!("{CHUNKS}/{}", self.sha256)
    }

    /// Returns the error for content that matches its hash, but is invalid.
    pub(crate) fn unreadable(&self, error: &format::Error) -> Error {
        Error::Damaged { path: self.path(), problem: format!("cannot be read: {error}") }
    }

    /// Checks the chunk's file, and returns its content.
    pub(crate) fn content(&self, file: &[u8]) -> Result<Vec<u8>, Error> {
        let content = zstd::bulk::decompress(file, self.bytes.min(BYTES_MAX)).ok();
        let content = content.filter(|content| Sha256::of(content) == self.sha256);
        content.ok_or_else(|| Error::Damaged { path: self.path(), problem: "does not match its checksum".to_owned() })
    }

    /// Checks the chunk's file, and returns its records.
    pub fn decode(&self, file: &[u8]) -> Result<Vec<Record>, Error> {
        let damaged = |problem: String| Error::Damaged { path: self.path(), problem };
        let content = self.content(file)?;
        let records = codec::open(LAYOUT, VERSION, &content).and_then(codec::Reader::last_value::<Vec<Record>>);
        let records = records.map_err(|error| self.unreadable(&error))?;
        if records.len() as u64 != self.records {
            return Err(damaged(format!("has {} records instead of {}", records.len(), self.records)));
        }
        Ok(records)
    }
}
