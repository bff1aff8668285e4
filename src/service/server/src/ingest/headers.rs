//! Reads the headers of a request that matter for its events.

use crate::http::Problem;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use hourmark_ingest::intake::{Declared, Deduplication};
use hourmark_model::domain::{ProducerId, RouteKind, Sequence};
use hourmark_readers::Encoding;

/// The headers of a request, checked.
pub struct Headers {
    pub declared: Declared,
    pub route_kind: RouteKind,
    pub encoding: Encoding,
    /// The producer, and the sequence that it gave to this request.
    pub producer: Option<(ProducerId, Sequence)>,
    /// `Idempotency-Key`.
    pub key: Option<Box<str>>,
    /// `Content-Length`.
    pub length: Option<usize>,
    /// `Hourmark-Periodic`.
    pub is_periodic: bool,
}

impl Headers {
    /// Reads the headers. The refusal of an invalid value names the header.
    pub fn of(headers: &HeaderMap) -> Result<Headers, Problem> {
        let length = length(headers);
        Ok(Headers {
            declared: declared(headers)?,
            route_kind: route_kind(headers),
            encoding: encoding(headers)?,
            producer: producer(headers)?,
            key: key(headers)?,
            length,
            // Any other value only costs CPU time, so it is no reason to reject events.
            is_periodic: headers.get(&PERIODIC).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"true")),
        })
    }

    /// Returns how retries are recognized. `wish` is the parameter `deduplicate`, and `options` says how the body is parsed.
    pub fn deduplication(&mut self, wish: Option<bool>, options: Box<str>) -> Deduplication {
        match (self.producer.take(), self.key.take(), wish) {
            (Some((producer, sequence)), ..) => Deduplication::Numbered(producer, sequence),
            // The body stays a part of the identity, so a key that is used again by mistake drops no other events.
            (None, Some(key), _) => Deduplication::ByBody(format!("{options}\n{key}").into()),
            (None, None, Some(true)) => Deduplication::ByBody(options),
            (None, None, Some(false)) => Deduplication::Off,
            (None, None, None) => Deduplication::ByDistinctiveBody(options),
        }
    }
}

/// A header's name, as refusals write it and as it is looked up.
struct Header {
    title: &'static str,
    name: HeaderName,
}

static PRODUCER: Header = Header { title: "Hourmark-Producer", name: HeaderName::from_static("hourmark-producer") };
static SEQUENCE: Header = Header { title: "Hourmark-Sequence", name: HeaderName::from_static("hourmark-sequence") };
static KEY: Header = Header { title: "Idempotency-Key", name: HeaderName::from_static("idempotency-key") };
static PERIODIC: HeaderName = HeaderName::from_static("hourmark-periodic");

fn ascii(value: &HeaderValue) -> Option<&str> {
    value.to_str().ok()
}

fn declared(headers: &HeaderMap) -> Result<Declared, Problem> {
    let Some(media_type) = headers.get(header::CONTENT_TYPE) else { return Ok(Declared::Nothing) };
    ascii(media_type).and_then(Declared::named).ok_or_else(|| {
        let detail = "unsupported Content-Type: use application/x-ndjson (one event per line), application/json, \
                      text/csv or application/vnd.hourmark.batch, or omit the header to detect the format";
        Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_media_type", detail)
    })
}

/// This is a parameter of the media type, because older nodes ignore those, and reject unknown query parameters.
fn route_kind(headers: &HeaderMap) -> RouteKind {
    let media_type = headers.get(header::CONTENT_TYPE).and_then(ascii).unwrap_or_default();
    if media_type.split(';').any(|parameter| parameter.trim() == "routes=named") {
        RouteKind::Named
    } else {
        RouteKind::Raw
    }
}

/// The `Content-Length`.
pub fn length(headers: &HeaderMap) -> Option<usize> {
    ascii(headers.get(header::CONTENT_LENGTH)?)?.parse().ok()
}

/// The `Content-Encoding`.
pub fn encoding(headers: &HeaderMap) -> Result<Encoding, Problem> {
    let mut names = headers.get_all(header::CONTENT_ENCODING).iter();
    let encoding = match (names.next(), names.next()) {
        (None, _) => Some(Encoding::Identity),
        // Only OTLP has Snappy.
        (Some(name), None) => ascii(name).and_then(Encoding::named).filter(|encoding| *encoding != Encoding::Snappy),
        (Some(_), Some(_)) => None,
    };
    encoding.ok_or_else(|| {
        let detail = "unsupported Content-Encoding: use either gzip or zstd, or send the body uncompressed";
        Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_encoding", detail)
    })
}

fn producer(headers: &HeaderMap) -> Result<Option<(ProducerId, Sequence)>, Problem> {
    let bad = |header: &Header, why: &str| Problem::bad_parameter(header.title, why);
    let (producer, sequence) = match (text(headers, &PRODUCER)?, text(headers, &SEQUENCE)?) {
        (None, None) => return Ok(None),
        (Some(_), None) => {
            return Err(bad(&SEQUENCE, "is missing: send both Hourmark-Producer and Hourmark-Sequence, or neither"));
        }
        (None, Some(_)) => {
            return Err(bad(&PRODUCER, "is missing: send both Hourmark-Producer and Hourmark-Sequence, or neither"));
        }
        (Some(producer), Some(sequence)) => (producer, sequence),
    };
    let producer = ProducerId::new(producer)
        .ok_or_else(|| bad(&PRODUCER, "must have 1 to 256 bytes, without control characters"))?;
    // HTTP/2 does not strip spaces from header values.
    if producer.is_reserved() {
        return Err(bad(&PRODUCER, "must not start with spaces"));
    }
    let is_number = sequence.bytes().all(|byte| byte.is_ascii_digit());
    let sequence = sequence.parse().ok().filter(|_| is_number);
    let sequence = sequence.ok_or_else(|| bad(&SEQUENCE, "must be an integer from 0 to 2^64 - 1"))?;
    Ok(Some((producer, Sequence(sequence))))
}

/// An empty key is usually a variable that is not set, and would make all equal bodies count once.
fn key(headers: &HeaderMap) -> Result<Option<Box<str>>, Problem> {
    match text(headers, &KEY)? {
        Some("") => Err(Problem::bad_parameter(KEY.title, "must not be empty")),
        key => Ok(key.map(Box::from)),
    }
}

/// The value of a header that may be given once.
fn text<'a>(headers: &'a HeaderMap, header: &'a Header) -> Result<Option<&'a str>, Problem> {
    let mut values = headers.get_all(&header.name).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(Problem::bad_parameter(header.title, "must not be repeated"));
    }
    let text = std::str::from_utf8(value.as_bytes());
    text.map(Some).map_err(|_| Problem::bad_parameter(header.title, "is not valid UTF-8"))
}
