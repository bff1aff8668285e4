//! Follows incidents from their start to their end. The example `accuracy` measures the detector on many more.

#![cfg(test)]

mod bursts;
mod cache;
mod dismissed;
mod load;
mod losses;
mod messages;
mod notices;
mod objectives;
mod origins;
mod repeated;
mod shared;
mod system;
mod upgrade;
mod waiting;
mod weights;

use futures::FutureExt as _;
use hourmark_detect::{Closure, Ending, Evaluator, Incident, IncidentView, Known, Objective, ObjectiveTarget, Problem};
use hourmark_detect_testing::Memory;
use hourmark_model::domain::{AppId, Label, Minute, Outcome, ResponseTime, Route};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use std::f64::consts::TAU;
use std::ops::Range;

/// 2026-11-22T20:00.
const START: u32 = 498_716 * 60;
const DAY: u32 = 24 * 60;

struct Request {
    /// Its number in its minute, below 100.
    number: u32,
    route: &'static str,
    instance: &'static str,
    version: &'static str,
    ms: f64,
    /// `None` if it is not sent.
    status: Option<u64>,
}

type Fault = fn(&mut Request);

const HEALTHY: Fault = |_| {};
const FAILING: Fault = |request| request.respond_if(request.number % 7 == 0, Some(500));
const SLOW: Fault = |request| request.ms *= 4.0;
const SILENT: Fault = |request| request.status = None;

impl Request {
    fn respond_if(&mut self, condition: bool, status: Option<u64>) {
        if condition {
            self.status = status;
        }
    }
}

struct Shop {
    memory: Memory,
    known: Known,
    random: Xoshiro256PlusPlus,
}

impl Shop {
    fn empty() -> Shop {
        Shop { memory: Memory::default(), known: Known::default(), random: Xoshiro256PlusPlus::seed_from_u64(1) }
    }

    /// Returns an app with 100 requests a minute until `START`, and around that time yesterday.
    fn new() -> Shop {
        let mut shop = Shop::empty();
        shop.send(START - DAY - 60..START - DAY + 90, HEALTHY);
        shop.send(START - 60..START, HEALTHY);
        shop
    }

    fn uniform(&mut self) -> f64 {
        1.0 - self.random.random::<f64>()
    }

    fn log_normal(&mut self, sigma: f64) -> f64 {
        (sigma * (-2.0 * self.uniform().ln()).sqrt() * (TAU * self.uniform()).cos()).exp()
    }

    fn record(&mut self, minute: u32, route: Option<Route>, labels: &[Label], ms: f64, status: u64) {
        let time = ResponseTime((ms * 1e6) as u64);
        self.memory.record(
            &AppId::new("shop").unwrap(),
            Minute(minute),
            route.as_ref(),
            labels,
            time,
            Outcome::new(Some(status), None),
        );
    }

    fn send(&mut self, minutes: Range<u32>, fault: Fault) {
        for (minute, number) in minutes.flat_map(|minute| (0..100).map(move |number| (minute, number))) {
            let (route, median_ms) = match number {
                0..60 => ("/list", 100.0),
                60..85 => ("/pay", 300.0),
                _ => ("/ping", 10.0),
            };
            let instance = ["a", "b", "c", "d", "e"][number as usize % 5];
            let mut request = Request {
                number,
                route,
                instance,
                version: "1.4.0",
                ms: median_ms * self.log_normal(0.4),
                status: Some(200),
            };
            fault(&mut request);
            let labels = [Label::new("instance", instance).unwrap(), Label::new("version", request.version).unwrap()];
            if let Some(status) = request.status {
                self.record(minute, Route::new(request.route), &labels, request.ms, status);
            }
        }
    }

    /// Runs a round with a new evaluator, as after a failover.
    fn round(&mut self, minute: u32) {
        let round = Evaluator::default().round(&self.memory, Minute(minute).start(), &self.known).now_or_never();
        for change in round.unwrap().unwrap().changes {
            self.known.incidents.retain(|incident| incident.id != change.incident().id);
            self.known.incidents.push(change.incident().clone());
        }
    }

    fn live(&mut self, minutes: Range<u32>, fault: Fault) {
        for minute in minutes {
            self.send(minute..minute + 1, fault);
            self.round(minute + 1);
        }
    }

    /// Closes the only incident, as an operator does.
    fn dismiss(&mut self, minute: u32) {
        self.only_incident();
        let end = Minute(minute);
        self.known.incidents[0].closure = Some(Closure { end, closed: end.start(), ending: Ending::Dismissed });
    }

    #[track_caller]
    fn only_incident(&self) -> IncidentView {
        assert_eq!(self.known.incidents.len(), 1, "{:#?}", self.known.incidents);
        IncidentView::from(&self.known.incidents[0])
    }

    fn endings(&self) -> Vec<(Problem, Option<Ending>)> {
        let ending = |incident: &Incident| (incident.finding.problem, incident.closure.map(|closure| closure.ending));
        self.known.incidents.iter().map(ending).collect()
    }
}

#[test]
fn each_kind_opens_one_incident_with_its_cause_and_closes_after_recovery() {
    let canary: Fault = |request| {
        if request.instance == "a" {
            request.version = "1.5.0";
            request.respond_if(request.number % 4 == 0, Some(500));
        }
    };
    let cases: [(Fault, &str); 11] = [
        (FAILING, "failing since 20:00 UTC, on all routes: 15% errors (mostly 500), usually 0%."),
        (
            canary,
            "failing since 20:00 UTC, only on version 1.5.0, which was deployed at 20:00: version 1.5.0 fails 25% of",
        ),
        (
            |request| request.respond_if(request.instance == "c", Some(502)),
            "failing since 20:00 UTC, only on instance c:",
        ),
        (|request| request.respond_if(request.route == "/pay", Some(500)), "failing since 20:00 UTC, only on /pay:"),
        (
            |request| request.respond_if(request.number % 3 > 0, Some(401)),
            "rejecting requests since 20:00 UTC, on all routes: 66% 4xx responses (mostly 401)",
        ),
        (SLOW, "slower since 20:00 UTC, on all routes: p95"),
        (
            |request| request.ms *= if request.route == "/ping" { 6.0 } else { 1.0 },
            "slower since 20:00 UTC, only on /ping:",
        ),
        (
            |request| request.ms += if request.number % 43 == 0 { 5000.0 } else { 0.0 },
            "slower since 20:00 UTC, on all routes: p99",
        ),
        (SILENT, "silent since 20:00 UTC, on all routes: no events, usually 100 a minute."),
        (|request| request.respond_if(request.route == "/ping", None), "silent since 20:00 UTC, only on /ping:"),
        (
            |request| request.respond_if(request.number % 3 > 0, None),
            "quieter since 20:00 UTC, on all routes: 34 events a minute",
        ),
    ];
    for (fault, expected) in cases {
        let mut shop = Shop::new();
        shop.live(START..START + 5, fault);
        let opened = shop.only_incident();
        assert!(opened.finding.summary.starts_with(&format!("shop has been {expected}")), "{expected}: {opened:?}");
        shop.live(START + 5..START + 15, HEALTHY);
        let closed = shop.only_incident();
        assert_eq!((closed.id, closed.until), (opened.id, Some(Minute(START + 5).to_string())), "{expected}");
    }
}

#[test]
fn an_incident_stays_open_when_its_problem_has_become_usual() {
    for fault in [FAILING, SLOW, |request| request.respond_if(request.number % 3 > 0, None)] {
        let mut shop = Shop::new();
        shop.live(START..START + 5, fault);
        for day in 0..3 {
            shop.send(START + day * DAY + 5..START + day * DAY + 70, fault);
            shop.round(START + day * DAY + 70);
            assert_eq!(shop.only_incident().ending, None);
        }
    }
}

#[test]
fn what_happened_at_about_this_time_yesterday_is_no_incident() {
    for fault in [SLOW, SILENT] {
        let mut shop = Shop::empty();
        shop.send(START - DAY - 45..START - DAY + 10, HEALTHY);
        shop.send(START - DAY + 10..START - DAY + 40, fault);
        shop.send(START - 45..START, HEALTHY);
        shop.live(START..START + 30, fault);
        shop.round(START + 75);
        assert_eq!(shop.endings(), []);
    }
}

#[test]
fn a_burst_of_errors_is_no_incident() {
    let mut shop = Shop::new();
    shop.live(START..START + 2, FAILING);
    shop.live(START + 2..START + 8, HEALTHY);
    assert_eq!(shop.endings(), []);
}

#[test]
fn an_app_that_fails_from_its_start_is_an_incident() {
    let mut shop = Shop::empty();
    shop.live(START..START + 4, FAILING);
    assert_eq!(shop.endings(), [(Problem::Failing, None)]);
}

#[test]
fn a_small_or_dismissed_incident_does_not_hide_an_outage() {
    for ending in [Ending::Superseded, Ending::Dismissed] {
        let mut shop = Shop::new();
        shop.live(START..START + 5, FAILING);
        if ending == Ending::Dismissed {
            shop.dismiss(START + 5);
        }
        shop.live(START + 5..START + 40, FAILING);
        shop.only_incident();
        shop.live(START + 40..START + 42, |request| request.status = Some(503));
        assert_eq!(shop.endings(), [(Problem::Failing, Some(ending)), (Problem::Failing, None)]);
    }
}

#[test]
fn each_failing_route_has_its_own_incident_and_its_own_end() {
    let ping: Fault = |request| request.respond_if(request.route == "/ping", Some(500));
    for ending in [None, Some(Ending::Dismissed)] {
        let mut shop = Shop::new();
        shop.live(START..START + 8, ping);
        let end = Minute(START + 8);
        shop.known.incidents[0].closure = ending.map(|ending| Closure { end, closed: end.start(), ending });
        shop.live(START + 8..START + 14, |request| request.respond_if(request.route != "/list", Some(500)));
        shop.live(START + 14..START + 24, ping);
        let mut views = Vec::from_iter(shop.known.incidents.iter().map(IncidentView::from));
        views.sort_by_key(|view| view.finding.since.clone());
        let found = Vec::from_iter(views.iter().map(|view| (view.finding.route.as_deref(), view.ending)));
        assert_eq!(found, [(Some("/ping"), ending), (Some("/pay"), Some(Ending::Recovered))]);
        assert_ne!(views[0].page, views[1].page);
    }
}

#[test]
fn staging_spends_no_budget_of_production_and_its_own_burn_wakes_nobody() {
    for (environment, burns) in [("production", 0), ("staging", 1), ("", 0)] {
        let mut shop = Shop::empty();
        shop.known.judges_harm = true;
        let target = ObjectiveTarget {
            app: "shop".to_owned(),
            is_prefix: false,
            route: None,
            environment: Route::new(environment),
        };
        shop.known.objectives.push(Objective { target, percent: 99.9, below: None, service_hours: None });
        for minute in START..START + 8 {
            for (name, status) in [("production", 200), ("staging", 500)].repeat(30) {
                shop.record(minute, None, &[Label::new("environment", name).unwrap()], 10.0, status);
            }
            shop.round(minute + 1);
        }
        assert_eq!(
            shop.endings().iter().filter(|(problem, _)| *problem == Problem::Burning).count(),
            burns,
            "{environment}"
        );
        assert!(shop.known.incidents.iter().all(|incident| !incident.finding.is_critical()), "{environment}");
    }
}

#[test]
fn a_stopped_route_does_not_hide_what_stops_later() {
    for fault in [SILENT, |request| request.respond_if(request.route != "/list", None)] {
        let mut shop = Shop::new();
        shop.live(START..START + 8, |request| request.respond_if(request.route == "/ping", None));
        shop.live(START + 8..START + 18, fault);
        assert_eq!(shop.endings(), [(Problem::Silent, Some(Ending::Superseded)), (Problem::Silent, None)]);
        assert_eq!(shop.known.incidents[1].finding.start, Minute(START + 8));
    }
}

#[test]
fn a_small_problem_of_one_route_does_not_hide_a_large_one() {
    let mut shop = Shop::new();
    shop.live(START..START + 6, |request| {
        request.respond_if(request.route != "/ping", Some(401));
        request.respond_if(request.number >= 95, Some(500));
    });
    assert_eq!(shop.endings(), [(Problem::Failing, None), (Problem::Rejecting, None)]);
}

#[test]
fn an_incident_whose_route_was_erased_stays_the_only_one() {
    let fault: Fault = |request| request.ms *= if request.route == "/ping" { 6.0 } else { 1.0 };
    let mut shop = Shop::new();
    shop.live(START..START + 20, fault);
    let incident = &mut shop.known.incidents[0];
    assert!(incident.finding.scope.take().is_some());
    incident.scope_erased = Some(Minute(START + 20).start());
    shop.live(START + 20..START + 40, fault);
    assert_eq!(shop.endings(), [(Problem::Slower, None)]);
    shop.live(START + 40..START + 50, HEALTHY);
    assert_eq!(shop.endings(), [(Problem::Slower, Some(Ending::Recovered))]);
}

#[test]
fn traffic_that_moves_between_routes_is_no_incident() {
    let renamed: Fault = |request| request.route = if request.route == "/pay" { "/v2/pay" } else { request.route };
    let more_payments: Fault = |request| {
        if request.number < 42 {
            request.route = "/pay";
            request.ms *= 3.0;
        }
    };
    for fault in [renamed, more_payments] {
        let mut shop = Shop::new();
        shop.live(START..START + 12, fault);
        assert_eq!(shop.endings(), []);
    }
}

#[test]
fn a_sender_that_is_always_late_is_reported_only_twice() {
    let mut shop = Shop::new();
    for minute in (START..START + 20).step_by(5) {
        (minute + 1..minute + 5).for_each(|minute| shop.round(minute));
        shop.send(minute..minute + 5, HEALTHY);
        shop.round(minute + 5);
    }
    assert_eq!(shop.endings(), [(Problem::Silent, Some(Ending::Withdrawn)); 2]);
    shop.round(START + 30);
    assert_eq!(shop.endings().last(), Some(&(Problem::Silent, None)));
}

#[test]
fn late_events_end_a_silence_where_they_begin_however_long_it_was() {
    for (gap, lost) in [(30, 0), (60, 0), (61, 0), (80, 0), (200, 0), (30, 10), (80, 10), (200, 10), (200, 100)] {
        let mut shop = Shop::new();
        shop.send(START - DAY + 90..START - DAY + gap, HEALTHY);
        shop.round(START + 5);
        shop.send(START + lost..START + gap, HEALTHY);
        shop.round(START + gap);
        let ending = if lost == 0 { Ending::Withdrawn } else { Ending::Recovered };
        assert_eq!(shop.endings(), [(Problem::Silent, Some(ending))], "{lost} of {gap} minutes lost");
        assert_eq!(shop.known.incidents[0].closure.unwrap().end, Minute(START + lost), "{lost} of {gap} minutes lost");
    }
}

#[test]
fn a_problem_in_late_events_is_found_in_the_next_round() {
    let mut shop = Shop::new();
    shop.round(START + 5);
    shop.send(START..START + 70, HEALTHY);
    shop.send(START + 70..START + 80, FAILING);
    shop.round(START + 80);
    assert_eq!(shop.endings(), [(Problem::Silent, Some(Ending::Withdrawn)), (Problem::Failing, None)]);
}

#[test]
fn the_most_specific_objective_decides_whether_a_budget_burns() {
    let objective = |app: &str, is_prefix, below_ms: u64| {
        let target = ObjectiveTarget { app: app.to_owned(), is_prefix, route: None, environment: None };
        Objective { target, percent: 99.9, below: Some(ResponseTime(below_ms * 1_000_000)), service_hours: None }
    };
    let mut shop = Shop::new();
    shop.known.objectives.push(objective("sh", true, 300));
    shop.round(START);
    assert_eq!(shop.endings(), [(Problem::Burning, None)]);
    shop.known.objectives.push(objective("shop", false, 3000));
    shop.live(START..START + 2, HEALTHY);
    assert_eq!(shop.endings(), [(Problem::Burning, Some(Ending::Recovered))]);
}

/// Sends a day with a daily cycle, and with a rate, a speed and an error rate that vary from minute to minute.
fn send_noisy_day(shop: &mut Shop, midnight: u32, rate: f64) {
    let mut wobble = 1.0_f64;
    for minute in 0..DAY {
        let load = 1.0 + 0.6 * (TAU * f64::from(minute) / f64::from(DAY)).sin();
        wobble = wobble.powf(0.8) * shop.log_normal(0.08);
        let error_rate = 0.02 * shop.log_normal(0.3);
        let mut arrivals = rate * load * shop.log_normal(0.2) + shop.uniform().ln();
        while arrivals > 0.0 {
            let tail = if shop.uniform() < 0.01 { 10.0 } else { 1.0 };
            let ms = 100.0 * wobble * load.powf(0.3) * tail * shop.log_normal(0.5);
            let (ms, status) = if shop.uniform() < error_rate { (2.0, 500) } else { (ms, 200) };
            shop.record(midnight + minute, None, &[], ms, status);
            arrivals += shop.uniform().ln();
        }
    }
}

#[test]
fn steady_noisy_traffic_is_not_flagged_in_any_minute_of_a_week() {
    let midnight = START - 20 * 60;
    // Each day of the week has another rate.
    for rate in [0.05, 0.3, 1.0, 3.0, 10.0, 30.0, 60.0] {
        let mut shop = Shop::empty();
        for days_ago in [7, 1, 0] {
            send_noisy_day(&mut shop, midnight - days_ago * DAY, rate);
        }
        (midnight..midnight + DAY).for_each(|minute| shop.round(minute));
        assert_eq!(shop.known.incidents, [], "{rate} events a minute");
    }
}
