//! The pods of two regions, and the addresses at which sources read them. All of it follows from the seed.
//!
//! The history is generated at the start. Later rounds are generated when they are due, so that they follow the sleeps of a run.

use super::generator::fleet::{Activity, Fleet, INTERVAL_MS_MIN};
use super::generator::view::View;
use crate::kernel::time;
use crate::oracle::SCRAPED_PREFIX;
use crate::schedule::{Plan, pick};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;

/// This app is idle from the last minutes of the history on, so that an erasure has a known result.
pub const ERASED_APP: &str = "scraped-erased";

const MINUTE_MS: u64 = 60_000;

/// How much history a source must import.
const HISTORY_MS: u64 = 60 * MINUTE_MS;

/// Rare rounds keep the history cheap. Later rounds are frequent, so that each poll finds new scrapes.
const HISTORY_INTERVAL_MS: u64 = 40_000;

/// A source stays this far behind, so it would read later requests only after the faults.
const SOURCE_LAG_MS: u64 = 15_000;

const VIEWS: [View; 6] = [
    View::Replica(0),
    View::Replica(1),
    View::Either,
    View::Both,
    View::Receivers { count: 3, copies: 2 },
    View::Thinned { interval_ms: INTERVAL_MS_MIN },
];

/// Shares of the runs with a second source for the first region, and with a source for the second region.
const SECOND_REPLICA: f64 = 0.5;
const SECOND_REGION: f64 = 0.4;

/// Everything that is scraped before and during a run.
pub struct Regions {
    /// One for each source.
    pub sites: Vec<Site>,
    /// The first minute of the history, in Unix ms. Earlier requests are in the counters, but must not be counted.
    pub since_ms: u64,
    /// Whether an app is erased. Otherwise sources are removed and added again, which would import an erased app again.
    pub erases: bool,
    fleets: Vec<Fleet>,
    began_ms: u64,
    /// When the last requests are served, in the time since the start of the run.
    busy_until: Duration,
    /// The sleeps that the fleets know of.
    slept: Duration,
}

/// An address of a server, and the source that reads it.
#[derive(Clone, Copy)]
pub struct Site {
    /// The name of the source, and the first part of the server's paths.
    pub name: &'static str,
    /// The place of its fleet.
    pub region: usize,
    pub(super) view: View,
}

impl Regions {
    /// Draws the sites of a plan, and generates their history.
    pub fn new(plan: &Plan) -> Regions {
        let mut random = StdRng::seed_from_u64(plan.seed ^ 0x5343_5241);
        let mut sites = Vec::new();
        for (name, region, share) in [("scraped", 0, 1.0), ("replica", 0, SECOND_REPLICA), ("abroad", 1, SECOND_REGION)]
        {
            let site = Site { name, region, view: pick(&mut random, &VIEWS) };
            sites.extend(random.random_bool(share).then_some(site));
        }
        let since_ms = plan.began_ms - plan.began_ms % MINUTE_MS - HISTORY_MS;
        let mut fleets = vec![home(random.random(), since_ms, plan.began_ms)];
        fleets.extend(sites.iter().any(|site| site.region == 1).then(|| abroad(random.random(), since_ms)));
        Regions {
            sites,
            since_ms,
            erases: random.random_bool(0.5),
            fleets,
            began_ms: plan.began_ms,
            busy_until: Duration::from_millis(plan.load_ms.saturating_sub(SOURCE_LAG_MS)),
            slept: Duration::ZERO,
        }
    }

    /// Returns the fleet of each region, with all rounds that have begun.
    pub fn fleets(&mut self) -> &[Fleet] {
        let slept_ms = (time::slept() - std::mem::replace(&mut self.slept, time::slept())).as_millis() as u64;
        let wall_ms = |awake: Duration| self.began_ms + (awake + self.slept).as_millis() as u64;
        for fleet in &mut self.fleets {
            fleet.sleep(slept_ms);
            if time::now() >= self.busy_until {
                fleet.run_until(wall_ms(self.busy_until), INTERVAL_MS_MIN);
                fleet.set_activity(SCRAPED_PREFIX, Activity::Idle);
            }
            fleet.run_until(wall_ms(time::now()), INTERVAL_MS_MIN);
        }
        &self.fleets
    }

    /// Lets [`ERASED_APP`] serve requests again, unless the other apps have stopped.
    pub fn revive_erased_app(&mut self) {
        self.fleets();
        if time::now() < self.busy_until {
            self.fleets[0].set_activity(ERASED_APP, Activity::Busy);
        }
    }
}

/// Returns the first region. One of its apps exists only in the history, and one appears when the run begins.
fn home(seed: u64, since_ms: u64, began_ms: u64) -> Fleet {
    let mut fleet = before_history(seed, 0, &["cart", "cart", "search"], since_ms);
    let retired = format!("{SCRAPED_PREFIX}retired");
    fleet.run_until(since_ms + 15 * MINUTE_MS, HISTORY_INTERVAL_MS);
    fleet.add_pod(&retired);
    fleet.run_until(since_ms + 30 * MINUTE_MS, HISTORY_INTERVAL_MS);
    fleet.set_activity(&retired, Activity::Leaving);
    fleet.run_until(since_ms + 50 * MINUTE_MS, HISTORY_INTERVAL_MS);
    fleet.add_pod(ERASED_APP);
    fleet.run_until(since_ms + HISTORY_MS - 2 * MINUTE_MS, HISTORY_INTERVAL_MS);
    fleet.set_activity(ERASED_APP, Activity::Idle);
    fleet.run_until(began_ms - MINUTE_MS - HISTORY_INTERVAL_MS, HISTORY_INTERVAL_MS);
    fleet.run_until(began_ms, INTERVAL_MS_MIN);
    fleet.add_pod(&format!("{SCRAPED_PREFIX}launched"));
    fleet
}

/// Returns the second region, which has another pod of an app of the first.
fn abroad(seed: u64, since_ms: u64) -> Fleet {
    let mut fleet = before_history(seed, 1, &["cart"], since_ms);
    fleet.run_until(since_ms + HISTORY_MS - MINUTE_MS, HISTORY_INTERVAL_MS);
    fleet
}

/// Returns pods that have served requests before the history, and have been idle around its start.
fn before_history(seed: u64, network: u8, apps: &[&str], since_ms: u64) -> Fleet {
    let mut fleet = Fleet::new(seed, network, since_ms - 15 * MINUTE_MS);
    apps.iter().for_each(|app| fleet.add_pod(&format!("{SCRAPED_PREFIX}{app}")));
    fleet.run_until(since_ms - 3 * MINUTE_MS, HISTORY_INTERVAL_MS);
    fleet.set_activity(SCRAPED_PREFIX, Activity::Idle);
    fleet.run_until(since_ms + 3 * MINUTE_MS, HISTORY_INTERVAL_MS);
    fleet.forget_shown();
    fleet.set_activity(SCRAPED_PREFIX, Activity::Busy);
    fleet
}
