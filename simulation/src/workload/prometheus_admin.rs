//! Adds up to three Prometheus sources, and pauses, resumes and updates them. Every update replaces a reader, whose last range may still
//! be in flight. It also either removes sources and adds them again, or erases one of their apps.
//!
//! At all times, an app's requests and errors must include the scrapes that a source has reported as read, and must not exceed those that
//! have happened. Both bounds meet once the sources have passed the last request. Only after a sleep may requests be recorded as lost.

use super::actor::Actor;
use super::managed_source::ManagedSource;
use crate::answer::{hour_of_text, hour_text};
use crate::invariants::Violation;
use crate::kernel::time;
use crate::oracle::{SCRAPED_PREFIX, hour_of};
use crate::prometheus::{self, ERASED_APP, Regions, Site, Totals, add};
use crate::schedule::pick;
use crate::{coverage, exceptions};
use rand::RngExt;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

/// The most polls during the load, so that readers live longer in longer runs.
const POLLS_MAX: u64 = 64;

/// The shortest pause between two polls, and the pause after the load.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(500);

/// Each run changes a source after one in so many polls. A new reader starts with short ranges, so only rare changes allow long ones.
const CHANGE_ONE_IN: [u32; 3] = [3, 6, 15];

struct Admin {
    actor: Actor,
    regions: Rc<RefCell<Regions>>,
    sources: Vec<Source>,
    erasure: Erasure,
    updates: u64,
}

struct Source {
    site: Site,
    managed: ManagedSource,
    /// It has reported that all scrapes before this time are committed, in Unix ms.
    read_until_ms: u64,
    /// A request to remove it may take effect long after it has timed out.
    may_be_removed: bool,
}

/// What has become of [`ERASED_APP`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Erasure {
    NotPlanned,
    Planned,
    /// These requests and errors must never return.
    Done([u64; 2]),
    /// A backup may be from before or after the erasure.
    Unknown,
}

/// Runs until the load has ended and the sources have counted all requests. After a restore, it continues or adds the sources.
pub(super) async fn run(actor: Actor, regions: Rc<RefCell<Regions>>) {
    let shared = actor.shared.clone();
    shared.begun().await;
    let erasure = match regions.borrow().erases {
        false => Erasure::NotPlanned,
        true if shared.has_restore_begun.get() => Erasure::Unknown,
        true => Erasure::Planned,
    };
    let source = |site: &Site| {
        let managed = ManagedSource::new(site.name);
        Source { site: *site, managed, read_until_ms: 0, may_be_removed: false }
    };
    let sources = regions.borrow().sites.iter().map(source).collect();
    shared.report(Admin { actor, regions, sources, erasure, updates: 0 }.work().await);
}

impl Admin {
    async fn work(&mut self) -> Result<(), Violation> {
        let shared = self.actor.shared.clone();
        for place in 0..self.sources.len() {
            while !self.add(place).await {
                self.actor.back_off().await;
            }
        }
        let path = format!("/v1/top?prefix={SCRAPED_PREFIX}&from=2026-10-31&to=2026-12-01");
        let change_one_in = pick(&mut self.actor.random, &CHANGE_ONE_IN);
        let interval = Duration::from_millis(shared.plan.load_ms / POLLS_MAX).max(POLL_INTERVAL_MIN);
        for place in (0..self.sources.len()).cycle() {
            sleep(if shared.has_ended.get() { POLL_INTERVAL_MIN } else { interval }).await;
            self.manage(place, change_one_in).await;
            let top = self.actor.request("GET", &path, &[], "").await?;
            let counted = self.check(&top)?;
            if shared.has_ended.get() && self.has_finished(counted.clone()) {
                break;
            }
            self.erase_when_read(&counted).await?;
        }
        // Only now does every node know that the apps are counted from histograms.
        for host in shared.hosts() {
            let top = self.actor.client.settled(&host, &path).await;
            let top = top.map_err(|error| Violation::new("serves-again", error))?;
            self.check(&top)?;
            if rows(&top).any(|row| row["from_buckets"] != true) {
                return Err(Violation::new("histograms-exact", format!("{host} omits from_buckets in {top}")));
            }
        }
        Ok(())
    }

    /// Adds a source, or updates it with another header. Returns whether that has succeeded.
    async fn add(&mut self, place: usize) -> bool {
        self.updates += 1;
        let Source { site, managed, .. } = &self.sources[place];
        // A duration would begin at the time of a node, whose clock may be wrong.
        let since_ms = self.regions.borrow().since_ms;
        let from = format!("{}:{:02}:00Z", hour_text(hour_of(since_ms)), since_ms / 60_000 % 60);
        let body =
            json!({"url": prometheus::url(site), "from": from, "headers": {"x-update": self.updates.to_string()}});
        managed.send(&mut self.actor, "PUT", "/prometheus", body.to_string()).await
    }

    /// Notes a source's progress, and sometimes changes the source. After the load, the source must finish without an update.
    async fn manage(&mut self, place: usize, change_one_in: u32) {
        let Admin { actor, sources, erasure, .. } = self;
        let source = &mut sources[place];
        let listed = source.managed.poll(actor).await;
        let progress = &listed["prometheus"];
        match (progress["history_percent"].as_f64(), progress["read_until"].as_str().and_then(whole_seconds_ms)) {
            (Some(100.0), Some(time_ms)) => source.read_until_ms = source.read_until_ms.max(time_ms),
            (Some(1.0..100.0), _) if listed["state"] == "paused" => coverage::reached("import_paused"),
            _ => {}
        }
        // A request to pause may take effect long after it has timed out, so only the reported state counts.
        if listed["state"] == "paused" {
            source.managed.resume(actor).await;
        } else if listed.is_null() && source.may_be_removed {
            self.add(place).await;
        } else if !actor.shared.has_ended.get() {
            match actor.random.random_range(0..5 * change_one_in) {
                0 => _ = source.managed.send(actor, "POST", "/pause", String::new()).await,
                1 if *erasure == Erasure::NotPlanned => {
                    source.may_be_removed = true;
                    if source.managed.send(actor, "DELETE", "", String::new()).await && self.add(place).await {
                        coverage::reached("source_added_again");
                    }
                }
                1..=4 => _ = self.add(place).await,
                _ => {}
            }
        }
    }

    /// Erases the idle app once all sources have imported it, and lets it serve again. A later import would bring its requests back.
    async fn erase_when_read(&mut self, counted: &Totals) -> Result<(), Violation> {
        if self.erasure != Erasure::Planned || self.sources.iter().any(|source| source.read_until_ms == 0) {
            return Ok(());
        }
        let Some(&all) = counted.get(ERASED_APP).filter(|all| self.served().get(ERASED_APP) == Some(all)) else {
            return Ok(());
        };
        let path = format!("/v1/apps/{ERASED_APP}");
        self.actor.request("DELETE", &path, &[("idempotency-key", ERASED_APP)], "").await?;
        coverage::reached("scraped_app_erased");
        self.erasure = Erasure::Done(all);
        self.regions.borrow_mut().revive_erased_app();
        Ok(())
    }

    /// Checks a response of `/v1/top` that was requested after the last poll, and returns its counts.
    fn check(&self, top: &Value) -> Result<Totals, Violation> {
        let totals_of = |row: &Value| {
            Some((row["app_id"].as_str()?.to_owned(), [row["count"].as_u64()?, row["error_count"].as_u64()?]))
        };
        let read = self.certain(self.read());
        let served = self.served();
        let counted: Option<Totals> = rows(top).map(totals_of).collect();
        let detail = match (counted, top["coverage"]["lost"].as_u64().unwrap_or(0)) {
            (None, _) => format!("the counts of {top} are not exact"),
            (Some(counted), 0) if is_within(&read, &counted) && is_within(&counted, &served) => return Ok(counted),
            (Some(counted), lost)
                if is_within(&counted, &served) && has_forgotten_points() && (lost > 0 || self.sources.len() > 1) =>
            {
                exceptions::applied("points_forgotten");
                return Ok(counted);
            }
            (Some(counted), _)
                if is_within(&read, &counted) && is_within(&counted, &served) && !time::slept().is_zero() =>
            {
                exceptions::applied("unscraped_at_start");
                return Ok(counted);
            }
            (Some(counted), lost) => format!(
                "the requests and errors are {counted:?} and {lost} are lost, but the sources have read {read:?} of the served {served:?}"
            ),
        };
        Err(Violation::new("histograms-exact", detail))
    }

    /// Returns whether all requests count, and no source can count any of them again.
    fn has_finished(&self, counted: Totals) -> bool {
        let has_read_all = |source: &Source| {
            let mut regions = self.regions.borrow_mut();
            let fleet = &regions.fleets()[source.site.region];
            fleet.shown_before(source.read_until_ms) == fleet.served()
        };
        // If a node whose clock is ahead has added a source, its history ends in the future, so it never reports that it has read all.
        let may_still_import = self.actor.shared.plan.clock_error_ms() > 0;
        (self.certain(counted) == self.certain(self.served()) || has_forgotten_points())
            && (may_still_import || self.sources.iter().all(has_read_all))
    }

    /// Returns what the furthest source of each region has read, and what has not been erased.
    fn read(&self) -> Totals {
        let mut regions = self.regions.borrow_mut();
        self.without_erased(regions.fleets().iter().enumerate().map(|(region, fleet)| {
            let own = self.sources.iter().filter(|source| source.site.region == region);
            fleet.shown_before(own.map(|source| source.read_until_ms).max().unwrap_or(0))
        }))
    }

    fn served(&self) -> Totals {
        self.without_erased(self.regions.borrow_mut().fleets().iter().map(|fleet| fleet.served()))
    }

    /// Adds the totals of the regions, and subtracts the erased requests.
    fn without_erased(&self, regions: impl Iterator<Item = Totals>) -> Totals {
        let mut totals = Totals::new();
        regions.flatten().for_each(|(app, requests)| add(totals.entry(app).or_default(), requests));
        if let Erasure::Done(erased) = self.erasure
            && let Some(all) = totals.get_mut(ERASED_APP)
        {
            *all = [0, 1].map(|place| all[place].saturating_sub(erased[place]));
        }
        totals.retain(|_, [count, _]| *count > 0);
        totals
    }

    /// Leaves out the app that may have been erased.
    fn certain(&self, mut totals: Totals) -> Totals {
        totals.retain(|app, _| self.erasure != Erasure::Unknown || app != ERASED_APP);
        totals
    }
}

/// Returns whether the sleeps so far are longer than the table of points remembers.
fn has_forgotten_points() -> bool {
    time::slept() > Duration::from_hours(24)
}

fn rows(top: &Value) -> impl Iterator<Item = &Value> {
    top["apps"].as_array().into_iter().flatten()
}

fn is_within(part: &Totals, whole: &Totals) -> bool {
    part.iter().all(|(app, [count, errors])| {
        whole.get(app).is_some_and(|[count_max, errors_max]| count <= count_max && errors <= errors_max)
    })
}

/// Parses a time such as `2026-11-22T20:17:03.250Z` as Unix ms, without the fraction of its second.
fn whole_seconds_ms(text: &str) -> Option<u64> {
    let minute: u64 = text.get(14..16)?.parse().ok()?;
    let second: u64 = text.get(17..19)?.parse().ok()?;
    Some(1000 * (3600 * hour_of_text(text)? + 60 * minute + second))
}
