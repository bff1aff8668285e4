//! Makes a line of each entry of an HTTP Archive (HAR 1.2), as browsers and proxies export it.

use super::span::{Names, put_object};
use crate::json::scalar;
use crate::optional::OptionalField;
use crate::spans::json::fields;

pub const NAMES: Names = Names { app: "host", name: "pageref", time: "startedDateTime", value: "time" };

pub const OPTIONAL_FIELDS: [(OptionalField, &str); 3] = [
    (OptionalField::Route, "request.url"),
    (OptionalField::Method, "request.method"),
    (OptionalField::Status, "response.status"),
];

/// The field that marks the line of a WebSocket, whose time is that of the whole connection.
pub const WEBSOCKET_FIELD: &str = "is_websocket";

/// Writes the line of an entry, and nothing for a page. Returns false for any other record.
pub fn entry(record: &str, out: &mut Vec<u8>) -> bool {
    let [start, time, request, response, timings, page, page_timings, title, log] = fields(
        record,
        ["starteddatetime", "time", "request", "response", "timings", "pageref", "pagetimings", "title", "log"],
    );
    if request.is_empty() {
        // An archive without entries is a record itself.
        return !page_timings.is_empty() || !title.is_empty() || fields(log, ["entries"]) == ["[]"];
    }
    let [method, url] = fields(request, ["method", "url"]).map(scalar);
    if url.starts_with("data:") || url.starts_with("blob:") {
        // The browser already has the content of these URLs, and sends no request.
        return true;
    }
    let [status, wait] = [fields(response, ["status"])[0], fields(timings, ["wait"])[0]].map(scalar);
    let [url_field, method_field, status_field] = OPTIONAL_FIELDS.map(|(_, name)| name);
    let line: [(&str, &str); 8] = [
        (NAMES.app, host(&url)),
        (NAMES.name, &scalar(page)),
        (NAMES.time, &scalar(start)),
        (NAMES.value, &scalar(time)),
        ("timings.wait", &wait),
        (url_field, &url),
        (method_field, &method),
        (status_field, &status),
    ];
    let is_websocket = url.starts_with("ws:") || url.starts_with("wss:");
    put_object(out, line.into_iter().chain(is_websocket.then_some((WEBSOCKET_FIELD, "true"))));
    out.push(b'\n');
    true
}

/// The host of a URL with its port, and without a user and password.
fn host(url: &str) -> &str {
    let rest = url.split_once("://").map_or("", |(_, rest)| rest);
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    authority.rsplit('@').next().unwrap_or_default()
}
