//! The reference reader, which defines what a line means. It interprets each line from scratch, and only it rejects malformed lines.

use crate::ndjson::{Neighbors, accept_untimed_failure, exact_line, warn_of_lookalikes};
use crate::reader::{Reader, State};
use crate::record::{Each, Record};
use crate::sink::Sink;

/// The format of some lines.
#[derive(Clone, Copy)]
pub enum Syntax<'a> {
    Native { weight_field: Option<&'a str> },
    Mapped(&'a Reader),
}

/// Reads the lines of one text, in order.
pub struct Reference<'a> {
    syntax: Syntax<'a>,
    state: State<'a>,
    neighbors: Neighbors<'a>,
}

/// Calls `each` with every record of a text, and tells `sink` of the lines that are rejected or left out.
pub fn read(syntax: Syntax<'_>, mut text: &[u8], sink: &mut Sink<'_>, each: &mut Each<'_>) {
    let mut reference = Reference::new(syntax, text);
    let mut number = 0;
    while !text.is_empty() {
        let line = first_line(text);
        number += 1;
        reference.read_line(number, line, sink, each);
        text = &text[line.len()..];
    }
}

/// Returns the first line with its line feed.
pub fn first_line(text: &[u8]) -> &[u8] {
    memchr::memchr(b'\n', text).map_or(text, |end| &text[..=end])
}

impl<'a> Reference<'a> {
    pub fn new(syntax: Syntax<'a>, text: &'a [u8]) -> Reference<'a> {
        Reference { syntax, state: State::new(text), neighbors: Neighbors::new(text) }
    }

    /// Like [`read`] for one line, with or without its line feed.
    pub fn read_line(&mut self, number: u64, line: &[u8], sink: &mut Sink<'_>, each: &mut Each<'_>) {
        let content = line.strip_suffix(b"\n").unwrap_or(line);
        match self.syntax {
            Syntax::Mapped(reader) => reader.read_line(number, content, &mut self.state, sink, each),
            Syntax::Native { weight_field } => {
                let mut read = exact_line(content, &sink.limits(), weight_field);
                accept_untimed_failure(&mut read, content, weight_field, &self.neighbors, sink);
                match &mut read {
                    Ok(Some(record)) => {
                        warn_of_lookalikes(record, content, &mut sink.rejections);
                        record.optional.route_kind = sink.route_kind();
                        let needs_neighbors =
                            self.neighbors.complete(&mut record.optional, content, &mut sink.rejections);
                        let optional = &record.optional;
                        let is_repeatable = optional.has_whole_weight() && !needs_neighbors && !record.is_untimed;
                        each(
                            sink,
                            &Record { number, event: Ok(record.event(number)), optional, profile: None, is_repeatable },
                        );
                    }
                    Ok(None) => {}
                    Err(reason) => sink.reject_text(number, *reason, "the line", line),
                }
            }
        }
    }
}
