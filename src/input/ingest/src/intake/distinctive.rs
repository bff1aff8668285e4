//! Decides whether the events of a request could hardly occur twice by chance, so that an identical body must be a retry.
//!
//! A wrong "yes" drops events all day, while a wrong "no" counts twice only if the node [has not seen](super::unanswered) the first attempt
//! fail. The rule is therefore cautious. Whole seconds prove nothing, because replicas serve the same health checks. Neither does one trace
//! ID, because a trace can call a route many times.
//!
//! The attempts of a request can reach different releases, so a later rule may say "yes" more often, but never less often.

use super::event_ids::count_ids;
use crate::request::Request;
use hourmark_model::domain::EventTime;
use hourmark_model::format::Batch;
use memchr::memmem;

/// Two requests of a service with only ten likely response times agree in this many of them once in 100 million.
const DIFFERENT_MIN: usize = 8;

/// The start of a body that is searched for what its events do not store. It has [`DIFFERENT_MIN`] records of 4 KiB.
const TEXT_BYTES_MAX: usize = 32 * 1024;

const MS_PER_SECOND: u64 = 1000;
const NS_PER_MS: u64 = 1_000_000;

/// Returns whether a request is distinctive by its events, by an ID for each of them, or by a timestamp that is finer than a millisecond.
/// `body` is the uncompressed text from which the request was read.
pub(super) fn is_distinctive(request: &Request, body: &[u8]) -> bool {
    let batches = Vec::from_iter(request.partitions.iter().filter_map(|part| Batch::decode(&part.batch).ok()));
    let text = &body[..body.len().min(TEXT_BYTES_MAX)];
    let times = || batches.iter().flat_map(Batch::sent_rows).map(|(_, time, _)| time).take(DIFFERENT_MIN);
    // Rejected lines have no values to compare, and a wrong "yes" for a request without events drops only a loss like the one before.
    (request.rejections.count >= DIFFERENT_MIN as u64 && times().next().is_none())
        || has_distinctive_events(&batches)
        || count_ids(text) >= times().count().max(1)
        || times().any(|time| has_finer_time(text, time))
}

/// Returns whether there are eight different response times, trace IDs or timestamps with a fraction of a second. One event is enough if
/// it has a trace ID, and fractions in both its timestamp and its response time.
fn has_distinctive_events(batches: &[Batch<'_>]) -> bool {
    let mut response_times = Different::default();
    let mut trace_ids = Different::default();
    let mut timestamps = Different::default();
    batches.iter().any(|batch| {
        batch.sent_rows().any(|(index, time, response_time)| {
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

/// Returns whether `text` has the time of an event with microseconds. Events keep only milliseconds.
///
/// Other fine numbers do not count, because one such as the start time of a process is the same in every record.
fn has_finer_time(text: &[u8], EventTime(ms): EventTime) -> bool {
    let (seconds, fraction) = (ms / MS_PER_SECOND, ms % MS_PER_SECOND);
    let spellings = [format!(":{:02}.{fraction:03}", seconds % 60), format!("{seconds}.{fraction:03}"), ms.to_string()];
    spellings.iter().any(|spelling| {
        memmem::find_iter(text, spelling).any(|at| {
            let rest = &text[at + spelling.len()..];
            let digits = rest.strip_prefix(b".").unwrap_or(rest).iter().take_while(|byte| byte.is_ascii_digit());
            let microseconds = Vec::from_iter(digits.take(3).copied());
            // These are the rounding errors of a time in milliseconds that has passed through a float.
            microseconds != b"999" && microseconds.iter().any(|digit| *digit > b'0')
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
