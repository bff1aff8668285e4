//! Results, and when producers, ingest nodes and sequences are forgotten.

mod clocks;
mod fleets;
mod homes;

use super::*;
use crate::dedup::sequence_windows::{Chunk, SequenceWindow};
use DedupResult::{Accepted, Expired, Reused, TableFull};
use hourmark_model::domain::{EventTime, KafkaSequence, MS_PER_HOUR, ProducerId, Sequence, TimeLimits};
use hourmark_model::format::{Parsing, RecordOrigin, golden};

const HOUR_MS: u64 = MS_PER_HOUR;

fn limits() -> Limits {
    Limits { sequences_min: 4, remembered_max: 60, ingest_node_span: 4, ingest_nodes_max: 2 }
}

/// A log of entries with one part each, none of which is a retry of the ingest node.
struct Log {
    identities: Identities,
    offset: u64,
    now_ms: u64,
    app: u64,
}

impl Log {
    fn new() -> Log {
        let limits = Limits { ingest_nodes_max: 1000, ..limits() };
        Log { identities: Identities::new(limits), offset: 0, now_ms: 1000 * HOUR_MS, app: 0 }
    }

    fn entry(&mut self, node: u128, sequence: u64, identities: Vec<Option<WriteId>>) -> Decision {
        self.offset += 1;
        let header = Envelope { edge: node, edge_sequence: sequence, stamp_ms: self.now_ms, identities };
        self.identities.decide(self.offset, &header, &PartApps::from([(0, self.app)]))
    }

    fn send(&mut self, producer: &str, sequence: u64, body_hash: u64) -> DedupResult {
        let identity = identity(producer, sequence, body_hash);
        let offset = self.offset;
        let decision = self.entry(7, offset, vec![Some(identity)]);
        decision.results().parts[0]
    }
}

const LIMITS: TimeLimits = TimeLimits { earliest: EventTime(0), latest: EventTime(300) };

fn repeat(offset: u64) -> DedupResult {
    DedupResult::Duplicate { offset, limits: LIMITS }
}

fn identity(producer: &str, sequence: u64, body_hash: u64) -> WriteId {
    let key = RequestKey::from_stored(ProducerId::new(producer).unwrap(), Sequence(sequence)).unwrap();
    WriteId::Request(RequestId { key, body_hash, parsing: Parsing::from_stored(LIMITS) })
}

#[test]
fn a_repeated_request_is_a_duplicate_and_another_body_is_rejected() {
    let mut log = Log::new();
    assert_eq!(log.send("p", 10, 1), Accepted);
    assert_eq!(log.send("p", 10, 1), repeat(1));
    assert_eq!(log.send("p", 10, 2), Reused);
    assert_eq!(log.send("q", 10, 2), Accepted, "another producer");
    assert_eq!(log.send("p", 9, 1), Accepted, "any order");
}

#[test]
fn a_sequence_below_what_is_remembered_is_expired_never_accepted() {
    let mut log = Log::new();
    for sequence in [5, 1_000, 7, u64::MAX, 6] {
        assert_eq!(log.send("p", sequence, 0), Accepted);
    }
    assert_eq!(log.send("p", 5, 0), Expired, "the fifth newest");
    assert_eq!(log.send("p", 4, 0), Expired, "never seen, but below");
    assert_eq!(log.send("p", 6, 0), repeat(5));
    assert_eq!(log.send("p", 8, 0), Accepted, "never seen, and above");
    assert_eq!(log.send("p", 6, 0), Expired);
}

#[test]
fn a_sequence_that_comes_as_the_lowest_of_a_full_window_is_expired() {
    let mut log = Log::new();
    for sequence in [10, 11, 12, 13] {
        log.send("p", sequence, 0);
    }
    assert_eq!(log.send("p", 9, 0), Expired, "it would be forgotten at once, and a retry of it would not be known");
    assert_eq!(log.send("p", 9, 0), Expired);
    assert_eq!(log.send("p", 10, 0), repeat(1), "the newest four stay");
    assert_eq!(log.send("p", 14, 0), Accepted);
    assert_eq!(log.send("p", 10, 0), Expired);
    assert_eq!(log.send("p", 11, 0), repeat(2));
}

#[test]
fn a_full_table_rejects_new_producers_until_others_were_silent_for_a_day() {
    let mut log = Log::new();
    for (producer, sequences) in [("a", 4), ("b", 4), ("c", 4)] {
        for sequence in 0..sequences {
            assert_eq!(log.send(producer, sequence, 0), Accepted);
        }
    }
    assert_eq!(log.send("d", 0, 0), TableFull);
    log.now_ms += 20 * HOUR_MS;
    log.send("a", 9, 0);
    log.now_ms += 4 * HOUR_MS;
    assert_eq!(log.send("d", 0, 0), TableFull, "24 hours, but not a whole day for sure");
    log.now_ms += HOUR_MS;
    assert_eq!(log.send("d", 0, 0), Accepted);
    assert_eq!(log.send("a", 9, 0), repeat(14), "it was not silent");
    assert_eq!(log.send("c", 3, 0), repeat(12), "one had to go, the first by name");
    assert_eq!(log.send("b", 3, 0), Accepted, "forgotten");
    assert_eq!(log.send("e", 0, 0), TableFull, "and that filled the room");
}

#[test]
fn a_known_producer_of_a_full_table_goes_on_and_is_rejected_before_anything_is_forgotten() {
    let limits = Limits { sequences_min: 1000, ingest_nodes_max: 1000, ..limits() };
    let mut log = Log { identities: Identities::new(limits), ..Log::new() };
    let results: Vec<_> = (0..200).map(|sequence| log.send("a", sequence, 0)).collect();
    let accepted = results.iter().take_while(|result| **result == Accepted).count();
    assert!((60..120).contains(&accepted), "beyond a full table, not for ever: {accepted}");
    assert!(results[accepted..].iter().all(|result| *result == TableFull));
    assert_eq!(log.send("b", 0, 0), TableFull);
    for (sequence, offset) in (0..accepted as u64).zip(1..) {
        assert_eq!(log.send("a", sequence, 0), repeat(offset), "what was accepted stays remembered");
    }
}

#[test]
fn clocks_that_go_back_make_nobody_older() {
    let mut log = Log::new();
    log.send("a", 0, 0);
    log.now_ms -= 500 * HOUR_MS;
    log.send("b", 0, 0);
    assert_eq!(log.identities.clock.stamp_ms, 1000 * HOUR_MS);
    assert_eq!(log.identities.producers.oldest().unwrap().0, 1000);
}

#[test]
fn an_entry_that_is_appended_again_gets_the_first_results() {
    let mut log = Log::new();
    let parts = || vec![None, Some(identity("p", 1, 1)), None];
    let first = log.entry(1, 50, parts());
    assert_eq!(first, Decision::Fresh(DedupResults { offset: 1, parts: vec![Accepted; 3] }));
    assert_eq!(log.entry(1, 50, parts()), Decision::Repeated(first.results().clone()));
    let second = log.entry(1, 51, parts());
    assert_eq!(second.results().parts, [Accepted, repeat(1), Accepted]);
    let again = log.entry(1, 51, parts());
    let told = DedupResults { offset: 3, parts: vec![Accepted, repeat(1), Accepted] };
    assert_eq!(again, Decision::Repeated(told), "told an offset that the first one lies before");
}

#[test]
fn an_entry_that_comes_after_its_ingest_node_has_moved_on_counts_nothing() {
    let mut log = Log::new();
    log.entry(1, 10, vec![None]);
    log.entry(1, 14, vec![None]);
    let late = log.entry(1, 10, vec![None]);
    assert_eq!(late, Decision::Repeated(DedupResults { offset: 3, parts: vec![Expired] }));
    assert!(matches!(log.entry(1, 11, vec![None]), Decision::Fresh(_)), "within the span");
}

#[test]
fn ingest_nodes_are_bounded_and_silent_ones_make_room() {
    let mut log = Log::new();
    log.identities = Identities::new(limits());
    log.entry(1, 0, vec![None]);
    log.entry(2, 0, vec![None]);
    assert_eq!(log.entry(3, 0, vec![None]).results().parts, [TableFull]);
    log.now_ms += 2 * HOUR_MS;
    assert_eq!(log.entry(2, 1, vec![None]).results().parts, [Accepted]);
    assert_eq!(log.entry(3, 0, vec![None]).results().parts, [Accepted]);
    assert!(matches!(log.entry(2, 1, vec![None]), Decision::Repeated(_)), "it was not silent");
}

#[test]
fn the_digest_is_of_what_is_remembered_not_of_how_it_came_about() {
    let mut log = Log::new();
    let empty = log.identities.digest();
    log.send("a", 1, 1);
    assert_ne!(log.identities.digest(), empty);
    log.identities.producers.evict(b"a");
    log.identities.ingest_nodes.evict(&7u128.to_be_bytes());
    assert_eq!(log.identities.digest(), empty);
    assert_eq!((log.identities.producers.remembered(), log.identities.ingest_nodes.remembered()), (0, 0));
}

#[test]
fn layouts_of_windows_never_change() {
    let mut log = Log::new();
    for sequence in [3, 300, 301] {
        log.send("p", sequence, 0x0102_0304_0506_0708);
    }
    log.identities.producers.raise_floor(b"p", 4, 9);
    let window = log.identities.producers.window(b"p").unwrap();
    golden::check("producer-head-v1", &window.encode_head());
    assert_eq!(SequenceWindow::<ProducerSlot>::decode_head(&golden::read("producer-head-v1")), Ok((4, 1000)));
    golden::check("producer-chunk-v1", &window.chunk(1).unwrap().encode());
    let slots = Chunk::<ProducerSlot>::decode(&golden::read("producer-chunk-v1")).unwrap();
    let first = |offset| ProducerSlot { body_hash: 0x0102_0304_0506_0708, offset, limits: LIMITS };
    assert_eq!(slots, [(44, first(2)), (45, first(3))]);

    let mut parts = vec![Accepted; 300];
    parts.extend([repeat(5), Reused, Expired, TableFull]);
    log.identities.ingest_nodes.admit(b"edge", 5);
    log.identities.ingest_nodes.insert(
        b"edge",
        9,
        IngestNodeSlot::of(&DedupResults { offset: 70_000, parts: parts.clone() }),
        70_000,
    );
    golden::check("edge-chunk-v1", &log.identities.ingest_nodes.window(b"edge").unwrap().chunk(1).unwrap().encode());
    let slots = Chunk::<IngestNodeSlot>::decode(&golden::read("edge-chunk-v1")).unwrap();
    assert_eq!(slots, [(1, IngestNodeSlot::of(&DedupResults { offset: 70_000, parts }))]);
}

#[test]
fn the_largest_rows_fit_a_chunk_of_a_snapshot() {
    let results = [Accepted, Reused].into_iter().cycle().take(PARTS_MAX).collect();
    let mut bytes = Vec::new();
    IngestNodeSlot::of(&DedupResults { offset: u64::MAX, parts: results }).encode(&mut bytes);
    let largest = bytes.len() * usize::try_from(IngestNodeSlot::CHUNK_SEQUENCES).unwrap();
    assert!(largest + 1000 < cluster_base::SNAPSHOT_CHUNK_BYTES_MAX, "{largest}");
    let mut bytes = Vec::new();
    ProducerSlot {
        body_hash: u64::MAX,
        offset: u64::MAX,
        limits: TimeLimits { earliest: EventTime(u64::MAX), latest: EventTime(u64::MAX) },
    }
    .encode(&mut bytes);
    assert!((bytes.len() + 1) * 256 < 10_000);
}

#[test]
fn a_repeat_of_what_is_forgotten_is_expired() {
    let mut log = Log::new();
    log.send("p", 1, 1);
    let twice = vec![Some(identity("p", 1, 1))];
    assert_eq!(log.entry(1, 50, twice.clone()).results().parts, [repeat(1)]);
    assert_eq!(log.entry(1, 50, twice.clone()).results().parts, [repeat(1)]);
    log.identities.producers.raise_floor(b"p", 2, 4);
    assert_eq!(log.entry(1, 50, twice), Decision::Repeated(DedupResults { offset: 2, parts: vec![Expired] }));
}

proptest::proptest! {
    #[test]
    fn any_bytes_behind_a_good_checksum_are_read_without_panic(bytes: Vec<u8>) {
        use hourmark_model::format::codec;
        let mut sealed = codec::begin(1);
        sealed.extend_from_slice(&bytes);
        let sealed = codec::seal(sealed);
        let _ = (Chunk::<ProducerSlot>::decode(&sealed), Chunk::<IngestNodeSlot>::decode(&sealed));
        let _ = SequenceWindow::<ProducerSlot>::decode_head(&sealed);
    }
}

impl Log {
    fn send_body(&mut self, hash: u64) -> DedupResult {
        self.send(ProducerId::of_bodies().as_str(), hash, 0)
    }
}

#[test]
fn a_body_is_recognised_for_two_hours_whatever_the_order_of_hashes() {
    let mut log = Log::new();
    log.now_ms += HOUR_MS - 1;
    assert_eq!([9, 8, 7, 6, 5, 4, 3].map(|hash| log.send_body(hash)), [Accepted; 7]);
    for hour in 1..=2 {
        log.now_ms += HOUR_MS;
        assert_eq!((log.send_body(100 + hour), log.send_body(9), log.send_body(3)), (Accepted, repeat(1), repeat(7)));
    }
    log.now_ms += 1;
    assert_eq!((log.send_body(200), log.send_body(9)), (Accepted, Accepted));
    assert_eq!(log.identities.producers.remembered(), 4, "the oldest generation is gone");
}

#[test]
fn a_body_is_recognised_after_an_outage_but_not_after_a_day() {
    let mut log = Log::new();
    assert_eq!(log.send_body(1), Accepted);
    log.now_ms += 23 * HOUR_MS;
    assert_eq!((log.send_body(2), log.send_body(1)), (Accepted, repeat(1)));
    log.now_ms += HOUR_MS;
    assert_eq!(log.send_body(1), Accepted);
}

#[test]
fn a_flood_of_bodies_is_accepted_in_bounded_memory() {
    let mut log = Log::new();
    let generation = shared_home::GENERATION_REQUESTS_MAX;
    let identity = |hash| Some(identity(ProducerId::of_bodies().as_str(), hash, 0));
    for number in 0..4 * generation / 512 {
        let decision = log.entry(7, number, (number * 512..(number + 1) * 512).map(identity).collect());
        assert_eq!(decision.acceptance(), Acceptance::All);
    }
    assert_eq!(log.identities.producers.remembered(), 3 * generation);
    assert_eq!(log.send_body(generation), repeat(generation / 512 + 1));
}

fn commit(log: &mut Log, source: u64, topic_partition: i32, offsets: std::ops::Range<u64>) -> DedupResult {
    let origin = RecordOrigin::default();
    let identity = WriteId::SourceRange { source: SourceId(source), topic_partition, offsets, revision: 0, origin };
    let sequence = log.offset;
    log.entry(7, sequence, vec![Some(identity)]).results().parts[0]
}

#[test]
fn a_source_range_counts_only_if_it_continues_at_the_stored_offset() {
    let mut log = Log::new();
    assert_eq!(commit(&mut log, 1, 0, 100..110), Accepted, "the first range may start anywhere");
    for (start, end) in [(100, 110), (100, 120), (105, 120), (111, 120), (110, 110), (110, 90)] {
        assert_eq!(commit(&mut log, 1, 0, start..end), Expired, "{start}..{end}");
    }
    assert_eq!(commit(&mut log, 1, 0, 110..120), Accepted);
    assert_eq!(commit(&mut log, 1, 10, 0..3), Accepted, "another topic partition");
    assert_eq!(commit(&mut log, 2, 0, 0..4), Accepted, "another source");
    assert_eq!(log.identities.source_offsets(SourceId(1)), TopicOffsets::from([(0, 120), (10, 3)]));
    assert!(log.identities.source_offsets(SourceId(0)).is_empty());
}

#[test]
fn a_fence_rejects_the_older_ranges_of_its_source_in_all_topic_partitions() {
    let mut log = Log::new();
    let fence = |revision| WriteId::SourceFence { source: SourceId(1), revision };
    let range = |source, topic_partition, offsets, revision| {
        let origin = RecordOrigin::default();
        WriteId::SourceRange { source: SourceId(source), topic_partition, offsets, revision, origin }
    };
    for (identity, expected, what) in [
        (range(1, 0, 0..10, 3), Accepted, "before the pause"),
        (fence(4), Accepted, "the pause"),
        (fence(2), Accepted, "a late fence of an earlier pause"),
        (range(1, 0, 10..20, 3), Expired, "in flight"),
        (range(1, 1, 0..20, 3), Expired, "a topic partition without an offset"),
        (range(2, 0, 0..20, 3), Accepted, "another source"),
        (range(1, 0, 10..15, 5), Accepted, "resumed"),
        (fence(4), Accepted, "a late repeat of the pause"),
        (range(1, 0, 15..17, 5), Accepted, "still resumed"),
    ] {
        let sequence = log.offset;
        assert_eq!(log.entry(7, sequence, vec![Some(identity)]).results().parts, [expected], "{what}");
    }
    let offsets = TopicOffsets::from([(0, 17)]);
    assert_eq!(log.identities.source_offsets(SourceId(1)), offsets);
    assert_eq!(source_offsets(log.identities.producers.owners())[&SourceId(1)], offsets);
}

#[test]
fn source_offsets_are_neither_forgotten_nor_rejected_when_the_table_is_full() {
    let mut log = Log::new();
    assert_eq!(commit(&mut log, 1, 0, 0..10), Accepted);
    for producer in 0..20 {
        log.now_ms += 100 * HOUR_MS;
        assert_eq!(log.send(&format!("idle-{producer}"), 1, 1), Accepted);
    }
    assert!((0..20).any(|producer| log.send(&format!("busy-{producer}"), 1, 1) == TableFull));
    assert_eq!(commit(&mut log, 1, 0, 0..10), Expired);
    assert_eq!(commit(&mut log, 1, 1, 0..10), Accepted);
}

impl Log {
    /// Sends a Kafka batch of `records` records, whose body follows from its first sequence, and advances its run.
    fn produce(&mut self, next: &mut KafkaSequence, records: u32) -> DedupResult {
        let sent = std::mem::replace(next, next.after(records));
        self.send(ProducerId::of_kafka(1, 0, 2, 3).as_str(), Sequence::from(sent).0, sent.first.into())
    }
}

fn run_from(first: u32) -> KafkaSequence {
    KafkaSequence { first, run: 0 }
}

#[test]
fn a_kafka_producer_keeps_eight_batches_across_the_wrap() {
    let mut log = Log::new();
    let last = (1 << 31) - 10;
    let mut run = run_from(last);
    assert_eq!(log.produce(&mut run, 10), Accepted);
    assert_eq!(log.produce(&mut run, 10), Accepted, "after the wrap");
    assert_eq!(log.produce(&mut run_from(last), 10), repeat(1));
    assert_eq!(log.produce(&mut run_from(0), 10), repeat(2));
    for _ in 1..kafka::RUN_BATCHES {
        assert_eq!(log.produce(&mut run, 10), Accepted);
    }
    assert_eq!(log.produce(&mut run_from(last), 10), Expired);
    assert_eq!(log.produce(&mut run_from(0), 10), repeat(2));
    assert_eq!(log.identities.producers.remembered(), kafka::RUN_BATCHES as u64 + 1, "and a marker");

    // The producer's events go to other partitions for days, until its sequence has almost wrapped again.
    log.now_ms += 48 * HOUR_MS;
    assert_eq!(log.produce(&mut run_from((1 << 31) - (1 << 22)), 10), Accepted);
}

/// A node hangs with five batches, of which `arrived` have reached the partition. The client goes on at another node, and retries them
/// much later. This repeats, so that old runs are forgotten.
#[test]
fn the_kafka_batches_of_a_hung_node_count_once_however_far_the_client_runs_ahead() {
    const RECORDS: u32 = 100_000;
    let mut log = Log::new();
    let mut run = run_from(0);
    for arrived in 0..32 {
        let (delayed, hung) = (run, run.first);
        let has_arrived = |batch: u32| arrived & 1 << batch != 0;
        for batch in 0..5 {
            match has_arrived(batch) {
                true => assert_eq!(log.produce(&mut run, RECORDS), Accepted),
                false => run = run.after(RECORDS),
            }
        }
        run = run_from(run.first);
        for _ in 0..1000 {
            assert_eq!(log.produce(&mut run, RECORDS), Accepted);
        }
        let mut retries = run_from(hung);
        for batch in 0..5 {
            let result = log.produce(&mut retries, RECORDS);
            assert_eq!(result == Accepted, !has_arrived(batch), "{arrived}, {batch}: {result:?}");
            assert!(matches!(result, Accepted | DedupResult::Duplicate { .. }), "{arrived}, {batch}: {result:?}");
        }
        run = run_from(run.first);
        let mut woken = delayed;
        for _ in 0..20 {
            assert_ne!(log.produce(&mut woken, RECORDS), Accepted, "a delayed copy");
            assert_eq!(log.produce(&mut run, RECORDS), Accepted);
        }
        assert!(log.identities.producers.remembered() <= kafka::SLOTS_MAX);
    }
}

#[test]
fn an_origin_is_stored_and_backed_up_only_with_its_offset() {
    let mut log = Log::new();
    for (offsets, epoch) in [(0..10, 0), (10..20, 2), (15..30, 5)] {
        let origin = RecordOrigin { topic: std::num::NonZeroU32::new(9), epoch: Some(epoch) };
        let range = WriteId::SourceRange { source: SourceId(1), topic_partition: 3, offsets, revision: 0, origin };
        log.entry(7, log.offset, vec![Some(range)]);
    }
    let offsets = TopicOffsets::from([(3, 20), (-4, 9 << 32 | 3)]);
    assert_eq!(log.identities.source_offsets(SourceId(1)), offsets);
    assert_eq!(source_offsets(log.identities.producers.owners())[&SourceId(1)], offsets);
}
