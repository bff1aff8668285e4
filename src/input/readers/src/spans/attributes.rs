//! Collects what the attributes of one span say about its request.

use super::failure::{Exception, is_generic};
use super::is_error_status;
use super::keys::{ACTIVE_JOB, AttributeSink, Key};
use crate::outcome::{grpc_has_failed, grpc_number_has_failed};
use std::borrow::Cow;

const MICROMETER_OUTCOMES: [&str; 6] =
    ["SUCCESS", "INFORMATIONAL", "REDIRECTION", "CLIENT_ERROR", "SERVER_ERROR", "UNKNOWN"];

/// What the attributes of one span say about its request.
#[derive(Debug, Clone, Default, Hash)]
pub struct Attributes<'a> {
    pub(super) method: &'a str,
    pub(super) route: &'a str,
    pub(super) path: &'a str,
    pub(super) url: &'a str,
    pub(super) rpc_service: &'a str,
    pub(super) rpc_method: &'a str,
    pub(super) destination_template: &'a str,
    pub(super) destination: &'a str,
    pub(super) operation: &'a str,
    task: &'a str,
    class: &'a str,
    message_id: &'a str,
    backend_job_id: &'a str,
    broker: &'a str,
    backend: &'a str,
    error_type: &'a str,
    exception: Exception<'a>,
    pub(super) user_agent: &'a str,
    pub(super) status: Option<u64>,
    pub(super) has_failed: bool,
    pub(super) has_message_id: bool,
    pub(super) is_empty_batch: bool,
    pub(super) is_rabbitmq: bool,
    pub(super) is_of_active_job: bool,
    pub(super) is_of_laravel: bool,
    pub(super) has_parent: bool,
    pub(super) is_parent_remote: Option<bool>,
    pub(super) is_invocation: bool,
    is_inbound_sidecar: bool,
    pub(super) micrometer: Micrometer<'a>,
    pub(super) has_error_type_none: bool,
    pub(super) has_exception: bool,
    pub(super) has_function: bool,
    pub(super) is_of_nest: bool,
    pub(super) is_of_next: bool,
    pub(super) is_of_middleware: bool,
}

/// The tags of Spring Boot's own tracing.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Micrometer<'a> {
    pub method: &'a str,
    pub uri: &'a str,
    pub status: Option<u16>,
    pub has_outcome: bool,
}

impl<'a> AttributeSink<'a> for Attributes<'a> {
    #[inline]
    fn text(&mut self, key: Key, value: &'a str) {
        match key {
            Key::Method => self.method = value,
            Key::Route => self.route = value,
            Key::Path => self.path = value,
            Key::Url => self.url = value,
            Key::UserAgent => self.user_agent = value,
            Key::MicrometerMethod => self.micrometer.method = value,
            Key::MicrometerUri => self.micrometer.uri = value,
            Key::MicrometerOutcome => self.micrometer.has_outcome = MICROMETER_OUTCOMES.contains(&value),
            Key::NextSpanType => self.is_of_next = true,
            Key::NextBubble => self.is_of_middleware = value == "true",
            Key::NestSpanType => self.is_of_nest = true,
            Key::Function => self.has_function = !value.is_empty(),
            Key::RpcService => self.rpc_service = value,
            Key::RpcMethod => self.rpc_method = value,
            Key::DestinationTemplate => self.destination_template = value,
            Key::Destination => self.destination = value,
            Key::MessageOperation => self.operation = value,
            Key::MessageId => {
                self.message_id = value;
                self.has_message_id = !value.is_empty();
            }
            Key::Broker => {
                self.broker = value;
                self.is_rabbitmq = value == "rabbitmq";
                self.is_of_active_job |= value == ACTIVE_JOB;
            }
            Key::Task | Key::CeleryTask | Key::Worker => self.task = value,
            Key::Class => self.class = value,
            Key::BackendJobId => {
                self.backend_job_id = value;
                // Its older instrumentations name the backend as the messaging system.
                self.is_of_active_job = true;
            }
            Key::Backend => self.backend = value,
            Key::Attempts => self.is_of_laravel = true,
            Key::Invocation => self.is_invocation = true,
            Key::Upstream => self.is_inbound_sidecar = value.starts_with("inbound|"),
            Key::ExceptionType => self.exception.kind = value,
            Key::ExceptionMessage => self.exception.message = value,
            Key::StackTrace => self.exception.stack_trace = value,
            // Micrometer cannot leave a tag out.
            Key::ErrorType if value.eq_ignore_ascii_case("none") => self.has_error_type_none = true,
            Key::ErrorType => {
                self.error_type = value;
                self.has_failed |= !value.is_empty();
            }
            // Zipkin's tag has the message, which may be empty.
            Key::Error => self.has_failed |= value != "false",
            Key::SpanStatus => self.has_failed |= is_error_status(value),
            Key::RpcStatus => self.has_failed |= grpc_has_failed(value.as_bytes()) == Some(true),
            Key::Status | Key::MicrometerStatus | Key::MessageCount => {
                if let Ok(number) = value.parse() {
                    self.number(key, number);
                }
            }
            _ => {}
        }
    }

    #[inline]
    fn number(&mut self, key: Key, value: u64) {
        match key {
            Key::Status => self.status = Some(value),
            Key::MicrometerStatus => self.micrometer.status = value.try_into().ok(),
            Key::ErrorType | Key::Error => self.has_failed = true,
            Key::MessageId => self.has_message_id = true,
            Key::Attempts => self.is_of_laravel = true,
            Key::MessageCount => self.is_empty_batch = value == 0,
            Key::RpcStatus => self.has_failed |= grpc_number_has_failed(value) == Some(true),
            _ => {}
        }
    }
}

impl<'a> Attributes<'a> {
    /// Reads an attribute that is a string or a boolean, or the text of a number.
    pub fn set_text(&mut self, key: &str, value: &'a str) {
        if let Some(key) = Key::of(key.as_bytes()) {
            self.text(key, value);
        }
    }

    /// Returns the class, the worker or the task of a job; empty if the span names none.
    pub(super) fn task(&self) -> &'a str {
        if self.is_of_active_job && self.task.is_empty() { self.class } else { self.task }
    }

    /// Returns two texts that Active Job and its backend both have for a job. The second is the backend's ID. If the backend has no IDs,
    /// like Resque, or does not pass them on, like Delayed Job, they are the backend's name and the class.
    pub(super) fn job(&self) -> [&'a str; 2] {
        let id = if self.is_of_active_job { self.backend_job_id } else { self.message_id };
        if id.is_empty() || self.backend_name() == "delayed_job" {
            [self.backend_name(), self.task()]
        } else {
            ["", id]
        }
    }

    /// Returns the name of the library that has run a job, such as `sidekiq`; `None` for a job that Active Job may have run inline.
    pub(super) fn backend(&self) -> Option<&'a str> {
        (!self.is_of_active_job || !self.backend_job_id.is_empty()).then(|| self.backend_name())
    }

    fn backend_name(&self) -> &'a str {
        if self.backend.is_empty() { self.broker } else { self.backend }
    }

    /// Records that the span's own status is Error.
    pub fn set_failed(&mut self) {
        self.has_failed = true;
    }

    /// Returns whether its own status or an attribute other than the HTTP status reports a failure.
    pub fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Records that the span has a parent, and what [`is_parent_remote`] says about it.
    pub fn set_parent(&mut self, is_remote: Option<bool>) {
        self.has_parent = true;
        self.is_parent_remote = is_remote;
    }

    /// Returns whether a mesh's sidecar has passed this request on to its app.
    pub fn is_inbound_sidecar(&self) -> bool {
        self.is_inbound_sidecar
    }

    /// Returns the error message of a failed span. `failure` is what its status and its events say.
    pub fn error_message<'m>(&self, failure: &'m str, of_descendant: impl FnOnce() -> &'m str) -> Cow<'m, str> {
        if !self.exception.kind.is_empty() || !self.exception.message.is_empty() {
            return self.exception.describe(failure).into();
        }
        if !is_generic(failure) {
            return failure.into();
        }
        match of_descendant() {
            inner if !is_generic(inner) => inner.into(),
            // For an HTTP status, the type only repeats the number.
            _ if self.error_type.contains(char::is_alphabetic) && self.error_type != "_OTHER" => {
                Exception { kind: self.error_type, ..Exception::default() }.describe(failure).into()
            }
            "" => failure.into(),
            inner => inner.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_telling_text_is_the_message() {
        let trace = "A: b\n\tat c\nCaused by: Inner: refused\n\tat d";
        for (status, [kind, message, stack_trace], of_descendant, expected) in [
            ("Internal Server Error", ["A", "b", ""], "c", "A: b"),
            ("A: b", ["x.A", "b", ""], "", "x.A: b"),
            ("cannot pay: b", ["", "b", ""], "", "cannot pay: b"),
            ("cannot pay", ["A", "b", ""], "", "cannot pay\nCaused by: A: b"),
            ("", ["A", "b", trace], "", "A: b\nCaused by: Inner: refused"),
            ("", ["A", "b: refused", trace], "", "A: b: refused"),
            ("cannot pay", ["", "", ""], "c", "cannot pay"),
            ("HTTP 500", ["", "", ""], "c", "c"),
            ("HTTP 500", ["", "", ""], "", "Timeout: HTTP 500"),
            ("", ["", "", ""], "", "Timeout"),
        ] {
            let mut attributes = Attributes::default();
            attributes.set_text("error.type", "Timeout");
            let failure = Exception { kind, message, stack_trace }.describe(status);
            assert_eq!(attributes.error_message(&failure, || of_descendant), expected);
        }
    }
}
