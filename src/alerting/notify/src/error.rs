//! Why a delivery failed.

use std::time::Duration;

/// Why a delivery failed. The receiver may still have got the message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendError {
    /// For an operator. Contains no secret, and of the response's body only a short reason.
    pub message: String,
    /// How long the receiver has asked to wait. The caller must limit it.
    pub retry_after: Option<Duration>,
    /// Whether the receiver will never accept this message, so that a retry is useless.
    pub is_rejected: bool,
}

impl From<String> for SendError {
    fn from(message: String) -> SendError {
        SendError { message, retry_after: None, is_rejected: false }
    }
}
