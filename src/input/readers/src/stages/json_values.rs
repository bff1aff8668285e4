//! Puts each JSON value on a line of its own. The values can follow one another, or be the elements of a top-level array or of the arrays
//! within an object.
//!
//! The stage tracks strings and brackets, but validates nothing. A broken value becomes a broken line, and only that line is rejected.

use super::Stage;
use crate::ndjson::LINE_BYTES_MAX;
use std::io;

/// The stage.
#[derive(Debug, Default)]
pub struct JsonValues {
    /// Whether objects at the top are envelopes, such as `{"metrics": [...]}`.
    opens_envelopes: bool,
    envelope: Option<Envelope>,
    /// Whether the bytes are within an array whose elements are the records.
    is_in_list: bool,
    /// Open brackets of the record that is being copied.
    record: Option<u64>,
    is_in_string: bool,
    is_escaped: bool,
    /// The previous byte, and the last byte that was not whitespace.
    before: u8,
    last: u8,
}

/// An object at the top, outside of its lists.
#[derive(Debug, Default)]
struct Envelope {
    /// The text of the object, which is written as a record itself if the object has no list.
    text: Vec<u8>,
    has_list: bool,
    objects: u64,
    arrays: u64,
}

impl JsonValues {
    pub fn new(opens_envelopes: bool) -> JsonValues {
        JsonValues { opens_envelopes, ..JsonValues::default() }
    }

    fn take(&mut self, byte: u8, out: &mut Vec<u8>) {
        if self.is_in_string && byte != b'\n' {
            self.is_in_string = self.is_escaped || byte != b'"';
            self.is_escaped = !self.is_escaped && byte == b'\\';
            return self.copy(byte, out);
        }
        if std::mem::take(&mut self.is_in_string) {
            // A JSON string cannot contain a line break, so the line was truncated.
            self.is_escaped = false;
            self.end_record(out);
        }
        match self.record {
            Some(open) => self.in_record(open, byte, out),
            None if self.envelope.is_some() && !self.is_in_list => self.in_envelope(byte, out),
            None => self.between_records(byte, out),
        }
    }

    fn copy(&mut self, byte: u8, out: &mut Vec<u8>) {
        match &mut self.envelope {
            _ if self.record.is_some() => out.push(byte),
            Some(envelope) if envelope.text.len() <= LINE_BYTES_MAX => envelope.text.push(byte),
            _ => {}
        }
    }

    /// Within a string of a record, copies the bytes up to the next quote, backslash or line feed. Returns the remaining input.
    fn copy_plain_text<'a>(&mut self, input: &'a [u8], out: &mut Vec<u8>) -> &'a [u8] {
        if !self.is_in_string || self.is_escaped || self.record.is_none() {
            return input;
        }
        let plain = memchr::memchr3(b'"', b'\\', b'\n', input).unwrap_or(input.len());
        let (text, rest) = input.split_at(plain);
        out.extend_from_slice(text);
        self.before = text.last().copied().unwrap_or(self.before);
        self.last = text.trim_ascii_end().last().copied().unwrap_or(self.last);
        rest
    }

    fn end_record(&mut self, out: &mut Vec<u8>) {
        if self.record.take().is_some() {
            out.push(b'\n');
        }
    }

    fn in_record(&mut self, open: u64, byte: u8, out: &mut Vec<u8>) {
        // An object that begins a line where JSON allows no value is a new record, and the previous record was truncated.
        let is_next = byte == b'{' && open == 1 && self.before == b'\n' && self.last != b':' && !self.is_in_list;
        if is_next || (open == 0 && matches!(byte, b',' | b']' | b'{' | b'\n')) {
            self.end_record(out);
            return self.between_records(byte, out);
        }
        match byte {
            b' ' | b'\t' | b'\r' | b'\n' if self.before.is_ascii_whitespace() => return,
            b'\t' | b'\r' | b'\n' => return out.push(b' '),
            b'"' => self.is_in_string = true,
            b'{' | b'[' => self.record = Some(open + 1),
            b'}' | b']' => self.record = Some(open.saturating_sub(1)),
            _ => {}
        }
        out.push(byte);
        if open == 1 && self.record == Some(0) {
            self.end_record(out);
        }
    }

    fn between_records(&mut self, byte: u8, out: &mut Vec<u8>) {
        match byte {
            // Besides whitespace and commas, this skips the record separator of RFC 7464 and the bytes of a byte-order mark.
            b' ' | b'\t' | b'\r' | b'\n' | b',' | 0x1E | 0xEF | 0xBB | 0xBF => {}
            b']' if self.is_in_list => self.is_in_list = false,
            b'[' if !self.is_in_list => self.is_in_list = true,
            b'{' if self.opens_envelopes && !self.is_in_list => {
                self.envelope = Some(Envelope { text: vec![byte], objects: 1, ..Envelope::default() });
            }
            _ => {
                self.record = Some(u64::from(matches!(byte, b'{' | b'[')));
                self.is_in_string = byte == b'"';
                out.push(byte);
            }
        }
    }

    fn in_envelope(&mut self, byte: u8, out: &mut Vec<u8>) {
        let Some(envelope) = &mut self.envelope else { return };
        match byte {
            b'{' if self.last == b'[' && envelope.arrays == 1 => {
                (envelope.has_list, envelope.arrays, self.is_in_list) = (true, 0, true);
                return self.between_records(byte, out);
            }
            b' ' | b'\t' | b'\r' | b'\n' => return,
            b'"' => self.is_in_string = true,
            b'{' => envelope.objects += 1,
            b'}' => envelope.objects -= 1,
            b'[' => envelope.arrays += 1,
            b']' => envelope.arrays = envelope.arrays.saturating_sub(1),
            _ => {}
        }
        self.copy(byte, out);
        if let Some(envelope) = self.envelope.take_if(|envelope| envelope.objects == 0)
            && !envelope.has_list
        {
            out.extend(envelope.text);
            out.push(b'\n');
        }
    }
}

impl Stage for JsonValues {
    fn step(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        let mut rest = input;
        while let [byte, after @ ..] = rest {
            self.take(*byte, out);
            self.before = *byte;
            if !byte.is_ascii_whitespace() {
                self.last = *byte;
            }
            rest = self.copy_plain_text(after, out);
        }
        if is_end {
            let is_broken = self.record.is_some_and(|open| open > 0);
            self.end_record(out);
            if !is_broken && (self.is_in_list || self.envelope.is_some()) {
                // The input was truncated between two records. This incomplete line is rejected, which reports the truncation.
                out.extend_from_slice(b"[\n");
            }
        }
        Ok(input.len())
    }
}
