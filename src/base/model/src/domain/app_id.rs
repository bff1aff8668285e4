//! An app's name, and the slot that it belongs to.

use super::companion::{CALLS_SUFFIX, LOSSES_SUFFIX, is_companion, owner_of};
use serde::{Deserialize, Deserializer, Serialize};
use std::borrow::Borrow;
use std::fmt;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// Longest app id in bytes of UTF-8 (rule R5 of the event rules).
pub const APP_ID_BYTES_MAX: usize = 256;

/// How many slots there are. Never changes: each partition owns a set of slots, so apps can move between partitions by slot.
pub const SLOTS: u16 = 1024;

/// An app's name: 1 to [`APP_ID_BYTES_MAX`] bytes of UTF-8 without control characters, compared byte for byte.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(into = "String")]
pub struct AppId(Arc<str>);

/// Why a text is no app id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AppIdError {
    /// It has no bytes.
    #[error("the app name is empty")]
    Empty,
    /// It has more than [`APP_ID_BYTES_MAX`] bytes.
    #[error("the app name is longer than {APP_ID_BYTES_MAX} bytes")]
    TooLong,
    /// It holds U+0000 to U+001F or U+007F.
    #[error("the app name contains a control character")]
    ControlCharacter,
}

impl AppId {
    /// An app id of this text, if it is valid.
    pub fn new(text: &str) -> Result<AppId, AppIdError> {
        AppId::check(text)?;
        Ok(AppId(text.into()))
    }

    /// Checks that `text` is a valid app id.
    pub fn check(text: &str) -> Result<(), AppIdError> {
        match text.len() {
            0 => Err(AppIdError::Empty),
            length if length > APP_ID_BYTES_MAX => Err(AppIdError::TooLong),
            _ if has_control_character(text.as_bytes()) => Err(AppIdError::ControlCharacter),
            _ => Ok(()),
        }
    }

    /// Like [`AppId::new`], but also accepts the name of a companion.
    pub fn stored(text: &str) -> Result<AppId, AppIdError> {
        AppId::check(owner_of(text))?;
        Ok(AppId(text.into()))
    }

    /// Returns the app that has its outgoing calls.
    pub fn calls(&self) -> AppId {
        AppId(format!("{}{CALLS_SUFFIX}", owner_of(&self.0)).into())
    }

    /// Returns the app that has its lost requests.
    pub fn losses(&self) -> AppId {
        AppId(format!("{}{LOSSES_SUFFIX}", owner_of(&self.0)).into())
    }

    /// Returns the app whose companion it is, or else itself.
    pub fn owner(&self) -> AppId {
        if is_companion(&self.0) { AppId(owner_of(&self.0).into()) } else { self.clone() }
    }

    /// The name.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The slot of this app, see [`slot_of`].
    pub fn slot(&self) -> u16 {
        slot_of(&self.0)
    }
}

/// Every batch has the names of its apps, so they are checked eight bytes at a time.
#[inline]
fn has_control_character(text: &[u8]) -> bool {
    // The compiler does not vectorize a loop over the bytes. Subtracting a limit sets the high bit of a byte that is below it.
    const ONES: u64 = u64::from_ne_bytes([1; 8]);
    let has_below = |word: u64, limit: u64| word.wrapping_sub(limit * ONES) & !word & (0x80 * ONES) != 0;
    let has_one = |eight: &[u8; 8]| {
        let word = u64::from_ne_bytes(*eight);
        has_below(word, 0x20) | has_below(word ^ (0x7f * ONES), 1)
    };
    match text.last_chunk() {
        Some(last) => has_one(last) || text.as_chunks().0.iter().any(has_one),
        None => text.iter().any(u8::is_ascii_control),
    }
}

/// The slot of a name, 0 to [`SLOTS`] - 1: XXH3 (64 bits, seed 0) of its bytes, modulo. The same on every platform and in
/// every version.
pub fn slot_of(name: &str) -> u16 {
    u16::try_from(xxh3_64(owner_of(name).as_bytes()) % u64::from(SLOTS)).expect("a slot is below SLOTS")
}

impl fmt::Display for AppId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Borrow<str> for AppId {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl<'de> Deserialize<'de> for AppId {
    /// Only the binary layouts of nodes can name a companion.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<AppId, D::Error> {
        let parse = if deserializer.is_human_readable() { AppId::new } else { AppId::stored };
        parse(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

impl TryFrom<String> for AppId {
    type Error = AppIdError;
    fn try_from(text: String) -> Result<AppId, AppIdError> {
        AppId::new(&text)
    }
}

impl From<AppId> for String {
    fn from(app: AppId) -> String {
        app.0.as_ref().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_control_character_is_found_at_every_place() {
        for (before, after) in (0..18).flat_map(|before| (0..18).map(move |after| (before, after))) {
            let check =
                |character: char| AppId::check(&format!("{}{character}{}", "a".repeat(before), "b".repeat(after)));
            assert_eq!(['\0', '\x1f', '\x7f'].map(check), [const { Err(AppIdError::ControlCharacter) }; 3]);
            assert_eq!([' ', '~', 'é'].map(check), [const { Ok(()) }; 3]);
        }
    }

    #[test]
    fn slots_never_change() {
        let slots = ["checkout", "AAL", "app-0001", "ü"].map(slot_of);
        assert_eq!(slots, [972, 831, 878, 878]);
    }

    #[test]
    fn names_outside_the_rule_are_refused() {
        assert_eq!(AppId::new(""), Err(AppIdError::Empty));
        assert_eq!(AppId::new(&"x".repeat(257)), Err(AppIdError::TooLong));
        assert_eq!(AppId::new("a\u{7f}"), Err(AppIdError::ControlCharacter));
        assert_eq!(AppId::new("a\tb"), Err(AppIdError::ControlCharacter));
        assert!(AppId::new(&"x".repeat(256)).is_ok());
        assert!(AppId::new("a b/ü?%").is_ok());
    }
}
