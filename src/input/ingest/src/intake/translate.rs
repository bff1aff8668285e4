//! Detects the format of whatever a client has sent, and submits its events.

use super::source::{Converted, Native, Source, catching_panics};
use super::with_losses::source_of;
use super::{Deduplication, Error, Intake, Receipt};
use crate::admission::Permit;
use crate::body;
use crate::body::{Body, DecompressError};
use bytes::Bytes;
use hourmark_model::domain::{EventTime, RouteKind};
use hourmark_readers::BYTE_ORDER_MARK;
use hourmark_readers::{
    Clock, Encoding, Format, HELD_BYTES_MAX, OptionStyle, Options, PARQUET_MAGIC, Plan, compression_of, has_own_names,
};
use memchr::memmem::Finder;
use std::sync::{Arc, LazyLock};

/// The start of a body in which the names of the usual events are looked for.
const GLANCE_BYTES: usize = 1024;

const FIELDS_OF_BATCH: &str = "field parameters do not apply to a binary batch: send the batch without them";

static OWN_NAMES: LazyLock<[Finder<'static>; 3]> =
    LazyLock::new(|| ["\"app_id\"", "\"timestamp\"", "\"response_time_ms\""].map(Finder::new));

/// What the `Content-Type` of a request says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Declared {
    /// There is none.
    Nothing,
    /// One of the formats that need no translation if their events have the usual names.
    Format(Format),
    /// CSV or TSV.
    Table,
    /// A form: what curl says unless it is told otherwise.
    Form,
    /// A type that says little, or whose bodies are told by their content anyway.
    Other,
}

const TYPES: [(&str, Declared); 14] = [
    ("text/csv", Declared::Table),
    ("application/csv", Declared::Table),
    ("text/tab-separated-values", Declared::Table),
    // What Windows calls a file that ends in .csv.
    ("application/vnd.ms-excel", Declared::Other),
    ("application/x-www-form-urlencoded", Declared::Form),
    ("text/plain", Declared::Other),
    ("text/xml", Declared::Other),
    ("application/xml", Declared::Other),
    ("application/json-seq", Declared::Other),
    ("application/octet-stream", Declared::Other),
    ("application/gzip", Declared::Other),
    ("application/x-gzip", Declared::Other),
    ("application/zstd", Declared::Other),
    ("application/vnd.apache.parquet", Declared::Other),
];

impl Declared {
    /// What a `Content-Type` header says; `None` for a type that is not taken.
    pub fn named(media_type: &str) -> Option<Declared> {
        let essence = || media_type.split(';').next().unwrap_or_default().trim();
        Format::named(media_type).map(Declared::Format).or_else(|| hourmark_readers::look_up(&TYPES, essence()))
    }

    /// The format in which a body is read if nothing else is recognised in it.
    fn format(self) -> Option<Format> {
        match self {
            Declared::Nothing => Some(Format::Lines),
            Declared::Format(format) => Some(format),
            Declared::Table | Declared::Form | Declared::Other => None,
        }
    }
}

/// A body as a client has sent it.
#[derive(Debug)]
pub struct Sent {
    /// Its `Content-Type`.
    pub declared: Declared,
    /// Its `Content-Encoding`.
    pub encoding: Encoding,
    /// Its bytes.
    pub bytes: Bytes,
    /// Whether none of its events may count if one of its lines is rejected.
    pub is_strict: bool,
    /// Whether its sender sends by a timer, and does not mind waiting for a [tick](crate::pace).
    pub is_periodic: bool,
}

/// What is known of a body besides its events.
#[derive(Debug, Default)]
pub struct Translation {
    /// What it was taken for, unless it has the usual events.
    pub read_as: Option<String>,
    /// What it seems to be, if it is read line by line although no line looks like an event.
    pub hint: Option<String>,
    /// See [`Sent::is_strict`].
    pub is_strict: bool,
    /// The times of its first and its last event, if it was declared as [`Declared::Other`]. The sender of such a file may not know them.
    pub times: Option<[EventTime; 2]>,
    /// Whether it has waited for a tick.
    pub is_paced: bool,
}

/// A body whose format is known.
enum Detected {
    Native(Body),
    Converted(Converted),
}

type Detection = (Detected, Permit, Translation);

impl Intake {
    /// Like [`Intake::submit`] for a body in any format. `weight_field`: the field with the weight of each event, if they are sampled.
    /// `route_kind`: what the routes of a native body or a batch are.
    pub async fn detect_and_submit(
        &self,
        route_kind: RouteKind,
        sent: Sent,
        options: Option<Box<Options>>,
        weight_field: Option<String>,
        deduplication: Deduplication,
        permit: Permit,
    ) -> Result<(Receipt, Translation), Error> {
        if weight_field.is_some() && sent.declared == Declared::Format(Format::Batch) {
            return Err(Error::Unread(FIELDS_OF_BATCH.to_owned()));
        }
        let is_periodic = sent.is_periodic;
        let is_file = sent.declared == Declared::Other;
        let fixed_app = options.as_ref().and_then(|options| options.fixed_app.clone());
        let (sent, permit, identity) = self.identify(sent, deduplication, fixed_app, permit).await?;
        let (detected, mut permit, translation) = self.detect(sent, options, permit).await?;
        let source: Arc<dyn Source> = match detected {
            Detected::Native(mut body) => {
                (body, permit) = self.decompress(body, permit).await?;
                source_of(Native { format: body.format, bytes: body.bytes, weight_field, route_kind, is_periodic })
            }
            Detected::Converted(Converted { layout, lines }) => {
                Arc::new(Converted { layout: layout.with_weights(weight_field.as_deref()), lines })
            }
        };
        let checked = self.begin(source, identity, translation.is_strict, permit).await?;
        let times = if is_file { checked.request().times() } else { None };
        let is_paced = checked.is_paced();
        Ok((checked.deliver().await?, Translation { times, is_paced, ..translation }))
    }

    /// Detects the format, off the async threads unless a glance shows that it is native. `permit` must have reserved the body's bytes.
    async fn detect(&self, sent: Sent, options: Option<Box<Options>>, permit: Permit) -> Result<Detection, Error> {
        if let Some(format) = sent.usual_format().filter(|_| options.is_none()) {
            return Ok(sent.unchanged(format, permit, None));
        }
        let intake = self.clone();
        let worker = Box::pin(self.shared.workers.acquire(permit.allowance().key_name())).await;
        Box::pin(worker.run(move || catching_panics(|| intake.detect_now(sent, options.as_deref(), permit)))).await
    }

    fn detect_now(&self, mut sent: Sent, options: Option<&Options>, mut permit: Permit) -> Result<Detection, Error> {
        let bytes_max = self.settings().body_bytes_max;
        sent.bytes = body::decompress(
            sent.bytes,
            std::mem::replace(&mut sent.encoding, Encoding::Identity),
            bytes_max,
            &mut permit,
        )?;
        if sent.declared != Declared::Format(Format::Batch) {
            // A file that is compressed, as opposed to a request.
            let compression = compression_of(&sent.bytes);
            sent.bytes = body::decompress(sent.bytes, compression, bytes_max, &mut permit)?;
        }
        if let Some(format) = sent.usual_format().filter(|_| options.is_none()) {
            return Ok(sent.unchanged(format, permit, None));
        }
        let plan = match sent.plan(options, EventTime(self.now().as_millis() as u64)) {
            Ok(plan) if plan.is_by_lines() && plan.layout.is_usual() => {
                let hint = sent.hint(&plan);
                let is_one_value =
                    sent.declared == Declared::Format(Format::Json) && !sent.bytes.trim_ascii().contains(&b'\n');
                return Ok(sent.unchanged(if is_one_value { Format::Json } else { Format::Lines }, permit, hint));
            }
            Ok(plan) => plan,
            Err(Error::Unread(hint))
                if let Some(format) = sent.declared.format()
                    && options.is_none() =>
            {
                return Ok(sent.unchanged(format, permit, Some(hint)));
            }
            Err(error) => return Err(self.counted(error, &sent.bytes, &permit)),
        };
        let lines =
            body::collect(plan.lines(&sent.bytes[..]), HELD_BYTES_MAX, &mut permit).map_err(|error| match error {
                DecompressError::Damaged(cause) => self.counted(Error::Unread(cause.to_string()), &sent.bytes, &permit),
                error => error.into(),
            })?;
        permit.shrink(sent.bytes.len());
        self.shared.metrics.bytes.inc_by(sent.bytes.len() as u64);
        let translation = Translation { read_as: plan.describe(), is_strict: sent.is_strict, ..Translation::default() };
        Ok((Detected::Converted(Converted { layout: plan.layout, lines }), permit, translation))
    }

    /// Counts the lines of a body that no reader takes as refused: agents read no answer, so the metrics are all that shows it.
    fn counted(&self, error: Error, body: &[u8], permit: &Permit) -> Error {
        if matches!(error, Error::Unread(_)) {
            let lines = 1 + memchr::memchr_iter(b'\n', body.trim_ascii()).count() as u64;
            permit.allowance().count_rejected_lines(lines);
            self.shared.metrics.rejected.inc_by(lines);
            self.shared.metrics.rejections.add("", "unreadable_body", lines);
        }
        error
    }
}

impl Sent {
    /// The format of a body whose start shows that it has the usual events.
    fn usual_format(&self) -> Option<Format> {
        let format = self.declared.format()?;
        let start = &self.bytes[..self.bytes.len().min(GLANCE_BYTES)];
        let has_names = || OWN_NAMES.iter().all(|name| name.find(start).is_some());
        let is_usual = match self.declared {
            Declared::Format(Format::Batch) => true,
            _ if self.encoding != Encoding::Identity => false,
            Declared::Format(Format::Lines) => start.is_empty() || (start.starts_with(b"{") && has_names()),
            Declared::Format(Format::Json) => {
                match start.strip_prefix(BYTE_ORDER_MARK).unwrap_or(start).trim_ascii_start() {
                    [b'[', ..] => has_names(),
                    [b'{', rest @ ..] => start.len() == self.bytes.len() && !rest.contains(&b'{') && has_names(),
                    _ => false,
                }
            }
            _ => memchr::memchr(b'\n', start)
                .or((start.len() == self.bytes.len()).then_some(start.len()))
                .is_some_and(|end| has_own_names(&start[..end])),
        };
        is_usual.then_some(format)
    }

    fn unchanged(self, format: Format, permit: Permit, hint: Option<String>) -> Detection {
        let Sent { encoding, bytes, is_strict, .. } = self;
        (
            Detected::Native(Body { format, encoding, bytes }),
            permit,
            Translation { hint, is_strict, ..Translation::default() },
        )
    }

    fn plan(&self, options: Option<&Options>, now: EventTime) -> Result<Plan, Error> {
        let unmapped = || Options::new(OptionStyle::Parameters);
        let mut options = options.cloned().unwrap_or_else(unmapped);
        options.clock = Some(Clock::new(move || now));
        let text = self.bytes.trim_ascii();
        let planned = match self.declared {
            Declared::Format(Format::Batch) => return Err(Error::Unread(FIELDS_OF_BATCH.to_owned())),
            _ if text.starts_with(PARQUET_MAGIC) && text.ends_with(PARQUET_MAGIC) => {
                // Its library allocates what a file claims to hold, which no budget here could limit.
                return Err(Error::Unsupported(
                    "the HTTP API does not accept Parquet: import the file with `hourmark send FILE`".to_owned(),
                ));
            }
            Declared::Table if text.starts_with(b"{\"") => {
                return Err(Error::Unsupported(
                    "the content is JSON, but the Content-Type declares a table".to_owned(),
                ));
            }
            _ if self.declared != Declared::Format(Format::Lines) && is_form(text) => {
                let why = "it is a form, but events must be JSON. In Python's `requests`, pass `json=event` instead of `data=event`";
                return Err(Error::Unread(why.to_owned()));
            }
            Declared::Form if !text.contains(&b'\n') && !matches!(text.first(), None | Some(b'{' | b'[' | b'<')) => {
                let why = "it has no line breaks. `curl --data` removes them: use `--data-binary`, or set a \
                           Content-Type";
                return Err(Error::Unread(why.to_owned()));
            }
            Declared::Format(Format::Lines) => options.recognise_lines(&self.bytes, true),
            _ => options.recognise(&self.bytes, true),
        };
        // Later lines may be good: a client is told of each line, and reads it when all is over.
        planned.or_else(|unread| unread.plan.map(|plan| *plan).ok_or(Error::Unread(unread.message)))
    }

    /// For lines that are declared to be NDJSON and have no event: what else they are.
    fn hint(&self, plan: &Plan) -> Option<String> {
        if plan.has_event || self.declared != Declared::Format(Format::Lines) {
            return None;
        }
        match Options::new(OptionStyle::Parameters).recognise(&self.bytes, true) {
            Ok(other) => other.describe().filter(|_| other.has_event).map(|what| {
                format!(
                    "the body was parsed as the native format because of its Content-Type. Without that header, it \
                     would be read as {what}"
                )
            }),
            Err(unread) => Some(unread.message),
        }
    }
}

/// Returns whether a body has only pairs such as `app_id=shop&status=200`.
fn is_form(text: &[u8]) -> bool {
    let is_pair = |pair: &[u8]| pair.contains(&b'=') && pair.first().is_some_and(u8::is_ascii_alphabetic);
    !text.iter().any(|byte| byte.is_ascii_whitespace() || b"\",;{".contains(byte))
        && text.split(|byte| *byte == b'&').all(is_pair)
}
