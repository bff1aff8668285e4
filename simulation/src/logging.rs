//! Copies the nodes' log messages into the trace, for people to read. No check depends on the text of a message: see `observe`.
//!
//! The same subscriber tracks which machine is running, because turmoil reveals that only through a span.

use crate::kernel::time;
use crate::trace;
use cluster::HISTORY;
use std::fmt::{Debug, Write};
use std::path::Path;
use tracing::field::{Field, Visit};
use tracing::subscriber::{DefaultGuard, Interest};
use tracing::{Event, Level, Metadata, Subscriber, span};

/// Receives the log messages of this thread until the guard is dropped.
pub fn subscribe() -> DefaultGuard {
    let level_max = if trace::is_verbose() { Level::DEBUG } else { Level::INFO };
    tracing::subscriber::set_default(MessageSubscriber { level_max })
}

/// Receives the product's messages, and the spans by which turmoil shows which host is running.
struct MessageSubscriber {
    level_max: Level,
}

impl Subscriber for MessageSubscriber {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if self.enabled(metadata) { Interest::always() } else { Interest::never() }
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        if metadata.is_span() {
            return is_turn(metadata);
        }
        // The messages of `HISTORY` are too many to print.
        *metadata.level() <= self.level_max && metadata.target() != HISTORY && is_from_workspace(metadata)
    }

    fn new_span(&self, span: &span::Attributes<'_>) -> span::Id {
        let mut turn = Turn::default();
        span.record(&mut turn);
        span::Id::from_u64(turn.0 as u64 + 1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn event(&self, event: &Event<'_>) {
        let mut message = Message::default();
        event.record(&mut message);
        let level = *event.metadata().level();
        let line = format!("{} {level}: {}{}", time::running(), message.text, message.fields);
        // Debug messages are not recorded, so that a verbose run has the same trace as a quiet one.
        if level <= Level::INFO {
            trace::line(format_args!("{line}"));
        } else {
            trace::aside(format_args!("{line}"));
        }
    }

    fn enter(&self, turn: &span::Id) {
        time::enter(turn.into_u64() as usize - 1);
    }

    fn exit(&self, _: &span::Id) {
        time::leave();
    }
}

/// Whether a span is the one in which turmoil runs a host.
fn is_turn(metadata: &Metadata<'_>) -> bool {
    metadata.name() == "node" && metadata.target().starts_with("turmoil")
}

/// The number of the machine that a span belongs to.
#[derive(Default)]
struct Turn(usize);

impl Visit for Turn {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "name" {
            self.0 = time::number(value);
        }
    }

    fn record_debug(&mut self, _: &Field, _: &dyn Debug) {}
}

/// Whether a message comes from this workspace. Cargo passes relative paths for its members and absolute paths for dependencies,
/// so this holds whatever the crates and modules are called.
fn is_from_workspace(metadata: &Metadata<'_>) -> bool {
    metadata.file().is_some_and(|file| Path::new(file).is_relative())
}

/// A formatted log message.
#[derive(Default)]
struct Message {
    text: String,
    fields: String,
}

impl Visit for Message {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        // Writing to a String cannot fail.
        let _ = match field.name() {
            "message" => write!(self.text, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}
