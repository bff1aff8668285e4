//! Accepts outgoing calls as JSON, and bounds the number of apps that have nothing but calls.

use super::source::{BodyHash, Content, Source, catching_panics};
use super::{Deduplication, Error, Intake, Receipt, Sent, Shared};
use crate::admission::Permit;
use crate::body::Body;
use bytes::Bytes;
use cluster_base::environment::lock;
use hourmark_model::domain::{EventTime, Hour};
use hourmark_readers::{Format, Sink, calls};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// `apps_max` counts only apps with requests, so other callers need a limit of their own. One key gets at most half of the places that
/// the others have left. [`TOO_MANY_CALLERS`] names that half.
const CALLERS_MAX: usize = 20_000;

/// The warning or error for a request with the calls of an app that gets no place among the callers.
pub const TOO_MANY_CALLERS: &str = "some calls are not stored: this node has had calls of too many apps without requests today \
                                    (at most 10,000 for one API key); remove IDs from the names of your apps";

/// The warning for a request that fits into its batches only without its calls.
pub const CALLS_DROPPED: &str =
    "the calls in this request are not stored, because it is too large: send fewer spans at a time";

const CALLS_OFF: &str = "this cluster does not store calls: run `hourmark settings --calls on`";

/// The hashes of the callers without requests that this node has admitted on one day.
#[derive(Default)]
pub(super) struct Callers {
    day: Hour,
    hashes: BTreeSet<u64>,
    /// How many of them each key has added, by its name. Requests without a key share the empty name.
    counts: BTreeMap<String, usize>,
}

struct JsonCalls(Bytes);

impl Intake {
    /// Like [`Intake::submit`] for outgoing calls.
    pub async fn accept_calls(
        &self,
        sent: Sent,
        deduplication: Deduplication,
        permit: Permit,
    ) -> Result<Receipt, Error> {
        let (sent, permit, identity) = self.identify(sent, deduplication, None, permit).await?;
        let Sent { encoding, bytes, is_strict, .. } = sent;
        let (body, permit) = self.decompress(Body { format: Format::Json, encoding, bytes }, permit).await?;
        self.begin(Arc::new(JsonCalls(body.bytes)), identity, is_strict, permit).await?.deliver().await
    }

    /// Returns whether an app has had requests, for a writer that reads spans into its own sink.
    pub fn has_requests(&self, app: &str) -> bool {
        self.shared.has_requests(app)
    }

    /// Returns whether such a writer may keep the calls of an app. It counts as a sender without a key.
    pub fn admits_caller(&self, app: &str) -> bool {
        self.shared.has_room_for_caller(app, "")
    }
}

impl Shared {
    /// Returns whether this node knows that an app has requests.
    pub(super) fn has_requests(&self, app: &str) -> bool {
        self.log.known_apps().is_some_and(|known| known.unknown([app].into_iter()).is_empty())
    }

    pub(super) fn has_room_for_caller(&self, app: &str, key: &str) -> bool {
        self.has_requests(app)
            || lock(&self.callers).admit(app, key, EventTime(self.environment.clock.now_ms()).hour().day())
    }
}

impl Callers {
    fn admit(&mut self, app: &str, key: &str, day: Hour) -> bool {
        if day != self.day {
            *self = Callers { day, ..Callers::default() };
        }
        let hash = xxh3_64(app.as_bytes());
        if self.hashes.contains(&hash) {
            return true;
        }
        let count = self.counts.entry(key.to_owned()).or_default();
        if *count >= CALLERS_MAX - self.hashes.len() {
            return false;
        }
        *count += 1;
        self.hashes.insert(hash)
    }
}

impl Source for JsonCalls {
    fn bytes(&self) -> usize {
        self.0.len()
    }

    fn content(&self) -> Content {
        Content::Calls
    }

    fn read(&self, sink: &mut Sink<'_>, hash: &mut BodyHash) -> Result<(), Error> {
        if !sink.keeps_calls() {
            return Err(Error::Unsupported(CALLS_OFF.to_owned()));
        }
        hash.update(b"\0calls");
        hash.update(&self.0);
        catching_panics(|| calls::read_json(&self.0, sink).map_err(Error::Unread))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many new callers a key gets admitted.
    fn fill(callers: &mut Callers, key: &str) -> usize {
        (0..CALLERS_MAX).take_while(|number| callers.admit(&format!("{key}{number}"), key, Hour(0))).count()
    }

    #[test]
    fn callers_keep_their_place_and_further_ones_wait_for_the_next_day() {
        let mut callers = Callers::default();
        assert_eq!(fill(&mut callers, ""), 10_000);
        assert_eq!(
            [("7", 0), ("new", 0), ("new", 24)].map(|(app, day)| callers.admit(app, "", Hour(day))),
            [true, false, true]
        );
    }

    #[test]
    fn a_key_leaves_room_for_the_callers_of_other_keys() {
        let mut callers = Callers::default();
        assert_eq!(["a", "b", "c"].map(|key| fill(&mut callers, key)), [10_000, 5000, 2500]);
    }
}
