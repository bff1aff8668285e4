//! TLS to servers outside the cluster, such as Kafka brokers and webhooks.

use crate::environment::Stream;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};
use std::io;
use std::sync::Arc;
use tokio_rustls::TlsConnector;

/// Encrypts connections, and verifies the certificates of their servers.
pub struct TlsClient(TlsConnector);

impl TlsClient {
    /// Trusts the PEM certificates in `ca`, or else those of the operating system. Returns `None` if there are none.
    ///
    /// Blocks, because it may read files.
    pub fn load(ca: Option<&str>) -> Option<TlsClient> {
        let mut roots = RootCertStore::empty();
        match ca {
            Some(pem) => roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten()),
            None => roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs),
        };
        if roots.is_empty() {
            return None;
        }
        #[allow(deprecated, reason = "it has no post-quantum key exchange; Cargo.toml says why it is used")]
        let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
        let builder = builder.with_safe_default_protocol_versions().expect("ring supports the default versions");
        Some(TlsClient(TlsConnector::from(Arc::new(builder.with_root_certificates(roots).with_no_client_auth()))))
    }

    /// Shows this certificate chain to the servers that ask for one. Both texts are PEM. The error never quotes the key.
    pub fn with_certificate(self, chain: &str, key: &str) -> Result<TlsClient, &'static str> {
        let chain: Vec<_> = CertificateDer::pem_slice_iter(chain.as_bytes()).flatten().collect();
        if chain.is_empty() {
            return Err("the client certificate is not in PEM format");
        }
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes())
            .map_err(|_| "the private key is missing, is not in PEM format, or is protected by a passphrase")?;
        let mut config = ClientConfig::clone(self.0.config());
        let own = CertifiedKey::from_der(chain, key, config.crypto_provider()).map_err(
            |_| "the private key does not match the client certificate, or that certificate is not X.509 version 3",
        )?;
        config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(own));
        Ok(TlsClient(TlsConnector::from(Arc::new(config))))
    }

    /// Performs the handshake with `host`, a name or an IP address. The caller sets the deadline.
    pub async fn connect(&self, host: &str, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)?;
        let encrypted = self.0.connect(name, stream).await?;
        Ok(Box::new(encrypted))
    }
}
