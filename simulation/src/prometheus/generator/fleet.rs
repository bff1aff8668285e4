//! The pods of one region, which serve random requests and restart, while two scrapers fail, lose samples and deliver others late.
//!
//! The samples still tell every request, so a source must count exactly. All processes expose their start time, a restart lowers the
//! counters, and the first and the last round of each process are *clean*: both scrapes are whole, and at most [`LATE_MS_MAX`] late.

use super::process::{BUCKET_COUNT, Labels, Process, add};
use super::samples::{Samples, Scrape};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;

/// The shortest interval between two rounds. All scrapes of a round lie within it.
pub const INTERVAL_MS_MIN: u64 = 5000;

/// How long after the first scraper the second one reads a target.
const SECOND_SCRAPER_MS: u64 = 2300;

/// The longest time from the timestamp of a clean scrape until queries see its samples. Prometheus's default timeout is 10 seconds.
const LATE_MS_MAX: u64 = 7000;

/// The same for the samples of other scrapes. No source waits for so long.
const BACKLOG_MS_MAX: u64 = 240_000;

/// The most requests between two scrapes.
const REQUESTS_MAX: u64 = 6;

/// A process restarts only when it has served more, which is twice as much as its successor can show in its first round.
const RESTART_REQUESTS_MIN: u64 = 4 * REQUESTS_MAX;

/// The requests and the errors of each app that has requests.
pub type Totals = BTreeMap<String, [u64; 2]>;

/// The pods of a region, and all that has been scraped of them. Times are Unix ms.
pub struct Fleet {
    /// What the scrapers have stored.
    pub samples: Samples,
    random: StdRng,
    /// The second byte of the addresses of its pods.
    network: u8,
    addresses: u64,
    next_round_ms: u64,
    pods: Vec<Pod>,
    /// Requests and errors of an app, with the time of the last scrape of the first clean round that has them.
    shown: Vec<(String, u64, [u64; 2])>,
}

/// What the pods of an app do in their next rounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Activity {
    /// They serve requests, and sometimes restart.
    Busy,
    /// They serve nothing, and their rounds are clean.
    Idle,
    /// They are idle for one round, and then gone.
    Leaving,
}

struct Pod {
    target: Labels,
    activity: Activity,
    /// When it is scraped within a round.
    phase_ms: u64,
    /// `None` until the first round of the next process.
    process: Option<Process>,
    /// The requests and the errors that no clean round has shown yet.
    pending: [u64; 2],
}

/// What becomes of a scrape.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Clean,
    Failed,
    Lost,
    Backlog,
    Partial,
}

impl Fleet {
    /// Creates a fleet without pods, whose first round is at `first_ms`. Fleets with different values of `network` share no address.
    pub fn new(seed: u64, network: u8, first_ms: u64) -> Fleet {
        Fleet {
            samples: Samples::default(),
            random: StdRng::seed_from_u64(seed),
            network,
            addresses: 0,
            next_round_ms: first_ms,
            pods: Vec::new(),
            shown: Vec::new(),
        }
    }

    /// Adds a busy pod, whose job has the name of the app.
    pub fn add_pod(&mut self, app: &str) {
        let target = Labels::from([("job", app.to_owned()), ("instance", self.next_address())]);
        let phase_ms = self.random.random_range(0..INTERVAL_MS_MIN - SECOND_SCRAPER_MS);
        self.pods.push(Pod { target, activity: Activity::Busy, phase_ms, process: None, pending: [0; 2] });
    }

    /// Changes what the pods do whose apps begin with a prefix.
    pub fn set_activity(&mut self, prefix: &str, activity: Activity) {
        self.pods.iter_mut().filter(|pod| pod.app().starts_with(prefix)).for_each(|pod| pod.activity = activity);
    }

    /// Runs the rounds that begin up to a time.
    pub fn run_until(&mut self, time_ms: u64, interval_ms: u64) {
        assert!(interval_ms >= INTERVAL_MS_MIN, "rounds of {interval_ms} ms would overlap");
        while self.next_round_ms <= time_ms {
            for mut pod in std::mem::take(&mut self.pods) {
                self.run_round(&mut pod);
                self.pods.extend((pod.activity != Activity::Leaving).then_some(pod));
            }
            self.next_round_ms += interval_ms;
        }
    }

    /// Lets time pass without a request or a scrape.
    pub fn sleep(&mut self, length_ms: u64) {
        self.next_round_ms += length_ms;
    }

    /// Leaves the requests that have been shown so far out of all totals. They stay in the counters.
    pub fn forget_shown(&mut self) {
        self.shown.clear();
    }

    /// Returns what a source must have counted once it has read the scrapes before `end_ms`, in whatever view.
    pub fn shown_before(&self, end_ms: u64) -> Totals {
        let mut totals = Totals::new();
        for (app, _, requests) in self.shown.iter().filter(|(_, time_ms, _)| *time_ms < end_ms) {
            add(totals.entry(app.clone()).or_default(), *requests);
        }
        totals
    }

    /// Returns what has been served so far.
    pub fn served(&self) -> Totals {
        let mut totals = self.shown_before(u64::MAX);
        for pod in self.pods.iter().filter(|pod| pod.pending[0] > 0) {
            add(totals.entry(pod.app().to_owned()).or_default(), pod.pending);
        }
        totals
    }

    fn run_round(&mut self, pod: &mut Pod) {
        let first_ms = self.next_round_ms + pod.phase_ms;
        let last_ms = first_ms + SECOND_SCRAPER_MS;
        let is_new = pod.process.is_none();
        let mut process = pod.process.take().unwrap_or_else(|| Process::new(Some(first_ms - 2000)));
        let may_restart = pod.activity == Activity::Busy && process.count() > RESTART_REQUESTS_MIN;
        let restarts = may_restart && self.random.random_ratio(1, 20);
        let is_busy = pod.activity == Activity::Busy && !restarts;
        let fates = [(); 2].map(|()| if is_busy && !is_new { self.draw_fate() } else { Fate::Clean });

        for (scraper, time_ms) in [(0, first_ms), (1, last_ms)] {
            if is_busy {
                add(&mut pod.pending, self.serve(&mut process));
            }
            // A view may hide either scraper, so only the requests before the first one are in all views.
            if scraper == 0 && fates == [Fate::Clean; 2] && pod.pending[0] > 0 {
                self.shown.push((pod.app().to_owned(), last_ms, std::mem::take(&mut pod.pending)));
            }
            self.scrape(Scrape { target: &pod.target, scraper, time_ms }, &process, fates[usize::from(scraper)]);
        }

        pod.process = (!restarts).then_some(process);
        if pod.activity == Activity::Leaving || (restarts && self.random.random_bool(0.5)) {
            self.samples.mark_stale(&pod.target, last_ms + LATE_MS_MAX);
            pod.target.insert("instance", self.next_address());
        }
    }

    fn serve(&mut self, process: &mut Process) -> [u64; 2] {
        let mut served = [0; 2];
        for _ in 0..self.random.random_range(0..=REQUESTS_MAX) {
            let status = if self.random.random_ratio(1, 12) { 500 } else { 200 };
            add(&mut served, process.serve(status, self.random.random_range(0..BUCKET_COUNT), 1));
        }
        served
    }

    fn draw_fate(&mut self) -> Fate {
        let unkind = [Fate::Failed, Fate::Lost, Fate::Backlog, Fate::Partial];
        unkind.get(self.random.random_range(0..5 * unkind.len())).copied().unwrap_or(Fate::Clean)
    }

    fn scrape(&mut self, scrape: Scrape<'_>, process: &Process, fate: Fate) {
        let random = &mut self.random;
        // A start time shifts by a second when the clock is adjusted.
        let jitter_ms = if random.random_ratio(1, 8) { 1000 } else { 0 };
        let process = Process { start_ms: process.start_ms.map(|start_ms| start_ms + jitter_ms), ..process.clone() };
        let late_ms = if random.random_bool(0.4) { random.random_range(0..=LATE_MS_MAX) } else { 0 };
        let backlog_ms = random.random_range(LATE_MS_MAX..=BACKLOG_MS_MAX);
        self.samples.record(scrape, (fate != Fate::Failed).then_some(&process), &mut |_| match fate {
            Fate::Lost => None,
            Fate::Backlog => Some(backlog_ms),
            Fate::Partial if random.random_ratio(1, 3) => random.random_bool(0.5).then_some(backlog_ms),
            Fate::Clean | Fate::Failed | Fate::Partial => Some(late_ms),
        });
    }

    fn next_address(&mut self) -> String {
        self.addresses += 1;
        format!("10.{}.0.{}:80", self.network, self.addresses)
    }
}

impl Pod {
    fn app(&self) -> &str {
        &self.target["job"]
    }
}
