//! The optional fields of an event whose place in the input a user can name, and the options that name them.

use crate::annotation::{MESSAGE_FIELD, TRACE_ID_FIELD};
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
    help: &'static str,
    parameter: &'static str,
    description: &'static str,
    optional: OptionalField,
    is_of_failures: bool,
    annotation_names: Option<Names>,
}

/// The names under which a field is found without its option.
pub(crate) struct Names {
    /// The name in the native format.
    pub native: &'static str,
    /// Common names without case and separators, the likeliest first.
    pub common: &'static [&'static str],
}

impl NamedField {
    /// All fields. `send --follow` stores their flags in this order, so a new field goes last.
    pub const ALL: [NamedField; 7] =
        [Self::Route, Self::Status, Self::Method, Self::Error, Self::Success, Self::TraceId, Self::ErrorMessage];

    const fn row(self) -> Row {
        match self {
            Self::Route => Row {
                flag: "route-field",
                help: "Field with the route, path or URL",
                parameter: "route_field",
                description: "The field that contains the route, path or URL",
                optional: OptionalField::Route,
                is_of_failures: false,
                annotation_names: None,
            },
            Self::Status => Row {
                flag: "status-field",
                help: "Field with the status",
                parameter: "status_field",
                description: "The field that contains the status",
                optional: OptionalField::Status,
                is_of_failures: false,
                annotation_names: None,
            },
            Self::Method => Row {
                flag: "method-field",
                help: "Field with the method",
                parameter: "method_field",
                description: "The field that holds the method",
                optional: OptionalField::Method,
                is_of_failures: false,
                annotation_names: None,
            },
            Self::Error => Row {
                flag: "error-field",
                help: "Field that is true, or has a message, if a request has failed",
                parameter: "error_field",
                description: "The field that is true, or has a message, if a request has failed",
                optional: OptionalField::Error,
                is_of_failures: true,
                annotation_names: None,
            },
            Self::Success => Row {
                flag: "success-field",
                help: "Field that is false if a request has failed",
                parameter: "success_field",
                description: "The field that is false if a request has failed",
                optional: OptionalField::Success,
                is_of_failures: false,
                annotation_names: None,
            },
            Self::TraceId => Row {
                flag: "trace-id-field",
                help: "Field with the trace ID",
                parameter: "trace_id_field",
                description: "The field that contains the trace ID",
                optional: OptionalField::TraceId,
                is_of_failures: false,
                annotation_names: Some(Names {
                    native: TRACE_ID_FIELD,
                    common: &[
                        "traceid",
                        "oteltraceid",
                        "ddtraceid",
                        "traceparent",
                        "xb3traceid",
                        "xamzntraceid",
                        "logginggoogleapiscomtrace",
                    ],
                }),
            },
            Self::ErrorMessage => Row {
                flag: "error-message-field",
                help: "Field with the message of a failure",
                parameter: "error_message_field",
                description: "The field that contains the message of a failure",
                optional: OptionalField::ErrorMessage,
                is_of_failures: true,
                annotation_names: Some(Names {
                    native: MESSAGE_FIELD,
                    common: &["errormessage", "failuremessage", "exceptionmessage", "errormsg", "statusmessage"],
                }),
            },
        }
    }

    /// Returns the option's flag, without its leading dashes.
    pub fn flag(self) -> &'static str {
        self.row().flag
    }

    /// Returns the help text of the flag.
    pub fn help(self) -> &'static str {
        self.row().help
    }

    /// Returns the option's name in a query string, and in the fields of a Kafka source.
    pub const fn parameter(self) -> &'static str {
        self.row().parameter
    }

    /// Returns whether only the records of failures have the field, so that the first records may lack it.
    pub fn is_of_failures(self) -> bool {
        self.row().is_of_failures
    }

    /// Returns whether no statistic depends on the field.
    pub fn only_annotates(self) -> bool {
        self.optional().only_annotates()
    }

    /// Returns the description of the parameter in the API reference.
    pub(crate) const fn description(self) -> &'static str {
        self.row().description
    }

    pub(crate) fn optional(self) -> OptionalField {
        self.row().optional
    }

    /// Returns the names of a field that only annotates. The other fields are chosen by their values too.
    pub(crate) fn annotation_names(self) -> Option<Names> {
        self.row().annotation_names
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
            options.set(field.parameter(), "name").unwrap();
            assert!(options.named_fields().map(|(named, _)| named).eq([field]) && !options.is_empty());
            assert_eq!(field.flag().replace('-', "_"), field.parameter());
            assert_eq!(field.annotation_names().is_some(), field.only_annotates());
        }
    }
}
