//! The words that container runtimes, their tools and loggers write before a line.

use super::Part;
use crate::cells::time::looks_like_time;
use crate::charset::text;
use hourmark_model::domain::parse_rfc3339;
use memchr::{memchr, memchr_iter, memmem};

/// A kind of prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Prefix {
    /// `2026-12-22T20:15:00.325744791Z stdout F LINE`
    Cri,
    /// `web-1  | LINE`
    Compose,
    /// `[pod/web-0/nginx] LINE`
    Kubectl,
    /// `2026-12-22T20:15:00.325744791Z LINE`
    Timestamp,
    /// `prod web-0 nginx LINE`
    Stern { has_namespace: bool },
    /// `2026-12-22T20:15:00.120431+00:00 app[web.1]: LINE`
    Syslog,
    /// Any text before a JSON object, as in the console format of zap.
    Text,
}

impl Prefix {
    /// Returns the prefix of a line, if it has one.
    pub fn of(line: &[u8]) -> Option<Prefix> {
        let [long, short] = [true, false].map(|has_namespace| Prefix::Stern { has_namespace });
        // A table with vertical bars has more than one.
        let is_row = |rest: &[u8]| {
            !rest.starts_with(b"[") && [b" |", b"| "].iter().any(|bar| memmem::find(rest, *bar).is_some())
        };
        let all = [
            Prefix::Cri,
            Prefix::Kubectl,
            Prefix::Compose,
            Prefix::Timestamp,
            long,
            short,
            Prefix::Syslog,
            Prefix::Text,
        ];
        all.into_iter().find(|prefix| {
            prefix.strip(line).is_some_and(|rest| match prefix {
                Prefix::Cri => parse_rfc3339(first_word(line).0).is_some(),
                Prefix::Compose | Prefix::Timestamp => !is_row(rest),
                _ => true,
            })
        })
    }

    /// Returns whether a program's own lines hardly ever start like this.
    pub fn is_distinctive(self) -> bool {
        matches!(self, Prefix::Cri | Prefix::Compose | Prefix::Kubectl | Prefix::Timestamp)
    }

    /// What people call a log with this prefix.
    pub fn name(self) -> &'static str {
        match self {
            Prefix::Cri => "a CRI container log",
            Prefix::Compose => "the output of docker compose logs",
            Prefix::Kubectl => "the output of kubectl logs",
            Prefix::Timestamp => "a container log with timestamps",
            Prefix::Stern { .. } => "the output of stern",
            Prefix::Syslog => "a syslog or Heroku log",
            Prefix::Text => "lines with a text prefix",
        }
    }

    /// Returns what follows the prefix; `None` if the line does not have it.
    #[inline]
    pub fn strip(self, line: &[u8]) -> Option<&[u8]> {
        match self {
            Prefix::Cri => after_stream(line),
            Prefix::Compose => after_service(line),
            Prefix::Kubectl => after_pod(line),
            Prefix::Timestamp => after_time(line),
            Prefix::Stern { has_namespace } => {
                let line = if has_namespace { after_name(line)? } else { line };
                after_name(after_name(line).filter(|_| first_word(line).0.contains(&b'-'))?)
            }
            Prefix::Syslog => after_program(line),
            Prefix::Text => {
                let (before, object) = line.split_at(memchr_iter(b'{', line).find(|at| opens_json(&line[at + 1..]))?);
                (before.last()?.is_ascii_whitespace() && line[0] != b'{').then_some(object)
            }
        }
    }

    /// Calls `each` with the name and the value of every field of `prefix`, which is what [`Prefix::strip`] has removed.
    pub fn for_each_field(self, prefix: &[u8], each: &mut dyn FnMut(&str, &str)) {
        let prefix = text(after_color(prefix));
        let words: Vec<&str> = prefix.split_ascii_whitespace().collect();
        let mut name =
            |names: &[&str], values: &[&str]| names.iter().zip(values).for_each(|(name, value)| each(name, value));
        match (self, &words[..]) {
            (_, []) => {}
            (Prefix::Cri | Prefix::Timestamp, _) => name(&["time", "stream"], &words),
            (Prefix::Compose, [container, ..]) => {
                let numbered = container.rsplit_once(['-', '_']).filter(|(_, replica)| replica.parse::<u32>().is_ok());
                name(&["container", "service"], &[container, numbered.map_or(container, |(service, _)| service)]);
            }
            (Prefix::Kubectl, [path, ..]) => {
                name(&["pod", "container"], &Vec::from_iter(path.split(['/', ']']).skip(1)))
            }
            (Prefix::Stern { has_namespace }, _) => {
                name(&["namespace", "pod", "container"][usize::from(!has_namespace)..], &words)
            }
            (Prefix::Syslog | Prefix::Text, [.., last]) => {
                // NestJS writes `[Nest] 12  - 12/22/2026, 8:15:03 PM`.
                let words = if let ["[Nest]", _, "-", rest @ ..] = &words[..] { rest } else { &words[..] };
                let starts =
                    (1..=words.len().min(4)).rev().map(|count| words[..count].join(" ").replace(['[', ']'], ""));
                // A level after the time would pass as the abbreviation of a time zone.
                let mut starts = starts.filter(|start| {
                    start.ends_with(|last: char| last.is_ascii_digit() || last == 'Z')
                        || start.ends_with(" AM")
                        || start.ends_with(" PM")
                });
                starts.find(|start| looks_like_time(start)).iter().for_each(|time| name(&["time"], &[time]));
                if self == Prefix::Syslog {
                    name(&["program", "dyno"], &Vec::from_iter(last.trim_end_matches(':').split(['[', ']'])));
                }
            }
        }
    }
}

/// Returns whether the text after a brace begins with a field of JSON. Rails logs hashes of Ruby, such as `{"id" => "7"}`.
fn opens_json(text: &[u8]) -> bool {
    let Some(name) = text.trim_ascii_start().strip_prefix(b"\"") else { return false };
    !memchr(b'"', name).is_some_and(|end| name[end + 1..].trim_ascii_start().starts_with(b"=>"))
}

/// Takes a record of a CRI log apart. It may have its line ending.
pub fn cri_part(record: &[u8]) -> Option<Part> {
    let end = record.iter().rposition(|byte| !b"\r\n".contains(byte))? + 1;
    let start = end - after_stream(&record[..end])?.len();
    let (_, stream) = first_word(&record[..start]);
    Some(Part { text: start..end, is_stderr: stream.starts_with(b"stderr"), is_last: !stream.ends_with(b" P ") })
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
fn after_stream(line: &[u8]) -> Option<&[u8]> {
    let (_, rest) = first_word(line);
    match rest.strip_prefix(b"stdout ").or_else(|| rest.strip_prefix(b"stderr "))? {
        [b'F'] => Some(&[]),
        [b'F' | b'P', b' ', inner @ ..] => Some(inner),
        _ => None,
    }
}

/// Skips the name of a Kubernetes object.
fn after_name(line: &[u8]) -> Option<&[u8]> {
    let (name, rest) = first_word(line);
    let is_name =
        name.first()?.is_ascii_lowercase() && name.iter().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    is_name.then_some(rest)
}

/// Skips `program[process]:`, which follows a time of up to three words and a host. After a time such as `Jan  1 15:00:00`, the
/// process is optional.
fn after_program(mut line: &[u8]) -> Option<&[u8]> {
    let is_traditional = matches!(line, [b'A'..=b'Z', _, _, b' ', _, b'0'..=b'9', b' ', _, _, b':', _, _, b':', ..]);
    for number in 0..5 {
        let (word, rest) = first_word(line.trim_ascii_start());
        let end: &[u8] = if is_traditional && number == 4 { b":" } else { b"]:" };
        if word.first()?.is_ascii_alphabetic() && word.ends_with(end) {
            return Some(rest);
        }
        line = rest;
    }
    None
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
