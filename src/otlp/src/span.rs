//! What the decoders of both encodings report about a span.

use crate::resource::{Resource, SelectedLabels};
use hourmark_readers::spans::{Attributes, Kind};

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
    pub name: &'a str,
    pub trace_state: &'a str,
    pub attributes: Attributes<'a>,
    pub labels: SelectedLabels<'a>,
    /// What its status or its first exception says.
    pub failure: String,
}

impl Span<'_> {
    /// Unlike in trace files, having no parent is not enough: SDKs export background work, such as a DNS lookup, as root spans.
    pub fn is_request(&self) -> bool {
        matches!(self.kind, Kind::Server | Kind::Consumer)
    }
}

/// How much of each span a decoder must read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// The kind, the IDs and the failure.
    Ids,
    /// Also the other fields, if the span is a request.
    Requests,
}

/// Receives the resource and the fields of each span in order, or `None` for a span that cannot be decoded.
pub type Visitor<'v> = dyn FnMut(&Resource<'_>, Option<&Span<'_>>) + 'v;

/// Returns a double as an integer if it is one. JavaScript has no other type of number.
pub fn whole(number: f64) -> Option<i64> {
    (number.fract() == 0.0).then_some(number as i64)
}
