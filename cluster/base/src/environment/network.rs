//! Byte streams between nodes and to clients.

use async_trait::async_trait;
use rustix::io::Errno;
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

/// A connected byte stream.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Stream for T {}

/// Listens and connects.
#[async_trait]
pub trait Network: Send + Sync + 'static {
    /// Listens on `address` (`host:port`; port 0 takes a free one).
    async fn listen(&self, address: &str) -> io::Result<Box<dyn Listener>>;

    /// Connects to `address` (`host:port`). The caller sets the deadline.
    async fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>>;

    /// Looks up `host:port`. Returns `None` if the network has no DNS, as in the simulator. Not part of the stable interface.
    #[doc(hidden)]
    async fn resolve(&self, _address: &str) -> io::Result<Option<Vec<SocketAddr>>> {
        Ok(None)
    }
}

/// Accepts connections.
#[async_trait]
pub trait Listener: Send + Sync + 'static {
    /// Waits for the next connection; the peer's address is for logs only.
    async fn accept(&self) -> io::Result<(Box<dyn Stream>, String)>;

    /// The address that is being listened on, with the real port.
    fn local_address(&self) -> io::Result<String>;
}

/// TCP of the operating system, Nagle's algorithm off.
#[derive(Debug, Clone, Copy, Default)]
pub struct TcpNetwork;

#[async_trait]
#[allow(clippy::disallowed_methods, reason = "the only direct use of the network")]
impl Network for TcpNetwork {
    async fn listen(&self, address: &str) -> io::Result<Box<dyn Listener>> {
        let listener = match (TcpListener::bind(address).await, address.strip_prefix("[::]")) {
            // `[::]` stands for all addresses of both families, also if the kernel has only one.
            (Err(error), Some(port)) if Errno::from_io_error(&error) == Some(Errno::AFNOSUPPORT) => {
                TcpListener::bind(format!("0.0.0.0{port}")).await
            }
            (bound, _) => bound,
        };
        Ok(Box::new(listener?))
    }

    async fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Box::new(stream))
    }

    async fn resolve(&self, address: &str) -> io::Result<Option<Vec<SocketAddr>>> {
        Ok(Some(tokio::net::lookup_host(address).await?.collect()))
    }
}

#[async_trait]
impl Listener for TcpListener {
    async fn accept(&self) -> io::Result<(Box<dyn Stream>, String)> {
        let (stream, peer) = TcpListener::accept(self).await?;
        stream.set_nodelay(true)?;
        Ok((Box::new(stream), peer.to_string()))
    }

    fn local_address(&self) -> io::Result<String> {
        self.local_addr().map(|address| address.to_string())
    }
}
