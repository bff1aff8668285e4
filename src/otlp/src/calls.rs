//! Turns the client and producer spans of an export into outgoing calls.
//!
//! A library that uses another one, such as a database driver over HTTP, has a client span within its own. Only the outer one counts,
//! because it names the target best. It takes the link of the innermost one, whose ID the other side has received.

use crate::protocol::Encoding;
use crate::resource::{Resource, SelectedLabels};
use crate::rules::Rules;
use crate::span::Span;
use hourmark_model::domain::{Details, Event, Outcome};
use hourmark_model::format::LabelSet;
use hourmark_readers::Sink;
use hourmark_readers::calls::Peer;
use hourmark_readers::spans::SWITCHING_PROTOCOLS;
use std::ops::Range;
use std::rc::Rc;

/// Deeper nesting gives no link. The limit also ends a cycle of parents.
const DEPTH_MAX: usize = 4;

/// The calls of one export.
pub struct Calls<'r> {
    rules: &'r Rules,
    encoding: Encoding,
    calls: Vec<Call>,
    targets: String,
    /// A buffer that all spans reuse.
    target: String,
}

struct Call {
    app: Rc<str>,
    /// Its place in [`Calls::targets`].
    target: Range<usize>,
    /// It has neither an app nor a route.
    event: Event<'static>,
    labels: LabelSet,
    times_ns: Range<u64>,
    link: Option<u64>,
    parent_link: Option<u64>,
    is_database: bool,
    /// Whether it is nested, or is a queue poll. A poll is listed only so that its own HTTP request is nested.
    is_left_out: bool,
    /// The index of a call that is nested in it.
    inner: Option<usize>,
}

impl Calls<'_> {
    pub fn new(rules: &Rules, encoding: Encoding) -> Calls<'_> {
        Calls { rules, encoding, calls: Vec::new(), targets: String::new(), target: String::new() }
    }

    /// Adds a span if it is a valid call.
    pub fn add(&mut self, resource: &Resource<'_>, span: &Span<'_>, peer: &Peer<'_>, sink: &mut Sink<'_>) {
        let Ok(response_time) = span.duration() else { return };
        let request = span.attributes.request(span.name);
        if request.status == Some(SWITCHING_PROTOCOLS)
            || !(peer.is_poll() || peer.is_call(span.name, request.has_failed))
        {
            return;
        }
        peer.write_target(&mut self.target);
        self.targets.push_str(&self.target);
        let outcome =
            self.rules.error_statuses.apply(request.status, Outcome::new(request.status, Some(request.has_failed)));
        let weight = span.weight(resource, self.rules, response_time).unwrap_or_default();
        let details = Details { method: "", route: "", outcome, weight };
        let same_app = self.calls.last().map(|last| &last.app).filter(|app| ***app == resource.app);
        self.calls.push(Call {
            app: same_app.map_or_else(|| resource.app.as_str().into(), Rc::clone),
            target: self.targets.len() - self.target.len()..self.targets.len(),
            event: Event { app_id: "", time: span.time(), response_time, details },
            labels: resource.labels(&self.rules.labels, &SelectedLabels::default(), sink.label_sets()),
            times_ns: span.start_ns..span.end_ns,
            link: span.link(span.span_id, self.encoding),
            parent_link: span.link(span.parent_id, self.encoding),
            is_database: peer.is_database(),
            is_left_out: peer.is_poll(),
            inner: None,
        });
    }

    /// Gives `sink` the calls that count.
    pub fn push_to(mut self, sink: &mut Sink<'_>) {
        self.find_nested();
        for call in self.calls.iter().filter(|call| !call.is_left_out) {
            let nested = std::iter::successors(Some(call), |outer| self.calls.get(outer.inner?));
            let link = nested.take(DEPTH_MAX).last().and_then(|innermost| innermost.link).filter(|_| !call.is_database);
            let details = Details { route: &self.targets[call.target.clone()], ..call.event.details };
            // The response to an export reports only rejected requests.
            let _ = sink.push_call(&Event { app_id: &call.app, details, ..call.event }, call.labels, link);
        }
    }

    fn find_nested(&mut self) {
        let mut by_link: Vec<(u64, usize)> =
            self.calls.iter().zip(0..).filter_map(|(call, index)| Some((call.link?, index))).collect();
        by_link.sort_unstable();
        for index in 0..self.calls.len() {
            let call = &self.calls[index];
            let Some(found) =
                call.parent_link.and_then(|parent| by_link.binary_search_by_key(&parent, |(link, _)| *link).ok())
            else {
                continue;
            };
            let (_, parent) = by_link[found];
            // A callback makes the next call a child of the last one. Clocks are coarse, so the middle of the child decides.
            let is_within = self.calls[parent].times_ns.contains(&call.times_ns.start.midpoint(call.times_ns.end));
            if is_within && parent != index && self.calls[parent].app == call.app {
                self.calls[index].is_left_out = true;
                self.calls[parent].inner = Some(index);
            }
        }
    }
}
