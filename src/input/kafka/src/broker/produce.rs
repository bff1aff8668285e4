//! Submits the batches of a `Produce` request, and translates the outcomes to Kafka's error codes.

use super::context::{Context, Pass, Peer};
use super::runs::{Runs, Turn};
use super::unsupported::NO_TRANSACTIONS;
use crate::codec::{ErrorCode, Malformed, ProducePartition, ProduceRequest, ProduceResponse, ProducedPartition, Topic};
use crate::records::{self, RecordBatch};
use crate::values::{Mapper, Values};
use bytes::Bytes;
use cluster_base::environment::lock;
use futures::future::join_all;
use hourmark_auth::{Account, Denied, RequestQuota};
use hourmark_ingest::{AppendError, Confirmation, Error, Overloaded, Permit, Request, Source, Submission};
use hourmark_metrics::Resource;
use hourmark_readers::Reason;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// Uncompressed batches up to this size are converted on the async thread, where the write path also parses them.
const INLINE_BYTES_MAX: usize = 32 * 1024;

/// The lines of a batch are reserved in the node's budget in steps of this size.
const STEP_BYTES: usize = 64 * 1024;

/// Each attempt parses the batch again, so attempts must not follow each other too closely.
const QUOTA_WAIT_MIN: Duration = Duration::from_millis(5);

/// Clients retry after this error, which says that nothing was stored.
const RETRY: ErrorCode = ErrorCode::NOT_ENOUGH_REPLICAS;

/// From this version of `Produce` on, the protocol has errors for invalid records, and clients handle them for each partition.
const VERSION_WITH_RECORD_ERRORS: i16 = 8;

/// A reason can quote its record.
const REASON_BYTES_MAX: usize = 500;

const REGROUPED: &str = "a retry has other records than the first attempt with its sequence, so some records may count twice; \
                         use a client that resends its batches unchanged, such as sarama 1.48 or later";

/// The outcome of a request.
pub(super) struct Produced {
    pub(super) response: ProduceResponse,
    /// Whether any batch has a producer ID.
    pub(super) is_idempotent: bool,
    pub(super) aftermath: Aftermath,
}

/// What an outcome means for its connection. The batch with the greatest one decides for its request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Aftermath {
    Continue,
    /// No further request is read. Those that have started get their responses.
    Close,
    /// As `Close`, but no further idempotent batch gets a response, because the client will send this one again.
    AwaitRetry,
}

impl Produced {
    /// Rejects all batches of a client that may not write.
    pub(super) fn denied(request: ProduceRequest, reason: &str) -> Produced {
        let failure = Failure::new(ErrorCode::TOPIC_AUTHORIZATION_FAILED, reason);
        let reject = |partition: ProducePartition| failure.clone().of(partition.index);
        let topics = request.topics.into_iter().map(|topic| topic.map(reject)).collect();
        Produced { response: ProduceResponse { topics }, is_idempotent: false, aftermath: failure.aftermath }
    }
}

/// Why a batch is not acknowledged.
#[derive(Debug, Clone)]
struct Failure {
    error: ErrorCode,
    message: String,
    is_out_of_memory: bool,
    aftermath: Aftermath,
}

/// What has become of a batch, before its request has a response.
enum Outcome {
    Stored,
    /// It has no valid event. Its turn is dropped unless the batch is acknowledged after all.
    OnlyBadRecords(Failure, Option<Box<Turn>>),
    Failed(Failure),
}

/// A request whose batches are checked and identified.
pub(super) struct Batches(Vec<Topic<(i32, Result<Batch, Failure>)>>);

struct Batch {
    records: RecordBatch,
    /// `None` unless its producer is idempotent.
    turn: Option<Turn>,
}

impl Batches {
    /// Must be called in the order of a connection's requests.
    pub(super) fn of(request: ProduceRequest, runs: &mut Runs) -> Batches {
        let mut topics = Vec::new();
        for Topic { name, partitions } in request.topics {
            let identify = |ProducePartition { index, records }| {
                let batch = only_batch(records);
                (index, batch.map(|records| Batch { turn: runs.turn(&records, &name, index), records }))
            };
            let partitions = partitions.into_iter().map(identify).collect();
            topics.push(Topic { name, partitions });
        }
        Batches(topics)
    }
}

/// Stores the batches of a request concurrently, and returns when each has an outcome.
pub(super) async fn produce(context: &Context, batches: Batches, version: i16, pass: Pass, peer: &Peer) -> Produced {
    let mut is_idempotent = false;
    let mut stores = Vec::new();
    let mut topics = Vec::new();
    for Topic { name, partitions } in batches.0 {
        let shared_name: Arc<str> = name.as_str().into();
        topics.push((name, partitions.len()));
        for (index, batch) in partitions {
            is_idempotent |= batch.as_ref().is_ok_and(|batch| batch.turn.is_some());
            let target = Target { context, account: pass.account.clone(), topic: shared_name.clone(), index };
            stores.push(async move {
                let outcome = async { target.store(batch?, peer).await }.await;
                (target, outcome.unwrap_or_else(Outcome::Failed))
            });
        }
    }
    let stored = join_all(stores).await;
    // After any error, kafkajs takes back the sequences of the whole request, and keeps its epoch. It would give the sequence of a stored
    // batch to other records, and fail forever. So its bad batches are acknowledged among others, as bad records are within a batch.
    let acknowledges_bad = is_idempotent
        && version < VERSION_WITH_RECORD_ERRORS
        && stored.iter().any(|(_, outcome)| outcome.may_be_stored());
    let respond = |(target, outcome): (Target<'_>, Outcome)| match outcome {
        Outcome::Stored => target.respond(None, peer),
        Outcome::OnlyBadRecords(_, turn) if acknowledges_bad => {
            turn.into_iter().for_each(|turn| turn.clear());
            target.respond(None, peer)
        }
        Outcome::OnlyBadRecords(failure, _) | Outcome::Failed(failure) => target.respond(Some(failure), peer),
    };
    let outcomes = Vec::from_iter(stored.into_iter().map(respond));
    drop(pass);
    let aftermath = outcomes.iter().map(|(_, aftermath)| *aftermath).max().unwrap_or(Aftermath::Continue);
    let mut outcomes = outcomes.into_iter().map(|(outcome, _)| outcome);
    let topics =
        topics.into_iter().map(|(name, count)| Topic { name, partitions: outcomes.by_ref().take(count).collect() });
    Produced { response: ProduceResponse { topics: topics.collect() }, is_idempotent, aftermath }
}

/// The partition that a batch was sent to, and the key that it was sent with.
struct Target<'a> {
    context: &'a Context,
    account: Option<Arc<Account>>,
    topic: Arc<str>,
    index: i32,
}

impl Target<'_> {
    fn respond(&self, failure: Option<Failure>, peer: &Peer) -> (ProducedPartition, Aftermath) {
        let intake = &self.context.intake;
        intake.metrics().requests.inc();
        let Some(failure) = failure else {
            return (
                ProducedPartition { index: self.index, error: ErrorCode::NONE, message: None },
                Aftermath::Continue,
            );
        };
        self.context.metrics.batches_failed.inc();
        if failure.is_temporary() {
            intake.metrics().refused.inc();
        } else if failure.error != ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER {
            self.context.rejected_writes.report("kafka_batch_rejected", &failure.message, &peer.address);
        }
        if failure.is_out_of_memory {
            intake.overload().report(Resource::WriteMemory, self.account.as_ref().map(|account| account.name.as_str()));
        } else {
            self.context.warnings.warn(&peer.address, &failure.message);
        }
        let aftermath = failure.aftermath;
        (failure.of(self.index), aftermath)
    }

    async fn store(&self, batch: Batch, peer: &Peer) -> Result<Outcome, Failure> {
        self.context
            .check_topic(&self.topic)
            .map_err(|why| Failure::new(ErrorCode::TOPIC_AUTHORIZATION_FAILED, why))?;
        let intake = &self.context.intake;
        let deadline = Instant::now() + intake.settings().deadline;
        let Batch { records: batch, mut turn } = batch;
        let key = turn.as_ref().map(|turn| turn.key.clone());
        if batch.is_transactional() || batch.is_control() {
            return Err(Failure::new(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, NO_TRANSACTIONS));
        }
        let (values, mut permit) = self.convert(batch).await?;
        if values.has_spans() {
            intake.confirm_settings(Confirmation::ByMajority, deadline).await?;
        }
        let values = Arc::new(values);
        let scope = permit.allowance().scope().filter(|_| values.has_spans()).cloned();
        permit.allowance().count_rejected_lines(values.unreadable().values().map(|skipped| skipped.count).sum());
        let checked = loop {
            let submission = Submission { source: values.clone(), key: key.clone(), is_strict: false };
            match intake.check(submission, permit).await {
                // Some clients give up after a few errors, so a quota slows them down instead. Nothing was stored yet.
                Err(Error::Denied(Denied::OverQuota { wait, .. })) if Instant::now() + wait < deadline => {
                    permit = self.admit(values.bytes())?;
                    sleep(wait.max(QUOTA_WAIT_MIN)).await;
                }
                outcome => break outcome?,
            }
        };
        // Without the deadline, a request that has a partition twice could wait for itself.
        if let Some(turn) = &mut turn
            && timeout_at(deadline, turn.may_be_stored()).await != Ok(true)
        {
            // Later responses must not be withheld. After a final error, librdkafka gives the unacknowledged batches of all its
            // partitions a new epoch, so those that were stored would count twice.
            let failure = Failure::new(RETRY, "an earlier batch of this producer has failed");
            return Err(Failure { aftermath: Aftermath::Close, ..failure });
        }
        let rejection = self.rejection_of(&values, checked.request());
        let checked = if rejection.is_some() {
            // As in Kafka, a rejected batch does not use up its sequence. Clients such as kafkajs give it to their next batch.
            checked.without_sequence()
        } else {
            if let Some(turn) = turn.take() {
                turn.clear();
            }
            checked
        };
        let receipt = checked.deliver().await?;
        if let Some(limit) = values.root_limit() {
            (self.context.note_roots)(limit, scope.as_ref());
        }
        if key.is_none() && rejection.is_none() {
            self.context.metrics.batches_not_idempotent.inc();
        }
        self.context.bad_records.report(&self.topic, self.index, &values, &receipt.rejections);
        let counts = values.counts(&receipt.rejections);
        *lock(&self.context.counts) += counts;
        self.context.record_metrics.add("", &counts.named());
        if counts.discarded > 0 {
            self.context.warnings.warn_of_discarded(&peer.address, counts.discarded);
        }
        Ok(rejection.map_or(Outcome::Stored, |failure| Outcome::OnlyBadRecords(failure, turn.map(Box::new))))
    }

    /// Returns the error for a batch that has a bad record and no good one.
    ///
    /// A record that is only older than the operator allows is good here. An earlier attempt may have stored it and the batches behind
    /// it, which the client would send under a new epoch after an error.
    fn rejection_of(&self, values: &Values, request: &Request) -> Option<Failure> {
        let has_age_max = self.context.intake.settings().age_max.is_some();
        let is_too_old = |reason| reason == Reason::Expired || (has_age_max && reason == Reason::TimestampOutOfRange);
        let has_events = request.partitions.iter().any(|part| part.events > part.losses);
        if has_events || request.rejections.tallies.keys().any(|(_, reason)| is_too_old(*reason)) {
            return None;
        }
        let (offset, reason) = values.first_bad_record(&request.rejections)?;
        let reason = &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)];
        let message = format!("the batch has no valid event; record {offset}: {reason}");
        // A producer with `acks=0` would lose the requests that are unread when the connection closes.
        Some(Failure { aftermath: Aftermath::Continue, ..Failure::new(ErrorCode::INVALID_RECORD, message) })
    }

    /// Returns the values of a batch, and a permit that has reserved them.
    async fn convert(&self, batch: RecordBatch) -> Result<(Values, Permit), Failure> {
        let intake = &self.context.intake;
        let mut permit = self.admit(batch.bytes())?;
        let is_small = !batch.is_compressed() && batch.bytes() <= INLINE_BYTES_MAX;
        let mapper = self.context.mapper.clone();
        let bytes_max = intake.settings().body_bytes_max;
        let work = move |permit: &mut Permit| read_values(&batch, mapper, bytes_max, permit);
        let (values, mut permit) =
            if is_small { (work(&mut permit)?, permit) } else { intake.prepare(permit, work).await? };
        permit.shrink((permit.bytes() as usize).saturating_sub(values.bytes()));
        intake.metrics().bytes.inc_by(values.bytes() as u64);
        Ok((values, permit))
    }

    fn admit(&self, bytes: usize) -> Result<Permit, Overloaded> {
        let mut permit = self.context.intake.admit()?.within(RequestQuota::of(self.account.clone()));
        permit.grow(bytes)?;
        Ok(permit)
    }
}

fn only_batch(mut bytes: Bytes) -> Result<RecordBatch, Failure> {
    let batch = RecordBatch::take(&mut bytes)?.filter(|_| bytes.is_empty());
    Ok(batch.ok_or(records::Error::Malformed(Malformed("a partition must have exactly one record batch")))?)
}

fn read_values(
    batch: &RecordBatch,
    mapper: Arc<Mapper>,
    bytes_max: usize,
    permit: &mut Permit,
) -> Result<Values, records::Error> {
    let records = batch.decompress(bytes_max, permit)?;
    let mut values = Values::new(mapper);
    let mut reserved = 0;
    for record in records.iter() {
        values.push(&record?);
        if values.bytes() > bytes_max {
            return Err(records::Error::TooLarge(bytes_max));
        }
        if values.bytes() > reserved {
            let step = values.bytes() - reserved + STEP_BYTES.min(records.bytes());
            permit.grow(step)?;
            reserved += step;
        }
    }
    Ok(values)
}

impl Outcome {
    /// Returns whether this attempt or an earlier one may have used up the batch's sequence.
    fn may_be_stored(&self) -> bool {
        match self {
            Outcome::Stored => true,
            Outcome::OnlyBadRecords(..) => false,
            Outcome::Failed(failure) => failure.is_temporary(),
        }
    }
}

impl Failure {
    fn new(error: ErrorCode, message: impl Into<String>) -> Failure {
        let retried = [
            RETRY,
            ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
            ErrorCode::CORRUPT_MESSAGE,
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        ];
        let aftermath = if retried.contains(&error) { Aftermath::AwaitRetry } else { Aftermath::Close };
        Failure { error, message: message.into(), is_out_of_memory: false, aftermath }
    }

    fn is_temporary(&self) -> bool {
        [RETRY, ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND].contains(&self.error)
    }

    fn of(self, index: i32) -> ProducedPartition {
        ProducedPartition { index, error: self.error, message: Some(self.message) }
    }
}

impl From<Overloaded> for Failure {
    fn from(error: Overloaded) -> Failure {
        Failure { is_out_of_memory: error == Overloaded::Node, ..Failure::new(RETRY, error.to_string()) }
    }
}

impl From<records::Error> for Failure {
    fn from(error: records::Error) -> Failure {
        let code = match &error {
            records::Error::Overloaded(error) => return error.clone().into(),
            records::Error::Malformed(_) => ErrorCode::CORRUPT_MESSAGE,
            records::Error::OldFormat(_) => ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT,
            records::Error::TooLarge(_) => ErrorCode::MESSAGE_TOO_LARGE,
        };
        Failure::new(code, error.to_string())
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        let code = match &error {
            Error::Overloaded(error) => return error.clone().into(),
            Error::Denied(Denied::OutOfScope { .. }) => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            // After `MESSAGE_TOO_LARGE`, Java 3 resends a small batch unchanged until it times out.
            Error::Denied(Denied::TooManyAtOnce { .. }) => ErrorCode::INVALID_RECORD,
            Error::BatchTooLarge(_) | Error::Append(AppendError::TooLarge) => ErrorCode::MESSAGE_TOO_LARGE,
            Error::Denied(_) => RETRY,
            // Some partitions may have stored their parts.
            Error::Append(_) | Error::TooManyProducers => ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
            // Nothing of this batch counts, so the client may send it again under a new epoch.
            Error::SequenceReused => return Failure::new(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, REGROUPED),
            // Among these are batches that are too old to deduplicate. A new epoch could count them twice, so they must not be retried.
            _ => ErrorCode::INVALID_RECORD,
        };
        Failure::new(code, error.to_string())
    }
}
