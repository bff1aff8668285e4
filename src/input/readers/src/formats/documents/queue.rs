//! Holds the lines of spans back, in their order, until it is known whether they are nested and whether a root vouches for them.
//!
//! A span is exported when it ends, so a parent usually comes after its child, and sometimes in a later batch.

use crate::left_out::LeftOut;
use crate::sampling::Sampled;
use crate::spans::{MarkId, Marks, Nesting};
use hourmark_model::domain::{Weight, WeightLimit};
use std::collections::{BTreeSet, VecDeque};

/// The fields that mark the lines of spans that are left out. Release 0.3.0 had only the first two.
pub const LEFT_OUT_FIELDS: [(&str, LeftOut); 10] = [
    ("span.is_nested", LeftOut::NestedSpan),
    ("span.is_poll", LeftOut::QueuePoll),
    ("span.is_nested_message", LeftOut::NestedMessage),
    ("span.is_invocation", LeftOut::Invocation),
    ("span.is_background_call", LeftOut::BackgroundCall),
    ("span.is_partial", LeftOut::PartialSpan),
    ("span.is_setup", LeftOut::SetupSpan),
    ("span.is_connection", LeftOut::WebSocket),
    ("span.is_worker", LeftOut::WorkerProcess),
    ("span.is_repeated", LeftOut::RepeatedSpan),
];

/// The field that says whether a span has failed.
pub const ERROR_FIELD: &str = "span.error";

/// The field with the weight of a sampled span, if a root vouches for it. It is read by default.
pub const OWN_WEIGHT_FIELD: &str = "span.stands_for";

/// How far a parent may be from its child, in requests. SDKs export batches of 512 spans, and the collector's have 8,192.
const DISTANCE_MAX: usize = 10_000;
const BYTES_MAX: usize = 16 << 20;

/// A line without its line end. If it has `nesting` or `sampled`, it is an object that ends with a tab and a brace.
#[derive(Debug)]
pub struct Line {
    pub text: Vec<u8>,
    pub nesting: Option<Nesting>,
    pub sampled: Option<Sampled>,
}

#[derive(Debug, Default)]
pub struct Queue {
    lines: VecDeque<Line>,
    bytes: usize,
    /// The highest limit of the roots so far.
    root_limit: Option<WeightLimit>,
    /// The latest marks, and their order.
    marks: Marks,
    order: VecDeque<MarkId>,
    /// The [keys](crate::spans::copy_key) of the latest spans, and their order.
    seen: BTreeSet<u64>,
    seen_order: VecDeque<u64>,
}

impl Queue {
    /// Notes a span, and returns whether one of the latest spans had the same key.
    pub fn is_repeated(&mut self, key: u64) -> bool {
        if !self.seen.insert(key) {
            return true;
        }
        self.seen_order.push_back(key);
        if self.seen_order.len() > DISTANCE_MAX
            && let Some(oldest) = self.seen_order.pop_front()
        {
            self.seen.remove(&oldest);
        }
        false
    }

    /// Notes a sampled root. It vouches for the lines that are not written yet.
    pub fn note_root(&mut self, limit: WeightLimit) {
        self.root_limit = self.root_limit.max(Some(limit));
    }

    /// Adds a line, and writes the lines that need not wait any longer.
    pub fn push(&mut self, line: Line, out: &mut Vec<u8>) {
        if let Some(nesting) = line.nesting {
            self.marks.add(nesting, |mark| self.order.push_back(mark));
        }
        self.bytes += line.text.len();
        self.lines.push_back(line);
        while let Some(Line { nesting, .. }) = self.lines.front() {
            let is_decided =
                nesting.is_none_or(|nesting| nesting.is_independent() || self.marks.left_out(nesting).is_some());
            if !is_decided && self.lines.len() <= DISTANCE_MAX && self.bytes <= BYTES_MAX {
                break;
            }
            self.write_first(out);
        }
        while self.order.len() > 2 * DISTANCE_MAX * Marks::OF_SPAN_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.marks.remove(oldest);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    /// Writes all lines.
    pub fn flush(&mut self, out: &mut Vec<u8>) {
        while !self.is_empty() {
            self.write_first(out);
        }
    }

    fn write_first(&mut self, out: &mut Vec<u8>) {
        let Some(Line { text: mut line, nesting, sampled }) = self.lines.pop_front() else { return };
        self.bytes -= line.len();
        if nesting.is_some_and(|nesting| self.marks.replaces_failure(nesting)) {
            set_failed(&mut line);
        }
        out.extend_from_slice(&line);
        let is_trusted = |span: &Sampled| span.weight == Weight::ONE || Some(span.limit) <= self.root_limit;
        if let Some(Sampled { weight, .. }) = sampled.filter(is_trusted) {
            // Between two tabs, the field does not count towards the line's length.
            out.pop();
            out.extend_from_slice(format!(",\"{OWN_WEIGHT_FIELD}\":\"{}\"\t}}", weight.get()).as_bytes());
        }
        if let Some(reason) = nesting.and_then(|nesting| self.marks.left_out(nesting)) {
            leave_out(out, reason);
        }
        out.push(b'\n');
    }
}

/// Marks the line of a span as failed. Quotes within values are escaped, so the search can match only the field itself.
fn set_failed(line: &mut Vec<u8>) {
    let [old, new] = ["false", "true"].map(|value| format!(",\"{ERROR_FIELD}\":\"{value}\""));
    if let Some(start) = memchr::memmem::find(line, old.as_bytes()) {
        line.splice(start..start + old.len(), new.bytes());
    }
}

/// Returns the field in [`LEFT_OUT_FIELDS`] for this reason.
pub fn field_of(reason: LeftOut) -> &'static str {
    LEFT_OUT_FIELDS.iter().find(|(_, known)| *known == reason).expect("spans are left out only for these reasons").0
}

/// Adds the field that marks a span's line as left out. A field that is newer than release 0.3.0 is followed by a tab, which keeps it from
/// counting towards the line's length.
fn leave_out(line: &mut Vec<u8>, reason: LeftOut) {
    let tab = if LEFT_OUT_FIELDS[..2].iter().any(|(_, old)| *old == reason) { "" } else { "\t" };
    line.pop();
    line.extend_from_slice(format!(",\"{}\":true{tab}}}", field_of(reason)).as_bytes());
}
