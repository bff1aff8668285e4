//! Chooses the next server, and skips failed ones for a while.

use super::error::Error;
use cluster_base::Secret;
use cluster_base::environment::{Backoff, lock};
use percent_encoding::percent_decode_str;
use std::fmt;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// How long a server is skipped after its first failure in a row; doubles with each further one.
const SKIP_MIN: Duration = Duration::from_millis(100);

/// Limit for that, unless `Retry-After` asks for more.
const SKIP_MAX: Duration = Duration::from_secs(2);

/// Limit for what `Retry-After` can ask for, in case a proxy sends a wrong value.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(30);

/// The servers of a cluster, in the order given.
#[derive(Debug)]
pub struct Servers(Vec<Server>);

#[derive(Debug)]
struct Server {
    /// Without a slash at the end.
    url: String,
    /// The same without a password.
    base: String,
    health: Mutex<Health>,
}

#[derive(Debug)]
struct Health {
    backoff: Backoff,
    usable_at: Instant,
}

impl Servers {
    /// Parses the addresses.
    pub fn new(addresses: &[String]) -> Result<Servers, Error> {
        if addresses.is_empty() {
            return Err(Error::Address { address: String::new(), why: "no server given".into() });
        }
        let server = |address: &String| {
            let url = url(address).map_err(|why| invalid(address, why, addresses))?;
            let health = Health { backoff: Backoff::new(SKIP_MIN, SKIP_MAX), usable_at: Instant::now() };
            Ok(Server { base: without_secret(&url), url, health: Mutex::new(health) })
        };
        addresses.iter().map(server).collect::<Result<_, _>>().map(Servers)
    }

    /// Number of servers, at least one.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Whether any of them speaks TLS.
    pub fn has_tls(&self) -> bool {
        self.0.iter().any(|server| server.url.starts_with("https:"))
    }

    /// The first password in any of their URLs.
    pub fn password(&self) -> Option<Secret> {
        self.0.iter().find_map(|server| {
            let url = reqwest::Url::parse(&server.url).ok()?;
            let password = url.password().or(Some(url.username()).filter(|user| !user.is_empty()))?;
            Some(Secret::new(percent_decode_str(password).decode_utf8_lossy()))
        })
    }

    /// The URL to which a path is appended.
    pub fn url(&self, server: usize) -> &str {
        &self.0[server].url
    }

    /// What messages call a server.
    pub fn base(&self, server: usize) -> &str {
        &self.0[server].base
    }

    /// Returns the first server from `first` on that is not to be skipped, or the one that can be used soonest, and when.
    pub fn choose(&self, first: usize) -> (usize, Instant) {
        let now = Instant::now();
        let candidates = (0..self.count()).map(|step| (first + step) % self.count());
        candidates
            .map(|server| (server, self.health(server).usable_at.max(now)))
            .min_by_key(|(_, usable_at)| *usable_at)
            .expect("there is at least one server")
    }

    /// Notes that a server has answered.
    pub fn succeeded(&self, server: usize) {
        self.health(server).backoff.reset();
    }

    /// Notes that a server has failed. It is skipped for at least `pause`.
    pub fn failed(&self, server: usize, pause: Duration) {
        let mut health = self.health(server);
        let usable_at = Instant::now() + health.backoff.next_wait().max(pause.min(RETRY_AFTER_MAX));
        health.usable_at = health.usable_at.max(usable_at);
    }

    fn health(&self, server: usize) -> std::sync::MutexGuard<'_, Health> {
        lock(&self.0[server].health)
    }
}

impl fmt::Display for Servers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bases: Vec<_> = self.0.iter().map(|server| server.base.as_str()).collect();
        f.write_str(&bases.join(", "))
    }
}

/// The error for one of `all` addresses. A comma in a password splits its address, and the first part then has no `@`.
fn invalid(address: &str, why: String, all: &[String]) -> Error {
    match all.iter().any(|other| other.contains('@')) && !address.contains('@') {
        true => {
            Error::Address { address: "***".to_owned(), why: format!("{why}; in a password, write a comma as %2C") }
        }
        false => Error::Address { address: without_secret(address), why },
    }
}

/// An address with stars for its user, password and query, if it has them. It need not be a valid one.
pub fn without_secret(address: &str) -> String {
    let (login, rest) = match address.rsplit_once('@') {
        Some((before, after)) => {
            (before.split_once("://").map_or("***@".to_owned(), |(scheme, _)| format!("{scheme}://***@")), after)
        }
        None => (String::new(), address),
    };
    rest.split_once(['?', '#']).map_or(format!("{login}{rest}"), |(place, _)| format!("{login}{place}?***"))
}

/// Completes an address to a URL.
fn url(address: &str) -> Result<String, String> {
    let address = address.trim();
    let url = if address.contains("://") { address.to_owned() } else { format!("http://{address}") };
    let url = reqwest::Url::parse(&url).map_err(|error| format!("{error}; use the form http://127.0.0.1:3600"))?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err(format!("the scheme {} is not supported; use http or https", url.scheme()));
    }
    if url.query().is_some() || url.fragment().is_some() {
        return Err("the URL must not have a query string; use the form http://127.0.0.1:3600".into());
    }
    Ok(url.as_str().trim_end_matches('/').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn servers(addresses: &[&str]) -> Servers {
        Servers::new(&addresses.iter().map(|address| (*address).to_owned()).collect::<Vec<_>>()).unwrap()
    }

    #[test]
    fn addresses_are_taken_as_people_write_them() {
        assert_eq!(url("127.0.0.1:3600").unwrap(), "http://127.0.0.1:3600");
        assert_eq!(url("http://node-1:3600/").unwrap(), "http://node-1:3600");
        assert_eq!(url("http://[::1]:3600").unwrap(), "http://[::1]:3600");
        assert_eq!(url("http://gateway/hourmark/").unwrap(), "http://gateway/hourmark");
        for wrong in ["", "ftp://node-1", "http://", "http://node-1:port", "http://node-1/?x=1"] {
            assert!(url(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn no_message_has_a_password() {
        for given in ["ftp://u:secret@host", "http://u:secret@host:port", "http://u:secret,more@host", "u:se/cret@host"]
        {
            let error = Servers::new(&given.split(',').map(str::to_owned).collect::<Vec<_>>()).unwrap_err().to_string();
            assert!(!error.contains("cret"), "{error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_server_rests_longer_each_time_and_others_serve_meanwhile() {
        let servers = servers(&["a:1", "b:2"]);
        assert_eq!(servers.choose(0).0, 0);
        assert_eq!(servers.choose(1).0, 1);
        servers.failed(0, Duration::ZERO);
        assert_eq!(servers.choose(0).0, 1);
        tokio::time::advance(SKIP_MIN).await;
        assert_eq!(servers.choose(0).0, 0);
        servers.failed(0, Duration::ZERO);
        tokio::time::advance(SKIP_MIN).await;
        assert_eq!(servers.choose(0).0, 1);
        tokio::time::advance(SKIP_MIN).await;
        assert_eq!(servers.choose(0).0, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn with_all_at_rest_the_one_that_is_back_first_is_next() {
        let servers = servers(&["a:1", "b:2"]);
        let start = Instant::now();
        servers.failed(0, Duration::from_secs(3));
        servers.failed(1, Duration::from_secs(1));
        assert_eq!(servers.choose(0), (1, start + Duration::from_secs(1)));
        servers.failed(1, Duration::from_secs(3600));
        assert_eq!(servers.choose(0).0, 0);
        tokio::time::advance(RETRY_AFTER_MAX).await;
        assert_eq!(servers.choose(1).0, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn rest_has_an_upper_bound() {
        let servers = servers(&["a:1"]);
        for _ in 0..100 {
            servers.failed(0, Duration::ZERO);
        }
        assert_eq!(servers.choose(0).1, Instant::now() + SKIP_MAX);
    }
}
