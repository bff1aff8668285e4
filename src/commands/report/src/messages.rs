//! What `hourmark report` prints to stderr while it reads: progress, warnings, and rejected and left-out lines.

use super::scan::Remarks;
use hourmark_client::LineError;
use hourmark_console::failure::Outcome;
use hourmark_console::process::tell;
use hourmark_readers::LeftOutSummary;
use hourmark_send::{SHOWN_MAX, Written, progress_bar};
use indicatif::ProgressBar;
use std::io::IsTerminal as _;

/// The messages about all inputs.
pub struct Messages {
    bar: ProgressBar,
    is_terminal: bool,
    /// Takes the rejected lines instead of stderr.
    rejects: Option<Written>,
    input_count: usize,
    /// The name of the current input, if there are several.
    input: Option<String>,
    /// Of the current input.
    events: u64,
    left_out: LeftOutSummary,
    /// The kinds of warnings that were printed for the current input.
    warned: Vec<String>,
    rejected: u64,
}

impl Messages {
    pub fn new(rejects: Option<Written>, input_count: usize) -> Messages {
        Messages {
            bar: ProgressBar::hidden(),
            is_terminal: std::io::stderr().is_terminal(),
            rejects,
            input_count,
            input: None,
            events: 0,
            left_out: LeftOutSummary::default(),
            warned: Vec::new(),
            rejected: 0,
        }
    }

    /// Begins an input. `length` is its size in bytes, if that is known.
    pub fn begin(&mut self, name: &str, length: Option<u64>) {
        if self.is_terminal {
            self.bar = progress_bar(length);
        }
        self.input = (self.input_count > 1).then(|| name.to_owned());
        self.events = 0;
        self.warned.clear();
    }

    /// Shows that `position` bytes of the input were read.
    pub fn progress(&mut self, remarks: &Remarks, position: u64) {
        self.events += remarks.events;
        if self.is_terminal {
            self.bar.set_position(position);
            self.bar.set_message(format!("{} events", self.events));
        }
    }

    /// Prints the warnings and the rejected lines of a chunk.
    pub fn remark(&mut self, Remarks { lines_before, rejections, left_out, .. }: Remarks) -> Outcome {
        for warning in &rejections.warnings {
            let kind = warning.split(':').next().unwrap_or_default().to_owned();
            // Left-out records are reported with their count at the end.
            if !left_out.warnings().any(|counted| counted == *warning) && !self.warned.contains(&kind) {
                self.say(format_args!("warning: {}{warning}", self.prefix()));
                self.warned.push(kind);
            }
        }
        self.left_out.add(left_out);
        for &(place, reason) in &rejections.listed {
            self.rejected += 1;
            let line = lines_before + place;
            let error = LineError { line, code: reason.code().to_owned(), message: rejections.message(place, reason) };
            if let Some(file) = &mut self.rejects {
                file.reason(&error, self.input.as_deref())?;
            } else if !self.is_terminal || self.rejected <= SHOWN_MAX {
                self.say(format_args!("{}line {line}: {}: {}", self.prefix(), error.code, error.message));
            }
        }
        self.rejects.iter_mut().try_for_each(Written::flush)
    }

    /// Ends an input, and says what was left out of it.
    pub fn end(&mut self) {
        self.bar.finish_and_clear();
        std::mem::take(&mut self.left_out).messages(&self.prefix()).for_each(tell);
    }

    /// Warns if the last input had no events. The other inputs would hide that, for example when a load generator has crashed.
    pub fn warn_if_empty(&self) {
        if let Some(name) = self.input.as_ref().filter(|_| self.events == 0) {
            tell(format_args!("warning: {name} has no events"));
        }
    }

    /// Says how many lines were rejected, and returns whether there were any.
    pub fn finish(self) -> bool {
        if self.is_terminal && self.rejects.is_none() && self.rejected > SHOWN_MAX {
            tell(format_args!("… and {} more; use --rejects FILE to save them all", self.rejected - SHOWN_MAX));
        }
        match self.rejected {
            0 => {}
            1 => tell("1 line was rejected, and is not in the report"),
            count => tell(format_args!("{count} lines were rejected, and are not in the report")),
        }
        self.rejected > 0
    }

    fn say(&self, message: impl std::fmt::Display) {
        self.bar.suspend(|| tell(message));
    }

    fn prefix(&self) -> String {
        self.input.as_ref().map_or(String::new(), |name| format!("{name}: "))
    }
}
