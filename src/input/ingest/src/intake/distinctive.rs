//! Decides whether the events of a request could hardly occur twice by chance, so that an identical body must be a retry.
//!
//! A wrong "yes" drops events all day, while a wrong "no" counts twice only after a lost response. The rule is therefore cautious. Whole
//! seconds prove nothing, because replicas serve the same health checks. Neither does one trace ID, because a trace can call a route many
//! times. All attempts of a request must get the same result, also from different releases, so the rule must not change.

use crate::request::Request;
use hourmark_model::format::Batch;

/// Two requests of a service with only ten likely response times agree in this many of them once in 100 million.
const DIFFERENT_MIN: usize = 8;

const MS_PER_SECOND: u64 = 1000;
const NS_PER_MS: u64 = 1_000_000;

/// Returns whether a request has eight different response times, trace IDs or timestamps with a fraction of a second. One event is
/// enough if it has a trace ID, and fractions in both its timestamp and its response time.
pub(super) fn is_distinctive(request: &Request) -> bool {
    let mut response_times = Different::default();
    let mut trace_ids = Different::default();
    let mut timestamps = Different::default();
    request.partitions.iter().filter_map(|part| Batch::decode(&part.batch).ok()).any(|batch| {
        batch.times().zip(batch.response_times()).enumerate().any(|(index, (time, response_time))| {
            let (trace_id, _) = batch.annotation(index);
            let has_trace_id = !trace_id.is_none();
            let has_fine_time = !time.0.is_multiple_of(MS_PER_SECOND);
            (has_trace_id && has_fine_time && !response_time.0.is_multiple_of(NS_PER_MS))
                || response_times.suffice_with(response_time.0)
                || (has_fine_time && timestamps.suffice_with(time.0))
                || (has_trace_id && trace_ids.suffice_with(xxhash_rust::xxh3::xxh3_64(trace_id.bytes())))
        })
    })
}

/// The different values of one kind that a request has shown so far.
#[derive(Default)]
struct Different {
    values: [u64; DIFFERENT_MIN],
    count: usize,
}

impl Different {
    /// Adds a value, and returns whether there are enough. Must not be called again after that.
    fn suffice_with(&mut self, value: u64) -> bool {
        if !self.values[..self.count].contains(&value) {
            self.values[self.count] = value;
            self.count += 1;
        }
        self.count == DIFFERENT_MIN
    }
}
