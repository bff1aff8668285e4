//! Joins the records into which a container runtime has split a line.
//!
//! conmon, which CRI-O and Podman use, ends a record with each read from the program, so short lines are split too. Docker splits lines
//! after 16 KiB. Records of the other stream can lie between the parts.

use crate::formats::wrappers::{DOCKER_LINE_BYTES, Runtime, cri_part, docker_part};
use crate::ndjson::LINE_BYTES_MAX;
use memchr::{memmem, memrchr};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// For stdout and stderr: the first record of an unfinished line up to the end of its text, followed by the texts of its later records.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Parts([Vec<u8>; 2]);

impl Parts {
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(Vec::is_empty)
    }

    /// Replaces the last part of each line by a record of the whole line, and its other parts by blank lines.
    pub fn join<'t>(&mut self, runtime: Runtime, lines: &'t [u8]) -> Cow<'t, [u8]> {
        if self.is_empty() && !may_have_parts(runtime, lines) {
            return Cow::Borrowed(lines);
        }
        let mut joined = Vec::with_capacity(lines.len());
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            self.add(runtime, line, &mut joined);
        }
        Cow::Owned(joined)
    }

    /// Appends the unfinished lines, as records that are still marked as parts.
    pub fn finish(&mut self, lines: &mut Vec<u8>) {
        self.0.iter_mut().filter(|begun| !begun.is_empty()).for_each(|begun| give_up(begun, lines));
    }

    fn add(&mut self, runtime: Runtime, line: &[u8], joined: &mut Vec<u8>) {
        let part = match runtime {
            Runtime::Cri => cri_part(line),
            Runtime::Docker => docker_part(line),
        };
        let Some(part) = part else { return joined.extend_from_slice(line) };
        let begun = &mut self.0[usize::from(part.is_stderr)];
        let is_too_long = begun.len() > LINE_BYTES_MAX;
        if !part.is_last {
            if !is_too_long {
                let start = if begun.is_empty() { 0 } else { part.text.start };
                begun.extend_from_slice(&line[start..part.text.end]);
            }
            joined.push(b'\n');
        } else if begun.is_empty() {
            joined.extend_from_slice(line);
        } else if is_too_long {
            give_up(begun, joined);
        } else {
            if let Some(first) = cri_part(begun).filter(|_| runtime == Runtime::Cri) {
                begun[first.text.start - "P ".len()] = b'F';
            }
            joined.append(begun);
            joined.extend_from_slice(&line[part.text.start..]);
        }
    }
}

/// Returns false only if each record has a whole line.
fn may_have_parts(runtime: Runtime, mut lines: &[u8]) -> bool {
    if runtime == Runtime::Cri {
        return memmem::find(lines, b" P ").is_some();
    }
    while let Some(start) = lines.get(..DOCKER_LINE_BYTES) {
        let Some(end) = memrchr(b'\n', start) else { return true };
        lines = &lines[end + 1..];
    }
    false
}

fn give_up(begun: &mut Vec<u8>, lines: &mut Vec<u8>) {
    let end: &[u8] = if begun.starts_with(b"{") { b"\"}\n" } else { b"\n" };
    lines.append(begun);
    lines.extend_from_slice(end);
}
