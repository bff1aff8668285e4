//! Sends requests to a cluster, either as fast as the connections get answers or at a fixed rate.
//!
//! At a rate, request `i` is due at `start + i / rate` even if no connection is free then, and its latency counts from that
//! moment. So a stalled server is charged for all requests that it delays (otherwise "coordinated omission", Gil Tene).
//! Without a rate, each connection sends its next request when it has its answer, and latency counts from there.

use super::latency::Latencies;
use super::spawn::Cluster;
use super::wire::{self, Protection, Response, Wire};
use bytes::Bytes;
use cluster::environment::Backoff;
use futures::future::try_join_all;
use hourmark_console::failure::{Exit, Failure, Outcome};
use std::cell::{Cell, RefCell};
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// How long to repeat a request, and to wait for any other answer of a cluster.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Pause before a request is repeated; it doubles with each repetition.
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The requests to send, and what to do with their answers.
pub trait Work {
    /// Appends the head of request `index` and returns its body. Called again for each repetition.
    fn request(&self, connection: usize, index: usize, host: &str, head: &mut Vec<u8>) -> Bytes;

    /// Takes an answer; an error ends the run.
    fn answer(&self, index: usize, answer: &Response, latency: Duration) -> Outcome;
}

/// How to send requests.
#[derive(Debug, Clone)]
pub struct Drive {
    /// `host:port` of each server.
    pub servers: Vec<String>,
    /// The first so many servers share the connections; the others only get repeated requests.
    pub dealt: usize,
    /// Number of connections, each with one request in progress.
    pub connections: usize,
    /// Requests a second; `None`: as many as get answers.
    pub rate: Option<f64>,
    /// How long one request is repeated. If it has no answer then, the run fails.
    pub timeout: Duration,
    /// TLS and the key.
    pub protection: Protection,
}

/// What a run measured.
#[derive(Debug, Default)]
pub struct Ran {
    /// For each request, the time from when it was due to its answer.
    pub latencies: Latencies,
    /// How often a request was repeated, because there was no answer or a status that allows a retry.
    pub retries: u64,
    /// From when the first request was due to the last answer.
    pub elapsed: Duration,
}

/// What the connections of a run share.
struct Run<'a, W> {
    drive: &'a Drive,
    work: &'a W,
    start: Instant,
    next: Cell<usize>,
    first: usize,
    end: usize,
    until: Option<Instant>,
    ran: RefCell<Ran>,
}

impl Drive {
    /// Sends requests to all nodes of a cluster. Fails if an address is invalid.
    pub fn new(cluster: &Cluster, connections: usize, rate: Option<f64>) -> Result<Drive, Failure> {
        let servers = cluster.servers.iter().map(|url| wire::address(url));
        let servers = servers.collect::<Result<Vec<_>, _>>().map_err(|error| Failure::new(Exit::Usage, error))?;
        let protection = Protection::new(&cluster.servers, &cluster.credentials);
        Ok(Drive { dealt: servers.len(), servers, connections, rate, timeout: TIMEOUT, protection })
    }

    /// Lets only these servers share the connections, as far as they are known; all if none is.
    pub fn prefer(&mut self, preferred: &[String]) {
        self.servers.sort_by_key(|server| !preferred.contains(server));
        let known = self.servers.iter().filter(|server| preferred.contains(server)).count();
        self.dealt = if known > 0 { known } else { self.servers.len() };
    }

    /// Sends the requests of `indexes`, except those due after `within`.
    pub async fn run(
        &self,
        work: &impl Work,
        indexes: std::ops::Range<usize>,
        within: Option<Duration>,
    ) -> Result<Ran, Failure> {
        let start = Instant::now();
        let run = Run {
            drive: self,
            work,
            start,
            next: Cell::new(indexes.start),
            first: indexes.start,
            end: indexes.end,
            until: within.map(|within| start + within),
            ran: RefCell::default(),
        };
        try_join_all((0..self.connections).map(|connection| run.connection(connection))).await?;
        let mut ran = run.ran.into_inner();
        ran.elapsed = start.elapsed();
        Ok(ran)
    }
}

impl<W: Work> Run<'_, W> {
    async fn connection(&self, connection: usize) -> Outcome {
        let mut target = ServerConnection { server: connection % self.drive.dealt, wire: None, head: Vec::new() };
        while let Some(index) = self.take() {
            let due = match self.drive.rate {
                Some(rate) => self.start + Duration::from_secs_f64((index - self.first) as f64 / rate),
                None => Instant::now(),
            };
            if self.until.is_some_and(|until| due >= until) {
                break;
            }
            if self.drive.rate.is_some() {
                sleep_until(due).await;
            }
            let answer = self.request_with_retries(&mut target, connection, index).await?;
            let latency = due.elapsed();
            self.ran.borrow_mut().latencies.add(latency);
            self.work.answer(index, &answer, latency)?;
        }
        Ok(())
    }

    fn take(&self) -> Option<usize> {
        let index = self.next.get();
        self.next.set(index + 1);
        (index < self.end).then_some(index)
    }

    /// Sends a request to one server after the other until one gives an answer that is no reason to retry.
    async fn request_with_retries(
        &self,
        target: &mut ServerConnection,
        connection: usize,
        index: usize,
    ) -> Result<Response, Failure> {
        let begun = Instant::now();
        let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
        loop {
            let server = &self.drive.servers[target.server];
            let request = |host: &str, head: &mut Vec<u8>| self.work.request(connection, index, host, head);
            let why = match target.request(server, &self.drive.protection, request).await {
                Ok(answer) if !matches!(answer.status, 408 | 429 | 500..) => return Ok(answer),
                Ok(answer) => format!("{} {}", answer.status, String::from_utf8_lossy(&answer.body)),
                Err(error) => {
                    target.wire = None;
                    error.to_string()
                }
            };
            self.ran.borrow_mut().retries += 1;
            let pause = backoff.next_wait();
            if begun.elapsed() + pause >= self.drive.timeout {
                let waited = self.drive.timeout.as_secs();
                return Err(Failure::new(
                    Exit::Unavailable,
                    format!("the request to {server} did not succeed within {waited} s: {why}"),
                ));
            }
            target.server = (target.server + 1) % self.drive.servers.len();
            if self.drive.servers.len() > 1 {
                target.wire = None;
            }
            sleep(pause).await;
        }
    }
}

/// A connection and the server that it leads to.
struct ServerConnection {
    server: usize,
    wire: Option<Wire>,
    head: Vec<u8>,
}

impl ServerConnection {
    async fn request(
        &mut self,
        server: &str,
        protection: &Protection,
        request: impl FnOnce(&str, &mut Vec<u8>) -> Bytes,
    ) -> std::io::Result<Response> {
        self.wire.take_if(|wire| wire.is_closed);
        let wire = match &mut self.wire {
            Some(wire) => wire,
            none => none.insert(Wire::connect(server, protection).await?),
        };
        self.head.clear();
        let body = request(server, &mut self.head);
        protection.add_key(&mut self.head);
        wire.request(&mut self.head, &body).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::environment::{Network as _, Tasks, TcpNetwork, ThreadPool};
    use std::sync::Arc;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    /// Counts the answers by status.
    #[derive(Default)]
    struct Recorder(RefCell<Vec<(usize, String)>>);

    impl Work for Recorder {
        fn request(&self, _: usize, index: usize, host: &str, head: &mut Vec<u8>) -> Bytes {
            head.extend_from_slice(format!("GET /{index} HTTP/1.1\r\nhost: {host}\r\n\r\n").as_bytes());
            Bytes::new()
        }

        fn answer(&self, index: usize, answer: &Response, _: Duration) -> Outcome {
            self.0.borrow_mut().push((index, String::from_utf8(answer.body.to_vec()).unwrap()));
            Ok(())
        }
    }

    /// Starts a server that refuses the first request of each connection except the first one.
    async fn server(tasks: &Tasks) -> String {
        let listener = TcpNetwork.listen("127.0.0.1:0").await.unwrap();
        let address = listener.local_address().unwrap();
        let inner = tasks.clone();
        tasks.spawn("server", async move {
            for number in 0..=u32::MAX {
                let mut stream = listener.accept().await.unwrap().stream;
                inner.spawn("connection", async move {
                    let (mut request, mut is_later) = ([0; 1024], number > 0);
                    while matches!(stream.read(&mut request).await, Ok(count) if count > 0) {
                        let status = if std::mem::take(&mut is_later) { "503 Later" } else { "200 OK" };
                        let answer = format!("HTTP/1.1 {status}\r\ncontent-length: 2\r\n\r\nok");
                        stream.write_all(answer.as_bytes()).await.unwrap();
                    }
                });
            }
        });
        address
    }

    #[tokio::test]
    async fn every_request_is_answered_once_also_after_later() {
        let tasks = Tasks::new(Arc::new(ThreadPool::default()));
        let drive = Drive {
            servers: vec![server(&tasks).await],
            protection: Protection::default(),
            dealt: 1,
            connections: 3,
            rate: Some(1000.0),
            timeout: Duration::from_secs(120),
        };
        let recorder = Recorder::default();
        let ran = drive.run(&recorder, 5..25, None).await.unwrap();
        let mut answers = recorder.0.into_inner();
        answers.sort_unstable();
        let expected: Vec<_> = (5..25).map(|index| (index, "ok".to_owned())).collect();
        assert_eq!(answers, expected);
        assert_eq!((ran.latencies.count(), ran.retries), (20, 2));
        assert!(ran.elapsed >= Duration::from_millis(19), "the last is due after 19 ms");
    }

    #[test]
    fn connections_go_to_preferred_servers_if_there_are_any() {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let servers = names(&["a", "b", "c"]);
        let mut drive = Drive {
            dealt: 3,
            servers,
            connections: 1,
            rate: None,
            timeout: Duration::ZERO,
            protection: Protection::default(),
        };
        drive.prefer(&names(&["c", "b", "elsewhere"]));
        assert_eq!((drive.servers.clone(), drive.dealt), (names(&["b", "c", "a"]), 2));
        drive.prefer(&names(&["elsewhere"]));
        assert_eq!(drive.dealt, 3);
    }
}
