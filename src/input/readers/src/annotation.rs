//! The trace ID and the error message of a record. The reference reader and the executor share these rules.

use crate::json::scalar;
use crate::json_members::entries;
use crate::outcome::{has_error, has_succeeded};
use std::borrow::Cow;

/// The fields of the native format.
pub const TRACE_ID_FIELD: &str = "trace_id";
pub const MESSAGE_FIELD: &str = "error_message";

/// What a field contributes. If a record has several messages, the last variant of this enum wins, and then the greatest text, so the order
/// of the fields does not matter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Contribution {
    TraceId,
    /// The text that comes with a status, such as `Bad Gateway`.
    Reason,
    /// A field that says whether the request has failed, and perhaps why.
    Error,
    Message,
}

/// The texts of a record, in any encoding.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RawAnnotation<'a> {
    pub trace_id: Cow<'a, [u8]>,
    message: Option<(Contribution, Cow<'a, [u8]>)>,
}

impl<'a> RawAnnotation<'a> {
    pub fn message(&self) -> &[u8] {
        self.message.as_ref().map_or(&[], |(_, text)| text)
    }

    pub fn add(&mut self, kind: Contribution, text: Cow<'a, [u8]>) {
        if kind == Contribution::TraceId {
            self.trace_id = text;
        } else if is_message(&text) {
            self.message = self.message.take().max(Some((kind, text)));
        }
    }

    /// Adds a valid JSON value. An error that is an object contributes its `message`.
    pub fn add_json(&mut self, kind: Contribution, mut json: &'a str) {
        if kind != Contribution::TraceId && json.starts_with('{') {
            entries(json, &mut |name, value| {
                if name == "message" {
                    json = value;
                }
            });
        }
        match scalar(json) {
            Cow::Borrowed(text) => self.add(kind, text.as_bytes().into()),
            Cow::Owned(text) => self.add(kind, text.into_bytes().into()),
        }
    }
}

/// Returns whether a text says more than a boolean or a number.
pub fn is_message(text: &[u8]) -> bool {
    let mut letters = text.iter().filter(|byte| byte.is_ascii_alphabetic() || !byte.is_ascii());
    letters.nth(1).is_some() && has_succeeded(text).is_none() && has_error(text) == Some(true)
}
