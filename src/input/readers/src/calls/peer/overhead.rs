//! Distinguishes calls from spans that only prepare a call, wait for messages or acknowledge them.

use super::Peer;

/// The operations of messaging that wait for messages or acknowledge them.
const QUEUE_OVERHEAD: [&str; 8] = ["receive", "poll", "settle", "ack", "nack", "modack", "reject", "commit"];

/// The methods of SQS and Pub/Sub that wait for messages or acknowledge them. Their spans often have only the name of the method.
const QUEUE_API_OVERHEAD: [&str; 9] = [
    "ReceiveMessage",
    "DeleteMessage",
    "DeleteMessageBatch",
    "ChangeMessageVisibility",
    "ChangeMessageVisibilityBatch",
    "Pull",
    "StreamingPull",
    "Acknowledge",
    "ModifyAckDeadline",
];

/// The commands of Redis that wait for messages or acknowledge them.
const REDIS_OVERHEAD: [&str; 11] = [
    "BLPOP",
    "BRPOP",
    "BRPOPLPUSH",
    "BLMOVE",
    "BLMPOP",
    "BZPOPMIN",
    "BZPOPMAX",
    "BZMPOP",
    "XREAD",
    "XREADGROUP",
    "XACK",
];

impl Peer<'_> {
    /// Returns whether the span with this name waits for messages or acknowledges them.
    pub fn is_overhead(&self, span_name: &str) -> bool {
        if matches!(self.database, "redis" | "valkey") {
            // Some libraries put a prefix before the command in the name of the span.
            let commands = self.commands.into_iter().filter_map(|text| text.split_ascii_whitespace().next());
            let mut words = commands.chain(span_name.split([' ', '-', '.']).take(2));
            // Reading a stream blocks only with the option `BLOCK`. Most libraries hide the arguments, so a read counts as immediate only
            // if they are visible.
            let is_immediate = self.commands[1].contains(" STREAMS ") && !self.commands[1].contains(" BLOCK ");
            return words.any(|word| REDIS_OVERHEAD.iter().any(|command| command.eq_ignore_ascii_case(word)))
                && !is_immediate;
        }
        let (service, method) = self.rpc();
        let is_queue_api = || {
            self.is_queue()
                || service.starts_with("google.pubsub.")
                || ["sqs", "AmazonSQS"].iter().any(|name| name.eq_ignore_ascii_case(service))
        };
        // If no attribute has the operation, the span's name ends with it, as in `basic.ack`.
        let is_unnamed = self.is_queue() && self.operations == [""; 2];
        let last_word = span_name.rsplit([' ', '.']).next().filter(|_| is_unnamed);
        self.operations.into_iter().chain(last_word).any(|operation| QUEUE_OVERHEAD.contains(&operation))
            || (QUEUE_API_OVERHEAD.contains(&method) && is_queue_api())
    }

    /// Returns whether the span with this name is a call, as opposed to the preparation of a call, or to [overhead](Peer::is_overhead).
    pub fn is_call(&self, span_name: &str, has_failed: bool) -> bool {
        let has_any = |texts: &[&str]| texts.iter().any(|text| !text.is_empty());
        // A `create` span only builds a message, which another span sends.
        if self.operations.contains(&"create") || self.is_overhead(span_name) {
            return false;
        }
        if self.is_http || has_any(&[self.rpc_service, self.rpc_method]) || self.is_queue() || self.is_model() {
            return true;
        }
        // The other spans of a data source hold a connection or read rows.
        if !self.data_source.is_empty() && !self.is_database() {
            return has_failed || !self.statement().is_empty();
        }
        let last_word = span_name.rsplit(['.', '-', ' ']).next().unwrap_or_default();
        let is_preparation = span_name.starts_with("dns.")
            || matches!(span_name, "sql.rows" | "sql.conn.prepare")
            || ["connect", "dial", "acquire", "getConnection", "reset_session"]
                .iter()
                .any(|word| word.eq_ignore_ascii_case(last_word));
        // When a database is down, the failed connection is the only span.
        if is_preparation {
            has_failed && self.is_database()
        } else {
            has_any(&[self.service, self.database]) || has_any(&self.addresses)
        }
    }
}
