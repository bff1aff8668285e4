//! Accepts the connections of Kafka producers, within a limit and with the TLS settings of the HTTP port.

use crate::http::Limits;
use cluster::environment::Listener;
use cluster::listener::{Connection, Dropped, Encryption, Port, Protocol};
use cluster::tls::Tls;
use hourmark_kafka::broker::{self, Context, Peer};
use hourmark_metrics::Resource;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};

/// Each producer keeps a connection open. An idle one takes a few KiB.
const CONNECTIONS_MAX: usize = 32_768;
const CONNECTIONS_MIN: usize = 16;

/// A port that serves producers.
pub struct Server {
    stop: watch::Sender<bool>,
    places: Arc<Semaphore>,
    connections_max: u32,
}

struct Producers {
    context: Arc<Context>,
    stopped: watch::Receiver<bool>,
}

impl Server {
    /// Serves producers until [`Server::shutdown`]. `open_files_max`: the limit of the process.
    pub fn start(listener: Box<dyn Listener>, tls: Option<Tls>, open_files_max: usize, context: Context) -> Server {
        // Clients get half of the open files, and HTTP comes first.
        let http = Limits::default().within(open_files_max);
        let files = (open_files_max / 2).saturating_sub(http.connections_max + http.refusals_max);
        let connections_max = files.clamp(CONNECTIONS_MIN, CONNECTIONS_MAX);
        let places = Arc::new(Semaphore::new(connections_max));
        let (stop, stopped) = watch::channel(false);
        let port = Port {
            listener: listener.into(),
            tls,
            places: places.clone(),
            // The protocol has no response for a connection over the limit.
            refusals_max: 0,
            handshake_timeout: http.handshake_timeout,
            write_stall_timeout: http.write_stall_timeout,
            stopped: stopped.clone(),
        };
        let tasks = context.environment.tasks.clone();
        let producers = Arc::new(Producers { context: Arc::new(context), stopped });
        tasks.spawn("kafka accept", port.run(tasks.clone(), "kafka connection", producers));
        Server { stop, places, connections_max: connections_max as u32 }
    }

    /// Stops reading requests, waits at most `grace` for those in progress, and returns whether all have finished.
    pub async fn shutdown(&self, grace: Duration) -> bool {
        self.stop.send_replace(true);
        tokio::time::timeout(grace, self.places.acquire_many(self.connections_max)).await.is_ok()
    }
}

impl Protocol for Producers {
    async fn serve(self: Arc<Self>, connection: Connection) {
        let Connection { stream, address, is_local, encryption, place, .. } = connection;
        let peer = Peer { address, is_local, is_encrypted: encryption != Encryption::Plain };
        self.context.metrics.connections.inc();
        broker::serve(self.context.clone(), stream, peer, self.stopped.clone()).await;
        self.context.metrics.connections.dec();
        drop(place);
    }

    fn dropped(&self, address: &str, why: &Dropped) {
        match why {
            Dropped::Accept(error) => tracing::warn!(%error, "cannot accept a Kafka connection"),
            Dropped::TooMany => self.context.intake.overload().report(Resource::Connections, None),
            Dropped::Handshake(_) => tracing::debug!(address, %why, "Kafka connection dropped"),
        }
    }
}
