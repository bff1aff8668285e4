//! Reads events from a decompressed body of text: one JSON object a line, one object, or an array of them.
//!
//! Events and rejected lines go into a [`Sink`], each with its number from 1: blank lines count, the
//! elements of an array count one by one, and a single object is line 1.

use super::executor::Pool;
use super::ndjson::{Neighbors, accept_untimed_failure, exact_line, warn_of_lookalikes};
use super::reference::Syntax;
use super::sink::Sink;
use super::syntax::BYTE_ORDER_MARK;
use crate::Reason;
use serde::de::{Deserializer, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::fmt;

/// Reads one body.
pub struct TextReader<'r, 's> {
    sink: &'r mut Sink<'s>,
    weight_field: Option<String>,
    on_block: &'r mut dyn FnMut(&[u8]),
}

impl<'r, 's> TextReader<'r, 's> {
    /// Reads events into `sink`, with the weights in `weight_field` if there is one. `on_block` is called with the body, in one
    /// or more blocks, before it is read.
    pub fn new(
        sink: &'r mut Sink<'s>,
        weight_field: Option<&str>,
        on_block: &'r mut dyn FnMut(&[u8]),
    ) -> TextReader<'r, 's> {
        TextReader { sink, weight_field: weight_field.map(str::to_owned), on_block }
    }

    /// Reads one event a line.
    pub fn read_lines(self, body: &[u8]) {
        (self.on_block)(body);
        Pool::native().read(Syntax::Native { weight_field: self.weight_field.as_deref() }, body, self.sink);
    }

    /// Reads one object or an array of them.
    ///
    /// An invalid array is rejected as a whole, because nothing tells where its elements end. The rejection has the number of the element
    /// in which the error is.
    pub fn read_json(mut self, body: &[u8]) {
        (self.on_block)(body);
        match body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(body).trim_ascii_start() {
            [] => {}
            array @ [b'[', ..] => {
                if let Err((number, reason)) = self.read_array(array) {
                    self.sink.clear();
                    self.sink.reject(number, reason, "");
                    let complete = number - 1;
                    self.sink.rejections.explain(format_args!("the array (after {complete} complete elements)"), body);
                }
            }
            object => self.read_object(1, object, "the body", body, &Neighbors::default()),
        }
    }

    /// Gives the sink the event of a record, or its rejection. `what` is how the message names the record's `text`.
    #[inline]
    fn read_object(&mut self, number: u64, object: &[u8], what: &str, text: &[u8], neighbors: &Neighbors<'_>) {
        let mut read = exact_line(object, &self.sink.limits(), self.weight_field.as_deref());
        accept_untimed_failure(&mut read, object, self.weight_field.as_deref(), neighbors, self.sink);
        match &mut read {
            Ok(Some(record)) => {
                warn_of_lookalikes(record, object, &mut self.sink.rejections);
                neighbors.complete(&mut record.optional, object, &mut self.sink.rejections);
                self.sink.push_parsed(number, &record.event(number), &record.optional);
            }
            Ok(None) => {}
            Err(reason) => self.sink.reject_text(number, *reason, what, text),
        }
    }

    /// The error has the number of the element that was being read.
    fn read_array(&mut self, body: &[u8]) -> Result<(), (u64, Reason)> {
        let mut elements = Elements { reader: self, number: 1, neighbors: Neighbors::new(body) };
        let mut json = serde_json::Deserializer::from_slice(body);
        let read = json.deserialize_seq(&mut elements).and_then(|()| json.end());
        let reason = || if std::str::from_utf8(body).is_ok() { Reason::InvalidJson } else { Reason::InvalidUtf8 };
        read.map_err(|_| (elements.number, reason()))
    }
}

/// Visits the elements of an array without collecting them.
struct Elements<'e, 'r, 's> {
    reader: &'e mut TextReader<'r, 's>,
    /// The number of the element that is read next.
    number: u64,
    neighbors: Neighbors<'e>,
}

impl<'a> Visitor<'a> for &mut Elements<'_, '_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array of events")
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut elements: A) -> Result<(), A::Error> {
        while let Some(element) = elements.next_element::<&'a RawValue>()? {
            let text = element.get().as_bytes();
            self.reader.read_object(self.number, text, "the element", text, &self.neighbors);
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
    use hourmark_model::format::BatchBuilder;

    const GOOD: &str = r#"{"app_id":"a","timestamp":0,"response_time_ms":1}"#;

    /// How many events a body has, and which of its lines are refused.
    type Read = (u32, Vec<(u64, Reason)>);

    fn read(read: impl FnOnce(TextReader<'_, '_>)) -> Read {
        let mut builder = BatchBuilder::default();
        let mut sink = Sink::unlimited(&mut builder);
        read(TextReader::new(&mut sink, None, &mut |_| {}));
        let (batches, rejections) = sink.finish();
        (batches.iter().map(|(_, events, _)| events).sum(), rejections.listed)
    }

    fn lines(body: &str) -> Read {
        read(|reader| reader.read_lines(body.as_bytes()))
    }

    fn json(body: impl AsRef<[u8]>) -> Read {
        read(|reader| reader.read_json(body.as_ref()))
    }

    #[test]
    fn lines_are_counted_with_the_blank_ones() {
        let body = format!("\n{GOOD}\r\n \nx\n\n{GOOD}\ny");
        assert_eq!(lines(&body), (2, vec![(4, Reason::InvalidJson), (7, Reason::InvalidJson)]));
        assert_eq!(lines(""), (0, vec![]));
    }

    #[test]
    fn a_new_app_is_checked_in_a_line_with_a_known_form() {
        let long = "x".repeat(257);
        let apps: [&[u8]; 7] = [b"a", b"b", b"", b"\x7f", b"\xff", long.as_bytes(), b"c"];
        for details in ["", r#","status":200"#] {
            let rest = format!("\",\"timestamp\":1709208000123,\"response_time_ms\":1{details}}}\n");
            let body = apps.map(|app| [br#"{"app_id":""#, app, rest.as_bytes()].concat()).concat();
            let rejected = [Reason::BadAppId, Reason::BadAppId, Reason::InvalidUtf8, Reason::BadAppId];
            assert_eq!(read(|reader| reader.read_lines(&body)), (3, (3..).zip(rejected).collect()));
        }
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
