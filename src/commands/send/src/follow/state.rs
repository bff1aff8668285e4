//! What `--follow` remembers across its restarts.

use super::log_file::History;
use super::split::Split;
use super::track::Track;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The state. Its fields, and those of their types, are stored in the order of their declaration.
#[derive(Debug, Serialize, Deserialize)]
pub struct State {
    pub producer: String,
    /// That of `pending`, or else of the next request.
    pub sequence: u64,
    /// A request that may have counted or not. `tracks` are beyond its lines already.
    pub pending: Option<Pending>,
    pub history: History,
    pub sample: Sample,
    pub tracks: Vec<Track>,
    /// Set while `pending` is a batch that is sent in parts. `sequence` is then that of the current part.
    #[serde(skip)]
    pub split: Option<Split>,
}

/// What gives the plan of the file that was recognised last once more.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Sample {
    /// Its first lines.
    pub head: Bytes,
    /// The flags for its fields.
    pub flags: String,
}

/// The body of a request, as it was sent. By the time it is sent again its file may be gone.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Pending {
    pub body: Bytes,
    pub is_batch: bool,
}
