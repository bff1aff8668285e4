//! JSON records that hold a line in a string, as Docker and log shippers write them.

use super::Part;
use crate::formats::logs::closing_quote;
use crate::formats::objects::for_each_field;
use crate::json::scalar;
use crate::json_members::entries;
use memchr::{memchr2, memmem};

/// The fields in which Fluent Bit, Filebeat, Vector, CloudWatch, journald, Google Cloud, Loki and Splunk keep the line.
pub const KEYS: [&str; 9] = ["log", "message", "@message", "MESSAGE", "textPayload", "line", "_raw", "body", "msg"];

/// Docker splits longer lines into several records.
pub const DOCKER_LINE_BYTES: usize = 16 * 1024;

pub const PARTIAL: &str =
    "the container runtime has split this line, and its parts are incomplete or longer than 1 MiB";
const NO_RECORD: &str = "the line is not a record of Docker's json-file log";

/// A kind of record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Record {
    /// `{"log":"LINE\n","stream":"stdout","time":"…"}`
    Docker,
    /// Any object with the line in this field.
    Shipper(&'static str),
}

impl Record {
    /// Returns the kind of record that a line is, if any.
    pub fn of(line: &[u8]) -> Option<Record> {
        let (mut key, mut is_of_docker) = (KEYS.len(), true);
        let is_object = entries(str::from_utf8(line).ok()?, &mut |name, value| {
            is_of_docker &= matches!(name, "log" | "stream" | "time" | "attrs");
            key = KEYS[..key].iter().position(|known| *known == name && value.starts_with('"')).unwrap_or(key);
        });
        KEYS.get(key).filter(|_| is_object).map(|key| if is_of_docker { Record::Docker } else { Record::Shipper(key) })
    }

    /// Returns the line within a record. Any other line of a shipper is returned as it is.
    #[inline]
    pub fn unwrap<'a>(self, line: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<&'a [u8], &'static str> {
        let Record::Shipper(key) = self else { return docker_line(line, scratch) };
        let mut found = None;
        let is_object = entries(str::from_utf8(line).unwrap_or_default(), &mut |name, value| {
            found = found.or(value.strip_prefix('"').filter(|_| name == key));
        });
        match found {
            Some(_) if !is_object => Err("the record around the line is not valid JSON"),
            Some(string) => decode(string.as_bytes(), usize::MAX, scratch),
            None => Ok(line),
        }
    }

    /// Calls `each` with the path and the text of every field of a record.
    pub fn for_each_field(line: &[u8], each: &mut dyn FnMut(&str, &str)) {
        for_each_field(line, &mut |path, value| each(path, &scalar(value)));
    }
}

/// Takes a record of Docker apart.
pub fn docker_part(record: &[u8]) -> Option<Part> {
    let start = record.len() - docker_text(record)?.len();
    let end = closing_quote(record, start)?;
    let is_stderr = [&record[..start], &record[end..]].iter().any(|text| memmem::find(text, b"\"stderr\"").is_some());
    let is_last = end - start < DOCKER_LINE_BYTES || docker_line(record, &mut Vec::new()) != Err(PARTIAL);
    Some(Part { text: start..end, is_stderr, is_last })
}

/// Decodes the string in the field `log`.
fn docker_line<'a>(line: &[u8], scratch: &'a mut Vec<u8>) -> Result<&'a [u8], &'static str> {
    decode(docker_text(line).ok_or(NO_RECORD)?, DOCKER_LINE_BYTES, scratch)
}

/// Returns what follows the opening quote of the field `log`.
#[inline]
fn docker_text(line: &[u8]) -> Option<&[u8]> {
    const KEY: &[u8] = b"\"log\":";
    let key = if line.get(1..=KEY.len()) == Some(KEY) { 1 } else { memmem::find(line, KEY)? };
    line[key + KEY.len()..].trim_ascii_start().strip_prefix(b"\"")
}

/// Decodes a string, starting after its opening quote. Fails with [`PARTIAL`] if the string has at least `part_bytes` and does not end with
/// a line feed, because it is then only a part of a line.
fn decode<'a>(mut rest: &[u8], part_bytes: usize, scratch: &'a mut Vec<u8>) -> Result<&'a [u8], &'static str> {
    scratch.clear();
    loop {
        let (plain, special) = rest.split_at(memchr2(b'"', b'\\', rest).ok_or(NO_RECORD)?);
        scratch.extend_from_slice(plain);
        let (letter, after) = match special {
            [b'\\', b'n', b'"', ..] => break,
            [b'"', ..] if scratch.len() >= part_bytes => return Err(PARTIAL),
            [b'"', ..] => break,
            _ => escape(special).ok_or(NO_RECORD)?,
        };
        // One record must stay one line.
        let letter = if letter == '\n' { ' ' } else { letter };
        scratch.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
        rest = after;
    }
    // A container with a terminal ends its lines with CR LF.
    Ok(scratch.strip_suffix(b"\r").unwrap_or(&scratch[..]))
}

/// Decodes the JSON escape at the start of a text, and returns the rest.
#[inline]
fn escape(text: &[u8]) -> Option<(char, &[u8])> {
    let letter = match *text.get(1)? {
        byte @ (b'"' | b'\\' | b'/') => char::from(byte),
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        _ => {
            let (first, rest) = code_unit(text)?;
            let low =
                code_unit(rest).filter(|(low, _)| (0xD800..0xDC00).contains(&first) && (0xDC00..0xE000).contains(low));
            let letter = char::decode_utf16([Some(first), low.map(|(low, _)| low)].into_iter().flatten()).next()?;
            return Some((letter.unwrap_or(char::REPLACEMENT_CHARACTER), low.map_or(rest, |(_, rest)| rest)));
        }
    };
    Some((letter, &text[2..]))
}

fn code_unit(text: &[u8]) -> Option<(u16, &[u8])> {
    let (digits, rest) = text.strip_prefix(b"\\u")?.split_at_checked(4)?;
    Some((u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?, rest))
}
