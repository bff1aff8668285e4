//! What is particular to the usual exporters: the names of their metrics, and the series that are not requests of their own.
//!
//! What the labels of a series mean is in [`hourmark_readers::spans::Series`], because that also holds for OTLP.

use crate::labels::Labels;
use std::collections::{BTreeMap, BTreeSet};

const DJANGO: &str = "django_http_requests_latency_seconds_by_view_method";
const GRPC: &str = "grpc_server_handling_seconds";

/// The request histograms of the usual clients, the preferred one first.
pub const METRICS: [&str; 9] = [
    "http_server_request_duration_seconds",
    "http_server_requests_seconds",
    "http_request_duration_seconds",
    "http_server_request_duration",
    "http_server_duration_milliseconds",
    "flask_http_request_duration_seconds",
    "starlette_request_duration_seconds",
    DJANGO,
    GRPC,
];

/// Matches the names of the series that have the version of a process in a label.
pub const VERSION_METRICS: &str = "target_info|.*build_info";

/// The handlers of Caddy that respond to a request. `php` is FrankenPHP's.
const CADDY_RESPONDERS: [&str; 9] =
    ["subroute", "invoke", "reverse_proxy", "file_server", "static_response", "error", "metrics", "acme_server", "php"];

/// Returns the name of the counter that may have the outcomes of a histogram's requests.
pub fn counter_of(histogram: &str) -> Option<String> {
    Some(match histogram {
        DJANGO => "django_http_responses_total_by_status_view_method_total".to_owned(),
        GRPC => "grpc_server_handled_total".to_owned(),
        "envoy_http_downstream_rq_time" => "envoy_http_downstream_rq_xx".to_owned(),
        _ => format!("{}requests_total", histogram.split_once("request")?.0),
    })
}

/// Returns whether a series of a histogram repeats the requests of another one, or has only those of the monitoring.
pub fn is_left_out(labels: &Labels) -> bool {
    // Istio reports each request at both ends.
    labels.get("reporter") == "source" || labels.get("envoy_http_conn_manager_prefix") == "admin"
}

pub fn is_caddy(histogram: &str) -> bool {
    histogram.starts_with("caddy_http_")
}

/// Returns whether a label of a histogram says anything about its requests. Caddy's `handler` names a module, and not a route.
pub fn describes_requests(histogram: &str, label: &str) -> bool {
    label != "handler" || !is_caddy(histogram)
}

/// Returns those of Caddy's series whose requests have gone on to another handler, given the requests of each.
///
/// Caddy observes a request in each route that it passes, under the name of the route's first handler. The routes that respond therefore
/// count. A server without such a name has its responder behind another handler in one route, and all requests pass its busiest route.
pub fn passing_handlers<'a>(series: impl Iterator<Item = (&'a Labels, u64)> + Clone) -> BTreeSet<Labels> {
    let mut requests: BTreeMap<&str, BTreeMap<&str, u64>> = BTreeMap::new();
    for (labels, count) in series.clone() {
        let total = requests.entry(labels.get("server")).or_default().entry(labels.get("handler")).or_default();
        *total = total.saturating_add(count);
    }
    let counts = |labels: &Labels| {
        let (handlers, own) = (&requests[labels.get("server")], labels.get("handler"));
        match handlers.keys().any(|handler| CADDY_RESPONDERS.contains(handler)) {
            true => CADDY_RESPONDERS.contains(&own),
            false => handlers.iter().max_by_key(|(_, count)| **count).is_some_and(|(busiest, _)| *busiest == own),
        }
    };
    series.map(|(labels, _)| labels).filter(|labels| !counts(labels)).cloned().collect()
}

/// Returns the version of a process that a series states, after a rank. The lowest rank is the most reliable.
pub fn version_in<'a>(name: &str, labels: &'a Labels) -> Option<(u8, &'a str)> {
    let (rank, label) = match name {
        "target_info" => (0, "service_version"),
        // It has the version of the main module, which is the service's only if that was built from a tag.
        "go_build_info" => (2, "version"),
        // An agent such as the JMX exporter states its own version.
        _ if name.ends_with("build_info") && !name.contains("exporter") => (1, "version"),
        _ => return None,
    };
    Some((rank, labels.get(label))).filter(|(_, version)| !["", "(devel)", "unknown"].contains(version))
}
