//! What belongs to an app besides its requests is stored as the events of a *companion*, a hidden app. One has the app's outgoing calls
//! (decision 35), and one its [lost requests](super::Loss).
//!
//! A companion's name is that of its *owner* and a control character, which no client can write. It sorts directly after its owner.
//!
//! The routes of calls are their targets. The operation of a call is a label that takes the place of the version, so it is stored in the
//! series of its target, and a call costs one cell with or without it.

/// What the name of the companion with the losses ends with.
pub const LOSSES_SUFFIX: char = '\u{1e}';

/// What the name of the companion with the calls ends with.
pub const CALLS_SUFFIX: char = '\u{1f}';

/// What the events of a stored app are, in the order of the names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppKind {
    /// The requests that an app has served.
    Requests,
    /// Its lost requests.
    Losses,
    /// Its outgoing calls.
    Calls,
}

impl AppKind {
    /// Returns the kind of a stored name.
    #[inline]
    pub fn of(name: &str) -> AppKind {
        match name.as_bytes().last().map(|last| char::from(*last)) {
            Some(LOSSES_SUFFIX) => AppKind::Losses,
            Some(CALLS_SUFFIX) => AppKind::Calls,
            _ => AppKind::Requests,
        }
    }

    /// Returns what follows the owner in a stored name.
    pub fn suffix(self) -> Option<char> {
        match self {
            AppKind::Requests => None,
            AppKind::Losses => Some(LOSSES_SUFFIX),
            AppKind::Calls => Some(CALLS_SUFFIX),
        }
    }
}

/// Returns whether a stored name is that of a companion.
#[inline]
pub fn is_companion(name: &str) -> bool {
    AppKind::of(name) != AppKind::Requests
}

/// Returns the app to which a stored name belongs.
#[inline]
pub fn owner_of(name: &str) -> &str {
    if is_companion(name) { &name[..name.len() - 1] } else { name }
}
