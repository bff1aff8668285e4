//! Holds the lines of spans back, in their order, until it is known whether they are nested.
//!
//! A span is exported when it ends, so a parent usually comes after its child, and sometimes in a later batch.

use crate::left_out::LeftOut;
use crate::spans::Nesting;
use std::collections::{BTreeSet, VecDeque};

/// The fields that mark the lines of spans that are left out.
pub const NESTED_FIELD: &str = "span.is_nested";
pub const POLL_FIELD: &str = "span.is_poll";

/// How far a parent may be from its child, in requests. SDKs export batches of 512 spans, and the collector's have 8,192.
const DISTANCE_MAX: usize = 10_000;
const BYTES_MAX: usize = 16 << 20;

#[derive(Debug, Default)]
pub struct Queue {
    lines: VecDeque<(Vec<u8>, Option<Nesting>)>,
    bytes: usize,
    /// The latest keys that [replace](Nesting::replaces) spans, and their order.
    keys: BTreeSet<u64>,
    order: VecDeque<u64>,
}

impl Queue {
    /// Adds a line without its end, and writes those that need not wait any longer. With `nesting`, the line must be an object.
    pub fn push(&mut self, line: Vec<u8>, nesting: Option<Nesting>, out: &mut Vec<u8>) {
        if let Some(key) = nesting.and_then(|nesting| nesting.replaces)
            && self.keys.insert(key)
        {
            self.order.push_back(key);
        }
        self.bytes += line.len();
        self.lines.push_back((line, nesting));
        while let Some((_, nesting)) = self.lines.front() {
            let is_decided = nesting.and_then(|nesting| nesting.replaced_by).is_none_or(|key| self.keys.contains(&key));
            if !is_decided && self.lines.len() <= DISTANCE_MAX && self.bytes <= BYTES_MAX {
                break;
            }
            self.write_first(out);
        }
        if self.order.len() > 2 * DISTANCE_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.keys.remove(&oldest);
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
        let Some((line, nesting)) = self.lines.pop_front() else { return };
        self.bytes -= line.len();
        out.extend_from_slice(&line);
        if let Some(Nesting { replaced_by: Some(key), reason, .. }) = nesting
            && self.keys.contains(&key)
        {
            let field = if reason == LeftOut::QueuePoll { POLL_FIELD } else { NESTED_FIELD };
            out.pop();
            out.extend_from_slice(format!(",\"{field}\":true}}").as_bytes());
        }
        out.push(b'\n');
    }
}
