//! Turns remembered requests into the records of a backup, and decides on the restore steps that merge them again. Pure.
//!
//! A producer's new home partition gets the windows of all original partitions. The new home remembers each request with a [`Coverage`],
//! which lists the original partitions that had the request. If any original partition has forgotten a sequence, the merged window forgets
//! it too, because that partition may have counted the request.
//!
//! The coverage takes the place of the request's log offset, so the table's format and rules do not change. On a retry, the events of
//! covered slots are duplicates. The others are sent as a new request, whose identity is derived from the original one, so they count once.

use super::bodies::{Bodies, Generation};
use super::body_page::Attempt;
use super::kafka::MARKER;
use super::sequence_windows::{Owner, SequenceWindow, SequenceWindows};
use super::{Identities, ProducerSlot};
use crate::stored::shared_home;
use hourmark_model::domain::{Coverage, KafkaSequence, ProducerId, ProducerKind};
use hourmark_model::format::{
    RECORD_REQUESTS_MAX, Record, RememberedRequest, RequestKey, RequestsRecord, RestoreAction, RestoreStep, SourceId,
    TopicOffsets,
};
use std::collections::BTreeMap;
use std::sync::Arc;

type Window = SequenceWindow<ProducerSlot>;

/// A copy of a Kafka producer's window.
struct KafkaWindow {
    floor: u64,
    seen_hour: u32,
    slots: BTreeMap<u64, ProducerSlot>,
}

/// Returns the backup records of a window in the table of producers. `hour` is the hour by which requests age, and `own` is the coverage of
/// this partition.
pub fn requests_records(owner: &[u8], window: &Window, hour: u32, own: Coverage) -> Vec<Record> {
    let producer = match shared_home::is_generation(owner) {
        true => shared_home::is_recent(window.seen_hour(), hour).then(ProducerId::of_bodies),
        false => str::from_utf8(owner)
            .ok()
            .and_then(ProducerId::new)
            .filter(|producer| ProducerKind::of(producer) != ProducerKind::Source),
    };
    let Some(producer) = producer else { return Vec::new() };
    // The offset of a Kafka marker reads as a coverage, so markers pass through unchanged.
    let requests = window.slots().map(|(sequence, slot)| RememberedRequest {
        sequence,
        body_hash: slot.body_hash,
        limits: slot.limits,
        coverage: Coverage::from_offset(slot.offset).unwrap_or(own),
    });
    let requests: Vec<RememberedRequest> = requests.collect();
    let record = |requests: &[RememberedRequest]| {
        let (floor, seen_hour) = (window.floor(), window.seen_hour());
        Record::Requests(RequestsRecord { producer: producer.clone(), floor, seen_hour, requests: requests.to_vec() })
    };
    if requests.is_empty() { vec![record(&[])] } else { requests.chunks(RECORD_REQUESTS_MAX).map(record).collect() }
}

/// Returns the backup records of a generation of bodies, like [`requests_records`]. Each home has its own records.
pub fn body_records(generation: &Generation, hour: u32, own: Coverage) -> Vec<Record> {
    let seen_hour = generation.seen_hour();
    let mut homes: BTreeMap<u16, BTreeMap<u64, RememberedRequest>> = BTreeMap::new();
    let pages = generation.slots().filter(|_| shared_home::is_recent(seen_hour, hour));
    for Attempt { hash, home, offset, limits } in pages.flat_map(|(_, page)| page.attempts()) {
        let coverage = Coverage::from_offset(offset).unwrap_or(own);
        homes
            .entry(home)
            .or_default()
            .insert(hash, RememberedRequest { sequence: hash, body_hash: 0, limits, coverage });
    }
    let mut records = Vec::new();
    for (home, requests) in homes {
        for requests in Vec::from_iter(requests.into_values()).chunks(RECORD_REQUESTS_MAX) {
            let (producer, _) = RequestKey::HomedBody { home, hash: 0 }.into_stored();
            records.push(Record::Requests(RequestsRecord {
                producer,
                floor: 0,
                seen_hour,
                requests: requests.to_vec(),
            }));
        }
    }
    records
}

/// Returns the stored offsets of all sources.
pub fn source_offsets(producers: &BTreeMap<Owner, Arc<Window>>) -> BTreeMap<SourceId, TopicOffsets> {
    let mut sources: BTreeMap<SourceId, TopicOffsets> = BTreeMap::new();
    for (owner, window) in producers {
        if let Some((source, topic_partition)) = str::from_utf8(owner).ok().and_then(SourceId::of_producer) {
            sources.entry(source).or_default().insert(topic_partition, window.floor());
        }
    }
    sources
}

impl Identities {
    /// Returns whether the log has never had an entry with events or commands.
    pub fn is_unused(&self) -> bool {
        self.clock.stamp_ms == 0
    }

    /// Decides on the restore step at `offset`, and returns whether it is accepted. The limits of the table do not apply to a restore.
    pub fn decide_restore_step(&mut self, offset: u64, step: &RestoreStep) -> bool {
        let Some(phase) = self.restore_phase.after(step, self.is_unused()) else { return false };
        self.restore_phase = phase;
        match &step.action {
            RestoreAction::Add { records, .. } => {
                for record in records {
                    match record {
                        Record::Requests(record) => merge(self, record, offset),
                        Record::Points(record) => self.points.restore(record, offset),
                        Record::Rollups(_) => {}
                    }
                }
            }
            RestoreAction::Finish { baseline, .. } => self.clock.stamp_ms = self.clock.stamp_ms.max(baseline.clock_ms),
            RestoreAction::Begin | RestoreAction::Cancel => {}
        }
        true
    }
}

fn merge(identities: &mut Identities, record: &RequestsRecord, offset: u64) {
    let table = &mut identities.producers;
    match ProducerKind::of(&record.producer) {
        ProducerKind::Client | ProducerKind::Remainder => {
            let owner = Owner::from(record.producer.as_str().as_bytes());
            merge_window(table, &owner, record.floor, record, offset);
            identities.shortening.update(table, &owner);
        }
        // Generations are named after offsets of this log, which restored bodies do not have. They all go into the oldest generation.
        ProducerKind::Bodies => merge_window(table, &shared_home::generation_name(0), 0, record, offset),
        ProducerKind::HomedBodies => merge_bodies(&mut identities.bodies, record, offset),
        ProducerKind::Kafka => merge_kafka(table, record, offset),
        // The offsets of a source are restored with its definition, and the lookups of a handover are not remembered.
        ProducerKind::Source | ProducerKind::Handover => {}
    }
}

fn merge_bodies(bodies: &mut Bodies, record: &RequestsRecord, offset: u64) {
    for &RememberedRequest { sequence: hash, limits, coverage, .. } in &record.requests {
        let known = bodies.find(hash, record.seen_hour).and_then(|known| Coverage::from_offset(known.offset));
        let coverage = known.map_or(coverage, |known| known.union(coverage));
        bodies.restore(
            Attempt { hash, home: record.producer.slot(), offset: coverage.to_offset(), limits },
            record.seen_hour,
            offset,
        );
    }
}

/// Adds the requests of a record to the window of `owner`, and raises the window's floor to `floor`.
fn merge_window(
    table: &mut SequenceWindows<ProducerSlot>,
    owner: &[u8],
    floor: u64,
    record: &RequestsRecord,
    offset: u64,
) {
    if table.window(owner).is_none() {
        table.admit(owner, record.seen_hour);
    }
    table.see(owner, record.seen_hour);
    table.raise_floor(owner, floor, offset);
    for request in &record.requests {
        let window = table.window(owner).expect("the owner was admitted");
        if request.sequence < window.floor() {
            continue;
        }
        let mut slot = slot_of(request);
        if let Some(known) = window.get(request.sequence) {
            slot = union(&known, &slot);
            table.remove(owner, request.sequence, offset);
        }
        table.insert(owner, request.sequence, slot, offset);
    }
}

/// Merges a record into a Kafka producer's window. The record holds the producer's whole window from another partition.
fn merge_kafka(table: &mut SequenceWindows<ProducerSlot>, record: &RequestsRecord, offset: u64) {
    let owner = record.producer.as_str().as_bytes();
    let slots = record.requests.iter().map(|request| (request.sequence, slot_of(request))).collect();
    let mut merged = KafkaWindow { floor: record.floor, seen_hour: record.seen_hour, slots };
    if let Some(window) = table.window(owner) {
        let slots = window.slots().collect();
        merged = KafkaWindow { floor: window.floor(), seen_hour: window.seen_hour(), slots }.union(merged);
        table.evict(owner);
    }
    merged.trim();
    table.admit(owner, merged.seen_hour);
    table.raise_floor(owner, merged.floor, offset);
    for (position, slot) in merged.slots {
        table.insert(owner, position, slot, offset);
    }
}

fn slot_of(request: &RememberedRequest) -> ProducerSlot {
    ProducerSlot { body_hash: request.body_hash, offset: request.coverage.to_offset(), limits: request.limits }
}

/// Adds the coverage of `other` to that of `known`, unless they are requests with different bodies.
fn union(known: &ProducerSlot, other: &ProducerSlot) -> ProducerSlot {
    match (Coverage::from_offset(known.offset), Coverage::from_offset(other.offset)) {
        (Some(ours), Some(theirs)) if known.body_hash == other.body_hash => {
            ProducerSlot { offset: ours.union(theirs).to_offset(), ..*known }
        }
        _ => *known,
    }
}

impl KafkaWindow {
    fn union(mut self, mut other: KafkaWindow) -> KafkaWindow {
        self.align(&mut other);
        let mut slots = self.slots.clone();
        for (position, slot) in &other.slots {
            let known = slots.entry(*position).or_insert(*slot);
            *known = union(known, slot);
        }
        let mut follows_marker = false;
        slots.retain(|position, slot| {
            let is_forgotten = self.is_forgotten(*position) || other.is_forgotten(*position);
            if is_forgotten {
                *slot = MARKER;
            }
            let is_kept = !(is_forgotten && follows_marker);
            follows_marker = is_forgotten;
            is_kept
        });
        KafkaWindow { floor: self.floor.max(other.floor), seen_hour: self.seen_hour.max(other.seen_hour), slots }
    }

    /// Shifts one of the windows by whole wraps, so that a batch has the same position in both. The positions can differ, because each
    /// partition has counted the wraps of the sequence since its own first batch.
    ///
    /// If the windows were last seen at most an hour apart, their ends are assumed to be within half a wrap of each other. Otherwise the
    /// older window is assumed to end before the newer window.
    fn align(&mut self, other: &mut KafkaWindow) {
        let (newer, older) = if self.seen_hour >= other.seen_hour { (self, other) } else { (other, self) };
        let (Some(newest), Some(highest)) = (newer.highest(), older.highest()) else { return };
        let ahead_max = if newer.seen_hour - older.seen_hour > 1 { 0 } else { KafkaSequence::END / 2 };
        let limit = newest.saturating_add(ahead_max);
        if highest <= limit {
            older.shift((limit - highest) / KafkaSequence::END);
        } else {
            newer.shift((highest - limit).div_ceil(KafkaSequence::END));
        }
    }

    fn shift(&mut self, wraps: u64) {
        let distance = wraps.saturating_mul(KafkaSequence::END);
        if self.floor > 0 {
            self.floor = self.floor.saturating_add(distance);
        }
        let slots = std::mem::take(&mut self.slots).into_iter();
        self.slots = slots.map(|(position, slot)| (position.saturating_add(distance), slot)).collect();
    }

    /// Removes the slots below the floor. Also removes the lowest slots until the window fits into a single record of the next backup.
    fn trim(&mut self) {
        while let Some(lowest) = self.lowest()
            && (lowest < self.floor || self.slots.len() > RECORD_REQUESTS_MAX)
        {
            // The floor must cover the whole stretch of a marker.
            let stretch_end = self.slots.remove(&lowest).filter(|slot| *slot == MARKER).and(self.lowest());
            self.floor = self.floor.max(stretch_end.unwrap_or(lowest.saturating_add(1)));
        }
    }

    fn is_forgotten(&self, position: u64) -> bool {
        self.slots.range(..=position).next_back().is_some_and(|(_, slot)| *slot == MARKER)
    }

    fn lowest(&self) -> Option<u64> {
        self.slots.keys().next().copied()
    }

    fn highest(&self) -> Option<u64> {
        self.slots.keys().next_back().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dedup::Limits;
    use hourmark_model::domain::{DedupResult, MS_PER_HOUR, Sequence, TimeLimits};
    use hourmark_model::format::{Baseline, Envelope, RestoreId};
    use hourmark_model::format::{Parsing, RequestId, WriteId};

    const HOUR: u32 = 1000;

    struct Partition {
        identities: Identities,
        offset: u64,
    }

    impl Partition {
        fn new() -> Partition {
            Partition { identities: Identities::new(Limits { sequences_min: 8, ..Limits::default() }), offset: 0 }
        }

        /// Restores the copies of all partitions of a cluster, in this order.
        fn restored(copies: &[Partition], order: &[u16]) -> Partition {
            let mut records = Vec::new();
            for number in order {
                let own = Coverage::of(*number, copies.len() as u16);
                for (owner, window) in copies[usize::from(*number)].identities.producers.owners() {
                    records.extend(requests_records(owner, window, HOUR, own));
                }
                for generation in copies[usize::from(*number)].identities.bodies.pages.owners().values() {
                    records.extend(body_records(generation, HOUR, own));
                }
            }
            let mut partition = Partition::new();
            let finish = RestoreAction::Finish { records: 1, baseline: Baseline::default() };
            for action in [RestoreAction::Begin, RestoreAction::Add { range: 0..1, records }, finish] {
                let step = RestoreStep { id: RestoreId(1), action };
                assert!(partition.identities.decide_restore_step(partition.offset, &step));
                partition.offset += 1;
            }
            partition
        }

        fn send(&mut self, producer: &ProducerId, sequence: Sequence) -> DedupResult {
            self.offset += 1;
            let key = RequestKey::from_stored(producer.clone(), sequence).unwrap();
            let identity = WriteId::Request(RequestId { key, body_hash: 7, parsing: Parsing::PLAIN });
            let stamp_ms = u64::from(HOUR) * MS_PER_HOUR;
            let envelope = Envelope { edge: 1, edge_sequence: self.offset, stamp_ms, identities: vec![Some(identity)] };
            self.identities.decide(self.offset, &envelope, &BTreeMap::new()).results().parts[0]
        }
    }

    /// The result of a request that the partitions whose bits are set had accepted, out of three.
    fn expected(subset: u64) -> DedupResult {
        let copies = (0..3_u16).filter(|number| subset & (1 << *number) != 0).map(|number| Coverage::of(number, 3));
        copies.reduce(Coverage::union).map_or(DedupResult::Accepted, |coverage| DedupResult::Duplicate {
            offset: coverage.to_offset(),
            limits: TimeLimits::NONE,
        })
    }

    #[test]
    fn a_restored_request_names_the_partitions_that_had_it_even_after_a_second_restore() {
        for producer in [
            ProducerId::new("p").unwrap(),
            ProducerId::of_bodies(),
            RequestKey::HomedBody { home: 5, hash: 0 }.into_stored().0,
            ProducerId::of_kafka(1, 0, 2, 3),
        ] {
            let mut copies = [Partition::new(), Partition::new(), Partition::new()];
            for subset in 0..8_u64 {
                for (number, copy) in copies.iter_mut().enumerate() {
                    if subset & (1 << number) != 0 {
                        copy.send(&producer, Sequence(100 + subset));
                    }
                }
            }
            let twice = Partition::restored(&[Partition::restored(&copies, &[0, 1, 2])], &[0]);
            for mut restored in [Partition::restored(&copies, &[2, 0, 1]), twice] {
                for subset in 0..8 {
                    assert_eq!(restored.send(&producer, Sequence(100 + subset)), expected(subset), "{producer:?}");
                }
            }
        }
    }

    #[test]
    fn what_one_partition_has_forgotten_never_counts_again() {
        for producer in [ProducerId::new("p").unwrap(), ProducerId::of_kafka(1, 0, 2, 3)] {
            // The Kafka sequence wraps at batch 10, so partition 2 counts one wrap less than the others.
            let sequence = |batch: u32| match producer.is_of_kafka() {
                true => Sequence::from(KafkaSequence { first: (1 << 31) - 10, run: 0 }.after(batch)),
                false => Sequence(batch.into()),
            };
            let mut copies = [Partition::new(), Partition::new(), Partition::new()];
            for (copy, batches) in copies.iter_mut().zip([(0..30).collect(), vec![3, 15, 25], vec![25, 31]]) {
                for batch in batches {
                    assert_eq!(copy.send(&producer, sequence(batch)), DedupResult::Accepted);
                }
            }
            for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
                let mut restored = Partition::restored(&[Partition::restored(&copies, &order)], &[0]);
                for batch in 0..22 {
                    assert_eq!(restored.send(&producer, sequence(batch)), DedupResult::Expired, "{batch}");
                }
                for (batch, subset) in [(22, 0b001), (25, 0b111), (31, 0b100), (30, 0), (32, 0)] {
                    assert_eq!(restored.send(&producer, sequence(batch)), expected(subset), "{batch}");
                }
            }
        }
    }
}
