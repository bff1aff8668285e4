//! Recognizes the retries of bodies that an old release has stored. It gave all requests that are identified by their body one home.
//!
//! A cluster that such a release has founded looks each body up in that home, until the home has forgotten all its requests.

use super::Error;
use super::delivery::Delivery;
use crate::request::Request;
use hourmark_model::format::{RequestId, RequestKey, WriteResult};
use std::sync::atomic::Ordering;

impl Delivery<'_> {
    /// Moves a body to the shared home if its first attempt was there, because all attempts must use the same home.
    pub(super) async fn follow_first_attempt(&self, identity: &mut RequestId) -> Result<(), Error> {
        if let RequestKey::HomedBody { hash, .. } = identity.key
            && self.began_in_shared_home(hash, identity).await?
        {
            identity.key = RequestKey::SharedBody { hash };
        }
        Ok(())
    }

    async fn began_in_shared_home(&self, hash: u64, identity: &RequestId) -> Result<bool, Error> {
        let shared = &self.intake.shared;
        if shared.is_handed_over.load(Ordering::Relaxed) || !shared.log.needs_handover() {
            return Ok(false);
        }
        let lookup = RequestId { key: RequestKey::Handover { hash }, ..*identity };
        let no_events = Request::default().take(shared.log.slots()[usize::from(lookup.key.home())]);
        match WriteResult::of_handover(self.send(no_events, Some(lookup)).await?.result) {
            WriteResult::Duplicate { .. } | WriteResult::Restored { .. } => Ok(true),
            WriteResult::Accepted => Ok(false),
            WriteResult::HandoverEnded => {
                if !shared.is_handed_over.swap(true, Ordering::Relaxed) {
                    shared.log.end_handover();
                }
                Ok(false)
            }
            WriteResult::Reused => Err(Error::SequenceReused),
            WriteResult::Expired => Err(Error::SequenceExpired),
            WriteResult::TableFull => Err(Error::TooManyProducers),
        }
    }
}
