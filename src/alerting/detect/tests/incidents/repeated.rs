//! A fault that returns is explained and described as it was the first time.

use super::system::Fault::{Fails, Slow};
use super::system::{Handlers, System};
use super::{Fault, HEALTHY, START, Shop};
use hourmark_detect::{IncidentView, Objective, ObjectiveTarget, Problem};

const DATABASE: Handlers = &[
    ("gateway", &["orders"]),
    ("orders", &["postgresql shop-db/SELECT orders"]),
    ("search", &["index", "postgresql shop-db/SELECT orders"]),
];

#[test]
fn the_usual_state_of_calls_leaves_out_earlier_outages() {
    // With severities by harm, the incidents of the second outage stay open, and the third has no record of its own.
    for (judges_harm, fault) in [(false, Fails), (true, Fails), (true, Slow)] {
        let mut system = System::new(DATABASE);
        system.shop.known.judges_harm = judges_harm;
        let target = ObjectiveTarget { app: "orders".to_owned(), is_prefix: false, route: None, environment: None };
        system.shop.known.objectives.push(Objective { target, percent: 99.0, below: None, service_hours: None });
        for outage in 1..=4 {
            system = system.live(8, &[(">postgresql shop-db", fault)]);
            let list = system.list();
            assert!(list.iter().any(|entry| entry.origin_detail.is_some()), "outage {outage}: {list:#?}");
            for entry in list {
                for text in [entry.detail].into_iter().chain(entry.origin_detail) {
                    let Some((_, shown)) = text.split_once(", usually ") else {
                        assert_eq!(entry.problem, "burning", "outage {outage}: {text}");
                        continue;
                    };
                    let ms = shown.strip_suffix(" ms").map(|ms| ms.parse::<f64>().unwrap());
                    assert!(shown == "0%" || ms.is_some_and(|ms| ms < 100.0), "outage {outage}: {text}");
                }
            }
            system = system.live(7, &[]);
        }
    }
}

#[test]
fn a_version_that_fails_again_is_the_cause_again() {
    let canary: Fault = |request| {
        if request.instance == "a" {
            request.version = "1.5.0";
            request.respond_if(request.number % 20 > 5, Some(500));
        }
    };
    // After a short history, the first incident lies in the period that would show what is usual.
    for history_minutes in [120, 10] {
        let mut shop = Shop::empty();
        shop.send(START - history_minutes..START, HEALTHY);
        shop.live(START..START + 8, canary);
        shop.live(START + 8..START + 16, HEALTHY);
        shop.live(START + 16..START + 21, canary);
        assert_eq!(shop.known.incidents.len(), 2);
        for incident in &shop.known.incidents {
            let view = IncidentView::from(incident).finding;
            assert_eq!(incident.finding.problem, Problem::Failing);
            assert_eq!(view.cause.map(|cause| cause.value).as_deref(), Some("1.5.0"), "{}", view.summary);
            assert_eq!(view.usual.unwrap().error_rate, Some(0.0));
        }
    }
}
