//! The states before an incident opens, and before it closes.

use super::{DAY, FAILING, Fault, HEALTHY, SILENT, SLOW, START, Shop};
use futures::FutureExt as _;
use hourmark_detect::{Finding, FindingView, check, rank};
use hourmark_model::domain::{AppId, Minute};
use hourmark_scan::AppFilter;

const PING_FAILS: Fault = |request| request.respond_if(request.route == "/ping", Some(500));

impl Shop {
    fn watched(&self, minute: u32) -> Vec<FindingView> {
        let all = [AppFilter::all()];
        let report = check(&self.memory, &all, Minute(minute).start(), &self.known).now_or_never();
        report.unwrap().unwrap().watched.iter().map(FindingView::from).collect()
    }
}

#[test]
fn a_rise_is_watched_from_its_first_minute_until_its_incident_opens() {
    for (fault, problem, route) in
        [(PING_FAILS, "failing", Some("/ping")), (FAILING, "failing", None), (SLOW, "slower", None)]
    {
        let mut shop = Shop::new();
        assert_eq!(shop.watched(START), []);
        for minute in START..START + 5 {
            shop.live(minute..minute + 1, fault);
            let watched = shop.watched(minute + 1);
            assert_eq!(watched.len() + shop.known.incidents.len(), 1, "{problem} in minute {}", minute - START);
            for finding in watched {
                assert_eq!((finding.problem.as_str(), finding.route.as_deref()), (problem, route));
            }
        }
        assert_eq!(shop.endings().len(), 1);
    }
}

#[test]
fn a_burst_is_watched_only_until_it_is_over() {
    let mut shop = Shop::new();
    shop.live(START..START + 1, PING_FAILS);
    assert_eq!(shop.watched(START + 1).len(), 1);
    shop.live(START + 1..START + 3, HEALTHY);
    assert_eq!((shop.watched(START + 3), shop.endings()), (vec![], vec![]));
}

#[test]
fn a_daily_rise_is_not_watched() {
    let mut shop = Shop::empty();
    for start in [START - 2 * DAY, START - DAY] {
        shop.send(start - 60..start, HEALTHY);
        shop.send(start..start + 5, SLOW);
        shop.send(start + 5..start + 90, HEALTHY);
    }
    shop.send(START - 60..START, HEALTHY);
    shop.live(START..START + 1, SLOW);
    assert_eq!(shop.watched(START + 1), []);
}

#[test]
fn an_incident_is_recovering_only_while_its_symptom_is_absent() {
    for fault in [PING_FAILS, FAILING, SLOW, SILENT] {
        let mut shop = Shop::new();
        shop.live(START..START + 6, fault);
        assert_eq!(shop.only_incident().finding.recovering_since, None);

        shop.live(START + 6..START + 9, HEALTHY);
        let finding = shop.only_incident().finding;
        assert_eq!(finding.recovering_since.as_deref(), Some("2026-11-22T20:06:00Z"), "{}", finding.summary);
        assert!(finding.summary.starts_with("shop is recovering. It was "), "{}", finding.summary);
        assert!(!finding.summary.contains("mostly"), "{}", finding.summary);

        shop.live(START + 9..START + 11, fault);
        let finding = shop.only_incident().finding;
        assert_eq!(finding.recovering_since, None, "{}", finding.summary);

        shop.live(START + 11..START + 20, HEALTHY);
        let incident = shop.only_incident();
        assert!(incident.until.is_some() && incident.finding.recovering_since.is_none());
    }
}

#[test]
fn a_recovering_app_is_listed_after_every_current_problem() {
    let finding = |app: &str, fault: Fault, is_repaired: bool| {
        let mut shop = Shop::new();
        shop.live(START..START + 6, fault);
        shop.live(START + 6..START + 9, if is_repaired { HEALTHY } else { fault });
        let finding = shop.known.incidents[0].finding.clone();
        (Finding { app: AppId::new(app).unwrap(), origin: None, ..finding }, None)
    };
    for fault in [PING_FAILS, SLOW, SILENT] {
        let ranked = rank(vec![finding("repaired", FAILING, true), finding("broken", fault, false)]);
        assert_eq!(ranked[0].0.app.as_str(), "broken");
    }
}
