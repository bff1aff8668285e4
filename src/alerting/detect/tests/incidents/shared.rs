//! A fault that several apps share is one page: a database, or a cycle of calls.

use super::system::Fault::{Fails, Slow, Throws, Unreachable};
use super::system::{Faults, Handlers, System};
use super::{START, Shop};
use hourmark_model::domain::{AppId, Minute, Outcome, ResponseTime, Route};
use std::collections::BTreeSet;

/// Only the database connects `search` with the others.
const NAMED: Handlers = &[
    ("gateway", &["orders"]),
    ("orders", &["postgresql shop-db/SELECT orders", "postgresql shop-db/INSERT log", "stock"]),
    ("stock", &["redis", "postgresql shop-db/SELECT stock"]),
    ("search", &["index", "postgresql shop-db/SELECT orders"]),
];
const GENERIC: Handlers = &[
    ("gateway", &["orders", "stock", "mailer"]),
    ("orders", &["postgresql"]),
    ("stock", &["postgresql"]),
    ("mailer", &["postgresql"]),
    ("search", &["index", "postgresql"]),
];

/// Returns the apps of each page.
fn apps(system: &System) -> Vec<String> {
    let mut apps = Vec::from_iter(system.pages().iter().map(|page| page.split(": ").nth(1).unwrap().to_owned()));
    apps.sort();
    apps
}

#[test]
fn a_database_that_is_bad_for_several_callers_is_one_page_until_it_has_recovered() {
    for (place, fault, message) in [
        (
            ">postgresql shop-db/SELECT orders",
            Slow,
            "slow since 20:00 UTC: SELECT orders takes 1 s, usually 20 ms. Affected: ",
        ),
        (
            ">postgresql shop-db",
            Fails,
            "failing since 20:00 UTC: SELECT orders has 100% errors, usually 0%. Affected: ",
        ),
        (
            ">postgresql shop-db",
            Unreachable,
            "down or unreachable since 20:00 UTC: its callers fail, and their calls to it have stopped.",
        ),
    ] {
        let system = System::new(NAMED).live(6, &[(place, fault)]);
        assert!(
            system.message().starts_with(&format!("postgresql shop-db has been {message}")),
            "{}",
            system.message()
        );
        let system = system.live(9, &[]);
        assert_eq!(system.pages().len(), 1, "{:?}", system.pages());
        assert!(system.shop.known.incidents.iter().all(|incident| incident.closure.is_some()));
    }
}

#[test]
fn each_origin_names_a_caller_and_no_operation_stands_out_if_all_are_slow() {
    let list = System::new(NAMED).live(5, &[(">postgresql shop-db", Slow)]).list();
    assert_eq!(list.len(), 4);
    for entry in list {
        let origin = entry.origin.unwrap();
        assert!(origin.shared && origin.target.unwrap() == "postgresql shop-db");
        assert_eq!(origin.app_id, if entry.app_id == "gateway" { "orders" } else { &entry.app_id });
        assert_eq!(origin.operation.is_none(), origin.app_id == "orders");
    }
}

#[test]
fn a_caller_that_suffers_later_joins_the_page() {
    let system =
        System::new(NAMED).live(8, &[("search>postgresql shop-db", Slow)]).live(5, &[(">postgresql shop-db", Slow)]);
    assert_eq!(apps(&system), ["gateway orders search stock"]);
}

#[test]
fn databases_in_different_environments_are_never_joined() {
    for fault in [Slow, Unreachable] {
        let system = System::with_staging(NAMED, &["search"]).live(5, &[(">postgresql shop-db", fault)]);
        assert_eq!(apps(&system).iter().filter(|apps| apps.contains("search")).collect::<Vec<_>>(), ["search"]);
    }
}

#[test]
fn a_generic_name_joins_only_connected_apps_and_only_if_none_of_them_is_fine() {
    let pages = |faults: Faults<'_>| apps(&System::new(GENERIC).live(5, faults));
    assert_eq!(pages(&[(">postgresql", Slow)]), ["gateway mailer orders stock", "search"]);
    assert_eq!(pages(&[("orders>postgresql", Slow), ("stock>postgresql", Slow)]).len(), 2);
    let one_after_another =
        System::new(GENERIC).live(8, &[("mailer>postgresql", Slow)]).live(5, &[(">postgresql", Slow)]);
    assert!(one_after_another.list().iter().all(|entry| !entry.origin.as_ref().unwrap().shared));
}

#[test]
fn calls_that_have_stopped_blame_the_app_if_other_callers_are_fine_or_all_its_calls_have_stopped() {
    let origins = |handlers, faults: Faults<'_>| System::new(handlers).live(5, faults).pages();
    assert_eq!(origins(NAMED, &[("search>postgresql shop-db", Unreachable)]), ["search: search"]);
    let two_of_three = [("search>postgresql shop-db", Unreachable), ("stock>postgresql shop-db", Unreachable)];
    assert_eq!(origins(NAMED, &two_of_three), ["search: search", "stock: gateway orders stock"]);
    assert_eq!(origins(GENERIC, &[("search", Throws)]), ["search: search"]);
    let system = System::new(GENERIC).live(5, &[("search>postgresql", Unreachable)]);
    assert_eq!(system.pages(), ["search>postgresql: search"]);
    assert!(system.message().ends_with("Its calls to postgresql have stopped."), "{}", system.message());
}

#[test]
fn the_first_caller_of_a_dying_database_gets_it_as_its_origin_once_the_others_fail_too() {
    let system = System::new(NAMED)
        .live(5, &[("search>postgresql shop-db", Unreachable)])
        .live(8, &[(">postgresql shop-db", Unreachable)]);
    assert!(system.pages().iter().any(|page| page.contains("search>postgresql shop-db")), "{:?}", system.pages());
}

#[test]
fn each_ring_of_failing_apps_is_one_page_whatever_its_size() {
    for sizes in [[2, 3], [60, 140]] {
        let mut shop = Shop::empty();
        let names = |ring: usize| {
            (0..sizes[ring]).map(move |index| [index, (index + 1) % sizes[ring]].map(|app| format!("r{ring}-{app}")))
        };
        for minute in START - 12..START + 3 {
            for ([app, next], place) in names(0).chain(names(1)).zip(0..) {
                // Some apps fail a minute later than others, so they compare other periods.
                let outcome = Outcome::new(None, Some(minute >= START + place % 2));
                let app = AppId::new(&app).unwrap();
                for _ in 0..30 {
                    shop.memory.record(&app, Minute(minute), None, &[], ResponseTime(9_000_000), outcome);
                    shop.memory.record(
                        &app.calls(),
                        Minute(minute),
                        Route::new(&next).as_ref(),
                        &[],
                        ResponseTime(8_000_000),
                        outcome,
                    );
                }
            }
        }
        shop.round(START + 3);
        let pages: BTreeSet<_> =
            shop.known.incidents.iter().map(|one| (one.page_id(), &one.finding.app.as_str()[..2])).collect();
        assert_eq!((shop.known.incidents.len(), pages.len()), (sizes[0] + sizes[1], 2));
        assert_eq!(pages.iter().map(|(page, _)| page).collect::<BTreeSet<_>>().len(), 2);
    }
}
