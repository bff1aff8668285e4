//! Labels, such as `version` or `instance`. Each divides the events of an app by its values.
//!
//! An event counts in one series for its whole set of labels, so that a query can combine them. A label with too many values is stored
//! apart instead. Only the version is also stored for each route, and the operation of a call for each target.

use super::companion::is_companion;
use super::route::Route;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// The longest name of a label, in bytes of UTF-8.
pub const LABEL_NAME_BYTES_MAX: usize = 128;

/// The most names that an app has in an hour and the hour before it, besides the [standard](LabelName::STANDARD) ones.
pub const LABEL_NAMES_MAX: usize = 8;

/// The most values that a label of an app has in an hour and the hour before it. Events with further values count in `(other)`.
pub const LABEL_VALUES_MAX: usize = 1000;

/// The same for the version. It is lower, because each version has a series for each route.
pub const VERSIONS_MAX: usize = 100;

/// The most sets of labels that an app has in an hour before its label with the most values is stored apart. A query of a single label adds
/// up the sets that have it, so this bounds how much slower such a query gets. Decision 31 has the measurements.
pub const LABEL_SETS_MAX: usize = 128;

/// The most labels that are read of one event. It exceeds what an app keeps, so that further labels do not displace established ones.
pub const EVENT_LABELS_MAX: usize = 32;

/// What separates a name from its value, or from another name, in queries and flags.
const SEPARATORS: [char; 3] = [':', '=', ','];

/// The name of a label: 1 to [`LABEL_NAME_BYTES_MAX`] bytes without `:`, `=`, `,` and control characters, other than `route`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct LabelName(Arc<str>);

/// The value of a label. The route is stored and scanned like a label, so both have the same rules, and the same `(other)`.
pub type LabelValue = Route;

/// A name with one of its values, written as `version:1.5.0`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Label {
    /// The name.
    pub name: LabelName,
    /// The value.
    pub value: LabelValue,
}

/// Why a text is not a label or the name of one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LabelError {
    /// It has no colon.
    #[error("a label must be written as NAME:VALUE, such as version:1.5.0")]
    NoValue,
    /// The name is not valid.
    #[error(
        "a label's name must have 1 to {LABEL_NAME_BYTES_MAX} bytes without `:`, `=`, `,` and control characters, and cannot be `route`"
    )]
    Name,
    /// The value is not valid.
    #[error("a label's value must have 1 to 256 bytes without control characters")]
    Value,
}

impl LabelName {
    /// The release that has served the request.
    pub const VERSION: &'static str = "version";
    /// The host, pod or process.
    pub const INSTANCE: &'static str = "instance";
    /// The region or data center.
    pub const REGION: &'static str = "region";
    /// Production or staging, for example.
    pub const ENVIRONMENT: &'static str = "environment";
    /// What a call asks of its target, such as `SELECT orders`.
    pub const OPERATION: &'static str = "operation";
    /// Marks the events that were generated from a histogram.
    pub const FROM_BUCKETS: &'static str = "from_buckets";
    /// The names that every app can have, however many others it has.
    pub const STANDARD: [&'static str; 4] = [Self::VERSION, Self::INSTANCE, Self::REGION, Self::ENVIRONMENT];

    /// Returns the name `version`.
    pub fn version() -> LabelName {
        LabelName(LabelName::VERSION.into())
    }

    /// Returns the name `environment`.
    pub fn environment() -> LabelName {
        LabelName(LabelName::ENVIRONMENT.into())
    }

    /// Returns the name `operation`.
    pub fn operation() -> LabelName {
        LabelName(LabelName::OPERATION.into())
    }

    /// Returns the only label that an app or a companion stores for each of its routes.
    #[inline]
    pub fn per_route(app: &str) -> &'static str {
        if is_companion(app) { LabelName::OPERATION } else { LabelName::VERSION }
    }

    /// Returns whether `name` can be the name of a label.
    pub fn is_valid(name: &str) -> bool {
        (1..=LABEL_NAME_BYTES_MAX).contains(&name.len())
            && name != "route"
            && !name.bytes().any(|byte| byte.is_ascii_control() || SEPARATORS.contains(&char::from(byte)))
    }

    /// Returns the name.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether it is the version, the only label that can be combined with the route.
    pub fn is_version(&self) -> bool {
        self.as_str() == LabelName::VERSION
    }
}

impl Label {
    /// Returns the label with exactly this name and value.
    pub fn new(name: &str, value: &str) -> Result<Label, LabelError> {
        Ok(Label { name: name.parse()?, value: LabelValue::new(value).ok_or(LabelError::Value)? })
    }

    /// Turns the label of an event into a valid name and value. Returns `None` if either is empty, or the name is too long.
    ///
    /// Forbidden characters become `_`, and the name `route` becomes `exported_route`, as in Prometheus. A value that is too long counts
    /// in `(other)`, because a truncated one could be mistaken for another.
    pub fn normalize<'a>(name: &'a str, value: &'a str) -> Option<(Cow<'a, str>, Cow<'a, str>)> {
        if LabelName::is_valid(name) && LabelValue::is_valid(value) {
            return Some((name.into(), value.into()));
        }
        let name = if name == "route" { "exported_route" } else { name };
        let name = name.replace(|letter: char| letter.is_ascii_control() || SEPARATORS.contains(&letter), "_");
        if !LabelName::is_valid(&name) || value.is_empty() {
            return None;
        }
        let value = value.replace(|letter: char| letter.is_ascii_control(), "_");
        Some((name.into(), if LabelValue::is_valid(&value) { value.into() } else { LabelValue::OTHER.into() }))
    }
}

impl FromStr for LabelName {
    type Err = LabelError;
    fn from_str(name: &str) -> Result<LabelName, LabelError> {
        if LabelName::is_valid(name) { Ok(LabelName(name.into())) } else { Err(LabelError::Name) }
    }
}

impl FromStr for Label {
    type Err = LabelError;
    fn from_str(text: &str) -> Result<Label, LabelError> {
        let (name, value) = text.split_once(':').ok_or(LabelError::NoValue)?;
        Label::new(name, value)
    }
}

impl fmt::Display for LabelName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.name, self.value)
    }
}

impl TryFrom<String> for LabelName {
    type Error = LabelError;
    fn try_from(name: String) -> Result<LabelName, LabelError> {
        name.parse()
    }
}

impl From<LabelName> for String {
    fn from(name: LabelName) -> String {
        name.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_normalized_label_can_be_named_in_a_query() {
        let long = "é".repeat(129);
        for (name, value, expected) in [
            ("instance", "10.0.0.1:80", Some("instance:10.0.0.1:80")),
            ("aws:zone\n", "a\0b", Some("aws_zone_:a_b")),
            ("route", "blue", Some("exported_route:blue")),
            ("query", &long, Some("query:(other)")),
            (&long, "x", None),
            ("", "x", None),
            ("version", "", None),
        ] {
            let label = Label::normalize(name, value).map(|(name, value)| Label::new(&name, &value).unwrap());
            assert_eq!(label.as_ref().map(Label::to_string).as_deref(), expected);
            assert_eq!(label, expected.map(|text| text.parse().unwrap()));
        }
    }
}
