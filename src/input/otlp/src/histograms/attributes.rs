//! Reads the attributes of a histogram point as those of a span, together with the labels that Prometheus clients usually have.

use super::point::Point;
use hourmark_readers::spans::Attributes;

/// The usual labels, and the attributes that they stand for. Of two labels for one attribute, the later one wins.
const LABELS: [(&str, &str); 11] = [
    ("path", "url.path"),
    ("handler", "http.route"),
    ("route", "http.route"),
    ("http_route", "http.route"),
    ("method", "http.request.method"),
    ("http_request_method", "http.request.method"),
    ("status", STATUS),
    ("code", STATUS),
    ("status_code", STATUS),
    ("http_response_status_code", STATUS),
    ("error_type", "error.type"),
];

const STATUS: &str = "http.response.status_code";

/// Go's Prometheus client writes these in lower case.
const METHODS: [&str; 9] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "CONNECT", "TRACE"];

pub fn attributes_of<'p>(point: &'p Point<'_>) -> Attributes<'p> {
    let value_of = |name: &str| point.attributes.iter().find(|(key, _)| key == name).map(|(_, value)| &**value);
    let mut attributes = Attributes::default();
    // Micrometer has some of these labels too, and the rules for spans know it.
    if value_of("uri").and(value_of("outcome")).is_none() {
        for (name, value) in LABELS.iter().filter_map(|(label, name)| Some((*name, value_of(label)?))) {
            let method = METHODS.into_iter().find(|method| method.eq_ignore_ascii_case(value));
            attributes.set_text(name, method.filter(|_| name.ends_with("method")).unwrap_or(value));
            if name == STATUS && value.eq_ignore_ascii_case("5xx") {
                attributes.set_failed();
            }
        }
    }
    // A label cannot be left out, so these values stand for no error.
    let means_nothing = |key: &str, value: &str| key == "error" && ["", "none", "None", "0"].contains(&value);
    for (key, value) in point.attributes.iter().filter(|(key, value)| !means_nothing(key, value)) {
        attributes.set_text(key, value);
    }
    attributes
}
