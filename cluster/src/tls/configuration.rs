//! Builds the configuration of rustls from the operator's files.

use super::certificate::{Certificate, validity};
use super::error::{Error, flaw};
use cluster_base::environment::WallClock;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

const VERSIONS: &str = "ring has what these versions of TLS need";

/// The contents of the files of a port.
#[derive(Clone, PartialEq, Eq)]
pub struct Pem {
    /// The port's own certificate, followed by any intermediate certificates.
    pub certificate: Vec<u8>,
    /// Its private key.
    pub key: Vec<u8>,
    /// The trusted CAs, one of which must have signed a peer's certificate; `None` if peers need no certificate.
    pub authority: Option<Vec<u8>>,
}

/// The kind of peers that a port serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// HTTP clients.
    Http,
    /// Other nodes, in both directions.
    Nodes,
}

/// The configuration that is built from a [`Pem`].
pub(super) struct Configuration {
    pub certificate: Certificate,
    /// How long `certificate` is valid in total.
    pub lifetime: Duration,
    /// When each intermediate certificate and the newest trusted CA are valid, since 1970.
    pub authorities: Vec<Range<Duration>>,
    pub server: Arc<ServerConfig>,
    /// Only for [`Purpose::Nodes`].
    pub client: Option<Arc<ClientConfig>>,
}

/// The algorithms that all of this program uses.
pub fn provider() -> Arc<CryptoProvider> {
    #[allow(deprecated, reason = "it has no post-quantum key exchange; Cargo.toml says why it is used")]
    Arc::new(rustls::crypto::ring::default_provider())
}

impl Configuration {
    /// Builds the configuration. An expired certificate is accepted, because a node has to run in order to notice the renewed certificate.
    pub fn new(purpose: Purpose, pem: &Pem, clock: &WallClock) -> Result<Configuration, Error> {
        let (provider, time) = (provider(), Arc::new(Time(clock.clone())));
        let (own, certificate) = certified_key(pem, &provider)?;
        let roots = pem.authority.as_deref().map(roots).transpose()?;
        // During a rotation, the file has the old CA and the new CA, so only the newest CA counts. Every intermediate certificate counts,
        // because it has no substitute.
        let newest = validities(pem.authority.as_deref().unwrap_or_default()).max_by_key(|valid| valid.end);
        let mut chain = validities(&pem.certificate);
        let lifetime = chain.next().map_or(Duration::ZERO, |valid| valid.end - valid.start);
        let authorities: Vec<_> = chain.chain(newest).collect();
        let callers = match &roots {
            Some(roots) => WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
                .build()
                .map_err(|error| Error::Authority(error.to_string()))?,
            None => WebPkiClientVerifier::no_client_auth(),
        };
        let resolver = Arc::new(SingleCertAndKey::from(own.clone()));
        let server = ServerConfig::builder_with_details(provider.clone(), time.clone());
        let server = server.with_safe_default_protocol_versions().expect(VERSIONS);
        let mut server = server.with_client_cert_verifier(callers.clone()).with_cert_resolver(resolver.clone());
        // Disable resumption, because a resumed session would outlast the certificate with which the session began.
        if roots.is_some() {
            (server.session_storage, server.send_tls13_tickets) = (Arc::new(NoServerSessionStorage {}), 0);
        }
        if purpose == Purpose::Http {
            server.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
            return Ok(Configuration { certificate, lifetime, authorities, server: Arc::new(server), client: None });
        }

        // Nodes also connect to each other, so they need a client configuration that presents the same certificate.
        let roots = roots.ok_or_else(|| {
            Error::Authority("nodes need a certificate authority (CA) to authenticate each other".to_owned())
        })?;
        let callees = Arc::new(AnyHost { roots, algorithms: provider.signature_verification_algorithms });
        check_own(&own.cert, &certificate, &callees, &*callers)?;
        let client = ClientConfig::builder_with_details(provider, time);
        let client = client.with_protocol_versions(&[&rustls::version::TLS13]).expect(VERSIONS);
        let mut client =
            client.dangerous().with_custom_certificate_verifier(callees).with_client_cert_resolver(resolver);
        client.resumption = Resumption::disabled();
        let client = Some(Arc::new(client));
        Ok(Configuration { certificate, lifetime, authorities, server: Arc::new(server), client })
    }
}

fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Vec<_> = CertificateDer::pem_slice_iter(without_byte_order_mark(pem))
        .collect::<Result<_, _>>()
        .map_err(|_| "the file is corrupt or truncated")?;
    match all.is_empty() {
        true => {
            Err("the file contains no certificate in PEM format, which starts with -----BEGIN CERTIFICATE-----"
                .to_owned())
        }
        false => Ok(all),
    }
}

/// Returns when the certificates of a file are valid, since 1970.
fn validities(pem: &[u8]) -> impl Iterator<Item = Range<Duration>> {
    certificates(pem).into_iter().flatten().filter_map(|der| validity(&der))
}

fn without_byte_order_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text)
}

/// Parses the certificate chain and its key. A parser's error is never passed on, because the error may quote the key.
fn certified_key(pem: &Pem, provider: &CryptoProvider) -> Result<(Arc<CertifiedKey>, Certificate), Error> {
    let chain = certificates(&pem.certificate).map_err(Error::Certificate)?;
    let certificate = Certificate::read(&chain[0])
        .ok_or_else(|| Error::Certificate("the certificate is not a valid X.509 version 3 certificate".to_owned()))?;
    let key = PrivateKeyDer::from_pem_slice(without_byte_order_mark(&pem.key)).map_err(|_| {
        Error::Key("the file contains no private key in PEM format, or the key is protected by a passphrase".to_owned())
    })?;
    let own = CertifiedKey::from_der(chain, key, provider).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => Error::Key("the key does not match the certificate".to_owned()),
        _ => Error::Key(
            "unsupported key type; use RSA with 2,048 to 4,096 bits, ECDSA P-256 or P-384, or Ed25519".to_owned(),
        ),
    })?;
    Ok((Arc::new(own), certificate))
}

fn roots(pem: &[u8]) -> Result<Arc<RootCertStore>, Error> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(pem).map_err(Error::Authority)? {
        roots
            .add(certificate)
            .map_err(|_| Error::Authority("the file contains a certificate that cannot be parsed".to_owned()))?;
    }
    Ok(Arc::new(roots))
}

/// Verifies a node's own certificate as the other nodes will, so that a wrong file is noticed on the node that has it. Checking the
/// validity period is left to the other nodes.
fn check_own(
    chain: &[CertificateDer<'_>],
    certificate: &Certificate,
    callees: &AnyHost,
    callers: &dyn ClientCertVerifier,
) -> Result<(), Error> {
    if certificate.name.is_none() {
        return Err(Error::Certificate(
            "the certificate has no DNS name among its subject alternative names".to_owned(),
        ));
    }
    let (own, between, then) = (&chain[0], &chain[1..], UnixTime::since_unix_epoch(certificate.expires));
    match callees.verify(own, between, then).and_then(|()| callers.verify_client_cert(own, between, then)) {
        Ok(_) | Err(rustls::Error::InvalidCertificate(CertificateError::ExpiredContext { .. })) => Ok(()),
        Err(rustls::Error::InvalidCertificate(why)) => {
            Err(Error::Certificate(format!("the certificate {}", flaw(&why))))
        }
        Err(other) => Err(Error::Certificate(other.to_string())),
    }
}

/// Accepts any certificate that the cluster's CA has signed, at any address, because nodes move. The certificate's name is checked once the
/// peer has sent its node id.
#[derive(Debug)]
struct AnyHost {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl AnyHost {
    fn verify(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let own = ParsedCertificate::try_from(own)?;
        verify_server_cert_signed_by_trust_anchor(&own, &self.roots, between, now, self.algorithms.all)
    }
}

impl ServerCertVerifier for AnyHost {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.verify(own, between, now).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

struct Time(WallClock);

impl TimeProvider for Time {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(self.0.since_epoch()))
    }
}

impl fmt::Debug for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the node's clock")
    }
}
