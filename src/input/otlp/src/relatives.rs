//! What the other spans of an export say about a request: whether it counts, who has caused it, and whether and why it has failed.
//!
//! A span is exported when it ends, so a parent usually follows its child. One quick pass therefore comes before the events are made. Two
//! further passes are needed only if requests are nested, and if a descendant may explain a failure.

use crate::hashed::ByHash;
use crate::protocol::{Encoding, Malformed};
use crate::resource::Resource;
use crate::rules::Rules;
use crate::span::{Detail, Span, Visitor};
use crate::{json, protobuf};
use hourmark_readers::spans::{Causes, Family, Kind, Marks, Nesting, copy_key, may_have_active_jobs, may_have_pages};
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// Deeper nesting gives no link. The limit also ends a cycle of parents.
pub const DEPTH_MAX: usize = 4;

/// An SDK cuts its batches after 512 spans, which take at least this size. The two spans of a job end one after the other, so such a cut
/// often separates them.
const FULL_BATCH_BYTES_MIN: usize = 512 * 128;

/// The body of an export request, and how it is read.
#[derive(Clone, Copy)]
pub struct Body<'b> {
    pub bytes: &'b [u8],
    pub encoding: Encoding,
    pub rules: &'b Rules,
}

/// The relations among the spans of one body.
pub struct Relatives<'b> {
    body: Body<'b>,
    /// Whether any request may replace another. Otherwise, there are no marks.
    has_nesting: bool,
    marks: Marks,
    /// The requests that are the parent of another one, by their keys.
    outer: BTreeMap<u64, Outer>,
    /// Whether two requests have the same IDs. Otherwise, only jobs are checked for copies, because the first pass skips them.
    has_equal_ids: bool,
    /// The [keys](copy_key) of the spans that were checked for copies.
    seen: BTreeSet<u64>,
    has_messages: bool,
    has_failed_operations: bool,
    causes: OnceCell<Causes>,
}

#[derive(Default)]
struct Outer {
    parent: Option<u64>,
    link: Option<u64>,
    has_span_links: bool,
}

impl Body<'_> {
    /// Calls `visit` for each span. Whether it fails does not depend on `detail`.
    pub fn for_each_span(self, detail: Detail, visit: &mut Visitor<'_>) -> Result<(), Malformed> {
        match self.encoding {
            Encoding::Protobuf => protobuf::for_each_span(self.bytes, self.rules, detail, visit),
            Encoding::Json => json::for_each_span(self.bytes, self.rules, detail, visit),
        }
    }

    fn for_each_valid_span(self, detail: Detail, mut visit: impl FnMut(&str, &Span<'_>)) -> Result<(), Malformed> {
        self.for_each_span(detail, &mut |resource: &Resource<'_>, span| {
            span.into_iter().for_each(|span| visit(&resource.app, span))
        })
    }
}

impl<'b> Relatives<'b> {
    pub fn find(body: Body<'b>) -> Result<Relatives<'b>, Malformed> {
        let mut found = Relatives {
            body,
            has_nesting: false,
            marks: Marks::default(),
            outer: BTreeMap::new(),
            has_equal_ids: false,
            seen: BTreeSet::new(),
            has_messages: false,
            has_failed_operations: false,
            causes: OnceCell::new(),
        };
        let mut keys = Vec::new();
        let mut has_consumers = false;
        body.for_each_valid_span(Detail::Outline, |app, span| {
            found.has_messages |= !span.failure.is_empty();
            has_consumers |= span.kind == Kind::Consumer;
            found.has_failed_operations |= span.is_failed_operation;
            if let Some(own_and_parent) = Nesting::keys(span.kind, app, span.ids()) {
                keys.push(own_and_parent);
            }
        })?;
        let mut requests = ByHash::with_capacity(keys.len());
        keys.iter().for_each(|(own, _)| requests.add(*own, ()));
        found.has_equal_ids = requests.len() < keys.len();
        let outer = keys.iter().filter_map(|(_, parent)| parent.filter(|parent| requests.get_mut(*parent).is_some()));
        found.outer = outer.map(|key| (key, Outer::default())).collect();
        found.has_nesting = !found.outer.is_empty()
            || may_have_pages(body.bytes)
            || (has_consumers && may_have_active_jobs(body.bytes));
        if found.has_nesting {
            body.for_each_valid_span(Detail::Requests, |app, span| found.add_request(app, span))?;
        }
        Ok(found)
    }

    /// Notes a span, and returns whether it is a copy of an earlier one. A Collector can put a retry into the batch of the original.
    #[inline]
    pub fn is_repeated(&mut self, resource: &Resource<'_>, span: &Span<'_>) -> bool {
        if !(self.has_equal_ids || (span.is_internal && span.may_be_request())) {
            return false;
        }
        let place = (span.kind as u8, span.is_internal, span.parent_id, span.start_ns, span.end_ns);
        let content = (place, span.name, &span.attributes, &span.labels, resource.raw_labels());
        let content = BuildHasherDefault::<DefaultHasher>::new().hash_one(content);
        copy_key(&resource.app, span.ids(), &content.to_le_bytes()).is_some_and(|key| !self.seen.insert(key))
    }

    /// Returns whether another span counts for the same work.
    pub fn is_replaced(&self, app: &str, span: &Span<'_>) -> bool {
        let is_replaced = |nesting| {
            let may_be_cut = self.body.bytes.len() >= FULL_BATCH_BYTES_MIN;
            self.marks.left_out(nesting).is_some() || (may_be_cut && self.marks.has_instrumented_backend(nesting))
        };
        self.has_nesting && nesting(app, span).is_some_and(is_replaced)
    }

    /// Returns the link of the call that has caused a request. A nested request without span links has that of the outer one.
    #[inline]
    pub fn link(&self, app: &str, span: &Span<'_>) -> Option<u64> {
        let own = span.link_of_caller(self.body.encoding);
        if self.outer.is_empty() || span.lowest_link.is_some() {
            return own;
        }
        let parent = nesting(app, span).and_then(|nesting| self.outer.get(&nesting.parent?));
        let next = |inner: &&Outer| self.outer.get(&inner.parent.filter(|_| !inner.has_span_links)?);
        std::iter::successors(parent, next).take(DEPTH_MAX).last().map_or(own, |outermost| outermost.link)
    }

    /// Returns whether an operation has failed within a request, or a span that the request replaces has.
    pub fn has_failed_relative(&self, app: &str, span: &Span<'_>) -> bool {
        (self.has_failed_operations && self.causes().has_failed_operation(app, span.ids()))
            || (self.has_nesting && nesting(app, span).is_some_and(|nesting| self.marks.replaces_failure(nesting)))
    }

    /// Returns the error message of a request's nearest descendant that has one.
    pub fn message(&self, app: &str, span: &Span<'_>) -> &str {
        if self.has_messages { self.causes().message(app, span.ids()) } else { "" }
    }

    fn add_request(&mut self, app: &str, span: &Span<'_>) {
        let Some(nesting) = nesting(app, span) else { return };
        self.marks.add(nesting, |_| ());
        if let Some(outer) = self.outer.get_mut(&nesting.own) {
            let link = span.link_of_caller(self.body.encoding);
            *outer = Outer { parent: nesting.parent, link, has_span_links: span.lowest_link.is_some() };
        }
    }

    fn causes(&self) -> &Causes {
        self.causes.get_or_init(|| {
            let mut family = Family::default();
            let add = |app: &str, span: &Span<'_>| {
                family.add(app, span.ids(), &span.failure);
                if span.is_failed_operation {
                    family.add_failed_operation(app, span.ids());
                } else if !span.is_own_work && self.has_failed_operations {
                    family.add_border(app, span.ids());
                }
            };
            self.body.for_each_valid_span(Detail::Ids, add).expect("the same pass has succeeded before");
            family.causes()
        })
    }
}

fn nesting(app: &str, span: &Span<'_>) -> Option<Nesting> {
    Nesting::new(span.kind, app, span.ids(), span.name, &span.attributes, [span.start_ns, span.end_ns])
}
