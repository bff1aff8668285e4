//! What the name and the attributes of a client or producer span mean. Many spans have the same, and share one result.

use crate::rules::Rules;
use hourmark_model::domain::OWN_APP_TARGET;
use hourmark_readers::calls::Peer;
use hourmark_readers::spans::{AttributeSink, Attributes, Key};
use xxhash_rust::xxh3::xxh3_64;

/// The other side of a call, and how its span counts.
#[derive(Debug, Default)]
pub struct Callee {
    pub target: String,
    pub operation: String,
    /// The hash of its query.
    pub statement: Option<u64>,
    pub kind: Kind,
    pub status: Option<u64>,
    /// Whether the attributes report a failure. The status of the span can do so too.
    pub has_failed: bool,
    /// Whether the span is a call if it has succeeded, and if it has failed.
    is_call: [bool; 2],
    pub is_overhead: bool,
    pub is_excluded: bool,
    pub sends_messages: bool,
    pub is_proxy: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Kind {
    #[default]
    Client,
    RedisPush,
    OtherDatabase,
    Task,
    OtherProducer,
}

/// Collects the attributes of a client or producer span.
#[derive(Default)]
pub struct CalleeBuilder<'a> {
    attributes: Attributes<'a>,
    peer: Peer<'a>,
}

/// With sqlcommenter, each library appends its own comment to the same query.
fn without_last_comment(statement: &str) -> &str {
    let statement = statement.trim_end_matches(';');
    statement
        .strip_suffix("*/")
        .and_then(|rest| rest.rsplit_once("/*"))
        .map_or(statement, |(query, _)| query)
        .trim_ascii_end()
}

impl Callee {
    /// Returns the app to which a sidecar passes its requests.
    pub fn own_app() -> Callee {
        Callee { target: OWN_APP_TARGET.to_owned(), ..Callee::default() }
    }

    pub fn is_call(&self, has_failed: bool) -> bool {
        self.is_call[usize::from(has_failed)]
    }
}

impl<'a> CalleeBuilder<'a> {
    pub fn finish(&self, span_name: &'a str, is_producer: bool, rules: &Rules) -> Callee {
        let peer = &self.peer;
        let [mut target, mut operation] = [String::new(), String::new()];
        peer.write_target(&mut target);
        peer.write_operation(&mut operation);
        let request = self.attributes.request("");
        // The name of a producer span may end with that of its queue, which says nothing about the operation.
        let name = if is_producer { "" } else { span_name };
        let is_call = peer.is_call(name, false);
        Callee {
            kind: match (is_producer, peer.is_database()) {
                (_, true) if span_name == "LPUSH" => Kind::RedisPush,
                (_, true) => Kind::OtherDatabase,
                (true, _) if peer.is_task() => Kind::Task,
                (true, _) => Kind::OtherProducer,
                (false, false) => Kind::Client,
            },
            statement: (!peer.statement().is_empty())
                .then(|| xxh3_64(without_last_comment(peer.statement()).as_bytes())),
            status: request.status,
            has_failed: request.has_failed,
            is_call: [is_call, is_call || peer.is_call(name, true)],
            is_overhead: !is_call && peer.is_overhead(name),
            is_excluded: rules.cluster.excluded_targets.iter().any(|pattern| peer.matches(pattern, &target)),
            sends_messages: is_producer || peer.sends_messages(),
            is_proxy: peer.is_proxy(),
            target,
            operation,
        }
    }
}

impl Kind {
    /// A database reports no requests of its own.
    pub fn is_database(self) -> bool {
        matches!(self, Kind::RedisPush | Kind::OtherDatabase)
    }

    pub fn is_producer(self) -> bool {
        matches!(self, Kind::Task | Kind::OtherProducer)
    }
}

impl<'a> AttributeSink<'a> for CalleeBuilder<'a> {
    #[inline]
    fn text(&mut self, key: Key, value: &'a str) {
        self.attributes.text(key, value);
        self.peer.text(key, value);
    }

    #[inline]
    fn number(&mut self, key: Key, value: u64) {
        self.attributes.number(key, value);
        self.peer.number(key, value);
    }
}
