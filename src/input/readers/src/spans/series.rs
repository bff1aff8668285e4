//! Says what the labels of a metric's series mean for its requests.
//!
//! A label is read as the attribute of a span. Whatever the attributes leave open comes from the labels that are named like the fields
//! of a log. Unlike a span, a series has no status of its own, so its outcome can be unknown.

use super::{Attributes, Key, Kind, SWITCHING_PROTOCOLS, not_work};
use crate::columns::EXACT_NAMES;
use crate::columns::tools::{GRPC_NAMES, METHOD_NAMES, ROUTE_NAMES, STATUS_NAMES, TEMPLATE_NAMES, VAGUE_STATUS_NAMES};
use crate::optional::{Optional, OptionalField, request_parts};
use crate::outcome::{HTTP_STATUSES, Protocol, Status, Statuses, has_error, is_missing};
use hourmark_model::domain::{Outcome, RouteKind};
use std::borrow::Cow;

/// No known name is longer.
const NAME_BYTES_MAX: usize = 32;

/// What the labels of one series say about its requests.
pub struct Series<'a> {
    /// The labels as the attributes of a span.
    pub attributes: Attributes<'a>,
    /// Unknown unless a label shows a success or a failure.
    pub outcome: Outcome,
    /// The port of the server; empty if no label has it.
    pub port: &'a str,
    /// The kind and the name of the spans, if a Collector has derived the metric from spans.
    span: Option<(Kind, &'a str)>,
    /// Whether its times are those of connections. Traefik gives a WebSocket the status 0, and a stream of events 200.
    is_connection: bool,
}

/// A label that has a value, and its name in lower case and without separators.
struct Label<'a> {
    name: [u8; NAME_BYTES_MAX],
    name_length: usize,
    value: &'a str,
}

struct Labels<'a>(Vec<Label<'a>>);

impl<'a> Series<'a> {
    /// Reads the names and values of the labels.
    pub fn read(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Series<'a> {
        let (mut attributes, mut fields) = (Attributes::default(), Optional::default());
        let (mut labels, mut port) = (Labels(Vec::new()), "");
        // A label cannot be left out, so a value such as `none` stands for its absence.
        for (name, value) in pairs.filter(|(_, value)| !is_missing(value.as_bytes())) {
            match Key::of(name.as_bytes()) {
                Some(Key::Error | Key::ErrorType) => fields.evidence.add_fault(has_error(value.as_bytes())),
                Some(Key::SpanStatus) => fields.set_text(OptionalField::SpanStatus, value.into()),
                Some(Key::RpcStatus) => fields.set_text(OptionalField::GrpcStatus, value.into()),
                Some(Key::Port) => port = value,
                Some(_) => attributes.set_text(name, value),
                None => {}
            }
            labels.0.extend(Label::new(name, value));
        }
        let kind = labels.named(&["spankind"]).find_map(Kind::parse);
        let span = kind.map(|kind| (kind, labels.named(&["spanname"]).next().unwrap_or_default()));
        let is_of_micrometer = attributes.micrometer.has_outcome && !attributes.micrometer.uri.is_empty();
        if !is_of_micrometer {
            labels.fill_route(&mut attributes);
            // Micrometer also names the exceptions that a handler has turned into a client error.
            labels.fill_verdicts(&mut fields);
        }
        let statuses = if attributes.http().2.is_some() { Statuses::Http } else { Statuses::Unknown };
        attributes.status = attributes.http().2.or_else(|| labels.http_status());
        // Beside a number, a word in `status` can be anything, but that of a span can report a failure after status 200.
        for word in labels.statuses().filter(|_| attributes.status.is_none() || span.is_some()) {
            if word.parse::<u64>().is_err() {
                fields.evidence.add_fault(Status::of_word(word.as_bytes()).has_failed(statuses));
            }
        }
        if attributes.status.is_none() && attributes.micrometer.has_outcome {
            let outcome = labels.named(&["outcome"]).find(|word| *word != "UNKNOWN");
            fields.evidence.add_fault(outcome.map(|word| word == "SERVER_ERROR"));
        }
        let is_connection = labels.named(&["protocol"]).any(|protocol| matches!(protocol, "websocket" | "sse"));
        fields.evidence.status = attributes.status.map_or(Status::Missing, Status::Number);
        Series { attributes, outcome: fields.evidence.outcome(statuses), port, span, is_connection }
    }

    /// Returns whether it describes requests that an HTTP server has handled.
    pub fn is_request(&self) -> bool {
        let (kind, name) = self.span.unwrap_or((Kind::Server, ""));
        // The spans of gRPC count also while their app is switched to histograms.
        let is_grpc = !self.attributes.is_http() && Protocol::of("", name) == Some(Protocol::Grpc);
        kind == Kind::Server
            && !is_grpc
            && !self.is_connection
            && self.attributes.status != Some(SWITCHING_PROTOCOLS)
            && not_work(kind, name, &self.attributes).is_none()
    }

    /// Returns the HTTP method as it is written, also if there is no route; empty if there is none.
    pub fn method(&self) -> &'a str {
        self.attributes.http().0
    }

    /// Returns the name of the spans that the metric was derived from; empty for any other metric.
    pub fn span_name(&self) -> &'a str {
        self.span.map_or("", |(_, name)| name)
    }

    /// Returns the text of its route, which may be empty.
    pub fn route(&self) -> Cow<'a, str> {
        let request = self.attributes.request(self.span_name());
        match request.route {
            [path, "", ""] if request.route_kind == RouteKind::Raw => without_placeholders(path),
            [route, "", ""] => route.into(),
            parts => parts.concat().into(),
        }
    }
}

impl<'a> Label<'a> {
    fn new(name: &str, value: &'a str) -> Option<Label<'a>> {
        let mut label = Label { name: [0; NAME_BYTES_MAX], name_length: 0, value };
        for letter in name.bytes().filter(u8::is_ascii_alphanumeric) {
            *label.name.get_mut(label.name_length)? = letter.to_ascii_lowercase();
            label.name_length += 1;
        }
        Some(label)
    }
}

impl<'a> Labels<'a> {
    /// Returns the values of the labels with these names, in the order of the names.
    fn named(&self, names: &[&str]) -> impl Iterator<Item = &'a str> {
        names.iter().flat_map(move |name| {
            let has_name = move |label: &&Label<'a>| &label.name[..label.name_length] == name.as_bytes();
            self.0.iter().filter(has_name).map(|label| label.value)
        })
    }

    fn statuses(&self) -> impl Iterator<Item = &'a str> {
        self.named(STATUS_NAMES)
            .chain(self.named(VAGUE_STATUS_NAMES))
            .chain(self.named(&["otelstatuscode", "statusclass"]))
    }

    /// A smaller or larger number is a code of the service's own.
    fn http_status(&self) -> Option<u64> {
        self.statuses().filter_map(|text| text.parse().ok()).find(|status| HTTP_STATUSES.contains(status))
    }

    fn fill_route(&self, attributes: &mut Attributes<'a>) {
        if attributes.method.is_empty() {
            attributes.method = self.named(METHOD_NAMES).next().unwrap_or_default();
        }
        if !attributes.route.is_empty() {
            return;
        }
        if let Some(method) = self.named(&["grpcmethod", "rpcmethod"]).next() {
            attributes.rpc_method = method;
            attributes.rpc_service = self.named(&["grpcservice", "rpcservice"]).next().unwrap_or_default();
            return;
        }
        let template = self.named(TEMPLATE_NAMES).next();
        // The Prometheus Operator gives every series a label `endpoint` with the name of a port.
        let path = || self.named(ROUTE_NAMES).min_by_key(|text| request_parts(text).is_none());
        let Some(text) = template.or_else(path) else { return };
        // The patterns of Go's router begin with their method.
        let (method, route) = request_parts(text).unwrap_or(("", text));
        if attributes.method.is_empty() {
            attributes.method = method;
        }
        *(if template.is_some() { &mut attributes.route } else { &mut attributes.path }) = route;
    }

    /// Reads the labels besides the status that say whether the requests have failed.
    fn fill_verdicts(&self, fields: &mut Optional<'a>) {
        let is_verdict = |field| matches!(field, OptionalField::Success | OptionalField::OtherError);
        let exact = EXACT_NAMES.into_iter().filter(|(field, _)| is_verdict(*field));
        let grpc = GRPC_NAMES.iter().map(|name| (OptionalField::GrpcStatus, *name));
        for (field, name) in exact.chain(grpc).chain([(OptionalField::OtherError, "errortype")]) {
            self.named(&[name]).for_each(|value| fields.set_text(field, value.into()));
        }
        fields.evidence.add_fault(self.named(&["envoyresponsecodeclass"]).next().map(|class| class == "5"));
    }
}

/// Replaces placeholders such as `#val`, which `express-prom-bundle` writes for each ID. Clients send no fragment, so a label has none.
fn without_placeholders(path: &str) -> Cow<'_, str> {
    let Some((start, rest)) = path.split_once('#').filter(|(start, _)| start.contains('/')) else { return path.into() };
    let after_names = rest.split('#').map(|part| part.trim_start_matches(|letter: char| letter.is_alphanumeric()));
    after_names.fold(start.to_owned(), |route, after| route + "{id}" + after).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::RouteTemplates;

    fn read(labels: &str) -> Series<'_> {
        Series::read(labels.split(',').filter_map(|pair| pair.split_once('=')))
    }

    #[test]
    fn the_names_of_spans_and_of_logs_give_the_route() {
        for (labels, expected) in [
            ("endpoint=/cart/7,method=get", "GET /cart/{id}"),
            ("URL=https://shop.example/cart/7?a=b,HTTP_Method=PUT", "PUT /cart/{id}"),
            ("uri=/cart/7", "/cart/{id}"),
            ("url_rule=/cart/<id>,path=/cart/pear", "/cart/<id>"),
            ("endpoint=http,path=/cart", "/cart"),
            ("endpoint=show_cart", "show_cart"),
            ("route=GET /cart/{id},method=GET", "GET /cart/{id}"),
            ("path=/cart/#val/items/#val.json,method=POST", "POST /cart/{id}/items/{id}.json"),
            ("handler=users#show", "users#show"),
            ("view=shop:cart,method=GET", "GET shop:cart"),
            ("grpc_service=shop.Cart,grpc_method=Add,grpc_type=unary", "shop.Cart/Add"),
            ("rpc_method=shop.Cart/Add", "shop.Cart/Add"),
            ("handler=none,method=GET,status=4xx", ""),
            ("path=/wp-admin,statusCode=404", "(unmatched)"),
            ("uri=NOT_FOUND,method=GET,status=404,outcome=CLIENT_ERROR", "(unmatched)"),
            ("span_kind=SPAN_KIND_SERVER,span_name=GET /cart/{id}", "GET /cart/{id}"),
        ] {
            let (series, mut name) = (read(labels), String::new());
            let request = series.attributes.request(series.span_name());
            RouteTemplates::default().write_name(request.route_kind, request.method, &series.route(), &mut name);
            assert_eq!(name, expected, "{labels}");
        }
    }

    #[test]
    fn a_series_that_shows_neither_success_nor_failure_has_no_outcome() {
        for (labels, status, has_failed) in [
            ("handler=/a,method=GET", None, None),
            ("error=none,status=", None, None),
            ("status=pending", None, None),
            ("code=0", None, None),
            ("uri=/a,outcome=UNKNOWN,status=UNKNOWN,error=none", None, None),
            ("status=2xx", None, Some(false)),
            ("status=5xx", None, Some(true)),
            ("status_class=5xx", None, Some(true)),
            ("outcome=SERVER_ERROR,exception=None", None, Some(true)),
            ("outcome=CLIENT_ERROR", None, Some(false)),
            ("outcome=paid", None, None),
            ("status=error", None, Some(true)),
            ("status=Not Found", None, Some(false)),
            ("status=Internal Server Error", None, Some(true)),
            ("success=false,code=200", Some(200), Some(true)),
            ("error=false", None, Some(false)),
            ("error=false,response_code=503", Some(503), Some(true)),
            ("error_type=timeout", None, Some(true)),
            ("status=error,http_status_code=404", Some(404), Some(false)),
            ("grpc_code=Unavailable", None, Some(true)),
            ("response_code=200,grpc_response_status=14", Some(200), Some(true)),
            ("response_code=200,grpc_response_status=0", Some(200), Some(false)),
            ("rpc_response_status_code=INTERNAL", None, Some(true)),
            // Traefik cannot see the status of a successful gRPC call, and gives it this code.
            ("protocol=grpc,code=2", None, None),
            ("envoy_response_code_class=5", None, Some(true)),
            ("envoy_response_code_class=4", None, Some(false)),
            ("uri=/a,outcome=CLIENT_ERROR,status=400,exception=BindException", Some(400), Some(false)),
            ("span.kind=SPAN_KIND_SERVER,status.code=STATUS_CODE_UNSET", None, Some(false)),
            ("span.kind=SPAN_KIND_SERVER,status.code=STATUS_CODE_ERROR,http.status_code=200", Some(200), Some(true)),
        ] {
            let expected = has_failed.map_or(Outcome::UNKNOWN, |_| Outcome::new(status, has_failed));
            assert_eq!(read(labels).outcome, expected, "{labels}");
        }
    }

    #[test]
    fn connections_and_the_parts_of_requests_are_not_requests() {
        for (labels, is_request) in [
            ("method=connect,code=200", false),
            ("method=connect,code=502", true),
            ("status_code=101", false),
            ("code=0,protocol=websocket", false),
            ("code=200,protocol=sse", false),
            ("span.kind=SPAN_KIND_CLIENT,span.name=GET", false),
            ("span.kind=SPAN_KIND_CONSUMER,span.name=orders", false),
            ("span.kind=SPAN_KIND_SERVER,span.name=shop.Cart/Add", false),
            ("span.kind=SPAN_KIND_SERVER,span.name=GET /v1.2/Cart", true),
        ] {
            assert_eq!(read(labels).is_request(), is_request, "{labels}");
        }
    }
}
