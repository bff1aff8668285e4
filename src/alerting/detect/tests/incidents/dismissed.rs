//! An incident that an operator has closed stays closed while its problem lasts.

use super::{DAY, FAILING, Fault, HEALTHY, START, Shop};
use hourmark_detect::{Ending, Problem};

const LIMITED: Fault = |request| request.respond_if(request.route == "/ping", Some(429));
const DISMISSED: (Problem, Option<Ending>) = (Problem::Rejecting, Some(Ending::Dismissed));

fn shop_with_closed_incident() -> Shop {
    let mut shop = Shop::new();
    shop.send(START - DAY + 90..START - DAY + 200, HEALTHY);
    shop.send(START - 2 * DAY - 60..START - 2 * DAY + 200, HEALTHY);
    shop.live(START..START + 8, LIMITED);
    shop.dismiss(START + 8);
    shop
}

#[test]
fn the_recovery_of_other_incidents_reopens_nothing() {
    let others: [Fault; 2] = [
        |request| request.respond_if(request.route != "/list", Some(429)),
        |request| {
            FAILING(request);
            LIMITED(request);
        },
    ];
    let mut shop = shop_with_closed_incident();
    for (start, fault) in [START + 8, START + 30].into_iter().zip(others) {
        shop.live(start..start + 6, fault);
        for minute in start + 6..start + 22 {
            // The records can come in any order.
            shop.known.incidents.reverse();
            shop.live(minute..minute + 1, LIMITED);
        }
    }
    shop.known.incidents.sort_by_key(|incident| incident.opened);
    let recovered = [Problem::Rejecting, Problem::Failing].map(|problem| (problem, Some(Ending::Recovered)));
    assert_eq!(shop.endings(), [DISMISSED, recovered[0], recovered[1]]);
}

#[test]
fn minutes_without_events_are_no_recovery() {
    let mut shop = shop_with_closed_incident();
    shop.send(START + 8..START + 20, LIMITED);
    shop.send(START + 26..START + 135, LIMITED);
    // These rounds read the minutes from the gap on.
    shop.live(START + 135..START + 150, LIMITED);
    assert_eq!(shop.endings(), [DISMISSED]);
}

#[test]
fn a_problem_that_returns_after_a_recovery_is_a_new_incident() {
    for healthy_minutes in [8, 130] {
        let mut shop = shop_with_closed_incident();
        let relapse = START + 8 + healthy_minutes;
        shop.send(START + 8..relapse, HEALTHY);
        shop.live(relapse..relapse + 8, LIMITED);
        assert_eq!(shop.endings(), [DISMISSED, (Problem::Rejecting, None)], "{healthy_minutes}");
    }
}
