//! An incident does not end because its bad requests are no longer counted.

use super::*;
use hourmark_model::domain::Loss;

/// The requests that `FAILING` fails are not counted.
const HIDDEN: Fault = |request| request.respond_if(request.number % 7 == 0, None);

fn lose(shop: &mut Shop, minutes: Range<u32>, requests: u64) {
    let losses = AppId::new("shop").unwrap().losses();
    for minute in minutes {
        shop.memory.record_in(&losses, None, Minute(minute), &[(Outcome::UNKNOWN, Loss::value_of(requests))]);
    }
}

fn live_losing(shop: &mut Shop, minutes: Range<u32>, fault: Fault, requests: u64) {
    for minute in minutes {
        lose(shop, minute..minute + 1, requests);
        shop.live(minute..minute + 1, fault);
    }
}

#[test]
fn an_incident_stays_open_while_its_failures_are_lost() {
    let mut shop = Shop::new();
    shop.live(START..START + 5, FAILING);
    live_losing(&mut shop, START + 5..START + 20, HIDDEN, 15);
    assert_eq!(shop.endings(), [(Problem::Failing, None)]);
    shop.live(START + 20..START + 50, HEALTHY);
    assert_eq!(shop.endings(), [(Problem::Failing, Some(Ending::Recovered))]);
}

#[test]
fn few_losses_and_usual_losses_do_not_delay_a_recovery() {
    for (usual, later) in [(0, 1), (50, 50)] {
        let mut shop = Shop::new();
        lose(&mut shop, START - 60..START + 5, usual);
        shop.live(START..START + 5, FAILING);
        live_losing(&mut shop, START + 5..START + 15, HEALTHY, later);
        assert_eq!(shop.endings(), [(Problem::Failing, Some(Ending::Recovered))], "{usual}");
    }
}
