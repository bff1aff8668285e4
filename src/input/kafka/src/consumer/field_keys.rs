//! The keys that the field mapping of a source may have.

use hourmark_model::format::source_fields::{DETECTED, LABEL_PREFIX, REGISTRY, SPLIT_ENVIRONMENTS};
use hourmark_readers::ReaderOption;

/// A key of a source's fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldKey<'a> {
    /// An option of the readers.
    Reader,
    Since,
    /// The field of the label with this name.
    Label(&'a str),
    SplitEnvironments,
    /// The URL of the schema registry.
    Registry,
    /// The cluster sets it by detection.
    Detected,
}

impl FieldKey<'_> {
    pub fn parse(key: &str) -> Option<FieldKey<'_>> {
        Some(match key {
            // Labels and exclusions have their own places in a source, and a topic has no start.
            "label" | "exclude" | "start" => return None,
            "since" => FieldKey::Since,
            SPLIT_ENVIRONMENTS => FieldKey::SplitEnvironments,
            REGISTRY => FieldKey::Registry,
            _ if DETECTED.contains(&key) => FieldKey::Detected,
            _ if ReaderOption::find(key).is_some() => FieldKey::Reader,
            _ => FieldKey::Label(key.strip_prefix(LABEL_PREFIX)?),
        })
    }
}
