//! Holds the lines of spans back, in their order, until it is known whether they are nested.
//!
//! A span is exported when it ends, so a parent usually comes after its child, and sometimes in a later batch.

use std::collections::{BTreeSet, VecDeque};

/// The field that marks the line of a nested span.
pub const NESTED_FIELD: &str = "span.is_nested";

/// How far a parent may be from its child, in requests. SDKs export batches of 512 spans, and the collector's have 8,192.
const DISTANCE_MAX: usize = 10_000;
const BYTES_MAX: usize = 16 << 20;

/// The [keys](crate::spans::server_key) of a server span.
#[derive(Debug, Clone, Copy)]
pub struct Keys {
    pub own: u64,
    pub parent: Option<u64>,
}

#[derive(Debug, Default)]
pub struct Queue {
    /// Each line with the key of its parent.
    lines: VecDeque<(Vec<u8>, Option<u64>)>,
    bytes: usize,
    /// The keys of the latest server spans, and their order.
    servers: BTreeSet<u64>,
    order: VecDeque<u64>,
}

impl Queue {
    /// Adds a line without its end, and writes those that need not wait any longer. With `keys`, the line must be an object.
    pub fn push(&mut self, line: Vec<u8>, keys: Option<Keys>, out: &mut Vec<u8>) {
        if let Some(keys) = keys
            && self.servers.insert(keys.own)
        {
            self.order.push_back(keys.own);
        }
        self.bytes += line.len();
        self.lines.push_back((line, keys.and_then(|keys| keys.parent)));
        while let Some((_, parent)) = self.lines.front() {
            let is_decided = parent.is_none_or(|parent| self.servers.contains(&parent));
            if !is_decided && self.lines.len() <= DISTANCE_MAX && self.bytes <= BYTES_MAX {
                break;
            }
            self.write_first(out);
        }
        if self.order.len() > 2 * DISTANCE_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.servers.remove(&oldest);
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
        let Some((line, parent)) = self.lines.pop_front() else { return };
        self.bytes -= line.len();
        out.extend_from_slice(&line);
        if parent.is_some_and(|parent| self.servers.contains(&parent)) {
            out.pop();
            out.extend_from_slice(format!(",\"{NESTED_FIELD}\":true}}").as_bytes());
        }
        out.push(b'\n');
    }
}
