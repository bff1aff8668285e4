//! Why a question has no answer.

use super::answer::AsOf;
use super::reads::ReadError;
use crate::http::Problem;

/// Why a question has no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The app has no events in the hour or range.
    #[error("the app has no events there")]
    NoEvents {
        /// Whether it has any in other hours.
        is_known: bool,
        /// How far this node's replica was, if that was read.
        as_of: Option<AsOf>,
    },
    /// The range has more hours with events than one summary may cover.
    #[error("the range holds more than {0} hours with events")]
    TooManyHours(u64),
    /// A period of a scan begins or ends within an hour that has no quarters.
    #[error("an hour of the range has no quarters")]
    Undivided,
    /// A parameter does not fit the windows that the question is answered in.
    #[error("{}", .0.detail)]
    Refused(Box<Problem>),
    /// Temporary: the same question may be answered later.
    #[error("{0}")]
    Unavailable(String),
    /// A replica is damaged, or its answer makes no sense.
    #[error("{0}")]
    Failed(String),
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Error {
        match error {
            ReadError::Failed(reason) => Error::Failed(reason),
            ReadError::NoReplica => {
                let advice = "ask another node, or with the default consistency";
                Error::Unavailable(format!("this node holds no replica of the partition; {advice}"))
            }
            other => Error::Unavailable(other.to_string()),
        }
    }
}

impl From<Problem> for Error {
    fn from(problem: Problem) -> Error {
        Error::Refused(Box::new(problem))
    }
}
