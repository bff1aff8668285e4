//! The errors of certificate files and of handshakes, worded for operators.

use rustls::{AlertDescription, CertificateError};
use std::io;

/// Why certificates cannot be used or made.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The certificate's file is at fault.
    #[error("{0}")]
    Certificate(String),
    /// The private key's file is at fault.
    #[error("{0}")]
    Key(String),
    /// The CA's file is at fault.
    #[error("{0}")]
    Authority(String),
}

/// Rewords a TLS error of a handshake. Other errors are returned unchanged.
pub(super) fn explained(error: io::Error) -> io::Error {
    let Some(refusal) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) else { return error };
    let why = match refusal {
        rustls::Error::InvalidCertificate(why) => format!("the peer's certificate {}", flaw(why)),
        rustls::Error::NoCertificatesPresented => "the peer presented no certificate".to_owned(),
        rustls::Error::AlertReceived(AlertDescription::CertificateExpired) => {
            "the peer reports that this node's certificate has expired".to_owned()
        }
        rustls::Error::AlertReceived(alert) => {
            format!("the peer rejected this node's certificate or TLS settings (TLS alert {alert:?})")
        }
        other => format!("TLS failed: {other}"),
    };
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// Describes the defect of a certificate, in words that continue "the certificate".
pub(super) fn flaw(why: &CertificateError) -> String {
    match why {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => "is not signed by the CA".to_owned(),
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "has expired".to_owned(),
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => "is not valid yet".to_owned(),
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "lacks an extended key usage: nodes need serverAuth and clientAuth, and clients need clientAuth".to_owned()
        }
        other => format!("is invalid: {other}"),
    }
}
