//! Finds a request in free text, such as `2026-12-22 20:15:03 INFO GET /cart responded 200 in 12.5 ms`.
//!
//! Every framework and team words this line differently, but a method with a path, a status, and a number with a unit are unmistakable.

use super::fields::Fields;
use crate::cells::number::{Marks, response_time};
use crate::option_values::DecimalMark;
use memchr::{memchr, memchr_iter, memmem};
use std::ops::Range;

/// The numbers of the fields.
pub const TIME: usize = 0;
pub const METHOD: usize = 1;
pub const PATH: usize = 2;
pub const STATUS: usize = 3;
pub const DURATION: usize = 4;

pub const METHODS: [&str; 7] = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"];

/// The word before the request, in a line that was joined from two.
pub const STARTED: &str = "Started";

/// The start of a line in [`Form::Report`].
pub const REPORT: &[u8] = b"REPORT RequestId: ";

/// A line with more words is a data dump, not a sentence.
const WORDS_MAX: usize = 128;

/// How a sentence names its request. Two loggers of one program often differ in this.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Form {
    /// AWS Lambda has only a duration: `REPORT RequestId: 0b1e4c52 Duration: 93.68 ms`.
    Report,
    /// Rails and Phoenix have the path in an earlier line: `Completed 200 OK in 12ms`.
    Completed,
    /// The request has a full URL. This counts only next to a protocol such as `HTTP/1.1`, because a URL alone is more likely an outgoing
    /// call.
    Url,
    Path,
}

/// The first words of a line.
pub struct Sentence<'a> {
    line: &'a [u8],
    pub spans: Vec<Range<usize>>,
}

impl<'a> Sentence<'a> {
    pub fn of(line: &'a [u8]) -> Sentence<'a> {
        let spans = std::iter::successors(word(line, 0), |last| word(line, last.end));
        Sentence { line, spans: spans.take(WORDS_MAX).collect() }
    }

    /// Returns the word at this index, or an empty text if the line has fewer words.
    pub fn text(&self, at: usize) -> &'a [u8] {
        self.spans.get(at).map_or(&[], |span| &self.line[span.clone()])
    }

    /// Returns whether a word announces the status of a request that has begun in an earlier line.
    pub fn ends_request(&self, at: usize) -> bool {
        is_status(self.text(at + 1))
            && match self.text(at) {
                b"Completed" => true,
                // Programs also log `Sent` for other things than responses, so these words need more evidence.
                b"Sent" | b"Chunked" => self.text(at + 2) == b"in" && memmem::find(self.line, b"request_id=").is_some(),
                _ => false,
            }
    }
}

/// Sets the fields of a line that describes a request. The time may be missing.
pub fn split(fields: &mut Fields<'_>) -> Option<Form> {
    let line = fields.line;
    let all = Sentence::of(line);
    let words = &all.spans;
    let text = |at: usize| all.text(at);
    if line.starts_with(REPORT) && text(3) == b"Duration" {
        fields.set(DURATION, words.get(4)?.start, words.get(5)?.end);
        return Some(Form::Report);
    }
    let (form, first, last) = (0..words.len()).find_map(|at| {
        if all.ends_request(at) {
            return Some((Form::Completed, at, at));
        }
        METHODS.iter().find(|method| method.as_bytes() == text(at))?;
        // A dash and a label can stand between the method and the path.
        if let Some(path) = (at + 1..=at + 3).find(|path| text(*path).starts_with(b"/")) {
            let is_joined = text(at.wrapping_sub(1)) == STARTED.as_bytes()
                && (path + 1..words.len()).any(|later| all.ends_request(later));
            return Some((if is_joined { Form::Completed } else { Form::Path }, at, path));
        }
        let has_protocol = [at.wrapping_sub(1), at + 2].iter().any(|near| text(*near).starts_with(b"HTTP/"));
        (has_protocol && is_url(text(at + 1))).then_some((Form::Url, at, at + 1))
    })?;
    if memmem::find(&line[..words[first].start], b"{\"").is_some() {
        return None;
    }
    let times: Vec<Range<usize>> =
        memchr_iter(b':', line).filter_map(|colon| time(line, colon)).take(WORDS_MAX).collect();
    // The words after the request are searched first, and then the words before it, the nearest first.
    let mut others = (last + 1..words.len())
        .chain((0..first).rev())
        .filter(|at| !times.iter().any(|time| time.contains(&words[*at].start)));
    let duration_at = |at: usize| {
        text(at).first().filter(|first| first.is_ascii_digit())?;
        let mut spans = words[at..].iter().take(2).map(|end| words[at].start..end.end);
        let is_unit_word =
            |span: &Range<usize>| line[words[at].end..span.end].iter().all(|byte| !byte.is_ascii_digit());
        spans.find(|span| is_unit_word(span) && is_duration(&line[span.clone()]))
    };
    let duration = others.clone().find_map(duration_at)?;
    let status = others.find(|at| is_status(text(*at)) && duration_at(*at).is_none() && text(at + 1) != b"bytes")?;
    // The last time before the request is the program's own. Earlier times were added by log collectors.
    let time = times.iter().rfind(|time| time.start < words[first].start).or(times.first());
    let [method, path] = [first, last].map(|at| words.get(at).filter(|_| first != last));
    for (number, span) in
        [(TIME, time), (METHOD, method), (PATH, path), (STATUS, words.get(status)), (DURATION, Some(&duration))]
    {
        span.iter().for_each(|span| fields.set(number, span.start, span.end));
    }
    Some(form)
}

/// Returns the first date with a time of day in a text.
pub fn first_time(text: &[u8]) -> Option<&[u8]> {
    memchr_iter(b':', text).find_map(|colon| time(text, colon)).map(|span| &text[span])
}

fn is_status(word: &[u8]) -> bool {
    matches!(word, [b'1'..=b'5', b'0'..=b'9', b'0'..=b'9'])
}

/// Returns whether a text is a duration. A colon rules that out, because a time of day would look like a .NET duration. An ambiguous comma
/// is accepted here, and becomes an error later.
fn is_duration(text: &[u8]) -> bool {
    !text.contains(&b':')
        && [DecimalMark::Point, DecimalMark::Comma]
            .iter()
            .any(|mark| response_time(text, None, Marks::Known(*mark)).is_ok())
}

fn is_url(text: &[u8]) -> bool {
    text.starts_with(b"http://") || text.starts_with(b"https://")
}

/// Returns the next word, without punctuation and a terminal's color codes.
fn word(line: &[u8], mut start: usize) -> Option<Range<usize>> {
    let is_gap = |byte: &u8| b" \t|\"'\x1b".contains(byte);
    let is_mark = |byte: &u8| b",;()[]{}=".contains(byte);
    loop {
        start += match line.get(start)? {
            0x1B => memchr(b'm', &line[start..])? + 1,
            byte if is_gap(byte) || is_mark(byte) || b":.".contains(byte) => 1,
            _ => break,
        };
    }
    let rest = &line[start..];
    let is_target = rest[0] == b'/' || is_url(rest);
    let ends_word = |(at, byte): (usize, &u8)| match byte {
        _ if is_target => is_gap(byte),
        // A decimal comma, or one between thousands, is a part of its number.
        b',' => !(rest[0].is_ascii_digit() && rest.get(at + 1).is_some_and(u8::is_ascii_digit)),
        // A colon ends a label, as in `status:200`, but not an address before its port.
        b':' => rest[..at].iter().all(|byte| byte.is_ascii_alphabetic() || *byte == b'_'),
        _ => is_gap(byte) || is_mark(byte),
    };
    let length = rest.iter().enumerate().position(ends_word).unwrap_or(rest.len());
    Some(start..start + 1 + rest[..length].iter().rposition(|byte| !b",;:.)]".contains(byte))?)
}

/// Returns the date and the time of day whose hour ends at this colon.
fn time(line: &[u8], colon: usize) -> Option<Range<usize>> {
    let back = |end: usize, most: usize, fits: fn(&u8) -> bool| {
        end - line[..end].iter().rev().take(most).take_while(|byte| fits(byte)).count()
    };
    let forth = |start: usize, fits: fn(&u8) -> bool| {
        start + line[start..].iter().take(12).take_while(|byte| fits(byte)).count()
    };
    let [b':', b'0'..=b'5', b'0'..=b'9', b':', b'0'..=b'6', b'0'..=b'9', ..] = line[colon..] else { return None };
    let hour = back(colon, 2, u8::is_ascii_digit);
    let date_end = back(hour, 3, |byte| b" T-:,".contains(byte));
    // C's `ctime` writes `Dec 22 20:15:03 2026`.
    if let ([.., b'A'..=b'Z', _, _, b' ', _, b'0'..=b'9'], [b' ', b'2', b'0', b'0'..=b'9', b'0'..=b'9', ..]) =
        (&line[..date_end], &line[colon + 6..])
    {
        return Some(date_end - 6..colon + 11);
    }
    let has_month_name = matches!(line[..date_end], [.., b'/' | b'-', b'A'..=b'Z', _, _, b'/' | b'-', _, _, _, _]);
    let start = back(if has_month_name { date_end - 9 } else { date_end }, 10, |byte| {
        byte.is_ascii_digit() || b"/-.".contains(byte)
    });
    if date_end == hour || line[start..date_end].iter().filter(|byte| b"/-.".contains(byte)).count() != 2 {
        return None;
    }
    let end = if matches!(line[colon + 6..], [b'.' | b',', b'0'..=b'9', ..]) {
        forth(colon + 7, u8::is_ascii_digit)
    } else {
        colon + 6
    };
    let zone = end + usize::from(line.get(end) == Some(&b' '));
    let word_end = forth(zone, u8::is_ascii_alphabetic);
    Some(
        start..match line[zone..] {
            [b'+' | b'-', b'0'..=b'1', b'0'..=b'9', ..] => {
                forth(zone + 1, |byte| byte.is_ascii_digit() || *byte == b':')
            }
            _ if matches!(&line[zone..word_end], b"Z" | b"UTC" | b"GMT" | b"AM" | b"PM" | b"am" | b"pm") => word_end,
            _ => end,
        },
    )
}
