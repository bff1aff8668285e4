//! The arguments of `hourmark send`, their checks, and the defaults that depend on the input.

use crate::chunk::LARGE_BODY_BYTES;
use crate::fields::Fields;
use crate::input::Input;
use crate::lines::Selected;
use crate::sender::{Compression, Sender};
use crate::{encode, tasks};
use hourmark_client::Client;
use hourmark_console::body_format::BodyFormat;
use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::Output;
use hourmark_console::process::cores;
use hourmark_model::domain::{ProducerId, format_bytes, parse_bytes};
use hourmark_model::format::WEIGHTED_BATCH_BYTES_MAX;
use std::cell::Cell;
use std::path::{Path, PathBuf};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

/// The default of `--body-bytes`. Clusters know files by bodies of this size, so it must not change.
pub const BODY_BYTES: usize = 1 << 20;

/// The largest body that is not [large](LARGE_BODY_BYTES). Every node accepts it as NDJSON, whatever its `body_bytes_max` is.
const SMALL_BODY_BYTES_MAX: usize = 8 << 20;

/// Files from this length on are sent in large bodies. Smaller ones would not gain much.
pub const LARGE_FILE_BYTES: u64 = 16 << 20;

/// Send events from files, stdin or a growing log
///
/// The format is detected from the content: NDJSON as in the example below, other JSON, CSV, Parquet,
/// JMeter, k6, Gatling and Locust results, HAR, access logs, logfmt, container logs and traces. Input can be compressed with gzip or zstd.
/// Use --dry-run to check how a file is read.
///
/// Failed requests are retried, on the next server if there are several, and each event still counts once. The numbers of accepted,
/// duplicate and rejected events go to stdout. Rejected lines are reported on stderr, and make the exit code 1.
///
/// If you send an unchanged file again, or one that was dropped on the dashboard, its events are not counted twice. A file that has
/// grown since, or whose rejected lines were corrected, is rejected. Neither applies to input from a pipe.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Event format:
  {\"app_id\":\"cart\",\"timestamp\":\"2026-11-22T20:15:03Z\",\"response_time_ms\":12.75}
  Optional fields: route, method, status, error, labels

Examples:
  hourmark send events.ndjson
  # Show the first events, without a server
  hourmark send --dry-run access.log
  hourmark send results.jtl more-results.jtl.gz
  # From a pipe, with failover between two nodes
  zcat logs-*.gz | hourmark send --server 10.0.0.5:3600,10.0.0.6:3600
  # Save the reasons for rejected lines
  hourmark send events.ndjson.zst --rejects rejected.ndjson -o json
  # Name the columns of a CSV file
  hourmark send export.csv --app Service --value Took --unit s --tz Asia/Tokyo
  # Follow a log, like tail -F
  hourmark send --follow /var/log/nginx/access.log --fixed-app shop

If a run fails or is interrupted, the command prints how to resume without counting any event twice.")]
pub struct Arguments {
    /// Input files, or - for stdin [default: stdin]
    #[arg(value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) connection: Connection,
    #[command(flatten)]
    pub(crate) output: Output,
    /// Show the format and the first events as they would be read, and send nothing
    #[arg(long, conflicts_with_all = ["follow", "lines", "resume_at", "rejects", "rejected_lines"])]
    pub(crate) dry_run: bool,
    /// Write the line number, error code and message of each rejected line to this file as NDJSON, instead of to stderr
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub(crate) rejects: Option<PathBuf>,
    /// Copy the rejected lines to this file, so that you can fix and send them separately
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub(crate) rejected_lines: Option<PathBuf>,
    /// Keep sending FILE as it grows, until interrupted. Each line counts once, even across log rotation and restarts
    #[arg(long, requires = "files", conflicts_with_all = ["producer", "lines", "body_bytes", "connections"])]
    pub(crate) follow: bool,
    /// File in which --follow saves its position [default: a file in ~/.local/state/hourmark]
    #[arg(long, value_name = "FILE", requires = "follow", value_hint = clap::ValueHint::FilePath)]
    pub(crate) state: Option<PathBuf>,
    /// Give up after this long without progress
    #[arg(long, value_name = "DURATION", default_value = "60s")]
    pub(crate) timeout: Timeout,
    /// Number of requests that are prepared or in flight at a time. At most 8 of them are in flight [default: the number of cores plus 4, at most 16]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..=256))]
    connections: Option<u16>,
    /// Amount of input per request, before encoding and compression [default: 1MiB, or 16MiB for a file of 16MiB or more]
    #[arg(long, value_name = "SIZE", value_parser = body_bytes)]
    pub(crate) body_bytes: Option<usize>,
    /// Request format for NDJSON input. Binary batches are about a tenth of the size [default: ndjson, or binary for 16MiB per request]
    #[arg(long = "format", value_name = "FORMAT", value_enum)]
    pub(crate) body_format: Option<BodyFormat>,
    /// Compress requests, which saves network traffic but costs CPU time on both sides
    #[arg(long, value_name = "METHOD", value_enum, default_value_t = Compression::None)]
    compress: Compression,
    /// Producer ID. The same input with the same ID counts once [default: derived from the file's content]
    #[arg(long, value_name = "ID", value_parser = producer)]
    pub(crate) producer: Option<ProducerId>,
    /// Resume a failed run at this request number
    #[arg(long, value_name = "NUMBER", default_value_t = 0, requires = "producer")]
    pub(crate) resume_at: u64,
    /// With --resume-at: the first line of each request, as printed by the failed run
    #[arg(long, value_name = "LINES", value_delimiter = ',', requires = "resume_at")]
    pub(crate) cuts: Vec<u64>,
    /// Count the file even if it or its beginning was sent before, for example after erasing its events
    #[arg(long, conflicts_with = "producer")]
    pub(crate) again: bool,
    /// Send only these lines, for example after fixing them: 3,17-20, or @FILE for the lines listed in a --rejects file
    #[arg(long, value_name = "NUMBERS")]
    pub(crate) lines: Option<Selected>,
    #[command(flatten)]
    pub(crate) fields: Fields,
}

fn body_bytes(text: &str) -> Result<usize, String> {
    let bytes =
        parse_bytes(text).filter(|bytes| (1..=SMALL_BODY_BYTES_MAX).contains(bytes) || *bytes == LARGE_BODY_BYTES);
    bytes.ok_or_else(|| "expected a size from 1B to 8MiB, such as 256KiB, or exactly 16MiB".into())
}

fn producer(text: &str) -> Result<ProducerId, String> {
    // Blanks at the ends of a header's value are lost.
    let producer = ProducerId::new(text).filter(|_| text.trim() == text);
    producer.ok_or_else(|| "expected 1 to 256 bytes, without control characters or leading and trailing spaces".into())
}

impl Arguments {
    /// Rejects the invalid arguments that clap cannot detect.
    pub(crate) fn check(&self) -> Outcome {
        let max = encode::LINES_BYTES_MAX;
        if self.body_format == Some(BodyFormat::Binary) && self.is_body_too_large_for_batch() {
            let why =
                format!("with --format binary, --body-bytes must be at most {}, or exactly 16MiB", format_bytes(max));
            return Err(Failure::new(Exit::Usage, why));
        }
        if self.body_format == Some(BodyFormat::Ndjson) && self.body_bytes == Some(LARGE_BODY_BYTES) {
            return Err(Failure::new(Exit::Usage, "with --format ndjson, --body-bytes must be at most 8MiB"));
        }
        let for_one = [
            ("--follow", self.follow),
            ("--producer", self.producer.is_some()),
            ("--lines", self.lines.is_some()),
            ("--rejected-lines", self.rejected_lines.is_some()),
        ];
        if let Some((flag, _)) = for_one.iter().find(|(_, is_given)| *is_given && self.files.len() > 1) {
            return Err(Failure::new(Exit::Usage, format!("{flag} works with only one file at a time")));
        }
        if !self.cuts.is_sorted_by(|one, next| one < next) {
            return Err(Failure::new(Exit::Usage, "the numbers in --cuts must be in ascending order"));
        }
        // Check all files before sending any, so that a misspelled name does not leave a partial import.
        let named = self.files.iter().filter(|path| *path != Path::new("-"));
        match named.filter_map(|path| Some((path, path.metadata().err()?))).next() {
            Some((path, error)) if !self.follow => {
                Err(Failure::new(Exit::Usage, format!("cannot open {}: {error}", path.display())))
            }
            _ if self.follow && self.files[0] == Path::new("-") => {
                Err(Failure::new(Exit::Usage, "--follow requires a file; to stream from a pipe, remove --follow"))
            }
            _ => Ok(()),
        }
    }

    /// Returns the producer for the lines that are sent of a file with this producer.
    pub(crate) fn for_selected_lines(&self, producer: &str) -> String {
        match &self.lines {
            Some(Selected { lines, .. }) => format!("{producer}-{:016x}", xxh3_64(lines.to_string().as_bytes())),
            None => producer.to_owned(),
        }
    }

    pub(crate) fn is_body_too_large_for_batch(&self) -> bool {
        self.body_bytes.is_some_and(|bytes| bytes > encode::LINES_BYTES_MAX && bytes != LARGE_BODY_BYTES)
    }

    /// The amount of `input` in a request.
    pub(crate) fn body_bytes_for(&self, input: &Input) -> usize {
        // Falling back to small bodies needs a first request that goes alone and has events.
        let may_be_large = input.length >= Some(LARGE_FILE_BYTES)
            && input.plan.has_event
            && self.producer.is_none()
            && self.lines.is_none()
            && !input.plan.layout.has_weights()
            && self.body_format != Some(BodyFormat::Ndjson);
        let body_bytes = self.body_bytes.unwrap_or(if may_be_large { LARGE_BODY_BYTES } else { BODY_BYTES });
        // A batch with weights has a lower limit, and is smaller than its lines. A format's own weights must not move the cuts, because
        // older versions did not read them.
        if self.fields.weight_field.is_some() { body_bytes.min(WEIGHTED_BATCH_BYTES_MAX) } else { body_bytes }
    }

    /// The number of bodies that are parsed or in flight at a time. Each core parses one, while four wait for the cluster.
    pub(crate) fn connections(&self) -> usize {
        self.connections.map_or_else(|| (cores() + 4).min(16), usize::from)
    }

    /// Returns what sends the bodies of this producer.
    pub(crate) fn sender<'a>(&self, client: &'a Client, producer: String, body_bytes: usize) -> Sender<'a> {
        let usual = if body_bytes == LARGE_BODY_BYTES { BodyFormat::Binary } else { BodyFormat::Ndjson };
        let (format, compression, timeout) = (self.body_format.unwrap_or(usual), self.compress, self.timeout.duration);
        Sender {
            client,
            producer,
            format,
            compression,
            timeout,
            progressed_at: Cell::new(Instant::now()),
            tasks: tasks(),
        }
    }
}
