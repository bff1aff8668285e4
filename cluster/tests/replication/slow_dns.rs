//! A network whose lookups are slow. It takes every address on `127.0.0.1` for a host name.

use async_trait::async_trait;
use cluster::environment::{Listener, Network, Stream, TcpNetwork};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// What a lookup returns. Nothing connects to it: it only marks an address that needs no further lookup.
const RESOLVED: &str = "127.0.0.53";

pub struct SlowDns(pub Duration);

#[async_trait]
impl Network for SlowDns {
    async fn listen(&self, address: &str) -> io::Result<Box<dyn Listener>> {
        TcpNetwork.listen(address).await
    }

    async fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>> {
        if !address.starts_with(RESOLVED) {
            self.resolve(address).await?;
        }
        TcpNetwork.connect(&address.replace(RESOLVED, "127.0.0.1")).await
    }

    async fn resolve(&self, address: &str) -> io::Result<Option<Vec<SocketAddr>>> {
        tokio::time::sleep(self.0).await;
        Ok(Some(vec![address.replace("127.0.0.1", RESOLVED).parse().unwrap()]))
    }
}
