//! A client that switches its own apps to histograms, and exports their requests with retries. It waits for each response, so it always
//! knows their counts and sums. It keeps switching new apps, and exports to any node, also to one that has missed the switch.

use super::actor::{Actor, may_try_again};
use crate::answer::hour_text;
use crate::invariants::Violation;
use crate::oracle::{METERED_PREFIX, hour_of};
use rand::RngExt;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The apps of each switch.
const APPS: u64 = 2;

/// The most switches, which are spread over the load.
const SWITCHES: u64 = 8;

/// In whole ms, so that the sums are exact as doubles. A request can also be slower than the last bound.
const BOUNDS_MS: [u64; 5] = [5, 10, 25, 50, 100];
const SLOWEST_MS: u64 = 150;

const MINUTE_NS: u64 = 60_000_000_000;
const SETTINGS: &str = "/v1/otlp/settings";
const JSON: [(&str, &str); 1] = [("content-type", "application/json")];

/// The count, the errors and the sum in ms of each app.
type Totals = BTreeMap<String, [u64; 3]>;

struct Meter {
    actor: Actor,
    /// The hour in which its requests begin.
    hour: u64,
    expected: Totals,
    exports: u64,
    switches: u64,
}

/// Runs until the load ends and the last export is answered.
pub(super) async fn run(actor: Actor) {
    let shared = actor.shared.clone();
    shared.begun().await;
    let hour = hour_of(shared.plan.began_ms) - 3;
    shared.report(Meter { actor, hour, expected: Totals::new(), exports: 0, switches: 0 }.work().await);
}

impl Meter {
    async fn work(&mut self) -> Result<(), Violation> {
        let (began, load_ms) = (Instant::now(), self.actor.shared.plan.load_ms);
        while !self.actor.shared.has_ended.get() {
            if self.switches < SWITCHES && began.elapsed() >= Duration::from_millis(self.switches * load_ms / SWITCHES)
            {
                self.switch().await?;
            }
            self.export().await?;
            self.check().await?;
            self.actor.pause().await;
            self.actor.rest().await;
        }
        Ok(())
    }

    /// Switches the apps that the next exports are about.
    async fn switch(&mut self) -> Result<(), Violation> {
        self.switches += 1;
        let switch = json!({"enabled": true, "from": hour_text(self.hour)});
        let change = json!({"histograms": {format!("{METERED_PREFIX}{}-*", self.switches): switch}}).to_string();
        while self.actor.change_settings("POST", SETTINGS, &change).await?.is_none() {}
        Ok(())
    }

    /// Exports a point for some apps, sometimes twice.
    async fn export(&mut self) -> Result<(), Violation> {
        self.exports += 1;
        let resources: Vec<Value> = (0..self.actor.random.random_range(1..6)).map(|_| self.resource()).collect();
        let body = json!({"resourceMetrics": resources}).to_string();
        for _ in 0..self.actor.random.random_range(1..=2) {
            self.actor.request("POST", "/v1/metrics", &JSON, &body).await?;
        }
        Ok(())
    }

    /// Like [`Actor::request`], but only to nodes that know of all switches, from which results get their `from_buckets`.
    async fn query(&mut self, path: &str) -> Result<Value, Violation> {
        loop {
            let host = self.actor.any_host();
            let client = &self.actor.client;
            let settings = client.send(&host, "GET", SETTINGS, &[], String::new()).await;
            if settings.is_ok_and(|answer| own_switches(&answer.body) >= self.switches) {
                match client.send(&host, "GET", path, &[], String::new()).await {
                    Ok(answer) if answer.status == 200 => return Ok(answer.body),
                    Ok(answer) if !may_try_again(answer.status) && !client.is_about_disk(&host, &answer) => {
                        let detail = format!("GET {path} returned {} {}", answer.status, answer.body);
                        return Err(Violation::new("receipts-stable", detail));
                    }
                    _ => {}
                }
            }
            self.actor.back_off().await;
        }
    }

    fn resource(&mut self) -> Value {
        let random = &mut self.actor.random;
        let app = format!("{METERED_PREFIX}{}-{}", self.switches, random.random_range(0..APPS));
        let times_ms: Vec<u64> = (0..random.random_range(1..40)).map(|_| random.random_range(1..=SLOWEST_MS)).collect();
        let (count, sum_ms, has_failed) =
            (times_ms.len() as u64, times_ms.iter().sum::<u64>(), random.random_bool(0.2));
        let mut counts = [0u64; BOUNDS_MS.len() + 1];
        times_ms.iter().for_each(|ms| counts[BOUNDS_MS.partition_point(|bound| bound < ms)] += 1);
        let total = self.expected.entry(app.clone()).or_default();
        *total = [total[0] + count, total[1] + count * u64::from(has_failed), total[2] + sum_ms];

        // Some intervals cross the end of the hour. The number of the export makes each body new.
        let start_ns = (60 * self.hour + 55 + random.random_range(0..10)) * MINUTE_NS + self.exports;
        let point = json!({
            "startTimeUnixNano": start_ns.to_string(), "timeUnixNano": (start_ns + 2 * MINUTE_NS).to_string(),
            "count": count, "sum": sum_ms, "explicitBounds": BOUNDS_MS, "bucketCounts": counts,
            "max": times_ms.iter().max().filter(|_| random.random_bool(0.9)),
            "attributes": attribute("http.response.status_code", if has_failed { "500" } else { "200" }),
        });
        let histogram = json!({"aggregationTemporality": 1, "dataPoints": [point]});
        let metric = json!({"name": "http.server.duration", "unit": "ms", "histogram": histogram});
        json!({"resource": {"attributes": attribute("service.name", &app)}, "scopeMetrics": [{"metrics": [metric]}]})
    }

    async fn check(&mut self) -> Result<(), Violation> {
        let (from, to) = (hour_text(self.hour), hour_text(self.hour + 2));
        let path = format!("/v1/top?prefix={METERED_PREFIX}&from={from}&to={to}&limit={}", SWITCHES * APPS);
        let top = self.query(&path).await?;
        let rows = top["apps"].as_array().map(Vec::as_slice).unwrap_or_default();
        let totals_of = |row: &Value| {
            let whole = |field| row[field].as_f64().filter(|number| number.fract() == 0.0).map(|number| number as u64);
            let totals = [whole("count")?, whole("error_count")?, whole("sum_ms")?];
            (row["from_buckets"] == true).then_some((row["app_id"].as_str()?.to_owned(), totals))
        };
        if rows.iter().map(totals_of).collect::<Option<Totals>>().as_ref() == Some(&self.expected) {
            return Ok(());
        }
        let detail = format!("{path} returned {top}, but the counts, errors and sums are {:?}", self.expected);
        Err(Violation::new("histograms-exact", detail))
    }
}

/// Returns how many of the meter's switches the settings have. Prometheus sources add periods too.
fn own_switches(settings: &Value) -> u64 {
    let periods = settings["histograms"].as_array().into_iter().flatten();
    periods.filter(|period| period["apps"].as_str().is_some_and(|apps| apps.starts_with(METERED_PREFIX))).count() as u64
}

fn attribute(key: &str, value: &str) -> Value {
    json!([{"key": key, "value": {"stringValue": value}}])
}
