//! Keeps a sample of the records that did not become events. A producer is not told of those among good ones.

use crate::values::Values;
use cluster_base::environment::{WallClock, lock};
use hourmark_metrics::IngestMetrics;
use hourmark_readers::Rejections;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The records that are kept for each reason, so that a frequent reason cannot hide a rare one.
pub(crate) const SAMPLES_PER_REASON: usize = 10;

/// Kafka's own limit for the name of a topic.
const TOPIC_BYTES_MAX: usize = 249;

/// The newest bad records of a node, in memory. Clones share them.
#[derive(Clone)]
pub struct BadRecords {
    clock: WallClock,
    metrics: IngestMetrics,
    by_reason: Arc<Mutex<BTreeMap<&'static str, VecDeque<BadRecord>>>>,
}

/// A record that did not become an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BadRecord {
    /// When the node saw the record, in milliseconds since 1970.
    pub seen_ms: u64,
    /// The record's topic.
    pub topic: String,
    /// The record's partition.
    pub partition: i32,
    /// The record's offset in the partition, or in its batch if a producer has sent it.
    pub offset: i64,
    /// The error code, as in the metrics.
    pub reason: &'static str,
    /// What is wrong.
    pub message: String,
    /// The start of the value, including fields that were added from the key and the timestamp.
    pub value: Vec<u8>,
}

impl BadRecords {
    /// Creates an empty sample.
    pub fn new(clock: WallClock, metrics: IngestMetrics) -> BadRecords {
        BadRecords { clock, metrics, by_reason: Arc::default() }
    }

    /// Samples the first record for each reason. Also counts the values that are not text, which no sink has seen.
    ///
    /// `rejections` are those of a sink that has read only `values`.
    pub fn report(&self, topic: &str, partition: i32, values: &Values, rejections: &Rejections) {
        let keep = |offset: i64, reason: &'static str, message: String, value: &[u8]| {
            let topic = topic[..topic.floor_char_boundary(TOPIC_BYTES_MAX)].to_owned();
            let seen_ms = self.clock.now_ms();
            let mut by_reason = lock(&self.by_reason);
            let samples = by_reason.entry(reason).or_default();
            samples.truncate(SAMPLES_PER_REASON - 1);
            samples.push_front(BadRecord { seen_ms, topic, partition, offset, reason, message, value: value.to_vec() });
        };
        for (reason, skipped) in values.unreadable() {
            self.metrics.rejected.inc_by(skipped.count);
            self.metrics.rejections.add("", reason.code(), skipped.count);
            keep(skipped.first_offset, reason.code(), reason.message().to_owned(), &skipped.first_value);
        }
        let mut sampled = BTreeSet::new();
        for &(line, reason) in rejections.listed.iter().filter(|(_, reason)| sampled.insert(reason.code())) {
            if let Some((offset, value)) = values.line(line) {
                keep(offset, reason.code(), rejections.message(line, reason), value);
            }
        }
    }

    /// Removes all records. A bad record may name no app, so an erasure cannot tell which of them it covers.
    pub fn clear(&self) {
        lock(&self.by_reason).clear();
    }

    /// Removes the records that were seen at least this long ago.
    pub fn forget_older_than(&self, age: Duration) {
        let now_ms = self.clock.now_ms();
        for samples in lock(&self.by_reason).values_mut() {
            samples.retain(|record| Duration::from_millis(now_ms.saturating_sub(record.seen_ms)) < age);
        }
    }

    /// Returns the sample, newest first.
    pub fn list(&self) -> Vec<BadRecord> {
        let mut all: Vec<BadRecord> = lock(&self.by_reason).values().flatten().cloned().collect();
        all.sort_by_key(|record| std::cmp::Reverse(record.seen_ms));
        all
    }
}
