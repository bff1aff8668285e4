//! The events of a request, as [`Intake::submit`](super::Intake::submit) reads them, and the sources for the bodies of HTTP requests.

use super::Error;
use crate::request::PartitionEvents;
use crate::request::read_body;
use bytes::Bytes;
use hourmark_model::domain::{AppKind, RouteKind};
use hourmark_model::format::{Batch, Overflow};
use hourmark_readers::{Format, Layout, Sink};
use std::panic::{AssertUnwindSafe, catch_unwind};
use xxhash_rust::xxh3::Xxh3Default;

/// A larger body does not wait for a tick, because its events cost more than their round. This is about 1,000 events with labels.
const PERIODIC_BYTES_MAX: usize = 256 << 10;

/// The events of one request, in any format or protocol.
///
/// A source may be read more than once: a retry is read again under the time limits of the first attempt. It must give the same records
/// and the same hash each time, on any node.
pub trait Source: Send + Sync + 'static {
    /// Returns the size of what [`Source::read`] parses. A large source is read off the async threads.
    fn bytes(&self) -> usize;

    /// Gives `sink` each record, and `hash` the bytes that identify the request. An error rejects the whole request.
    fn read(&self, sink: &mut Sink<'_>, hash: &mut BodyHash) -> Result<(), Error>;

    /// Whether it is small, and a later response would not slow its sender down. It is called after [`Source::read`].
    fn may_wait(&self) -> bool {
        false
    }

    /// Returns what kinds of events it can have.
    fn content(&self) -> Content {
        Content::Requests
    }

    /// Returns what becomes of routes and labels that do not fit into a batch. By default, the request is rejected as too large.
    fn overflow(&self) -> Overflow {
        Overflow::Exceed
    }

    /// Whether the same events with other labels have the same hash.
    fn hash_omits_labels(&self) -> bool {
        false
    }
}

/// The kinds of events in a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    /// Only requests.
    Requests,
    /// The calls are in no receipt and no quota, and never get the requests rejected.
    RequestsAndCalls,
    /// Only calls, which the receipt and the quotas then count.
    Calls,
}

impl Content {
    /// Returns how many events of these parts the receipt and the quotas count.
    pub(super) fn count(self, parts: &[PartitionEvents]) -> u64 {
        parts.iter().map(|part| u64::from(self.count_in(part))).sum()
    }

    pub(super) fn count_in(self, part: &PartitionEvents) -> u32 {
        let calls = if self == Content::RequestsAndCalls { Batch::rows_of_own(&part.batch, AppKind::Calls) } else { 0 };
        part.events - part.losses - calls
    }
}

/// Tells a retry from another request with the same sequence number.
///
/// Partitions store this hash. What a source hashes must therefore never change, or a retry across an upgrade would be rejected.
pub struct BodyHash(Option<Xxh3Default>);

/// Whether a request needs a [`BodyHash`]. Only one with a producer does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hashing {
    Needed,
    Skipped,
}

impl BodyHash {
    pub(super) fn new(hashing: Hashing) -> BodyHash {
        BodyHash((hashing == Hashing::Needed).then(Xxh3Default::new))
    }

    /// Returns whether the hash is used. If not, a source need not compute the bytes for it.
    pub fn is_needed(&self) -> bool {
        self.0.is_some()
    }

    /// Appends bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        if let Some(hasher) = &mut self.0 {
            hasher.update(bytes);
        }
    }

    /// Returns the hash, or 0 if it is not needed.
    pub(super) fn digest(&self) -> u64 {
        self.0.as_ref().map_or(0, Xxh3Default::digest)
    }
}

/// A decompressed body in the native format, or a binary batch.
pub(super) struct Native {
    pub(super) format: Format,
    pub(super) bytes: Bytes,
    pub(super) weight_field: Option<String>,
    pub(super) route_kind: RouteKind,
    /// See [`Sent::is_periodic`](super::Sent::is_periodic).
    pub(super) is_periodic: bool,
}

impl Source for Native {
    fn bytes(&self) -> usize {
        self.bytes.len()
    }

    fn may_wait(&self) -> bool {
        self.is_periodic && self.bytes.len() <= PERIODIC_BYTES_MAX
    }

    fn hash_omits_labels(&self) -> bool {
        self.format == Format::Batch
    }

    fn read(&self, sink: &mut Sink<'_>, hash: &mut BodyHash) -> Result<(), Error> {
        sink.set_route_kind(self.route_kind);
        if self.format == Format::Batch
            && hash.is_needed()
            && let Ok(batch) = Batch::decode(&self.bytes)
        {
            // A batch has the same hash with and without its details. So a file that an older `hourmark send` has sent is recognized,
            // and a client can fall back to version 1 under the same sequence number.
            hash.update(batch.without_details().as_ref().unwrap_or(&self.bytes));
            sink.push_decoded(batch);
        } else {
            read_body(&self.bytes, self.format, self.weight_field.as_deref(), sink, &mut |block| hash.update(block))?;
        }
        hash.update(self.format.hash_suffix());
        Ok(())
    }
}

/// A body in any other format, with one record on each line.
#[derive(Debug)]
pub(super) struct Converted {
    pub(super) layout: Layout,
    pub(super) lines: Bytes,
}

impl Source for Converted {
    fn bytes(&self) -> usize {
        self.lines.len()
    }

    fn hash_omits_labels(&self) -> bool {
        true
    }

    fn read(&self, sink: &mut Sink<'_>, hash: &mut BodyHash) -> Result<(), Error> {
        catching_panics(|| {
            if hash.is_needed() {
                // Since the first release, such a body is identified by the batch of its events.
                hash.update(&self.layout.read_and_encode(&self.lines, sink));
                hash.update(Format::Batch.hash_suffix());
            } else {
                self.layout.read(&self.lines, sink);
            }
            Ok(())
        })
    }
}

/// The readers are for bytes of any kind. If one panics all the same, that must cost one request and not the node.
pub fn catching_panics<T>(read: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(read))
        .unwrap_or_else(|_| Err(Error::Unread("the parser failed, which is a bug in Hourmark".to_owned())))
}
