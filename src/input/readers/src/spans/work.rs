//! Decides whether a single span is a unit of work, whatever the other spans are.

use super::{Attributes, Kind};
use crate::left_out::LeftOut;

/// The commands of Laravel that run until they are stopped. The jobs and requests that they handle have their own spans.
const WORKER_COMMANDS: [&str; 12] = [
    "queue:work",
    "queue:listen",
    "horizon",
    "horizon:work",
    "horizon:supervisor",
    "schedule:work",
    "rabbitmq:consume",
    "pulse:check",
    "pulse:work",
    "octane:start",
    "reverb:start",
    "serve",
];

/// Returns why a span that handles a request, a message or a job is not a unit of work.
#[inline]
pub fn not_work(kind: Kind, name: &str, attributes: &Attributes<'_>) -> Option<LeftOut> {
    if is_queue_poll(kind, name, attributes) {
        return Some(LeftOut::QueuePoll);
    }
    match kind {
        Kind::Server if is_tunnel(attributes) => Some(LeftOut::WebSocket),
        Kind::Server => is_live_view_rendering(name, attributes).then_some(LeftOut::PartialSpan),
        Kind::Consumer => is_named_like_poll(name, attributes).then_some(LeftOut::QueuePoll),
        Kind::Other => is_worker_command(name).then_some(LeftOut::WorkerProcess),
    }
}

/// Returns whether an internal span without a parent is the run of a job. The spans of a framework's start name no function.
pub fn is_job(attributes: &Attributes<'_>) -> bool {
    attributes.has_function || !attributes.task().is_empty()
}

/// Returns whether a span without a parent, which handles neither a request nor a message, only starts a framework or a connection.
pub fn is_setup(name: &str, attributes: &Attributes<'_>) -> bool {
    let is_of_framework = attributes.is_of_next || attributes.is_of_nest;
    (is_of_framework && attributes.method.is_empty()) || matches!(name, "dns.lookup" | "tcp.connect" | "tls.connect")
}

/// Returns whether the operation of a span only waits for messages or acknowledges them.
///
/// Some libraries, such as pika, run the handler of a message within its `receive` span, so a `receive` span with a message is work.
/// The instrumentation of confluent-kafka gives a poll nothing but a name.
pub fn is_queue_poll(kind: Kind, name: &str, attributes: &Attributes<'_>) -> bool {
    match attributes.operation {
        "" => kind == Kind::Consumer && name == "recv" && attributes.destination.is_empty(),
        "receive" => kind != Kind::Consumer || !has_message(attributes),
        operation => operation == "settle",
    }
}

/// Like [`is_queue_poll`] for a consumer span that has its operation only in its name.
///
/// Laravel never runs a job within a poll, even if the poll has found a job. The older name `QUEUE receive` counts as a poll only for
/// Laravel, because Spring gives the same name to its handlers.
fn is_named_like_poll(name: &str, attributes: &Attributes<'_>) -> bool {
    match attributes.operation {
        "" if attributes.is_of_laravel => name.starts_with("receive ") || name.ends_with(" receive"),
        "" => name.starts_with("receive ") && !has_message(attributes),
        _ => false,
    }
}

/// Returns whether a span has the ID of a message, or the producer of a message as its parent.
fn has_message(attributes: &Attributes<'_>) -> bool {
    // Older SDKs do not say where a parent is. RabbitMQ pushes its messages, so few of its consumers poll.
    let has_producer = attributes.has_parent && attributes.is_parent_remote.unwrap_or(attributes.is_rabbitmq);
    attributes.has_message_id || (has_producer && !attributes.is_empty_batch)
}

/// Over HTTP/2, a WebSocket is a `CONNECT` that succeeds with status 200 instead of 101 (RFC 8441).
fn is_tunnel(attributes: &Attributes<'_>) -> bool {
    attributes.method.eq_ignore_ascii_case("CONNECT") && matches!(attributes.status, Some(200..300))
}

/// Phoenix LiveView handles an event in one server span, and then renders the page in a second span, such as `ShopWeb.CartLive.render`. A
/// rendering that has failed still counts as a request, because the span of its event reports a success.
fn is_live_view_rendering(name: &str, attributes: &Attributes<'_>) -> bool {
    attributes.method.is_empty()
        && name.ends_with(".render")
        && name.starts_with(|first: char| first.is_ascii_uppercase())
        && !name.contains([' ', '/', '#'])
        && attributes.rpc_method.is_empty()
        && !attributes.has_function
        && !attributes.has_failed
}

fn is_worker_command(name: &str) -> bool {
    name.strip_prefix("Command ").is_some_and(|command| WORKER_COMMANDS.contains(&command))
}
