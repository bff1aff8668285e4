//! The fields that are read from a certificate.

use rustls::pki_types::{CertificateDer, UnixTime};
use std::ops::Range;
use std::time::Duration;
use webpki::{EndEntityCert, KeyUsage};

/// This node's own certificate, or the certificate of a peer that has proved in a handshake that it holds the private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The first DNS name, by which a cluster identifies a node. The other names are for clients, and nodes may share them.
    pub name: Option<String>,
    /// When the certificate expires, since 1970.
    pub expires: Duration,
}

impl Certificate {
    /// Parses a certificate. Returns `None` if `der` is not an X.509 version 3 certificate.
    pub(super) fn read(der: &CertificateDer<'_>) -> Option<Certificate> {
        let parsed = EndEntityCert::try_from(der).ok()?;
        // webpki reports the expiry time only in an error, so verify the certificate at a time when it has certainly expired.
        let never = UnixTime::since_unix_epoch(Duration::MAX);
        match parsed.verify_for_usage(&[], &[], &[], never, KeyUsage::server_auth(), None, None) {
            Err(webpki::Error::CertExpired { not_after, .. }) => Some(Certificate {
                name: parsed.valid_dns_names().next().map(str::to_ascii_lowercase),
                expires: Duration::from_secs(not_after.as_secs()),
            }),
            _ => None,
        }
    }

    /// Returns whether `name` is the certificate's first DNS name.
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
