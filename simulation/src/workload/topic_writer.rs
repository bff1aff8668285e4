//! Writes records and transactions to the topic that a source reads, and causes the failures of its brokers.

use super::actor::Actor;
use super::values::ndjson;
use crate::kafka::{Ending, Topic};
use crate::trace;
use rand::RngExt;
use std::cell::RefCell;
use std::rc::Rc;

/// Writing pauses at this backlog, so that the source can catch up soon after the last fault.
const BACKLOG_MAX: usize = 100;

const PARTITIONS_MAX: usize = 4;

/// Each kind of change to the brokers happens after one batch in this many.
const CHANGE_ONE_IN: u32 = 64;

/// A broker that is down returns after one batch in this many.
const RETURN_ONE_IN: u32 = 6;

/// Runs until the load ends. Then no transaction is open, and both brokers are up.
pub(super) async fn run(mut actor: Actor, topic: Rc<RefCell<Topic>>) {
    actor.shared.begun().await;
    while !actor.shared.has_ended.get() {
        write(&mut actor, &mut topic.borrow_mut());
        change_brokers(&mut actor, &mut topic.borrow_mut());
        actor.pause().await;
    }
    let mut topic = topic.borrow_mut();
    while topic.open_transactions() > 0 {
        end_transaction(&mut actor, &mut topic);
    }
    topic.broker_down = None;
    topic.is_complete = true;
}

fn write(actor: &mut Actor, topic: &mut Topic) {
    if topic.open_transactions() > 0 && actor.random.random_bool(0.6) {
        end_transaction(actor, topic);
    }
    if topic.backlog() >= BACKLOG_MAX {
        return;
    }
    let partition = actor.random.random_range(0..topic.partition_count());
    let events = actor.draw_record_batch();
    let values = ndjson(&events);
    if actor.random.random_bool(0.5) {
        // With only two producers, a committed transaction often follows an aborted one with the same producer ID.
        let producer_id = actor.random.random_range(1..=2_i64);
        topic.append_in_transaction(partition, producer_id, &values, events);
    } else {
        topic.append(partition, &values, events, &mut actor.shared.ledger.borrow_mut());
    }
}

fn end_transaction(actor: &mut Actor, topic: &mut Topic) {
    let number = actor.random.random_range(0..topic.open_transactions());
    let ending = if actor.random.random_bool(0.4) { Ending::Abort } else { Ending::Commit };
    topic.end_transaction(number, ending, &mut actor.shared.ledger.borrow_mut());
}

fn change_brokers(actor: &mut Actor, topic: &mut Topic) {
    if let Some(broker) = topic.broker_down {
        if actor.random.random_range(0..RETURN_ONE_IN) == 0 {
            trace::line(format_args!("Kafka broker {broker} is up"));
            topic.broker_down = None;
        }
        return;
    }
    match actor.random.random_range(0..CHANGE_ONE_IN) {
        0 => {
            let broker = actor.random.random_range(0..2_usize);
            trace::line(format_args!("Kafka broker {broker} is down"));
            topic.broker_down = Some(broker);
        }
        1 => {
            trace::line(format_args!("the topic's partitions have new leaders"));
            topic.elections += 1;
        }
        2 if topic.partition_count() < PARTITIONS_MAX => {
            trace::line(format_args!("a partition is added to the topic"));
            topic.add_partition();
        }
        _ => {}
    }
}
