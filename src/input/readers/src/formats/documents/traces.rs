//! Finds the spans in the records of OTLP, Zipkin v2 and Jaeger. Each function returns false for a record that is not of its format.

use super::queue::Queue;
use super::span::{Names, Pairs, Service, Span, text_of};
use crate::json::scalar;
use crate::json_members::{elements, entries};
use crate::sampling;
use crate::spans::json::{OtlpSpan, fields, for_each_attribute, for_each_span};
use crate::spans::{Causes, Family, Kind, may_have_operations};
use hourmark_model::domain::{EventTime, NS_PER_MS, ResponseTime};
use std::borrow::Cow;
use std::collections::BTreeMap;

pub const OTLP: Names = Names { app: "service.name", name: "name", time: "startTimeUnixNano", value: "duration_ns" };
pub const ZIPKIN: Names =
    Names { app: "localEndpoint.serviceName", name: "name", time: "timestamp", value: "duration" };
pub const JAEGER: Names = Names { app: "serviceName", name: "operationName", time: "startTime", value: "duration" };

/// Reads a resource with its spans, or a whole document. Metrics, logs and empty documents are skipped.
pub fn otlp(record: &str, queue: &mut Queue, out: &mut Vec<u8>) -> bool {
    let [resource, scopes, libraries, resources, batches, others @ ..] = fields(
        record,
        [
            "resource",
            "scopespans",
            "instrumentationlibraryspans",
            "resourcespans",
            "batches",
            "result",
            "trace",
            "scopemetrics",
            "scopelogs",
            "resourcemetrics",
            "resourcelogs",
        ],
    );
    otlp_resource(resource, [scopes, libraries], queue, out);
    for list in [resources, batches] {
        elements(list, &mut |element| {
            let [resource, scopes, libraries] =
                fields(element, ["resource", "scopespans", "instrumentationlibraryspans"]);
            otlp_resource(resource, [scopes, libraries], queue, out);
        });
    }
    // A response with spans is opened before it gets here, unless it follows a truncated response.
    let [result, trace, signals @ ..] = others;
    let is_empty = |wrapper: &str| !wrapper.is_empty() && !wrapper.contains("\"spans\"");
    let known = [resource, scopes, libraries, resources, batches];
    record == "{}" || is_empty(result) || is_empty(trace) || known.iter().chain(&signals).any(|json| !json.is_empty())
}

fn otlp_resource(resource: &str, scope_lists: [&str; 2], queue: &mut Queue, out: &mut Vec<u8>) {
    let attributes = otlp_attributes(fields(resource, ["attributes"])[0]);
    let name = attributes.iter().rfind(|(key, _)| key == "service.name").map(|(_, name)| &**name);
    let service = Service::new(name, &attributes);
    for scopes in scope_lists {
        let causes = failed_operations(scopes, service.name());
        for_each_span(scopes, |span| otlp_span(&span.unwrap_or_default(), &service, &causes, queue, out));
    }
}

/// Finds the requests in which an operation has failed. This takes another pass, which is skipped for services without such operations.
fn failed_operations(scopes: &str, service: &str) -> Causes {
    let mut family = Family::default();
    if may_have_operations(scopes.as_bytes()) {
        for_each_span(scopes, |span| {
            let span = span.unwrap_or_default();
            let failure = span.failure();
            family.add(service, span.id_bytes(), &failure);
            if span.is_failed_operation(&failure) {
                family.add_failed_operation(service, span.id_bytes());
            } else if !Kind::is_own_work(span.kind_number()) {
                family.add_border(service, span.id_bytes());
            }
        });
    }
    family.causes()
}

fn otlp_span(found: &OtlpSpan<'_>, service: &Service, causes: &Causes, queue: &mut Queue, out: &mut Vec<u8>) {
    let kind = Kind::from_name(&found.kind);
    let ids @ [_, _, parent] = found.ids.each_ref().map(|id| &**id);
    if !kind.is_request(!parent.is_empty()) {
        return;
    }
    let [start, end] = found.times.map(time);
    let duration = start.zip(end).map(|(start, end)| end - start);
    let sampled = start.zip(duration).and_then(|(start, duration)| {
        let start = EventTime(start as u64 / NS_PER_MS);
        sampling::read(&found.trace_state, found.number(), start, ResponseTime(duration as u64))
    });
    let has_error_status = found.has_error_status() || causes.has_failed_operation(service.name(), found.id_bytes());
    let attributes = otlp_attributes(found.attributes);
    let failure = found.failure();
    let span = Span {
        service,
        name: found.name.clone(),
        kind,
        ids,
        start,
        duration,
        sampled,
        has_error_status,
        has_exception: !failure.is_empty(),
        failure,
        failure_of_descendant: causes.message(service.name(), found.id_bytes()),
        is_parent_remote: found.is_parent_remote(),
        attributes,
    };
    span.write(OTLP, queue, out);
}

fn otlp_attributes(list: &str) -> Pairs<'_> {
    let mut pairs = Pairs::new();
    for_each_attribute(list, |key, values| {
        pairs.extend(values.into_iter().find(|value| !value.is_empty()).map(|value| (key, text_of(value))));
    });
    pairs
}

/// Reads a span, or a trace, which is an array of spans.
pub fn zipkin(record: &str, queue: &mut Queue, out: &mut Vec<u8>) -> bool {
    if !record.starts_with('[') {
        return zipkin_span(record, queue, out);
    }
    let mut is_read = serde_json::from_str::<serde::de::IgnoredAny>(record).is_ok();
    elements(record, &mut |span| is_read &= zipkin_span(span, queue, out));
    is_read
}

fn zipkin_span(span: &str, queue: &mut Queue, out: &mut Vec<u8>) -> bool {
    let [name, kind, trace, own, parent, start, duration, endpoint, shared, tags, events] = fields(
        span,
        [
            "name",
            "kind",
            "traceid",
            "id",
            "parentid",
            "timestamp",
            "duration",
            "localendpoint",
            "shared",
            "tags",
            "annotations",
        ],
    );
    if own.is_empty() {
        return false;
    }
    let (kind, parent) = (Kind::from_name(&scalar(kind)), scalar(parent));
    if !kind.is_request(!parent.is_empty()) {
        return true;
    }
    let mut attributes = Pairs::new();
    entries(tags, &mut |key, value| attributes.push((Cow::Owned(key.to_owned()), text_of(value))));
    let service_name = scalar(fields(endpoint, ["servicename"])[0]);
    // A shared span has the IDs of the client's span, so its parent is a request of the caller.
    let parent: &str = if shared == "true" { "" } else { &parent };
    let span = Span {
        // Exporters add the attributes of the resource to the tags.
        service: &Service::new(Some(&*service_name).filter(|name| !name.is_empty()), &attributes),
        name: scalar(name),
        kind,
        ids: [&scalar(trace), &scalar(own), parent],
        has_exception: has_exception(events),
        start: time(start),
        duration: integer(duration),
        is_parent_remote: None,
        has_error_status: false,
        failure: String::new(),
        failure_of_descendant: "",
        sampled: None,
        attributes,
    };
    span.write(ZIPKIN, queue, out);
    true
}

/// Reads a trace.
pub fn jaeger(record: &str, queue: &mut Queue, out: &mut Vec<u8>) -> bool {
    let [spans, processes, data] = fields(record, ["spans", "processes", "data"]);
    let mut services = BTreeMap::new();
    entries(processes, &mut |id, process| {
        services.insert(id.to_owned(), jaeger_service(process));
    });
    elements(spans, &mut |span| jaeger_span(span, &services, queue, out));
    // The response to a search without results is a record itself.
    !spans.is_empty() || data == "[]"
}

fn jaeger_service(process: &str) -> Service {
    let [name, tags] = fields(process, ["servicename", "tags"]);
    let name = scalar(name);
    Service::new(Some(&*name).filter(|name| !name.is_empty()), &jaeger_tags(tags))
}

fn jaeger_tags(list: &str) -> Pairs<'_> {
    let mut pairs = Pairs::new();
    elements(list, &mut |tag| {
        let [key, value] = fields(tag, ["key", "value"]);
        pairs.push((scalar(key), text_of(value)));
    });
    pairs
}

fn jaeger_span(span: &str, services: &BTreeMap<String, Service>, queue: &mut Queue, out: &mut Vec<u8>) {
    let [name, trace, own, references, start, duration, process_id, process, tags, events] = fields(
        span,
        [
            "operationname",
            "traceid",
            "spanid",
            "references",
            "starttime",
            "duration",
            "processid",
            "process",
            "tags",
            "logs",
        ],
    );
    let attributes = jaeger_tags(tags);
    let kind = attributes.iter().find(|(key, _)| key == "span.kind");
    let kind = kind.map_or(Kind::Other, |(_, kind)| Kind::from_name(kind));
    let (mut has_parent, mut parent) = (false, "");
    elements(references, &mut |reference| {
        let [relation, other_trace, other] = fields(reference, ["reftype", "traceid", "spanid"]);
        // A reference to another trace is a link.
        if other_trace == trace {
            has_parent = true;
            if relation == "\"CHILD_OF\"" {
                parent = other;
            }
        }
    });
    if !kind.is_request(has_parent) {
        return;
    }
    let span = Span {
        service: &services.get(&*scalar(process_id)).cloned().unwrap_or_else(|| jaeger_service(process)),
        name: scalar(name),
        kind,
        ids: [&scalar(trace), &scalar(own), &scalar(parent)],
        has_exception: has_exception(events),
        start: time(start),
        duration: integer(duration),
        is_parent_remote: None,
        has_error_status: false,
        failure: String::new(),
        failure_of_descendant: "",
        sampled: None,
        attributes,
    };
    span.write(JAEGER, queue, out);
}

/// Returns whether a span's events include an exception. Each Zipkin exporter formats events differently, but all keep the attribute names.
fn has_exception(events: &str) -> bool {
    events.contains("exception.type") || events.contains("exception.message")
}

/// Parses a time. The value 0 means that the time was not set.
fn time(json: &str) -> Option<i128> {
    integer(json).filter(|time| (1..=i128::from(u64::MAX)).contains(time))
}

/// Some exporters write integers as doubles, such as `1797970503000000.0`. Larger doubles than 2^53 have lost digits.
fn integer(json: &str) -> Option<i128> {
    let text = scalar(json);
    let double = || text.parse::<f64>().ok().filter(|number| number.abs() < (1_u64 << 53) as f64);
    text.trim_end_matches(".0").parse().ok().or_else(|| Some(double()?.round() as i128))
}

#[cfg(test)]
mod tests {
    use crate::{Options, Sink};
    use hourmark_model::domain::{EventTime, Loss, LossReason, Minute};
    use hourmark_model::format::{Batch, BatchBuilder};
    use std::io::Read;

    #[test]
    fn a_root_vouches_for_the_spans_around_it_and_a_higher_weight_is_a_loss() {
        let export = |app: &str, parent: &str, threshold: &str| {
            format!(
                r#"{{"resourceSpans":[{{"resource":{{"attributes":[{{"key":"service.name","value":{{"stringValue":"{app}"}}}}]}},
                "scopeSpans":[{{"spans":[{{"traceId":"01","spanId":"02","parentSpanId":"{parent}","traceState":"ot=th:{threshold}",
                "kind":2,"startTimeUnixNano":"1797970503000000000","endTimeUnixNano":"1797970503005000000"}}]}}]}}]}}"#
            )
        };
        let input = [("cart", "03", "c"), ("web", "", "c"), ("stock", "03", "c"), ("bank", "03", "ffff")];
        let input = input.map(|(app, parent, threshold)| export(app, parent, threshold).replace('\n', "")).join("\n");
        let plan = Options::default().recognise(input.as_bytes(), true).unwrap();
        let mut lines = Vec::new();
        plan.lines(input.as_bytes()).read_to_end(&mut lines).unwrap();
        // So many lines are read with the cache.
        let lines = lines.repeat(1000);
        let mut builder = BatchBuilder::default();
        let mut sink = Sink::unlimited(&mut builder);
        sink.keep_losses(EventTime(0), &|_| false);
        plan.layout.read(&lines, &mut sink);
        let weights = (3996..4000).map(|place| sink.events().event(place).unwrap().2.get());
        assert_eq!(Vec::from_iter(weights), [4, 4, 4, 1]);
        let loss = Loss::new("bank", Minute::at(EventTime(1_797_970_503_000)), LossReason::Sampled);
        assert_eq!(sink.take_losses(), [(loss, 1000)].into());
    }

    #[test]
    fn the_spans_of_every_format_have_the_standard_labels() {
        let otlp = r#"{"resourceSpans":[{"resource":{"attributes":[{"key":"service.version","value":{"stringValue":"2"}}]},
            "scopeSpans":[{"spans":[{"kind":2,"startTimeUnixNano":"1797970503000000000","endTimeUnixNano":"1797970503005000000"}]}]}]}"#;
        let zipkin = r#"[{"traceId":"1","id":"1","localEndpoint":{"serviceName":"a"},"timestamp":1797970503000000,
            "duration":5000,"tags":{"service.version":"2"}}]"#;
        let jaeger = r#"{"data":[{"spans":[{"operationName":"a","startTime":1797970503000000,"duration":5000,"processID":"p"}],
            "processes":{"p":{"serviceName":"a","tags":[{"key":"service.version","value":"2"}]}}}]}"#;
        for input in [otlp, zipkin, jaeger] {
            let plan = Options::default().recognise(input.as_bytes(), true).unwrap();
            let mut lines = Vec::new();
            plan.lines(input.as_bytes()).read_to_end(&mut lines).unwrap();
            let batch = plan.layout.encode(&lines).batch;
            assert_eq!(Batch::decode(&batch).unwrap().labels().labels(), [("version", "2")], "{input}");
        }
    }
}
