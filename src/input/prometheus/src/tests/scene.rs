//! Samples that are generated in advance, and the ways to read and check them.

use super::generator::process::{Labels, Process, add};
use super::generator::samples::{Samples, Scrape};
use super::generator::server::Server;
use super::generator::view::View;
use super::node::{self, Counted};
use std::sync::Arc;

/// When the first processes start: 2026-11-22T12:00:00Z.
pub const BEGIN_MS: u64 = 1_795_348_800_000;

/// The first minute of a source's history. The requests of a first scrape may be spread over the time before [`BEGIN_MS`].
pub const SINCE_MS: u64 = BEGIN_MS - MINUTE_MS;

pub const MINUTE_MS: u64 = 60_000;
pub const INTERVAL_MS: u64 = 15_000;

/// The scrapes after the last request. A source waits up to three minutes for targets that have fallen silent.
pub const IDLE_ROUNDS: u64 = 20;

/// The rounds in which [`Scene::steady`] serves requests.
pub const BUSY_ROUNDS: u64 = 40;

/// How long after the first scraper the second one reads a target.
const SECOND_SCRAPER_MS: u64 = 7000;

/// Says how late the sample of a series in a round arrives; `None` for never.
pub type Delivery<'a> = &'a dyn Fn(u64, &Labels) -> Option<u64>;

pub const PUNCTUAL: Delivery<'static> = &|_, _| Some(0);

/// What has been scraped in one region.
pub struct Scene {
    pub samples: Arc<Samples>,
    /// The requests and the errors that its processes have served.
    pub served: [u64; 2],
    /// The time of its last scrapes.
    pub end_ms: u64,
}

/// A target, and the processes that answer its scrapes in turn.
pub struct Pod {
    pub target: Labels,
    pub workers: Vec<Worker>,
}

/// A process that serves the same requests before each scrape, once it has started.
#[derive(Clone)]
pub struct Worker {
    pub process: Process,
    pub successes: u64,
    pub errors: u64,
}

impl Scene {
    /// Lets two scrapers read some pods for ten minutes of requests, and five idle minutes.
    pub fn steady(pods: Vec<Pod>, delivery: Delivery<'_>) -> Scene {
        Scene::lasting(BUSY_ROUNDS, pods, delivery)
    }

    /// Like [`Scene::steady`], with so many rounds of requests.
    pub fn lasting(busy_rounds: u64, pods: Vec<Pod>, delivery: Delivery<'_>) -> Scene {
        let mut samples = Samples::default();
        let mut served = [0; 2];
        let rounds = busy_rounds + IDLE_ROUNDS;
        for (Pod { target, mut workers }, phase_ms) in pods.into_iter().zip((3000..).step_by(1100)) {
            for (round, scraper) in (0..rounds).flat_map(|round| [(round, 0), (round, 1)]) {
                let time_ms = BEGIN_MS + round * INTERVAL_MS + phase_ms + u64::from(scraper) * SECOND_SCRAPER_MS;
                let has_started = |worker: &&mut Worker| worker.process.start_ms.is_none_or(|ms| ms < time_ms);
                let mut running = Vec::from_iter(workers.iter_mut().filter(has_started));
                if round < busy_rounds {
                    running.iter_mut().for_each(|worker| add(&mut served, worker.serve(round)));
                }
                let process = &running[round as usize % running.len()].process;
                let scrape = Scrape { target: &target, scraper, time_ms };
                samples.record(scrape, Some(process), &mut |series| delivery(round, series));
            }
        }
        Scene { samples: Arc::new(samples), served, end_ms: BEGIN_MS + rounds * INTERVAL_MS }
    }

    /// Returns what a source counts that is added at `added_ms`, and imports the earlier scrapes as its history.
    pub fn read(&self, view: View, added_ms: u64) -> Counted {
        node::run(added_ms, async |node| {
            let source = node.add(&self.samples, server(view), SINCE_MS);
            node.wait_until(self.end_ms.max(added_ms + MINUTE_MS)).await;
            source.assert_healthy();
            node.total()
        })
    }

    /// Returns what a source counts that reads all requests live, a part of them as history, or all as history.
    pub fn read_at_any_time(&self, view: View) -> [Counted; 3] {
        [BEGIN_MS, BEGIN_MS + 7 * MINUTE_MS, self.end_ms].map(|added_ms| self.read(view, added_ms))
    }

    /// Checks that each request counts once, whenever the source is added.
    #[track_caller]
    pub fn assert_exact(&self, view: View) {
        let results = self.read_at_any_time(view);
        let percents = results.map(|counted| 100 * counted.requests[0] / self.served[0]);
        assert_eq!(results, [Counted::exactly(self.served); 3], "{view:?} counts {percents:?} percent");
    }
}

impl Pod {
    /// Creates a pod with one worker. `target` has the form `job=cart,instance=a:80`.
    pub fn new(target: &'static str, worker: Worker) -> Pod {
        Pod { target: labels(target), workers: vec![worker] }
    }
}

impl Worker {
    pub fn new(start_ms: Option<u64>, successes: u64, errors: u64) -> Worker {
        Worker { process: Process::new(start_ms), successes, errors }
    }

    /// Every third round is slower.
    fn serve(&mut self, round: u64) -> [u64; 2] {
        let mut served = [0; 2];
        for (status, count) in [(200, self.successes), (500, self.errors)].into_iter().filter(|(_, count)| *count > 0) {
            add(&mut served, self.process.serve(status, usize::from(round % 3 == 2), count));
        }
        served
    }
}

/// Returns a server without a limit.
pub fn server(view: View) -> Server {
    Server::new(view, usize::MAX, 1)
}

/// Parses labels such as `job=cart,zone=eu`.
pub fn labels(text: &'static str) -> Labels {
    text.split(',').filter_map(|pair| pair.split_once('=')).map(|(name, value)| (name, value.to_owned())).collect()
}

/// Checks the first two properties, for samples that cannot tell the exact count.
#[track_caller]
pub fn assert_bounded(counted: Counted, served: [u64; 2], story: &str) {
    let Counted { requests: [count, errors], lost } = counted;
    let percent = 100 * count / served[0].max(1);
    assert!(count <= served[0] && errors <= served[1], "{story}: invented, {counted:?} of {served:?} is {percent}%");
    assert!(count + lost >= served[0], "{story}: vanished, {counted:?} of {served:?} is {percent}%");
}
