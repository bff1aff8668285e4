//! Stages faults in services that call each other.

use super::{START, Shop};
use futures::FutureExt as _;
use hourmark_detect::{FindingView, Objective, ObjectiveTarget, check, rank};
use hourmark_model::domain::{AppId, Minute, Outcome, ResponseTime, Route};
use hourmark_scan::AppFilter;
use std::collections::{BTreeMap, BTreeSet};

/// Each handler with what it calls. A handler's name begins with its app's, and what is no handler is a database or an outside API.
type Handlers = &'static [(&'static str, &'static [&'static str])];

const CHAIN: Handlers = &[
    ("gateway", &["frontend"]),
    ("frontend", &["postgresql", "checkout"]),
    ("checkout", &["redis", "payments"]),
    ("payments", &["postgresql", "bank"]),
    ("search", &["index"]),
];
const CYCLE: Handlers =
    &[("gateway", &["orders"]), ("orders", &["users"]), ("users", &["orders/count"]), ("orders/count", &["mysql"])];

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    Slow,
    /// It fails before its calls.
    Throws,
    /// It fails after its calls.
    Fails,
    /// A call fails a third of the time.
    Flaky,
    Dead,
    Hangs,
    /// It lacks CPU, so that its calls seem slow to it.
    Starved,
    /// It ignores failed calls.
    Tolerant,
    /// It fails if a call takes over 300 ms.
    Impatient,
}
use Fault::{Dead, Fails, Flaky, Hangs, Impatient, Slow, Starved, Throws, Tolerant};

/// Each fault is at a handler, or at a call such as `payments>bank`.
type Faults<'a> = &'a [(&'a str, Fault)];

struct System {
    shop: Shop,
    handlers: Handlers,
    minute: u32,
}

impl System {
    fn new(handlers: Handlers) -> System {
        let mut system = System { shop: Shop::empty(), handlers, minute: START - 40 };
        (0..40).for_each(|_| system.send(&[]));
        system
    }

    fn live(mut self, minutes: u32, faults: Faults<'_>) -> System {
        for _ in 0..minutes {
            self.send(faults);
            self.shop.round(self.minute);
        }
        self
    }

    fn send(&mut self, faults: Faults<'_>) {
        for entry in ["gateway", "search"].repeat(60) {
            self.serve(entry, faults);
        }
        self.minute += 1;
    }

    /// Returns the duration, and whether the request has failed.
    fn serve(&mut self, handler: &str, faults: Faults<'_>) -> (f64, bool) {
        let has = |place: &str, fault: Fault| faults.contains(&(place, fault));
        let delay = |is_delayed: bool| if is_delayed { 1000.0 } else { 0.0 };
        let mut ms = 20.0 * self.shop.log_normal(0.2) + delay(has(handler, Slow));
        let found = self.handlers.iter().find(|(name, _)| *name == handler && !has(handler, Dead));
        let Some((_, callees)) = found else { return (ms, has(handler, Dead)) };
        let app = AppId::new(handler.split('/').next().unwrap()).unwrap();
        let mut has_failed = has(handler, Throws);
        for callee in *callees {
            if has_failed {
                break;
            }
            if has(callee, Hangs) {
                ms += 8000.0;
                break;
            }
            let (mut took, mut is_error) = self.serve(callee, faults);
            let call = format!("{handler}>{callee}");
            took += delay(has(&call, Slow) || has(handler, Starved));
            is_error |= has(&call, Fails) || (has(handler, Impatient) && took > 300.0);
            is_error |= has(&call, Flaky) && self.shop.log_normal(1.0) > 1.54;
            self.record(&app.companion(), callee.split('/').next(), took, is_error);
            ms += took;
            has_failed = is_error && !has(handler, Tolerant);
        }
        has_failed |= has(handler, Fails);
        self.record(&app, None, ms, has_failed);
        (ms, has_failed)
    }

    fn record(&mut self, app: &AppId, target: Option<&str>, ms: f64, is_error: bool) {
        let outcome = Outcome::new(Some(if is_error { 500 } else { 200 }), None);
        let target = target.and_then(Route::new);
        self.shop.memory.record(
            app,
            Minute(self.minute),
            target.as_ref(),
            &[],
            ResponseTime((ms * 1e6) as u64),
            outcome,
        );
    }

    /// Returns the origins and the apps of each page, open or not.
    fn pages(&self) -> Vec<String> {
        let mut pages: BTreeMap<_, [BTreeSet<String>; 2]> = BTreeMap::new();
        for incident in &self.shop.known.incidents {
            let [origins, apps] = pages.entry(incident.page_id()).or_default();
            let origin = FindingView::from(&incident.finding).origin;
            origins.extend(
                origin.map(|origin| origin.app_id + &origin.target.map_or(String::new(), |name| format!(">{name}"))),
            );
            apps.insert(incident.finding.app.to_string());
        }
        let mut texts =
            Vec::from_iter(pages.into_values().map(|sets| sets.map(|set| Vec::from_iter(set).join(" ")).join(": ")));
        texts.sort();
        texts
    }

    fn list(&self) -> Vec<FindingView> {
        let all = [AppFilter { text: String::new(), is_prefix: true, part: String::new() }];
        let report = check(&self.shop.memory, &all, Minute(self.minute).start(), &self.shop.known);
        let report = report.now_or_never().unwrap().unwrap();
        let findings =
            report.followed.into_iter().map(|incident| incident.finding).chain(report.findings).chain(report.bad_calls);
        rank(findings.map(|finding| (finding, None)).collect()).iter().map(|(finding, _)| finding.into()).collect()
    }
}

#[test]
fn one_fault_is_one_page_with_its_origin_until_it_has_ended() {
    let cases: [(Faults<'_>, &str); 10] = [
        (&[("payments>postgresql", Slow)], "payments>postgresql: checkout frontend gateway payments"),
        (&[("payments>bank", Fails)], "payments>bank: checkout frontend gateway payments"),
        (&[("payments", Throws)], "payments: checkout frontend gateway payments"),
        (&[("payments", Dead)], "payments: checkout frontend gateway payments"),
        (&[("checkout", Hangs)], "checkout: checkout frontend gateway payments"),
        (&[("checkout", Throws)], "checkout: checkout frontend gateway payments"),
        (&[("frontend", Dead)], "frontend: checkout frontend gateway payments"),
        (&[("checkout", Starved)], "checkout: checkout frontend gateway"),
        (&[("checkout>payments", Slow)], "payments: checkout frontend gateway"),
        (&[("payments>bank", Slow), ("checkout", Impatient)], "payments>bank: checkout frontend gateway payments"),
    ];
    for (faults, page) in cases {
        let mut system = System::new(CHAIN);
        let target = ObjectiveTarget { app: "checkout".to_owned(), is_prefix: false, route: None };
        system.shop.known.objectives.push(Objective { target, percent: 99.9, below: None });
        assert_eq!(system.live(6, faults).live(9, &[]).pages(), [page]);
    }
}

#[test]
fn the_origin_is_found_within_a_cycle() {
    for (place, origin) in [("orders/count>mysql", "orders>mysql"), ("orders/count", "orders"), ("users", "users")] {
        assert_eq!(System::new(CYCLE).live(5, &[(place, Slow)]).pages(), [format!("{origin}: gateway orders users")]);
    }
}

#[test]
fn the_list_begins_with_the_origin_and_says_what_its_calls_show() {
    let list = System::new(CHAIN).live(5, &[("payments>postgresql", Slow)]).list();
    assert_eq!(Vec::from_iter(list.iter().map(|entry| &entry.app_id)), ["payments", "checkout", "frontend", "gateway"]);
    assert!(list[0].summary.ends_with("Its calls to postgresql take 1 s, usually 20 ms."), "{}", list[0].summary);
    assert_eq!(list[3].via, ["frontend", "checkout"]);
}

#[test]
fn failing_calls_that_no_request_suffers_from_are_listed_without_an_incident() {
    let system = System::new(CHAIN).live(5, &[("checkout>redis", Fails), ("checkout", Tolerant)]);
    assert_eq!(system.pages(), [""; 0]);
    let [entry] = &system.list()[..] else { panic!("{:?}", system.list()) };
    assert_eq!([&entry.app_id, &entry.problem, entry.target.as_ref().unwrap()], ["checkout", "failing", "redis"]);
}

#[test]
fn independent_faults_are_separate_pages() {
    let pages = |faults| System::new(CHAIN).live(5, faults).pages();
    let all = "checkout frontend gateway payments";
    assert_eq!(pages(&[("payments", Fails), ("search", Fails)]), [&format!("payments: {all}"), "search: search"]);
    let later = System::new(CHAIN).live(8, &[("search", Slow)]).live(3, &[("search", Dead)]);
    assert_eq!(later.pages(), ["search: search"; 2]);
    let slow = ("payments>postgresql", Slow);
    let two_targets = System::new(CHAIN).live(4, &[slow]).live(3, &[slow, ("payments>bank", Fails)]);
    assert_eq!(two_targets.pages(), [format!("payments>bank: {all}"), format!("payments>postgresql: {all}")]);
    let upstream = System::new(CHAIN).live(4, &[slow]).live(3, &[slow, ("frontend", Fails)]);
    assert_eq!(upstream.pages(), ["frontend: frontend gateway".to_owned(), format!("payments>postgresql: {all}")]);
}

#[test]
fn apps_that_outlast_their_origin_get_a_page_of_their_own() {
    let system = System::new(CHAIN).live(4, &[("payments", Fails)]).live(7, &[("frontend", Fails)]);
    assert_eq!(system.pages(), ["frontend: frontend gateway", "payments: checkout payments"]);
}

#[test]
fn a_second_fault_of_the_same_kind_opens_exactly_one_more_page() {
    let first = ("payments>postgresql", Flaky);
    let cases: [(Faults<'_>, &str, usize); 6] = [
        (&[first], "payments>postgresql", 1),
        (&[("payments>postgresql", Fails)], "payments>postgresql", 1),
        (&[first, ("payments>bank", Fails)], "payments>bank", 2),
        (&[("payments>bank", Flaky)], "payments>bank", 2),
        (&[first, ("frontend", Fails)], "frontend", 2),
        (&[first, ("frontend>postgresql", Flaky)], "frontend>postgresql", 2),
    ];
    for (faults, origin, count) in cases {
        let mut system = System::new(CHAIN).live(10, &[first]);
        let mut pages = BTreeSet::new();
        for _ in 0..12 {
            pages.extend(system.shop.known.incidents.iter().map(|incident| incident.page_id()));
            system = system.live(1, faults);
        }
        let has_origin = system.pages().iter().any(|page| page.starts_with(&format!("{origin}:")));
        assert_eq!((has_origin, pages.len()), (true, count), "{origin}: {:?}", system.pages());
    }
}

#[test]
fn no_origin_is_recorded_during_an_upgrade() {
    let mut system = System::new(CHAIN);
    system.shop.known.is_upgrading = true;
    assert_eq!(system.live(3, &[("frontend", Fails)]).pages(), [": frontend", ": gateway"]);
}
