//! Which servers the client trusts, and what it says when it does not.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{CertificateError, ClientConfig, RootCertStore};
use std::path::Path;
use std::sync::Arc;

/// The certificates that may have signed a server's.
#[derive(Debug, Clone, Default)]
pub enum Trust {
    /// Those of the operating system.
    #[default]
    System,
    /// Only these.
    Only(Arc<RootCertStore>),
}

impl Trust {
    /// Reads a file of certificates in PEM.
    pub fn read(path: &Path) -> Result<Trust, String> {
        let text = std::fs::read(path).map_err(|error| error.to_string())?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&text).flatten());
        match roots.is_empty() {
            true => Err("it has no certificate in PEM, which begins with -----BEGIN CERTIFICATE-----".to_owned()),
            false => Ok(Trust::Only(Arc::new(roots))),
        }
    }

    /// The settings of TLS. Reading the system's certificates takes some milliseconds, so it is left out unless TLS `is_used`.
    pub(super) fn config(&self, is_used: bool) -> ClientConfig {
        let roots = match self {
            Trust::Only(roots) => Arc::clone(roots),
            Trust::System => {
                let mut roots = RootCertStore::empty();
                if is_used {
                    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
                }
                Arc::new(roots)
            }
        };
        #[allow(deprecated, reason = "it has no post-quantum key exchange; Cargo.toml says why it is used")]
        let provider = rustls::crypto::ring::default_provider();
        let builder = ClientConfig::builder_with_provider(Arc::new(provider));
        let builder = builder.with_safe_default_protocol_versions().expect("ring has what these versions need");
        builder.with_root_certificates(roots).with_no_client_auth()
    }
}

/// What went wrong, if TLS has refused a connection. Trying again would not help then.
pub fn explain(mut error: &(dyn std::error::Error + 'static)) -> Option<String> {
    let refusal = loop {
        if let Some(refusal) = error.downcast_ref::<rustls::Error>() {
            break refusal;
        }
        // The `source` of an I/O error skips the error that it holds.
        error = match error.downcast_ref::<std::io::Error>() {
            Some(io) => io.get_ref()?,
            None => error.source()?,
        };
    };
    Some(match refusal {
        rustls::Error::InvalidCertificate(why) => explain_certificate(why),
        rustls::Error::InvalidMessage(_) => "it does not speak TLS; try http://".to_owned(),
        other => format!("TLS failed: {other}"),
    })
}

fn explain_certificate(why: &CertificateError) -> String {
    match why {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "its certificate is not signed by a CA that is trusted here; name the CA's certificate with --ca".to_owned()
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "its certificate has expired, or this machine's clock is wrong".to_owned()
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "its certificate is for another host name; use a name that it has as a subject alternative name".to_owned()
        }
        CertificateError::Other(other) if other.to_string() == "CaUsedAsEndEntity" => {
            "its certificate is that of a CA; make one with basicConstraints=CA:FALSE, and name that with --ca"
                .to_owned()
        }
        other => format!("its certificate is refused: {other}"),
    }
}
