//! The reasons for rejecting a line. Each has a stable code for clients.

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

/// The rule that a rejected line breaks. If the line breaks several rules, the first variant in this list wins.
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
            Reason::InvalidBatch => "the body is not a valid batch: it is corrupt or has an unsupported version",
            Reason::LineTooLong => "the line is longer than 1 MiB",
            Reason::InvalidUtf8 => "the line is not valid UTF-8",
            Reason::InvalidJson => "the line is not valid JSON",
            Reason::NotAnObject => "the line is not a JSON object",
            Reason::InvalidRow => "the line does not match the format of the other lines",
            Reason::DuplicateField(field) => return write!(f, "{} appears more than once", field.name()),
            Reason::MissingField(Field::ResponseTime) => {
                "response_time_ms is missing, which only a failed request may lack"
            }
            Reason::MissingField(field) => return write!(f, "{} is missing", field.name()),
            Reason::BadAppId => "app_id must be a string of 1 to 256 bytes without control characters",
            Reason::BadTimestamp => {
                "timestamp must be an RFC 3339 string with a time zone, or a Unix time in s, ms, us or ns"
            }
            Reason::AmbiguousTimestamp => {
                "timestamp is too small to tell whether it is a Unix time in seconds or milliseconds; use RFC 3339"
            }
            Reason::TimestampOutOfRange => {
                "timestamp must be in the years 1970 to 2261, and no older than the event_age_max setting allows"
            }
            Reason::TimestampInFuture => "timestamp is too far ahead of this node's clock",
            Reason::BadResponseTime => "response_time_ms must be a JSON number, or null if the request has failed",
            Reason::ResponseTimeOutOfRange => "response_time_ms must be at most 1e11",
            Reason::Negative => "response_time_ms must not be negative",
            Reason::Expired => "timestamp is older than the retention period of this app; see `hourmark settings`",
        })
    }
}
