//! Accepts the connections of the servers that the simulator plays, such as Kafka's brokers.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::convert::Infallible;
use turmoil::net::{TcpListener, TcpStream};

/// Serves each connection to a port, all within this future, so that dropping it closes them.
pub(crate) async fn listen<F: Future>(port: u16, mut serve: impl FnMut(TcpStream) -> F) -> Infallible {
    let listener = TcpListener::bind(("0.0.0.0", port)).await.expect("nothing else uses the port");
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            Some(_) = connections.next() => {}
            accepted = listener.accept() => {
                let (stream, _) = accepted.expect("a simulated listener does not fail");
                connections.push(serve(stream));
            }
        }
    }
}
