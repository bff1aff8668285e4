//! Looks up the host names of other nodes. The timeouts between nodes are short, so the time of a slow lookup must not count toward them.

use async_trait::async_trait;
use cluster_base::environment::{Listener, Network, Stream, lock};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Resolvers usually ask their second server after five seconds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// A result is cached for the duration of its lookup times this factor. So with a fast DNS server, a node that has moved is found
/// immediately.
const KEPT_FACTOR: u32 = 10;

/// Returns the addresses at which to try `host:port`, in order.
pub async fn look_up(network: &dyn Network, address: &str) -> io::Result<Vec<String>> {
    let found = timeout(LOOKUP_TIMEOUT, network.resolve(address)).await;
    match found.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into())) {
        Ok(Some(found)) => Ok(found.iter().map(SocketAddr::to_string).collect()),
        Ok(None) => Ok(vec![address.to_owned()]),
        Err(error) => Err(io::Error::new(error.kind(), format!("the DNS lookup of {address} failed: {error}"))),
    }
}

/// A network that remembers the results of slow lookups.
pub struct LookupCache {
    network: Arc<dyn Network>,
    /// The addresses of each name, and when they expire.
    results: Mutex<BTreeMap<String, (Vec<SocketAddr>, Instant)>>,
}

impl LookupCache {
    pub fn new(network: Arc<dyn Network>) -> LookupCache {
        LookupCache { network, results: Mutex::default() }
    }

    fn get(&self, address: &str) -> Option<Vec<SocketAddr>> {
        let mut results = lock(&self.results);
        results.retain(|_, (_, expires)| Instant::now() < *expires);
        results.get(address).map(|(found, _)| found.clone())
    }
}

#[async_trait]
#[deny(clippy::missing_trait_methods)]
impl Network for LookupCache {
    async fn listen(&self, address: &str) -> io::Result<Box<dyn Listener>> {
        self.network.listen(address).await
    }

    async fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>> {
        self.network.connect(address).await
    }

    async fn resolve(&self, address: &str) -> io::Result<Option<Vec<SocketAddr>>> {
        if let Some(found) = self.get(address) {
            return Ok(Some(found));
        }
        let begun = Instant::now();
        let Some(found) = self.network.resolve(address).await? else { return Ok(None) };
        let expires = Instant::now() + KEPT_FACTOR * begun.elapsed();
        lock(&self.results).insert(address.to_owned(), (found.clone(), expires));
        Ok(Some(found))
    }
}
