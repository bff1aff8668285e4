//! Sends the parts of one request to their partitions.

use super::{Error, Intake, Receipt};
use crate::admission::Permit;
use crate::append::AppendError;
use crate::authorization;
use crate::batcher::Outcome;
use crate::body::Body;
use crate::request::{PartitionEvents, Request};
use cluster_base::{Offset, PartitionId};
use futures::future::{TryFutureExt, try_join_all};
use hourmark_auth::Denied;
use hourmark_model::domain::{DedupResult, Identity, ProducerId, Sequence, TimeLimits};
use hourmark_model::format::Part;
use hourmark_readers::Reason;
use std::sync::Arc;
use tokio::time::Instant;

/// Sends the parts of one request to their partitions.
pub(super) struct Delivery<'a> {
    pub(super) intake: &'a Intake,
    pub(super) deadline: Instant,
    pub(super) permit: Arc<Permit>,
}

impl Delivery<'_> {
    pub(super) async fn check(&self, request: &Request) -> Result<(), Denied> {
        authorization::check(request, self.permit.allowance(), self.intake.shared.append.known_apps()).await
    }

    /// For a strict request. The scope comes first, so that mending its lines is not asked of a key that may not send them.
    pub(super) fn refuse_unless_whole(&self, request: &mut Request) -> Result<bool, Denied> {
        authorization::check_scope(request, self.permit.allowance())?;
        Ok(request.refuse_unless_whole())
    }

    pub(super) async fn deliver_identified(
        &self,
        body: Body,
        limits: TimeLimits,
        producer: (ProducerId, Sequence),
    ) -> Result<Receipt, Error> {
        let (request, identity, receipt) = self.send_to_home(body, limits, producer).await?;
        self.deliver(request, Some(identity), receipt).await
    }

    /// Reads a request and sends the home partition its part. Returns the parts for the other partitions, the identity that they are
    /// sent with, and the receipt so far.
    async fn send_to_home(
        &self,
        body: Body,
        limits: TimeLimits,
        (producer, sequence): (ProducerId, Sequence),
    ) -> Result<(Request, Identity, Receipt), Error> {
        let slots = self.intake.shared.append.slots();
        let home = slots[usize::from(producer.slot())];
        let expiry = self.intake.shared.append.expiry();
        let (mut request, body_hash) = self.intake.read(body.clone(), limits, slots.clone()).await?;
        let mut identity = Identity { producer, sequence, body_hash, limits };
        if body.is_strict && self.refuse_unless_whole(&mut request)? {
            // No partition hears of it, so the sequence is free for the mended body.
            return Ok((request, identity, Receipt::default()));
        }
        self.check(&request).await?;
        if let Some(expiry) = expiry.as_ref().filter(|_| request.rejections.count > 0) {
            let kept_from = request.oldest().unwrap_or(limits.latest).min(expiry.all_kept_from());
            identity.limits.earliest = limits.earliest.max(kept_from);
        }
        let part = request.take(home);
        let mut events = part.events;
        let outcome = self.send(part, Some(identity.clone())).await?;
        if let DedupResult::Duplicate { limits: first, .. } = outcome.verdict
            && first != identity.limits
        {
            // A retry must consist of the same events as the first attempt, in all partitions.
            // Lines that are still expired are left to the retention, so that they get its code again.
            let is_longer_now = identity.limits.earliest < first.earliest;
            let earliest = if is_longer_now { first.earliest } else { first.earliest.min(limits.earliest) };
            (request, _) = self.intake.read(body, TimeLimits { earliest, ..first }, slots.clone()).await?;
            authorization::check_scope(&request, self.permit.allowance())?;
            identity.limits = first;
            events = request.take(home).events;
        }
        if expiry.is_some() && request.rejections.may_have(Reason::Expired) {
            // Under a longer retention a retry has events for partitions that get none now. They must know the sequence by then, or they
            // would count lines that the client was told to send anew.
            request.include(slots.iter().copied().filter(|partition| *partition != home).collect());
        }
        let mut receipt = Receipt::default();
        receipt.add(home, events, outcome)?;
        Ok((request, identity, receipt))
    }

    /// Sends each partition its part, and adds the outcomes to `receipt`.
    pub(super) async fn deliver(
        &self,
        request: Request,
        identity: Option<Identity>,
        mut receipt: Receipt,
    ) -> Result<Receipt, Error> {
        receipt.rejections = request.rejections;
        let parts = request.partitions.into_iter().map(|part| {
            let (partition, events) = (part.partition, part.events);
            self.send(part, identity.clone()).map_ok(move |outcome| (partition, events, outcome))
        });
        for (partition, events, outcome) in try_join_all(parts).await? {
            receipt.add(partition, events, outcome).map_err(|error| match error {
                // The home partition has accepted the sequence already.
                Error::SequenceExpired | Error::SequenceReused if identity.is_some() => Error::PartlyRefused,
                error => error,
            })?;
        }
        Ok(receipt)
    }

    fn send(
        &self,
        part: PartitionEvents,
        identity: Option<Identity>,
    ) -> impl Future<Output = Result<Outcome, AppendError>> + use<> {
        let PartitionEvents { partition, events, batch } = part;
        let part = Part { identity, events, batch };
        self.intake.batcher(partition).send(part, self.deadline, self.permit.clone())
    }
}

impl Receipt {
    /// Adds the outcome of a part with this many events.
    fn add(&mut self, partition: PartitionId, events: u32, outcome: Outcome) -> Result<(), Error> {
        match outcome.verdict {
            DedupResult::Accepted => self.accepted += u64::from(events),
            DedupResult::Duplicate { .. } => self.duplicate += u64::from(events),
            DedupResult::Reused => return Err(Error::SequenceReused),
            DedupResult::Expired => return Err(Error::SequenceExpired),
            DedupResult::TableFull => return Err(Error::TooManyProducers),
        }
        if events > 0 {
            self.token.add(partition, Offset(outcome.offset));
        }
        Ok(())
    }
}
