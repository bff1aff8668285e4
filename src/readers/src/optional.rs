//! The rules for the optional fields of an event, which all formats share. No value is a reason to reject an event.
//!
//! A reader gives each value that it finds to [`Optional`], which turns them into [`Details`].

use crate::stages::encoding::text;
use hourmark_model::domain::{Details, EventTime, Outcome, ResponseTime, Weight};
use std::borrow::Cow;

/// An optional field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OptionalField {
    Route,
    Method,
    Status,
    Error,
    Weight,
}

impl OptionalField {
    /// All fields, in the order of their numbers.
    pub const ALL: [OptionalField; 5] = [Self::Route, Self::Method, Self::Status, Self::Error, Self::Weight];

    /// Returns the field with exactly this name. `weight_field` is the name that the user has chosen for weights.
    #[inline]
    pub fn named(name: &[u8], weight_field: Option<&str>) -> Option<OptionalField> {
        match name {
            b"route" => Some(Self::Route),
            b"method" => Some(Self::Method),
            b"status" => Some(Self::Status),
            b"error" => Some(Self::Error),
            _ => weight_field.is_some_and(|weight| weight.as_bytes() == name).then_some(Self::Weight),
        }
    }
}

/// The optional fields of one record. A value of the wrong type is ignored.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Optional<'a> {
    route: Cow<'a, str>,
    method: Cow<'a, str>,
    status: Option<u64>,
    has_failed: Option<bool>,
    /// An empty error text leaves the decision to the status. Without a status, it is a success.
    is_error_empty: bool,
    weight: Option<f64>,
}

impl<'a> Optional<'a> {
    /// Returns the details of the event with this time and response time. `record` is its number within the request.
    #[inline]
    pub fn details(&self, record: u64, time: EventTime, response_time: ResponseTime) -> Details<'_> {
        let has_failed = if self.is_error_empty && self.status.is_none() { Some(false) } else { self.has_failed };
        Details {
            method: &self.method,
            route: &self.route,
            outcome: Outcome::new(self.status, has_failed),
            weight: self.weight.map_or(Weight::ONE, |weight| Weight::rounded(weight, record, time, response_time)),
        }
    }

    /// Sets a field to a string.
    #[inline]
    pub fn set_text(&mut self, field: OptionalField, value: Cow<'a, str>) {
        match field {
            OptionalField::Route => self.route = value,
            OptionalField::Method => self.method = value,
            OptionalField::Status => self.status = digits(value.as_bytes()),
            OptionalField::Error if value.is_empty() => self.is_error_empty = true,
            OptionalField::Error => self.has_failed = has_failed(value.as_bytes()),
            OptionalField::Weight => self.weight = float(value.as_bytes()),
        }
    }

    /// Sets a field to a number, given as its text.
    #[inline]
    pub fn set_number(&mut self, field: OptionalField, value: &[u8]) {
        let is_whole = |number: &f64| *number >= 0.0 && number.fract() == 0.0;
        match field {
            OptionalField::Status => {
                self.status = digits(value).or_else(|| float(value).filter(is_whole).map(|number| number as u64));
            }
            OptionalField::Weight => self.weight = float(value),
            OptionalField::Error => self.has_failed = has_failed(value),
            OptionalField::Route | OptionalField::Method => {}
        }
    }

    /// Sets a field to a boolean.
    #[inline]
    pub fn set_boolean(&mut self, field: OptionalField, value: bool) {
        if field == OptionalField::Error {
            self.has_failed = Some(value);
        }
    }

    /// Replaces a field by a valid JSON value of any type.
    pub fn set_json(&mut self, field: OptionalField, json: &'a str) {
        self.clear(field);
        match json.as_bytes() {
            [b'"', ..] if json.contains('\\') => match serde_json::from_str::<String>(json) {
                Ok(value) => self.set_text(field, Cow::Owned(value)),
                // A lone surrogate, as in an error message that was truncated.
                Err(_) => self.set_boolean(field, true),
            },
            [b'"', .., b'"'] => self.set_text(field, Cow::Borrowed(&json[1..json.len() - 1])),
            number @ [b'-' | b'0'..=b'9', ..] => self.set_number(field, number),
            b"true" => self.set_boolean(field, true),
            b"false" => self.set_boolean(field, false),
            _ => {}
        }
    }

    /// Replaces a field by the cell of a table, which has no type. An empty cell is absent.
    pub fn set_cell(&mut self, field: OptionalField, cell: Cow<'a, [u8]>) {
        self.clear(field);
        match field {
            _ if cell.is_empty() => {}
            OptionalField::Status | OptionalField::Weight => self.set_number(field, &cell),
            OptionalField::Error => self.has_failed = has_failed(&cell),
            OptionalField::Route | OptionalField::Method => match cell {
                Cow::Borrowed(bytes) => self.set_text(field, text(bytes)),
                Cow::Owned(bytes) => self.set_text(field, Cow::Owned(text(&bytes).into_owned())),
            },
        }
    }

    fn clear(&mut self, field: OptionalField) {
        match field {
            OptionalField::Route => self.route = Cow::Borrowed(""),
            OptionalField::Method => self.method = Cow::Borrowed(""),
            OptionalField::Status => self.status = None,
            OptionalField::Error => (self.has_failed, self.is_error_empty) = (None, false),
            OptionalField::Weight => self.weight = None,
        }
    }
}

/// Reads the text of an `error` that is not empty. Spreadsheets, databases and loggers spell false and null in many ways.
fn has_failed(text: &[u8]) -> Option<bool> {
    let is_any = |words: [&str; 5]| words.iter().any(|word| text.eq_ignore_ascii_case(word.as_bytes()));
    (!is_any(["null", "none", "nil", r"\N", "-"])).then(|| !is_any(["false", "f", "no", "0", "0.0"]))
}

/// The value of one or more digits. It saturates.
#[inline]
fn digits(text: &[u8]) -> Option<u64> {
    let append = |number: u64, digit: &u8| number.saturating_mul(10).saturating_add(u64::from(digit - b'0'));
    (!text.is_empty() && text.iter().all(u8::is_ascii_digit)).then(|| text.iter().fold(0, append))
}

fn float(text: &[u8]) -> Option<f64> {
    // The parser would also accept `inf` and `NaN`.
    std::str::from_utf8(text).ok().filter(|text| text.ends_with(|last: char| last.is_ascii_digit()))?.parse().ok()
}
