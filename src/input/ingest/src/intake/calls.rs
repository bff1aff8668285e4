//! Accepts outgoing calls as JSON.

use super::source::{BodyHash, Content, Source, catching_panics};
use super::{Deduplication, Error, Intake, Receipt, Sent};
use crate::admission::Permit;
use crate::body::Body;
use bytes::Bytes;
use hourmark_readers::{Format, Sink, calls};
use std::sync::Arc;

/// The warning or error for a request with the calls of an app that gets no place among the callers.
pub const TOO_MANY_CALLERS: &str = "some calls are not stored: this node has had calls of too many apps without requests today \
                                    (at most 10,000 for one API key); remove IDs from the names of your apps";

/// The warning for a request that fits into its batches only without its calls.
pub const CALLS_DROPPED: &str =
    "the calls in this request are not stored, because it is too large: send fewer spans at a time";

const CALLS_OFF: &str = "this cluster does not store calls: run `hourmark settings --calls on`";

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
