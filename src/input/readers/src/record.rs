//! What the reference reader makes of a valid line, in any format.

use crate::charset::text;
use crate::doubts::Profile;
use crate::left_out::LeftOut;
use crate::optional::Optional;
use crate::sink::Sink;
use hourmark_model::domain::{Annotation, Event};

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
            push_event(sink, self.number, event, self.optional);
        }
    }
}

/// Gives the sink an event with its labels and its annotation.
#[inline]
pub fn push_event(sink: &mut Sink<'_>, number: u64, event: &Event<'_>, optional: &Optional<'_>) {
    let labels = sink.label_set(&optional.labels);
    let raw = &optional.annotation;
    let annotation = Annotation { trace_id: &raw.trace_id, message: &text(raw.message()) };
    sink.push(number, &Event { labels, annotation, ..*event });
}
