//! The file in which `--follow` keeps its [`State`]. It is replaced as a whole. No other module knows its versions.
//!
//! A line with the version is followed by the CRC-32C of the rest, and then by these values in postcard:
//!
//! | value | versions |
//! |---|---|
//! | the [`State`], without the fields below | 2 to 5 |
//! | its [`Split`](super::split::Split) | 3, and as an option in 4 and 5 |
//! | what is [`Unfinished`] in each track | 4 and 5 |
//! | the requests without an ID in each track | 5 |

use super::state::State;
use hourmark_console::state_file::StateFile;
use hourmark_readers::Unfinished;
use serde::de::DeserializeOwned;
use std::io;
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_64;

/// The start of the file, up to the digit of its version.
const MAGIC: &[u8] = b"hourmark follow ";

/// The version that is written.
const VERSION: u8 = b'5';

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
        self.file.replace(&encode(state)?)
    }
}

fn encode(state: &State) -> io::Result<Vec<u8>> {
    let unfinished = Vec::from_iter(state.tracks.iter().map(|track| &track.unfinished));
    let anonymous = Vec::from_iter(unfinished.iter().map(|unfinished| &unfinished.anonymous));
    let content = postcard::to_vec(&(state, &state.split, unfinished, anonymous)).map_err(io::Error::other)?;
    Ok([MAGIC, &[VERSION, b'\n'], &crc32c::crc32c(&content).to_le_bytes(), &content].concat())
}

fn decode(bytes: &[u8]) -> Option<State> {
    let [version @ b'2'..=VERSION, b'\n', rest @ ..] = bytes.strip_prefix(MAGIC)? else { return None };
    let (checksum, mut content) = rest.split_first_chunk()?;
    if crc32c::crc32c(content) != u32::from_le_bytes(*checksum) {
        return None;
    }
    let mut state: State = take(&mut content)?;
    state.split = match version {
        b'2' => None,
        b'3' => Some(take(&mut content)?),
        _ => take(&mut content)?,
    };
    if *version >= b'4' {
        for (track, unfinished) in state.tracks.iter_mut().zip(take::<Vec<Unfinished>>(&mut content)?) {
            track.unfinished = unfinished;
        }
    }
    if *version >= b'5' {
        for (track, anonymous) in state.tracks.iter_mut().zip(take::<Vec<_>>(&mut content)?) {
            track.unfinished.anonymous = anonymous;
        }
    }
    Some(state)
}

fn take<T: DeserializeOwned>(content: &mut &[u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes(content).ok()?;
    *content = rest;
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::format::golden;

    fn golden_bytes(version: u8) -> Vec<u8> {
        golden::read(&format!("follow-state-v{version}"))
    }

    /// Each golden file has the values of the one before, and those that its version adds.
    #[test]
    fn every_version_is_read_whole() {
        let mut expected = decode(&golden_bytes(5)).unwrap();
        for version in (2..=5).rev() {
            match version {
                4 => expected.tracks[1].unfinished.anonymous = Default::default(),
                3 => expected.tracks[1].unfinished = Unfinished::default(),
                2 => expected.split = None,
                _ => {}
            }
            assert_eq!(format!("{:?}", decode(&golden_bytes(version)).unwrap()), format!("{expected:?}"), "{version}");
        }
    }

    /// Postcard stores no names, so equal bytes would not show that two fields of one type have changed places.
    #[test]
    fn each_stored_value_reaches_its_field() {
        let text = format!("{:?}", decode(&golden_bytes(5)).unwrap());
        for part in [
            r#"producer: "follow-1", sequence: 700"#,
            "is_batch: true",
            "until: 1795464903123000000, heads: [11, 9223372036854775808]",
            r#"head: b"first\n", flags: "--unit ms""#,
            "inode: 41, offset: 4096, lines: 30, is_mid_line: false, has_events: true, read_up_at: Some(4100), is_finished: true",
            "is_finished: false, header_at: Some(120)",
            "head: [104, 101, 97, 100], tail: [116, 97, 105, 108]",
            r#"open: {900: Open { number: 8, request: Some("GET /cart"), copies: 2 }}, by_age: {8: 900}, count: 9"#,
            r#"waiting: [Start { request: Some("GET /a"), time: Some("2026-11-22T20:15:03Z") }]"#,
            "parts: [[0, 1], [2]], replacement: Some(Replacement { parts: [[3]]",
            r#"skipped: [Skipped { apps: [5], code: "app_not_allowed", reason: "not in scope" }]"#,
        ] {
            assert!(text.contains(part), "{part} in {text}");
        }
    }

    #[test]
    fn the_written_layout_never_changes() {
        assert_eq!(encode(&decode(&golden_bytes(5)).unwrap()).unwrap(), golden_bytes(5));
    }

    #[test]
    fn a_state_of_any_version_survives_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state");
        let (store, _) = Store::open(&path).unwrap();
        for version in 2..=5 {
            let state = decode(&golden_bytes(version)).unwrap();
            store.save(&state).unwrap();
            let bytes = std::fs::read(&path).unwrap();
            assert!(bytes.starts_with(b"hourmark follow 5\n"));
            assert_eq!(format!("{:?}", decode(&bytes).unwrap()), format!("{state:?}"), "{version}");
        }
    }

    #[test]
    fn a_damaged_file_or_an_unknown_version_is_rejected() {
        let good = golden_bytes(5);
        for (place, byte) in [(MAGIC.len(), b'1'), (MAGIC.len(), b'6'), (good.len() - 1, 0)] {
            let mut bytes = good.clone();
            bytes[place] = byte;
            assert!(decode(&bytes).is_none(), "{byte} at {place}");
        }
    }
}
