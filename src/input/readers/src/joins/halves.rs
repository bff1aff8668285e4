//! Joins the two lines of a request, where a framework logs the path at its start and the duration at its end.
//!
//! ```text
//! [0b1e4c52] Started GET "/cart" for …        request_id=F5mNDJuU [info] GET /cart
//! [0b1e4c52] Completed 200 OK in 20ms         request_id=F5mNDJuU [info] Sent 200 in 20ms
//! ```
//!
//! The second line becomes `… Started GET /cart at TIME Completed 200 OK in 20ms`. `TIME` is included only if the first line has a time
//! after its path. The lines of concurrent requests are interleaved, so lines without an ID are left to [`Anonymous`].

use super::anonymous::{Anonymous, Start};
use crate::formats::logs::sentence::{METHODS, STARTED, Sentence, first_time};
use crate::formats::wrappers::Wrapper;
use crate::mapped::trimmed;
use memchr::{memchr_iter, memmem};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Rails logs no end for a request without a route. An open request is therefore forgotten once this many newer requests are open, or once
/// [`AGE_MAX`] newer requests have started.
const OPEN_MAX: usize = 10_000;
const AGE_MAX: u64 = 100_000;

/// Twice the maximum length of a route's name, because a raw path still contains its IDs.
const PATH_CHARACTERS_MAX: usize = 512;

const ID_KEY: &str = "request_id=";

/// What Rails logs when a request reaches its controller, and when it has none.
const PROCESSING: &[u8] = b"Processing by ";
const NO_ROUTE: &[u8] = b"RoutingError (No route matches [";

/// Shorter tags are more likely the numbers of processes or users.
const ID_BYTES_MIN: usize = 8;

/// The requests whose second line has not come yet.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Started {
    /// The open requests, by the hash of their ID.
    open: BTreeMap<u64, Open>,
    /// The keys of `open`, by the order in which the requests started.
    by_age: BTreeMap<u64, u64>,
    count: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Open {
    number: u64,
    /// The method, the path and the time. `None` if different requests with the same ID are open.
    request: Option<String>,
    /// How many requests have this ID.
    copies: u32,
}

/// What a line says about a request.
enum Half<'a> {
    Start(Start),
    /// The line ends a request. The text is the word and the status that show this, such as `Completed 200`.
    End(&'a [u8]),
}

impl Started {
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Returns the lines, with the method and the path inserted into each line that ends a request.
    pub fn join(&mut self, anonymous: &mut Anonymous, wrapper: Option<&Wrapper>, lines: &[u8]) -> Vec<u8> {
        let mut joined = Vec::with_capacity(lines.len());
        let mut scratch = Vec::new();
        for mut line in lines.split_inclusive(|byte| *byte == b'\n') {
            let outer = trimmed(line.trim_ascii_end()).unwrap_or_default();
            let text = wrapper.map_or(outer, |wrapper| wrapper.unwrap(outer, &mut scratch).unwrap_or_default());
            let mut ended = None;
            match half(text) {
                Some((Some(id), Half::Start(start))) => self.start(id, described(start).unwrap_or_default()),
                Some((Some(id), Half::End(words))) => {
                    ended = self.end(id).map(|request| (format!("{STARTED} {request}"), words))
                }
                Some((None, Half::Start(start))) => anonymous.start(start),
                Some((None, Half::End(words))) => ended = without_id(anonymous.complete(), text).zip(Some(words)),
                None if anonymous.is_empty() => {}
                None => note_progress(text, anonymous),
            }
            if let Some((start, words)) = ended
                && let Some(at) = memmem::find(line, words)
            {
                joined.extend_from_slice(&line[..at]);
                joined.extend_from_slice(format!("{start} ").as_bytes());
                line = &line[at..];
            }
            joined.extend_from_slice(line);
        }
        joined
    }

    fn start(&mut self, id: u64, request: String) {
        self.count += 1;
        if let Some(open) = self.open.get_mut(&id) {
            open.copies += 1;
            open.request.take_if(|known| *known != request);
        } else {
            self.open.insert(id, Open { number: self.count, request: Some(request), copies: 1 });
            self.by_age.insert(self.count, id);
        }
        while let Some(oldest) = self.by_age.first_entry()
            && (self.open.len() > OPEN_MAX || self.count - oldest.key() > AGE_MAX)
        {
            self.open.remove(&oldest.remove());
        }
    }

    fn end(&mut self, id: u64) -> Option<String> {
        let open = self.open.get_mut(&id)?;
        if open.copies > 1 {
            open.copies -= 1;
            return open.request.clone();
        }
        self.by_age.remove(&open.number);
        self.open.remove(&id)?.request
    }
}

/// Returns the method, the path and any time of a request; `None` if its method and its path are not known.
fn described(Start { request, time }: Start) -> Option<String> {
    Some(request? + &time.map_or(String::new(), |time| format!(" at {time}")))
}

/// Returns the text to insert into the last line of a request without an ID. If the method and the path are unknown, the text has only the
/// start time, and only if the line has no time.
fn without_id(start: Start, line: &[u8]) -> Option<String> {
    match described(start.clone()) {
        Some(request) => Some(format!("{STARTED} {request}")),
        None => start.time.filter(|_| first_time(line).is_none()).map(|time| format!("at {time}")),
    }
}

/// Reads a line between the two halves of a request without an ID.
fn note_progress(line: &[u8], anonymous: &mut Anonymous) {
    if memmem::find(line, PROCESSING).is_some() {
        anonymous.process();
    } else if let Some(at) = memmem::find(line, NO_ROUTE) {
        let words = Sentence::of(&line[at + NO_ROUTE.len()..]);
        anonymous.reject(&format!("{} {}", String::from_utf8_lossy(words.text(0)), escaped(words.text(1))));
    }
}

/// Returns the hash of the ID of a line, if it has one, and what follows that ID.
fn half(line: &[u8]) -> Option<(Option<u64>, Half<'_>)> {
    // Most lines of such a log are other messages, and splitting them into words would take most of the time.
    [STARTED, "Completed", ID_KEY].into_iter().find_map(|word| memmem::find(line, word.as_bytes()))?;
    let words = Sentence::of(line);
    let (at, half) = (0..words.spans.len()).find_map(|at| {
        if words.ends_request(at) {
            return Some((at, Half::End(&line[words.spans[at].start..words.spans[at + 1].end])));
        }
        let method = METHODS.iter().find(|method| method.as_bytes() == words.text(at))?;
        let is_start = words.text(at.wrapping_sub(1)) == STARTED.as_bytes() || at + 2 == words.spans.len();
        let path = Some(words.text(at + 1)).filter(|path| is_start && path.starts_with(b"/"))?;
        let time = first_time(&line[words.spans[at + 1].end..]).filter(|time| !time.contains(&b','));
        let time = time.map(|time| String::from_utf8_lossy(time).into_owned());
        Some((at, Half::Start(Start { request: Some(format!("{method} {}", escaped(path))), time })))
    })?;
    // Only the tags are searched, because clients choose the path and its query.
    let id = hash_of_id(&line[..words.spans[at].start]);
    // Without an ID, only the words of Rails are distinctive enough.
    let is_of_rails = words.text(at) == b"Completed" || words.text(at.wrapping_sub(1)) == STARTED.as_bytes();
    (id.is_some() || is_of_rails).then_some((id, half))
}

/// Hashes the value of `request_id=`, or else all tags in brackets that look like IDs. All tags are needed, because one of them may be the
/// name of a host.
fn hash_of_id(tags: &[u8]) -> Option<u64> {
    let token = |start: usize| {
        let is_of_id = |byte: &&u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
        &tags[start..start + tags[start..].iter().take_while(is_of_id).count()]
    };
    let named = memmem::find(tags, ID_KEY.as_bytes()).map(|key| token(key + ID_KEY.len())).filter(|id| !id.is_empty());
    let in_brackets = memchr_iter(b'[', tags).filter_map(|bracket| {
        let tag = token(bracket + 1);
        let is_closed = tags.get(bracket + 1 + tag.len()) == Some(&b']');
        (is_closed && tag.len() >= ID_BYTES_MIN && tag.iter().any(u8::is_ascii_digit)).then_some(tag)
    });
    named.map(xxh3_64).or_else(|| in_brackets.fold(None, |hash, tag| Some(xxh3_64_with_seed(tag, hash.unwrap_or(0)))))
}

/// Returns a path without its query, and with the special characters of JSON and CSV percent-encoded. The path is inserted into a line that
/// is still wrapped.
fn escaped(target: &[u8]) -> String {
    let target = String::from_utf8_lossy(target);
    let mut path = String::new();
    for character in target.chars().take_while(|character| !"?;".contains(*character)).take(PATH_CHARACTERS_MAX) {
        match character {
            '"' | '\\' | ',' | '\0'..' ' => path += &format!("%{:02X}", u32::from(character)),
            _ => path.push(character),
        }
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_that_never_end_are_forgotten() {
        let mut started = Started::default();
        for id in 0..=OPEN_MAX as u64 {
            started.start(id, "GET /".to_owned());
        }
        assert_eq!((started.end(0), started.end(1)), (None, Some("GET /".to_owned())));
        for _ in 0..=AGE_MAX {
            started.start(0, "GET /".to_owned());
            assert!(started.end(0).is_some());
        }
        assert!(started.is_empty() && started.by_age.is_empty());
    }
}
