//! Accepts outgoing calls as JSON, and bounds the number of apps that have nothing but calls.

use super::source::{BodyHash, Content, Source, catching_panics};
use super::{Error, Intake, Receipt, Sent, Shared, Submission};
use crate::admission::Permit;
use crate::body::Body;
use bytes::Bytes;
use cluster_base::environment::lock;
use hourmark_model::domain::{EventTime, Hour, ProducerId, Sequence};
use hourmark_readers::{Format, Sink, calls};
use std::collections::BTreeSet;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// `apps_max` counts only apps with requests, so other callers need a limit of their own. [`TOO_MANY_CALLERS`] names it.
const CALLERS_MAX: usize = 10_000;

pub(super) const TOO_MANY_CALLERS: &str = "some calls are not stored: this node has had calls of 10,000 apps without requests today; \
                                           remove IDs from the names of your apps";

const CALLS_OFF: &str = "this cluster does not store calls: upgrade all nodes, and run `hourmark settings --calls on`";

/// The hashes of the callers without requests that this node has admitted on one day.
#[derive(Default)]
pub(super) struct Callers {
    day: Hour,
    hashes: BTreeSet<u64>,
}

struct JsonCalls(Bytes);

impl Intake {
    /// Like [`Intake::accept`] for outgoing calls. Not part of the stable interface.
    #[doc(hidden)]
    pub async fn accept_calls(
        &self,
        sent: Sent,
        producer: Option<(ProducerId, Sequence)>,
        permit: Permit,
    ) -> Result<Receipt, Error> {
        let Sent { encoding, bytes, is_strict, .. } = sent;
        let (body, permit) = self.decompress(Body { format: Format::Json, encoding, bytes, is_strict }, permit).await?;
        self.submit(Submission { source: Arc::new(JsonCalls(body.bytes)), producer, is_strict }, permit).await
    }
}

impl Shared {
    pub(super) fn has_room_for_caller(&self, app: &str) -> bool {
        let has_requests = self.log.known_apps().is_some_and(|known| known.unknown([app].into_iter()).is_empty());
        has_requests || lock(&self.callers).admit(app, EventTime(self.environment.clock.now_ms()).hour().day())
    }
}

impl Callers {
    fn admit(&mut self, app: &str, day: Hour) -> bool {
        if day != self.day {
            *self = Callers { day, hashes: BTreeSet::new() };
        }
        let hash = xxh3_64(app.as_bytes());
        self.hashes.contains(&hash) || (self.hashes.len() < CALLERS_MAX && self.hashes.insert(hash))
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

    #[test]
    fn callers_keep_their_place_and_further_ones_wait_for_the_next_day() {
        let mut callers = Callers::default();
        assert!((0..CALLERS_MAX).all(|number| callers.admit(&number.to_string(), Hour(0))));
        assert_eq!(
            [("7", 0), ("new", 0), ("new", 24)].map(|(app, day)| callers.admit(app, Hour(day))),
            [true, false, true]
        );
    }
}
