//! Kafka's error codes, under the names that its documentation uses.

use super::wire::{Malformed, Message, Wire};
use std::fmt;

/// The outcome of a request, or of its part for one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ErrorCode(pub i16);

/// Declares each code as a constant, and uses the same name in messages.
macro_rules! error_codes {
    ($($name:ident = $number:literal,)*) => {
        impl ErrorCode {
            $(
                #[doc = concat!("Kafka's error code ", stringify!($number), ".")]
                pub const $name: ErrorCode = ErrorCode($number);
            )*
        }

        impl fmt::Display for ErrorCode {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self.0 {
                    $($number => write!(f, "{} ({})", stringify!($name), self.0),)*
                    other => write!(f, "Kafka error {other}"),
                }
            }
        }
    };
}

error_codes! {
    NONE = 0,
    OFFSET_OUT_OF_RANGE = 1,
    CORRUPT_MESSAGE = 2,
    UNKNOWN_TOPIC_OR_PARTITION = 3,
    LEADER_NOT_AVAILABLE = 5,
    NOT_LEADER_OR_FOLLOWER = 6,
    MESSAGE_TOO_LARGE = 10,
    COORDINATOR_LOAD_IN_PROGRESS = 14,
    NOT_ENOUGH_REPLICAS = 19,
    NOT_ENOUGH_REPLICAS_AFTER_APPEND = 20,
    TOPIC_AUTHORIZATION_FAILED = 29,
    CLUSTER_AUTHORIZATION_FAILED = 31,
    UNSUPPORTED_SASL_MECHANISM = 33,
    ILLEGAL_SASL_STATE = 34,
    UNSUPPORTED_VERSION = 35,
    UNSUPPORTED_FOR_MESSAGE_FORMAT = 43,
    OUT_OF_ORDER_SEQUENCE_NUMBER = 45,
    TRANSACTIONAL_ID_AUTHORIZATION_FAILED = 53,
    SASL_AUTHENTICATION_FAILED = 58,
    FENCED_LEADER_EPOCH = 74,
    UNKNOWN_LEADER_EPOCH = 75,
    INVALID_RECORD = 87,
}

impl Message for ErrorCode {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.0)
    }
}
