//! What `hourmark send` says at its end: how to take the import back, and how to count lines once they are mended.

use super::ledger::Totals;
use super::lines::Lines;
use crate::cli::process::quoted;
use std::path::Path;

/// More runs of refused lines than this are too many for a command line that people copy.
pub const RUNS_MAX: usize = 100;

/// A run that has come to its end.
pub struct Run<'a> {
    /// `None` for input that cannot be read again by its name.
    pub file: Option<&'a Path>,
    /// The `--server` flags of another command.
    pub servers: String,
    /// Whether lines or bodies were left out.
    pub is_partial: bool,
    pub totals: &'a Totals,
    /// `None` if they are too many, or not all known.
    pub refused: Option<&'a Lines>,
}

impl Run<'_> {
    /// The lines to print.
    pub fn advice(&self) -> Vec<String> {
        let Totals { accepted, duplicate, rejected, .. } = *self.totals;
        let (pipe, file, yes) = match self.file {
            Some(file) => ("", quoted(&file.to_string_lossy()), ""),
            None => ("(the input) | ", "-".to_owned(), " --yes"),
        };
        let send = format!("{pipe}hourmark send {file}{}", self.servers);
        let mut advice = Vec::new();
        if accepted == 0 && duplicate > 0 {
            advice.push("These events were sent before, and are not counted twice.".to_owned());
            advice.extend((!self.is_partial).then(|| format!("If all of them were erased since:\n  {send} --again")));
        }
        if accepted + duplicate > 0 && !self.is_partial {
            advice
                .push(format!("To take this import back:\n  {pipe}hourmark erase --file {file}{yes}{}", self.servers));
        }
        // The cluster judges a file that it knows as it did the first time, also if only the retention has changed.
        let again = if self.is_partial { " --again" } else { "" };
        let warning = "Sending all of it after a change would count the other lines twice.";
        advice.extend(match self.refused {
            _ if rejected == 0 => None,
            _ if accepted + duplicate == 0 && !self.is_partial => {
                self.file.map(|_| format!("Once the cause is mended:\n  {send} --again"))
            }
            Some(lines) => Some(format!(
                "{warning} Mend the rejected lines in place, or their cause, then:\n  {send} --lines {lines}{again}"
            )),
            None => {
                Some(format!("{warning} Take the import back first, mend the rejected lines, then:\n  {send} --again"))
            }
        });
        advice
    }
}
