//! What `hourmark send` says at its end: how to take the import back, and how to count lines once they are mended.

use super::ledger::Totals;
use hourmark_console::process::quoted;
use std::path::Path;

/// More runs of refused lines than this are too many for a command line that people copy.
pub const RUNS_MAX: usize = 100;

/// A run that has come to its end.
pub struct Run<'a> {
    /// `None` for input that cannot be read again by its name.
    pub file: Option<&'a Path>,
    /// The flags with which another command reads the input alike, and asks the same servers.
    pub flags: String,
    /// The flags with which the same input is sent in the same requests, and so counts nothing twice; `None` if it was cut by time.
    pub same_requests: Option<String>,
    /// Whether `--lines` left lines out.
    pub is_selected: bool,
    /// Whether an earlier run has sent the first bodies, of which `totals` and `rejected_line_numbers` know nothing.
    pub is_resumed: bool,
    pub totals: &'a Totals,
    /// The refused lines as a value of `--lines`; `None` if they are too many, or not all known.
    pub rejected_line_numbers: Option<String>,
    /// The file of `--rejected-lines`, and the flags with which it is read like the whole input.
    pub as_they_were: Option<(&'a Path, String)>,
    /// Whether the clock or the retention has refused a line.
    pub is_any_rejected_for_time: bool,
}

impl Run<'_> {
    /// The messages that say how to undo or repeat the import.
    pub fn advice(&self) -> Vec<String> {
        let Totals { accepted, duplicate, .. } = *self.totals;
        let (pipe, file, yes) = match self.file {
            Some(file) => ("", quoted(&file.to_string_lossy()), ""),
            None => ("(the input) | ", "-".to_owned(), " --yes"),
        };
        let send = self.send_command();
        let (counted, is_partial) = (accepted + duplicate, self.is_selected || self.is_resumed);
        let mut advice = Vec::new();
        if accepted == 0 && duplicate > 0 {
            advice.push("These events were sent before, and were not counted again.".to_owned());
            advice.extend(
                (!is_partial).then(|| {
                    format!("If you have erased all of them since, import them again with:\n  {send} --again")
                }),
            );
        }
        if accepted > 0 && !self.is_selected {
            // `erase` counts the file's events itself, but cannot know which of them were too early or too late.
            let is_needed = self.is_any_rejected_for_time && !self.is_resumed;
            let events = if is_needed { format!(" --events {counted}") } else { String::new() };
            let erase = format!("{pipe}hourmark erase --file {file}{events}{yes}{}", self.flags);
            advice.push(format!("To undo this import:\n  {erase}"));
        }
        advice
    }

    /// The message that says how to count the rejected lines.
    pub fn how_to_fix(&self) -> Option<String> {
        let Totals { accepted, duplicate, rejected, .. } = *self.totals;
        let (counted, is_partial) = (accepted + duplicate, self.is_selected || self.is_resumed);
        let send = self.send_command();
        // The cluster judges the same lines of the same file as it did the first time, also if their time has come since.
        let again = if self.is_selected && self.is_any_rejected_for_time { " --again" } else { "" };
        let warning = "Do not send the whole input again after editing it, or the other lines will count twice.";
        match (&self.rejected_line_numbers, &self.same_requests) {
            _ if rejected == 0 => None,
            _ if let Some((path, flags)) = &self.as_they_were => Some(format!(
                "{warning} Fix the rejected lines in their own file, then run:\n  hourmark send {}{flags}",
                quoted(&path.to_string_lossy()),
            )),
            _ if counted == 0 && !is_partial => {
                self.file.map(|_| format!("After fixing the cause, run:\n  {send} --again"))
            }
            (Some(lines), _) => Some(format!(
                "{warning} Fix the rejected lines in place, or fix the cause, then run:\n  {send} --lines {lines}{again}"
            )),
            (None, None) => Some(format!("{warning} Next time, use --rejected-lines FILE to save the rejected lines.")),
            (None, Some(same_requests)) => Some(format!(
                "{warning} Before you edit anything, list the rejected lines with this command, which counts nothing twice:\n  {send} {same_requests} \
                 --rejects {}",
                quoted(&self.unused_name()),
            )),
        }
    }

    fn send_command(&self) -> String {
        match self.file {
            Some(file) => format!("hourmark send {}{}", quoted(&file.to_string_lossy()), self.flags),
            None => format!("(the input) | hourmark send -{}", self.flags),
        }
    }

    /// A name for a file of rejected lines. One of an earlier round is still read by `--lines`, and must stay.
    fn unused_name(&self) -> String {
        let input = self.file.map_or("input".into(), Path::to_string_lossy);
        let mut names = (1u64..).map(|round| format!("{input}.rejected-{round}"));
        names.find(|name| !Path::new(name).exists()).expect("there are more names than files")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_run_that_counted_events_says_how_to_undo_it() {
        for (accepted, duplicate) in [(5, 0), (2, 3), (0, 5), (0, 0)] {
            let run = Run {
                file: Some(Path::new("events.csv")),
                flags: String::new(),
                same_requests: None,
                is_selected: false,
                is_resumed: false,
                totals: &Totals { accepted, duplicate, ..Totals::default() },
                rejected_line_numbers: None,
                as_they_were: None,
                is_any_rejected_for_time: false,
            };
            let advice = run.advice().join("\n");
            assert_eq!(advice.contains("To undo this import"), accepted > 0, "{advice}");
        }
    }
}
