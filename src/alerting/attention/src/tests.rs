//! Replays incidents with seeded noise, through scans and without records.

use super::*;
use hourmark_detect::{Evaluator, Known};
use hourmark_model::domain::{Details, Event, Hour, Outcome, ResponseTime, slot_of};
use hourmark_query::Partitions as _;
use hourmark_query_testing::{Fake, Leaders};
use std::f64::consts::TAU;
use std::ops::Range;
use std::sync::Arc;

/// 2026-11-22T20:00.
const EVENING: u32 = 498_716 * 60;
const DAY: u32 = 24 * 60;

/// The routes of an app, each with its events per minute and its median in ms.
const ROUTES: [(&str, u32, f64); 3] = [("/list", 15, 200.0), ("/item", 10, 80.0), ("/quick", 5, 10.0)];

/// SplitMix64.
struct Random(u64);

impl Random {
    /// Returns a number above 0 and below 1.
    fn uniform(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed >> 12) as f64 + 0.5) / (1_u64 << 52) as f64
    }

    fn log_normal(&mut self, sigma: f64) -> f64 {
        (sigma * (-2.0 * self.uniform().ln()).sqrt() * (TAU * self.uniform()).cos()).exp()
    }

    /// Returns a response time with a heavy tail, and an outcome.
    fn request(&mut self, median_ms: f64, error_rate: f64) -> (ResponseTime, Outcome) {
        let tail = if self.uniform() < 0.01 { 10.0 } else { 1.0 };
        let ms = median_ms * tail * self.log_normal(0.5);
        let (ms, status) = if self.uniform() < error_rate { (2.0, 500) } else { (ms, 200) };
        (ResponseTime((ms * 1e6) as u64), Outcome::new(Some(status), None))
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Traffic {
    Normal,
    SlowRoute,
    Failing,
}

fn cluster() -> Fake {
    let mut fake = Fake::new(2);
    fake.minutes_from = Some(Hour(0));
    fake
}

fn send(fake: &Fake, app_id: &str, minutes: Range<u32>, traffic: Traffic) {
    let mut random = Random(u64::from(minutes.start));
    for minute in minutes {
        for (route, count, median_ms) in ROUTES {
            let factor = if traffic == Traffic::SlowRoute && route == "/quick" { 6.0 } else { 1.0 };
            let error_rate = if traffic == Traffic::Failing { 0.6 } else { 0.01 };
            for _ in 0..count {
                let (response_time, outcome) = random.request(median_ms * factor, error_rate);
                let details = Details { route, outcome, ..Details::default() };
                fake.record_event(&Event::new(app_id, Minute(minute).start(), response_time, details));
            }
        }
    }
}

/// Sends these minutes a week earlier and a day earlier.
fn send_history(fake: &Fake, app_id: &str, minutes: Range<u32>) {
    for ago in [7 * DAY, DAY] {
        send(fake, app_id, minutes.start - ago..minutes.end - ago, Traffic::Normal);
    }
}

async fn check(fake: &Fake, minute: u32) -> AttentionResponse {
    let all = hourmark_query::scan::filters(None, "", "");
    Attention::new(fake.query())
        .check(all, None, Minute(minute).start(), 20, &Consistency::Linearizable)
        .await
        .unwrap()
        .0
}

fn names(response: &AttentionResponse) -> Vec<(&str, &str)> {
    response.apps.iter().map(|entry| (entry.finding.app_id.as_str(), entry.finding.problem.as_str())).collect()
}

const INCIDENTS: [(&str, &str); 3] = [("cart", "failing"), ("mail", "silent"), ("checkout", "slower")];

/// Returns a cluster with history in which the [`INCIDENTS`] last for these minutes.
fn with_incidents(minutes: Range<u32>) -> Fake {
    let fake = cluster();
    for app_id in ["cart", "mail", "checkout", "steady"] {
        send_history(&fake, app_id, minutes.end - 30..minutes.end + 30);
        send(&fake, app_id, minutes.start - 80..minutes.start, Traffic::Normal);
    }
    send(&fake, "cart", minutes.clone(), Traffic::Failing);
    send(&fake, "checkout", minutes.clone(), Traffic::SlowRoute);
    send(&fake, "steady", minutes, Traffic::Normal);
    fake
}

#[tokio::test]
async fn two_failing_routes_among_many_rare_ones_are_not_all_routes() {
    let fake = cluster();
    for (minute, number) in (EVENING - 130..EVENING).flat_map(|minute| (0..600).map(move |number| (minute, number))) {
        let status = if number % 300 < 2 && minute >= EVENING - 20 { 500 } else { 200 };
        let route = format!("/r{}x", number % 300);
        let details = Details { route: &route, outcome: Outcome::new(Some(status), None), ..Details::default() };
        fake.record_event(&Event::new("shop", Minute(minute).start(), ResponseTime(40_000_000), details));
    }
    let response = check(&fake, EVENING).await;
    assert!(response.apps.len() == 1 && !response.apps[0].finding.on_all_routes, "{response:?}");
}

#[tokio::test]
async fn incidents_are_listed_within_three_minutes_and_leave_when_they_end() {
    for start in [EVENING - 1, EVENING + 30] {
        let fake = with_incidents(start..start + 3);
        assert!(check(&fake, start).await.apps.is_empty());
        let response = check(&fake, start + 3).await;
        assert_eq!(names(&response), INCIDENTS);
        assert_eq!((response.app_count, response.flagged_count, response.all_silent), (4, 3, false));
        let since = Minute(start).to_string();
        assert!(
            response.apps.iter().all(|entry| entry.finding.since == since && !entry.finding.began_earlier),
            "{response:?}"
        );
        let routes: Vec<_> =
            response.apps.iter().map(|entry| (entry.finding.route.as_deref(), entry.finding.of_route)).collect();
        assert_eq!(routes[1..], [(None, false), (Some("/quick"), true)]);
        assert_eq!((response.apps[0].finding.current.count, routes[0].0), (90, None));
        assert!(response.apps[..2].iter().all(|entry| entry.finding.on_all_routes), "{response:?}");
        for app_id in ["cart", "mail", "checkout", "steady"] {
            send(&fake, app_id, start + 3..start + 6, Traffic::Normal);
        }
        assert!(check(&fake, start + 6).await.apps.is_empty());
    }
}

#[tokio::test]
async fn incidents_stay_listed_for_hours_but_not_forever() {
    let fake = with_incidents(EVENING..EVENING + 150);
    let response = check(&fake, EVENING + 150).await;
    assert_eq!(names(&response), INCIDENTS);
    assert!(response.apps.iter().all(|entry| entry.finding.began_earlier), "{response:?}");
    assert!(check(&fake, EVENING + 155).await.all_silent);
    assert!(check(&fake, EVENING + 150 + DAY).await.apps.is_empty());
}

#[tokio::test]
async fn the_usual_count_of_a_silent_app_covers_the_whole_silence() {
    let fake = cluster();
    send(&fake, "mail", EVENING - 60..EVENING + 1, Traffic::Normal);
    for minutes in [3, 20, 75] {
        let response = check(&fake, EVENING + 1 + minutes).await;
        assert_eq!(response.apps[0].finding.usual.map(|usual| usual.count), Some(30 * u64::from(minutes)));
    }
}

#[tokio::test]
async fn cron_jobs_office_hours_and_load_tests_are_not_silent() {
    let fake = cluster();
    for minute in (EVENING - 120..EVENING + 60).step_by(10) {
        send_history(&fake, "cron", minute..minute + 1);
        send(&fake, "cron", minute..minute + 1, Traffic::Normal);
    }
    send_history(&fake, "office", EVENING - 60..EVENING + 20);
    send(&fake, "office", EVENING - 60..EVENING + 20, Traffic::Normal);
    send(&fake, "load-test", EVENING + 10..EVENING + 20, Traffic::Normal);
    for minute in [23, 29, 39, 59] {
        assert!(check(&fake, EVENING + minute).await.apps.is_empty(), "{minute}");
    }
}

/// Sends 100 events in each minute, of which the first `failures` have the first outcome.
fn send_outcomes(fake: &Fake, minutes: Range<u32>, failures: u32, outcomes: [Outcome; 2]) {
    for (minute, number) in minutes.flat_map(|minute| (0..100).map(move |number| (minute, number))) {
        let details =
            Details { route: "/pay", outcome: outcomes[usize::from(number >= failures)], ..Details::default() };
        fake.record_event(&Event::new("cart", Minute(minute).start(), ResponseTime(5_000_000), details));
    }
}

#[tokio::test]
async fn an_app_that_marks_only_its_failures_is_judged_by_its_true_error_rate() {
    let outcomes = [Outcome::new(None, Some(true)), Outcome::UNKNOWN];
    for usual in [0, 1] {
        let fake = cluster();
        send_outcomes(&fake, EVENING - DAY - 90..EVENING - DAY + 30, usual, outcomes);
        send_outcomes(&fake, EVENING - 90..EVENING, usual, outcomes);
        assert!(check(&fake, EVENING).await.apps.is_empty());
        send_outcomes(&fake, EVENING..EVENING + 5, 20, outcomes);
        let response = check(&fake, EVENING + 5).await;
        assert_eq!(names(&response), [("cart", "failing")]);
        assert_eq!(response.apps[0].finding.current.error_rate, Some(0.2));
    }
}

#[tokio::test]
async fn a_status_that_was_stored_as_a_success_is_no_new_failure() {
    for (failure, success) in [(0, 200), (14, 0)] {
        let outcomes = |has_failed| [Outcome::new(Some(failure), Some(has_failed)), Outcome::new(Some(success), None)];
        let fake = cluster();
        send_outcomes(&fake, EVENING - DAY - 90..EVENING - DAY + 60, 10, outcomes(false));
        send_outcomes(&fake, EVENING - 90..EVENING, 10, outcomes(false));
        send_outcomes(&fake, EVENING..EVENING + 20, 10, outcomes(true));
        for minutes in [2, 5, 20] {
            assert!(check(&fake, EVENING + minutes).await.apps.is_empty(), "{failure} after {minutes} minutes");
        }
        send_outcomes(&fake, EVENING + 20..EVENING + 25, 40, outcomes(true));
        assert_eq!(names(&check(&fake, EVENING + 25).await), [("cart", "failing")]);
    }
}

#[tokio::test]
async fn a_new_app_is_compared_with_its_first_minutes() {
    let fake = cluster();
    send(&fake, "checkout", EVENING..EVENING + 45, Traffic::Normal);
    send(&fake, "checkout", EVENING + 45..EVENING + 50, Traffic::SlowRoute);
    send(&fake, "cart", EVENING + 45..EVENING + 50, Traffic::Failing);
    send(&fake, "cart", EVENING + 45..EVENING + 50, Traffic::Failing);
    let response = check(&fake, EVENING + 50).await;
    assert_eq!(names(&response), [INCIDENTS[0], INCIDENTS[2]]);
    assert_eq!(response.apps[0].finding.usual, None);
}

#[tokio::test]
async fn an_app_without_minutes_is_named_and_the_others_are_checked() {
    // The second hour has ended 8 minutes before the check.
    for hour in [EVENING / 60, EVENING / 60 - 1] {
        let fake = with_incidents(EVENING + 5..EVENING + 8);
        for app_id in ["import", "steady"] {
            fake.record(app_id, hour, 1);
        }
        for _ in ["open", "stored"] {
            let response = check(&fake, EVENING + 8).await;
            assert_eq!((names(&response), response.app_count), (INCIDENTS.to_vec(), 3));
            assert_eq!(response.unchecked.unwrap().apps, ["import", "steady"]);
            fake.checkpoint();
        }
    }
}

#[tokio::test]
async fn an_app_that_has_stopped_sending_outcomes_is_unchecked() {
    let fake = cluster();
    send(&fake, "stopped", EVENING..EVENING + 5, Traffic::Normal);
    send(&fake, "steady", EVENING..EVENING + 15, Traffic::Normal);
    for minute in (EVENING + 5..EVENING + 15).flat_map(|minute| [Minute(minute); 30]) {
        for app_id in ["stopped", "never"] {
            fake.record_event(&Event::new(app_id, minute.start(), ResponseTime(80_000_000), Details::default()));
        }
    }
    let unchecked = check(&fake, EVENING + 15).await.unchecked.unwrap();
    assert_eq!(unchecked.apps, ["stopped"]);
    assert!(unchecked.detail.contains("of stopped had no outcome"), "{}", unchecked.detail);
}

#[tokio::test]
async fn a_partition_without_a_leader_is_named_and_the_others_are_checked() {
    let fake = with_incidents(EVENING..EVENING + 3);
    let partition_of = |app_id: &str| fake.of_slot(slot_of(app_id));
    let lost = fake.all().into_iter().find(|partition| *partition != partition_of("cart")).unwrap();
    fake.set_leaders(Leaders::MissingFor(lost));
    let response = check(&fake, EVENING + 3).await;
    let expected: Vec<_> = INCIDENTS.into_iter().filter(|(app_id, _)| partition_of(app_id) != lost).collect();
    assert_eq!(names(&response), expected);
    assert_eq!(response.unchecked.unwrap().partitions, [lost.0]);

    let all = hourmark_query::scan::filters(None, "", "");
    let earlier =
        Attention::new(fake.query()).check(all, None, Minute(EVENING).start(), 20, &Consistency::Linearizable).await;
    assert!(matches!(earlier, Err(Error::Unavailable(_))), "an empty list would be an all-clear: {earlier:?}");
}

#[tokio::test]
async fn days_without_minutes_still_tell_patterns_from_incidents() {
    let mut fake = cluster();
    fake.minutes_from = Some(Minute(EVENING - 120).hour());
    let start = EVENING + 20;
    for app_id in ["office", "lunch", "backup", "mail", "checkout"] {
        send_history(&fake, app_id, EVENING - 60..start);
        send(&fake, app_id, EVENING - 60..start, Traffic::Normal);
    }
    for (app_id, from) in [("lunch", start + 15), ("backup", start + 15), ("mail", start), ("checkout", start)] {
        send_history(&fake, app_id, from..EVENING + 180);
    }
    for (app_id, ago) in [("backup", 7 * DAY), ("backup", DAY), ("backup", 0), ("checkout", 0)] {
        send(&fake, app_id, start - ago..start - ago + 15, Traffic::SlowRoute);
    }
    assert_eq!(names(&check(&fake, start + 10).await), INCIDENTS[1..]);
    assert!(names(&check(&fake, start + 30).await).contains(&("lunch", "silent")), "the pause is unusually long");
}

#[tokio::test]
async fn an_app_that_has_died_while_failing_is_listed_as_silent() {
    for failing_minutes in [2, 10] {
        let fake = with_incidents(EVENING..EVENING + failing_minutes);
        assert!(names(&check(&fake, EVENING + failing_minutes + 3).await).contains(&("cart", "silent")));
    }
}

/// Runs a round that has taken `work`, and returns the handle of another node `age_ms` later. `change` happens to the records in between.
async fn after_round(fake: &mut Fake, work: usize, age_ms: u64, change: fn(&mut Known)) -> Attention {
    let at = Minute(EVENING + 3).start();
    fake.now = EventTime(at.0 + age_ms);
    let mut known = Known::default();
    let source = Attention::new(fake.query()).detection_source().unwrap();
    let round = Evaluator::default().round(&source, at, &known).await.unwrap();
    known.incidents.extend(round.changes.iter().map(|change| change.incident().clone()));
    change(&mut known);
    let mut latest = round.latest.unwrap();
    latest.work = work;

    let (known, latest) = (Arc::new(known), Arc::new(latest));
    let leader = Attention::new(fake.query())
        .with_incidents(Arc::new(move || known.clone()), Arc::new(|_| Box::pin(async { None })));
    let ask: crate::AskEvaluator = Arc::new(move |request| {
        let (leader, latest) = (leader.clone(), latest.clone());
        Box::pin(async move { Some(leader.serve_latest(Some(latest), &request).await) })
    });
    Attention::new(fake.query()).with_incidents(Arc::new(Arc::default), ask)
}

#[tokio::test]
async fn the_list_of_a_round_equals_that_of_a_check_for_any_scope() {
    let mut fake = with_incidents(EVENING..EVENING + 3);
    let attention = after_round(&mut fake, usize::MAX, 30_000, |_| {}).await;
    for patterns in [&["*"][..], &["c*", "steady"], &["mail"], &["other"]] {
        let scope = Scope::parse(&Vec::from_iter(patterns.iter().map(ToString::to_string))).unwrap();
        let apps = hourmark_query::scan::filters(Some(&scope), "", "");
        let mut listed = attention.latest(&apps, Some(&scope), 20).await.unwrap();
        assert!(listed.apps.iter_mut().all(|entry| entry.id.take().is_some()), "{listed:?}");
        let at = Minute(EVENING + 3).start();
        let checked = attention.check(apps, Some(&scope), at, 20, &Consistency::Linearizable).await.unwrap().0;
        assert_eq!(listed, AttentionResponse { latest_round: true, ..checked }, "{patterns:?}");
    }
}

#[tokio::test]
async fn the_list_of_a_round_follows_the_records_and_is_not_used_if_it_is_outdated_or_cheap() {
    let mut fake = with_incidents(EVENING..EVENING + 3);
    let all = hourmark_query::scan::filters(None, "", "");
    let close_cart: fn(&mut Known) = |known| known.incidents.retain(|incident| incident.finding.app.as_str() != "cart");
    let listed = after_round(&mut fake, usize::MAX, 0, close_cart).await.latest(&all, None, 20).await;
    assert_eq!(names(&listed.unwrap()), INCIDENTS[1..]);
    let erased = after_round(&mut fake, usize::MAX, 0, |known| known.erasures += 1).await;
    assert_eq!(erased.latest(&all, None, 20).await, None);
    for (work, age_ms) in [(usize::MAX, 61_000), (1000, 0)] {
        assert_eq!(after_round(&mut fake, work, age_ms, |_| {}).await.latest(&all, None, 20).await, None);
    }
}

/// Returns the list at a minute, as `app problem severity`, after the [`INCIDENTS`] were recorded and `change` was made to the records.
async fn recorded(change: fn(&mut Known), scope: Option<&Scope>, limit: usize) -> (AttentionResponse, Vec<String>) {
    let (fake, at) = (with_incidents(EVENING..EVENING + 3), Minute(EVENING + 3).start());
    let mut known = Known::default();
    let round = Evaluator::default()
        .round(&Attention::new(fake.query()).detection_source().unwrap(), at, &known)
        .await
        .unwrap();
    known.incidents.extend(round.changes.iter().map(|change| change.incident().clone()));
    change(&mut known);
    let known = Arc::new(known);
    let attention = Attention::new(fake.query())
        .with_incidents(Arc::new(move || known.clone()), Arc::new(|_| Box::pin(async { None })));
    let apps = hourmark_query::scan::filters(scope, "", "");
    let (list, _) = attention.check(apps.clone(), scope, at, limit, &Consistency::Linearizable).await.unwrap();
    let list = attention.with_records(list, &apps, scope, at);
    let line = |entry: &AttentionApp| {
        let problem = entry.notice.as_ref().unwrap_or(&entry.finding.problem);
        format!("{} {problem} {}", entry.finding.app_id, entry.severity.as_deref().unwrap_or("-"))
    };
    let lines = list.problems().into_iter().map(line).collect();
    (list, lines)
}

#[tokio::test]
async fn every_open_incident_is_listed_and_the_critical_ones_come_first() {
    use hourmark_detect::{FindingKind, Incident, NOTICE_APP, Notice};
    let add: fn(&mut Known) = |known| {
        let first = known.incidents.iter().find(|incident| incident.finding.app.as_str() == "cart").unwrap().clone();
        let (app, kind) = (hourmark_query_testing::app(NOTICE_APP), FindingKind::Notice(Notice::Failing));
        let notice = Finding { app, kind, ..first.finding.clone() };
        known.incidents.extend([Incident::open(notice, first.opened), Incident { id: IncidentId(7), ..first }]);
    };
    let [cart, mail, notice] = ["cart failing critical", "mail silent critical", "(hourmark) checks_failing critical"];
    let (list, lines) = recorded(add, None, 20).await;
    assert_eq!(lines, [cart, mail, notice, cart, "checkout slower warning"]);
    assert_eq!((names(&list), list.flagged_count), (INCIDENTS.to_vec(), 3));
    assert_eq!(recorded(add, None, 1).await.1, [cart, notice, cart]);
    let scope = Scope::parse(&["cart".to_owned(), "(*".to_owned()]).unwrap();
    assert_eq!(recorded(add, Some(&scope), 20).await.1, [cart, cart]);
}

#[tokio::test]
async fn a_past_list_lacks_later_acknowledgements_and_recoveries() {
    let later: fn(&mut Known) = |known| {
        for incident in &mut known.incidents {
            let at = Minute(EVENING + 4).to_string();
            incident.acknowledged = Some(hourmark_detect::Acknowledgement { at, ..Default::default() });
            incident.finding.recovering_since = Some(Minute(EVENING + 5));
        }
    };
    let (list, _) = recorded(later, None, 20).await;
    assert_eq!(names(&list), INCIDENTS);
    assert!(list.apps.iter().all(|entry| entry.acknowledged.is_none() && entry.finding.recovering_since.is_none()));
}
