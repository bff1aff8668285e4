//! An idempotent Kafka producer. Like the Java client, it has up to five batches in flight. After any failure it closes its connection,
//! requests metadata, and sends the unacknowledged batches again with their sequence numbers.
//!
//! A response does not say whether a batch was a duplicate, so a retry that counts twice shows only in the results of queries.

use super::actor::{Actor, mark_outcome};
use super::values::ndjson;
use crate::invariants::Violation;
use crate::kafka::{BatchHeader, Connection};
use crate::node_start::KAFKA_PORT;
use crate::oracle::Events;
use crate::{coverage, trace};
use rand::RngExt;
use std::collections::VecDeque;
use std::io;

/// Kafka's limit for idempotent producers.
const IN_FLIGHT_MAX: usize = 5;

/// The most batches that are queued at once. More than fit in flight, so that some are sent while others are acknowledged.
const QUEUED_MAX: u32 = 8;

/// Instead of waiting for one response in this many, the producer closes its connection, as if the network had failed.
const DISCONNECT_ONE_IN: u32 = 32;

/// `NOT_ENOUGH_REPLICAS` and `NOT_ENOUGH_REPLICAS_AFTER_APPEND`. A valid batch must get no other error.
const RETRIED_ERRORS: [i16; 2] = [19, 20];

struct Producer {
    actor: Actor,
    id: Option<i64>,
    next_sequence: i32,
    connection: Option<Connection>,
    /// The unacknowledged batches, oldest first.
    queue: VecDeque<Batch>,
}

struct Batch {
    events: Events,
    sequence: i32,
    /// The node that each attempt was sent to.
    attempts: Vec<String>,
}

/// Runs until the load ends and the last batch is acknowledged.
pub(super) async fn run(mut actor: Actor) {
    let shared = actor.shared.clone();
    shared.begun().await;
    // To a node, this looks like a producer that has sent two billion records and was then forgotten.
    let wraps_soon = actor.random.random_bool(0.5);
    let next_sequence = if wraps_soon { i32::MAX - actor.random.random_range(0..200_i32) } else { 0 };
    let mut producer = Producer { actor, id: None, next_sequence, connection: None, queue: VecDeque::new() };
    while !shared.has_ended.get() {
        let count = producer.actor.random.random_range(1..=QUEUED_MAX);
        for _ in 0..count {
            producer.enqueue();
        }
        while let Err(error) = producer.flush().await {
            trace::line(format_args!("{}: failed: {error}", producer.actor.client.name()));
            mark_outcome(&producer.actor.client, "unknown", || error.to_string());
            shared.retried.update(|retried| retried + 1);
            producer.actor.back_off().await;
        }
        // On average, it sends as many requests as other producers.
        for _ in (0..count).take_while(|_| !shared.has_ended.get()) {
            producer.actor.pause().await;
        }
    }
}

impl Producer {
    fn enqueue(&mut self) {
        let events = self.actor.draw_record_batch();
        self.actor.shared.ledger.borrow_mut().sent(&events);
        let sequence = self.next_sequence;
        self.next_sequence = sequence.wrapping_add(events.len() as i32) & i32::MAX;
        if self.next_sequence < sequence {
            coverage::reached("kafka_sequence_wrapped");
        }
        self.queue.push_back(Batch { events, sequence, attempts: Vec::new() });
    }

    /// Sends the queue until it is empty. An error closes the connection.
    async fn flush(&mut self) -> io::Result<()> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect_to_leader().await?,
        };
        let producer_id = match self.id {
            Some(id) => id,
            None => connection.producer_id().await?,
        };
        self.id = Some(producer_id);
        let mut in_flight: usize = 0;
        while !self.queue.is_empty() {
            while in_flight < self.queue.len().min(IN_FLIGHT_MAX) {
                let batch = &mut self.queue[in_flight];
                let header = BatchHeader { base_offset: 0, attributes: 0, producer_id, base_sequence: batch.sequence };
                connection.produce(&header.encode(b"key", &ndjson(&batch.events))).await?;
                batch.attempts.push(connection.address.clone());
                in_flight += 1;
            }
            if self.actor.random.random_range(0..DISCONNECT_ONE_IN) == 0 {
                return Err(io::Error::other("the producer closed its connection"));
            }
            let (code, message) = connection.outcome().await?;
            if code != 0 {
                let error = format!("Kafka error {code} from {}: {message}", connection.address);
                if !RETRIED_ERRORS.contains(&code) {
                    let detail = format!("a valid batch returned {error}");
                    self.actor.shared.report(Err(Violation::new("receipts-stable", detail)));
                }
                return Err(io::Error::other(error));
            }
            self.acknowledge_oldest(&connection.address);
            in_flight -= 1;
        }
        self.connection = Some(connection);
        Ok(())
    }

    /// Requests metadata from any node, and connects to the leader that it names.
    async fn connect_to_leader(&mut self) -> io::Result<Connection> {
        let address = format!("{}:{KAFKA_PORT}", self.actor.any_host());
        let name = self.actor.client.name();
        let mut bootstrap = Connection::open(address, name).await?;
        Connection::open(bootstrap.leader().await?, name).await
    }

    fn acknowledge_oldest(&mut self, address: &str) {
        let Batch { events, sequence, attempts } = self.queue.pop_front().expect("a batch is in flight");
        self.actor.shared.ledger.borrow_mut().acked(&events);
        trace::line(format_args!("{}: {address} acknowledged sequence {sequence}", self.actor.client.name()));
        mark_outcome(&self.actor.client, "ack", || format!("{} records", events.len()));
        if attempts.len() > 1 {
            coverage::reached("kafka_batch_retried");
        }
        if attempts.iter().any(|attempt| attempt != address) {
            coverage::reached("kafka_batch_moved");
        }
    }
}
