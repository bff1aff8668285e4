//! A message says that the load has grown, and who sends it.

use super::system::Fault::{Repeated, Slow};
use super::system::{Faults, Handlers, System};

const SHOP: Handlers = &[
    ("gateway", &["stock"]),
    ("stock", &["postgresql shop-db/SELECT stock", "postgresql shop-db/SELECT prices"]),
    ("search", &["postgresql shop-db/SELECT words"]),
];

#[test]
fn the_message_names_the_load_that_has_grown_and_its_sender() {
    let cases: [(Faults<'_>, &str); 4] = [
        (&[("gateway", Repeated(4)), ("stock", Slow)], "stock gets 4 times its usual requests, mostly from gateway."),
        (
            &[("gateway>stock", Repeated(3)), ("stock", Slow)],
            "stock gets 3 times its usual requests, because gateway calls it 3 times per request, usually once.",
        ),
        (
            &[("stock>postgresql shop-db/SELECT prices", Repeated(30))],
            "stock calls postgresql shop-db 31 times per request, usually 2 times. The further calls are mostly for SELECT prices.",
        ),
        (
            &[("search", Repeated(10)), ("stock>postgresql shop-db", Slow)],
            "postgresql shop-db gets 4 times its usual calls, mostly from search.",
        ),
    ];
    for (faults, sentence) in cases {
        let message = System::new(SHOP).live(5, faults).message();
        assert!(message.contains(sentence), "{message}");
    }
}

#[test]
fn more_load_alone_pages_nobody_and_the_usual_load_is_not_mentioned() {
    assert_eq!(System::new(SHOP).live(8, &[("gateway", Repeated(5))]).pages(), [""; 0]);
    assert!(System::new(SHOP).live(5, &[("stock", Slow)]).list().iter().all(|entry| entry.load_detail.is_none()));
}

#[test]
fn load_that_has_ended_is_no_longer_mentioned() {
    let system = System::new(SHOP).live(5, &[("gateway", Repeated(4)), ("stock", Slow)]).live(7, &[("stock", Slow)]);
    assert!(!system.message().contains("usual requests"), "{}", system.message());
}

#[test]
fn a_reader_learns_of_no_sender_that_it_may_not_see() {
    for (faults, rest) in [
        ([("gateway>stock", Repeated(3)), ("stock", Slow)], Some("stock gets 3 times its usual requests.")),
        ([("search", Repeated(10)), ("stock>postgresql shop-db", Slow)], None),
    ] {
        let incidents = System::new(SHOP).live(5, &faults).shop.known.incidents;
        let mut finding =
            incidents.into_iter().find(|incident| incident.finding.app.as_str() == "stock").unwrap().finding;
        finding.conceal(|app| app.as_str() != "stock");
        assert_eq!(hourmark_detect::FindingView::from(&finding).load_detail.as_deref(), rest);
    }
}
