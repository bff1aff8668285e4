//! What is read from a certificate.

use rustls::pki_types::{CertificateDer, UnixTime};
use std::ops::Range;
use std::time::Duration;
use webpki::{EndEntityCert, KeyUsage};

/// A certificate: one's own, or one whose holder has proved in a handshake to have its private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// Its first DNS name, which is what a cluster knows a node by. The others are for clients, and nodes may share them.
    pub name: Option<String>,
    /// When it expires, since 1970.
    pub expires: Duration,
}

impl Certificate {
    /// `None` if it is no X.509 certificate of version 3.
    pub(super) fn read(der: &CertificateDer<'_>) -> Option<Certificate> {
        let parsed = EndEntityCert::try_from(der).ok()?;
        // webpki tells the end of the validity only in its refusal.
        let never = UnixTime::since_unix_epoch(Duration::MAX);
        match parsed.verify_for_usage(&[], &[], &[], never, KeyUsage::server_auth(), None, None) {
            Err(webpki::Error::CertExpired { not_after, .. }) => Some(Certificate {
                name: parsed.valid_dns_names().next().map(str::to_ascii_lowercase),
                expires: Duration::from_secs(not_after.as_secs()),
            }),
            _ => None,
        }
    }

    /// Whether this is its name.
    pub fn has_name(&self, name: &str) -> bool {
        self.name.as_deref() == Some(name)
    }
}

/// Returns when a certificate is valid, since 1970; `None` if it is no X.509 certificate of version 3.
pub(super) fn validity(der: &CertificateDer<'_>) -> Option<Range<Duration>> {
    let end = Certificate::read(der)?.expires;
    let parsed = EndEntityCert::try_from(der).ok()?;
    // webpki reports the start only in an error too. Without that error, the certificate was already valid in 1970.
    let epoch = UnixTime::since_unix_epoch(Duration::ZERO);
    let start = match parsed.verify_for_usage(&[], &[], &[], epoch, KeyUsage::server_auth(), None, None) {
        Err(webpki::Error::CertNotValidYet { not_before, .. }) => Duration::from_secs(not_before.as_secs()),
        _ => Duration::ZERO,
    };
    Some(start..end)
}
