//! The reasons for refusing a line. Each has a stable code for clients.

use super::ndjson::{AMBIGUOUS_MIN, app_and_time};
use super::syntax;
use crate::{OptionStyle, explain_time};
use hourmark_model::domain::{AppId, ResponseTime};
use std::collections::BTreeMap;
use std::fmt;

/// A field of an event, as it is spelled in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Field {
    /// Whose event it is.
    AppId,
    /// When it happened.
    Timestamp,
    /// How long it took.
    ResponseTime,
}

impl Field {
    /// The field's name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Field::AppId => "app_id",
            Field::Timestamp => "timestamp",
            Field::ResponseTime => "response_time_ms",
        }
    }
}

/// The rule that a refused line breaks. If it breaks several, the first one in the order of the variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The whole body is not a batch.
    InvalidBatch,
    /// Longer than [`super::ndjson::LINE_BYTES_MAX`].
    LineTooLong,
    /// Not UTF-8.
    InvalidUtf8,
    /// Not one JSON value.
    InvalidJson,
    /// JSON, but not an object.
    NotAnObject,
    /// In a table or a log: not a row of it.
    InvalidRow,
    /// One of the three fields is given more than once.
    DuplicateField(Field),
    /// One of the three fields is missing.
    MissingField(Field),
    /// Not a string of 1 to 256 bytes without control characters.
    BadAppId,
    /// Neither an RFC 3339 string nor a number.
    BadTimestamp,
    /// It could be two different times.
    AmbiguousTimestamp,
    /// Before 1970, after 2261, or older than the node's setting allows.
    TimestampOutOfRange,
    /// Further ahead of the node's clock than its setting allows.
    TimestampInFuture,
    /// Not a JSON number.
    BadResponseTime,
    /// Further from zero than 1e11 ms.
    ResponseTimeOutOfRange,
    /// Below zero.
    Negative,
    /// In an hour that the retention of its app no longer keeps.
    Expired,
}

impl Reason {
    /// The stable code for clients.
    pub fn code(self) -> &'static str {
        match self {
            Reason::InvalidBatch => "invalid_batch",
            Reason::LineTooLong => "line_too_long",
            Reason::InvalidUtf8 => "invalid_utf8",
            Reason::InvalidJson => "invalid_json",
            Reason::NotAnObject => "not_an_object",
            Reason::InvalidRow => "invalid_row",
            Reason::DuplicateField(_) => "duplicate_field",
            Reason::MissingField(Field::AppId) => "missing_app_id",
            Reason::MissingField(Field::Timestamp) => "missing_timestamp",
            Reason::MissingField(Field::ResponseTime) => "missing_response_time",
            Reason::BadAppId => "bad_app_id",
            Reason::BadTimestamp => "bad_timestamp",
            Reason::AmbiguousTimestamp => "ambiguous_timestamp",
            Reason::TimestampOutOfRange => "timestamp_out_of_range",
            Reason::TimestampInFuture => "timestamp_in_future",
            Reason::BadResponseTime => "bad_response_time",
            Reason::ResponseTimeOutOfRange => "response_time_out_of_range",
            Reason::Negative => "negative",
            Reason::Expired => "expired",
        }
    }

    /// The field that the rule is about, where it is about one.
    pub fn field(self) -> Option<Field> {
        match self {
            Reason::InvalidBatch
            | Reason::LineTooLong
            | Reason::InvalidUtf8
            | Reason::InvalidJson
            | Reason::NotAnObject
            | Reason::InvalidRow => None,
            Reason::DuplicateField(field) | Reason::MissingField(field) => Some(field),
            Reason::BadAppId => Some(Field::AppId),
            Reason::BadTimestamp
            | Reason::AmbiguousTimestamp
            | Reason::TimestampOutOfRange
            | Reason::TimestampInFuture
            | Reason::Expired => Some(Field::Timestamp),
            Reason::BadResponseTime | Reason::ResponseTimeOutOfRange | Reason::Negative => Some(Field::ResponseTime),
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Reason::InvalidBatch => "the body is not a batch of this version, or it is damaged",
            Reason::LineTooLong => "the line is longer than 1 MiB",
            Reason::InvalidUtf8 => "the line is not UTF-8",
            Reason::InvalidJson => "the line is not one JSON value",
            Reason::NotAnObject => "the line is not a JSON object",
            Reason::InvalidRow => "the line has not the form of the others",
            Reason::DuplicateField(field) => return write!(f, "{} stands there more than once", field.name()),
            Reason::MissingField(field) => return write!(f, "{} is missing", field.name()),
            Reason::BadAppId => "app_id must be a string of 1 to 256 bytes without control characters",
            Reason::BadTimestamp => {
                "timestamp must be RFC 3339 with a zone, or a number of s, ms, us or ns since 1970 UTC"
            }
            Reason::AmbiguousTimestamp => "timestamp may be seconds or milliseconds since 1970, both before 1974",
            Reason::TimestampOutOfRange => "timestamp must be within the years 1970 to 2261 and the configured age",
            Reason::TimestampInFuture => "timestamp is too far ahead of this node's clock",
            Reason::BadResponseTime => "response_time_ms must be a JSON number",
            Reason::ResponseTimeOutOfRange => "response_time_ms must be at most 1e11",
            Reason::Negative => "response_time_ms must not be below zero",
            Reason::Expired => "timestamp is older than the retention of this app: see `hourmark settings`",
        })
    }
}

/// Refused lines that are listed; further ones are only counted. `hourmark send` puts at most this many lines into a body.
pub const REJECTIONS_LISTED_MAX: usize = 16_384;

/// Lines that are read once more, to say where they are not JSON, or what is wrong with their time.
const EXPLAINED_MAX: usize = 100;

/// Pairs of app and reason that are counted apart in one request.
const TALLIES_MAX: usize = 100;

/// The lines that were refused, and doubts about the others.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rejections {
    /// How many.
    pub count: u64,
    /// Number and reason of the first [`REJECTIONS_LISTED_MAX`].
    pub listed: Vec<(u64, Reason)>,
    /// Of some of those, the number and a message that says more than the reason.
    pub explained: Vec<(u64, String)>,
    /// How many each app has for each reason. The app is empty where it is not known, or there are too many.
    pub tallies: BTreeMap<(String, Reason), u64>,
    /// What may be wrong with events that were taken, once for each kind. The kind stands before the first colon.
    pub warnings: Vec<String>,
}

impl Rejections {
    /// Whether a line may have been refused for this reason: it is listed so, or not all are listed.
    pub fn may_have(&self, reason: Reason) -> bool {
        self.count > self.listed.len() as u64 || self.listed.iter().any(|(_, listed)| *listed == reason)
    }

    /// Why a listed line was refused, in words.
    pub fn message(&self, line: u64, reason: Reason) -> String {
        let explained = self.explained.binary_search_by_key(&line, |(explained, _)| *explained);
        explained.map_or_else(|_| reason.to_string(), |place| self.explained[place].1.clone())
    }

    /// Says of the line that was added last where its `text` is not JSON, if that is why it was refused. `what` the text is.
    pub fn explain(&mut self, what: impl fmt::Display, text: &[u8]) {
        if let Some((line, Reason::InvalidJson | Reason::InvalidUtf8)) = self.listed.last()
            && self.count == self.listed.len() as u64
            && self.explained.len() < EXPLAINED_MAX
            && let Some(why) = syntax::explain(text)
        {
            self.explained.push((*line, format!("{what} is not one JSON value: {why}")));
        }
    }

    /// Adds a refused line of an app.
    pub fn add(&mut self, line: u64, reason: Reason, app: &str) {
        self.count += 1;
        if self.listed.len() < REJECTIONS_LISTED_MAX {
            self.listed.push((line, reason));
        }
        let mut key = (if AppId::check(app).is_ok() { app.to_owned() } else { String::new() }, reason);
        if self.tallies.len() >= TALLIES_MAX && !self.tallies.contains_key(&key) {
            key.0.clear();
        }
        *self.tallies.entry(key).or_default() += 1;
    }

    /// Adds a refused line with a message of its own.
    pub fn add_explained(&mut self, line: u64, reason: Reason, app: &str, message: String) {
        self.add(line, reason, app);
        if self.count == self.listed.len() as u64 {
            self.explained.push((line, message));
        }
    }

    /// Adds a usual line that was refused, and reads its `text` for the app and the cause. `what` the text is.
    #[cold]
    pub fn add_text(&mut self, line: u64, reason: Reason, what: &str, text: &[u8]) {
        let [app, time] = if reason.field().is_some() { app_and_time(text) } else { Default::default() };
        let is_explained = reason.field() == Some(Field::Timestamp) && self.explained.len() < EXPLAINED_MAX;
        match is_explained.then(|| explain_time(&time)).flatten() {
            Some(message) => self.add_explained(line, reason, &app, message),
            None => self.add(line, reason, &app),
        }
        self.explain(what, text);
    }

    /// Adds a warning, unless there is one of its kind.
    pub fn warn(&mut self, kind: &str, more: impl FnOnce() -> String) {
        if !self.warnings.iter().any(|warning| warning.starts_with(kind)) {
            self.warnings.push(format!("{kind}: {}", more()));
        }
    }

    /// Warns if the response time of an event is more likely in another unit.
    #[inline]
    pub fn error(&mut self, app: &str, value: ResponseTime) {
        if value >= AMBIGUOUS_MIN {
            self.warn_of_days(app, value);
        }
    }

    #[cold]
    fn warn_of_days(&mut self, app: &str, value: ResponseTime) {
        self.warn("a response took days", || {
            let (ms, option) = (value.as_ms(), OptionStyle::Both.option("unit", "us|ns"));
            let days = ms / AMBIGUOUS_MIN.as_ms();
            format!("{ms} ms, {days:.1} days, in app {app}. Is that the right unit? If not, erase these events and send them with {option}")
        });
    }
}
