//! Error messages: any text becomes one short line, which a second redaction does not change.

use hourmark_model::domain::{MESSAGE_BYTES_MAX, error_group, innermost_cause, redact};

/// Redacts and groups the input.
pub fn check(bytes: &[u8]) {
    let message = String::from_utf8_lossy(bytes);
    assert!(innermost_cause(&message).is_none_or(|cause| message.contains(cause)));
    let redacted = redact(&message);
    assert!(redacted.len() <= MESSAGE_BYTES_MAX && !redacted.contains(char::is_control), "{redacted:?}");
    assert_eq!(redact(&redacted), redacted);
    assert!(error_group(&redacted).len() <= redacted.len(), "{redacted:?}");
}
