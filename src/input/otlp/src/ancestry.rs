//! Finds the request that has made a call: its nearest ancestor that counts as a request, in the same app and the same export.

use crate::hashed::ByHash;
use crate::span::{Links, Span};
use hourmark_model::domain::{Attribution, LossRisk};
use xxhash_rust::xxh3::xxh3_64;

/// The number of a route in the sink, or [`NO_ROUTE`].
pub type RouteNumber = u32;

/// Stands for work that is known to belong to no route: an excluded request, or a trace that begins without a request.
pub const NO_ROUTE: RouteNumber = 0;

/// SDKs export this often by default, unless a batch is full sooner.
const EXPORT_INTERVAL_NS: u64 = 5_000_000_000;

/// So many spans of one resource were probably exported because the batch was full, which by default has 512.
const FULL_BATCH_SPANS_MIN: usize = 256;

/// What a span is part of.
#[derive(Clone, Copy)]
pub enum Owner {
    /// Whatever the span with this key is part of.
    Span(u64),
    /// A request with this route, which has ended at this time.
    Request { route: RouteNumber, end_ns: u64 },
    /// A span that is not in this export.
    Unknown,
}

/// The spans of one export. Takes 30 to 60 bytes for each.
pub struct Ancestry {
    /// Part of each key, so that a call never gets the route of another app.
    app_hash: u64,
    spans: ByHash<Owner>,
    /// One for each resource. A Collector keeps the exports that it combines in resources of their own.
    batches: Vec<Batch>,
    has_looked_up: bool,
    /// Scratch memory: the keys of the spans between a call and its request.
    path: Vec<u64>,
}

/// The spans that one process has exported together.
struct Batch {
    spans: usize,
    first_end_ns: u64,
    last_end_ns: u64,
}

/// Where a call is in an export.
#[derive(Clone, Copy)]
pub struct Place {
    owner: Owner,
    batch: usize,
    end_ns: u64,
}

impl Ancestry {
    pub fn with_capacity(spans: usize) -> Ancestry {
        Ancestry {
            app_hash: 0,
            spans: ByHash::with_capacity(spans),
            batches: Vec::new(),
            has_looked_up: false,
            path: Vec::new(),
        }
    }

    /// Says that the following spans are of another resource, which has this app. It must precede the first span.
    pub fn begin_resource(&mut self, app: &str) {
        self.app_hash = xxh3_64(app.as_bytes());
        self.batches.push(Batch { spans: 0, first_end_ns: u64::MAX, last_end_ns: 0 });
    }

    /// Returns the place of a call in the current resource.
    pub fn place_of(&self, span: &Span<'_>, links: Links) -> Place {
        Place { owner: self.owner_of(span, links), batch: self.batches.len() - 1, end_ns: span.end_ns }
    }

    /// Returns what a span is part of, if it is not a request itself.
    pub fn owner_of(&self, span: &Span<'_>, links: Links) -> Owner {
        if span.parent_id.is_empty() {
            return Owner::Request { route: NO_ROUTE, end_ns: span.end_ns };
        }
        links.parent.map_or(Owner::Unknown, |parent| Owner::Span(parent ^ self.app_hash))
    }

    /// Adds a span. All spans must be added before the first lookup (asserted).
    #[inline]
    pub fn add(&mut self, span: &Span<'_>, links: Links, owner: Owner) {
        assert!(!self.has_looked_up, "a span was added after a lookup");
        if let Some(own) = links.own {
            self.spans.add(own ^ self.app_hash, owner);
        }
        let batch = self.batches.last_mut().expect("a resource has begun");
        batch.spans += 1;
        // The decoders may skip the times of spans that are neither requests nor calls.
        if span.end_ns > 0 {
            batch.first_end_ns = batch.first_end_ns.min(span.end_ns);
            batch.last_end_ns = batch.last_end_ns.max(span.end_ns);
        }
    }

    /// Returns the request of a call, or `None` if a span between them is not in this export.
    pub fn attribution(&mut self, call: Place) -> Option<Attribution> {
        let Owner::Request { route, end_ns } = self.follow(call.owner) else { return None };
        let gap_ns = if end_ns == 0 { 0 } else { end_ns.abs_diff(call.end_ns) };
        Some(Attribution { route, risk: LossRisk::of_gap(gap_ns, self.batches[call.batch].interval_ns()) })
    }

    /// Follows an owner up to its request, or to the first span that is missing.
    fn follow(&mut self, mut owner: Owner) -> Owner {
        self.has_looked_up = true;
        while let Owner::Span(key) = owner {
            owner = match self.spans.get_mut(key) {
                Some(next @ Owner::Span(_)) => {
                    self.path.push(key);
                    // A cycle of parents ends when it reaches this mark.
                    std::mem::replace(next, Owner::Unknown)
                }
                Some(last) => *last,
                None => Owner::Unknown,
            };
        }
        // Callbacks make each call a child of the last one. Without these shortcuts, such a chain would take quadratic time.
        while let Some(key) = self.path.pop() {
            *self.spans.get_mut(key).expect("it was just found") = owner;
        }
        owner
    }
}

impl Batch {
    /// Returns an estimate of the time between two exports of its process. A few spans cover less than that time.
    fn interval_ns(&self) -> u64 {
        let covered_ns = self.last_end_ns.saturating_sub(self.first_end_ns);
        if self.spans >= FULL_BATCH_SPANS_MIN { covered_ns } else { covered_ns.max(EXPORT_INTERVAL_NS) }
    }
}
