//! The optional fields of an event whose place in the input a user can name, and the options that name them.

use crate::optional::OptionalField;

/// An optional field that has an option. `options[field]` is the name that the user has given.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NamedField {
    /// The route.
    Route,
    /// The status.
    Status,
    /// The method.
    Method,
    /// The field that is true, or has a message, if a request has failed.
    Error,
    /// The field that is false if a request has failed.
    Success,
    /// The trace ID.
    TraceId,
    /// The message of a failure.
    ErrorMessage,
}

/// The description of a [`NamedField`].
struct Row {
    flag: &'static str,
    parameter: &'static str,
    optional: OptionalField,
    /// Whether only the records of failures have the field, so that the first records may lack it.
    is_of_failures: bool,
}

impl NamedField {
    /// All fields. `send --follow` stores their flags in this order, so a new field goes last.
    pub const ALL: [NamedField; 7] =
        [Self::Route, Self::Status, Self::Method, Self::Error, Self::Success, Self::TraceId, Self::ErrorMessage];

    #[rustfmt::skip]
    fn row(self) -> Row {
        use OptionalField::{Error, ErrorMessage, Method, Route, Status, Success, TraceId};
        let (flag, parameter, optional, is_of_failures) = match self {
            Self::Route        => ("route-field",         "route_field",         Route,        false),
            Self::Status       => ("status-field",        "status_field",        Status,       false),
            Self::Method       => ("method-field",        "method_field",        Method,       false),
            Self::Error        => ("error-field",         "error_field",         Error,        true),
            Self::Success      => ("success-field",       "success_field",       Success,      false),
            Self::TraceId      => ("trace-id-field",      "trace_id_field",      TraceId,      false),
            Self::ErrorMessage => ("error-message-field", "error_message_field", ErrorMessage, true),
        };
        Row { flag, parameter, optional, is_of_failures }
    }

    /// Returns the option's flag, without its leading dashes.
    pub fn flag(self) -> &'static str {
        self.row().flag
    }

    /// Returns the option's name in a query string, and in the fields of a Kafka source.
    pub fn parameter(self) -> &'static str {
        self.row().parameter
    }

    pub(crate) fn optional(self) -> OptionalField {
        self.row().optional
    }

    pub(crate) fn is_of_failures(self) -> bool {
        self.row().is_of_failures
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Options;

    #[test]
    fn each_field_has_its_own_option_under_one_name() {
        for field in NamedField::ALL {
            let mut options = Options::default();
            options[field] = Some("name".to_owned());
            assert!(options.named_fields().map(|(named, _)| named).eq([field]) && !options.is_empty());
            assert_eq!(field.flag().replace('-', "_"), field.parameter());
        }
    }
}
