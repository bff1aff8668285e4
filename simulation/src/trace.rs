//! Records everything that happens in a run, as a hash, and keeps the last readable lines.
//!
//! Recorded are, with their simulated time, all bytes that are sent over the simulated network or written to a disk, all
//! syncs, faults, and answers to clients. Two runs are the same if their hashes are equal.

use crate::kernel::time;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt;
use std::io::{self, Write};
use xxhash_rust::xxh3::Xxh3Default;

/// Lines that are kept for the report of a violation.
const LINES_KEPT: usize = 60;

thread_local! {
    static TRACE: RefCell<Trace> = RefCell::new(Trace::default());
}

#[derive(Default)]
struct Trace {
    hash: Xxh3Default,
    events: u64,
    lines: VecDeque<String>,
    is_verbose: bool,
    sink: Option<Box<dyn Write>>,
}

/// A finished trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Summary {
    /// XXH3 over all records.
    pub hash: u64,
    /// Number of records.
    pub events: u64,
}

/// Starts a new trace on this thread. `is_verbose` also prints its readable lines to stderr; `sink` gets all records.
pub fn start(is_verbose: bool, sink: Option<Box<dyn Write>>) {
    TRACE.with(|trace| *trace.borrow_mut() = Trace { is_verbose, sink, ..Trace::default() });
}

/// Records a readable line.
pub fn line(line: fmt::Arguments<'_>) {
    let line = format!("{:>10.3}s  {line}", time::now().as_secs_f64());
    TRACE.with(|trace| {
        let mut trace = trace.borrow_mut();
        trace.hash.update(line.as_bytes());
        trace.events += 1;
        if trace.is_verbose {
            say(format_args!("{line}"));
        }
        trace.write(|| line.clone());
        if trace.lines.len() == LINES_KEPT {
            trace.lines.pop_front();
        }
        trace.lines.push_back(line);
    });
}

/// Returns whether readable lines are printed.
pub fn is_verbose() -> bool {
    TRACE.with(|trace| trace.borrow().is_verbose)
}

/// Prints a line if the trace is verbose, without recording it.
pub fn aside(line: fmt::Arguments<'_>) {
    if is_verbose() {
        say(format_args!("{:>10.3}s  {line}", time::now().as_secs_f64()));
    }
}

/// Writes a line to stderr. Ignores errors, because a panic here would be taken for a node's.
pub fn say(line: fmt::Arguments<'_>) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// Records bytes that were sent or written.
pub fn bytes(place: &str, bytes: &[u8]) {
    let now = u64::try_from(time::now().as_micros()).unwrap_or(u64::MAX);
    TRACE.with(|trace| {
        let mut trace = trace.borrow_mut();
        trace.hash.update(&now.to_le_bytes());
        trace.hash.update(place.as_bytes());
        trace.hash.update(bytes);
        trace.events += 1;
        trace.write(|| format!("{now} {place} {}", hexadecimal(bytes)));
    });
}

/// Ends the trace; returns its hash and size.
pub fn end() -> Summary {
    TRACE.with(|trace| {
        let mut trace = trace.borrow_mut();
        // Dropping the sink closes its file.
        trace.sink = None;
        Summary { hash: trace.hash.digest(), events: trace.events }
    })
}

/// The last readable lines.
pub fn last_lines() -> Vec<String> {
    TRACE.with(|trace| trace.borrow().lines.iter().cloned().collect())
}

impl Trace {
    fn write(&mut self, line: impl FnOnce() -> String) {
        if let Some(sink) = &mut self.sink
            && let Err(error) = writeln!(sink, "{}", line())
        {
            say(format_args!("writing the trace failed, so the file is incomplete: {error}"));
            self.sink = None;
        }
    }
}

fn hexadecimal(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]).map(|digit| char::from(DIGITS[usize::from(digit)])).collect()
}
