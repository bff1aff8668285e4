//! Sends one whole input: cuts it, keeps several requests in flight, and says how to go on after a failure.

use super::Arguments;
use super::chunk::{Body, Chunker, Piece};
use super::input::Input;
use super::ledger::Ledger;
use super::pipe::Stop;
use super::report::Report;
use super::sender::Sender;
use crate::body_format::BodyFormat;
use crate::failure::{Exit, Failure};
use crate::process::quoted;
use crate::signals::Signals;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use hourmark_client::{Error, LineError, Receipt};
use hourmark_model::format::WEIGHTED_BATCH_BYTES_MAX;
use hourmark_readers::Layout;
use std::collections::BTreeSet;
use std::io::{self, Read};
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// What a rejected sequence number means if the producer is derived from the file's content.
const SENT_BEFORE: &str = "was sent before with other options, and was not counted again.\n\
    If you have erased that import (`hourmark erase --file`), add --again. If that import failed midway, repeat it with the same \
    --format, --body-bytes and field flags.";

/// How long an interrupted run waits for responses if its input can be read again. They only make the totals more complete.
const FILE_GRACE: Duration = Duration::from_secs(2);

/// How long lines from a pipe are retried after Ctrl-C. This is longer than a leader election.
const PIPE_GRACE: Duration = Duration::from_secs(5);

/// Why an input was not sent completely.
pub enum Abort {
    /// The run can be resumed with the flags of [`Flow::how_to_continue`].
    Resumable(Failure),
    /// Resume flags would not help, and the message says what to do instead.
    Final(Failure),
}

impl From<Failure> for Abort {
    fn from(failure: Failure) -> Abort {
        Abort::Resumable(failure)
    }
}

type Lines = Chunker<Box<dyn Read + Send>>;

/// The chunker and the piece that it has cut. The chunker moves to a thread that may block, and back.
type Cut = (Lines, io::Result<Option<Piece>>);

/// A body and the answer to it.
struct Done {
    piece: u64,
    body: Body,
    /// Position in the input at the end of this body, in bytes.
    position: u64,
    result: Result<Receipt, Error>,
}

/// Sends a whole input.
pub struct Flow<'a> {
    pub sender: &'a Sender<'a>,
    pub arguments: &'a Arguments,
    pub name: &'a str,
    /// Whether the producer comes from the file's content.
    pub is_of_content: bool,
    /// Stops a live input. The lines that were read by then are still sent, because they cannot be read again.
    pub stop: Option<Stop>,
}

impl Flow<'_> {
    /// Reads and sends until the end of the input or the first failure, and then waits for the requests in progress.
    pub async fn run(
        &self,
        input: Input,
        signals: &mut Signals,
        ledger: &mut Ledger,
        report: &mut Report,
    ) -> Result<(), Abort> {
        let Input { lines, plan, uncounted_columns, position, .. } = input;
        let mut failure: Option<Abort> = None;
        let mut in_flight = FuturesUnordered::new();
        // The first line of each request in flight.
        let mut pending = BTreeSet::new();
        let mut next_piece = 0;
        let chunker = Chunker::new(lines, self.body_bytes(&plan.layout)).not_counting(uncounted_columns);
        let mut idle = Some(chunker.cutting_before(&self.arguments.cuts));
        let mut reading: Option<BoxFuture<'static, Cut>> = None;
        let mut is_interrupted = self.stop.as_ref().is_some_and(Stop::is_set);
        let mut grace = pin!(self.grace());
        loop {
            let has_room = in_flight.len() < self.connections(ledger) && ledger.may_begin(next_piece);
            if has_room
                && failure.is_none()
                && let Some(chunker) = idle.take()
            {
                reading = Some(self.cut(chunker));
            }
            if reading.is_none() && in_flight.is_empty() {
                break;
            }
            // Lines from a pipe cannot be read again. When a service manager stops the command, they are retried until `--timeout`.
            let may_give_up = is_interrupted && (self.stop.is_none() || signals.has_ctrl_c());
            tokio::select! {
                (chunker, piece) = async { reading.as_mut().expect("checked by the branch").await }, if reading.is_some() => {
                    reading = None;
                    match piece {
                        Ok(None) => continue,
                        Ok(Some(piece)) => {
                            if let Some((number, body)) = self.begin(&mut next_piece, piece, &chunker, ledger, report)? {
                                if in_flight.is_empty() {
                                    self.sender.progressed_at.set(Instant::now());
                                }
                                pending.insert(body.first_line);
                                in_flight.push(self.send(number, body, &plan.layout, position.load(Ordering::Relaxed)));
                            }
                            idle = Some(chunker);
                        }
                        Err(error) => {
                            failure.get_or_insert(Failure::io(format!("reading {}", self.name), &error).into());
                        }
                    }
                }
                Some(done) = in_flight.next() => {
                    pending.remove(&done.body.first_line);
                    if let Err(failed) = self.end(done, ledger, report) {
                        failure.get_or_insert(failed);
                    }
                }
                () = signals.next() => {
                    if is_interrupted || failure.is_some() {
                        return Err(failure.unwrap_or_else(|| self.interrupted(&pending)));
                    }
                    is_interrupted = true;
                    match &self.stop {
                        Some(stop) => stop.set(),
                        None => failure = Some(self.interrupted(&pending)),
                    }
                    if !in_flight.is_empty() {
                        report.say("stopping; press Ctrl-C again to quit without waiting for the requests in flight");
                    }
                }
                () = &mut grace, if may_give_up => return Err(failure.unwrap_or_else(|| self.interrupted(&pending))),
            }
            if failure.is_some() {
                reading = None;
            }
        }
        if let Some(failure) = failure {
            return Err(failure);
        }
        if is_interrupted {
            return Err(
                Failure::new(Exit::Failed, "interrupted; all complete lines that had been read were sent").into()
            );
        }
        Ok(())
    }

    /// The size of the bodies. A batch with weights has a lower limit, and is smaller than its lines.
    fn body_bytes(&self, layout: &Layout) -> usize {
        let body_bytes = self.arguments.body_bytes;
        if layout.has_weights() { body_bytes.min(WEIGHTED_BATCH_BYTES_MAX) } else { body_bytes }
    }

    /// Completes when an interrupted run should stop waiting for responses. The time starts when this is first polled.
    async fn grace(&self) {
        if self.stop.is_some() {
            tokio::time::sleep(PIPE_GRACE).await;
            self.sender.client.retrying().await;
        } else {
            let _ = tokio::time::timeout(FILE_GRACE, self.sender.client.retrying()).await;
        }
    }

    /// The failure of a run that stops without waiting for the requests that start at the lines in `pending`.
    fn interrupted(&self, pending: &BTreeSet<u64>) -> Abort {
        let message = match pending.first().filter(|_| self.stop.is_some()) {
            Some(line) => format!("interrupted; lines from {line} on were read but not acknowledged, and may be lost"),
            None => "interrupted".to_owned(),
        };
        Failure::new(Exit::Failed, message).into()
    }

    /// The first events of a file go alone. If the file was sent before in other bodies, they are refused before any other can count.
    fn connections(&self, ledger: &Ledger) -> usize {
        let is_first = self.is_of_content && ledger.totals.accepted + ledger.totals.duplicate == 0;
        if is_first { 1 } else { self.arguments.connections.into() }
    }

    fn cut(&self, mut chunker: Lines) -> BoxFuture<'static, Cut> {
        let tasks = self.sender.tasks.clone();
        Box::pin(async move {
            let cut = move || {
                let piece = chunker.next_piece();
                (chunker, piece)
            };
            tasks.blocking(cut).await
        })
    }

    async fn send(&self, piece: u64, body: Body, layout: &Layout, position: u64) -> Done {
        let result = self.sender.send(piece, body.bytes.clone(), layout).await;
        Done { piece, body, position, result }
    }

    /// Numbers a new piece. Returns the body to send, or nothing if it is skipped.
    fn begin(
        &self,
        next: &mut u64,
        piece: Piece,
        chunker: &Lines,
        ledger: &mut Ledger,
        report: &mut Report,
    ) -> Result<Option<(u64, Body)>, Failure> {
        let Arguments { cuts, resume_at, lines, .. } = self.arguments;
        if let Some(first) = cuts.first() {
            // Nobody knows any more where the bodies before these were cut.
            if piece.first_line() < *first {
                return Ok(None);
            }
            (*next..*resume_at).for_each(|skipped| drop(ledger.leave_out(skipped)));
            *next = (*next).max(*resume_at);
        }
        let number = std::mem::replace(next, *next + 1);
        ledger.cut(number, piece.first_line()..chunker.next_line(), chunker.is_cut_by_time());
        let piece = match lines {
            Some(selected) => selected.lines.select(piece),
            None => Some(piece),
        };
        let rejected = match piece.filter(|_| number >= *resume_at) {
            None => ledger.leave_out(number),
            Some(Piece::Body(body)) => return Ok(Some((number, body))),
            Some(Piece::TooLong(line)) => {
                let message = "the line is longer than 1 MiB".to_owned();
                ledger.reject(number, LineError { line, code: "line_too_long".into(), message })
            }
        };
        report.rejected(&rejected)?;
        Ok(None)
    }

    /// Handles the answer to a body.
    fn end(
        &self,
        Done { piece, body, position, result }: Done,
        ledger: &mut Ledger,
        report: &mut Report,
    ) -> Result<(), Abort> {
        let error = match result {
            Ok(receipt) => return Ok(report.answered(piece, &body, receipt, position, ledger)?),
            Err(error) => error,
        };
        let is_sequence_rejected = matches!(&error, Error::Refused(response) if response.code.starts_with("sequence_"));
        if is_sequence_rejected && self.is_of_content {
            return Err(Abort::Final(Failure::new(Exit::Failed, format!("{} {SENT_BEFORE}", self.name))));
        }
        // A file that has not reached any node can simply be sent again.
        let is_unsent = ledger.totals.requests == 0 && matches!(error, Error::Unavailable { was_reached: false, .. });
        if is_unsent && self.is_of_content {
            return Err(Abort::Final(error.into()));
        }
        let Failure { exit, message } = match error {
            Error::Unavailable { .. } | Error::Unreachable { .. } => error.into(),
            _ if is_sequence_rejected => {
                let hint = "This producer ID was already used for other requests. Pass a new --producer.";
                Failure::new(Exit::Failed, format!("{error}\n{hint}"))
            }
            // Not [`Exit::Usage`]: no flag is wrong if a node rejects events.
            _ => Failure::new(Exit::Failed, error.to_string()),
        };
        let first = body.first_line;
        let last = first + body.lines.saturating_sub(1);
        Err(Failure::new(exit, format!("lines {first} to {last} of {}: {message}", self.name)).into())
    }

    /// Says how to continue after a failure without counting anything twice.
    pub fn how_to_continue(&self, ledger: &Ledger) -> String {
        let Arguments { cuts: planned, resume_at, fields, .. } = self.arguments;
        let mut cuts = ledger.open_cuts().unwrap_or_default();
        cuts.extend(planned.iter().filter(|line| cuts.last().is_none_or(|last| *line > last)).collect::<Vec<_>>());
        let first_open = if planned.is_empty() { ledger.first_open() } else { ledger.first_open().max(*resume_at) };
        let cuts = cuts.iter().map(u64::to_string).collect::<Vec<_>>().join(",");
        let cuts = if cuts.is_empty() { cuts } else { format!(" --cuts {cuts}") };
        let flags = self.same_requests(&format!(" --resume-at {first_open}{cuts}"));
        format!(
            "To resume without counting any event twice, send the same input again with these flags:\n  {flags}{}",
            fields.flags()
        )
    }

    /// The flags with which the same input makes the same requests. `resume`: those that say from which one on.
    pub fn same_requests(&self, resume: &str) -> String {
        let format = if self.arguments.body_format == BodyFormat::Binary { " --format binary" } else { "" };
        let lines =
            self.arguments.lines.as_ref().map_or(String::new(), |lines| format!(" --lines {}", quoted(&lines.text)));
        let producer = quoted(&self.sender.producer);
        format!("--producer {producer}{resume} --body-bytes {}{format}{lines}", self.arguments.body_bytes)
    }
}
