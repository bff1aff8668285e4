//! The exact parser: all of JSON, with the rules checked in the order of [`Reason`].
//!
//! Values are taken as their raw text, so that numbers of any length keep all their digits, unknown fields are skipped at
//! any depth without recursion, and a string that no Unicode text can hold (a lone surrogate) makes only its own field invalid.

use super::event::{Event, Record, check_time};
use super::{decimal, timestamp};
use crate::cells::rules::app_fault;
use crate::formats::objects::read_optional;
use crate::optional::Optional;
use crate::{Field, Reason};
use hourmark_model::domain::{AppId, ResponseTime, TimeLimits};
use serde::de::{Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::fmt;

/// Reads one line that is neither blank nor too long.
pub(super) fn record<'a>(
    line: &'a [u8],
    limits: &TimeLimits,
    weight_field: Option<&str>,
) -> Result<Record<'a>, Reason> {
    let text = std::str::from_utf8(line).map_err(|_| Reason::InvalidUtf8)?;
    let fields = fields(text, weight_field)?;
    let app_id = fields.app_id.ok_or(Reason::MissingField(Field::AppId))?;
    let timestamp = fields.timestamp.ok_or(Reason::MissingField(Field::Timestamp))?;
    let response_time = fields.response_time.ok_or(Reason::MissingField(Field::ResponseTime))?;
    let app_id = string(app_id).filter(|app_id| AppId::check(app_id).is_ok()).ok_or(Reason::BadAppId)?;
    let time = check_time(limits, time_ms(timestamp)?)?;
    let response_time = ResponseTime(nanoseconds(response_time)?);
    Ok(Record { required: Event { app_id, time, response_time }, optional: fields.optional })
}

/// The app and the text of the time in a line that was refused, as far as it has them.
pub(crate) fn app_and_time(line: &[u8]) -> [Cow<'_, str>; 2] {
    let Fields { app_id, timestamp, .. } = fields_of_rejected(line);
    [app_id.and_then(string), timestamp.map(|raw| string(raw).unwrap_or(raw.into()))].map(Option::unwrap_or_default)
}

/// Says what is wrong with the `app_id` of a line that was rejected for it; `None` if the general rule says it best.
pub(crate) fn explain_app(line: &[u8]) -> Option<String> {
    let raw = fields_of_rejected(line).app_id?;
    if !raw.starts_with('"') {
        return Some("app_id must be a JSON string".to_owned());
    }
    AppId::check(&string(raw)?).err().map(|error| format!("app_id {}", app_fault(error)))
}

/// The fields of a rejected line; none if it is not a JSON object.
fn fields_of_rejected(line: &[u8]) -> Fields<'_> {
    let text = std::str::from_utf8(line).ok();
    text.and_then(|text| fields(text.trim_start_matches('\u{feff}'), None).ok()).unwrap_or_default()
}

fn time_ms(raw: &str) -> Result<u64, Reason> {
    if is_number(raw) {
        return timestamp::epoch_ms(raw);
    }
    timestamp::with_any_offset(string(raw).ok_or(Reason::BadTimestamp)?.as_bytes())
}

fn nanoseconds(raw: &str) -> Result<u64, Reason> {
    if is_number(raw) { decimal::nanoseconds(raw) } else { Err(Reason::BadResponseTime) }
}

fn is_number(raw: &str) -> bool {
    raw.starts_with(|first: char| first == '-' || first.is_ascii_digit())
}

/// The text of a JSON string; `None` for another kind of value and for text with a lone surrogate.
fn string(raw: &str) -> Option<Cow<'_, str>> {
    let inside = raw.strip_prefix('"')?.strip_suffix('"')?;
    if inside.contains('\\') { serde_json::from_str(raw).ok().map(Cow::Owned) } else { Some(Cow::Borrowed(inside)) }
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
    let mut json = serde_json::Deserializer::from_str(text);
    let fields = json.deserialize_map(FieldsVisitor { weight_field }).map_err(|_| Reason::InvalidJson)?;
    if let Some(field) = fields.duplicate {
        return Err(Reason::DuplicateField(field));
    }
    json.end().map_err(|_| Reason::InvalidJson)?;
    Ok(fields)
}

struct FieldsVisitor<'w> {
    weight_field: Option<&'w str>,
}

impl<'de> Visitor<'de> for FieldsVisitor<'_> {
    type Value = Fields<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an event")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Fields<'de>, A::Error> {
        let mut fields = Fields::default();
        while let Some((name, value)) = object.next_entry::<&'de RawValue, &'de RawValue>()? {
            let name = string(name.get());
            let (field, place) = match name.as_deref() {
                Some("app_id") => (Field::AppId, &mut fields.app_id),
                Some("timestamp") => (Field::Timestamp, &mut fields.timestamp),
                Some("response_time_ms") => (Field::ResponseTime, &mut fields.response_time),
                Some(name) => {
                    read_optional(name, value.get(), self.weight_field, &mut fields.optional);
                    continue;
                }
                None => continue,
            };
            if place.replace(value.get()).is_some() {
                fields.duplicate.get_or_insert(field);
            }
        }
        Ok(fields)
    }
}
