//! What `hourmark send` prints: progress while it runs, rejected lines, and the totals at the end.

use super::advice::RUNS_MAX;
use super::chunk::Body;
use super::contents::RunContents;
use super::ledger::{Ledger, Totals};
use super::lines::Lines;
use super::lost_hours::LostHours;
use super::rejects::{RejectedLines, Written};
use super::undo::Footprint;
use hourmark_client::{LineError, Receipt};
use hourmark_console::failure::Outcome;
use hourmark_console::output::{Format, Table, json};
use hourmark_console::process::tell;
use hourmark_readers::{Layout, Reason};
use indicatif::{ProgressBar, ProgressStyle};
use serde::Serialize;
use std::io::IsTerminal as _;
use std::time::Duration;
use tokio::time::Instant;

/// How many rejected lines are shown on a terminal; more would push everything else off the screen.
pub const SHOWN_MAX: u64 = 20;

/// Why a well-formed event is rejected by a node's clock or the retention.
const FOR_TIME: [Reason; 3] = [Reason::TimestampInFuture, Reason::TimestampOutOfRange, Reason::Expired];

/// Prints progress, warnings and rejected lines.
pub struct Report {
    /// What the acknowledged bodies of all inputs contained.
    pub contents: RunContents,
    /// Where the events of the current input are.
    pub footprint: Footprint,
    /// Where the rejected lines of all inputs count as lost requests.
    pub lost_hours: LostHours,
    bar: ProgressBar,
    is_terminal: bool,
    started: Instant,
    /// The `--rejects` file, which receives the reasons instead of stderr.
    reasons: Option<Written>,
    rejected_lines_file: Option<RejectedLines>,
    /// Rejected lines for stderr so far. On a terminal only the first few are shown.
    shown: u64,
    /// The kinds of warnings that were printed.
    warned: Vec<String>,
    /// The name of the current input, if there are several.
    input: Option<String>,
    /// The rejected line numbers of the current input, or `None` once there are too many.
    rejected: Option<Lines>,
    is_any_rejected_for_time: bool,
}

/// The totals of a run, as they are printed.
#[derive(Debug, Serialize)]
struct Summary<'a> {
    #[serde(flatten)]
    totals: &'a Totals,
    seconds: f64,
    events_per_second: f64,
    producer: &'a str,
    token: &'a str,
}

impl Report {
    /// Starts the report, with the files of `--rejects` and `--rejected-lines`.
    pub fn new(reasons: Option<Written>, rejected_lines_file: Option<Written>) -> Report {
        Report {
            contents: RunContents::default(),
            footprint: Footprint::default(),
            lost_hours: LostHours::default(),
            bar: ProgressBar::hidden(),
            is_terminal: std::io::stderr().is_terminal(),
            started: Instant::now(),
            reasons,
            rejected_lines_file: rejected_lines_file.map(RejectedLines::new),
            shown: 0,
            warned: Vec::new(),
            input: None,
            rejected: None,
            is_any_rejected_for_time: false,
        }
    }

    /// Begins an input. `name` is given if there are several inputs. `length` is the size in bytes, if known.
    pub fn begin(&mut self, name: Option<String>, layout: &Layout, length: Option<u64>) {
        if self.is_terminal && (self.bar.is_hidden() || name.is_some()) {
            self.bar.finish_and_clear();
            self.bar = bar(length);
        }
        self.rejected_lines_file.iter_mut().for_each(|file| file.layout = layout.clone());
        self.footprint = Footprint::default();
        (self.input, self.rejected, self.is_any_rejected_for_time) = (name, Some(Lines::default()), false);
    }

    /// Records a body's receipt in the ledger, and prints its warnings and rejected lines.
    /// `position` is the number of input bytes that were sent.
    pub fn acknowledge(
        &mut self,
        piece: u64,
        body: &Body,
        receipt: Receipt,
        position: u64,
        ledger: &mut Ledger,
    ) -> Outcome {
        for warning in &receipt.warnings {
            let kind = format!("{}{}", self.prefix(), warning.split(':').next().unwrap_or_default());
            if !self.warned.contains(&kind) {
                self.say(format_args!("warning: {}{warning}", self.prefix()));
                self.warned.push(kind);
            }
        }
        self.rejected_lines_file.iter_mut().for_each(|file| file.keep(body, &receipt.errors));
        let rejected = ledger.acknowledge(piece, body.first_line, body.bytes.len() as u64, receipt);
        self.progress(position, &ledger.totals);
        self.rejected(&rejected)
    }

    /// Prints a message above the progress bar.
    pub fn say(&self, message: impl std::fmt::Display) {
        self.bar.suspend(|| tell(message));
    }

    fn prefix(&self) -> String {
        self.input.as_ref().map_or(String::new(), |name| format!("{name}: "))
    }

    fn progress(&self, position: u64, totals: &Totals) {
        self.bar.set_position(self.bar.position().max(position));
        let rejected = if totals.rejected > 0 { format!(", {} rejected", totals.rejected) } else { String::new() };
        let events = totals.accepted + totals.duplicate;
        self.bar.set_message(format!("{events} events, {:.0}/s{rejected}", rate(events, self.bar.elapsed())));
    }

    /// Prints rejected lines.
    pub fn rejected(&mut self, errors: &[LineError]) -> Outcome {
        for error @ LineError { line, code, message } in errors {
            self.rejected.iter_mut().for_each(|lines| lines.push(*line));
            self.rejected.take_if(|lines| lines.runs() > RUNS_MAX);
            self.is_any_rejected_for_time |= FOR_TIME.iter().any(|reason| reason.code() == code);
            self.rejected_lines_file.iter_mut().try_for_each(|file| file.write(*line))?;
            if let Some(file) = &mut self.reasons {
                file.reason(error, self.input.as_deref())?;
                continue;
            }
            self.shown += 1;
            if !self.is_terminal || self.shown <= SHOWN_MAX {
                self.say(format_args!("{}line {line}: {code}: {message}", self.prefix()));
            }
        }
        // Live input has no end at which files would be closed.
        self.reasons
            .iter_mut()
            .chain(self.rejected_lines_file.iter_mut().map(|lines| &mut lines.file))
            .try_for_each(Written::flush)
    }

    /// The numbers of the rejected lines, unless they are too many.
    pub fn rejected_line_numbers(&self) -> Option<Lines> {
        self.rejected.clone()
    }

    /// Whether a line was rejected that may count, unchanged, at another time.
    pub fn is_any_rejected_for_time(&self) -> bool {
        self.is_any_rejected_for_time
    }

    /// Ends the report and returns the totals as text for stdout. Prints how many rejected lines were not shown.
    pub fn finish(self, ledger: &Ledger, producer: &str, format: Format) -> String {
        self.bar.finish_and_clear();
        if self.is_terminal && self.shown > SHOWN_MAX {
            tell(format_args!("… and {} more; use --rejects FILE to save them all", self.shown - SHOWN_MAX));
        }
        if ledger.unlisted > 0 {
            tell(format_args!("{} more lines were rejected, but the server did not list them", ledger.unlisted));
        }
        summary(ledger, self.started.elapsed(), producer, format)
    }
}

fn summary(ledger: &Ledger, elapsed: Duration, producer: &str, format: Format) -> String {
    let totals = &ledger.totals;
    let rate = rate(totals.accepted + totals.duplicate, elapsed);
    let seconds = (elapsed.as_secs_f64() * 1000.0).round() / 1000.0;
    let token = ledger.token();
    if format == Format::Json {
        return json(&Summary { totals, seconds, events_per_second: rate.round(), producer, token });
    }
    let mut table =
        Table::new(["accepted", "duplicate", "rejected", "bytes", "requests", "seconds", "events_per_second"]);
    let counts = [totals.accepted, totals.duplicate, totals.rejected, totals.bytes, totals.requests];
    let mut row: Vec<_> = counts.iter().map(u64::to_string).collect();
    row.extend([format!("{seconds:.3}"), format!("{rate:.0}")]);
    table.rows.push(row);
    if format == Format::Csv { table.to_csv() } else { table.to_text() }
}

fn rate(events: u64, elapsed: Duration) -> f64 {
    if events == 0 { 0.0 } else { events as f64 / elapsed.as_secs_f64().max(0.001) }
}

/// Returns the progress bar for an input of `length` bytes, or a spinner if the length is unknown.
pub fn bar(length: Option<u64>) -> ProgressBar {
    let (bar, template) = match length {
        Some(length) => (ProgressBar::new(length), "{bar:30} {percent:>3} %  {bytes}/{total_bytes}  {msg}  {eta} left"),
        None => (ProgressBar::new_spinner(), "{spinner} {bytes}  {msg}"),
    };
    bar.with_style(ProgressStyle::with_template(template).expect("the template is a constant that tests have shown"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ledger() -> Ledger {
        let mut ledger = Ledger::default();
        let receipt = Receipt { accepted: 998, rejected: 2, token: Some("0.7".into()), ..Receipt::default() };
        ledger.acknowledge(0, 1, 100_000, receipt);
        ledger
    }

    #[test]
    fn the_sum_is_a_table_a_document_or_a_line() {
        let of = |format| summary(&ledger(), Duration::from_millis(500), "p1", format);
        assert_eq!(
            of(Format::Table),
            "accepted  duplicate  rejected   bytes  requests  seconds  events_per_second\n     \
             998          0         2  100000         1    0.500               1996\n"
        );
        assert_eq!(
            of(Format::Csv),
            "accepted,duplicate,rejected,bytes,requests,seconds,events_per_second\n998,0,2,100000,1,0.500,1996\n"
        );
        let document: serde_json::Value = serde_json::from_str(&of(Format::Json)).unwrap();
        assert_eq!(
            document,
            serde_json::json!({"accepted": 998, "duplicate": 0, "rejected": 2, "bytes": 100_000, "requests": 1,
                "seconds": 0.5, "events_per_second": 1996.0, "producer": "p1", "token": "0.7"})
        );
    }

    #[test]
    fn nothing_sent_has_no_rate() {
        assert!(summary(&Ledger::default(), Duration::ZERO, "p", Format::Csv).ends_with("0,0,0,0,0,0.000,0\n"));
    }

    #[test]
    fn both_bars_can_be_drawn() {
        bar(Some(10)).finish();
        bar(None).finish();
    }
}
