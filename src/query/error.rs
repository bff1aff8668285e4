//! Why a question has no answer.

use super::answer::AsOf;
use super::reads::ReadError;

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
                Error::Unavailable("this node holds no replica of the partition; ask another node".to_owned())
            }
            other => Error::Unavailable(other.to_string()),
        }
    }
}
