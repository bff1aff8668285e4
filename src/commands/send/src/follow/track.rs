//! How far one generation of a log is read, and how it is known again after it was renamed, copied or compressed.

use super::log_file::LogFile;
use hourmark_readers::Unfinished;
use serde::{Deserialize, Serialize};

/// Bytes at the start that are remembered: more than a header has.
const HEAD_BYTES: usize = 2048;

/// Bytes before the offset that are remembered.
const TAIL_BYTES: usize = 256;

/// A generation of the log.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Track {
    /// Of the file that it was last seen in. Inodes are used again, so the content has to fit, too.
    pub inode: u64,
    /// Bytes and lines that are read.
    pub offset: u64,
    pub lines: u64,
    /// Whether the offset is within a line that is too long.
    pub is_mid_line: bool,
    /// Without events it does no harm to read a file again, and its bytes, such as a header, do not tell it from others.
    pub has_events: bool,
    /// The length of its file on the disk when nothing more could be read of it.
    pub read_up_at: Option<u64>,
    /// Whether no more of it is expected: it was read up after its rotation, or said to be lost.
    pub is_finished: bool,
    /// The offset of the header that its rows go by, if its columns have changed.
    pub header_at: Option<u64>,
    /// What the lines before the offset contribute to later ones.
    #[serde(skip)]
    pub unfinished: Unfinished,
    head: Vec<u8>,
    tail: Vec<u8>,
}

/// How a file compares with what was read of a generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fit {
    /// It has all of that.
    Whole,
    /// It has the start of that, like a copy that was made before the last lines came.
    Start,
    None,
}

impl Track {
    /// A generation of which nothing is read.
    pub fn of(file: &LogFile) -> Track {
        Track { inode: file.inode, ..Track::default() }
    }

    /// Moves on over these bytes.
    pub fn advance(&mut self, bytes: &[u8]) {
        self.offset += bytes.len() as u64;
        self.lines += memchr::memchr_iter(b'\n', bytes).count() as u64;
        self.head.extend(bytes.iter().take(HEAD_BYTES - self.head.len()));
        self.tail.extend_from_slice(&bytes[bytes.len().saturating_sub(TAIL_BYTES)..]);
        self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES));
    }

    /// A file that cannot be read fits nothing.
    pub fn fit(&self, file: &mut LogFile) -> Fit {
        if self.offset == 0 {
            return Fit::Whole;
        }
        if !self.begins_like(file) {
            return Fit::None;
        }
        match file.bytes(self.offset - self.tail.len() as u64, self.tail.len()) {
            Ok(tail) if tail == self.tail => Fit::Whole,
            Ok(tail) if self.tail.starts_with(&tail) => Fit::Start,
            _ => Fit::None,
        }
    }

    /// Whether the file has the first bytes of this generation, as far as both go.
    pub fn begins_like(&self, file: &mut LogFile) -> bool {
        file.bytes(0, self.head.len()).is_ok_and(|head| !head.is_empty() && self.head.starts_with(&head))
    }
}
