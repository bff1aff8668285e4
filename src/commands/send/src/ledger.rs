//! Tracks which pieces of the input are acknowledged, and which lines were rejected, in input order.

use hourmark_client::{LineError, Receipt, join_tokens};
use hourmark_model::domain::SEQUENCES_KEPT;
use serde::Serialize;
use std::collections::BTreeMap;
use std::ops::Range;

/// How many pieces may be sent from the oldest unacknowledged one on. A cluster remembers this many sequences of a producer even if its
/// table is full, so that piece can always be retried, also by a resumed run.
pub const AHEAD_MAX: u64 = SEQUENCES_KEPT;

/// Counts of a whole run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Totals {
    /// Events that were counted by this run.
    pub accepted: u64,
    /// Events that had been counted before.
    pub duplicate: u64,
    /// Lines that were rejected.
    pub rejected: u64,
    /// Bytes of the acknowledged bodies.
    pub bytes: u64,
    /// Bodies that were acknowledged.
    pub requests: u64,
}

/// The state of a run.
#[derive(Debug, Default)]
pub struct Ledger {
    /// Counts so far.
    pub totals: Totals,
    /// Rejected lines for which the server gave no reason.
    pub unlisted: u64,
    /// The oldest unacknowledged piece.
    first_open: u64,
    /// The finished pieces after `first_open`, with their rejected lines.
    finished: BTreeMap<u64, Vec<LineError>>,
    token: String,
    /// The first line number of each piece from `first_open` on, and of the next piece.
    starts: BTreeMap<u64, u64>,
    is_cut_by_time: bool,
}

impl Ledger {
    /// Returns the oldest unacknowledged piece.
    pub fn first_open(&self) -> u64 {
        self.first_open
    }

    /// Returns the last piece that may be sent now.
    pub fn last_sendable(&self) -> u64 {
        self.first_open + AHEAD_MAX - 1
    }

    /// Notes the lines of a piece, and whether the input was cut by time so far, and not by its content alone.
    pub fn cut(&mut self, piece: u64, lines: Range<u64>, is_by_time: bool) {
        self.starts.extend([(piece, lines.start), (piece + 1, lines.end)]);
        self.starts = self.starts.split_off(&self.first_open);
        self.is_cut_by_time = is_by_time;
    }

    /// Returns the lines at which to cut the input to reproduce the unacknowledged pieces, or `None` if the content
    /// determines the cuts.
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

    /// Records the receipt for a body of `bytes` that starts at `first_line`. Returns the rejected lines that can be printed
    /// now: those of all pieces before the oldest unacknowledged one, with their line numbers in the input.
    pub fn acknowledge(&mut self, piece: u64, first_line: u64, bytes: u64, receipt: Receipt) -> Vec<LineError> {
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

    /// Records a line that is rejected without a request to a server.
    pub fn reject(&mut self, piece: u64, error: LineError) -> Vec<LineError> {
        self.totals.rejected += 1;
        self.close(piece, vec![error])
    }

    /// Notes a piece that is skipped.
    pub fn leave_out(&mut self, piece: u64) -> Vec<LineError> {
        self.close(piece, Vec::new())
    }

    fn close(&mut self, piece: u64, errors: Vec<LineError>) -> Vec<LineError> {
        self.finished.insert(piece, errors);
        let mut printable = Vec::new();
        while let Some(errors) = self.finished.remove(&self.first_open) {
            printable.extend(errors);
            self.first_open += 1;
        }
        printable
    }

    /// Returns the rejected lines that were held back for older pieces. Call it once those pieces can no longer get a response.
    pub fn remaining(&mut self) -> Vec<LineError> {
        std::mem::take(&mut self.finished).into_values().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn receipt(accepted: u64, rejected: u64, lines: &[u64], token: &str) -> Receipt {
        let errors = lines.iter().map(|line| error(*line)).collect();
        Receipt { accepted, duplicate: 1, rejected, errors, token: Some(token.into()), ..Receipt::default() }
    }

    fn error(line: u64) -> LineError {
        LineError { line, code: "invalid_json".into(), message: "m".into() }
    }

    #[test]
    fn rejected_lines_are_reported_in_order_with_their_input_line_numbers() {
        let mut ledger = Ledger::default();
        assert_eq!(ledger.token(), "-");
        assert_eq!(ledger.acknowledge(1, 101, 10, receipt(5, 2, &[1, 3], "0.2")), []);
        assert_eq!(ledger.reject(2, error(150)), []);
        let lines: Vec<_> =
            ledger.acknowledge(0, 1, 20, receipt(7, 3, &[100], "0.1-1.4")).iter().map(|e| e.line).collect();
        assert_eq!(lines, [100, 101, 103, 150]);
        assert_eq!(ledger.totals, Totals { accepted: 12, duplicate: 2, rejected: 6, bytes: 30, requests: 2 });
        assert_eq!(ledger.unlisted, 2);
        assert_eq!(ledger.token(), "0.2-1.4");
        assert_eq!(ledger.first_open(), 3);
    }

    #[test]
    fn a_stuck_body_holds_the_others_back_before_it_can_be_forgotten() {
        let mut ledger = Ledger::default();
        assert_eq!(ledger.last_sendable(), SEQUENCES_KEPT - 1);
        ledger.leave_out(1);
        assert_eq!(ledger.last_sendable(), SEQUENCES_KEPT - 1);
        ledger.leave_out(0);
        assert_eq!(ledger.last_sendable(), SEQUENCES_KEPT + 1);
    }

    #[test]
    fn lines_held_back_for_an_unacknowledged_body_can_still_be_reported() {
        let mut ledger = Ledger::default();
        ledger.reject(3, error(9));
        assert_eq!(ledger.remaining(), [error(9)]);
    }
}
