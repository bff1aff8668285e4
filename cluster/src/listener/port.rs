//! Turns accepted streams into connections that a protocol serves.

use super::stream::WatchedStream;
use crate::tls::{Certificate, Tls};
use cluster_base::environment::{Accepted, Listener, Stream, Tasks};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{sleep, timeout};

/// The pause after a failed accept. Usually the process has no file descriptor left until another descriptor is closed.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How long a handshake may keep its place while the port is full. Connections that never send anything would otherwise lock
/// everybody out for the whole handshake timeout.
const HANDSHAKE_TIMEOUT_WHEN_FULL: Duration = Duration::from_secs(1);

/// The protocol that a port serves.
pub trait Protocol: Send + Sync + 'static {
    /// Serves a connection until it ends. The protocol decides what a peer may do without encryption, and how to end when the node stops.
    fn serve(self: Arc<Self>, connection: Connection) -> impl Future<Output = ()> + Send;

    /// Called for a connection that is not served. Anybody can cause this, as often as they like.
    fn dropped(&self, address: &str, why: &Dropped);
}

/// A port and its limits.
pub struct Port {
    /// Where connections come from.
    pub listener: Arc<dyn Listener>,
    /// The port's certificate. Without a certificate, the port offers no TLS.
    pub tls: Option<Tls>,
    /// One permit for each connection.
    pub places: Arc<Semaphore>,
    /// How many connections over the limit the protocol gets at a time, in order to send them a rejection. Further connections are closed
    /// immediately.
    pub refusals_max: usize,
    /// With TLS, how long the first byte and the handshake may take together.
    pub handshake_timeout: Duration,
    /// How long a write may make no progress because the peer does not read.
    pub write_stall_timeout: Duration,
    /// Becomes true when no more connections are to be accepted.
    pub stopped: watch::Receiver<bool>,
}

/// A connection that was accepted.
pub struct Connection {
    /// The decrypted stream.
    pub stream: WatchedStream<Box<dyn Stream>>,
    /// The peer's address.
    pub address: String,
    /// Whether the peer is on this machine.
    pub is_local: bool,
    /// How the connection is encrypted.
    pub encryption: Encryption,
    /// Whether the port was full, so that the protocol should only reject the connection.
    pub is_over_limit: bool,
    /// The connection counts against the port's limits until this is dropped.
    pub place: OwnedSemaphorePermit,
}

/// How a connection is encrypted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Encryption {
    /// No encryption.
    Plain,
    /// TLS, with the peer's certificate if the port requires one.
    Tls(Option<Certificate>),
}

/// Why a connection is not served.
#[derive(Debug, thiserror::Error)]
pub enum Dropped {
    /// The operating system failed to accept the connection.
    #[error("cannot accept the connection: {0}")]
    Accept(io::Error),
    /// The port is full.
    #[error("too many connections")]
    TooMany,
    /// The TLS handshake failed or timed out.
    #[error("the TLS handshake failed: {0}")]
    Handshake(io::Error),
}

impl Port {
    /// Accepts connections until the port is stopped, and serves each connection in a task called `name`.
    pub async fn run(self, tasks: Tasks, name: &'static str, protocol: Arc<impl Protocol>) {
        let (mut stopped, refusals) = (self.stopped.clone(), Arc::new(Semaphore::new(self.refusals_max)));
        let Port { listener, places, tls, handshake_timeout, write_stall_timeout, .. } = self;
        let opening =
            Opening { tls, handshake_timeout, write_stall_timeout, places: places.clone(), stopped: stopped.clone() };
        let opening = Arc::new(opening);
        loop {
            let accepted = tokio::select! {
                biased;
                _ = stopped.wait_for(|is_stopped| *is_stopped) => return,
                accepted = listener.accept() => accepted,
            };
            let Accepted { stream, address, is_local } = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    protocol.dropped("-", &Dropped::Accept(error));
                    sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let place = places.clone().try_acquire_owned();
            let is_over_limit = place.is_err();
            let Ok(place) = place.or_else(|_| refusals.clone().try_acquire_owned()) else {
                protocol.dropped(&address, &Dropped::TooMany);
                continue;
            };
            let (opening, protocol) = (opening.clone(), protocol.clone());
            tasks.spawn(name, async move {
                match opening.open(stream).await {
                    Ok((stream, encryption)) => {
                        protocol
                            .serve(Connection { stream, address, is_local, encryption, is_over_limit, place })
                            .await;
                    }
                    Err(error) => protocol.dropped(&address, &Dropped::Handshake(error)),
                }
            });
        }
    }
}

/// The settings of a port that each connection's task needs.
struct Opening {
    tls: Option<Tls>,
    handshake_timeout: Duration,
    write_stall_timeout: Duration,
    places: Arc<Semaphore>,
    stopped: watch::Receiver<bool>,
}

impl Opening {
    async fn open(&self, stream: Box<dyn Stream>) -> io::Result<(WatchedStream<Box<dyn Stream>>, Encryption)> {
        let watched = |stream| WatchedStream::new(stream, self.write_stall_timeout);
        let Some(tls) = &self.tls else { return Ok((watched(stream), Encryption::Plain)) };
        let mut stopped = self.stopped.clone();
        // The handshake is boxed, because every connection's task would otherwise keep the memory of a handshake.
        let accepted = tokio::select! {
            biased;
            accepted = timeout(self.handshake_timeout, Box::pin(tls.accept(stream))) => accepted??,
            () = self.port_is_full() => return Err(io::Error::other("the handshake is slow, and the port is full")),
            _ = stopped.wait_for(|is_stopped| *is_stopped) => return Err(io::Error::other("the node is stopping")),
        };
        Ok(match accepted {
            Ok((stream, certificate)) => (watched(stream), Encryption::Tls(certificate)),
            Err(plain) => (watched(plain), Encryption::Plain),
        })
    }

    /// Returns when the port is full, but not before [`HANDSHAKE_TIMEOUT_WHEN_FULL`].
    async fn port_is_full(&self) {
        loop {
            sleep(HANDSHAKE_TIMEOUT_WHEN_FULL).await;
            if self.places.available_permits() == 0 {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::{Algorithm, Authority, HANDSHAKE, Pem, Purpose};
    use cluster_base::environment::{Clock, WallClock};
    use std::pin::pin;
    use tokio::io::AsyncWriteExt as _;

    const NOW: Duration = Duration::from_secs(1_800_000_000);
    const HOUR: Duration = Duration::from_hours(1);

    struct Now;

    impl Clock for Now {
        fn since_epoch(&self) -> Duration {
            NOW
        }
    }

    fn tls() -> Tls {
        let (authority, ca) = Authority::create(Algorithm::EcdsaP256, NOW - HOUR..NOW + HOUR).unwrap();
        let own = authority.for_node("one", &[], NOW - HOUR..NOW + HOUR).unwrap();
        let key = own.key.reveal().into();
        let pem =
            Pem { certificate: own.certificate.clone().into(), key, authority: Some(ca.certificate.clone().into()) };
        Tls::new(Purpose::Nodes, &pem, &WallClock::new(Now)).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_handshake_is_evicted_only_when_the_port_is_full() {
        let (_stop, stopped) = watch::channel(false);
        let places = Arc::new(Semaphore::new(1));
        let opening = Opening { tls: Some(tls()), handshake_timeout: HOUR, write_stall_timeout: HOUR, places, stopped };
        for sent in [Vec::new(), vec![HANDSHAKE]] {
            let (mut peer, stream) = tokio::io::duplex(64);
            peer.write_all(&sent).await.unwrap();
            let mut slow = pin!(opening.open(Box::new(stream)));
            assert!(timeout(10 * HANDSHAKE_TIMEOUT_WHEN_FULL, &mut slow).await.is_err(), "the port has room");

            let _last_place = opening.places.try_acquire().unwrap();
            let evicted = timeout(2 * HANDSHAKE_TIMEOUT_WHEN_FULL, slow).await.unwrap();
            assert!(evicted.is_err_and(|error| error.to_string().contains("the port is full")));

            let (_peer, stream) = tokio::io::duplex(64);
            let new = timeout(HANDSHAKE_TIMEOUT_WHEN_FULL / 2, opening.open(Box::new(stream)));
            assert!(new.await.is_err(), "a new handshake gets time to finish");
        }
    }
}
