//! Keeps track of the pieces of the input: which are answered, and which lines were refused, in input order.

use hourmark_client::{LineError, Receipt, join_tokens};
use hourmark_store::SEQUENCES_MIN;
use serde::Serialize;
use std::collections::BTreeMap;
use std::ops::Range;

/// How many pieces may be started beyond the oldest one without an answer. Limits the memory for refused lines, and stays
/// far below the number of sequences that a cluster remembers of a producer, so that a body that is retried for long is still
/// recognised.
const AHEAD_MAX: u64 = 256;
const _: () = assert!(AHEAD_MAX <= SEQUENCES_MIN / 8);

/// Counts of a whole run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Totals {
    /// Events that were counted by this run.
    pub accepted: u64,
    /// Events that had been counted before.
    pub duplicate: u64,
    /// Lines that were refused.
    pub rejected: u64,
    /// Bytes of the lines that have an answer.
    pub bytes: u64,
    /// Bodies that have an answer.
    pub requests: u64,
}

/// The state of a run.
#[derive(Debug, Default)]
pub struct Ledger {
    /// Counts so far.
    pub totals: Totals,
    /// Rejected lines for which the server gave no reason.
    pub unlisted: u64,
    /// The oldest piece without an answer.
    first_open: u64,
    /// Answered pieces after that, with their refused lines.
    answered: BTreeMap<u64, Vec<LineError>>,
    token: String,
    /// The first lines of the pieces from the oldest one without an answer on, and of the next one.
    starts: BTreeMap<u64, u64>,
    is_cut_by_time: bool,
}

impl Ledger {
    /// The oldest piece without an answer.
    pub fn first_open(&self) -> u64 {
        self.first_open
    }

    /// Whether the piece may be sent now.
    pub fn may_begin(&self, piece: u64) -> bool {
        piece - self.first_open < AHEAD_MAX
    }

    /// Notes the lines of a piece, and whether the input was cut by time so far, and not by its content alone.
    pub fn cut(&mut self, piece: u64, lines: Range<u64>, is_by_time: bool) {
        self.starts.extend([(piece, lines.start), (piece + 1, lines.end)]);
        self.starts = self.starts.split_off(&self.first_open);
        self.is_cut_by_time = is_by_time;
    }

    /// The lines at which the input must be cut to give the pieces without an answer again; `None` if its content tells that.
    pub fn open_cuts(&self) -> Option<Vec<u64>> {
        self.is_cut_by_time.then(|| self.starts.range(self.first_open..).map(|(_, line)| *line).collect())
    }

    /// Adds the counts and the token of another input.
    pub fn add(&mut self, other: &Ledger) {
        let Totals { accepted, duplicate, rejected, bytes, requests } = other.totals;
        self.totals.accepted += accepted;
        self.totals.duplicate += duplicate;
        self.totals.rejected += rejected;
        self.totals.bytes += bytes;
        self.totals.requests += requests;
        self.unlisted += other.unlisted;
        self.token = join_tokens([self.token(), other.token()].into_iter());
    }

    /// A token for reads that must include all events accepted so far; `-` if there are none.
    pub fn token(&self) -> &str {
        if self.token.is_empty() { "-" } else { &self.token }
    }

    /// Notes the answer for a body of `bytes` that starts at `first_line`. Returns the refused lines that can be printed
    /// now: those of all pieces up to the oldest one without an answer, with their line numbers in the input.
    pub fn answer(&mut self, piece: u64, first_line: u64, bytes: u64, receipt: Receipt) -> Vec<LineError> {
        self.totals.accepted += receipt.accepted;
        self.totals.duplicate += receipt.duplicate;
        self.totals.rejected += receipt.rejected;
        self.totals.bytes += bytes;
        self.totals.requests += 1;
        self.unlisted += receipt.rejected.saturating_sub(receipt.errors.len() as u64);
        if let Some(token) = &receipt.token {
            self.token = join_tokens([self.token.as_str(), token].into_iter());
        }
        let in_input = |error: LineError| LineError { line: first_line + error.line.saturating_sub(1), ..error };
        self.close(piece, receipt.errors.into_iter().map(in_input).collect())
    }

    /// Notes a line that is refused without asking a server.
    pub fn reject(&mut self, piece: u64, error: LineError) -> Vec<LineError> {
        self.totals.rejected += 1;
        self.close(piece, vec![error])
    }

    /// Notes a piece that is skipped.
    pub fn leave_out(&mut self, piece: u64) -> Vec<LineError> {
        self.close(piece, Vec::new())
    }

    fn close(&mut self, piece: u64, errors: Vec<LineError>) -> Vec<LineError> {
        self.answered.insert(piece, errors);
        let mut tellable = Vec::new();
        while let Some(errors) = self.answered.remove(&self.first_open) {
            tellable.extend(errors);
            self.first_open += 1;
        }
        tellable
    }

    /// The refused lines that were held back for older pieces, once it is clear that those get no answer.
    pub fn remaining(&mut self) -> Vec<LineError> {
        std::mem::take(&mut self.answered).into_values().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn receipt(accepted: u64, rejected: u64, lines: &[u64], token: &str) -> Receipt {
        let errors = lines.iter().map(|line| error(*line)).collect();
        Receipt { accepted, duplicate: 1, rejected, errors, token: Some(token.into()), warnings: Vec::new() }
    }

    fn error(line: u64) -> LineError {
        LineError { line, code: "invalid_json".into(), message: "m".into() }
    }

    #[test]
    fn refused_lines_are_told_in_order_with_the_inputs_numbers() {
        let mut ledger = Ledger::default();
        assert_eq!(ledger.token(), "-");
        assert_eq!(ledger.answer(1, 101, 10, receipt(5, 2, &[1, 3], "0.2")), []);
        assert_eq!(ledger.reject(2, error(150)), []);
        let lines: Vec<_> = ledger.answer(0, 1, 20, receipt(7, 3, &[100], "0.1-1.4")).iter().map(|e| e.line).collect();
        assert_eq!(lines, [100, 101, 103, 150]);
        assert_eq!(ledger.totals, Totals { accepted: 12, duplicate: 2, rejected: 6, bytes: 30, requests: 2 });
        assert_eq!(ledger.unlisted, 2);
        assert_eq!(ledger.token(), "0.2-1.4");
        assert_eq!(ledger.first_open(), 3);
    }

    #[test]
    fn a_stuck_body_holds_the_others_back_before_it_can_be_forgotten() {
        let mut ledger = Ledger::default();
        assert!(ledger.may_begin(AHEAD_MAX - 1) && !ledger.may_begin(AHEAD_MAX));
        ledger.leave_out(1);
        assert!(!ledger.may_begin(AHEAD_MAX));
        ledger.leave_out(0);
        assert!(ledger.may_begin(AHEAD_MAX + 1) && !ledger.may_begin(AHEAD_MAX + 2));
    }

    #[test]
    fn what_waits_for_an_unanswered_body_can_still_be_told() {
        let mut ledger = Ledger::default();
        ledger.reject(3, error(9));
        assert_eq!(ledger.remaining(), [error(9)]);
    }
}
