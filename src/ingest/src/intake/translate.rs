//! Makes of whatever a client has sent a body that [`Intake::accept`] takes, and of the receipt one for what was sent.
//!
//! The usual events pass as they are. All else becomes a batch, and so meets the same limits and checks, and counts once in the same way.

use super::{Error, Intake, Receipt};
use crate::admission::Permit;
use crate::body::{Body, DecompressError};
use crate::request::BatchTooLarge;
use crate::{authorization, body};
use bytes::Bytes;
use hourmark_model::format::{BATCH_BYTES_MAX, Batch};
use hourmark_readers::BYTE_ORDER_MARK;
use hourmark_readers::{
    Encoded, Encoding, Format, HELD_BYTES_MAX, Layout, Mapping, OptionStyle, PARQUET_MAGIC, Plan,
    REJECTIONS_LISTED_MAX, Rejections, compression_of, has_own_names, recognise, recognise_lines,
};
use memchr::memmem::Finder;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// The start of a body in which the names of the usual events are looked for.
const GLANCE_BYTES: usize = 1024;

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
    /// What the client says about its fields, if anything.
    pub mapping: Option<Box<Mapping>>,
    /// See [`Body::is_strict`].
    pub is_strict: bool,
}

/// What is known of a body besides its events.
#[derive(Debug, Default)]
pub struct Translation {
    /// What it was taken for, unless it has the usual events.
    pub read_as: Option<String>,
    /// What it seems to be, if it is read line by line although no line looks like an event.
    pub hint: Option<String>,
    /// See [`Body::is_strict`].
    pub is_strict: bool,
    origin: Option<Box<Origin>>,
}

/// What a batch was made of.
#[derive(Debug)]
struct Origin {
    layout: Layout,
    lines: Bytes,
    rejections: Rejections,
    /// The name of the request's API key.
    key: Option<String>,
}

/// The body is `None` if the request is strict and has failed already.
type Translated = (Option<Body>, Permit, Translation);

impl Intake {
    /// Translates a body, off the async threads unless a glance shows that it needs none. `permit` must have reserved its bytes.
    pub async fn translate(&self, sent: Sent, permit: Permit) -> Result<Translated, Error> {
        if let Some(format) = sent.usual_format() {
            return Ok(sent.unchanged(format, permit, None));
        }
        let intake = self.clone();
        let worker = Box::pin(self.shared.workers.acquire(permit.allowance().key_name())).await;
        let translate = move || {
            // The readers are for bytes of any kind. If one fails all the same, that must cost one request and not the node.
            let translated =
                std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| intake.translate_now(sent, permit)));
            translated
                .unwrap_or_else(|_| Err(Error::Unread("the parser failed, which is a bug in Hourmark".to_owned())))
        };
        Box::pin(worker.run(translate)).await
    }

    fn translate_now(&self, mut sent: Sent, mut permit: Permit) -> Result<Translated, Error> {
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
        if let Some(format) = sent.usual_format() {
            return Ok(sent.unchanged(format, permit, None));
        }
        let plan = match sent.plan() {
            Ok(plan) if plan.is_by_lines() && plan.layout.is_usual() => {
                let hint = sent.hint(&plan);
                let is_one_value =
                    sent.declared == Declared::Format(Format::Json) && !sent.bytes.trim_ascii().contains(&b'\n');
                return Ok(sent.unchanged(if is_one_value { Format::Json } else { Format::Lines }, permit, hint));
            }
            Ok(plan) => plan,
            Err(Error::Unread(hint))
                if let Some(format) = sent.declared.format()
                    && sent.mapping.is_none() =>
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
        let Encoded { batch, mut rejections, .. } = plan.layout.encode(&lines);
        permit.allowance().count_rejected_lines(rejections.count);
        if batch.len() > BATCH_BYTES_MAX {
            return Err(BatchTooLarge { bytes: batch.len() }.into());
        }
        if sent.is_strict && rejections.count > 0 && !batch.is_empty() {
            Batch::apps_of_own(&batch).try_for_each(|app| permit.allowance().check_app(app))?;
        }
        authorization::unname_others(&mut rejections, permit.allowance());
        // `accept` counts the bytes of the batch.
        self.shared.metrics.bytes.inc_by(sent.bytes.len().saturating_sub(batch.len()) as u64);
        let (read_as, is_strict) = (plan.describe(), sent.is_strict);
        let body = Body { format: Format::Batch, encoding: Encoding::Identity, bytes: batch, is_strict };
        let body = Some(body).filter(|_| !is_strict || rejections.count == 0);
        let key = permit.allowance().key_name().map(str::to_owned);
        let origin = Some(Box::new(Origin { layout: plan.layout, lines, rejections, key }));
        Ok((body, permit, Translation { read_as, hint: None, is_strict, origin }))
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

    /// Makes the receipt for a batch one for the lines that it was made of.
    pub async fn translate_back(&self, translation: &mut Translation, receipt: &mut Receipt) {
        let Some(origin) = translation.origin.take() else { return };
        self.count(&origin.rejections);
        let of_batch = std::mem::take(&mut receipt.rejections);
        receipt.rejections = match of_batch.count {
            0 => origin.rejections,
            _ => {
                let worker = Box::pin(self.shared.workers.acquire(origin.key.as_deref())).await;
                Box::pin(worker.run(move || origin.with(of_batch))).await
            }
        };
    }
}

impl Origin {
    /// The refusals of the lines together with those of the batch, which name events by their places in it.
    fn with(self, of_batch: Rejections) -> Rejections {
        let (places, mut all) = (self.layout.places(&self.lines), self.rejections);
        let line = |place: u64| places.get((place as usize).wrapping_sub(1)).copied().unwrap_or(place);
        let listed: BTreeMap<_, _> =
            of_batch.listed.iter().map(|(place, reason)| (line(*place), *reason)).chain(all.listed).collect();
        all.listed = listed.into_iter().take(REJECTIONS_LISTED_MAX).collect();
        all.explained.extend(of_batch.explained.into_iter().map(|(place, message)| (line(place), message)));
        all.explained.sort_unstable();
        all.count += of_batch.count;
        all
    }
}

impl Sent {
    /// The format of a body whose start shows that it has the usual events.
    fn usual_format(&self) -> Option<Format> {
        let format = self.declared.format().filter(|_| self.mapping.is_none())?;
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

    fn unchanged(self, format: Format, permit: Permit, hint: Option<String>) -> Translated {
        let Sent { encoding, bytes, is_strict, .. } = self;
        (
            Some(Body { format, encoding, bytes, is_strict }),
            permit,
            Translation { hint, is_strict, ..Translation::default() },
        )
    }

    fn plan(&self) -> Result<Plan, Error> {
        let unmapped = Mapping { voice: OptionStyle::Parameters, ..Mapping::default() };
        let (mapping, text) = (self.mapping.as_deref().unwrap_or(&unmapped), self.bytes.trim_ascii());
        let planned = match self.declared {
            Declared::Format(Format::Batch) => {
                return Err(Error::Unread(
                    "field parameters do not apply to a binary batch: send the batch without them".to_owned(),
                ));
            }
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
            Declared::Form if !text.contains(&b'\n') && !matches!(text.first(), None | Some(b'{' | b'[' | b'<')) => {
                let why = "it has no line breaks. `curl --data` removes them: use `--data-binary`, or set a \
                           Content-Type";
                return Err(Error::Unread(why.to_owned()));
            }
            Declared::Format(Format::Lines) => recognise_lines(&self.bytes, true, mapping),
            _ => recognise(&self.bytes, true, mapping),
        };
        // Later lines may be good: a client is told of each line, and reads it when all is over.
        planned.or_else(|unread| unread.plan.map(|plan| *plan).ok_or(Error::Unread(unread.message)))
    }

    /// For lines that are declared to be NDJSON and have no event: what else they are.
    fn hint(&self, plan: &Plan) -> Option<String> {
        if plan.has_event || self.declared != Declared::Format(Format::Lines) {
            return None;
        }
        match recognise(&self.bytes, true, &Mapping { voice: OptionStyle::Parameters, ..Mapping::default() }) {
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
