//! Shortens a redacted message. Its start says what has failed, and its end usually says why.

use super::{CAUSED_BY, GAP, MESSAGE_BYTES_MAX, run};

/// An outer exception gets at least this much, and its cause gets the rest.
const OUTER_BYTES_MIN: usize = 64;

/// A cut moves by up to this many bytes to reach the end of a word.
const WORD_BYTES_MAX: usize = 20;

/// Returns a line within [`MESSAGE_BYTES_MAX`].
pub fn shorten(line: &str) -> String {
    if line.len() <= MESSAGE_BYTES_MAX {
        return line.to_owned();
    }
    let line = without_packages(line);
    let Some((outer, cause)) = line.rsplit_once(CAUSED_BY).filter(|_| line.len() > MESSAGE_BYTES_MAX) else {
        return start_and_end(&line, MESSAGE_BYTES_MAX);
    };
    let room = MESSAGE_BYTES_MAX - CAUSED_BY.len();
    let cause = start_and_end(cause, room - outer.len().min(OUTER_BYTES_MIN));
    let room = room - cause.len();
    if outer.len() <= room {
        [outer, CAUSED_BY, &cause].concat()
    } else {
        [start(outer, room - GAP.len()), GAP, CAUSED_BY, &cause].concat()
    }
}

fn start_and_end(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let start = start(text, bytes_max * 2 / 3);
    let end = &text[text.ceil_char_boundary(text.len() - (bytes_max - start.len() - GAP.len()))..];
    let end = end.split_once(' ').filter(|(cut, _)| cut.len() <= WORD_BYTES_MAX).map_or(end, |(_, words)| words);
    [start, GAP, end].concat()
}

fn start(text: &str, bytes_max: usize) -> &str {
    let start = &text[..text.floor_char_boundary(bytes_max)];
    start.rsplit_once(' ').filter(|(_, cut)| cut.len() <= WORD_BYTES_MAX).map_or(start, |(words, _)| words)
}

/// Replaces `java.net.ConnectException:` by `ConnectException:`.
fn without_packages(line: &str) -> String {
    let mut shorter = String::with_capacity(line.len());
    for word in line.split_inclusive(' ') {
        let name = run(word, |byte| byte.is_ascii_alphanumeric() || b"._$".contains(&byte));
        let is_type = word[name.len()..].starts_with(':') && (name.ends_with("Exception") || name.ends_with("Error"));
        shorter.push_str(&word[name.rfind('.').filter(|_| is_type).map_or(0, |dot| dot + 1)..]);
    }
    shorter
}
