//! What `--follow` remembers across its restarts, in a file that is replaced as a whole.

use super::log_file::History;
use super::split::Split;
use super::track::Track;
use bytes::Bytes;
use hourmark_console::state_file::StateFile;
use hourmark_readers::Unfinished;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_64;

/// The first bytes of the file, with the version of its layout.
const MAGIC: &[u8] = b"hourmark follow 2\n";

/// The same for a state that is followed by its [`Split`]. An older version must reject this file, or it would resend the whole batch.
const MAGIC_WITH_SPLIT: &[u8] = b"hourmark follow 3\n";

/// The same for a state that is followed by an optional [`Split`], and by what is [`Unfinished`] in each track.
const MAGIC_WITH_UNFINISHED: &[u8] = b"hourmark follow 4\n";

/// The same for a state that is also followed by the requests without an ID in each track.
const MAGIC_WITH_ANONYMOUS: &[u8] = b"hourmark follow 5\n";

/// The state.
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

/// The file of a state, which only this process uses.
pub struct Store {
    pub file: StateFile,
}

/// Where the state for a log is kept unless the user says so; `None` if the user has no home.
pub fn usual_path(log: &Path) -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let directory = variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")))?;
    Some(directory.join(format!("hourmark/follow-{:016x}", xxh3_64(log.as_os_str().as_encoded_bytes()))))
}

impl Store {
    /// Locks the file, and reads it if it is there.
    pub fn open(path: &Path) -> io::Result<(Store, Option<State>)> {
        let (file, content) = StateFile::open(path, "hourmark send --follow")?;
        let corrupt = || io::Error::other("the file is corrupt, or was written by another version");
        let state = content.map(|bytes| decode(&bytes).ok_or_else(corrupt)).transpose()?;
        Ok((Store { file }, state))
    }

    /// Returns when the state is durable.
    pub fn save(&self, state: &State) -> io::Result<()> {
        let unfinished = Vec::from_iter(state.tracks.iter().map(|track| &track.unfinished));
        let anonymous = Vec::from_iter(unfinished.iter().map(|unfinished| &unfinished.anonymous));
        let (magic, content) = match &state.split {
            split if anonymous.iter().any(|anonymous| !anonymous.is_empty()) => {
                (MAGIC_WITH_ANONYMOUS, postcard::to_allocvec(&(state, split, unfinished, anonymous)))
            }
            split if unfinished.iter().any(|unfinished| !unfinished.is_empty()) => {
                (MAGIC_WITH_UNFINISHED, postcard::to_allocvec(&(state, split, unfinished)))
            }
            None => (MAGIC, postcard::to_allocvec(state)),
            Some(split) => (MAGIC_WITH_SPLIT, postcard::to_allocvec(&(state, split))),
        };
        let content = content.map_err(io::Error::other)?;
        self.file.replace(&[magic, &crc32c::crc32c(&content).to_le_bytes(), &content].concat())
    }
}

fn decode(bytes: &[u8]) -> Option<State> {
    let (magic, rest) = bytes.split_at_checked(MAGIC.len())?;
    let (checksum, content) = rest.split_first_chunk()?;
    if crc32c::crc32c(content) != u32::from_le_bytes(*checksum) {
        return None;
    }
    match magic {
        MAGIC => postcard::from_bytes(content).ok(),
        MAGIC_WITH_SPLIT => {
            let (state, split): (State, Split) = postcard::from_bytes(content).ok()?;
            Some(State { split: Some(split), ..state })
        }
        MAGIC_WITH_UNFINISHED | MAGIC_WITH_ANONYMOUS => {
            let (first, rest) = postcard::take_from_bytes(content).ok()?;
            let (mut state, split, unfinished): (State, _, Vec<Unfinished>) = first;
            state.tracks.iter_mut().zip(unfinished).for_each(|(track, unfinished)| track.unfinished = unfinished);
            let anonymous = if magic == MAGIC_WITH_ANONYMOUS { postcard::from_bytes(rest).ok()? } else { Vec::new() };
            state
                .tracks
                .iter_mut()
                .zip(anonymous)
                .for_each(|(track, anonymous)| track.unfinished.anonymous = anonymous);
            Some(State { split, ..state })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::follow::split::apps_of;
    use hourmark_readers::Layout;
    use std::fs;

    #[test]
    fn the_progress_of_a_split_survives_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let (store, _) = Store::open(&directory.path().join("state")).unwrap();
        let line = br#"{"app_id":"a","timestamp":"2026-03-01T10:00:00Z","response_time_ms":1}"#;
        let body = Layout::default().encode(line).batch;
        let mut state = State {
            producer: "p".into(),
            sequence: 7,
            split: Some(Split::new(&apps_of(&body).unwrap())),
            pending: Some(Pending { body, is_batch: true }),
            history: History::of(&directory.path().join("app.log")).unwrap(),
            sample: Sample::default(),
            tracks: Vec::new(),
        };
        for magic in [MAGIC_WITH_SPLIT, MAGIC] {
            store.save(&state).unwrap();
            let bytes = fs::read(store.file.path()).unwrap();
            assert!(bytes.starts_with(magic));
            assert_eq!(format!("{:?}", decode(&bytes).unwrap()), format!("{state:?}"));
            state.split = None;
        }
    }

    #[test]
    fn every_layout_is_read_and_written_again_unchanged() {
        let directory = tempfile::tempdir().unwrap();
        let (store, _) = Store::open(&directory.path().join("state")).unwrap();
        for version in 2..=5 {
            let bytes = hourmark_model::format::golden::read(&format!("follow-state-v{version}"));
            store.save(&decode(&bytes).unwrap()).unwrap();
            assert_eq!(fs::read(store.file.path()).unwrap(), bytes, "{version}");
        }
    }
}
