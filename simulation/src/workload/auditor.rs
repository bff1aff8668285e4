//! Audits: queries for the routes, outcomes, minutes and labels of an app, and their checks.
//!
//! The judge audits all apps at the end of every run. In plans with `audits`, a client also audits a few apps during the faults, and
//! limits the minutes.

use super::actor::{Actor, may_try_again};
use super::values::AHEAD_MS;
use crate::client::NoAnswer;
use crate::invariants::{
    COMBINED_INSTANCE, LabelRankings, Minutes, Violation, first_hour_with_minutes, labels_add_up, minutes_add_up,
    outcomes_add_up, routes_add_up,
};
use crate::oracle::{AppCells, Bounds, Cells, ERASED_PREFIX, ROUTES, SHARED_PREFIX, VERSIONS, has_labels, hour_of};
use crate::schedule::MONTH_MS;
use crate::{coverage, observe};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The most audits during the load. Responses with minutes are large, so they take long to simulate.
const AUDITS_MAX: u64 = 6;

/// These audits see the minutes that the plan's limits then expire.
const AUDITS_BEFORE_LIMITS: u64 = 2;

/// For how many hours an audit queries minutes. This includes all late events of the default load.
const HOURS: u64 = 6;

/// The pause between two attempts, and between two looks at whether the load has ended.
const PAUSE: Duration = Duration::from_millis(200);

/// How long the queries of an audit may keep failing after the last fault.
const ANSWERED_WITHIN: Duration = Duration::from_secs(60);

/// The responses of an audit, in the order of the queries.
struct Audit {
    ok: Value,
    error: Value,
    routes: Value,
    minutes: Minutes,
    labels: Option<LabelRankings>,
}

/// Runs until the load ends.
pub(super) async fn run(mut actor: Actor) {
    let shared = actor.shared.clone();
    shared.begun().await;
    let load = &shared.plan.load;
    // The eraser expects that only it changes the settings, so it sets the limits in its runs.
    let mut must_limit = load.limits_minutes() && !load.erases;
    let interval = Duration::from_millis(shared.plan.load_ms / (AUDITS_MAX + 1));
    let mut due = Instant::now() + interval;
    let mut number = 0;
    while !shared.has_ended.get() {
        if must_limit && shared.are_minute_limits_due.get() {
            must_limit = !limit_minutes(&mut actor).await;
        }
        if number < AUDITS_MAX && Instant::now() >= due {
            shared.report(audit_under_load(&mut actor, number).await);
            number += 1;
            due += interval;
            shared.are_minute_limits_due.set(number >= AUDITS_BEFORE_LIMITS);
        }
        sleep(PAUSE).await;
    }
}

/// Audits the apps of the producers and of the eraser, each on one of the nodes. All clients must have stopped.
pub(super) async fn audit_all(actor: &Actor, hosts: &[String], acked: &Cells) -> Result<(), Violation> {
    // The eraser's other apps are older than any minutes, and it does not always know whether their events count.
    let apps = acked.apps().filter(|app| app.strip_prefix(ERASED_PREFIX).unwrap_or(app).starts_with(SHARED_PREFIX));
    for (number, (app, host)) in (0..).zip(apps.zip(hosts.iter().cycle())) {
        let place = format!("{host}, {app}");
        let deadline = Instant::now() + ANSWERED_WITHIN;
        let audit = loop {
            match query(actor, host, app, number).await {
                Ok(audit) => break audit,
                Err(NoAnswer::Wrong(what)) => return Err(Violation::new("fresh-reads", format!("{place}: {what}"))),
                Err(_) if Instant::now() > deadline => {
                    let detail = format!("{place}: queries for routes, outcomes, minutes or labels keep failing");
                    return Err(Violation::new("serves-again", detail));
                }
                Err(_) => sleep(PAUSE).await,
            }
        };
        let least = if actor.shared.may_miss { AppCells::new() } else { acked.of(app) };
        check(actor, host, app, &audit, &Bounds { least, most: acked.of(app), is_final: true })?;
    }
    Ok(())
}

async fn audit_under_load(actor: &mut Actor, number: u64) -> Result<(), Violation> {
    let host = actor.any_host();
    let app = format!("{SHARED_PREFIX}{}", number % actor.shared.plan.load.apps);
    let least = actor.shared.ledger.borrow().acked_cells.of(&app);
    match query(actor, &host, &app, number).await {
        Ok(audit) => {
            let most = actor.shared.ledger.borrow().sent_cells.of(&app);
            check(actor, &host, &app, &audit, &Bounds { least, most, is_final: false })
        }
        Err(NoAnswer::Wrong(what)) => Err(Violation::new("fresh-reads", format!("{host}, {app}: {what}"))),
        Err(NoAnswer::Unanswered | NoAnswer::Unavailable) => Ok(()),
    }
}

/// Queries each part before its whole, as [`Bounds::add_up`] requires. `number` selects the route whose minutes are queried.
async fn query(actor: &Actor, host: &str, app: &str, number: u64) -> Result<Audit, NoAnswer> {
    let client = &actor.client;
    let ok = client.ranking(host, app, "outcome=ok").await?;
    let error = client.ranking(host, app, "outcome=error").await?;
    let routes = client.ranking(host, app, "group_by=route").await?;
    let end = hour_of(actor.shared.now_ms() + AHEAD_MS) + 1;
    let range = (end - HOURS).max(hour_of(MONTH_MS))..end;
    let (_, route) = ROUTES[number as usize % ROUTES.len()];
    let encoded = route.replace(' ', "%20").replace('{', "%7B").replace('}', "%7D");
    let minutes = Minutes {
        route: (route, client.series(host, app, &range, &format!("step=1m&route={encoded}")).await?),
        app: client.series(host, app, &range, "step=1m").await?,
        hours: client.series(host, app, &range, "step=hour").await?,
        range,
    };
    let labels = if has_labels(app) { Some(query_labels(actor, host, app, number).await?) } else { None };
    Ok(Audit { ok, error, routes, minutes, labels })
}

/// `number` selects the version whose routes are queried.
async fn query_labels(actor: &Actor, host: &str, app: &str, number: u64) -> Result<LabelRankings, NoAnswer> {
    let client = &actor.client;
    let version = VERSIONS[number as usize % VERSIONS.len()];
    let by_route = format!("group_by=route&label=version:{version}");
    let by_instance = format!("group_by=instance&label=version:{version}");
    let by_version = format!("group_by=version&label=instance:{COMBINED_INSTANCE}&label=region:{COMBINED_INSTANCE}");
    Ok(LabelRankings {
        versions: client.ranking(host, app, "group_by=version").await?,
        instances: client.ranking(host, app, "group_by=instance").await?,
        regions: client.ranking(host, app, "group_by=region").await?,
        routes: (version, client.ranking(host, app, &by_route).await?),
        instances_of_version: client.ranking(host, app, &by_instance).await?,
        versions_of_instance: client.ranking(host, app, &by_version).await?,
    })
}

fn check(actor: &Actor, host: &str, app: &str, audit: &Audit, bounds: &Bounds) -> Result<(), Violation> {
    let shared = &actor.shared;
    let place = format!("{host}, {app}");
    routes_add_up(&place, &audit.routes, bounds)?;
    outcomes_add_up(&place, [&audit.ok["total"], &audit.error["total"], &audit.routes["total"]], bounds)?;
    minutes_add_up(&place, &audit.minutes, first_hour_with_minutes(&shared.plan, shared.now_ms()), bounds)?;
    if let Some(labels) = &audit.labels {
        labels_add_up(&place, labels, &bounds.with_optional_labels(&observe::hours_with_dropped_labels(app)))?;
    }
    let Minutes { range, app: series, .. } = &audit.minutes;
    let mut had_minutes = shared.had_minutes.borrow_mut();
    if (range.start..series.first_hour).any(|hour| had_minutes.contains(&(app.to_owned(), hour))) {
        coverage::reached("minutes_expired");
    }
    had_minutes.extend(series.points.keys().map(|minute| (app.to_owned(), minute.hour())));
    Ok(())
}

/// Sends the plan's limits for minutes to one node. Returns whether the cluster has confirmed them.
async fn limit_minutes(actor: &mut Actor) -> bool {
    let host = actor.any_host();
    let settings = json!({"retention": "forever", "retention_by_prefix": {}, "window": "1h"});
    let body = actor.shared.with_limits(settings).to_string();
    let sent = actor.client.send(&host, "PUT", "/v1/settings", &[("content-type", "application/json")], body).await;
    let Ok(answer) = sent else { return false };
    // A node that has not yet learned of an earlier attempt reports a conflict.
    if answer.status != 200 && answer.body["code"] != "settings_changed" && !may_try_again(answer.status) {
        let detail = format!("PUT /v1/settings returned {} {}", answer.status, answer.body);
        actor.shared.report(Err(Violation::new("receipts-stable", detail)));
    }
    answer.status == 200
}
