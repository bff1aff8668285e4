//! The requests of switched apps that an export shows in a form that does not count: as spans, or in a histogram with an unknown name.
//!
//! They are lost only if no node gets a request histogram from their instance, which a node knows minutes later. So they are stored as a
//! request of their own. Its identity is derived from the export, because several nodes may hold attempts of the same one.

use crate::histograms::Flaw;
use crate::losses::Losses;
use hourmark_ingest::{BodyHash, Error, Intake, Source, Submission};
use hourmark_model::domain::{LossReason, SLOTS};
use hourmark_model::format::{Overflow, RequestKey};
use hourmark_readers::Sink;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// The requests of one export that may be lost.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Unreported {
    /// Identifies the export. Partitions store this hash, so it must not change.
    pub hash: u64,
    /// Each has [`Flaw::OnlySpans`] or [`Flaw::OtherMetric`].
    pub losses: Losses,
}

impl Unreported {
    /// Returns the requests that may be lost from an uncompressed export.
    pub fn new(message: &[u8], losses: Losses) -> Unreported {
        Unreported { hash: if losses.is_empty() { 0 } else { xxh3_64(message) }, losses }
    }

    /// Removes the requests that a histogram may have. `is_known` accepts the [IDs](crate::Reporter::ids) that have been seen.
    pub fn remove_reported(&mut self, is_known: impl Fn(u64) -> bool) {
        self.losses.retain(|lost| match lost.flaw {
            Flaw::OnlySpans => !lost.instance.may_be_reporter(&is_known),
            _ => !lost.instance.is_reporter(&is_known),
        });
    }

    /// Stores the requests as lost, once however many nodes call this. After an error, it is safe to call it again.
    pub async fn store(self, intake: &Intake) -> Result<(), Error> {
        let mut permit = intake.admit()?;
        permit.grow(self.bytes())?;
        let key = RequestKey::HomedBody { home: (self.hash % u64::from(SLOTS)) as u16, hash: self.hash };
        intake.submit(Submission { source: Arc::new(self), key: Some(key), is_strict: false }, permit).await.map(drop)
    }
}

impl Source for Unreported {
    fn overflow(&self) -> Overflow {
        Overflow::Merge
    }

    fn bytes(&self) -> usize {
        self.losses.memory_bytes()
    }

    /// Nodes can disagree about some instances, so the content is not hashed. The first attempt counts.
    fn read(&self, sink: &mut Sink<'_>, _: &mut BodyHash) -> Result<(), Error> {
        self.losses.write(LossReason::Histogram, sink);
        Ok(())
    }
}
