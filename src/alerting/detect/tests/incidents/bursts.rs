//! Series whose dips and spikes are usual wait longer, and others do not.

use super::*;

const DIP: Fault = |request| request.respond_if(request.number % 4 != 0, None);

/// Returns a shop that had a fault for three minutes at each of these times before `START`.
fn after(fault: Fault, minutes_ago: &[u32]) -> Shop {
    let mut shop = Shop::empty();
    shop.send(START - DAY - 120..START - DAY + 90, HEALTHY);
    shop.send(START - 2 * DAY - 120..START - 2 * DAY + 90, HEALTHY);
    for minute in START - 120..START {
        let is_faulty = minutes_ago.iter().any(|ago| (START - ago..START - ago + 3).contains(&minute));
        shop.send(minute..minute + 1, if is_faulty { fault } else { HEALTHY });
    }
    shop
}

fn minutes_until_found(mut shop: Shop, fault: Fault) -> Option<u32> {
    (1..=15).find(|minutes| {
        shop.live(START + minutes - 1..START + minutes, fault);
        !shop.known.incidents.is_empty()
    })
}

#[test]
fn a_change_must_outlast_the_usual_ones_but_not_a_single_past_incident() {
    for (fault, expected) in [(DIP, [4, 10]), (FAILING, [3, 9]), (SLOW, [3, 9])] {
        assert_eq!(
            [&[100, 96][..], &[100, 80]].map(|past| minutes_until_found(after(fault, past), fault)),
            expected.map(Some)
        );
    }
}

#[test]
fn the_outage_of_a_busy_app_does_not_wait() {
    assert_eq!(minutes_until_found(after(FAILING, &[100, 80]), |request| request.status = Some(500)), Some(1));
    assert_eq!(minutes_until_found(after(DIP, &[100, 80]), SILENT), Some(2));
}

#[test]
fn small_spikes_do_not_delay_a_much_larger_one() {
    assert_eq!(
        minutes_until_found(after(|request| request.ms *= 2.0, &[100, 80]), |request| request.ms *= 50.0),
        Some(3)
    );
    assert_eq!(
        minutes_until_found(after(|request| request.respond_if(request.number < 3, Some(500)), &[100, 80]), FAILING),
        Some(3)
    );
}
