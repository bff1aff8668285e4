//! Parses all of JSON, with the rules checked in the order of [`Reason`].
//!
//! Values are taken as their raw text, so that numbers of any length keep all their digits, unknown fields are skipped at
//! any depth without recursion, and a string that no Unicode text can hold (a lone surrogate) makes only its own field invalid.

use super::line::{Line, check_time};
use super::lookalikes::Meanings;
use crate::cells::{decimal, timestamp};
use crate::json::{DEPTH_MAX, has_escapes};
use crate::json_members::{entries, members};
use crate::labels::RawLabels;
use crate::optional::{Optional, OptionalField};
use crate::outcome::{Statuses, is_missing};
use crate::rules::app_fault;
use crate::{Field, Reason};
use hourmark_model::domain::{AppId, EventTime, ResponseTime, TimeLimits};
use serde::de::IgnoredAny;
use std::borrow::Cow;

/// Reads one line that is neither blank nor too long.
pub(super) fn line<'a>(line: &'a [u8], limits: &TimeLimits, weight_field: Option<&str>) -> Result<Line<'a>, Reason> {
    let text = std::str::from_utf8(line).map_err(|_| Reason::InvalidUtf8)?;
    let fields = fields(text, weight_field)?;
    let app_id = fields.app_id.ok_or(Reason::MissingField(Field::AppId))?;
    let timestamp = fields.timestamp.ok_or(Reason::MissingField(Field::Timestamp))?;
    let response_time = fields.response_time.ok_or(Reason::MissingField(Field::ResponseTime))?;
    let app_id = string(app_id).filter(|app_id| AppId::check(app_id).is_ok()).ok_or(Reason::BadAppId)?;
    let time = check_time(limits, time_ms(timestamp)?)?;
    let response_time = self::response_time(response_time.as_bytes())?;
    Ok(Line { app_id, time, response_time, is_untimed: false, optional: fields.optional })
}

/// Like [`line`] for a failure whose response time is missing, `null` or a text such as `"-"`. Returns `None` for any other line.
/// `complete` may change the optional fields before they decide the outcome.
pub(super) fn untimed_failure<'a>(
    line: &'a [u8],
    limits: &TimeLimits,
    weight_field: Option<&str>,
    complete: impl FnOnce(&mut Optional<'a>),
) -> Option<Result<Line<'a>, Reason>> {
    let text = std::str::from_utf8(line).ok()?.trim_start_matches('\u{feff}').trim_end_matches('\r');
    let Fields { app_id, timestamp, response_time, mut optional, .. } = fields(text, weight_field).ok()?;
    let (app_id, timestamp) = app_id.zip(timestamp)?;
    if !is_missing(response_time.unwrap_or_default().trim_matches('"').as_bytes()) {
        return None;
    }
    complete(&mut optional);
    optional.outcome(Statuses::Native).is_failure().then(|| {
        let app_id = string(app_id).filter(|app_id| AppId::check(app_id).is_ok()).ok_or(Reason::BadAppId)?;
        let time = check_time(limits, time_ms(timestamp)?)?;
        Ok(Line { app_id, time, response_time: ResponseTime(0), is_untimed: true, optional })
    })
}

/// What can be read of a rejected line. Each text is empty if the line lacks it.
pub(super) struct Remains<'a> {
    pub app: Cow<'a, str>,
    pub time_text: Cow<'a, str>,
    pub time: Option<EventTime>,
    pub labels: RawLabels<'a>,
}

/// Reads a rejected line up to its first error.
pub(super) fn remains(line: &[u8]) -> Remains<'_> {
    let text = line.utf8_chunks().next().map_or("", |chunk| chunk.valid()).trim_start_matches('\u{feff}');
    let mut fields = Fields::default();
    if text.trim_start().starts_with('{') {
        members(text, |name, value| fields.add(name, value, None));
    }
    let Fields { app_id, timestamp, optional, .. } = fields;
    Remains {
        app: app_id.and_then(string).unwrap_or_default(),
        time_text: timestamp.map(|raw| string(raw).unwrap_or(raw.into())).unwrap_or_default(),
        time: timestamp.and_then(|raw| time_ms(raw).ok()).map(EventTime),
        labels: optional.labels,
    }
}

/// Returns the JSON of the app in any line, which may be empty, and the status.
pub(super) fn app_and_status(line: &[u8]) -> (&[u8], Option<u64>) {
    let fields = fields_of_any(line);
    (fields.app_id.unwrap_or_default().as_bytes(), fields.optional.status())
}

/// Explains what is wrong with the `app_id` of a line that was rejected for that field. Returns `None` if the general message is enough.
pub(crate) fn explain_app(line: &[u8]) -> Option<String> {
    let raw = fields_of_any(line).app_id?;
    if !raw.starts_with('"') {
        return Some("app_id must be a JSON string".to_owned());
    }
    AppId::check(&string(raw)?).err().map(|error| format!("app_id {}", app_fault(error)))
}

/// The fields of a line that need not be valid; none if it is not a JSON object.
fn fields_of_any(line: &[u8]) -> Fields<'_> {
    let text = std::str::from_utf8(line).ok();
    text.and_then(|text| fields(text.trim_start_matches('\u{feff}'), None).ok()).unwrap_or_default()
}

/// Reads the JSON of a timestamp.
pub(crate) fn time_ms(raw: &str) -> Result<u64, Reason> {
    if is_number(raw) {
        return timestamp::thirteen_digits(raw.as_bytes()).map_or_else(|| timestamp::epoch_ms(raw), Ok);
    }
    timestamp::with_any_offset(string(raw).ok_or(Reason::BadTimestamp)?.as_bytes())
}

/// Reads the JSON of a response time.
pub(crate) fn response_time(raw: &[u8]) -> Result<ResponseTime, Reason> {
    if let Some((nanoseconds, [])) = decimal::fast(raw) {
        return Ok(ResponseTime(nanoseconds));
    }
    let number = str::from_utf8(raw).ok().filter(|raw| is_number(raw)).ok_or(Reason::BadResponseTime)?;
    decimal::nanoseconds(number).map(ResponseTime)
}

fn is_number(raw: &str) -> bool {
    raw.starts_with(|first: char| first == '-' || first.is_ascii_digit())
}

/// The text of a JSON string; `None` for another kind of value and for text with a lone surrogate.
fn string(raw: &str) -> Option<Cow<'_, str>> {
    let inside = raw.strip_prefix('"')?.strip_suffix('"')?;
    if has_escapes(inside.as_bytes()) {
        serde_json::from_str(raw).ok().map(Cow::Owned)
    } else {
        Some(Cow::Borrowed(inside))
    }
}

/// The raw JSON of the three required fields, and the optional fields.
#[derive(Default)]
struct Fields<'a> {
    app_id: Option<&'a str>,
    timestamp: Option<&'a str>,
    response_time: Option<&'a str>,
    duplicate: Option<Field>,
    optional: Optional<'a>,
}

/// Reads a line that must be one object. A repeated field is reported before an error after the object.
fn fields<'a>(text: &'a str, weight_field: Option<&str>) -> Result<Fields<'a>, Reason> {
    if !text.trim_start_matches([' ', '\t', '\n', '\r']).starts_with('{') {
        return match serde_json::from_str::<IgnoredAny>(text) {
            Ok(_) => Err(Reason::NotAnObject),
            Err(_) => Err(Reason::InvalidJson),
        };
    }
    let mut fields = Fields::default();
    let end = members(text, |name, value| fields.add(name, value, weight_field)).ok_or(Reason::InvalidJson)?;
    match fields.duplicate {
        Some(field) => Err(Reason::DuplicateField(field)),
        None if end < text.len() => Err(Reason::InvalidJson),
        None => Ok(fields),
    }
}

impl<'a> Fields<'a> {
    #[inline]
    fn add(&mut self, name: &str, value: &'a str, weight_field: Option<&str>) {
        let (field, place) = match name {
            "app_id" => (Field::AppId, &mut self.app_id),
            "timestamp" => (Field::Timestamp, &mut self.timestamp),
            "response_time_ms" => (Field::ResponseTime, &mut self.response_time),
            _ => return read_optional(name, value, weight_field, &mut self.optional),
        };
        if place.replace(value).is_some() {
            self.duplicate.get_or_insert(field);
        }
    }
}

/// Reads a top-level field of an object, if it is an optional field or contains the weight.
fn read_optional<'a>(name: &str, value: &'a str, weight_field: Option<&str>, optional: &mut Optional<'a>) {
    let field = OptionalField::native(weight_field).find_map(|(known, field)| (known == name).then_some(field));
    match (field, weight_field) {
        (Some(OptionalField::Labels), Some(path)) => {
            optional.set_json(OptionalField::Labels, value);
            read_nested_weight(name, value, path, 1, optional);
        }
        (Some(field), _) => optional.set_json(field, value),
        (None, Some(path)) => read_nested_weight(name, value, path, 1, optional),
        (None, None) => {}
    }
    optional.has_lookalike |= field.is_none() && Meanings::within(name).has_any();
}

fn read_nested_weight<'a>(name: &str, value: &'a str, path: &str, depth: usize, optional: &mut Optional<'a>) {
    let Some(rest) = path.strip_prefix(name) else { return };
    if rest.is_empty() {
        optional.set_json(OptionalField::Weight, value);
    } else if let Some(within) = rest.strip_prefix('.').filter(|_| depth < DEPTH_MAX) {
        entries(value, &mut |name, value| read_nested_weight(name, value, within, depth + 1, optional));
    }
}
