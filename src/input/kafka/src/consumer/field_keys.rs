//! The keys that the field mapping of a source may have, and the feature that each of them needs.

use hourmark_model::compat::Feature;
use hourmark_model::format::source_fields::{self, DETECTED, LABEL_PREFIX, SPLIT_ENVIRONMENTS};
use hourmark_readers::NamedField;
use std::collections::BTreeMap;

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
    /// Says how to connect, and has no effect on the events.
    Connection,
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
            _ if source_fields::is_connection_key(key) => FieldKey::Connection,
            _ if DETECTED.contains(&key) => FieldKey::Detected,
            _ => match key.strip_prefix(LABEL_PREFIX) {
                Some(label) => FieldKey::Label(label),
                None => FieldKey::Named(NamedField::ALL.into_iter().find(|field| field.parameter() == key)?),
            },
        })
    }

    fn feature(self) -> Feature {
        match self {
            FieldKey::App
            | FieldKey::FixedApp
            | FieldKey::Time
            | FieldKey::Value
            | FieldKey::Unit
            | FieldKey::Timezone
            | FieldKey::DateOrder
            | FieldKey::Decimal
            | FieldKey::Weight
            | FieldKey::ErrorStatus
            | FieldKey::Where => Feature::Kafka,
            FieldKey::Since => Feature::Fences,
            FieldKey::Label(_) | FieldKey::SplitEnvironments => Feature::Labels,
            FieldKey::LogFormat | FieldKey::Connection | FieldKey::Detected => Feature::SourceDetection,
            FieldKey::Named(field) => field.source_feature(),
        }
    }
}

/// Returns the newest feature that a node needs to run a source with these fields. Unknown keys are left to [`super::check_fields`].
pub fn feature_of(fields: &BTreeMap<String, String>) -> Feature {
    fields.keys().filter_map(|key| FieldKey::parse(key)).map(FieldKey::feature).fold(Feature::Kafka, Feature::newer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_keeps_its_level() {
        for (level, keys) in [
            (
                6,
                "app fixed_app time value unit timezone date_order decimal route_field status_field weight_field error_status where",
            ),
            (8, "since"),
            (9, "label.zone split_environments"),
            (19, "trace_id_field error_message_field"),
            (21, "method_field error_field success_field log_format schema_registry kafka_cert layout"),
        ] {
            for key in keys.split(' ') {
                assert_eq!(FieldKey::parse(key).map(|key| key.feature().level()), Some(level), "{key}");
            }
        }
    }
}
