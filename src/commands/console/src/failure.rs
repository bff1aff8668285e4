//! How a command fails: an exit code that scripts can rely on, and a message that says what to do.

use super::DEFAULT_SERVER;
use super::process::tell;
use std::process::{ExitCode, ExitStatus};
use {hourmark_client as client, hourmark_node_config as config};

/// The way back for a cluster whose majority cannot be started again.
pub const LOST_MAJORITY_HINT: &str =
    "If a majority of the nodes is permanently lost, recover the data with `hourmark backup --from-data-dir`.";

/// The exit codes besides 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// The work failed. For `send`: some lines were rejected.
    Failed = 1,
    /// Wrong usage or configuration.
    Usage = 2,
    /// No such app, or no events.
    NotFound = 3,
    /// No node was reached, or there is no majority.
    Unavailable = 4,
    /// This node was removed from its cluster; it would end again if it was started.
    Removed = 5,
}

impl Exit {
    /// Whether a process of this program has ended with this code.
    pub fn is_of(self, status: ExitStatus) -> bool {
        status.code() == Some(self as i32)
    }
}

/// Why a command failed.
#[derive(Debug)]
pub struct Failure {
    /// The exit code of the process.
    pub exit: Exit,
    /// The message for stderr; empty if everything was printed already.
    pub message: String,
}

/// What a command returns.
pub type Outcome = Result<(), Failure>;

impl Failure {
    /// Creates a failure with a message.
    pub fn new(exit: Exit, message: impl Into<String>) -> Failure {
        Failure { exit, message: message.into() }
    }

    /// Creates a failure whose reasons were printed already.
    pub fn reported(exit: Exit) -> Failure {
        Failure::new(exit, "")
    }

    /// Creates a failure of reading or writing `what`.
    pub fn io(what: impl std::fmt::Display, error: &std::io::Error) -> Failure {
        Failure::new(Exit::Failed, format!("{what}: {error}"))
    }

    /// Appends [`LOST_MAJORITY_HINT`], unless the message has that advice already.
    pub fn with_lost_majority_hint(self) -> Failure {
        if self.message.contains("--from-data-dir") {
            return self;
        }
        Failure::new(self.exit, format!("{}\n{LOST_MAJORITY_HINT}", self.message))
    }

    /// Prints the message and returns the exit code.
    pub fn report(&self) -> ExitCode {
        if !self.message.is_empty() {
            tell(format_args!("hourmark: {}", self.message));
        }
        ExitCode::from(self.exit as u8)
    }
}

impl From<client::Error> for Failure {
    fn from(error: client::Error) -> Self {
        match &error {
            client::Error::Address { .. } => {
                Failure::new(Exit::Usage, format!("{error} (from --server or HOURMARK_SERVER)"))
            }
            client::Error::Refused(response) => match (response.status, response.code.as_str()) {
                (
                    404,
                    "unknown_app" | "no_events" | "unknown_node" | "no_such_key" | "no_such_source" | "no_such_item",
                ) => Failure::new(Exit::NotFound, response.detail.clone()),
                (422, "kafka_failed" | "prometheus_failed") => Failure::new(Exit::Failed, response.detail.clone()),
                (404, "not_found") => {
                    Failure::new(Exit::Failed, format!("{error}\nThe node may run an older version than this command."))
                }
                (401, "key_required") => Failure::new(
                    Exit::Usage,
                    format!("{} requires an API key; set HOURMARK_KEY or pass --key", response.server),
                ),
                (400, "tls_required")
                | (401, "unknown_key" | "key_expired")
                | (403, "not_allowed" | "app_not_allowed") => {
                    Failure::new(Exit::Usage, format!("{}: {}", response.server, response.detail))
                }
                (400, code) if code != "http_400" => Failure::new(Exit::Usage, response.detail.clone()),
                _ => Failure::new(Exit::Failed, error.to_string()),
            },
            client::Error::Unavailable { was_reached: false, servers, last, .. } if servers == DEFAULT_SERVER => {
                let hint = "Start a local cluster with `hourmark dev`, or pass a node's address with --server URL.";
                Failure::new(Exit::Unavailable, format!("cannot connect to {last}\n{hint}"))
            }
            client::Error::Unavailable { was_reached: false, .. } => {
                let hint = "Check that the node is running, or pass other nodes with --server URL.";
                Failure::new(Exit::Unavailable, format!("{error}\n{hint}"))
            }
            client::Error::Unavailable { response: Some(response), .. } if names_its_cause(response) => {
                Failure::new(Exit::Unavailable, error.to_string())
            }
            client::Error::Unavailable { .. } => {
                let hint = "Run `hourmark status` to check whether a majority of the nodes is up.";
                Failure::new(Exit::Unavailable, format!("{error}\n{hint}")).with_lost_majority_hint()
            }
            client::Error::Unreachable { .. } | client::Error::BrokenOff { .. } => {
                Failure::new(Exit::Unavailable, error.to_string())
            }
            client::Error::Foreign { .. } => Failure::new(
                Exit::Failed,
                format!(
                    "{error}\nCheck that --server is a node's HTTP address, not its cluster address, and that the versions match."
                ),
            ),
        }
    }
}

/// Returns whether a node has said why it is unavailable, so that advice about a lost majority would mislead.
fn names_its_cause(response: &client::ErrorResponse) -> bool {
    response.cause.is_some() || matches!(response.code.as_str(), "not_ready" | "disk_full")
}

impl From<config::Error> for Failure {
    fn from(error: config::Error) -> Self {
        Failure::new(Exit::Usage, error.to_string())
    }
}

/// Returns the failure for a response that cannot be parsed.
pub fn unreadable(error: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::Failed, format!("cannot parse the server's response: {error}; check that the versions match"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_client::ErrorCause;
    use std::time::Duration;

    #[test]
    fn the_recovery_of_a_majority_is_suggested_once_and_only_if_it_can_help() {
        for (code, cause, last, mentions) in [
            (Some("unavailable"), None, "no leader", 1),
            (Some("unavailable"), None, cluster_base::LOST_MAJORITY_ADVICE, 1),
            (Some("unavailable"), Some(ErrorCause::Restoring), "", 0),
            (Some("unavailable"), Some(ErrorCause::OtherCluster), "", 0),
            (Some("unavailable"), Some(ErrorCause::DiskFull), "", 0),
            (Some("not_ready"), None, "", 0),
            (Some("disk_full"), None, "", 0),
            (None, None, "connection refused", 0),
        ] {
            let response = code.map(|code| client::ErrorResponse {
                server: "a".into(),
                status: 503,
                code: code.into(),
                detail: last.into(),
                cause,
                parameter: None,
                scope: None,
            });
            let error = client::Error::Unavailable {
                servers: "a".into(),
                waited: Duration::ZERO,
                last: last.into(),
                was_reached: response.is_some(),
                response: response.map(Box::new),
            };
            let message = Failure::from(error).message;
            assert_eq!(message.matches("--from-data-dir").count(), mentions, "{message}");
        }
    }
}
