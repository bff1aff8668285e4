//! The kinds of valid records that do not become events.

use std::collections::BTreeMap;

/// Why a valid record is not counted as a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LeftOut {
    /// Its duration is the lifetime of a connection.
    WebSocket,
    /// It is the sum of requests that have their own records.
    Transaction,
    /// It is a server span within another server span of the same service.
    NestedSpan,
    /// The sidecar of the receiving service has logged the same request.
    OutboundSidecar,
    /// Its route matches a pattern of [`Options::exclude`](crate::Options::exclude).
    Excluded,
    /// It is another message of a program that also logs its requests.
    Message,
    /// It is a TCP connection that a proxy has passed on.
    Connection,
    /// It is a redirect or an embedded resource of a JMeter sample.
    SubResult,
    /// Its logger times a part of a request, or repeats one.
    OtherTimer,
    /// It is a client, producer or internal span that has a parent.
    InnerSpan,
    /// It is a span that only waits for messages.
    QueuePoll,
    /// It does not meet the condition of [`Options::filter`](crate::Options::filter).
    Filtered,
    /// Its duration is the lifetime of a stream of server-sent events.
    EventStream,
    /// Another program has logged the same request.
    Repeated,
    /// Another program has logged the same failed request. Failures have their own count, because one of two programs may stop logging
    /// during an outage.
    RepeatedFailure,
    /// It is a consumer span within another span of the same service that processes messages.
    NestedMessage,
    /// It is the invocation of a function, and has a request within it.
    Invocation,
    /// It is a call to a database or a queue, in a span without a parent.
    BackgroundCall,
    /// It is one of several server spans that a framework makes for one request.
    PartialSpan,
    /// It is a span without a parent that starts a framework or a connection.
    SetupSpan,
    /// It is the span of a command that runs jobs until it is stopped.
    WorkerProcess,
    /// It is a second copy of a span.
    RepeatedSpan,
    /// It is one of several rows of an export that describe the same request.
    SameRequest,
    /// It is a row of an export that comes from another table than that of the requests.
    OtherTable,
}

impl LeftOut {
    /// Tells the user that `count` records of this kind were left out, and why. The sentence starts in lower case and has no full stop.
    pub fn describe(self, count: u64) -> String {
        let (record, why) = self.words();
        format!("left out {count} {record}{}: {why}", if count == 1 { "" } else { "s" })
    }

    /// Returns whether one of the user's options has left the record out.
    pub fn is_requested(self) -> bool {
        matches!(self, LeftOut::Excluded | LeftOut::Filtered)
    }

    /// Returns whether messages quote such a record, because the kind alone does not say what it is.
    pub(crate) fn needs_example(self) -> bool {
        matches!(self, LeftOut::Message | LeftOut::Repeated | LeftOut::RepeatedFailure)
    }

    /// Returns the warning about such records.
    pub(crate) fn warning(self, example: Option<&str>) -> String {
        let (record, why) = self.words();
        let example = example.map_or(String::new(), |example| format!(" Example: {example}"));
        format!("{record}s are left out: {why}.{example}")
    }

    /// The name of such a record, and the reason for leaving it out.
    pub(crate) fn words(self) -> (&'static str, &'static str) {
        match self {
            LeftOut::WebSocket => ("WebSocket connection", "the duration is the lifetime of the connection"),
            LeftOut::EventStream => ("event stream", "the duration is the lifetime of the connection"),
            LeftOut::Repeated => ("repeated request", "another program logs the same requests in the first lines"),
            LeftOut::RepeatedFailure => (
                "repeated failure",
                "if fewer failures are counted, the other program has missed some, so read these lines alone",
            ),
            LeftOut::Transaction => ("transaction", "the requests within a transaction are counted instead"),
            LeftOut::NestedSpan => ("nested server span", "the outer span of the same service is the request"),
            LeftOut::NestedMessage => ("nested consumer span", "the outer span of the same service is the request"),
            LeftOut::Invocation => ("function invocation", "the request within the invocation is counted instead"),
            LeftOut::BackgroundCall => ("background call", "a call to a database or a queue is not a request"),
            LeftOut::PartialSpan => ("partial span", "another span of the same request has its route and its outcome"),
            LeftOut::SetupSpan => ("setup span", "the start of a framework or a connection is not a request"),
            LeftOut::WorkerProcess => ("worker command", "the jobs that the worker has run are counted instead"),
            LeftOut::RepeatedSpan => ("repeated span", "an earlier span has the same IDs and times"),
            LeftOut::SameRequest => ("further row", "another row with the same request ID is counted instead"),
            LeftOut::OtherTable => ("other telemetry row", "dependencies, traces and exceptions are not requests"),
            LeftOut::OutboundSidecar => {
                ("outbound sidecar record", "the inbound record of the same request is counted instead")
            }
            LeftOut::Excluded => ("excluded request", "the route matches an exclude pattern"),
            LeftOut::Connection => ("TCP connection", "a line without a method and a path is not a request"),
            LeftOut::SubResult => ("sub-result", "the parent sample includes its redirects and embedded resources"),
            LeftOut::OtherTimer => ("timed log message", "the logger times a part of a request, or repeats a request"),
            LeftOut::InnerSpan => ("inner span", "only server, consumer and root spans are requests"),
            LeftOut::QueuePoll => ("queue poll", "the spans that process the messages are counted instead"),
            LeftOut::Filtered => ("filtered record", "the field does not match the where condition"),
            LeftOut::Message => ("log message", "a line without a response time is not a request"),
        }
    }
}

/// How many records of each kind were left out of an input, with the first example of each.
#[derive(Debug, Clone, Default)]
pub struct LeftOutSummary {
    /// How many records of each kind were left out.
    pub counts: BTreeMap<LeftOut, u64>,
    pub(crate) examples: BTreeMap<LeftOut, String>,
}

impl LeftOutSummary {
    /// Adds the summary of a later text.
    pub fn add(&mut self, later: LeftOutSummary) {
        for (kind, count) in later.counts {
            *self.counts.entry(kind).or_default() += count;
        }
        for (kind, example) in later.examples {
            self.examples.entry(kind).or_insert(example);
        }
    }

    /// Returns the warnings that reading the text has added for these records.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.counts.keys().map(|kind| kind.warning(self.examples.get(kind).map(String::as_str)))
    }

    /// Returns a message for each kind. `input` is inserted after the message's level, such as `warning: `.
    pub fn messages(&self, input: &str) -> impl Iterator<Item = String> {
        self.counts.iter().map(move |(kind, count)| {
            let example = self.examples.get(kind).map_or(String::new(), |example| format!(". Example: {example}"));
            let level = if kind.is_requested() { "" } else { "warning: " };
            format!("{level}{input}{}{example}", kind.describe(*count))
        })
    }
}
