//! The topic that a source reads: its records, its transactions, and the state of its two brokers.
//!
//! The ledger treats events as *sent* when they are committed in the topic, and as *acknowledged* when the source reports an offset after
//! them. The events of an aborted transaction are never sent, so they must not count.

use super::wire::BatchHeader;
use crate::coverage;
use crate::oracle::{Events, Ledger};
use std::collections::VecDeque;

const PARTITIONS_AT_START: usize = 2;
const TRANSACTIONAL: i16 = 0x10;
const CONTROL: i16 = 0x20;

/// A topic. It never deletes records.
pub struct Topic {
    /// The broker that closes all its connections.
    pub broker_down: Option<usize>,
    /// Each election moves every partition to the other broker.
    pub elections: usize,
    /// Set when no more records will be written.
    pub is_complete: bool,
    partitions: Vec<Partition>,
    /// The open transactions, oldest first. Each writes to one partition.
    open: Vec<Transaction>,
}

/// How a transaction ends. The number is the type of its marker.
#[derive(Clone, Copy)]
pub enum Ending {
    /// Its events must not count.
    Abort = 0,
    /// Its events must count.
    Commit = 1,
}

/// What a broker returns for one partition.
pub(super) struct Fetched {
    pub(super) high_watermark: i64,
    pub(super) last_stable_offset: i64,
    pub(super) aborted: Vec<Aborted>,
    pub(super) records: Vec<u8>,
}

/// A transaction that was aborted.
#[derive(Clone, Copy)]
pub(super) struct Aborted {
    pub(super) producer_id: i64,
    pub(super) first_offset: i64,
    marker_offset: i64,
}

#[derive(Default)]
struct Partition {
    /// Each batch, with the offset after its last record.
    batches: Vec<(i64, Vec<u8>)>,
    aborted: Vec<Aborted>,
    /// Committed events that are not acknowledged yet, with the offset from which they are.
    unread: VecDeque<(i64, Events)>,
    /// The number of events that were ever committed.
    committed: u64,
    /// The highest offset that the source has reported.
    confirmed: i64,
    /// The highest offset that a fetch has requested.
    requested: i64,
}

struct Transaction {
    partition: usize,
    producer_id: i64,
    first_offset: i64,
    events: Events,
}

impl Default for Topic {
    fn default() -> Topic {
        let partitions = std::iter::repeat_with(Partition::default).take(PARTITIONS_AT_START).collect();
        Topic { broker_down: None, elections: 0, is_complete: false, partitions, open: Vec::new() }
    }
}

impl Topic {
    /// Returns the number of partitions.
    pub fn partition_count(&self) -> usize {
        self.partitions.len()
    }

    /// Returns the number of committed events.
    pub fn committed_events(&self) -> u64 {
        self.partitions.iter().map(|partition| partition.committed).sum()
    }

    /// Returns the number of open transactions.
    pub fn open_transactions(&self) -> usize {
        self.open.len()
    }

    /// Returns the number of committed batches and transactions that are not acknowledged.
    pub fn backlog(&self) -> usize {
        self.partitions.iter().map(|partition| partition.unread.len()).sum()
    }

    /// Returns whether the topic is complete, and the source has reported the end of every partition.
    pub fn is_read(&self) -> bool {
        self.is_complete && self.partitions.iter().all(|partition| partition.confirmed == partition.end())
    }

    /// Forgets the offsets that the source has reported, because a restored source starts before them.
    pub fn forget_offsets(&mut self) {
        self.partitions.iter_mut().for_each(|partition| partition.confirmed = 0);
    }

    /// Adds an empty partition.
    pub fn add_partition(&mut self) {
        self.partitions.push(Partition::default());
    }

    /// Appends a batch outside of any transaction. `values` has a line for each event.
    pub fn append(&mut self, index: usize, values: &str, events: Events, ledger: &mut Ledger) {
        let partition = &mut self.partitions[index];
        partition.push(0, -1, b"key", values);
        partition.commit(events, ledger);
    }

    /// Appends a batch to the producer's transaction in this partition, which begins if necessary.
    pub fn append_in_transaction(&mut self, index: usize, producer_id: i64, values: &str, events: Events) {
        let first_offset = self.partitions[index].push(TRANSACTIONAL, producer_id, b"key", values);
        match self.open.iter_mut().find(|open| open.partition == index && open.producer_id == producer_id) {
            Some(open) => open.events.extend(events),
            None => self.open.push(Transaction { partition: index, producer_id, first_offset, events }),
        }
    }

    /// Ends one of the [open transactions](Topic::open_transactions) with its marker.
    pub fn end_transaction(&mut self, number: usize, ending: Ending, ledger: &mut Ledger) {
        let Transaction { partition, producer_id, first_offset, events } = self.open.remove(number);
        let partition = &mut self.partitions[partition];
        let key = [0, 0, 0, ending as u8];
        let marker_offset = partition.push(TRANSACTIONAL | CONTROL, producer_id, &key, "\0\0\0\0\0\0");
        match ending {
            Ending::Abort => partition.aborted.push(Aborted { producer_id, first_offset, marker_offset }),
            Ending::Commit => partition.commit(events, ledger),
        }
    }

    /// Acknowledges the events before an offset that the source has reported.
    pub fn confirm(&mut self, index: usize, offset: i64, ledger: &mut Ledger) {
        let partition = &mut self.partitions[index];
        let passed = partition.confirmed..offset;
        if passed.is_empty() {
            return;
        }
        if partition.aborted.iter().any(|aborted| passed.contains(&aborted.marker_offset)) {
            coverage::reached("aborted_transaction_skipped");
        }
        if index >= PARTITIONS_AT_START {
            coverage::reached("added_partition_read");
        }
        partition.confirmed = offset;
        let count = partition.unread.partition_point(|(end, _)| *end <= offset);
        for (_, events) in partition.unread.drain(..count) {
            ledger.acked(&events);
        }
    }

    /// Returns the broker that leads a partition.
    pub(super) fn leader(&self, index: usize) -> usize {
        (index + self.elections) % 2
    }

    /// Returns the first offset of the oldest open transaction, or else the end.
    pub(super) fn last_stable_offset(&self, index: usize) -> i64 {
        let oldest = self.open.iter().find(|open| open.partition == index);
        oldest.map_or(self.partitions[index].end(), |open| open.first_offset)
    }

    /// Returns stable batches from the one that contains `offset`. Like a real broker, it cuts off the batch that no longer fits.
    pub(super) fn fetch(&mut self, index: usize, offset: i64, batches_max: usize) -> Fetched {
        let last_stable_offset = self.last_stable_offset(index);
        let partition = &mut self.partitions[index];
        if offset < partition.requested {
            coverage::reached("records_fetched_again");
        }
        partition.requested = partition.requested.max(offset);
        let first = partition.batches.partition_point(|(end, _)| *end <= offset);
        let stable = partition.batches[first..].iter().take_while(|(end, _)| *end <= last_stable_offset);
        let mut records = Vec::new();
        for (number, (_, batch)) in stable.take(batches_max + 1).enumerate() {
            let length = if number < batches_max { batch.len() } else { batch.len() / 2 };
            records.extend_from_slice(&batch[..length]);
        }
        let aborted = partition.aborted.iter().filter(|aborted| aborted.marker_offset >= offset).copied().collect();
        Fetched { high_watermark: partition.end(), last_stable_offset, aborted, records }
    }
}

impl Partition {
    fn end(&self) -> i64 {
        self.batches.last().map_or(0, |(end, _)| *end)
    }

    /// Appends a batch, and returns its first offset.
    fn push(&mut self, attributes: i16, producer_id: i64, key: &[u8], values: &str) -> i64 {
        let base_offset = self.end();
        let batch = BatchHeader { base_offset, attributes, producer_id, base_sequence: -1 }.encode(key, values);
        self.batches.push((base_offset + values.lines().count() as i64, batch));
        base_offset
    }

    fn commit(&mut self, events: Events, ledger: &mut Ledger) {
        ledger.sent(&events);
        self.committed += events.len() as u64;
        let end = self.end();
        self.unread.push_back((end, events));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_committed_events_are_sent_and_only_reported_ones_are_acknowledged() {
        let mut topic = Topic::default();
        let mut ledger = Ledger::default();
        let event = |app: &str| vec![(app.to_owned(), 0, 1)];
        topic.append_in_transaction(0, 1, "{}\n", event("aborted"));
        topic.append(0, "{}\n", event("plain"), &mut ledger);
        topic.append_in_transaction(0, 2, "{}\n", event("committed"));
        assert!(topic.fetch(0, 0, 5).records.is_empty(), "the first transaction is open");

        topic.end_transaction(1, Ending::Commit, &mut ledger);
        topic.end_transaction(0, Ending::Abort, &mut ledger);
        topic.is_complete = true;
        assert_eq!(Vec::from_iter(ledger.apps()), ["committed", "plain"]);
        topic.confirm(0, 2, &mut ledger);
        assert_eq!((ledger.acked_events, topic.is_read()), (1, false));
        topic.confirm(0, 5, &mut ledger);
        assert_eq!((ledger.acked_events, topic.is_read()), (2, true));
    }
}
