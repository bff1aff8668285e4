//! How a request ended: whether it failed, and with which status.

use serde::{Deserialize, Serialize};

/// The highest status that is counted separately. HTTP statuses have three digits, and those of gRPC start at 0.
pub const STATUS_MAX: u16 = 999;

/// The highest of gRPC's codes, which begin at 0.
pub const GRPC_CODE_MAX: u16 = 16;

/// Without an explicit error field, a request with this status or a higher one has failed.
const FAILED_STATUS_MIN: u64 = 500;

/// Success or failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum OutcomeKind {
    /// The request succeeded.
    Ok,
    /// The request failed.
    Error,
}

/// What an event says about the end of its request. An outcome that has a status also has a kind.
///
/// The two low bits are 0 for unknown, 1 for success and 2 for failure. The other bits are the status plus one, or 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Outcome(u16);

impl OutcomeKind {
    /// Both kinds, in the order of their numbers.
    pub const ALL: [OutcomeKind; 2] = [OutcomeKind::Ok, OutcomeKind::Error];
}

impl Outcome {
    /// The outcome of an event that has neither a status nor an error field.
    pub const UNKNOWN: Outcome = Outcome(0);

    /// Combines an event's fields. `has_failed` decides; without it, a status of 500 or more is a failure. A status above
    /// [`STATUS_MAX`] is not kept.
    #[inline]
    pub fn new(status: Option<u64>, has_failed: Option<bool>) -> Outcome {
        let kind = match has_failed.or(status.map(|status| status >= FAILED_STATUS_MIN)) {
            None => 0,
            Some(false) => 1,
            Some(true) => 2,
        };
        let status = status.filter(|status| *status <= u64::from(STATUS_MAX)).map_or(0, |status| status as u16 + 1);
        Outcome(status << 2 | kind)
    }

    /// Reads what [`Outcome::code`] returns. If the low bits are 0, the status decides, as in [`Outcome::new`].
    #[inline]
    pub fn from_code(code: u64) -> Option<Outcome> {
        let has_failed = *[None, Some(false), Some(true)].get((code & 3) as usize)?;
        let status = (code >> 2).checked_sub(1);
        (status <= Some(u64::from(STATUS_MAX))).then(|| Outcome::new(status, has_failed))
    }

    /// Returns the number that stands for it in byte layouts. It is below 4,096.
    #[inline]
    pub fn code(self) -> u16 {
        self.0
    }

    /// Returns whether the request succeeded or failed, or `None` if that is unknown.
    #[inline]
    pub fn kind(self) -> Option<OutcomeKind> {
        match self.0 & 3 {
            0 => None,
            1 => Some(OutcomeKind::Ok),
            _ => Some(OutcomeKind::Error),
        }
    }

    /// Returns whether the request is known to have failed.
    #[inline]
    pub fn is_failure(self) -> bool {
        self.kind() == Some(OutcomeKind::Error)
    }

    /// Returns the status, if the event had one.
    #[inline]
    pub fn status(self) -> Option<u16> {
        (self.0 >> 2).checked_sub(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_field_decides_and_otherwise_the_status() {
        use OutcomeKind::{Error, Ok};
        for (status, has_failed, kind, kept) in [
            (None, None, None, None),
            (Some(0), None, Some(Ok), Some(0)),
            (Some(499), None, Some(Ok), Some(499)),
            (Some(500), None, Some(Error), Some(500)),
            (Some(503), Some(false), Some(Ok), Some(503)),
            (Some(200), Some(true), Some(Error), Some(200)),
            (None, Some(true), Some(Error), None),
            (Some(1006), None, Some(Error), None),
        ] {
            let outcome = Outcome::new(status, has_failed);
            assert_eq!((outcome.kind(), outcome.status()), (kind, kept));
            assert_eq!(Outcome::from_code(outcome.code().into()), Some(outcome));
        }
        assert_eq!([3, 1001 << 2].map(Outcome::from_code), [None; 2]);
    }
}
