//! Keeps one row for each request in Vercel's exports, which have a row for the function, the middleware and each log message.
//!
//! The rows of a request share its ID, and come in any order. The stage therefore holds rows back until the best row is known. It
//! replaces each other row by a [placeholder](is_placeholder) of the same length, so that an import is cut at the same lines as in
//! the releases that counted every row.

use super::table::{Table, split};
use crate::json::scalar;
use crate::json_members::entries;
use crate::mapped::trimmed;
use crate::stages::Stage;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use xxhash_rust::xxh3::xxh3_64;

/// The fields that are read, in the order of [`Row::of`]. The last two are the current and the older name of the duration.
const FIELDS: [&str; 5] = ["requestId", "type", "responseStatusCode", "durationMs", "lambdaDurationInMs"];

/// How far apart the rows of a request may be. They are sorted by time, so this covers 30 seconds at 3,000 rows per second.
const DISTANCE_MAX: usize = 100_000;
const BYTES_MAX: usize = 64 << 20;

/// The first byte of a placeholder, which is ASCII's "cancel". Spaces follow it.
const CANCEL: u8 = 0x18;

/// The stage.
pub struct RequestRows {
    /// `None` for JSON objects.
    table: Option<Table>,
    /// The rows that are held back, each with its line feed and the hash of its request ID.
    rows: VecDeque<(Vec<u8>, Option<u64>)>,
    bytes: usize,
    /// The number of the first held row.
    first: u64,
    /// The requests that have a held row.
    requests: BTreeMap<u64, Request>,
}

struct Request {
    /// The rank and the number of the row that counts.
    best: (Rank, u64),
    last: u64,
}

/// The row with the highest rank counts. The fields are compared in this order.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
struct Rank {
    has_failed: bool,
    is_timed: bool,
    is_handler: bool,
    has_status: bool,
    duration_ms: f64,
}

#[derive(Clone, Copy)]
struct Row {
    id: u64,
    rank: Rank,
}

/// Returns whether a line stands for a row that the stage has left out.
pub fn is_placeholder(line: &[u8]) -> bool {
    line.trim_ascii_end() == [CANCEL]
}

impl RequestRows {
    pub fn new(table: Option<&Table>) -> RequestRows {
        RequestRows { table: table.cloned(), rows: VecDeque::new(), bytes: 0, first: 0, requests: BTreeMap::new() }
    }

    fn hold(&mut self, line: &[u8]) {
        let row = trimmed(line.trim_ascii_end()).and_then(|line| Row::of(line, self.table.as_ref()));
        let number = self.first + self.rows.len() as u64;
        if let Some(Row { id, rank }) = row {
            let request = self.requests.entry(id).or_insert(Request { best: (rank, number), last: number });
            request.last = number;
            // A row that was written has counted, so no later row can replace it.
            if rank > request.best.0 && request.best.1 >= self.first {
                request.best = (rank, number);
            }
        }
        self.bytes += line.len();
        self.rows.push_back((line.to_vec(), row.map(|row| row.id)));
    }

    fn write_first(&mut self, out: &mut Vec<u8>) {
        let Some((mut line, id)) = self.rows.pop_front() else { return };
        if let Some(id) = id {
            let Request { best: (_, best), last } = self.requests[&id];
            if best != self.first {
                let length = line.trim_ascii_end().len();
                line[..length].fill(b' ');
                line[0] = CANCEL;
            }
            if last == self.first {
                self.requests.remove(&id);
            }
        }
        self.first += 1;
        self.bytes -= line.len();
        out.append(&mut line);
    }
}

impl Stage for RequestRows {
    fn step(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        let used = if is_end { input.len() } else { memchr::memrchr(b'\n', input).map_or(0, |end| end + 1) };
        for line in input[..used].split_inclusive(|byte| *byte == b'\n') {
            self.hold(line);
            while self.rows.len() > DISTANCE_MAX || self.bytes > BYTES_MAX {
                self.write_first(out);
            }
        }
        while is_end && !self.rows.is_empty() {
            self.write_first(out);
        }
        Ok(used)
    }

    fn give_up(&mut self, lines: &[u8], out: &mut Vec<u8>) -> io::Result<usize> {
        self.step(lines, true, out)
    }
}

impl Row {
    /// Returns `None` for a header, a malformed row, and a row without a request ID.
    fn of(line: &[u8], table: Option<&Table>) -> Option<Row> {
        let mut values = FIELDS.map(|_| String::new());
        let place = |name: &str| FIELDS.iter().position(|field| *field == name);
        let is_whole = match table {
            Some(table) if table.is_no_row(line) => false,
            Some(table) => split(line, table.separator, |column, cell| {
                if let Some(place) = table.names.get(column).and_then(|name| place(name)) {
                    values[place] = String::from_utf8_lossy(&cell).into_owned();
                }
            })
            .is_ok_and(|count| count >= table.width),
            None => entries(str::from_utf8(line).ok()?, &mut |name, value| {
                if let Some(place) = place(name) {
                    values[place] = scalar(value).into_owned();
                }
            }),
        };
        let [id, kind, status, duration, older_duration] = values;
        let status = status.parse::<u16>().ok();
        // A spreadsheet may have formatted the number, as in `1,880`. The reader decides what that means.
        let is_number = |text: &String| text.trim_start().starts_with(|first: char| first.is_ascii_digit());
        let duration_ms =
            [duration, older_duration].into_iter().find(is_number).map(|text| text.parse().unwrap_or(0.0));
        let rank = Rank {
            has_failed: status >= Some(500),
            is_timed: duration_ms.is_some(),
            is_handler: !kind.contains("middleware"),
            has_status: status.is_some(),
            duration_ms: duration_ms.unwrap_or_default(),
        };
        (is_whole && !id.is_empty()).then(|| Row { id: xxh3_64(id.as_bytes()), rank })
    }
}
