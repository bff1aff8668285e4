//! Every objective can open an incident, whatever the others do.

use super::{DAY, Fault, HEALTHY, START, Shop};
use hourmark_detect::{Ending, IncidentView, Objective, ObjectiveTarget, Problem};
use hourmark_model::domain::{Label, ResponseTime, Route, Tier};
use hourmark_model::schedule::Schedule;

/// One request in a hundred misses the limit of all objectives here.
const TRICKLE: Fault = |request| request.ms = if request.number == 0 { 9000.0 } else { request.ms };
const TOO_SLOW: Fault = |request| request.ms = 9000.0;

impl Shop {
    fn set_objective(&mut self, route: &str, percent: f64) {
        let target =
            ObjectiveTarget { app: "shop".to_owned(), is_prefix: false, route: Route::new(route), environment: None };
        self.known.objectives.push(Objective {
            target,
            percent,
            below: Some(ResponseTime(5_000_000_000)),
            service_hours: None,
        });
    }

    /// Sends the same requests to `/pay` in each of five minutes: how many, their environment if they have one, and their status.
    fn live_in(&mut self, requests: &[(usize, &str, u64)]) {
        for minute in START..START + 5 {
            for &(count, environment, status) in requests {
                let labels = Vec::from_iter(Label::new("environment", environment).ok());
                (0..count).for_each(|_| self.record(minute, Route::new("/pay"), &labels, 10.0, status));
            }
            self.round(minute + 1);
        }
    }

    /// Returns the route, the severity and the ending of each burn, sorted.
    fn burns(&self) -> Vec<(&str, bool, Option<Ending>)> {
        let burning = self.known.incidents.iter().filter(|incident| incident.finding.problem == Problem::Burning);
        let mut burns = Vec::from_iter(burning.map(|incident| {
            let route = incident.finding.route.as_ref().map_or("", Route::as_str);
            (route, incident.finding.is_critical(), incident.closure.map(|closure| closure.ending))
        }));
        burns.sort_by_key(|burn| (burn.0, burn.1));
        burns
    }
}

#[test]
fn each_objective_has_its_own_incident() {
    let mut shop = Shop::empty();
    for route in ["/list", "/pay", "/ping"] {
        shop.set_objective(route, 99.9);
    }
    shop.live(START..START + 10, TRICKLE);
    assert_eq!(shop.burns(), [("/list", true, None)]);
    shop.live(START + 10..START + 11, TOO_SLOW);
    shop.known.objectives.remove(0);
    shop.live(START + 11..START + 12, TOO_SLOW);
    assert_eq!(shop.burns(), [("/list", true, Some(Ending::Expired)), ("/pay", true, None), ("/ping", true, None)]);
}

#[test]
fn any_objective_pages_if_all_requests_are_bad_and_recovers() {
    for percent in [1.0, 50.0, 80.0, 90.0, 99.0, 99.9999] {
        let mut shop = Shop::empty();
        shop.set_objective("/pay", percent);
        shop.send(START - 60..START, TOO_SLOW);
        shop.round(START);
        assert_eq!(shop.burns(), [("/pay", true, None)], "{percent}");
        shop.live(START..START + 35, HEALTHY);
        assert_eq!(shop.burns(), [("/pay", true, Some(Ending::Recovered))], "{percent}");
    }
}

#[test]
fn a_changed_objective_starts_a_new_peak() {
    let mut shop = Shop::empty();
    shop.set_objective("/pay", 99.1);
    let detail = |shop: &Shop| {
        let burn = shop.known.incidents.iter().find(|incident| incident.finding.problem == Problem::Burning);
        IncidentView::from(burn.unwrap()).finding.detail
    };
    shop.live(START..START + 8, TOO_SLOW);
    assert_eq!(detail(&shop), "111 times the bad requests that its objective of 99.1% allows");
    shop.known.objectives[0].percent = 90.0;
    shop.live(START + 8..START + 10, TOO_SLOW);
    assert_eq!(detail(&shop), "10 times the bad requests that its objective of 90% allows");
    shop.live(START + 10..START + 45, HEALTHY);
    assert_eq!(detail(&shop), "up to 10 times the bad requests that its objective of 90% allows");
}

#[test]
fn only_requests_in_the_service_hours_burn_and_their_end_is_no_recovery() {
    let mut shop = Shop::empty();
    shop.set_objective("/pay", 99.0);
    // These are the minutes from 30 to 90 after the start.
    shop.known.objectives[0].service_hours = Schedule::new("2-3".parse().ok(), None, "Asia/Kolkata".parse().unwrap());
    shop.send(START - 60..START + 28, TOO_SLOW);
    shop.live(START + 28..START + 30, TOO_SLOW);
    shop.live(START + 30..START + 33, HEALTHY);
    assert_eq!(shop.burns(), []);
    shop.send(START + 33..START + 87, TOO_SLOW);
    shop.live(START + 87..START + 88, TOO_SLOW);
    assert_eq!(shop.burns(), [("/pay", true, None)]);
    shop.live(START + 88..START + 93, TOO_SLOW);
    assert_eq!(shop.burns(), [("/pay", true, Some(Ending::Expired))]);
}

#[test]
fn a_load_test_in_staging_hides_no_burn() {
    for (route, production) in [("", "production"), ("", ""), ("/pay", "production")] {
        let mut shop = Shop::empty();
        shop.known.judges_harm = true;
        shop.set_objective(route, 99.0);
        shop.live_in(&[(80, production, 200), (20, production, 500), (1900, "staging", 200)]);
        assert!(matches!(shop.burns()[..], [(_, true, None)]), "{route} {production}: {:?}", shop.burns());
    }
}

#[test]
fn failures_in_staging_burn_no_budget() {
    for (route, production_count) in [("", 100), ("", 0), ("/pay", 100)] {
        let mut shop = Shop::empty();
        shop.known.environments.0.insert("sandbox".to_owned(), Tier::Staging);
        shop.set_objective(route, 99.0);
        shop.live_in(&[(production_count, "production", 200), (50, "pr-17", 500), (50, "sandbox", 500)]);
        assert_eq!(shop.burns(), [], "{route} {production_count}");
    }
}

#[test]
fn a_route_with_an_id_means_its_stored_name() {
    for stored in ["/orders/{id}", "/orders/12345"] {
        let mut shop = Shop::empty();
        shop.set_objective("/orders/12345", 99.0);
        for minute in START..START + 3 {
            (0..10).for_each(|_| shop.record(minute, Route::new(stored), &[], 9000.0, 200));
            shop.round(minute + 1);
        }
        assert_eq!(shop.burns(), [(stored, true, None)]);
    }
}

#[test]
fn a_slow_burn_is_a_warning_that_does_not_hide_a_fast_one() {
    let mut shop = Shop::empty();
    shop.set_objective("/list", 99.5);
    shop.send(START - 480..START, TRICKLE);
    shop.live(START..START + 2, TRICKLE);
    assert_eq!(shop.burns(), [("/list", false, None)]);
    shop.live(START + 2..START + 8, TOO_SLOW);
    assert_eq!(shop.burns(), [("/list", false, Some(Ending::Superseded)), ("/list", true, None)]);
}

#[test]
fn the_silence_of_a_small_route_is_critical_only_with_its_own_objective() {
    const PING_STOPS: Fault = |request| request.respond_if(request.route == "/ping", None);
    for (route, severity) in [("/ping", "critical"), ("/pay", "warning"), ("", "warning")] {
        let mut shop = Shop::new();
        shop.known.judges_harm = true;
        shop.set_objective(route, 99.0);
        shop.live(START..START + 6, PING_STOPS);
        let incident = shop.only_incident();
        assert_eq!((incident.finding.route.as_deref(), incident.severity.as_str()), (Some("/ping"), severity));
    }
}

#[test]
fn a_route_with_an_objective_may_stop_at_its_usual_time() {
    const PING_STOPS: Fault = |request| request.respond_if(request.route == "/ping", None);
    let mut shop = Shop::empty();
    shop.known.judges_harm = true;
    shop.set_objective("/ping", 99.0);
    for start in [START - 2 * DAY, START - DAY] {
        shop.send(start - 130..start, HEALTHY);
        shop.send(start..start + 90, PING_STOPS);
    }
    shop.send(START - 130..START, HEALTHY);
    shop.live(START..START + 15, PING_STOPS);
    assert_eq!(shop.endings(), []);
}
