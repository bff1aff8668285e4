//! An upgrade makes failures of requests that an earlier release has stored as successes.

use super::{DAY, START, Shop};
use hourmark_detect::{Ending, Problem};
use hourmark_model::domain::{AppId, Minute, NS_PER_MS, Outcome, ResponseTime};
use std::ops::Range;

/// Sends 100 requests a minute, of which `count` have this outcome and the others succeed.
fn send(shop: &mut Shop, minutes: Range<u32>, count: u32, outcome: Outcome) {
    let app = AppId::new("shop").unwrap();
    for (minute, number) in minutes.flat_map(|minute| (0..100).map(move |number| (minute, number))) {
        let outcome = if number < count { outcome } else { Outcome::new(Some(200), None) };
        shop.memory.record(&app, Minute(minute), None, &[], ResponseTime(10 * NS_PER_MS), outcome);
    }
}

fn live(shop: &mut Shop, minutes: Range<u32>, count: u32, status: u64) {
    for minute in minutes {
        send(shop, minute..minute + 1, count, Outcome::new(Some(status), Some(true)));
        shop.round(minute + 1);
    }
}

/// Returns an app of which 15% of the requests were stored as successes with this status until `START`.
fn shop_before_upgrade(status: u64) -> Shop {
    let mut shop = Shop::empty();
    for minutes in [START - DAY - 60..START - DAY + 90, START - 60..START] {
        send(&mut shop, minutes, 15, Outcome::new(Some(status), Some(false)));
    }
    shop
}

#[test]
fn a_status_that_becomes_a_failure_is_no_incident_and_hides_no_outage() {
    for status in [0, 14] {
        let mut shop = shop_before_upgrade(status);
        live(&mut shop, START..START + 15, 15, status);
        assert_eq!(shop.endings(), [], "{status}");
        live(&mut shop, START + 15..START + 18, 100, 503);
        assert_eq!(shop.endings(), [(Problem::Failing, None)], "{status}");
    }
}

#[test]
fn other_corrected_failures_stay_quiet_once_their_incident_is_closed_and_hide_no_outage() {
    let dismissed = (Problem::Failing, Some(Ending::Dismissed));
    let mut shop = shop_before_upgrade(200);
    live(&mut shop, START..START + 5, 15, 200);
    shop.dismiss(START + 5);
    live(&mut shop, START + 5..START + 40, 15, 200);
    assert_eq!(shop.endings(), [dismissed]);
    live(&mut shop, START + 40..START + 42, 100, 503);
    assert_eq!(shop.endings(), [dismissed, (Problem::Failing, None)]);
}
