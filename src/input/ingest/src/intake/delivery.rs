//! Sends the parts of one request to their partitions, so that each event counts exactly once.
//!
//! A request without an identity sends all its parts concurrently. A request with an identity takes two steps:
//!
//! 1. The producer's home partition gets its part, even an empty one, and decides whether the sequence is new, a duplicate, reused or
//!    expired. The last two end the request before any other partition has seen it.
//! 2. The other partitions get their parts. This also happens for a duplicate, because the earlier attempt may have stopped after
//!    step 1. Each partition deduplicates its own part.
//!
//! Deduplication works on whole parts, so every attempt must send a partition the same events. The body is the same, but the clock and
//! the retention may have changed. [`limits_to_store`], [`parsing_for_retry`] and [`announce_to_all_partitions`] handle these cases.
//! The setting `split_environments` may have changed too, so a retry also uses the [`Naming`] of its first attempt.
//!
//! If a restored backup has only some events of a request, the other events take both steps again, see [`Delivery::deliver_remainder`].
//!
//! These invariants are asserted:
//!
//! - The home partition has decided on the sequence before any other part is sent.
//! - An attempt sends each partition at most one part under the same identity.
//! - The receipt reports each event exactly once, as accepted or as a duplicate.

use super::Content;
use super::body_identity::Identity;
use super::distinctive::is_distinctive;
use super::source::{Hashing, Source};
use super::unanswered::Attempt;
use super::{Error, Intake, Receipt};
use crate::admission::Permit;
use crate::authorization;
use crate::batcher::Outcome;
use crate::lane::Lane;
use crate::log::AppendError;
use crate::request::{PartitionEvents, Request};
use cluster_base::environment::lock;
use cluster_base::{Offset, PartitionId};
use futures::future::{TryFutureExt, try_join_all};
use hourmark_auth::Denied;
use hourmark_model::domain::{Coverage, Expiry, Hour, SLOTS, TimeLimits};
use hourmark_model::format::{Naming, Parsing, Part, RequestId, RequestKey, WriteId, WriteResult};
use hourmark_readers::Reason;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The warning for a duplicate whose client has not asked for deduplication.
const PRESUMED_RETRY: &str = "the same body was sent before, so it was treated as a retry and counts once; to count every \
                              request, add deduplicate=false to the URL";

/// The delivery of one request.
pub(super) struct Delivery<'a> {
    pub(super) intake: &'a Intake,
    /// See [`Submission::is_strict`](super::Submission::is_strict).
    pub(super) is_strict: bool,
    /// Whether it is a piece of a request that has passed the quotas and the limit of apps.
    pub(super) is_prepaid: bool,
    pub(super) content: Content,
    /// When the request fails if a part is not durable yet.
    pub(super) deadline: Instant,
    /// The number of events in the request, which selects the [`Lane`] of its parts. Set by [`Delivery::check`].
    pub(super) events: u64,
    /// The tick for which the request's next part waits. Only its first part can wait. The other parts follow that tick, so they are
    /// batched with those of other requests anyway.
    pub(super) tick: Mutex<Option<Instant>>,
    /// The request's share of the node's memory budget. Each part holds it until the part has an outcome.
    pub(super) permit: Arc<Permit>,
}

/// A request of which a restored backup has some or all events.
struct Restored {
    source: Arc<dyn Source>,
    /// Its parsing is that of the first attempt.
    identity: RequestId,
    /// How this attempt is parsed.
    retry_parsing: Parsing,
    coverage: Coverage,
}

/// A request whose sequence the home partition has accepted, now or in an earlier attempt.
struct HomeDecision {
    home: PartitionId,
    /// The identity as the home partition has stored it.
    identity: RequestId,
    /// The receipt for the home partition's part.
    receipt: Receipt,
    /// The parts for the other partitions.
    remaining: Request,
    /// The number of events in all parts, including that of the home partition.
    events_total: u64,
}

/// A request that has passed all checks, and of which nothing is stored yet.
pub struct Checked<'a> {
    delivery: Delivery<'a>,
    request: Request,
    /// `None` for a request without an identity, and for a strict request with invalid lines. No partition sees the latter, so the client
    /// can reuse its sequence for the fixed body.
    identified: Option<Identified>,
    /// Whether the identity is the hash of the body, although the client has not asked for deduplication.
    is_presumed: bool,
    /// Keeps a random identity for the retry.
    attempt: Option<Attempt<'a>>,
}

/// What is needed to recognise a retry, and to parse it again.
struct Identified {
    source: Arc<dyn Source>,
    hashing: Hashing,
    /// Its limits are those of this node's clock.
    identity: RequestId,
}

impl Checked<'_> {
    /// Returns whether the request will wait for a tick.
    pub fn is_paced(&self) -> bool {
        lock(&self.delivery.tick).is_some()
    }

    /// Returns the events and the rejected lines, by this node's clock.
    pub fn request(&self) -> &Request {
        &self.request
    }

    /// Lets the client use its sequence for another request. This one is then recognized by its sequence and its body together.
    pub fn without_sequence(mut self) -> Self {
        self.identified.take_if(|_| self.request.partitions.is_empty());
        if let Some(Identified { identity, .. }) = &mut self.identified {
            // A remainder has a name that only this sequence of this producer has.
            let (name, _) = identity.remainder().key.into_stored();
            let hash = xxh3_64_with_seed(name.as_str().as_bytes(), identity.body_hash);
            identity.key = RequestKey::HomedBody { home: identity.key.home(), hash };
        }
        self
    }

    /// Stores the events, and returns when they are durable. Without an identity, they count again if the client sends them again.
    pub async fn deliver(self) -> Result<Receipt, Error> {
        let Checked { delivery, request, identified, is_presumed, attempt } = self;
        let mut receipt = match identified {
            None => delivery.deliver_anonymous(request).await?,
            // Boxed, because it is large.
            Some(identified) => Box::pin(delivery.deliver_identified(request, identified)).await?,
        };
        attempt.into_iter().for_each(Attempt::answer);
        if is_presumed && receipt.duplicate > 0 {
            receipt.rejections.warnings.push(PRESUMED_RETRY.to_owned());
        }
        authorization::unname_others(&mut receipt.rejections, delivery.permit.allowance());
        if delivery.content != Content::Calls {
            let metrics = &delivery.intake.shared.metrics;
            metrics.accepted.inc_by(receipt.accepted);
            metrics.duplicate.inc_by(receipt.duplicate);
            delivery.intake.count(&receipt.rejections);
        }
        Ok(receipt)
    }
}

impl<'a> Delivery<'a> {
    /// Parses a request, and checks it against its key and the cluster's limits.
    pub(super) async fn check(
        mut self,
        source: Arc<dyn Source>,
        parsing: Parsing,
        identity: Identity,
    ) -> Result<Checked<'a>, Error> {
        let slots = self.intake.shared.log.slots();
        // A tentative key is a hash of the body already, and no client can have chosen it for another body.
        let hashing = if matches!(identity, Identity::Certain(_)) { Hashing::Needed } else { Hashing::Skipped };
        let (mut request, body_hash, naming) =
            self.intake.read(source.clone(), hashing, parsing, slots, &self.permit, self.deadline).await?;
        let is_refused = self.is_strict && self.reject_unless_all_valid(&mut request)?;
        assert!(!is_refused || request.partitions.is_empty(), "a rejected strict request must not keep any part");
        self.intake.confirm_time(request.partitions.iter().map(|part| &part.batch), self.deadline).await?;
        self.authorize(&request).await?;
        let (key, attempt) = match identity {
            _ if is_refused => (None, None),
            Identity::None => (None, None),
            Identity::Certain(key) => (Some(key), None),
            Identity::Tentative(key, body) if is_distinctive(&request, &body) => (Some(key), None),
            Identity::Tentative(key, _) => self.begin_attempt(&key, &request).unzip(),
        };
        let is_presumed = hashing == Hashing::Skipped && attempt.is_none();
        self.events = self.content.count(&request.partitions);
        self.tick = Mutex::new(if source.may_wait() { self.intake.next_tick() } else { None });
        let identified = key.map(|key| Identified {
            source,
            hashing,
            identity: RequestId { key, body_hash, parsing: Parsing { naming, ..parsing } },
        });
        Ok(Checked { delivery: self, request, identified, is_presumed, attempt })
    }

    /// Returns the random identity of a request that is not distinctive; `None` if it has no events. `of_body` is the key of its body.
    fn begin_attempt(&self, of_body: &RequestKey, request: &Request) -> Option<(RequestKey, Attempt<'a>)> {
        let RequestKey::HomedBody { hash, .. } = *of_body else { panic!("{of_body:?} is not the identity of a body") };
        let shared = &self.intake.shared;
        // Only this node must find the home again, so it can be a partition that gets events anyway, which saves a round.
        let first = request.partitions.first()?.partition;
        let (home, _) = (0..SLOTS).zip(&*shared.log.slots()).find(|(_, partition)| **partition == first)?;
        let random = || RequestKey::HomedBody { home, hash: shared.environment.entropy.next_u64() };
        let (attempt, key) = shared.unanswered.begin(hash, random);
        Some((key, attempt))
    }

    async fn deliver_anonymous(&self, request: Request) -> Result<Receipt, Error> {
        let events_total = self.content.count(&request.partitions);
        let receipt = self.send_parts(request, None, Receipt::default()).await?;
        receipt.assert_accounts_for(events_total);
        Ok(receipt)
    }

    /// Delivers a request with an identity: first to the home partition, then to the others.
    async fn deliver_identified(&self, request: Request, identified: Identified) -> Result<Receipt, Error> {
        let HomeDecision { home, identity, receipt, remaining, events_total } =
            match self.send_to_home(request, identified).await? {
                ControlFlow::Continue(decision) => decision,
                // Boxed, because it is large and only retries across a restore need it.
                ControlFlow::Break(restored) => return Box::pin(self.deliver_remainder(restored)).await,
            };
        assert!(
            remaining.partitions.iter().all(|part| part.partition != home),
            "the home partition {home:?} must have decided on its part before the other parts are sent"
        );
        let receipt = self.send_parts(remaining, Some(identity), receipt).await?;
        receipt.assert_accounts_for(events_total);
        Ok(receipt)
    }

    /// Sends the home partition its part, and waits for the decision on the sequence. Breaks if a restored backup has the request.
    async fn send_to_home(
        &self,
        mut request: Request,
        identified: Identified,
    ) -> Result<ControlFlow<Restored, HomeDecision>, Error> {
        let Identified { source, hashing, mut identity } = identified;
        self.follow_first_attempt(&mut identity).await?;
        let slots = self.intake.shared.log.slots();
        let home = slots[usize::from(identity.key.home())];
        let expiry = self.intake.shared.log.expiry();

        let clock_limits = identity.parsing.limits;
        identity.parsing.limits = limits_to_store(&request, clock_limits, expiry.as_deref());
        let proposed = identity.parsing;
        let mut events_total = self.content.count(&request.partitions);
        let home_part = request.take(home);
        let mut home_events = self.content.count_in(&home_part);
        let home_losses = home_part.lost_hours();
        let outcome = self.send(home_part, Some(identity.clone())).await?;
        let result = WriteResult::from(outcome.result);

        if let WriteResult::Restored { coverage, parsing: first } = result {
            identity.parsing = first;
            let retry_parsing = parsing_for_retry(first, clock_limits, proposed);
            return Ok(ControlFlow::Break(Restored { source, identity, retry_parsing, coverage }));
        }

        // A retry must have the same events as the first attempt in all partitions. If that attempt was parsed differently, the body is
        // parsed again. The home partition has its events already, so its new part is only counted for the receipt.
        if let WriteResult::Duplicate { parsing: first, .. } = result
            && first != proposed
        {
            let retry_parsing = parsing_for_retry(first, clock_limits, proposed);
            let (reparsed, reparsed_hash, _) = self
                .intake
                .read(source.clone(), hashing, retry_parsing, slots.clone(), &self.permit, self.deadline)
                .await?;
            assert_eq!(reparsed_hash, identity.body_hash, "the hash of a body must not depend on the time limits");
            // Other limits may let in events of other apps. The quota was charged already.
            authorization::check_scope(&reparsed, self.permit.allowance())?;
            request = reparsed;
            identity.parsing = first;
            events_total = self.content.count(&request.partitions);
            home_events = self.content.count_in(&request.take(home));
        }

        let mut receipt = Receipt::default();
        receipt.add(home, home_events, home_losses, outcome)?;
        assert!(
            matches!(result, WriteResult::Accepted | WriteResult::Duplicate { .. }),
            "the request must end here, because the home partition has decided {result:?}"
        );

        // A file that is sent again with another `--label` is a duplicate, although its events may then belong to other partitions.
        let may_move = identity.parsing.naming == Naming::ByEnvironment
            && source.hash_omits_labels()
            && !matches!(identity.key, RequestKey::SharedBody { .. } | RequestKey::HomedBody { .. });
        if may_move || (expiry.is_some() && request.rejections.may_have(Reason::Expired)) {
            announce_to_all_partitions(&mut request, &slots, home);
        }
        Ok(ControlFlow::Continue(HomeDecision { home, identity, receipt, remaining: request, events_total }))
    }

    /// Reports the events that the backup has as duplicates, and delivers the others under [`RequestId::remainder`].
    ///
    /// After a further restore the remainder has a coverage too, and so a remainder of its own.
    async fn deliver_remainder(&self, restored: Restored) -> Result<Receipt, Error> {
        let Restored { source, mut identity, retry_parsing, mut coverage } = restored;
        let slots = self.intake.shared.log.slots();
        // Covered slots get IDs from `SLOTS` on, which no partition has. One ID for all of them could exceed the limit of a batch.
        let mut targets = slots.to_vec();
        loop {
            for (slot, target) in (0..SLOTS).zip(&mut targets) {
                if coverage.covers(slot).ok_or(Error::SequenceExpired)? && target.0 < SLOTS {
                    target.0 += SLOTS;
                }
            }
            let table = Arc::from(targets.as_slice());
            let (mut request, ..) = self
                .intake
                .read(source.clone(), Hashing::Skipped, retry_parsing, table, &self.permit, self.deadline)
                .await?;
            // Other limits may let in events of other apps. The quota was charged already.
            authorization::check_scope(&request, self.permit.allowance())?;
            let events_total = self.content.count(&request.partitions);
            request.partitions.retain(|part| part.partition.0 < SLOTS);
            let mut receipt =
                Receipt { duplicate: events_total - self.content.count(&request.partitions), ..Receipt::default() };
            if !request.partitions.is_empty() {
                identity = identity.remainder();
                let home = slots[usize::from(identity.key.home())];
                let home_part = request.take(home);
                let home_events = self.content.count_in(&home_part);
                let home_losses = home_part.lost_hours();
                let outcome = self.send(home_part, Some(identity.clone())).await?;
                if let WriteResult::Restored { coverage: next, .. } = outcome.result.into() {
                    coverage = next;
                    continue;
                }
                receipt.add(home, home_events, home_losses, outcome)?;
            }
            let receipt = self.send_parts(request, Some(identity), receipt).await?;
            receipt.assert_accounts_for(events_total);
            return Ok(receipt);
        }
    }

    /// Sends all parts of `request` concurrently, and adds their outcomes to `receipt`.
    async fn send_parts(
        &self,
        request: Request,
        identity: Option<RequestId>,
        mut receipt: Receipt,
    ) -> Result<Receipt, Error> {
        // A partition would treat a second part with the same identity as a duplicate, and drop its events.
        assert!(
            request.partitions.is_sorted_by(|part, next| part.partition < next.partition),
            "each partition must get at most one part: {:?}",
            request.partitions.iter().map(|part| part.partition).collect::<Vec<_>>()
        );
        receipt.rejections = request.rejections;
        let sends = request.partitions.into_iter().map(|part| {
            let (partition, events) = (part.partition, self.content.count_in(&part));
            let losses = part.lost_hours();
            self.send(part, identity.clone()).map_ok(move |outcome| (partition, events, losses, outcome))
        });
        for (partition, events, losses, outcome) in try_join_all(sends).await? {
            receipt.add(partition, events, losses, outcome).map_err(|error| match error {
                // These two errors promise that this attempt stored nothing, but the home partition has accepted its part.
                Error::SequenceExpired | Error::SequenceReused if identity.is_some() => Error::PartlyRefused,
                error => error,
            })?;
        }
        Ok(receipt)
    }

    /// Checks the request against its key's scope and quotas and the cluster's limit of apps, and charges the quotas.
    pub(super) async fn authorize(&self, request: &Request) -> Result<(), Denied> {
        if self.is_prepaid {
            return authorization::check_scope(request, self.permit.allowance());
        }
        // Each stored loss costs as much as an event, or rejected lines could fill a disk beyond any quota.
        let losses: u64 = request.partitions.iter().map(|part| u64::from(part.losses)).sum();
        authorization::check(
            request,
            self.content.count(&request.partitions) + losses,
            self.permit.allowance(),
            self.intake.shared.log.known_apps(),
        )
        .await
    }

    /// Removes all events of a strict request if one of its lines is invalid, and returns whether that was the case.
    ///
    /// The scope is checked first, so that a client is not told to fix lines that its key may not send anyway.
    fn reject_unless_all_valid(&self, request: &mut Request) -> Result<bool, Denied> {
        authorization::check_scope(request, self.permit.allowance())?;
        Ok(request.refuse_unless_whole())
    }

    /// Hands one part to the batcher of its partition.
    pub(super) fn send(
        &self,
        part: PartitionEvents,
        identity: Option<RequestId>,
    ) -> impl Future<Output = Result<Outcome, AppendError>> + use<> {
        self.send_as(part, identity.map(WriteId::Request))
    }

    /// Like [`Delivery::send`] with any kind of identity.
    pub(super) fn send_as(
        &self,
        part: PartitionEvents,
        identity: Option<WriteId>,
    ) -> impl Future<Output = Result<Outcome, AppendError>> + use<> {
        let PartitionEvents { partition, events, batch, .. } = part;
        let part = Part { identity, events, batch };
        let lane = Lane::of(self.events, part.content_bytes());
        let tick = lock(&self.tick).take_if(|_| lane == Lane::Live);
        let lane = if tick.is_some() { Lane::Paced } else { lane };
        self.intake.batcher(partition, lane).send(part, tick, self.deadline, self.permit.clone())
    }
}

/// Returns the time limits that the home partition stores for retries. `clock_limits`: those that `request` was parsed with.
///
/// If the retention has rejected lines and is extended before a retry, the retry would have more events than this attempt. So the lower
/// limit is raised as far as possible: up to the oldest accepted event, but not beyond the time from which all apps are retained.
fn limits_to_store(request: &Request, clock_limits: TimeLimits, expiry: Option<&Expiry>) -> TimeLimits {
    let Some(expiry) = expiry else { return clock_limits };
    if request.rejections.count == 0 {
        return clock_limits;
    }
    let oldest_accepted = request.oldest().unwrap_or(clock_limits.latest);
    let kept_from = oldest_accepted.min(expiry.all_kept_from());
    TimeLimits { earliest: clock_limits.earliest.max(kept_from), ..clock_limits }
}

/// Returns how a retry is parsed again.
///
/// `first`: what the first attempt stored. `clock_limits`: what this node's clock allows now. `proposed`: what this attempt would have
/// stored if it had been the first.
fn parsing_for_retry(first: Parsing, clock_limits: TimeLimits, proposed: Parsing) -> Parsing {
    // Other names have other retentions, so `proposed` says nothing about the apps of the first attempt.
    if first.naming != proposed.naming {
        return first;
    }
    let accepts_older_events_now = proposed.limits.earliest < first.limits.earliest;
    if accepts_older_events_now {
        return first;
    }
    // Lines that are still expired are left to the retention check, so that they get the error code `expired` again.
    let earliest = first.limits.earliest.min(clock_limits.earliest);
    Parsing { limits: TimeLimits { earliest, ..first.limits }, ..first }
}

/// Gives every partition except `home` a part, even an empty one, so that all of them record the sequence.
///
/// Requests with expired lines need this. After the retention is extended, a retry may have events for partitions that get none now.
/// Unless those know the sequence, they would count lines that the client was told to send in a new request.
fn announce_to_all_partitions(request: &mut Request, slots: &[PartitionId], home: PartitionId) {
    let others = slots.iter().copied().filter(|partition| *partition != home);
    request.include(others.collect());
}

impl Receipt {
    /// Asserts that each of the request's events is reported exactly once.
    fn assert_accounts_for(&self, events_total: u64) {
        let Receipt { accepted, duplicate, .. } = self;
        assert_eq!(
            accepted + duplicate,
            events_total,
            "the receipt must report each event once, but has {accepted} accepted and {duplicate} duplicate"
        );
    }

    /// Adds the outcome of a part with this many events, and with losses in these hours. Fails if the partition has rejected the part.
    fn add(
        &mut self,
        partition: PartitionId,
        events: u32,
        losses: Vec<(String, Hour)>,
        outcome: Outcome,
    ) -> Result<(), Error> {
        let result = WriteResult::from(outcome.result);
        match result {
            WriteResult::Accepted => {
                self.accepted += u64::from(events);
                self.losses.extend(losses);
            }
            WriteResult::Duplicate { .. } | WriteResult::Restored { .. } => self.duplicate += u64::from(events),
            WriteResult::Reused | WriteResult::HandoverEnded => return Err(Error::SequenceReused),
            WriteResult::Expired => return Err(Error::SequenceExpired),
            WriteResult::TableFull => return Err(Error::TooManyProducers),
        }
        // Restored events have no offset, and every query includes them.
        if events > 0 && !matches!(result, WriteResult::Restored { .. }) {
            self.token.add(partition, Offset(outcome.offset));
        }
        Ok(())
    }
}
