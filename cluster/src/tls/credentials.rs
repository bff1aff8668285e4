//! The current certificate of a port, and the TLS handshakes that use the certificate.

use super::certificate::Certificate;
use super::configuration::{Configuration, Pem, Purpose};
use super::error::{Error, explained};
use cluster_base::environment::{Stream, WallClock, read_lock, write_lock};
use rustls::CommonState;
use rustls::pki_types::ServerName;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, RwLock};
use std::time::Duration;
use std::{fmt, io};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// rustls reads 4 KiB at a time. Without a buffer, each read would be a system call.
const BUFFER_BYTES: usize = 32 * 1024;

/// The first byte of a TLS handshake. Neither HTTP nor a frame begins with this byte.
pub const HANDSHAKE: u8 = 22;

/// An encrypted stream, and the peer's certificate if a certificate was requested.
type Encrypted = (Box<dyn Stream>, Option<Certificate>);

/// The certificate of a port, and the CAs that the port trusts. Clones share the same state.
#[derive(Clone)]
pub struct Tls {
    purpose: Purpose,
    clock: WallClock,
    current: Arc<RwLock<Configuration>>,
    replaced: Arc<AtomicBool>,
}

impl Tls {
    /// Checks that the files belong together.
    pub fn new(purpose: Purpose, pem: &Pem, clock: &WallClock) -> Result<Tls, Error> {
        let current = Arc::new(RwLock::new(Configuration::new(purpose, pem, clock)?));
        Ok(Tls { purpose, clock: clock.clone(), current, replaced: Arc::default() })
    }

    /// Uses other files for new connections. After an error, nothing has changed.
    pub fn replace(&self, pem: &Pem) -> Result<(), Error> {
        let next = Configuration::new(self.purpose, pem, &self.clock)?;
        let name = self.certificate().name.filter(|_| self.purpose == Purpose::Nodes);
        if let Some(name) = name.filter(|name| !next.certificate.has_name(name)) {
            return Err(Error::Certificate(format!(
                "the certificate's first DNS name must remain {name}, because other nodes identify this node by that \
                 name"
            )));
        }
        *write_lock(&self.current) = next;
        self.replaced.store(true, Ordering::Release);
        Ok(())
    }

    /// Returns whether the files were replaced since the last call.
    pub(crate) fn take_replaced(&self) -> bool {
        self.replaced.swap(false, Ordering::Acquire)
    }

    /// Returns the port's own certificate.
    pub fn certificate(&self) -> Certificate {
        read_lock(&self.current).certificate.clone()
    }

    /// Returns when the newest trusted CA or an intermediate certificate expires, since 1970; `None` if the files have neither.
    pub fn authority_expires(&self) -> Option<Duration> {
        read_lock(&self.current).authorities.iter().map(|valid| valid.end).min()
    }

    /// Returns how long the own certificate is valid in total.
    pub fn lifetime(&self) -> Duration {
        read_lock(&self.current).lifetime
    }

    /// Returns when each intermediate certificate and the newest trusted CA are valid, since 1970.
    pub fn authority_validities(&self) -> Vec<Range<Duration>> {
        read_lock(&self.current).authorities.clone()
    }

    /// Waits for the first byte, and performs the TLS handshake if that byte begins a handshake. Otherwise returns the stream as the inner
    /// error.
    pub(crate) async fn accept(&self, stream: Box<dyn Stream>) -> io::Result<Result<Encrypted, Box<dyn Stream>>> {
        let mut stream = BufReader::with_capacity(BUFFER_BYTES, stream);
        if stream.fill_buf().await?.first() != Some(&HANDSHAKE) {
            return Ok(Err(Box::new(stream)));
        }
        let acceptor = TlsAcceptor::from(read_lock(&self.current).server.clone());
        let stream = acceptor.accept(stream).await.map_err(explained)?;
        let certificate = peer(stream.get_ref().1);
        Ok(Ok((Box::new(stream), certificate)))
    }

    /// Begins a handshake with another node.
    pub(crate) async fn connect(&self, stream: Box<dyn Stream>) -> io::Result<Encrypted> {
        let config = read_lock(&self.current).client.clone().expect("only the port for nodes connects");
        // rustls wants a name, which is neither sent nor compared.
        let nobody = ServerName::from(IpAddr::from(Ipv4Addr::UNSPECIFIED));
        let connecting = TlsConnector::from(config).connect(nobody, BufReader::with_capacity(BUFFER_BYTES, stream));
        let stream = connecting.await.map_err(explained)?;
        let certificate = peer(stream.get_ref().1);
        Ok((Box::new(stream), certificate))
    }

    /// Rewords the error of the first read after [`Tls::connect`]. Only this read tells a caller that its certificate was rejected.
    pub(crate) fn explain(error: io::Error) -> io::Error {
        explained(error)
    }
}

fn peer(connection: &CommonState) -> Option<Certificate> {
    Certificate::read(connection.peer_certificates()?.first()?)
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.certificate().fmt(f)
    }
}
