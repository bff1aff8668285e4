//! Finds the request that has made a call: its nearest ancestor that counts as a request, in the same app and the same export.

use crate::protocol::Encoding;
use crate::span::Span;
use xxhash_rust::xxh3::xxh3_64;

/// The number of a route in the sink, or [`NO_ROUTE`].
pub type RouteNumber = u32;

/// Stands for work that is known to belong to no route: an excluded request, or a trace that begins without a request.
pub const NO_ROUTE: RouteNumber = 0;

/// What a span is part of.
#[derive(Clone, Copy)]
pub enum Owner {
    /// Whatever the span with this key is part of.
    Span(u64),
    /// A request with this route.
    Route(RouteNumber),
    /// A span that is not in this export.
    Unknown,
}

/// The spans of one export. Takes 24 bytes for each.
pub struct Ancestry {
    encoding: Encoding,
    /// Part of each key, so that a call never gets the route of another app.
    app_hash: u64,
    spans: Vec<(u64, Owner)>,
    is_sorted: bool,
    /// Scratch memory: the spans between a call and its request.
    path: Vec<usize>,
}

impl Ancestry {
    pub fn new(encoding: Encoding) -> Ancestry {
        Ancestry { encoding, app_hash: 0, spans: Vec::new(), is_sorted: false, path: Vec::new() }
    }

    /// Says which app the following spans are of.
    pub fn begin_app(&mut self, app: &str) {
        self.app_hash = xxh3_64(app.as_bytes());
    }

    /// Returns what a span is part of, if it is not a request itself.
    pub fn owner_of(&self, span: &Span<'_>) -> Owner {
        if span.parent_id.is_empty() {
            return Owner::Route(NO_ROUTE);
        }
        self.key(span, span.parent_id).map_or(Owner::Unknown, Owner::Span)
    }

    /// Adds a span. All spans must be added before the first lookup (asserted).
    pub fn add(&mut self, span: &Span<'_>, owner: Owner) {
        assert!(!self.is_sorted, "a span was added after a lookup");
        self.spans.extend(self.key(span, span.span_id).map(|key| (key, owner)));
    }

    /// Follows an owner up to its request. Returns `None` if a span on the way is not in this export.
    pub fn route(&mut self, mut owner: Owner) -> Option<RouteNumber> {
        if !self.is_sorted {
            self.spans.sort_unstable_by_key(|(key, _)| *key);
            self.is_sorted = true;
        }
        while let Owner::Span(key) = owner {
            owner = match self.spans.binary_search_by_key(&key, |(key, _)| *key) {
                Ok(index) => {
                    self.path.push(index);
                    // A cycle of parents ends when it reaches this mark.
                    std::mem::replace(&mut self.spans[index].1, Owner::Unknown)
                }
                Err(_) => Owner::Unknown,
            };
        }
        // Callbacks make each call a child of the last one. Without these shortcuts, such a chain would take quadratic time.
        for index in self.path.drain(..) {
            self.spans[index].1 = owner;
        }
        if let Owner::Route(route) = owner { Some(route) } else { None }
    }

    fn key(&self, span: &Span<'_>, id: &[u8]) -> Option<u64> {
        Some(span.link(id, self.encoding)? ^ self.app_hash)
    }
}
