//! The keys that the field mapping of a source may have.

use hourmark_model::format::source_fields::{DETECTED, LABEL_PREFIX, REGISTRY, SPLIT_ENVIRONMENTS};
use hourmark_readers::NamedField;

/// A key of a source's fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldKey<'a> {
    App,
    FixedApp,
    Time,
    Value,
    Unit,
    Timezone,
    DateOrder,
    Decimal,
    Named(NamedField),
    Weight,
    LogFormat,
    ErrorStatus,
    Where,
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
            "app" => FieldKey::App,
            "fixed_app" => FieldKey::FixedApp,
            "time" => FieldKey::Time,
            "value" => FieldKey::Value,
            "unit" => FieldKey::Unit,
            "timezone" => FieldKey::Timezone,
            "date_order" => FieldKey::DateOrder,
            "decimal" => FieldKey::Decimal,
            "weight_field" => FieldKey::Weight,
            "log_format" => FieldKey::LogFormat,
            "error_status" => FieldKey::ErrorStatus,
            "where" => FieldKey::Where,
            "since" => FieldKey::Since,
            SPLIT_ENVIRONMENTS => FieldKey::SplitEnvironments,
            REGISTRY => FieldKey::Registry,
            _ if DETECTED.contains(&key) => FieldKey::Detected,
            _ => match key.strip_prefix(LABEL_PREFIX) {
                Some(label) => FieldKey::Label(label),
                None => FieldKey::Named(NamedField::ALL.into_iter().find(|field| field.parameter() == key)?),
            },
        })
    }
}
