//! Requests that have reached Hourmark, and that it could not count. See decision 44.
//!
//! A loss is one event of the app's [companion](super::AppKind::Losses) for losses, so it is deduplicated, replicated, erased and backed up
//! with the requests beside it:
//!
//! | field of the event | meaning |
//! |---|---|
//! | route | the [`LossReason`] |
//! | response time in ns | the number of requests, so that a rollup's sum is the exact total. A weight would be too small. |
//! | labels | [`CAUSE_LABEL`] and `instance`, if they are known |

use super::{Minute, ResponseTime, Rollup};

/// The label with [`Loss::cause`].
pub const CAUSE_LABEL: &str = "cause";

/// Where and why requests were lost.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Loss {
    /// The name under which the requests would have been stored.
    pub app: String,
    /// When they happened, as far as that is known.
    pub minute: Minute,
    /// Why they do not count.
    pub reason: LossReason,
    /// A stable code that says more than the reason, if no receipt tells the sender.
    pub cause: Option<&'static str>,
    /// The process that has served them.
    pub instance: Option<String>,
}

/// Why requests do not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LossReason {
    /// Their line, record or span is not a valid event.
    Invalid,
    /// Their time is too far ahead or too old.
    Time,
    /// Their histogram point was rejected, or they have arrived in a form that does not count for their app.
    Histogram,
    /// A source has skipped them.
    Skipped,
    /// A span says that it stands for them, and [no root vouches](super::TrustedWeights) for that. Each such span adds one lost request,
    /// whatever it claims: otherwise, one caller's header could leave a month's verdicts undecided.
    Sampled,
}

impl Loss {
    /// Returns a loss without a cause and an instance.
    pub fn new(app: impl Into<String>, minute: Minute, reason: LossReason) -> Loss {
        Loss { app: app.into(), minute, reason, cause: None, instance: None }
    }

    /// Returns the response time of the event that stands for so many requests.
    pub fn value_of(requests: u64) -> ResponseTime {
        ResponseTime(requests).min(ResponseTime::MAX)
    }

    /// Returns the number of requests in a rollup of losses.
    pub fn requests_in(rollup: &Rollup) -> u64 {
        u64::try_from(rollup.sum_ns()).unwrap_or(u64::MAX)
    }
}

impl LossReason {
    /// Returns the name under which it is stored, and which results show.
    pub fn as_str(self) -> &'static str {
        match self {
            LossReason::Invalid => "invalid",
            LossReason::Time => "time",
            LossReason::Histogram => "histogram",
            LossReason::Skipped => "skipped",
            LossReason::Sampled => "sampled",
        }
    }
}
