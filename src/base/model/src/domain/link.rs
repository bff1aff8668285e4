//! A *link* is a hash of a span ID that a call shares with the request that it causes. It proves which app is behind a target.
//!
//! Both sides keep their lowest links. A link that is low among a target's calls is probably also low among the requests of its route.

use super::EventTime;
use super::exemplar::WINDOW_MS;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// How many links are kept for each route or target and five minutes.
pub const LINKS_KEPT: usize = 4;

/// The target of the calls with which a sidecar passes requests on. It is shown only if links prove which app that is.
pub const OWN_APP_TARGET: &str = "(own app)";

/// The link of one event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Link {
    /// The number of its five minutes since the epoch.
    pub window: u64,
    /// See [`Link::hash_of`].
    pub hash: u64,
}

impl Link {
    /// Returns the hash for the span of a call. It is stored, so it must not change. IDs of zero are invalid.
    #[inline]
    pub fn hash_of(trace: u128, span: u64) -> Option<u64> {
        (trace != 0 && span != 0).then(|| xxh3_64_with_seed(&trace.to_le_bytes(), span))
    }

    /// Returns the link of an event at this time.
    #[inline]
    pub fn at(time: EventTime, hash: u64) -> Link {
        Link { window: time.0 / WINDOW_MS, hash }
    }

    /// Returns the start of its window.
    pub fn time(self) -> EventTime {
        EventTime(self.window.saturating_mul(WINDOW_MS))
    }
}
