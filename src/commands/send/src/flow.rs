//! Sends one whole input: cuts it, keeps several requests in flight, and says how to go on after a failure.

use super::arguments::{Arguments, LARGE_FILE_BYTES};
use super::chunk::{Body, Chunker, LARGE_BODY_BYTES, Piece};
use super::contents::Contents;
use super::halves;
use super::input::Input;
use super::ledger::Ledger;
use super::pipe::Stop;
use super::report::Report;
use super::sender::Sender;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use hourmark_client::{Error, LineError, Receipt};
use hourmark_console::body_format::BodyFormat;
use hourmark_console::failure::{Exit, Failure};
use hourmark_console::process::quoted;
use hourmark_console::signals::Signals;
use hourmark_readers::Layout;
use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::Path;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// What a rejected sequence number means if the producer is derived from the file's content.
const SENT_BEFORE: &str = "was sent before with other options, by another version or through the dashboard, and was not counted again.\n\
    If you have erased that import (`hourmark erase --file`, with the version that sent it), add --again. If that import failed midway, \
    repeat it with the same --format, --body-bytes and field flags, and with the same version of Hourmark.";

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
    /// The first large body was rejected, and nothing was counted. The input must be sent in the small bodies that all versions use, either
    /// because it was sent in those before, or because a limit requires them.
    NeedsSmallBodies,
}

impl From<Failure> for Abort {
    fn from(failure: Failure) -> Abort {
        Abort::Resumable(failure)
    }
}

type Lines = Chunker<Box<dyn Read + Send>>;

/// The chunker and the piece that it has cut. The chunker moves to a thread that may block, and back.
type Cut = (Lines, io::Result<Option<Piece>>);

/// A body and its response.
struct Done {
    piece: u64,
    body: Body,
    /// Position in the input at the end of this body, in bytes.
    position: u64,
    /// `None` if the run failed before it was this body's turn.
    result: Option<Result<(Receipt, Contents), Error>>,
}

/// Which bodies may be sent. Later ones are parsed meanwhile.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Turn {
    last_piece: u64,
    has_failed: bool,
}

/// What is known about an input before it is sent.
#[derive(Clone, Copy)]
pub struct InputFacts<'a> {
    pub path: &'a Path,
    /// The same path if it is a regular file, which can be read again.
    pub file: Option<&'a Path>,
    /// What messages call the input.
    pub name: &'a str,
    /// Whether the producer comes from the file's content.
    pub is_of_content: bool,
}

/// Sends a whole input.
pub struct Flow<'a> {
    pub sender: &'a Sender<'a>,
    pub arguments: &'a Arguments,
    pub name: &'a str,
    /// Whether the producer comes from the file's content.
    pub is_of_content: bool,
    /// Whether the input is long enough for large bodies, so that an earlier run may have used another size by default.
    pub is_large_file: bool,
    /// The amount of input in a request.
    pub body_bytes: usize,
    /// See [`Input::is_generated`].
    pub is_generated: bool,
    /// Stops a live input. The lines that were read by then are still sent, because they cannot be read again.
    pub stop: Option<Stop>,
}

impl<'a> Flow<'a> {
    pub fn new(
        sender: &'a Sender<'a>,
        arguments: &'a Arguments,
        facts: InputFacts<'a>,
        input: &Input,
        body_bytes: usize,
        stop: Option<Stop>,
    ) -> Flow<'a> {
        let InputFacts { name, is_of_content, .. } = facts;
        let (is_large_file, is_generated) = (input.length >= Some(LARGE_FILE_BYTES), input.is_generated());
        Flow { sender, arguments, name, is_of_content, is_large_file, body_bytes, is_generated, stop }
    }
}

impl Flow<'_> {
    /// Reads and sends until the end of the input or the first failure, and then waits for the requests in flight.
    pub async fn run(
        &self,
        input: Input,
        signals: &mut Signals,
        ledger: &mut Ledger,
        report: &mut Report,
    ) -> Result<(), Abort> {
        let Input { lines, plan, uncounted, position, .. } = input;
        let mut failure: Option<Abort> = None;
        let turn = watch::Sender::new(Turn { last_piece: 0, has_failed: false });
        let mut in_flight = FuturesUnordered::new();
        // The first line of each request in flight.
        let mut pending = BTreeSet::new();
        let mut next_piece = 0;
        let chunker = Chunker::new(lines, self.body_bytes).not_counting(uncounted).joining(&plan.layout);
        // The chunker is either idle or reading. It is dropped at the end of the input, and if a failure interrupts its read.
        let mut idle = Some(chunker.cutting_before(&self.arguments.cuts));
        let mut reading: Option<BoxFuture<'static, Cut>> = None;
        let mut is_interrupted = self.stop.as_ref().is_some_and(Stop::is_set);
        let mut grace = pin!(self.grace());
        let connections = self.arguments.connections();
        loop {
            // Tell the prepared bodies which of them may be sent now.
            let now = Turn { last_piece: self.last_piece(ledger), has_failed: failure.is_some() };
            turn.send_if_modified(|turn| std::mem::replace(turn, now) != now);

            // Read the next piece if there is room for its request. The run ends when there is nothing left to wait for.
            // Pieces that need no request finish early, and keep their rejected lines in memory until the earlier ones have finished.
            let has_room = in_flight.len() < connections && next_piece <= ledger.last_sendable() + connections as u64;
            if has_room
                && failure.is_none()
                && let Some(chunker) = idle.take()
            {
                reading = Some(self.cut(chunker));
            }
            if reading.is_none() && in_flight.is_empty() {
                break;
            }

            // Wait for a piece, a response, a signal, or the end of the grace period. Lines from a pipe cannot be read again, so when a
            // service manager stops the command, they are retried until `--timeout`.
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
                                let position = position.load(Ordering::Relaxed);
                                in_flight.push(self.send(number, body, &plan.layout, position, turn.subscribe()));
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

            // After a failure, only the requests in flight are awaited, because a read from a pipe may never return.
            if failure.is_some() {
                reading = None;
            }
        }
        assert!(pending.is_empty(), "the requests from lines {pending:?} have no result");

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

    /// Whether this is the first large body, and the user did not choose that size. See [`Abort::NeedsSmallBodies`].
    fn may_fall_back(&self, piece: u64) -> bool {
        piece == 0 && self.body_bytes == LARGE_BODY_BYTES && self.arguments.body_bytes.is_none()
    }

    /// The last piece that may be sent now.
    ///
    /// The first events of a file go alone. If the file was sent before in other bodies, they are rejected before any other can count.
    /// Another version may cut generated lines differently from any body on, so these go one by one for as long as they are duplicates.
    fn last_piece(&self, ledger: &Ledger) -> u64 {
        let is_first = ledger.totals.accepted + ledger.totals.duplicate == 0;
        let may_repeat = self.is_of_content || self.arguments.producer.is_some();
        let is_alone = (is_first && (may_repeat || self.is_large_file))
            || (self.is_generated && may_repeat && ledger.totals.accepted == 0);
        if is_alone { ledger.first_open() } else { ledger.last_sendable() }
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

    async fn send(
        &self,
        piece: u64,
        body: Body,
        layout: &Layout,
        position: u64,
        mut turn: watch::Receiver<Turn>,
    ) -> Done {
        let (prepared, contents) = self.sender.prepare_counting(body.bytes.clone(), layout).await;
        let is_its_turn = turn
            .wait_for(|turn| piece <= turn.last_piece || turn.has_failed)
            .await
            .is_ok_and(|turn| piece <= turn.last_piece);
        if !is_its_turn {
            return Done { piece, body, position, result: None };
        }
        let result = match self.may_fall_back(piece) {
            true => self.sender.send(piece, prepared, layout).await,
            false => halves::send(self.sender, piece, prepared, &body.bytes, layout).await,
        };
        let result = result.map(|receipt| {
            let contents = contents.without_rejected(&receipt, &body.bytes, layout);
            (receipt, contents)
        });
        Done { piece, body, position, result: Some(result) }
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
            // The boundaries of the earlier bodies are no longer known.
            if piece.first_line() < *first {
                return Ok(None);
            }
            (*next..*resume_at).for_each(|skipped| drop(ledger.leave_out(skipped)));
            *next = (*next).max(*resume_at);
        }
        let number = std::mem::replace(next, *next + 1);
        ledger.cut(number, piece.first_line()..chunker.next_line(), chunker.is_cut_by_time() || self.is_generated);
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

    /// Handles the response to a body.
    fn end(
        &self,
        Done { piece, body, position, result }: Done,
        ledger: &mut Ledger,
        report: &mut Report,
    ) -> Result<(), Abort> {
        let error = match result {
            None => return Ok(()),
            Some(Ok((receipt, contents))) => {
                report.footprint.add(&contents);
                report.lost_hours.add(&receipt.losses);
                report.contents.add(contents.without_duplicates(&receipt));
                return Ok(report.acknowledge(piece, &body, receipt, position, ledger)?);
            }
            Some(Err(error)) => error,
        };
        let is_sequence_rejected = matches!(&error, Error::Refused(response) if response.code.starts_with("sequence_"));
        let is_too_large = matches!(&error, Error::Refused(response) if response.status == 413);
        if (is_sequence_rejected || is_too_large) && self.may_fall_back(piece) {
            return Err(Abort::NeedsSmallBodies);
        }
        if matches!(&error, Error::Refused(response) if response.code == "sequence_expired") {
            let message = format!(
                "{} was sent before, but the cluster no longer remembers which of its requests were counted (sequence_expired). \
                 Nothing has counted twice. If that run did not finish, erase its events, and then send the input with {}.",
                self.name,
                if self.is_of_content { "--again" } else { "a new --producer" }
            );
            return Err(Abort::Final(Failure::new(Exit::Failed, message)));
        }
        // A resumed run would get the same response.
        if matches!(&error, Error::Refused(response) if response.code == "partly_refused") {
            let message = format!(
                "a part of {} was sent before, and only some partitions still remember that (partly_refused). Erase the events of \
                 both runs, and then send the input with {}.",
                self.name,
                if self.is_of_content { "--again" } else { "a new --producer" }
            );
            return Err(Abort::Final(Failure::new(Exit::Failed, message)));
        }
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
                let hint = "This producer ID was already used for other requests. Pass a new --producer. If that run had the \
                            same input, a new ID would count events twice: use its version of Hourmark and its --body-bytes \
                            instead. A large file without --producer is sent with --body-bytes 16MiB.";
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
            fields.flags() + &fields.template_flags()
        )
    }

    /// Returns the flags that reproduce the same requests from the same input. `resume` has the flags that select the first request.
    pub fn same_requests(&self, resume: &str) -> String {
        let format = if self.arguments.body_format == Some(BodyFormat::Binary) { " --format binary" } else { "" };
        let lines =
            self.arguments.lines.as_ref().map_or(String::new(), |lines| format!(" --lines {}", quoted(&lines.text)));
        let producer = quoted(&self.sender.producer);
        format!("--producer {producer}{resume} --body-bytes {}{format}{lines}", self.body_bytes)
    }
}
