//! The error for a parameter of a request, which the queries report and the HTTP server returns.

/// A query parameter has a value that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("parameter {name}: {reason}")]
pub struct InvalidParameter {
    /// The name of the parameter.
    pub name: &'static str,
    /// What is wrong with its value.
    pub reason: String,
}

impl InvalidParameter {
    /// Reports that the parameter `name` is invalid for `reason`.
    pub fn new(name: &'static str, reason: impl std::fmt::Display) -> InvalidParameter {
        InvalidParameter { name, reason: reason.to_string() }
    }
}
