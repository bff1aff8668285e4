//! When the same events begin or cease to have weights, the counts change, but the demand does not.

use super::system::Fault::Slow;
use super::system::System;
use super::{DAY, FAILING, Fault, HEALTHY, START, Shop};
use hourmark_detect::Problem;
use hourmark_model::domain::Weight;

const THIRD: Fault = |request| request.respond_if(request.number % 3 > 0, None);

fn weigh(shop: &mut Shop, weight: u16) {
    shop.memory.weight = Weight(weight.try_into().unwrap());
}

/// Returns an app with a weight yesterday, and with one today until an hour after `START`.
fn shop_with_weights(yesterday: u16, today: u16) -> Shop {
    let mut shop = Shop::empty();
    weigh(&mut shop, yesterday);
    shop.send(START - DAY - 60..START - DAY + 130, HEALTHY);
    weigh(&mut shop, today);
    shop.send(START - 60..START + 65, HEALTHY);
    shop
}

#[test]
fn a_change_of_the_weights_is_no_incident() {
    // A rollout that has reached two thirds of the senders leaves an average weight of 4.
    for (before, after) in [(1, 10), (10, 1), (10, 4)] {
        let mut shop = shop_with_weights(before, before);
        weigh(&mut shop, after);
        shop.live(START + 65..START + 80, HEALTHY);
        assert_eq!(shop.endings(), [], "{before} to {after}");
    }
}

#[test]
fn a_real_drop_is_found_although_the_weights_have_changed() {
    for (yesterday, after) in [(1, 10), (10, 1)] {
        let mut shop = shop_with_weights(yesterday, 10);
        weigh(&mut shop, after);
        shop.live(START + 65..START + 72, THIRD);
        assert_eq!(shop.endings(), [(Problem::Quieter, None)], "{after}");
    }
}

#[test]
fn a_drop_is_found_behind_a_sampler_that_keeps_its_rate_of_events() {
    let mut shop = Shop::empty();
    for minute in START - 60..START {
        weigh(&mut shop, 18 + (minute % 5) as u16);
        shop.send(minute..minute + 1, HEALTHY);
    }
    weigh(&mut shop, 4);
    shop.live(START..START + 7, HEALTHY);
    assert_eq!(shop.endings(), [(Problem::Quieter, None)]);
}

#[test]
fn new_weights_neither_escalate_nor_reopen_an_incident() {
    for is_dismissed in [false, true] {
        let mut shop = Shop::new();
        shop.live(START..START + 6, FAILING);
        if is_dismissed {
            shop.dismiss(START + 6);
        }
        let announced = shop.known.incidents[0].announced_excess;
        let is_worse = |shop: &Shop| shop.known.incidents.iter().any(|one| one.announced_excess > 2.0 * announced);
        weigh(&mut shop, 10);
        shop.live(START + 6..START + 40, FAILING);
        assert!(!is_worse(&shop) && shop.endings().len() == 1, "{:?}", shop.endings());
        shop.live(START + 40..START + 44, |request| request.status = Some(503));
        assert!(is_worse(&shop), "{:?}", shop.endings());
    }
}

#[test]
fn new_weights_are_not_more_load() {
    let mut system = System::new(&[("gateway", &["stock"]), ("stock", &[]), ("search", &[])]);
    weigh(&mut system.shop, 10);
    let message = system.live(5, &[("stock", Slow)]).message();
    assert!(message.contains("stock") && !message.contains("usual requests"), "{message}");
}
