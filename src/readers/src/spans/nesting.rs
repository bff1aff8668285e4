//! Decides which span counts if a request span is the parent of another one in the same service. Both describe the same work.
//!
//! | Outer span | Inner span | Which counts |
//! |---|---|---|
//! | The invocation of a function | Any | The inner one, which has the route and the status |
//! | A consumer span that does not process messages itself | Consumer | The inner one |
//! | Any other | Of the same kind | The outer one, such as the batch of some messages |
//!
//! The spans may come in any order. So each span first leaves *marks*, and later looks for those that concern it.

use super::{Attributes, Kind, server_key};
use crate::left_out::LeftOut;

/// The place of a request span among those of its service.
#[derive(Debug, Clone, Copy)]
pub struct Nesting {
    /// The [key](server_key) of the span.
    pub own: u64,
    /// The key of its parent.
    pub parent: Option<u64>,
    kind: Kind,
    role: Role,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Invocation,
    Receipt,
    Work,
}

/// What a mark says about the span with its key.
#[derive(Clone, Copy)]
enum Mark {
    IsWork(Kind),
    HasChild(Kind),
}

impl Nesting {
    /// The most marks that one span leaves.
    pub const MARKS_MAX: usize = 2;

    /// Takes the IDs of the trace, the span and its parent. The keys do not depend on the attributes.
    pub fn of(
        kind: Kind,
        service: &str,
        [trace, own, parent]: [&[u8]; 3],
        attributes: &Attributes<'_>,
    ) -> Option<Nesting> {
        let role = match kind {
            _ if own.is_empty() => return None,
            Kind::Other => return None,
            Kind::Consumer if matches!(attributes.operation, "" | "receive") => Role::Receipt,
            Kind::Server if attributes.is_invocation => Role::Invocation,
            Kind::Server | Kind::Consumer => Role::Work,
        };
        let parent = (!parent.is_empty() && parent != own).then(|| server_key(service, trace, parent));
        Some(Nesting { own: server_key(service, trace, own), parent, kind, role })
    }

    /// Returns the marks that the span leaves.
    pub fn marks(self) -> impl Iterator<Item = u64> {
        let own = (self.role == Role::Work).then(|| Mark::IsWork(self.kind).on(self.own));
        own.into_iter().chain(self.parent.map(|parent| Mark::HasChild(self.kind).on(parent)))
    }

    /// Returns why the span is left out, given the marks of all spans.
    pub fn left_out(self, has_mark: impl Fn(u64) -> bool) -> Option<LeftOut> {
        let has_child = |kind: Kind| has_mark(Mark::HasChild(kind).on(self.own));
        if self.parent.is_some_and(|parent| has_mark(Mark::IsWork(self.kind).on(parent))) {
            return Some(if self.kind == Kind::Server { LeftOut::NestedSpan } else { LeftOut::NestedMessage });
        }
        match self.role {
            Role::Invocation if has_child(Kind::Server) || has_child(Kind::Consumer) => Some(LeftOut::Invocation),
            Role::Receipt if has_child(Kind::Consumer) => Some(LeftOut::QueuePoll),
            _ => None,
        }
    }
}

impl Mark {
    /// Keys are hashes, so their neighbors are free.
    fn on(self, key: u64) -> u64 {
        key.wrapping_add(match self {
            Mark::IsWork(kind) => 2 * kind as u64,
            Mark::HasChild(kind) => 2 * kind as u64 + 1,
        })
    }
}
