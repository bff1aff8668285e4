//! The JSON of `/v1/settings`, which the route and the command share.

use crate::amounts::{OFF, retention_text};
use crate::changeable::Settings;
use crate::setting::{Kind, Section, Setting, Value};
use crate::table::SETTINGS;
use serde::de::{self, IgnoredAny, MapAccess};
use serde::ser::SerializeMap as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

pub const RETENTION: &str = "retention";
pub const RETENTION_BY_PREFIX: &str = "retention_by_prefix";
pub const REVISION: &str = "revision";

/// The names of all fields, which serde lists in the error for an unknown one.
static FIELDS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let optional = SETTINGS.iter().map(|setting| setting.name);
    [RETENTION, RETENTION_BY_PREFIX].into_iter().chain(optional).chain([REVISION]).collect()
});

/// The settings as a request or a response has them. Parsing ignores unknown fields, which a newer node may send.
#[derive(Debug, Clone, Default)]
pub struct Document {
    /// How long the hours of an app are kept if no prefix matches.
    pub retention: String,
    /// How long hours are kept, by prefix of apps.
    pub retention_by_prefix: BTreeMap<String, String>,
    /// The optional fields.
    pub values: Values,
    /// The number of times that the settings have changed.
    pub revision: Option<u64>,
}

/// The body of `PUT /v1/settings`. Parsing rejects unknown fields, so that a misspelled setting is not silently left unchanged.
pub struct Request(pub Document);

/// The values of some rows of the table.
#[derive(Debug, Clone, Default)]
pub struct Values([Option<Value>; SETTINGS.len()]);

impl Document {
    /// Writes the settings that every response has, and those of `sections`. `settings` must have the cluster's defaults filled in.
    pub fn new(settings: &Settings, revision: u64, sections: &[&Section]) -> Document {
        let mut document =
            Document { retention: retention_text(None), revision: Some(revision), ..Document::default() };
        for (prefix, hours) in &settings.retention.0 {
            if prefix.is_empty() {
                document.retention = retention_text(*hours);
            } else {
                document.retention_by_prefix.insert(prefix.clone(), retention_text(*hours));
            }
        }
        for setting in SETTINGS.iter().filter(|setting| setting.is_in(sections)) {
            document.values.set(setting, setting.get(settings));
        }
        document
    }
}

impl Values {
    /// Returns the value of a setting.
    pub fn get(&self, setting: &Setting) -> Option<&Value> {
        self.0[row(setting)].as_ref()
    }

    /// Replaces the value of a setting, which must be of the setting's kind.
    pub fn set(&mut self, setting: &Setting, value: Value) {
        self.0[row(setting)] = Some(value);
    }

    /// Returns the settings that have a value, in the order of the table.
    pub fn iter(&self) -> impl Iterator<Item = (&'static Setting, &Value)> {
        SETTINGS.iter().zip(&self.0).filter_map(|(setting, value)| Some((*setting, value.as_ref()?)))
    }

    /// Returns whether a switch is on; `None` if it has no value.
    pub fn switch(&self, setting: &Setting) -> Option<bool> {
        self.get(setting).map(|value| *value == Value::Switch(true))
    }

    /// Returns whether an amount has the value `off`.
    pub fn is_off(&self, setting: &Setting) -> bool {
        matches!(self.get(setting), Some(Value::Amount(text)) if text == OFF)
    }

    /// Says what a change from `old` to these values deletes besides hours; `None` if nothing. The text continues "this would".
    pub fn loss_since(&self, old: &Values) -> Option<String> {
        let lost = |(setting, new): (&Setting, &Value)| {
            let loss = setting.loss.as_ref()?;
            let is_lower = setting.magnitude(new) < setting.magnitude(old.get(setting)?);
            (is_lower && !loss.unless_off.is_some_and(|other| old.is_off(other))).then_some(loss.warning)
        };
        let mut warnings = Vec::from_iter(self.iter().filter_map(lost));
        warnings.dedup();
        (!warnings.is_empty()).then(|| warnings.join(", and "))
    }
}

fn row(setting: &Setting) -> usize {
    SETTINGS.iter().position(|row| row.name == setting.name).expect("the table lists every setting")
}

impl Serialize for Document {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry(RETENTION, &self.retention)?;
        map.serialize_entry(RETENTION_BY_PREFIX, &self.retention_by_prefix)?;
        for (setting, value) in self.values.iter() {
            map.serialize_entry(setting.name, value)?;
        }
        map.serialize_entry(REVISION, &self.revision)?;
        map.end()
    }
}

impl<'de> Deserialize<'de> for Document {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Document, D::Error> {
        deserializer.deserialize_struct("Settings", &FIELDS, Reader::IgnoringUnknown)
    }
}

impl<'de> Deserialize<'de> for Request {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Request, D::Error> {
        deserializer.deserialize_struct("Settings", &FIELDS, Reader::RejectingUnknown).map(Request)
    }
}

/// Reads a document with the errors of a derived struct.
enum Reader {
    IgnoringUnknown,
    RejectingUnknown,
}

impl<'de> de::Visitor<'de> for Reader {
    type Value = Document;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("struct Settings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Document, A::Error> {
        let mut document = Document::default();
        let mut seen = Vec::new();
        while let Some(key) = map.next_key::<String>()? {
            let Some(&name) = FIELDS.iter().find(|name| **name == key) else {
                if matches!(self, Reader::RejectingUnknown) {
                    return Err(de::Error::unknown_field(&key, &FIELDS));
                }
                map.next_value::<IgnoredAny>()?;
                continue;
            };
            if seen.contains(&name) {
                return Err(de::Error::duplicate_field(name));
            }
            seen.push(name);
            match SETTINGS.iter().find(|setting| setting.name == name) {
                Some(setting) => document.values.0[row(setting)] = next_value(&mut map, &setting.kind)?,
                None if name == RETENTION => document.retention = map.next_value()?,
                None if name == RETENTION_BY_PREFIX => document.retention_by_prefix = map.next_value()?,
                None => document.revision = map.next_value()?,
            }
        }
        match [RETENTION, RETENTION_BY_PREFIX].into_iter().find(|name| !seen.contains(name)) {
            Some(name) => Err(de::Error::missing_field(name)),
            None => Ok(document),
        }
    }
}

/// Reads a value of this kind, or `null`.
fn next_value<'de, A: MapAccess<'de>>(map: &mut A, kind: &Kind) -> Result<Option<Value>, A::Error> {
    Ok(match kind {
        Kind::Amount { .. } => map.next_value::<Option<_>>()?.map(Value::Amount),
        Kind::Switch { .. } => map.next_value::<Option<_>>()?.map(Value::Switch),
        Kind::Window => map.next_value::<Option<_>>()?.map(Value::Window),
        Kind::Environments => map.next_value::<Option<_>>()?.map(Value::Environments),
    })
}
