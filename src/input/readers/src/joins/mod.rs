//! Joins the lines that belong together: the [`parts`] of a line in a container's log, and the two [`halves`] of a request.
//!
//! What an earlier line contributes is carried forward into the last line of its group. So:
//!
//! - No line waits for a later one, and every line keeps its number.
//! - The result depends only on the earlier lines, however they were divided into texts. [`Unfinished`] holds all state from those lines.
//! - An import can cut its input into requests first, at the same places as the versions that joined nothing.

mod anonymous;
mod halves;
mod parts;

use crate::formats::wrappers::{Runtime, Wrapper};
use crate::stages::Stage;
use anonymous::Anonymous;
use halves::Started;
use parts::Parts;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::io;

/// The joins that the lines of one layout need.
#[derive(Debug, Clone, Copy, Default)]
pub struct Joins<'a> {
    pub wrapper: Option<&'a Wrapper>,
    pub has_halves: bool,
}

/// The lines and requests of an input that have begun, but not ended. `--follow` stores it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Unfinished {
    parts: Parts,
    started: Started,
    /// The state of `--follow` stores this field after the other fields of all its files.
    #[serde(skip)]
    pub anonymous: Anonymous,
}

/// Joins the lines of a stream.
pub struct Joining {
    wrapper: Option<Wrapper>,
    has_halves: bool,
    unfinished: Unfinished,
    /// The length of the held input, which has no line feed.
    searched: usize,
    /// The last line of the output if it is blank, because [`Unfinished::finish`] may replace it.
    held: Vec<u8>,
}

impl Joins<'_> {
    pub fn are_needed(self) -> bool {
        self.has_halves || self.runtime().is_some()
    }

    /// Joins the lines that belong together. The result has as many lines as the input.
    pub fn apply<'t>(self, lines: &'t [u8], unfinished: &mut Unfinished) -> Cow<'t, [u8]> {
        let whole = self.runtime().map_or(Cow::Borrowed(lines), |runtime| unfinished.parts.join(runtime, lines));
        if self.has_halves {
            Cow::Owned(unfinished.started.join(&mut unfinished.anonymous, self.wrapper, &whole))
        } else {
            whole
        }
    }

    fn runtime(self) -> Option<Runtime> {
        self.wrapper?.runtime()
    }
}

impl Unfinished {
    /// Returns whether nothing is waiting for a later line.
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty() && self.started.is_empty() && self.anonymous.is_empty()
    }

    /// Appends the lines whose last part never arrived, so that they are rejected. `lines` are the last joined lines of the input.
    pub fn finish(&mut self, lines: &mut Vec<u8>) {
        if self.parts.is_empty() {
            return;
        }
        // The latest part was usually the input's last line, and has left a blank line. Replacing that blank line keeps the line number.
        if ends_with_blank_line(lines) {
            lines.pop();
        } else if lines.last().is_some_and(|last| *last != b'\n') {
            lines.push(b'\n');
        }
        self.parts.finish(lines);
    }
}

impl Joining {
    pub fn new(Joins { wrapper, has_halves }: Joins<'_>) -> Joining {
        Joining {
            wrapper: wrapper.cloned(),
            has_halves,
            unfinished: Unfinished::default(),
            searched: 0,
            held: Vec::new(),
        }
    }
}

impl Stage for Joining {
    fn step(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        let last_end = memchr::memrchr(b'\n', &input[self.searched..]).map_or(0, |end| self.searched + end + 1);
        let used = if is_end { input.len() } else { last_end };
        self.searched = input.len() - used;
        let joins = Joins { wrapper: self.wrapper.as_ref(), has_halves: self.has_halves };
        self.held.extend_from_slice(&joins.apply(&input[..used], &mut self.unfinished));
        if is_end {
            self.unfinished.finish(&mut self.held);
        }
        let kept = usize::from(!is_end && ends_with_blank_line(&self.held));
        out.extend(self.held.drain(..self.held.len() - kept));
        Ok(used)
    }
}

fn ends_with_blank_line(lines: &[u8]) -> bool {
    matches!(lines, [b'\n'] | [.., b'\n', b'\n'])
}
