//! Decides which span counts if a request span is the parent of another one in the same service. Both describe the same work.
//!
//! | Outer span | Inner span | Which counts | It also fails if the other one does |
//! |---|---|---|---|
//! | The invocation of a function | Any | The inner one, which has the route and the status | Yes |
//! | A consumer span that does not process messages itself | Consumer | The inner one | Yes |
//! | A consumer span that does, such as that of a batch | Another such span, which begins before the outer one ends | The outer one | Yes |
//! | Any other server span | Server | The outer one | No, because it has the response that the client got |
//!
//! The spans may come in any order. So each span first leaves *marks*, and later looks for those that concern it.

use super::{Attributes, Kind, is_queue_poll, server_key};
use crate::left_out::LeftOut;
use std::collections::BTreeMap;

/// The place of a request span among those of its service.
#[derive(Debug, Clone, Copy)]
pub struct Nesting {
    /// The [key](server_key) of the span.
    pub own: u64,
    /// The key of its parent.
    pub parent: Option<u64>,
    kind: Kind,
    role: Role,
    has_failed: bool,
    /// Its start and its end, in any unit.
    times: [u64; 2],
}

/// What the spans so far have said about each other. Each mark has the start or the end of the span that has left it.
#[derive(Debug, Default)]
pub struct Marks(BTreeMap<u64, u64>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Invocation,
    Receipt,
    Work,
    /// It does not count, and so replaces nothing.
    Poll,
}

/// What a mark says about the span with its key.
#[derive(Clone, Copy)]
enum Mark {
    IsWork(Kind),
    HasChild(Kind),
    /// It has failed, and a child of this kind would replace it.
    FailsChild(Kind),
    HasFailedMessage,
}

impl Nesting {
    /// Returns the keys of a request span and of its parent, from the IDs of its trace, itself and its parent.
    pub fn keys(kind: Kind, service: &str, [trace, own, parent]: [&[u8]; 3]) -> Option<(u64, Option<u64>)> {
        if kind == Kind::Other || own.is_empty() {
            return None;
        }
        let parent = (!parent.is_empty() && parent != own).then(|| server_key(service, trace, parent));
        Some((server_key(service, trace, own), parent))
    }

    /// Describes the span with these [keys](Nesting::keys).
    pub fn new(
        (own, parent): (u64, Option<u64>),
        kind: Kind,
        name: &str,
        attributes: &Attributes<'_>,
        times: [u64; 2],
    ) -> Nesting {
        let role = match kind {
            _ if is_queue_poll(kind, name, attributes) => Role::Poll,
            Kind::Consumer if matches!(attributes.operation, "" | "receive") => Role::Receipt,
            Kind::Server if attributes.is_invocation => Role::Invocation,
            _ => Role::Work,
        };
        Nesting { own, parent, kind, role, has_failed: attributes.request("").has_failed, times }
    }

    /// Returns whether no mark can concern the span.
    pub fn is_independent(self) -> bool {
        self.role == Role::Poll || (self.parent.is_none() && self.kind == Kind::Server && self.role == Role::Work)
    }
}

impl Marks {
    /// The most marks that one span leaves.
    pub const OF_SPAN_MAX: usize = 4;

    /// Adds the marks of a span, and calls `each` with those that are new.
    pub fn add(&mut self, span: Nesting, mut each: impl FnMut(u64)) {
        let [start, end] = span.times;
        let mut add = |mark: Mark, key: u64, time: u64| {
            self.0.entry(mark.on(key)).or_insert_with_key(|mark| {
                each(*mark);
                time
            });
        };
        match span.role {
            Role::Poll => return,
            Role::Work => add(Mark::IsWork(span.kind), span.own, end),
            Role::Invocation | Role::Receipt if span.has_failed => {
                add(Mark::FailsChild(Kind::Consumer), span.own, end);
                add(Mark::FailsChild(span.kind), span.own, end);
            }
            Role::Invocation | Role::Receipt => {}
        }
        if let Some(parent) = span.parent {
            add(Mark::HasChild(span.kind), parent, start);
            if span.has_failed && span.kind == Kind::Consumer && span.role == Role::Work {
                add(Mark::HasFailedMessage, parent, start);
            }
        }
    }

    /// Forgets a mark.
    pub fn remove(&mut self, mark: u64) {
        self.0.remove(&mark);
    }

    /// Returns why a span is left out for another one.
    pub fn left_out(&self, span: Nesting) -> Option<LeftOut> {
        let has_child = |kind: Kind| self.time(Mark::HasChild(kind), Some(span.own)).is_some();
        match (span.role, self.time(Mark::IsWork(span.kind), span.parent)) {
            (Role::Poll, _) => None,
            (_, Some(_)) if span.kind == Kind::Server => Some(LeftOut::NestedSpan),
            // A context that leaks makes each message a child of the one before.
            (Role::Work, Some(outer_end)) if span.times[0] < outer_end => Some(LeftOut::NestedMessage),
            (Role::Invocation, _) if has_child(Kind::Server) || has_child(Kind::Consumer) => Some(LeftOut::Invocation),
            (Role::Receipt, _) if has_child(Kind::Consumer) => Some(LeftOut::QueuePoll),
            _ => None,
        }
    }

    /// Returns whether a span that counts has replaced one that has failed.
    pub fn replaces_failure(&self, span: Nesting) -> bool {
        let has_failed_message =
            || self.time(Mark::HasFailedMessage, Some(span.own)).is_some_and(|start| start < span.times[1]);
        self.time(Mark::FailsChild(span.kind), span.parent).is_some()
            || (span.kind == Kind::Consumer && has_failed_message())
    }

    fn time(&self, mark: Mark, key: Option<u64>) -> Option<u64> {
        self.0.get(&mark.on(key?)).copied()
    }
}

impl Mark {
    /// Keys are hashes, so their neighbors are free.
    fn on(self, key: u64) -> u64 {
        key.wrapping_add(match self {
            Mark::IsWork(kind) => 4 * kind as u64,
            Mark::HasChild(kind) => 4 * kind as u64 + 1,
            Mark::FailsChild(kind) => 4 * kind as u64 + 2,
            Mark::HasFailedMessage => 3,
        })
    }
}
