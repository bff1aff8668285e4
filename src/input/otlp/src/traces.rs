//! Turns the spans of an export request into events. Pure: the same body and rules give the same events on every node.

use crate::ancestry::{NO_ROUTE, Owner, RouteNumber};
use crate::calls::Calls;
use crate::namespaces::{SERVICES_MAX, Service};
use crate::protocol::{Encoding, Malformed};
use crate::rejected::Instance;
use crate::relatives::{Body, Relatives};
use crate::resource::Resource;
use crate::response::UNWEIGHTED;
use crate::rules::Rules;
use crate::span::{Detail, Span};
use crate::weights::Weights;
use hourmark_model::domain::{Annotation, Details, Event, Outcome, OutcomeKind, Weight};
use hourmark_readers::spans::{Kind, not_work};
use hourmark_readers::{Reason, Sink};
use std::collections::BTreeSet;
use std::rc::Rc;

/// Few spans are shorter, so the size of a body says for how many to reserve memory.
const SPAN_BYTES_USUAL_MIN: usize = 128;

/// The default size of a Collector's batch. The memory for further spans is allocated as they are found.
const RESERVED_SPANS_MAX: usize = 8192;

/// What a body has besides its events.
#[derive(Default)]
pub struct Remarks {
    /// The number of all spans.
    pub spans: u64,
    /// The number of valid spans that did not become requests. They are not requests, are replaced or repeated by another span of the
    /// body, are not units of work, are excluded, or are counted from histograms.
    pub ignored: u64,
    /// The resources that have events and a namespace.
    pub(crate) services: BTreeSet<Service>,
    /// The stored names of the apps that have spans, but no events.
    pub(crate) apps_without_requests: BTreeSet<String>,
    /// The instances with requests that are left to their histograms.
    pub(crate) switched_instances: BTreeSet<Instance>,
}

/// Gives `sink` an event or a rejection for each span that is a request. Spans are numbered from 1, in the order of the body.
///
/// After an error, `sink` is unchanged.
///
/// Cost: two passes over the body, about 40 bytes for each request, and up to 60 for each span if calls are kept. Nested requests,
/// failures and sampled spans can each take another pass.
pub fn read_traces(body: &[u8], encoding: Encoding, rules: &Rules, sink: &mut Sink<'_>) -> Result<Remarks, Malformed> {
    let (remarks, calls, apps_with_requests) = read_requests(body, encoding, rules, |span| span, sink)?;
    calls.push_to(sink, &apps_with_requests);
    Ok(remarks)
}

/// Like [`read_traces`] for several bodies, each with one record number for all its spans. A malformed body is rejected as a whole.
pub fn read_exports<'b>(bodies: impl Iterator<Item = (u64, &'b [u8], Encoding)>, rules: &Rules, sink: &mut Sink<'_>) {
    let mut all_calls = Vec::new();
    for (record, bytes, encoding) in bodies {
        match read_requests(bytes, encoding, rules, |_| record, sink) {
            Ok((_, calls, apps_with_requests)) => all_calls.push((calls, apps_with_requests)),
            Err(_) => sink.reject(record, Reason::InvalidRow, ""),
        }
    }
    // A sink must get all requests before the first call.
    for (calls, apps_with_requests) in all_calls {
        calls.push_to(sink, &apps_with_requests);
    }
}

/// Pushes the requests, and also returns the calls and the apps that have requests. `record_of` maps the number of a span to its record.
fn read_requests<'r>(
    body: &'r [u8],
    encoding: Encoding,
    rules: &'r Rules,
    record_of: impl Fn(u64) -> u64,
    sink: &mut Sink<'_>,
) -> Result<(Remarks, Calls<'r>, BTreeSet<String>), Malformed> {
    let body = Body { bytes: body, encoding, rules };
    let weights = Rc::new(Weights::new(body));
    let mut mapper = Mapper {
        rules,
        weights: Rc::clone(&weights),
        encoding,
        relatives: Relatives::find(body)?,
        trace_id: Vec::new(),
        route: String::new(),
        route_name: String::new(),
    };
    let mut apps_with_requests = BTreeSet::new();
    let mut spans = 0;
    let mut remarks = Remarks::default();
    let detail = if sink.keeps_calls() { Detail::Calls } else { Detail::Requests };
    let reserved_spans = if detail == Detail::Calls { body.bytes.len() / SPAN_BYTES_USUAL_MIN } else { 0 };
    let mut calls = Calls::with_capacity(rules, weights, reserved_spans.min(RESERVED_SPANS_MAX));
    body.for_each_span(detail, &mut |resource, span| {
        spans += 1;
        let record = record_of(spans);
        if resource.is_first_span() {
            calls.ancestry.begin_resource(&resource.app);
            if remarks.apps_without_requests.len() < SERVICES_MAX {
                remarks.apps_without_requests.extend(resource.named_app(rules));
            }
        }
        if span.is_some_and(|span| mapper.relatives.is_repeated(resource, span)) {
            remarks.ignored += 1;
            return;
        }
        let linked = span.filter(|_| detail == Detail::Calls).map(|span| (span, span.links(encoding)));
        if let Some((span, links)) = linked {
            calls.add(resource, span, links, sink);
        }
        let mapped = span.ok_or(Reason::InvalidRow).and_then(|span| mapper.push(record, resource, span, sink));
        if let (Some((span, links)), Ok(mapped)) = (linked, &mapped) {
            let request = |route| Owner::Request { route, end_ns: span.end_ns };
            let owner = match mapped {
                Mapped::Pushed(route) => route.map_or(Owner::Unknown, request),
                Mapped::InHistogram(route) => request(*route),
                Mapped::Excluded => request(NO_ROUTE),
                Mapped::Ignored => calls.ancestry.owner_of(span, links),
            };
            calls.ancestry.add(span, links, owner);
        }
        match mapped {
            Ok(mapped @ (Mapped::Pushed(_) | Mapped::InHistogram(_))) => {
                if matches!(mapped, Mapped::InHistogram(_)) {
                    remarks.ignored += 1;
                    if resource.is_first_discarded_span() && remarks.switched_instances.len() < SERVICES_MAX {
                        remarks.switched_instances.insert(Instance::of(resource, rules));
                    }
                }
                if let Some((span, links)) = linked.filter(|(span, _)| span.attributes.is_inbound_sidecar()) {
                    calls.add_own_app(resource, span, links, sink);
                }
                if resource.is_first_request() {
                    apps_with_requests.insert(resource.stored_app(rules));
                    let has_room = remarks.services.len() < SERVICES_MAX;
                    remarks.services.extend(resource.service(rules).filter(|_| has_room));
                }
            }
            Ok(Mapped::Excluded | Mapped::Ignored) => remarks.ignored += 1,
            Err(reason) => sink.reject(record, reason, &resource.app),
        }
    })?;
    remarks.apps_without_requests.retain(|app| !apps_with_requests.contains(app));
    Ok((Remarks { spans, ..remarks }, calls, apps_with_requests))
}

struct Mapper<'r> {
    rules: &'r Rules,
    encoding: Encoding,
    relatives: Relatives<'r>,
    weights: Rc<Weights<'r>>,
    /// Buffers that all spans reuse.
    trace_id: Vec<u8>,
    route: String,
    route_name: String,
}

enum Mapped {
    /// A request, with its route unless the sink has rejected it.
    Pushed(Option<RouteNumber>),
    /// A request that a histogram counts. Its calls still belong to its route.
    InHistogram(RouteNumber),
    /// A request that does not count.
    Excluded,
    /// A span that is not a request, or that another span stands for.
    Ignored,
}

impl Mapper<'_> {
    #[inline(always)]
    fn push(
        &mut self,
        record: u64,
        resource: &Resource<'_>,
        span: &Span<'_>,
        sink: &mut Sink<'_>,
    ) -> Result<Mapped, Reason> {
        let app = resource.app.as_str();
        if !span.is_request()
            || not_work(span.kind, span.name, &span.attributes).is_some()
            || self.relatives.is_replaced(app, span)
        {
            return Ok(Mapped::Ignored);
        }
        let request = span.attributes.request(span.name);
        let route_kind = request.route_kind;
        let route = match request.route {
            [route, "", ""] => route,
            parts => {
                self.route.clear();
                self.route.extend(parts);
                self.route.as_str()
            }
        };
        if self.rules.excludes(&request, (route_kind, route), &span.attributes, &mut self.route_name) {
            return Ok(Mapped::Excluded);
        }
        if resource.has_histograms_at(self.rules, span.time()) && span.kind == Kind::Server && span.attributes.is_http()
        {
            return Ok(Mapped::InHistogram(sink.route_number(route_kind, request.method, route)));
        }
        let (time, response_time) = (span.time(), span.duration()?);
        let weight = self.weights.of(resource, span, response_time).unwrap_or_else(|| {
            let advice = "a caller may have chosen the rate in their tracestate. If your own sampler sets it, send the header \
                          Hourmark-Weights: true, or declare the rate with `hourmark otlp sampling`. Otherwise send \
                          Hourmark-Weights: false";
            sink.warn(UNWEIGHTED, advice);
            Weight::ONE
        });
        let has_failed = request.has_failed || self.relatives.has_failed_relative(app, span);
        let outcome = self.rules.error_statuses.apply(request.status, Outcome::new(request.status, Some(has_failed)));
        let details = Details { method: request.method, route, outcome, weight };
        sink.set_route_kind(route_kind);
        let labels = resource.labels(&self.rules.labels, &span.labels, sink.label_sets());
        let message = match outcome.kind() {
            Some(OutcomeKind::Error) => {
                span.attributes.error_message(&span.failure, || self.relatives.message(app, span))
            }
            _ => "".into(),
        };
        write_hex(span.trace_id, self.encoding, &mut self.trace_id);
        let annotation = Annotation { trace_id: &self.trace_id, message: &message };
        let link = self.relatives.link(app, span);
        let event = Event { app_id: app, time, response_time, details, labels, annotation, link };
        Ok(Mapped::Pushed(sink.push(record, &event)))
    }
}

/// Replaces `text` by an ID as tracing tools show it.
pub fn write_hex(id: &[u8], encoding: Encoding, text: &mut Vec<u8>) {
    let digit = |value: u8| value + if value < 10 { b'0' } else { b'a' - 10 };
    text.clear();
    match encoding {
        Encoding::Protobuf => {
            text.resize(2 * id.len(), 0);
            for (digits, byte) in text.as_chunks_mut().0.iter_mut().zip(id) {
                *digits = [digit(byte >> 4), digit(byte & 15)];
            }
        }
        Encoding::Json if id.iter().all(u8::is_ascii_hexdigit) => text.extend(id.iter().map(u8::to_ascii_lowercase)),
        Encoding::Json => {}
    }
}
