//! What the decoders of both encodings report about a span.

use crate::callee::Callee;
use crate::protocol::Encoding;
use crate::resource::{Resource, SelectedLabels};
use hourmark_model::domain::{EventTime, Link, NS_PER_MS, ResponseTime};
use hourmark_readers::spans::{Attributes, Kind, is_job, may_name_database, set_exception};
use hourmark_readers::{Field, Reason};
use std::rc::Rc;

/// The numbers of the kinds of spans that can be calls.
pub const INTERNAL: u64 = 1;
const CLIENT: u64 = 3;
pub const PRODUCER: u64 = 4;

/// The fields of a span that matter. Absent ones are empty or 0.
#[derive(Debug)]
pub struct Span<'a> {
    pub kind: Kind,
    /// The IDs are as the encoding writes them, so they can only be compared within a request.
    pub trace_id: &'a [u8],
    pub span_id: &'a [u8],
    pub parent_id: &'a [u8],
    /// The span's ID as a number, which is the same in both encodings.
    pub span_number: u64,
    pub start_ns: u64,
    pub end_ns: u64,
    /// That of a call may be absent, because its [`Span::callee`] says what it means.
    pub name: &'a str,
    pub trace_state: &'a str,
    /// Those of a request, and whether the status of any span is an error.
    pub attributes: Attributes<'a>,
    pub labels: SelectedLabels<'a>,
    /// What its status or its first exception says.
    pub failure: String,
    /// Whether it is a failed [operation](hourmark_readers::spans::is_operation).
    pub is_failed_operation: bool,
    pub is_producer: bool,
    pub is_internal: bool,
    pub is_own_work: bool,
    /// A hash of the library that has made it. It can only be compared within a request.
    pub scope: u64,
    pub is_parent_remote: Option<bool>,
    /// The lowest [link](Link) among its span links. Only the lowest ones are stored, so it is the likeliest to find a match.
    pub lowest_link: Option<u64>,
    /// Present for a readable span that [may be a call](Detail::has_callee).
    pub callee: Option<Rc<Callee>>,
}

/// The [links](link_of) of a span and of its parent. Each is absent if an ID is missing or invalid.
#[derive(Clone, Copy)]
pub struct Links {
    pub own: Option<u64>,
    pub parent: Option<u64>,
}

impl<'a> Span<'a> {
    /// Returns a span without any fields.
    #[inline(always)]
    pub fn empty() -> Span<'a> {
        Span {
            kind: Kind::Other,
            trace_id: &[],
            span_id: &[],
            parent_id: &[],
            span_number: 0,
            start_ns: 0,
            end_ns: 0,
            name: "",
            trace_state: "",
            attributes: Attributes::default(),
            labels: SelectedLabels::default(),
            failure: String::new(),
            is_failed_operation: false,
            is_producer: false,
            is_internal: false,
            is_own_work: false,
            scope: 0,
            is_parent_remote: None,
            lowest_link: None,
            callee: None,
        }
    }

    /// Returns the IDs of its trace, itself and its parent.
    pub fn ids(&self) -> [&'a [u8]; 3] {
        [self.trace_id, self.span_id, self.parent_id]
    }

    /// Returns its own link and that of its parent.
    #[inline]
    pub fn links(&self, encoding: Encoding) -> Links {
        Links {
            own: link_of(self.trace_id, self.span_id, encoding),
            parent: link_of(self.trace_id, self.parent_id, encoding),
        }
    }

    /// Returns the link of the call that has caused this request. The parent of a consumer is often its own poll, and not the producer.
    #[inline]
    pub fn link_of_caller(&self, encoding: Encoding) -> Option<u64> {
        let parent = link_of(self.trace_id, self.parent_id, encoding);
        if self.kind == Kind::Consumer && self.is_parent_remote != Some(true) {
            self.lowest_link.or(parent)
        } else {
            parent.or(self.lowest_link)
        }
    }

    pub fn add_link(&mut self, link: Option<u64>) {
        self.lowest_link = self.lowest_link.into_iter().chain(link).min();
    }

    /// Completes its attributes with what its flags, its parent's ID and its failure say.
    pub fn finish(&mut self, is_remote: Option<bool>) {
        self.is_parent_remote = is_remote;
        if !self.failure.is_empty() {
            set_exception(&mut self.attributes);
        }
        if !self.parent_id.is_empty() {
            self.attributes.set_parent(is_remote);
        }
    }

    pub fn duration(&self) -> Result<ResponseTime, Reason> {
        match (self.start_ns, self.end_ns) {
            (0, _) => Err(Reason::MissingField(Field::Timestamp)),
            (_, 0) => Err(Reason::MissingField(Field::ResponseTime)),
            (start, end) => end.checked_sub(start).map(ResponseTime).ok_or(Reason::Negative),
        }
    }

    pub fn time(&self) -> EventTime {
        EventTime(self.start_ns / NS_PER_MS)
    }

    /// Unlike in trace files, having no parent is not enough: SDKs export background work, such as a DNS lookup, as root spans.
    pub fn is_request(&self) -> bool {
        self.may_be_request() && (!self.is_internal || is_job(&self.attributes))
    }

    /// Like [`Span::is_request`], before its attributes are read.
    pub fn may_be_request(&self) -> bool {
        matches!(self.kind, Kind::Server | Kind::Consumer) || (self.is_internal && self.parent_id.is_empty())
    }
}

/// How much of each span a decoder must read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd)]
pub enum Detail {
    /// Like `Ids`, but the decoder may skip the spans that have not failed and are neither servers nor consumers.
    Outline,
    /// The kind, the IDs, the `tracestate` and the failure.
    Ids,
    /// Also the other fields, if the span is a request.
    Requests,
    /// Also the other fields of client and producer spans.
    Calls,
}

impl Detail {
    /// Returns whether a span with this number of a kind, and with these encoded attributes, gets a [`Span::callee`].
    pub fn has_callee(self, kind: u64, attributes: &[u8]) -> bool {
        // Some clients of databases, such as Elasticsearch's for Python, leave their spans internal.
        self == Detail::Calls
            && (matches!(kind, CLIENT | PRODUCER) || (kind == INTERNAL && may_name_database(attributes)))
    }
}

/// Receives the resource and the fields of each span in order, or `None` for a span that cannot be decoded.
pub type Visitor<'v> = dyn FnMut(&Resource<'_>, Option<&Span<'_>>) + 'v;

/// Returns the hash that links a span to a request that it has caused. It is the same in both encodings.
#[inline(always)]
pub fn link_of(trace_id: &[u8], span_id: &[u8], encoding: Encoding) -> Option<u64> {
    let (trace, span) = match encoding {
        Encoding::Protobuf => (u128::from_be_bytes(*trace_id.as_array()?), u64::from_be_bytes(*span_id.as_array()?)),
        Encoding::Json => (
            u128::from_str_radix(str::from_utf8(trace_id).ok()?, 16).ok()?,
            u64::from_str_radix(str::from_utf8(span_id).ok()?, 16).ok()?,
        ),
    };
    Link::hash_of(trace, span)
}

/// Returns a double as an integer if it is one. JavaScript has no other type of number.
pub fn whole(number: f64) -> Option<i64> {
    (number.fract() == 0.0).then_some(number as i64)
}
