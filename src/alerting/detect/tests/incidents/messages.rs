//! What incidents say about their numbers and their deploys.

use super::{FAILING, Fault, HEALTHY, SILENT, START, Shop};
use hourmark_detect::IncidentView;

const OUTAGE: Fault = |request| request.status = Some(500);

impl Shop {
    #[track_caller]
    fn assert_says(&self, text: &str) {
        let summary = IncidentView::from(self.known.incidents.iter().min_by_key(|incident| incident.opened).unwrap())
            .finding
            .summary;
        assert!(summary.contains(text), "{summary}");
    }
}

#[test]
fn the_partly_healthy_first_minute_does_not_understate_an_outage() {
    let mut shop = Shop::new();
    shop.live(START..START + 1, |request| request.respond_if(request.number < 71, Some(500)));
    assert_eq!(shop.endings(), []);
    shop.live(START + 1..START + 2, OUTAGE);
    shop.assert_says(": 100% errors (mostly 500), usually 0%.");
}

#[test]
fn an_incident_has_its_current_and_its_worst_value() {
    let mut shop = Shop::new();
    shop.live(START..START + 4, |request| request.respond_if(request.number % 5 < 2, Some(500)));
    shop.live(START + 4..START + 6, OUTAGE);
    shop.live(START + 6..START + 8, FAILING);
    shop.assert_says(": 15% errors (mostly 500) now, 100% at worst, usually 0%.");
    shop.live(START + 8..START + 16, HEALTHY);
    shop.assert_says(": 100% errors (mostly 500) at worst, 0% at the end, usually 0%. It lasted 8 minutes.");
    assert_eq!(shop.only_incident().finding.current.error_rate, Some(1.0));
}

#[test]
fn the_most_frequent_status_of_the_errors_is_given() {
    let mut shop = Shop::new();
    shop.live(START..START + 4, |request| {
        request.status = Some([500, 503, 503, 404, 200][request.number as usize % 5])
    });
    shop.assert_says(": 60% errors (mostly 503), usually 0%.");
}

#[test]
fn the_errors_of_a_dead_app_are_not_given_as_current() {
    let mut shop = Shop::new();
    shop.live(START..START + 4, FAILING);
    shop.live(START + 4..START + 30, SILENT);
    shop.assert_says(": no recent events, and before that 15% errors");
    assert!(shop.known.incidents.iter().any(|incident| incident.finding.is_dead()));
}

#[test]
fn a_slowdown_below_a_slow_tail_is_described_by_its_median() {
    let mut shop = Shop::empty();
    shop.send(START - 60..START, |request| request.ms = if request.number % 10 == 0 { 3000.0 } else { 250.0 });
    shop.live(START..START + 5, |request| request.ms = if request.number % 10 == 0 { 3000.0 } else { 1200.0 });
    shop.assert_says(": median 1.2 s, usually 2");
}

#[test]
fn a_flood_of_499_is_clients_giving_up_and_is_not_dated_back_to_an_earlier_burst() {
    let hanging: Fault = |request| request.status = Some(499);
    let mut shop = Shop::new();
    shop.live(START..START + 2, hanging);
    shop.live(START + 2..START + 12, HEALTHY);
    shop.live(START + 12..START + 16, hanging);
    shop.assert_says("making clients give up since 20:12 UTC");
    shop.assert_says("100% 4xx responses (mostly 499: clients gave up waiting)");
}

#[test]
fn a_rollback_is_named_as_a_cause_and_as_a_remedy() {
    let mut shop = Shop::new();
    shop.send(START..START + 42, |request| request.version = "2.0");
    shop.live(START + 42..START + 47, FAILING);
    shop.assert_says("only on version 1.4.0, which returned in a rollback at 20:42:");

    let mut shop = Shop::new();
    shop.live(START..START + 6, |request| {
        request.version = "2.0";
        FAILING(request);
    });
    shop.live(START + 6..START + 14, HEALTHY);
    shop.assert_says("only on version 2.0, which was deployed at 20:00:");
    shop.assert_says("It lasted 6 minutes. Version 1.4.0 returned in a rollback at 20:06.");
}
