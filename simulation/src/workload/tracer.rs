//! A client that exports the spans of its own apps, which call each other, and erases them. It waits for each response, so it always knows
//! their counts.

use super::actor::Actor;
use crate::answer::hour_text;
use crate::exceptions::{self, Subject};
use crate::invariants::{Traced, Violation, calls_apart, host_of};
use crate::observe;
use crate::oracle::{TRACED_PREFIX, hour_of};
use rand::RngExt;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Nobody calls the first app.
const APPS: u64 = 4;

const SERVER: u64 = 2;
const CLIENT: u64 = 3;

struct Tracer {
    actor: Actor,
    expected: Traced,
    traces: u64,
    /// See [`calls_apart`]. `None` if any link may be missing.
    linked: Option<BTreeMap<(String, String), u64>>,
    /// The apps that were ever erased. The other side of their links still has the hashes of old calls, which can displace the new ones.
    erased: BTreeSet<String>,
}

/// Runs until the load ends and the last request is answered.
pub(super) async fn run(actor: Actor) {
    let shared = actor.shared.clone();
    shared.begun().await;
    // Links are kept only for the times that have minutes.
    let linked = shared.plan.allows(Subject::ExemplarsAndLinks).then(BTreeMap::new);
    let mut tracer = Tracer { actor, expected: Traced::default(), traces: 0, linked, erased: BTreeSet::new() };
    shared.report(tracer.work().await);
}

impl Tracer {
    async fn work(&mut self) -> Result<(), Violation> {
        while !self.actor.shared.has_ended.get() {
            self.send().await?;
            if self.actor.random.random_bool(0.06) {
                self.erase().await?;
            }
            // `last` would depend on the clock of the node.
            let hour = hour_of(self.actor.shared.plan.began_ms);
            let range = format!("from={}&to={}&", hour_text(hour - 4), hour_text(hour));
            let top = self.list(&format!("top?{range}")).await?;
            let apps = self.list("apps?").await?;
            let calls = self.list(&format!("calls?{range}")).await?;
            calls_apart(&self.expected, self.linked.as_ref(), [&top, &apps, &calls])?;
            self.actor.pause().await;
            self.actor.rest().await;
        }
        Ok(())
    }

    async fn list(&mut self, start: &str) -> Result<Value, Violation> {
        self.actor.request("GET", &format!("/v1/{start}prefix={TRACED_PREFIX}"), &[], "").await
    }

    fn any_app(&mut self, first: u64) -> String {
        format!("{TRACED_PREFIX}{}", self.actor.random.random_range(first..APPS))
    }

    /// Exports some calls and their requests, sometimes twice. Each caller has its own route, so both sides keep the same links.
    async fn send(&mut self) -> Result<(), Violation> {
        let mut resources = Vec::new();
        for _ in 0..self.actor.random.random_range(1..12) {
            let (caller, callee) = (self.any_app(0), self.any_app(1));
            let minute =
                60 * (hour_of(self.actor.shared.plan.began_ms) - 2) - 5 + self.actor.random.random_range(0..10);
            self.traces += 1;
            resources.push(self.resource(&caller, CLIENT, minute, &attribute("server.address", &host_of(&callee))));
            resources.push(self.resource(&callee, SERVER, minute, &attribute("http.route", &caller)));
            if let Some(linked) = &mut self.linked
                && !self.erased.contains(&caller)
                && !self.erased.contains(&callee)
            {
                linked.entry((caller.clone(), host_of(&callee))).or_insert_with(observe::exemplar_drops);
            }
            *self.expected.calls.entry((caller, host_of(&callee))).or_default() += 1;
            *self.expected.requests.entry(callee).or_default() += 1;
        }
        let body = json!({"resourceSpans": resources}).to_string();
        for _ in 0..self.actor.random.random_range(1..=2) {
            self.actor.request("POST", "/v1/traces", &[("content-type", "application/json")], &body).await?;
        }
        Ok(())
    }

    /// The kind is also the ID of the span, so the client span is the parent of the server span.
    fn resource(&self, app: &str, kind: u64, minute: u64, attributes: &Value) -> Value {
        let start_ns = minute * 60_000_000_000;
        let span = json!({
            "traceId": format!("{:032x}", self.traces), "kind": kind, "attributes": attributes,
            "spanId": format!("{kind:016x}"), "parentSpanId": format!("{:016x}", kind + 1),
            "startTimeUnixNano": start_ns.to_string(), "endTimeUnixNano": (start_ns + 5_000_000).to_string(),
        });
        json!({"resource": {"attributes": attribute("service.name", app)}, "scopeSpans": [{"spans": [span]}]})
    }

    async fn erase(&mut self) -> Result<(), Violation> {
        let app = self.any_app(0);
        exceptions::applied("links_after_erasure");
        if let Some(linked) = &mut self.linked {
            linked.retain(|(caller, target), _| *caller != app && *target != host_of(&app));
        }
        self.erased.insert(app.clone());
        self.expected.requests.remove(&app);
        self.expected.calls.retain(|(caller, _), _| *caller != app);
        let key = format!("tracer-{}", self.traces);
        self.actor.request("DELETE", &format!("/v1/apps/{app}"), &[("idempotency-key", &key)], "").await.map(drop)
    }
}

fn attribute(key: &str, value: &str) -> Value {
    json!([{"key": key, "value": {"stringValue": value}}])
}
