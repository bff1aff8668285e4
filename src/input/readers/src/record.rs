//! What the reference reader makes of a valid line, in any format.

use crate::doubts::Profile;
use crate::left_out::LeftOut;
use crate::optional::Optional;
use crate::sink::Sink;
use hourmark_model::domain::Event;

/// A line that is not rejected.
pub struct Record<'a> {
    /// The number of the line, from 1.
    pub number: u64,
    /// The event has a valid app, and the route as it is written. Its labels and its annotation are still text in `optional`.
    pub event: Result<Event<'a>, Skip>,
    pub optional: &'a Optional<'a>,
    /// What decides the warnings about the record, if it can have any.
    pub profile: Option<&'a Profile>,
    /// Whether the record can be cached: every line with the same fields has the same meaning, whatever its time, its response time and its
    /// neighbors are.
    pub is_repeatable: bool,
}

/// Why a record does not become an event.
#[derive(Debug, Clone, Copy)]
pub enum Skip {
    LeftOut(LeftOut),
    /// The record is not about requests at all, so it is not reported to the user.
    OtherMetric,
}

/// Receives each record.
pub type Each<'e> = dyn FnMut(&mut Sink<'_>, &Record<'_>) + 'e;

impl Record<'_> {
    /// Gives the sink the event, if there is one.
    pub fn push_to(&self, sink: &mut Sink<'_>) {
        if let Ok(event) = &self.event {
            sink.set_route_kind(self.optional.route_kind);
            sink.push_parsed(self.number, event, self.optional);
        }
    }
}
