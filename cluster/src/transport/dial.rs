//! Connects to an address and sends the hello. Uses TLS if this node has a certificate.

use super::gate::Gate;
use super::handshake::{Hello, Welcome, greet};
use super::limits::Limits;
use super::lookup::look_up;
use super::reader::{Buffers, FrameReader, ReadError};
use super::shared::with_sources;
use super::stats::Counters;
use crate::listener::Encryption;
use crate::tls::Tls;
use cluster_base::environment::{Environment, Stream};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use tokio::io::{ReadHalf, WriteHalf};
use tokio::time::timeout;

/// The resources that are needed to open a connection.
pub(super) struct Dialler<'a> {
    pub environment: &'a Environment,
    pub gate: &'a Gate,
    pub limits: &'a Limits,
    pub buffers: &'a Arc<Buffers>,
    pub counters: &'a Counters,
}

/// A connection on which both sides have accepted each other.
pub(super) struct Dialled {
    pub reader: FrameReader<ReadHalf<Box<dyn Stream>>>,
    pub writer: WriteHalf<Box<dyn Stream>>,
    pub welcome: Welcome,
    pub encryption: Encryption,
}

/// Why an attempt to connect has failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum DialError {
    #[error("cannot connect")]
    Connect(#[source] io::Error),
    #[error(
        "the peer closed the connection during the TLS handshake; check that it was started with --cluster-ca and a \
         certificate"
    )]
    NoTls,
    #[error(transparent)]
    Certificate(io::Error),
    /// A peer that starts or stops closes new connections, which is no failure.
    #[error("{}", if .0.is_disconnect() { "the peer is not accepting connections" } else { "the handshake failed" })]
    Handshake(#[source] ReadError),
    #[error("{0}")]
    Refused(String),
}

impl Dialler<'_> {
    /// Connects to `address`. Falls back to plain text while the cluster allows it, so that the nodes can get their certificates one at a
    /// time.
    pub(super) async fn dial(&self, address: &str, hello: &Hello) -> Result<Dialled, DialError> {
        match self.dial_once(address, hello, self.gate.tls()).await {
            Err(error @ (DialError::NoTls | DialError::Certificate(_))) if self.gate.allows_plain() => {
                tracing::debug!(address, reason = %with_sources(&error), "falling back to an unencrypted connection");
                self.dial_once(address, hello, None).await
            }
            dialled => dialled,
        }
    }

    pub(super) async fn dial_once(
        &self,
        address: &str,
        hello: &Hello,
        tls: Option<&Tls>,
    ) -> Result<Dialled, DialError> {
        let stream = self.connect(address).await.map_err(DialError::Connect)?;
        let (stream, encryption) = match tls {
            Some(tls) => self.encrypt(tls, stream).await?,
            None => (stream, Encryption::Plain),
        };
        let (reader, mut writer) = tokio::io::split(stream);
        let mut reader = FrameReader::new(reader, self.limits, self.buffers);
        let welcome = match greet(&mut reader, &mut writer, hello, self.limits, self.counters).await {
            Err(ReadError::Io(error)) if tls.is_some() && error.kind() == ErrorKind::InvalidData => {
                return Err(DialError::Certificate(Tls::explain(error)));
            }
            welcome => welcome.map_err(DialError::Handshake)?,
        };
        if let Some(reason) = welcome.refusal(hello) {
            return Err(DialError::Refused(reason));
        }
        match self.gate.check(Some(welcome.identity), &encryption) {
            Ok(()) => Ok(Dialled { reader, writer, welcome, encryption }),
            Err(_) => Err(DialError::Refused(format!(
                "the peer did not present the certificate of node {}",
                welcome.identity.node
            ))),
        }
    }

    /// Tries each IP address of the host, and returns the last error if none works.
    async fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>> {
        let network = &*self.environment.network;
        let mut error = io::Error::other("the host name has no address");
        for candidate in look_up(network, address).await? {
            error = match timeout(self.limits.connect_timeout, network.connect(&candidate)).await {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(error)) => error,
                Err(_) => ErrorKind::TimedOut.into(),
            };
        }
        Err(error)
    }

    async fn encrypt(&self, tls: &Tls, stream: Box<dyn Stream>) -> Result<(Box<dyn Stream>, Encryption), DialError> {
        let time_limit = self.limits.handshake_timeout;
        match timeout(time_limit, Box::pin(tls.connect(stream))).await {
            Ok(Ok((stream, certificate))) => Ok((stream, Encryption::Tls(certificate))),
            Ok(Err(error)) if error.kind() == ErrorKind::InvalidData => Err(DialError::Certificate(error)),
            // A node without a certificate reads the TLS handshake as a malformed frame, and closes the connection.
            Ok(Err(_)) => Err(DialError::NoTls),
            Err(_) => Err(DialError::Handshake(ReadError::Idle(time_limit))),
        }
    }
}
