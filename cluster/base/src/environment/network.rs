//! Byte streams between nodes and to clients.

use async_trait::async_trait;
use rustix::io::Errno;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep};

/// How long to wait for an address that is in use. A killed process keeps its ports until the kernel has freed its memory.
const BIND_WAIT: Duration = Duration::from_secs(1);
const BIND_PAUSE: Duration = Duration::from_millis(20);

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

    /// Looks up `host:port`. Returns `None` if the network has no DNS, as in the simulator.
    async fn resolve(&self, _address: &str) -> io::Result<Option<Vec<SocketAddr>>> {
        Ok(None)
    }
}

/// A connection that a [`Listener`] has accepted.
pub struct Accepted {
    /// Its bytes.
    pub stream: Box<dyn Stream>,
    /// The peer's address, for logs only.
    pub address: String,
    /// Whether the peer is on this machine.
    pub is_local: bool,
}

/// Accepts connections.
#[async_trait]
pub trait Listener: Send + Sync + 'static {
    /// Waits for the next connection.
    async fn accept(&self) -> io::Result<Accepted>;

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
        let listener = match (bind_when_free(|| TcpListener::bind(address)).await, address.strip_prefix("[::]")) {
            // `[::]` stands for all addresses of both families, also if the kernel has only one.
            (Err(error), Some(port)) if Errno::from_io_error(&error) == Some(Errno::AFNOSUPPORT) => {
                bind_when_free(|| TcpListener::bind(format!("0.0.0.0{port}"))).await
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
    async fn accept(&self) -> io::Result<Accepted> {
        let (stream, peer) = TcpListener::accept(self).await?;
        stream.set_nodelay(true)?;
        // A connection to one of the machine's own addresses comes from that same address.
        let is_local = peer.ip().to_canonical().is_loopback() || peer.ip() == stream.local_addr()?.ip();
        Ok(Accepted { stream: Box::new(stream), address: peer.to_string(), is_local })
    }

    fn local_address(&self) -> io::Result<String> {
        self.local_addr().map(|address| address.to_string())
    }
}

/// Repeats `bind` for up to [`BIND_WAIT`] while the address is in use.
async fn bind_when_free<T, F: Future<Output = io::Result<T>>>(mut bind: impl FnMut() -> F) -> io::Result<T> {
    let deadline = Instant::now() + BIND_WAIT;
    loop {
        match bind().await {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && Instant::now() < deadline => {}
            bound => return bound,
        }
        sleep(BIND_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use io::ErrorKind::{AddrInUse, PermissionDenied};

    #[tokio::test(start_paused = true)]
    async fn only_an_address_in_use_is_tried_again_and_only_for_a_second() {
        for (kind, fails_for_ms, expected) in
            [(AddrInUse, 900, None), (AddrInUse, 1100, Some(AddrInUse)), (PermissionDenied, 1, Some(PermissionDenied))]
        {
            let free_at = Instant::now() + Duration::from_millis(fails_for_ms);
            let bind = || async move { if Instant::now() < free_at { Err(io::Error::from(kind)) } else { Ok(()) } };
            assert_eq!(bind_when_free(bind).await.err().map(|error| error.kind()), expected);
        }
    }
}
