//! Turns the spans of an export request into events. Pure: the same body and rules give the same events on every node.

use crate::ancestry::{NO_ROUTE, Owner, RouteNumber};
use crate::calls::Calls;
use crate::histograms::Flaw;
use crate::instance::Instance;
use crate::losses::Losses;
use crate::namespaces::{SERVICES_MAX, Service};
use crate::protocol::{Encoding, Malformed};
use crate::relatives::{Body, Relatives};
use crate::resource::Resource;
use crate::rules::Rules;
use crate::span::{Detail, Span};
use crate::unreported::Unreported;
use crate::weights::{Weights, root_limit};
use hourmark_model::domain::{
    Annotation, Details, Event, EventTime, Minute, NS_PER_MS, Outcome, OutcomeKind, ResponseTime, Weight, WeightLimit,
};
use hourmark_readers::spans::{Kind, not_work};
use hourmark_readers::{Field, Reason, Rejected, Sink};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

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
    /// What its sampled roots vouch for.
    pub root_limit: Option<WeightLimit>,
    /// The resources that have events and a namespace.
    pub(crate) services: BTreeSet<Service>,
    /// The stored names of the apps that have spans, but no events.
    pub(crate) apps_without_requests: BTreeSet<String>,
    /// The requests that are left to their histograms.
    pub(crate) unreported: Unreported,
}

/// Gives `sink` an event or a rejection for each span that is a request. Spans are numbered from 1, in the order of the body.
///
/// After an error, `sink` is unchanged.
///
/// Cost: two passes over the body, about 40 bytes for each request, and up to 60 for each span if calls are kept. Nested requests,
/// failures and new sampling rates can each take another pass.
pub fn read_traces(body: &[u8], encoding: Encoding, rules: &Rules, sink: &mut Sink<'_>) -> Result<Remarks, Malformed> {
    let body = Body { bytes: body, encoding, rules };
    let weights = Rc::new(Weights::new(rules, vec![body]));
    let (remarks, calls, apps_with_requests) = read_requests(body, weights, |span| span, sink)?;
    calls.push_to(sink, &apps_with_requests);
    Ok(remarks)
}

/// Like [`read_traces`] for several bodies, each with one record number for all its spans. A malformed body is rejected as a whole.
///
/// Returns the highest [`Remarks::root_limit`].
pub fn read_exports<'b>(
    bodies: impl Iterator<Item = (u64, &'b [u8], Encoding)>,
    rules: &Rules,
    sink: &mut Sink<'_>,
) -> Option<WeightLimit> {
    let bodies = Vec::from_iter(bodies.map(|(record, bytes, encoding)| (record, Body { bytes, encoding, rules })));
    let weights = Rc::new(Weights::new(rules, bodies.iter().map(|(_, body)| *body).collect()));
    let mut all_calls = Vec::new();
    let mut root_limit = None;
    for (record, body) in bodies {
        match read_requests(body, Rc::clone(&weights), |_| record, sink) {
            Ok((remarks, calls, apps_with_requests)) => {
                root_limit = root_limit.max(remarks.root_limit);
                all_calls.push((calls, apps_with_requests));
            }
            Err(_) => sink.reject(record, Reason::InvalidRow, ""),
        }
    }
    // A sink must get all requests before the first call.
    for (calls, apps_with_requests) in all_calls {
        calls.push_to(sink, &apps_with_requests);
    }
    root_limit
}

/// Pushes the requests, and also returns the calls and the apps that have requests. `record_of` maps the number of a span to its record.
fn read_requests<'r>(
    body: Body<'r>,
    weights: Rc<Weights<'r>>,
    record_of: impl Fn(u64) -> u64,
    sink: &mut Sink<'_>,
) -> Result<(Remarks, Calls<'r>, BTreeSet<String>), Malformed> {
    let Body { encoding, rules, .. } = body;
    let mut mapper = Mapper {
        rules,
        weights: Rc::clone(&weights),
        encoding,
        relatives: Relatives::find(body)?,
        trace_id: Vec::new(),
        route: String::new(),
        route_name: String::new(),
        instance: None,
        discarded: Losses::default(),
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
        if let Some(limit) = span.and_then(|span| root_limit(rules, span)) {
            remarks.root_limit = remarks.root_limit.max(Some(limit));
        }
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
                remarks.ignored += u64::from(matches!(mapped, Mapped::InHistogram(_)));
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
            Err(reason) => mapper.reject(record, reason, resource, span, sink),
        }
    })?;
    remarks.apps_without_requests.retain(|app| !apps_with_requests.contains(app));
    let unreported = Unreported::new(body.bytes, mapper.discarded);
    Ok((Remarks { spans, unreported, ..remarks }, calls, apps_with_requests))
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
    /// The instance of the last discarded span.
    instance: Option<Arc<Instance>>,
    discarded: Losses,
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
            let route = sink.route_number(route_kind, request.method, route);
            self.discard(resource, span);
            return Ok(Mapped::InHistogram(route));
        }
        let has_failed = request.has_failed || self.relatives.has_failed_relative(app, span);
        let outcome = self.rules.error_statuses.apply(request.status, Outcome::new(request.status, Some(has_failed)));
        let duration = span.duration();
        let is_untimed = duration == Err(Reason::MissingField(Field::ResponseTime)) && outcome.is_failure();
        let (time, response_time) = (span.time(), if is_untimed { ResponseTime(0) } else { duration? });
        let weight = self.weights.of(resource, span, response_time);
        let details = Details { method: request.method, route, outcome, weight: weight.unwrap_or_default() };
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
        let event = Event { app_id: app, time, response_time, is_untimed, details, labels, annotation, link };
        let route = sink.push(record, &event);
        if weight.is_none() && route.is_some() {
            sink.lose_weight_of_last();
        }
        Ok(Mapped::Pushed(route))
    }

    /// Notes a request that a histogram should count.
    #[inline(never)]
    fn discard(&mut self, resource: &Resource<'_>, span: &Span<'_>) {
        let requests = u64::from(self.weight(resource, span).get());
        if resource.is_first_discarded_span() {
            self.instance = None;
        }
        let instance = self.instance.get_or_insert_with(|| Arc::new(Instance::of(resource, self.rules)));
        self.discarded.add(instance, Flaw::OnlySpans, Minute::at(span.time()), requests);
    }

    /// Rejects a request, or a span that cannot be decoded and so may be one.
    #[cold]
    fn reject(
        &self,
        record: u64,
        reason: Reason,
        resource: &Resource<'_>,
        span: Option<&Span<'_>>,
        sink: &mut Sink<'_>,
    ) {
        let time_ns = span.and_then(|span| [span.start_ns, span.end_ns].into_iter().find(|ns| *ns > 0));
        let time = time_ns.map(|ns| EventTime(ns / NS_PER_MS));
        let weight = span.map(|span| self.weight(resource, span));
        sink.reject_known(record, reason, Rejected { app: &resource.stored_app(self.rules), time, weight });
    }

    /// Returns the weight of a span that does not become an event.
    fn weight(&self, resource: &Resource<'_>, span: &Span<'_>) -> Weight {
        self.weights.of(resource, span, span.duration().unwrap_or(ResponseTime(0))).unwrap_or_default()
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
