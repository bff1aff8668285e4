//! Adds a Prometheus source, and pauses, resumes and updates it. Every update replaces the reader, whose last range may still be in flight.
//!
//! At all times, an app's requests and errors must include the scrapes that the source has reported as read, and must not exceed those that
//! have happened. Both bounds meet once the source has passed the last request.

use super::actor::Actor;
use super::managed_source::ManagedSource;
use crate::answer::hour_of_text;
use crate::coverage;
use crate::invariants::Violation;
use crate::oracle::SCRAPED_PREFIX;
use crate::prometheus::{self, HISTORY, Scrapes, Totals};
use crate::schedule::pick;
use rand::RngExt;
use serde_json::{Value, json};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Each run changes the source after one in so many polls. A new reader starts with short ranges, so only rare changes allow long ones.
const CHANGE_ONE_IN: [u32; 3] = [3, 6, 15];

struct Admin {
    actor: Actor,
    source: ManagedSource,
    scrapes: Rc<Scrapes>,
    updates: u64,
    /// The source has reported that all scrapes before this time are committed, in Unix ms.
    read_until_ms: u64,
}

/// Runs until the load has ended and the source has counted all requests.
pub(super) async fn run(actor: Actor, scrapes: Rc<Scrapes>) {
    let shared = actor.shared.clone();
    shared.begun().await;
    let mut admin = Admin { actor, source: ManagedSource::new("scraped"), scrapes, updates: 0, read_until_ms: 0 };
    shared.report(admin.work().await);
}

impl Admin {
    async fn work(&mut self) -> Result<(), Violation> {
        while !self.add().await {
            self.actor.back_off().await;
        }
        let path = format!("/v1/top?prefix={SCRAPED_PREFIX}&from=2026-10-31&to=2026-12-01");
        let change_one_in = pick(&mut self.actor.random, &CHANGE_ONE_IN);
        let all = self.scrapes.totals_before(u64::MAX);
        while !self.actor.shared.has_ended.get() || self.scrapes.totals_before(self.read_until_ms) != all {
            sleep(POLL_INTERVAL).await;
            self.manage(change_one_in).await;
            let top = self.actor.request("GET", &path, &[], "").await?;
            self.check(&top)?;
        }
        // Only now does every node know that the apps are switched to histograms.
        for host in self.actor.shared.hosts() {
            let top = self.actor.client.settled(&host, &path).await;
            let top = top.map_err(|error| Violation::new("serves-again", error))?;
            self.check(&top)?;
            if rows(&top).any(|row| row["from_buckets"] != true) {
                return Err(Violation::new("histograms-exact", format!("{host} omits from_buckets in {top}")));
            }
        }
        Ok(())
    }

    /// Adds the source, or updates it with another header. Returns whether that has succeeded.
    async fn add(&mut self) -> bool {
        self.updates += 1;
        let body =
            json!({"url": prometheus::url(), "from": HISTORY, "headers": {"x-update": self.updates.to_string()}});
        self.source.send(&mut self.actor, "PUT", "/prometheus", body.to_string()).await
    }

    /// Notes the source's progress, and sometimes changes the source. After the load, the source must finish without an update.
    async fn manage(&mut self, change_one_in: u32) {
        let source = self.source.poll(&mut self.actor).await;
        let progress = &source["prometheus"];
        match (progress["history_percent"].as_f64(), progress["read_until"].as_str()) {
            (Some(100.0), Some(time)) => {
                let time_ms = whole_seconds_ms(time).expect("read_until is a time in the month of the run");
                self.read_until_ms = self.read_until_ms.max(time_ms);
            }
            (Some(1.0..100.0), _) if source["state"] == "paused" => coverage::reached("import_paused"),
            _ => {}
        }
        // A request to pause may take effect long after it has timed out, so only the reported state counts.
        if source["state"] == "paused" {
            self.source.resume(&mut self.actor).await;
        } else if !self.actor.shared.has_ended.get() {
            match self.actor.random.random_range(0..4 * change_one_in) {
                0 => self.source.send(&mut self.actor, "POST", "/pause", String::new()).await,
                1..=3 => self.add().await,
                _ => return,
            };
        }
    }

    /// Checks a response of `/v1/top` that was requested after the last poll.
    fn check(&self, top: &Value) -> Result<(), Violation> {
        let totals_of = |row: &Value| {
            Some((row["app_id"].as_str()?.to_owned(), [row["count"].as_u64()?, row["error_count"].as_u64()?]))
        };
        let read = self.scrapes.totals_before(self.read_until_ms);
        let served = self.scrapes.totals_before(self.actor.shared.now_ms());
        let counted: Option<Totals> = rows(top).map(totals_of).collect();
        if counted.as_ref().is_some_and(|counted| is_within(&read, counted) && is_within(counted, &served)) {
            return Ok(());
        }
        let counted = counted.map_or_else(|| top.to_string(), |counted| format!("{counted:?}"));
        let detail =
            format!("the requests and errors are {counted}, but the source has read {read:?} of the served {served:?}");
        Err(Violation::new("histograms-exact", detail))
    }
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
