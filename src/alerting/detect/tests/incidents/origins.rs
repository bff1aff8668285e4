//! Follows faults in services that call each other to their origins.

use super::system::Fault::{Dead, Fails, Flaky, Hangs, Impatient, Slow, Starved, Throws, Tolerant};
use super::system::{Faults, Handlers, System};
use hourmark_detect::{Objective, ObjectiveTarget};
use std::collections::BTreeSet;

const CHAIN: Handlers = &[
    ("gateway", &["frontend"]),
    ("frontend", &["postgresql", "checkout"]),
    ("checkout", &["redis", "payments"]),
    ("payments", &["postgresql", "bank"]),
    ("search", &["index"]),
];
const CYCLE: Handlers =
    &[("gateway", &["orders"]), ("orders", &["users"]), ("users", &["orders/count"]), ("orders/count", &["mysql"])];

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
        let target = ObjectiveTarget { app: "checkout".to_owned(), is_prefix: false, route: None, environment: None };
        system.shop.known.objectives.push(Objective { target, percent: 99.9, below: None, service_hours: None });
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
fn an_outage_of_one_app_is_listed_before_a_slowdown_of_many() {
    let list = System::new(CHAIN).live(5, &[("payments>postgresql", Slow), ("search", Fails)]).list();
    assert_eq!([&list[0].app_id, &list[1].app_id], ["search", "payments"]);
}

#[test]
fn an_outage_of_an_app_that_often_fails_is_listed_after_a_slowdown_of_many() {
    let system = System::with_history(CHAIN, &[], &[("search>index", Flaky)]);
    let list = system.live(5, &[("payments>postgresql", Slow), ("search", Fails)]).list();
    assert_eq!([&list[0].app_id, &list.last().unwrap().app_id], ["payments", "search"]);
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
