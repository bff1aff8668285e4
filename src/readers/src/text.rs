//! Reads events from a decompressed body of text: one JSON object a line, one object, or an array of them.
//!
//! Events go straight into a [`BatchBuilder`]. Refused lines are counted and the first ones listed, each with its number from 1: blank
//! lines count, the elements of an array count one by one, and a single object is line 1.

use super::expired::Expired;
use super::ndjson::{Event, Parser};
use super::syntax::BYTE_ORDER_MARK;
use crate::{Reason, Rejections};
use hourmark_model::domain::TimeLimits;
use hourmark_model::format::BatchBuilder;
use serde::de::{Deserializer, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::fmt;

/// The size of the blocks that [`TextReader::on_block`] is called with: small enough to be still in the CPU's cache when their lines are
/// read.
const BLOCK_BYTES: usize = 64 * 1024;

/// Reads one body.
pub struct TextReader<'r> {
    builder: &'r mut BatchBuilder,
    parser: Parser,
    expired: Expired<'r>,
    rejections: Rejections,
    on_block: &'r mut dyn FnMut(&[u8]),
}

impl<'r> TextReader<'r> {
    /// Adds events within `limits` to `builder`. `on_block` is called with each block of the body, in order, just before it is read.
    pub fn new(
        builder: &'r mut BatchBuilder,
        limits: TimeLimits,
        on_block: &'r mut dyn FnMut(&[u8]),
    ) -> TextReader<'r> {
        TextReader {
            builder,
            parser: Parser::new(limits),
            expired: Expired::default(),
            rejections: Rejections::default(),
            on_block,
        }
    }

    /// Refuses these events, too.
    pub fn rejecting(self, expired: Expired<'r>) -> TextReader<'r> {
        TextReader { expired, ..self }
    }

    /// Reads one event a line.
    pub fn read_lines(mut self, body: &[u8]) -> Rejections {
        let (mut rest, mut number, mut bytes_after_block) = (body, 0, body.len());
        for block in body.chunks(BLOCK_BYTES) {
            (self.on_block)(block);
            bytes_after_block -= block.len();
            // The lines that begin in this block.
            while rest.len() > bytes_after_block {
                number += 1;
                // Most lines have the form of the line before them and an app id that the builder knows already.
                if let Some((event, next)) = self.parser.like_previous(rest)
                    && !self.expired.contains(event.app_id, event.time)
                    && self.builder.add_known(event.app_id, event.time, event.response_time)
                {
                    rest = next;
                    continue;
                }
                let (line, next) = self.parser.first_line(rest);
                if let Err(reason) = add(self.builder, self.expired, &mut self.rejections, number, line) {
                    self.rejections.add_text(number, reason, "the line", &rest[..rest.len() - next.len()]);
                }
                rest = next;
            }
        }
        self.rejections
    }

    /// Reads one object or an array of them.
    ///
    /// An invalid array is refused as a whole, because nothing tells where its elements end. The refusal has the number of the element
    /// in which the error is.
    pub fn read_json(mut self, body: &[u8]) -> Rejections {
        (self.on_block)(body);
        match body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(body).trim_ascii_start() {
            [] => {}
            array @ [b'[', ..] => {
                if let Err((number, reason)) = self.read_array(array) {
                    self.builder.clear();
                    self.rejections = Rejections::default();
                    self.rejections.add(number, reason, "");
                    self.rejections.explain(format_args!("the array (after {} complete elements)", number - 1), body);
                }
            }
            object => {
                if let Err(reason) = add(self.builder, self.expired, &mut self.rejections, 1, self.parser.line(object))
                {
                    self.rejections.add_text(1, reason, "the body", body);
                }
            }
        }
        self.rejections
    }

    /// The error has the number of the element that was being read.
    fn read_array(&mut self, body: &[u8]) -> Result<(), (u64, Reason)> {
        let mut elements = Elements { reader: self, number: 1 };
        let mut json = serde_json::Deserializer::from_slice(body);
        let read = json.deserialize_seq(&mut elements).and_then(|()| json.end());
        let reason = || if std::str::from_utf8(body).is_ok() { Reason::InvalidJson } else { Reason::InvalidUtf8 };
        read.map_err(|_| (elements.number, reason()))
    }
}

/// Adds the event of a line, if it has one. The error is why its parser has refused it.
fn add(
    builder: &mut BatchBuilder,
    expired: Expired<'_>,
    rejections: &mut Rejections,
    number: u64,
    line: Result<Option<Event<'_>>, Reason>,
) -> Result<(), Reason> {
    match line? {
        Some(event) if expired.contains(event.app_id.as_bytes(), event.time) => {
            rejections.add(number, Reason::Expired, &event.app_id);
        }
        Some(event) => {
            rejections.warn_if_implausible(&event.app_id, event.response_time);
            builder.add(&event.app_id, event.time, event.response_time);
        }
        None => {}
    }
    Ok(())
}

/// Visits the elements of an array without collecting them.
struct Elements<'e, 'r> {
    reader: &'e mut TextReader<'r>,
    /// That of the element which is read next.
    number: u64,
}

impl<'a> Visitor<'a> for &mut Elements<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array of events")
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut elements: A) -> Result<(), A::Error> {
        let TextReader { builder, parser, expired, rejections, .. } = self.reader;
        while let Some(element) = elements.next_element::<&'a RawValue>()? {
            let text = element.get().as_bytes();
            if let Err(reason) = add(builder, *expired, rejections, self.number, parser.line(text)) {
                rejections.add_text(self.number, reason, "the element", text);
            }
            self.number += 1;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::ndjson::LINE_BYTES_MAX;
    use super::*;
    use crate::Field;

    const GOOD: &str = r#"{"app_id":"a","timestamp":0,"response_time_ms":1}"#;

    /// How many events a body has, and which of its lines are refused.
    type Read = (u32, Vec<(u64, Reason)>);

    fn events(builder: &mut BatchBuilder) -> u32 {
        builder.finish_by(|_| 0).iter().map(|(_, events, _)| events).sum()
    }

    fn lines(body: &str) -> Read {
        let mut builder = BatchBuilder::default();
        let rejections = TextReader::new(&mut builder, TimeLimits::NONE, &mut |_| {}).read_lines(body.as_bytes());
        (events(&mut builder), rejections.listed)
    }

    fn json(body: impl AsRef<[u8]>) -> Read {
        let mut builder = BatchBuilder::default();
        let rejections = TextReader::new(&mut builder, TimeLimits::NONE, &mut |_| {}).read_json(body.as_ref());
        (events(&mut builder), rejections.listed)
    }

    #[test]
    fn lines_are_counted_with_the_blank_ones() {
        let body = format!("\n{GOOD}\r\n \nx\n\n{GOOD}\ny");
        assert_eq!(lines(&body), (2, vec![(4, Reason::InvalidJson), (7, Reason::InvalidJson)]));
        assert_eq!(lines(""), (0, vec![]));
    }

    #[test]
    fn elements_of_an_array_are_lines() {
        let pretty = GOOD.replace(',', ",\n  ");
        let long = format!("\"{}\"", "x".repeat(LINE_BYTES_MAX));
        let body = format!("\n[ {GOOD},\n{pretty} , 17,[{GOOD}],{long},{{}}]\n ");
        let rejected =
            [Reason::NotAnObject, Reason::NotAnObject, Reason::LineTooLong, Reason::MissingField(Field::AppId)];
        assert_eq!(json(&body), (2, (3..).zip(rejected).collect()));
        for empty in ["", " \n", "[]", " [ ] "] {
            assert_eq!(json(empty), (0, vec![]), "{empty:?}");
        }
    }

    #[test]
    fn a_flaw_in_an_array_spoils_all_of_it() {
        for (malformed, element) in [
            (format!("[{GOOD},]"), 2),
            (format!("[{GOOD}"), 2),
            (format!("[{GOOD},17,NaN]"), 3),
            (format!("[{GOOD}] x"), 2),
            (format!("[{GOOD} {GOOD}]"), 2),
            ("[".repeat(100_000), 1),
        ] {
            assert_eq!(json(&malformed), (0, vec![(element, Reason::InvalidJson)]));
        }
        assert_eq!(json(b"[\"\xff\"]"), (0, vec![(1, Reason::InvalidUtf8)]));
    }

    #[test]
    fn a_single_object_is_line_one() {
        assert_eq!(json(GOOD.replace(',', ",\n")), (1, vec![]));
        assert_eq!(json(format!("{GOOD}\n{GOOD}")), (0, vec![(1, Reason::InvalidJson)]));
        assert_eq!(json("17"), (0, vec![(1, Reason::NotAnObject)]));
    }
}
