//! The key that a request shows, and what the gate tells handlers about it.

use crate::http::Problem;
use axum::http::{Extensions, StatusCode};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hourmark_auth::account::{Account, Denied, RequestQuota};
use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

/// When to come back with apps that a full cluster has refused: somebody has to make room first.
const RETRY_AFTER_APPS: Duration = Duration::from_secs(60);

/// The secret in the value of an `Authorization` header: a bearer token, or the password of Basic, or its user if there is no password.
pub fn presented_secret(header: &[u8]) -> Option<Cow<'_, [u8]>> {
    let (scheme, rest) = header.split_at(header.iter().position(|byte| *byte == b' ')?);
    let rest = rest.trim_ascii();
    if scheme.eq_ignore_ascii_case(b"bearer") {
        return Some(rest.into());
    }
    let pair = scheme.eq_ignore_ascii_case(b"basic").then(|| STANDARD.decode(rest).ok())??;
    let (user, password) = pair.split_at(pair.iter().position(|byte| *byte == b':')?);
    Some(if password.len() > 1 { &password[1..] } else { user }.to_vec().into())
}

/// The name and the limits of a request's key.
#[derive(Debug)]
pub struct Caller(pub RequestQuota);

impl Caller {
    /// Reads what the gate has left.
    pub fn of(extensions: &Extensions) -> Caller {
        Caller(RequestQuota::of(extensions.get::<Arc<Account>>().cloned()))
    }
}

impl From<Denied> for Problem {
    fn from(denied: Denied) -> Problem {
        let later = |code, wait: Duration| {
            let detail = format!("{denied}; this attempt stored nothing");
            Problem::new(StatusCode::TOO_MANY_REQUESTS, code, detail).retry_after(wait.max(Duration::from_secs(1)))
        };
        match denied {
            Denied::OutOfScope { .. } => Problem::new(StatusCode::FORBIDDEN, "app_not_allowed", denied.to_string()),
            Denied::OverQuota { wait, .. } => later("over_quota", wait),
            Denied::TooManyAtOnce { .. } => {
                Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", denied.to_string())
            }
            Denied::TooManyApps { .. } => later("too_many_apps", RETRY_AFTER_APPS),
            Denied::Unknown(_) => Problem::unavailable(denied.to_string(), Duration::from_secs(1)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_found_however_programs_send_it() {
        let basic = |pair: &str| format!("Basic {}", STANDARD.encode(pair));
        for header in ["Bearer s:1".to_owned(), "bearer   s:1 ".to_owned(), basic("anybody:s:1"), basic(":s:1")] {
            assert_eq!(presented_secret(header.as_bytes()).as_deref(), Some(&b"s:1"[..]), "{header}");
        }
        assert_eq!(presented_secret(basic("s1:").as_bytes()).as_deref(), Some(&b"s1"[..]));
        for header in ["", "s1", "Digest s1", "Basic s1!", &basic("s1")] {
            assert_eq!(presented_secret(header.as_bytes()), None, "{header}");
        }
    }
}
