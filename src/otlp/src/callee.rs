//! What the name and the attributes of a client or producer span mean. Many spans have the same, and share one result.

use crate::rules::Rules;
use hourmark_model::domain::OWN_APP_TARGET;
use hourmark_readers::calls::Peer;
use hourmark_readers::spans::Attributes;

/// The other side of a call, and how its span counts.
#[derive(Debug, Default)]
pub struct Callee {
    pub target: String,
    pub operation: String,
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

/// What the decoders give the attributes of a span to.
pub trait AttributeSink<'a> {
    /// Returns false for a key that the setters ignore.
    fn may_read(key: &[u8]) -> bool;
    fn set_text(&mut self, key: &str, value: &'a str);
    fn set_number(&mut self, key: &str, value: u64);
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
        let request = self.attributes.request(span_name);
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

impl<'a> AttributeSink<'a> for Attributes<'a> {
    #[inline]
    fn may_read(key: &[u8]) -> bool {
        Attributes::may_read(key)
    }

    #[inline]
    fn set_text(&mut self, key: &str, value: &'a str) {
        Attributes::set_text(self, key, value);
    }

    #[inline]
    fn set_number(&mut self, key: &str, value: u64) {
        Attributes::set_number(self, key, value);
    }
}

impl<'a> AttributeSink<'a> for CalleeBuilder<'a> {
    #[inline]
    fn may_read(key: &[u8]) -> bool {
        Peer::may_read(key) || Attributes::may_read(key)
    }

    #[inline]
    fn set_text(&mut self, key: &str, value: &'a str) {
        self.attributes.set_text(key, value);
        self.peer.set_text(key, value);
    }

    #[inline]
    fn set_number(&mut self, key: &str, value: u64) {
        self.attributes.set_number(key, value);
        self.peer.set_number(key, value);
    }
}
