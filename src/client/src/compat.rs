//! Says why no node has served a request, so that a command can give the right advice.
//!
//! The released [`Error::Unavailable`] keeps a node's last response only as text. This module alone writes and reads that text. It
//! decides by the response's code where the code is specific. The released code `unavailable` covers several causes, which are told
//! apart by the constants that nodes put into their messages.

use crate::Error;
use hourmark_model::format::RESTORING_MESSAGE;

/// What nodes write if they advise a command themselves.
const STATUS_ADVICE: &str = "`hourmark status`";
const RECOVERY_ADVICE: &str = "--from-data-dir";

/// Some responses of a starting node have the code `unavailable`.
const STARTING_MESSAGE: &str = "the node is starting";

/// Changes of settings and erasures report a full disk with the code `unavailable`.
const DISK_FULL_MESSAGE: &str = "disk is full";

/// A node that has started without its data directory says what to do.
const OTHER_CLUSTER_MESSAGE: &str = "belongs to another cluster";

/// The cause of an [`Error::Unavailable`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// No server has received the request.
    Unreached,
    /// The node is not ready yet.
    Starting,
    /// A backup is being restored.
    Restoring,
    /// The retained events that were requested are damaged.
    EventsDamaged,
    /// The node has named another cause, such as a full disk.
    Explained,
    /// Any other cause, such as a lost majority.
    Unknown,
}

impl Outage {
    /// Returns `None` for any other error.
    pub fn of(error: &Error) -> Option<Outage> {
        let Error::Unavailable { last, was_reached, .. } = error else { return None };
        let has_code = |code: &str| last.contains(&describe(503, code, ""));
        Some(match () {
            () if !was_reached => Outage::Unreached,
            () if has_code("events_damaged") => Outage::EventsDamaged,
            () if has_code("not_ready") || last.contains(STARTING_MESSAGE) => Outage::Starting,
            () if last.contains(RESTORING_MESSAGE) => Outage::Restoring,
            () if last.contains(STATUS_ADVICE) || last.contains(OTHER_CLUSTER_MESSAGE) => Outage::Explained,
            () if has_code("disk_full") || last.contains(DISK_FULL_MESSAGE) => Outage::Explained,
            () => Outage::Unknown,
        })
    }
}

/// Returns whether a message already says how to recover from a lost majority.
pub fn advises_recovery(message: &str) -> bool {
    message.contains(RECOVERY_ADVICE)
}

/// Returns the parameter that the `detail` of a `bad_parameter` names, and what is wrong with it; `None` as the reason if the node does
/// not know the parameter. The released [`ErrorResponse`](crate::ErrorResponse) has no field for the parameter.
pub fn parameter_in(detail: &str) -> Option<(&str, Option<&str>)> {
    let (name, why) = detail.strip_prefix("parameter ")?.split_once(": ")?;
    let is_unknown = why.starts_with("unknown parameter") || why == "is not known here";
    Some((name, (!is_unknown).then_some(why)))
}

/// Returns the text that an [`Error::Unavailable`] keeps of a response.
pub(crate) fn describe(status: u16, code: &str, detail: &str) -> String {
    format!("{status} {code}: {detail}")
}
