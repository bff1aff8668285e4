//! Builds a request from lines, sends it, and returns the receipt for those lines.

use super::chunk::LINES_MAX;
use super::contents::Contents;
use super::encode::{Encoded, encode};
use bytes::Bytes;
use cluster_base::environment::Tasks;
use hourmark_client::{Client, Error, ErrorResponse, Events, Receipt};
use hourmark_console::body_format::BodyFormat;
use hourmark_model::format::{Batch, Overflow};
use hourmark_readers::{Layout, LostLines};
use std::cell::Cell;
use std::io::{self, Write as _};
use std::time::Duration;
use tokio::time::Instant;

/// The text that follows the record's name in the readers' warnings about left-out records.
const LEFT_OUT_WARNING: &str = "s are left out: ";

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Compression {
    None,
    Gzip,
    Zstd,
}

/// Sends one body and waits for its receipt.
#[derive(Clone)]
pub struct Sender<'a> {
    pub client: &'a Client,
    pub producer: String,
    /// The request format for native input without weights. All other input is sent as batches.
    pub format: BodyFormat,
    pub compression: Compression,
    pub timeout: Duration,
    /// When the last response arrived, or when the first body after an idle period was sent. The timeout counts from here.
    pub progressed_at: Cell<Instant>,
    pub tasks: Tasks,
}

/// The body of a request.
pub struct Prepared {
    pub bytes: Bytes,
    pub format: BodyFormat,
    encoded: Option<Encoded>,
}

impl Prepared {
    /// Encodes lines as a batch, for a follower, which cannot halve them.
    pub fn batch(lines: Bytes, layout: Layout) -> Prepared {
        Prepared::of(encode(lines, layout, Overflow::Merge).0)
    }

    fn lines(lines: Bytes) -> Prepared {
        Prepared { bytes: lines, format: BodyFormat::Ndjson, encoded: None }
    }

    fn of(encoded: Encoded) -> Prepared {
        Prepared { bytes: encoded.body(), format: BodyFormat::Binary, encoded: Some(encoded) }
    }

    /// Translates the receipt for the request into a receipt for the lines.
    pub fn receipt(self, receipt: Receipt) -> Result<Receipt, Error> {
        let Some(encoded) = self.encoded else { return Ok(receipt) };
        encoded.receipt(receipt).ok_or_else(|| Error::Foreign {
            server: "the server".into(),
            why: "the response does not match the batch that was sent".into(),
        })
    }
}

impl Sender<'_> {
    /// Makes the request for some lines.
    pub async fn prepare(&self, lines: Bytes, layout: &Layout) -> Prepared {
        if self.sends_lines(layout) {
            return Prepared::lines(lines);
        }
        let layout = layout.clone();
        self.tasks.in_turn(move || Prepared::batch(lines, layout)).await
    }

    /// Like [`Sender::prepare`], and counts what the lines contain. A batch keeps all routes and labels, so it may be too large.
    pub async fn prepare_counting(&self, lines: Bytes, layout: &Layout) -> (Prepared, Contents) {
        let sends_lines = self.sends_lines(layout);
        let layout = layout.clone();
        let prepare = move || {
            let (mut encoded, contents) = encode(lines.clone(), layout, Overflow::Exceed);
            // The summary reports these with their counts.
            encoded.warnings.retain(|warning| !warning.contains(LEFT_OUT_WARNING));
            (if sends_lines { Prepared::lines(lines) } else { Prepared::of(encoded) }, contents)
        };
        self.tasks.in_turn(prepare).await
    }

    /// Sends prepared lines. The receipt is the same whether they go as they are or as a batch.
    pub async fn send(&self, sequence: u64, mut prepared: Prepared, layout: &Layout) -> Result<Receipt, Error> {
        // Other layouts send an empty batch, too: its sequence tells a run with other bodies that the file was sent before.
        let receipt = match prepared.encoded.take_if(|_| prepared.bytes.is_empty() && layout.is_usual()) {
            Some(encoded) => encoded.without_events(),
            None => match self.offer(sequence, prepared.bytes.clone(), prepared.format).await? {
                Ok(receipt) => prepared.receipt(receipt)?,
                Err(response) => self.repeat_legacy(sequence, prepared, response).await?,
            },
        };
        self.progressed_at.set(Instant::now());
        Ok(receipt)
    }

    /// Returns the error for a rejected request, unless its sequence number belongs to the [legacy](Layout::legacy) batch of its lines.
    async fn repeat_legacy(
        &self,
        sequence: u64,
        rejected: Prepared,
        response: Box<ErrorResponse>,
    ) -> Result<Receipt, Error> {
        let legacy = match rejected.encoded.filter(|_| response.code == "sequence_reused") {
            Some(encoded) => self.tasks.in_turn(move || encoded.legacy()).await,
            None => None,
        };
        let legacy = Prepared::of(legacy.ok_or(Error::Refused(response))?);
        let receipt = self.request(sequence, legacy.bytes.clone(), legacy.format).await?;
        legacy.receipt(receipt)
    }

    fn sends_lines(&self, layout: &Layout) -> bool {
        layout.is_default() && self.format == BodyFormat::Ndjson
    }

    pub async fn request(&self, sequence: u64, body: Bytes, format: BodyFormat) -> Result<Receipt, Error> {
        self.offer(sequence, body, format).await?.map_err(Error::Refused)
    }

    /// Like [`Sender::request`], with [`Client::offer`].
    pub async fn offer(
        &self,
        sequence: u64,
        mut body: Bytes,
        format: BodyFormat,
    ) -> Result<Result<Receipt, Box<ErrorResponse>>, Error> {
        let (losses, batch) = LostLines::split(&body);
        if format == BodyFormat::Binary && !losses.is_empty() {
            match self.post(sequence, body, "application/vnd.hourmark.batch.losses; routes=named").await? {
                // A node of 0.8.0 stores no losses, and has left the sequence number unused.
                Err(rejection) if rejection.code == "unsupported_media_type" => body = batch,
                response => return Ok(response),
            }
        }
        let media_type = match format {
            // The node must not take the literal parts of templates for IDs.
            BodyFormat::Binary if Batch::has_annotations(&body) => "application/vnd.hourmark.batch.v3; routes=named",
            BodyFormat::Binary if Batch::has_labels(&body) => "application/vnd.hourmark.batch.v2.labels; routes=named",
            BodyFormat::Binary if Batch::has_details(&body) => "application/vnd.hourmark.batch.v2; routes=named",
            _ => format.media_type(),
        };
        self.post(sequence, body, media_type).await
    }

    async fn post(
        &self,
        sequence: u64,
        body: Bytes,
        media_type: &'static str,
    ) -> Result<Result<Receipt, Box<ErrorResponse>>, Error> {
        let (body, encoding) = self.compress(body).await;
        let events = Events { body, media_type, encoding, producer: &self.producer, sequence, errors_max: LINES_MAX };
        self.client.offer(&events, || self.progressed_at.get() + self.timeout).await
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
