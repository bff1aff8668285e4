//! `hourmark send`: sends a file or a stream of events to a cluster, which counts each exactly once.
//!
//! ```text
//!   Source ── Chunker ── bodies ── (batches) ──▶ up to `--connections` requests at a time ──▶ Ledger ──▶ Report
//! ```
//!
//! All requests have the same producer, and the position of their body in the input as sequence. So a request whose answer
//! was lost can be sent again, to any server, and counts once. The same holds for a whole run that is repeated with the same
//! `--producer`. That of a file comes from its content, so a file that is sent twice counts once.

mod advice;
mod chunk;
mod encode;
mod ledger;
mod lines;
mod report;
mod source;

pub use chunk::{Chunker, Piece};
pub use source::Source;

use super::body_format::BodyFormat;
use super::connection::{Connection, timeout};
use super::failure::{Exit, Failure, Outcome};
use super::output::{self, Output};
use super::process::{quoted, tell};
use super::signals::Signals;
use bytes::Bytes;
use chunk::{Body, LINES_MAX};
use cluster::environment::{Entropy as _, SystemEntropy, Tasks, ThreadPool};
use encode::encode;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use hourmark::client::{Client, Error, Events, LineError, Receipt};
use hourmark::domain::{ProducerId, format_bytes, parse_bytes};
use ledger::{Ledger, Totals};
use lines::Selected;
use report::Report;
use std::cell::Cell;
use std::io::{self, IsTerminal as _, Read, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

/// Send events from a file or stdin
///
/// The input is NDJSON, one event per line as in the example below, plain or compressed with gzip or zstd.
///
/// Requests without an answer are sent again, to the next server if there are several, until --timeout has passed
/// without progress; each event counts once all the same. Prints accepted, duplicate (counted before) and rejected on
/// stdout; rejected lines go to stderr with number and reason, and the exit code is 1 if there are any.
///
/// A file that the same user has sent before, unchanged, is recognised and not counted twice. Input from a pipe is not.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
An event:
  {\"app_id\": \"checkout\", \"timestamp\": \"2026-11-22T20:15:03.123Z\", \"response_time_ms\": 12.75}

Examples:
  hourmark send events.ndjson
  zcat logs-*.gz | hourmark send --server http://10.0.0.5:3600 --server http://10.0.0.6:3600
  hourmark send events.ndjson.zst --rejects rejected.ndjson -o json
  hourmark send events.ndjson --format binary

After a run that failed midway, the message tells how to go on without counting anything twice.")]
pub struct Arguments {
    /// The file; - or nothing is stdin
    #[arg(value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    file: Option<PathBuf>,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
    /// Write rejected lines here instead of stderr, as JSON lines of line, code and message
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    rejects: Option<PathBuf>,
    /// Give up after this long without progress
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = timeout)]
    timeout: Duration,
    /// Requests in flight at once
    #[arg(long, value_name = "NUMBER", default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..=256))]
    connections: u16,
    /// Lines of one request, in bytes before they are encoded or compressed; fewer send live input sooner
    #[arg(long, value_name = "SIZE", default_value = "1MiB", value_parser = body_bytes)]
    body_bytes: usize,
    /// How bodies are written: as the lines they are, or as columnar batches, a tenth of the bytes
    #[arg(long = "format", value_name = "FORMAT", value_enum, default_value_t = BodyFormat::Ndjson)]
    body_format: BodyFormat,
    /// Compress bodies: this saves network traffic and costs CPU time on both sides
    #[arg(long, value_name = "HOW", value_enum, default_value_t = Compression::None)]
    compress: Compression,
    /// Identity of this run; the same input under the same identity counts once [default: from the file's content]
    #[arg(long, value_name = "ID", value_parser = producer)]
    producer: Option<ProducerId>,
    /// Skip the bodies before this one, to continue a run that failed midway
    #[arg(long, value_name = "NUMBER", default_value_t = 0, requires = "producer")]
    resume_at: u64,
    /// Count the file even if it was sent before, as after it was erased
    #[arg(long, conflicts_with = "producer")]
    again: bool,
    /// Send only these lines, such as 3,17-20, once they are mended; @FILE: those that --rejects wrote there
    #[arg(long, value_name = "NUMBERS")]
    lines: Option<Selected>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Compression {
    None,
    Gzip,
    Zstd,
}

/// Parses a size that every node accepts, whatever its `body_bytes_max` is.
fn body_bytes(text: &str) -> Result<usize, String> {
    let bytes = parse_bytes(text).filter(|bytes| (1..=8 << 20).contains(bytes));
    bytes.ok_or_else(|| "takes a size from 1B to 8MiB, such as 256KiB".into())
}

fn producer(text: &str) -> Result<ProducerId, String> {
    // Blanks at the ends of a header's value are lost.
    let producer = ProducerId::new(text).filter(|_| text.trim() == text);
    producer.ok_or_else(|| "takes 1 to 256 bytes without control characters, and no blank at either end".into())
}

/// Sends the whole input and prints the totals.
pub async fn run(arguments: &Arguments) -> Outcome {
    let max = encode::LINES_BYTES_MAX;
    if arguments.body_format == BodyFormat::Binary && arguments.body_bytes > max {
        return Err(Failure::new(
            Exit::Usage,
            format!("--format binary takes --body-bytes up to {}: that fits a batch for sure", format_bytes(max)),
        ));
    }
    let path = arguments.file.as_deref();
    let name = path.map_or("stdin".into(), |path| path.display().to_string());
    let client = arguments.connection.client()?;
    if path.is_none() && io::stdin().is_terminal() {
        tell("reading events from the terminal, one per line; end with Ctrl-D");
    }
    let source = Source::open(path).map_err(|error| Failure::new(Exit::Usage, format!("opening {name}: {error}")))?;
    let mut report = Report::new(source.length, arguments.rejects.as_deref())?;
    let file = path.filter(|_| source.length.is_some());
    let of_content = file.filter(|_| arguments.producer.is_none()).map(producer_of).transpose();
    let whole = of_content.map_err(|error| Failure::io(format!("reading {name}"), &error))?;
    let of_content = whole.clone().filter(|_| !arguments.again).map(|whole| match &arguments.lines {
        Some(Selected { lines, .. }) => format!("{whole}-{:016x}", xxh3_64(lines.to_string().as_bytes())),
        None => whole,
    });
    let is_of_content = of_content.is_some();
    let named = arguments.producer.as_ref().map(|producer| producer.as_str().to_owned());
    let producer = named.or(of_content).unwrap_or_else(|| format!("send-{:032x}", SystemEntropy.next_u128()));
    let sender = Sender {
        client,
        producer,
        format: arguments.body_format,
        compression: arguments.compress,
        timeout: arguments.timeout,
        progressed_at: Cell::new(Instant::now()),
        tasks: Tasks::new(Arc::new(ThreadPool::default())),
    };
    let mut ledger = Ledger::default();
    let flow = Flow { sender: &sender, arguments, input: &name, is_of_content };
    let failure = flow.run(source, &mut ledger, &mut report).await.err();
    report.refused(&ledger.remaining())?;
    let in_file = arguments.rejects.as_ref().map(|path| quoted(&format!("@{}", path.display())));
    let refused = report.refused_lines().map(|lines| lines.to_string()).or(in_file);
    let refused = refused.filter(|_| ledger.unlisted == 0 && arguments.resume_at == 0);
    let (is_any_refused_for_time, same_requests) = (report.is_any_refused_for_time(), flow.same_requests(None));
    output::print(&report.finish(&ledger, &sender.producer, arguments.output.format())?)?;
    if let Some(failure) = failure {
        if !failure.message.ends_with(SENT_BEFORE) {
            tell(flow.how_to_continue(&ledger));
        }
        return Err(failure);
    }
    if arguments.lines.is_some() && ledger.totals == Totals::default() {
        return Err(Failure::new(Exit::Usage, format!("{name} has none of the lines that --lines names")));
    }
    if let Some(producer) = whole.filter(|whole| *whole != sender.producer && ledger.totals.accepted > 0) {
        // Uses up the first sequence of the file's own producer, so that the file is recognised although it came under another one.
        // A refusal means that it is used already.
        let _ = Sender { producer, ..sender }.request(0, Bytes::new()).await;
    }
    let run = advice::Run {
        file,
        servers: arguments.connection.flags(),
        same_requests,
        is_selected: arguments.lines.is_some(),
        is_resumed: arguments.resume_at > 0,
        totals: &ledger.totals,
        refused,
        is_any_refused_for_time,
    };
    run.advice().into_iter().for_each(tell);
    if ledger.totals.rejected > 0 { Err(Failure::reported(Exit::Failed)) } else { Ok(()) }
}

/// What a refused sequence means if the producer comes from the file's content.
const SENT_BEFORE: &str = "\nThis file was sent before, at least in part, and is not counted twice. To complete a run that failed, \
    repeat its --format and --body-bytes. --again counts all of it once more: first take back what has counted, with \
    `hourmark erase --file`";

/// The producer by which the cluster recognises a file that this user sends again.
fn producer_of(file: &Path) -> io::Result<String> {
    Ok(format!("file-{:032x}", source::fingerprint(file, &std::env::var("USER").unwrap_or_default())?))
}

/// Sends one body and waits for its receipt.
struct Sender {
    client: Client,
    producer: String,
    format: BodyFormat,
    compression: Compression,
    timeout: Duration,
    /// When a body was last answered, or when the first one was sent after a time without any. The timeout counts from here.
    progressed_at: Cell<Instant>,
    tasks: Tasks,
}

/// A body and the answer to it.
struct Done {
    piece: u64,
    first_line: u64,
    last_line: u64,
    bytes: u64,
    /// Position in the input at the end of this body, in bytes.
    position: u64,
    result: Result<Receipt, Error>,
}

impl Sender {
    async fn send(&self, piece: u64, position: u64, body: Body) -> Done {
        let Body { bytes, first_line, lines } = body;
        let last_line = first_line + lines.saturating_sub(1);
        let length = bytes.len() as u64;
        let result = match self.format {
            BodyFormat::Ndjson => self.request(piece, bytes).await,
            BodyFormat::Binary => self.send_batch(piece, bytes).await,
        };
        if result.is_ok() {
            self.progressed_at.set(Instant::now());
        }
        Done { piece, first_line, last_line, bytes: length, position, result }
    }

    /// Encodes lines as a batch and sends it. The receipt is the same as for the lines themselves.
    async fn send_batch(&self, piece: u64, lines: Bytes) -> Result<Receipt, Error> {
        let encoded = self.tasks.blocking(move || encode(lines)).await;
        if encoded.batch.is_empty() {
            return Ok(encoded.without_events());
        }
        let receipt = self.request(piece, encoded.batch.clone()).await?;
        encoded.receipt(receipt).ok_or_else(|| Error::Foreign {
            server: "a server".into(),
            why: "its receipt is not about the events of the batch that was sent".into(),
        })
    }

    async fn request(&self, piece: u64, body: Bytes) -> Result<Receipt, Error> {
        let (body, encoding) = self.compress(body).await;
        let events = Events {
            body,
            media_type: self.format.media_type(),
            encoding,
            producer: &self.producer,
            sequence: piece,
            errors_max: LINES_MAX,
        };
        self.client.send(&events, || self.progressed_at.get() + self.timeout).await
    }

    async fn compress(&self, body: Bytes) -> (Bytes, Option<&'static str>) {
        let compress: fn(&[u8]) -> io::Result<Vec<u8>> = match self.compression {
            Compression::None => return (body, None),
            Compression::Gzip => gzip,
            Compression::Zstd => |body| zstd::bulk::compress(body, 1),
        };
        let encoding = if self.compression == Compression::Gzip { "gzip" } else { "zstd" };
        let compressed = self.tasks.blocking(move || compress(&body)).await;
        (compressed.expect("compression into memory cannot fail").into(), Some(encoding))
    }
}

fn gzip(body: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(body)?;
    encoder.finish()
}

/// The chunker and the piece that it has cut. The chunker moves to a thread that may block, and back.
type Cut = (Chunker<Box<dyn Read + Send>>, io::Result<Option<Piece>>);

/// Sends a whole input.
struct Flow<'a> {
    sender: &'a Sender,
    arguments: &'a Arguments,
    input: &'a str,
    /// Whether the producer comes from the file's content.
    is_of_content: bool,
}

impl Flow<'_> {
    /// Reads and sends until the end of the input or the first failure, and then waits for the requests in progress.
    async fn run(&self, source: Source, ledger: &mut Ledger, report: &mut Report) -> Outcome {
        let position = source.position;
        let mut signals = Signals::new()?;
        let mut failure = None;
        let mut in_flight = FuturesUnordered::new();
        let mut next_piece = 0;
        let mut idle = Some(Chunker::new(source.reader, self.arguments.body_bytes));
        let mut reading: Option<BoxFuture<'static, Cut>> = None;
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
            tokio::select! {
                (chunker, piece) = async { reading.as_mut().expect("checked by the branch").await }, if reading.is_some() => {
                    reading = None;
                    match piece {
                        Ok(None) => continue,
                        Ok(Some(piece)) => {
                            let begun = self.begin(next_piece, piece, &position, ledger, report)?;
                            if let Some((body, position)) = begun {
                                if in_flight.is_empty() {
                                    self.sender.progressed_at.set(Instant::now());
                                }
                                in_flight.push(self.sender.send(next_piece, position, body));
                            }
                            next_piece += 1;
                            idle = Some(chunker);
                        }
                        Err(error) => { failure.get_or_insert(Failure::io(format!("reading {}", self.input), &error)); }
                    }
                }
                Some(done) = in_flight.next() => {
                    if let Err(failed) = self.end(done, ledger, report) {
                        failure.get_or_insert(failed);
                    }
                }
                () = signals.next() => {
                    if failure.is_some() {
                        break;
                    }
                    failure = Some(Failure::new(Exit::Failed, "interrupted"));
                }
            }
            if failure.is_some() {
                reading = None;
            }
        }
        failure.map_or(Ok(()), Err)
    }

    /// The first body of a file goes alone. If the file was sent before in other bodies, it is refused before any other can count.
    fn connections(&self, ledger: &Ledger) -> usize {
        if self.is_of_content && ledger.totals.requests == 0 { 1 } else { self.arguments.connections.into() }
    }

    fn cut(&self, mut chunker: Chunker<Box<dyn Read + Send>>) -> BoxFuture<'static, Cut> {
        let tasks = self.sender.tasks.clone();
        Box::pin(async move {
            let cut = move || {
                let piece = chunker.next();
                (chunker, piece)
            };
            tasks.blocking(cut).await
        })
    }

    /// Handles a new piece. Returns the body to send, with the position in the input behind it, or nothing if it is skipped.
    fn begin(
        &self,
        number: u64,
        piece: Piece,
        position: &AtomicU64,
        ledger: &mut Ledger,
        report: &mut Report,
    ) -> Result<Option<(Body, u64)>, Failure> {
        let piece = match &self.arguments.lines {
            Some(selected) => selected.lines.select(piece),
            None => Some(piece),
        };
        let refused = match piece.filter(|_| number >= self.arguments.resume_at) {
            None => ledger.leave_out(number),
            Some(Piece::Body(body)) => return Ok(Some((body, position.load(Ordering::Relaxed)))),
            Some(Piece::TooLong(line)) => {
                let message = "the line is longer than 1 MiB".to_owned();
                ledger.refuse(number, LineError { line, code: "line_too_long".into(), message })
            }
        };
        report.refused(&refused)?;
        Ok(None)
    }

    /// Handles the answer to a body.
    fn end(&self, done: Done, ledger: &mut Ledger, report: &mut Report) -> Outcome {
        let Done { piece, first_line, last_line, bytes, position, result } = done;
        match result {
            Ok(receipt) => {
                let refused = ledger.answer(piece, first_line, bytes, receipt);
                report.progress(position, &ledger.totals);
                report.refused(&refused)
            }
            Err(error) => {
                let hint = match &error {
                    Error::Refused(refusal) if refusal.code.starts_with("sequence_") && self.is_of_content => {
                        SENT_BEFORE
                    }
                    Error::Refused(refusal) if refusal.code.starts_with("sequence_") => {
                        "\nThe producer is known with other bodies; send other input, or in other bodies, as another --producer"
                    }
                    _ => "",
                };
                // Not [`Exit::Usage`]: no flag is wrong if a node refuses events.
                let is_unavailable = matches!(error, Error::Unavailable { .. } | Error::Unreachable { .. });
                let exit = if is_unavailable { Exit::Unavailable } else { Exit::Failed };
                Err(Failure::new(exit, format!("lines {first_line} to {last_line} of {}: {error}{hint}", self.input)))
            }
        }
    }

    /// Says how to continue after a failure without counting anything twice.
    fn how_to_continue(&self, ledger: &Ledger) -> String {
        let flags = self.same_requests(Some(ledger.first_open()));
        format!("To go on without counting anything twice, send the same input again with\n  {flags}")
    }

    /// The flags with which the same input makes the same requests, from a body on.
    fn same_requests(&self, resume_at: Option<u64>) -> String {
        let format = if self.arguments.body_format == BodyFormat::Binary { " --format binary" } else { "" };
        let lines =
            self.arguments.lines.as_ref().map_or(String::new(), |lines| format!(" --lines {}", quoted(&lines.text)));
        let resume = resume_at.map_or(String::new(), |body| format!(" --resume-at {body}"));
        let producer = quoted(&self.sender.producer);
        format!("--producer {producer}{resume} --body-bytes {}{format}{lines}", self.arguments.body_bytes)
    }
}
