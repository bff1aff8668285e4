//! The errors of queries.

pub use hourmark_model::InvalidParameter;

use crate::promql::PromqlError;
use crate::read::replica::ReadError;
use crate::response::as_of::AsOf;
use hourmark_model::domain::Hour;
use std::time::Duration;

/// Why a query failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The app has no events in the hour or range.
    #[error("no events for this app in this time range")]
    NoEvents {
        /// Whether it has any in other hours.
        is_known: bool,
        /// How far this node's replica was, if that was read.
        as_of: Option<AsOf>,
    },
    /// The range has more hours with events than one summary may cover.
    #[error("the time range has more than {0} hours with events")]
    TooManyHours(u64),
    /// A period of a scan begins or ends within this hour, which has no windows that fine.
    #[error("the hour {0} has no minutes or 15-minute windows")]
    Undivided(Hour),
    /// A parameter does not fit the windows that the query reads.
    #[error(transparent)]
    InvalidParameter(#[from] InvalidParameter),
    /// A PromQL query is invalid, or exceeds a limit.
    #[error(transparent)]
    Promql(#[from] PromqlError),
    /// The query did not finish within this time.
    #[error("the query timed out after {} s: select fewer apps or a shorter time range", .0.as_secs())]
    TimedOut(Duration),
    /// A temporary failure: the same query may succeed later.
    #[error("{0}")]
    Unavailable(String),
    /// A replica is damaged, or its response is invalid.
    #[error("{0}")]
    Failed(String),
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Error {
        match error {
            ReadError::Failed(reason) => Error::Failed(reason),
            ReadError::Behind(reason) => Error::Unavailable(reason),
            ReadError::NoReplica => {
                let advice = "query another node, or use the default consistency";
                Error::Unavailable(format!("this node has no replica of the partition: {advice}"))
            }
            other => Error::Unavailable(other.to_string()),
        }
    }
}
