//! Removes what container runtimes and their tools put around each line of a program's output.

use crate::charset::text;
use hourmark_model::domain::parse_rfc3339;
use memchr::{memchr, memchr2, memmem};
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

/// Docker splits longer lines into several records.
const DOCKER_LINE_BYTES: usize = 16 * 1024;

const PARTIAL: &str = "the container runtime has split this long line into parts, which are not joined";
const NO_PREFIX: &str = "the line does not have the container log prefix that the first lines have";
const NO_RECORD: &str = "the line is not a record of Docker's json-file log";

/// The wrapper around every line of an input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wrapper {
    /// `{"log":"LINE\n","stream":"stdout","time":"…"}`
    Docker,
    /// `2026-12-22T20:15:00.325744791Z stdout F LINE`
    Cri,
    /// `web-1  | LINE`, with a timestamp before the line if `has_time`.
    Compose { has_time: bool },
    /// `[pod/web-0/nginx] LINE`, with a timestamp before the line if `has_time`.
    Kubectl { has_time: bool },
    /// `2026-12-22T20:15:00.325744791Z LINE`
    Timestamps,
}

impl Wrapper {
    /// The wrapper that most of the lines have.
    pub fn detect(lines: &[&[u8]]) -> Option<Wrapper> {
        let wrappers: Vec<Wrapper> = lines.iter().filter_map(|line| Wrapper::of(line)).collect();
        // Compose prints its progress without a prefix.
        let middle = *wrappers.get(wrappers.len() / 2).filter(|_| 2 * wrappers.len() >= lines.len())?;
        let needs_time = middle == Wrapper::Timestamps && !lines.iter().any(|line| has_own_time(line));
        (!needs_time).then_some(middle)
    }

    /// What people call the wrapper.
    pub fn name(&self) -> &'static str {
        match self {
            Wrapper::Docker => "a Docker json-file log",
            Wrapper::Cri => "a CRI container log",
            Wrapper::Compose { .. } => "the output of docker compose logs",
            Wrapper::Kubectl { .. } => "the output of kubectl logs",
            Wrapper::Timestamps => "a container log with timestamps",
        }
    }

    /// The line that the program wrote, which may be empty. The error is the message for a rejected line.
    #[inline]
    pub fn unwrap<'a>(&self, line: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<&'a [u8], &'static str> {
        let (rest, has_time) = match *self {
            Wrapper::Docker => return docker_line(line, scratch),
            Wrapper::Cri => return cri_line(line),
            Wrapper::Compose { has_time } => (after_service(line), has_time),
            Wrapper::Kubectl { has_time } => (after_pod(line), has_time),
            Wrapper::Timestamps => (Some(line), true),
        };
        rest.and_then(|rest| if has_time { after_time(rest) } else { Some(rest) }).ok_or(NO_PREFIX)
    }

    fn of(line: &[u8]) -> Option<Wrapper> {
        if line.starts_with(b"{") {
            // With more fields, a log shipper has already parsed the line, and those fields are read as JSON.
            let keys: BTreeMap<String, IgnoredAny> = serde_json::from_slice(line).ok()?;
            let is_known = |key: &String| matches!(key.as_str(), "log" | "stream" | "time" | "attrs");
            return (keys.contains_key("log") && keys.keys().all(is_known)).then_some(Wrapper::Docker);
        }
        if cri_line(line) != Err(NO_PREFIX) && parse_rfc3339(first_word(line).0).is_some() {
            return Some(Wrapper::Cri);
        }
        if let Some(rest) = after_pod(line) {
            return Some(Wrapper::Kubectl { has_time: after_time(rest).is_some() });
        }
        // A table with vertical bars has more than one.
        let is_row = |rest: &[u8]| memmem::find(rest, b" |").is_some() || memmem::find(rest, b"| ").is_some();
        match after_service(line) {
            Some(rest) if !is_row(rest) => Some(Wrapper::Compose { has_time: after_time(rest).is_some() }),
            _ => after_time(line).filter(|rest| !is_row(rest)).map(|_| Wrapper::Timestamps),
        }
    }
}

/// False for logfmt whose only timestamp is the one at the start of the line.
fn has_own_time(line: &[u8]) -> bool {
    let rest = text(&line[first_word(line).0.len()..]);
    [" {", " [", " time=", " ts=", " timestamp=", "time:", "Z "].iter().any(|sign| rest.contains(sign))
}

#[inline]
fn first_word(line: &[u8]) -> (&[u8], &[u8]) {
    memchr(b' ', line).map_or((line, &[][..]), |blank| (&line[..blank], &line[blank + 1..]))
}

/// Docker and the kubelet always write nine decimals. Logs that start with their own timestamp, such as those of AWS, have fewer.
#[inline]
fn after_time(line: &[u8]) -> Option<&[u8]> {
    let (time, rest) = first_word(line);
    let has_zone = matches!(time.get(29..)?, [b'Z'] | [b'+' | b'-', _, _, b':', _, _]);
    (has_zone && time[10] == b'T' && time[19] == b'.' && time[20..29].iter().all(u8::is_ascii_digit)).then_some(rest)
}

#[inline]
fn cri_line(line: &[u8]) -> Result<&[u8], &'static str> {
    let (_, rest) = first_word(line);
    let rest = rest.strip_prefix(b"stdout ").or_else(|| rest.strip_prefix(b"stderr ")).ok_or(NO_PREFIX)?;
    match rest {
        [b'F'] => Ok(&[]),
        [b'F', b' ', inner @ ..] => Ok(inner),
        [b'P', b' ', ..] => Err(PARTIAL),
        _ => Err(NO_PREFIX),
    }
}

fn after_pod(line: &[u8]) -> Option<&[u8]> {
    let (prefix, rest) = first_word(line);
    (prefix.starts_with(b"[pod/") && prefix.ends_with(b"]")).then_some(rest)
}

fn after_service(line: &[u8]) -> Option<&[u8]> {
    let line = after_color(line);
    let length =
        line.iter().take_while(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.')).count();
    let padding = line[length..].strip_prefix(b" ").filter(|_| length > 0)?;
    match after_color(padding.trim_ascii_start().strip_prefix(b"|")?) {
        [] => Some(&[]),
        [b' ', rest @ ..] => Some(after_color(rest)),
        _ => None,
    }
}

/// Skips a terminal's color code.
fn after_color(line: &[u8]) -> &[u8] {
    let code = line.strip_prefix(b"\x1b[").and_then(|rest| Some(&rest[memchr(b'm', rest)? + 1..]));
    code.unwrap_or(line)
}

/// Decodes the string in the field `log`.
fn docker_line<'a>(line: &[u8], scratch: &'a mut Vec<u8>) -> Result<&'a [u8], &'static str> {
    const KEY: &[u8] = b"\"log\":";
    let key = if line.get(1..=KEY.len()) == Some(KEY) { 1 } else { memmem::find(line, KEY).ok_or(NO_RECORD)? };
    let mut rest = line[key + KEY.len()..].trim_ascii_start().strip_prefix(b"\"").ok_or(NO_RECORD)?;
    scratch.clear();
    loop {
        let (plain, special) = rest.split_at(memchr2(b'"', b'\\', rest).ok_or(NO_RECORD)?);
        scratch.extend_from_slice(plain);
        let (letter, after) = match special {
            [b'\\', b'n', b'"', ..] => break,
            [b'"', ..] if scratch.len() >= DOCKER_LINE_BYTES => return Err(PARTIAL),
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
