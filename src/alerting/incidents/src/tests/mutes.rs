//! Mutes of one problem or one route.

use super::{LATER, NOW, Stored, incident, notice, unchecked};
use crate::{Apps, MuteTarget, State, for_backup};
use hourmark_detect::{Change, Finding, Incident, Notice, Problem};
use hourmark_model::domain::Route;
use hourmark_model::format::{codec, golden};

fn target(problem: Option<Problem>, route: &str) -> MuteTarget {
    MuteTarget { apps: Apps::all(), problem, route: Route::new(route) }
}

fn on_route(app: &str, problem: Problem, route: &str) -> Incident {
    Incident::open(Finding { problem, route: Route::new(route), ..incident(app).finding }, NOW)
}

#[test]
fn a_mute_hides_only_what_it_names_until_it_is_removed() {
    let incidents = [
        on_route("a", Problem::Rejecting, "/export"),
        on_route("b", Problem::Rejecting, ""),
        on_route("c", Problem::Failing, "/export"),
        on_route("d", Problem::Failing, "/pay"),
    ];
    for (target, told) in [
        (target(Some(Problem::Rejecting), ""), "cd"),
        (target(None, "/export"), "bd"),
        (target(Some(Problem::Rejecting), "/export"), "bcd"),
    ] {
        let told_apps = |stored: &Stored| {
            let mut apps = Vec::from_iter(stored.pending("ops").iter().map(|line| line.replace("Opened ", "")));
            apps.sort();
            apps.concat()
        };
        let mut stored = Stored::new();
        stored.change(|state| state.mute(&target, None, NOW).unwrap());
        stored.round(&incidents.clone().map(Change::Opened), NOW);
        assert_eq!(told_apps(&stored), told, "{target}");
        stored.change(|state| state.unmute(&target, LATER));
        assert_eq!(told_apps(&stored), "abcd", "{target}");
    }
}

#[test]
fn a_problem_that_spreads_beyond_its_muted_route_is_announced() {
    let mut stored = Stored::new();
    stored.change(|state| state.mute(&target(None, "/export"), None, NOW).unwrap());
    stored.round(&[Change::Opened(on_route("a", Problem::Failing, "/export"))], NOW);
    stored
        .round(&[Change::Escalated(Incident { announced_excess: 90.0, ..on_route("a", Problem::Failing, "") })], LATER);
    assert_eq!(stored.pending("ops"), ["Opened a"]);
}

#[test]
fn a_mute_of_silence_hides_no_notice_and_is_no_mute_of_everything() {
    let mut stored = Stored::new();
    stored.change(|state| state.mute(&target(Some(Problem::Silent), ""), None, NOW).unwrap());
    stored.round(&[notice(Notice::Failing), notice(unchecked(&["a"]))].map(Change::Opened), NOW);
    assert_eq!(stored.pending("ops").len(), 2);
    assert!(!stored.state().health(NOW).muted);
}

#[test]
fn such_a_mute_has_stable_bytes_and_is_backed_up() {
    let narrow = target(Some(Problem::Rejecting), "GET /export");
    let mut stored = Stored::new();
    stored.change(|state| state.mute(&Apps::all().into(), None, NOW).unwrap());
    assert!(stored.0.iter().all(|(key, value)| !key.starts_with("mute/") || value[0] == 1));

    stored.change(|state| state.mute(&narrow, Some(LATER), NOW).unwrap());
    golden::check("mute-records-v2", &codec::seal_value(1, &stored.0));
    let mutes = stored.state().mutes(NOW);
    assert_eq!(
        (mutes.len(), mutes[1].problem.as_deref(), mutes[1].route.as_deref()),
        (2, Some("rejecting"), Some("GET /export"))
    );
    assert_eq!(State::decode(&for_backup(&stored.0).unwrap()).unwrap().mutes(NOW), mutes);
}
