//! Runs the transitions through the stored bytes.

mod harm;
mod history;
mod mail;
mod many_receivers;
mod mutes;
mod pages;
mod reminders;

use crate::erasure::TRACES_MAX;
use crate::outbox::{PENDING_MAX, PagerStep};
use crate::settings::{LINKS_MAX, MUTES_MAX, OBJECTIVES_MAX, RECEIVERS_MAX};
use crate::state::Receiver;
use crate::table::Records;
use crate::transitions::{CLOSED_MAX, CLOSED_RETENTION_MS, RECORDED_FROM};
use crate::{Apps, Error, Recipient, State, for_backup, for_restore};
use hourmark_admin_api::ReceiverKind;
use hourmark_detect::{
    Change, Closure, Criterion, Deploy, Ending, Finding, FindingKind, Group, Incident, Lapse, Notice, Numbers,
    Objective, ObjectiveTarget, Outages, Problem, Reading, Symptom, Watch,
};
use hourmark_model::domain::{AppId, ErasedSeries, EventTime, Hour, Label, Minute, ResponseTime, Route, Selection};
use hourmark_model::format::{codec, golden};
use hourmark_notify::{ALERT_LIFETIME_MS, Destination, Event, SendError};
use hourmark_scan::Forgotten;
use std::collections::BTreeSet;
use std::convert::Infallible;

const NOW: EventTime = EventTime(1_795_377_600_000);
const LATER: EventTime = EventTime(NOW.0 + 600_000);

struct Stored(Records);

impl Stored {
    /// Has the receiver `ops` with the ID 1.
    fn new() -> Stored {
        let mut stored = Stored(Records::new());
        stored.change(|state| state.add_receiver("ops", &receiver(1, ""), NOW).unwrap());
        stored
    }

    fn state(&self) -> State {
        State::decode(&self.0).unwrap()
    }

    /// Returns the number of written records.
    fn change(&mut self, transition: impl Fn(&mut State)) -> usize {
        let mut state = self.state();
        let Ok(()) = state.advance(|state| {
            transition(state);
            Ok::<_, Infallible>(())
        });
        let changes = state.changes();
        let sizes = changes.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, bytes::Bytes::len));
        assert!(sizes.sum::<usize>() < 512 << 10);
        for (key, value) in &changes {
            self.0.remove(key);
            self.0.extend(value.clone().map(|value| (key.clone(), value)));
        }
        changes.len() + if state.is_commit_full() { self.change(transition) } else { 0 }
    }

    fn round(&mut self, changes: &[Change], now: EventTime) -> usize {
        self.change(|state| {
            state.apply(changes, now);
            state.expire_closed(now);
        })
    }

    fn pending(&self, name: &str) -> Vec<String> {
        let state = self.state();
        let batch = state.batch(state.receiver(name).unwrap(), usize::MAX);
        batch.iter().map(|pending| format!("{:?} {}", pending.event, pending.incident.finding.app)).collect()
    }

    fn add(&mut self, name: &str, id: u64, kind: ReceiverKind) {
        let mut added = receiver(id, "");
        added.recipient.kind = kind;
        self.change(|state| state.add_receiver(name, &added, NOW).unwrap());
    }

    /// Returns the event and the escalations of each repeated incident.
    fn repeats(&self, name: &str, now: EventTime) -> Vec<(Event, u32)> {
        let state = self.state();
        let repeats = state.repeats(state.receiver(name).unwrap(), None, 10, now);
        repeats.iter().map(|repeat| (repeat.event, repeat.incident.escalations)).collect()
    }

    /// Compares the records with golden bytes of a version that had no history of incidents.
    fn check_without_history(&self, name: &str) {
        let mut state = self.state();
        for key in state.incidents.rows().keys() {
            state.incidents.update(key, |tracked| tracked.actions.clear());
        }
        state.counters.delete(RECORDED_FROM);
        let mut records = self.0.clone();
        for (key, value) in state.changes() {
            records.remove(&key);
            records.extend(value.map(|value| (key, value)));
        }
        golden::check(name, &codec::seal_value(1, &records));
    }

    fn has_text(&self, text: &str) -> bool {
        self.0.values().any(|value| String::from_utf8_lossy(value).contains(text))
    }
}

fn receiver(id: u64, prefix: &str) -> Receiver {
    let recipient = Recipient {
        wants_exemplars: false,
        policy: crate::Policy::default(),
        kind: ReceiverKind::Slack,
        host: "127.0.0.1".to_owned(),
        destination: Some(Destination::Slack { url: "http://127.0.0.1/token".to_owned() }),
        apps: vec![Apps::with_prefix(prefix)],
        dashboard_url: None,
    };
    Receiver::new(id, recipient)
}

fn incident(app: &str) -> Incident {
    let criterion = Criterion::Traffic { rate: 100.0, scale: None, left: 0.0 };
    Incident::open(Finding::new(AppId::new(app).unwrap(), Problem::Silent, Minute::at(NOW), criterion), NOW)
}

fn opened(app: &str) -> Change {
    Change::Opened(incident(app))
}

fn escalated(app: &str) -> Change {
    Change::Escalated(Incident { announced_excess: 1000.0, ..incident(app) })
}

fn closed(app: &str) -> Change {
    let closure = Closure { end: Minute::at(LATER), closed: LATER, ending: Ending::Recovered };
    Change::Closed(Incident { closure: Some(closure), ..incident(app) })
}

fn notice(notice: Notice) -> Incident {
    Incident::open(Finding { kind: FindingKind::Notice(notice), ..incident("(hourmark)").finding }, NOW)
}

fn unchecked(apps: &[&str]) -> Notice {
    Notice::Apps { names: apps.iter().map(|app| AppId::new(app).unwrap()).collect(), count: apps.len() }
}

#[test]
fn a_notice_reaches_the_receivers_of_its_apps_and_names_only_theirs() {
    let mut stored = Stored::new();
    for (id, prefix) in [(2, "cart"), (3, "login"), (4, "mail")] {
        stored.change(|state| state.add_receiver(prefix, &receiver(id, prefix), NOW).unwrap());
    }
    stored.change(|state| state.mute(&Apps { text: "login".to_owned(), is_prefix: false }.into(), None, NOW).unwrap());
    let counts = |stored: &Stored| ["ops", "cart", "login", "mail"].map(|name| stored.pending(name).len());
    stored.round(&[Change::Opened(notice(unchecked(&["cart", "login"])))], NOW);
    assert_eq!(counts(&stored), [1, 1, 0, 0]);
    let state = stored.state();
    assert!(!format!("{:?}", state.batch(state.receiver("cart").unwrap(), 1)).contains("login"));

    let whole = notice(Notice::NoTelemetry { stopped: 3, steady: 4, names: Vec::new() });
    let part = |app| Change::Opened(Incident { part_of: Some(whole.id), ..incident(app) });
    stored.round(&[Change::Opened(whole.clone()), part("cart"), part("login"), part("search")], NOW);
    assert_eq!(counts(&stored), [2, 2, 0, 0]);
    let state = stored.state();
    let sent = state.batch(state.receiver("cart").unwrap(), 2).remove(1).incident.finding.notice().cloned().unwrap();
    assert!(sent.to_string().ends_with("including app cart"), "{sent}");
    stored.round(&[Change::Opened(notice(Notice::Partitions(vec![1])))], NOW);
    assert_eq!(counts(&stored), [3, 3, 1, 1]);

    stored.round(&[Change::Updated(incident("search"))], NOW);
    stored.change(|state| state.dismiss(whole.id, LATER));
    assert_eq!(stored.pending("ops")[3..], ["Opened search", "Closed (hourmark)"]);
    assert!(stored.state().incident(incident("cart").id).unwrap().closure.is_some());
}

#[test]
fn closing_a_notice_after_the_repair_leaves_the_incident_of_a_dead_app() {
    let mut stored = Stored::new();
    let whole = notice(Notice::NoTelemetry { stopped: 3, steady: 3, names: Vec::new() });
    let part = |app, count| {
        let mut part = Incident { part_of: Some(whole.id), ..incident(app) };
        part.finding.current.count = count;
        Change::Opened(part)
    };
    stored.round(&[Change::Opened(whole.clone()), part("cart", 9), part("login", 9), part("dead", 0)], NOW);
    stored.change(|state| state.dismiss(whole.id, LATER));
    assert_eq!(stored.state().incident(incident("dead").id).unwrap().closure, None);
}

#[test]
fn the_peak_of_an_erased_route_is_not_compared_with_its_whole_app() {
    let mut stored = Stored::new();
    let mut found = naming("cart", "/pay");
    found.finding = Finding { of_route: true, peak: Some(Reading::default()), ..found.finding };
    stored.round(&[Change::Opened(found.clone())], NOW);
    stored.change(|state| {
        state.erase(&all_of("cart"), found.finding.route.clone().map(ErasedSeries::Route).as_ref(), NOW)
    });
    let kept = stored.state().incident(found.id).unwrap().clone();
    assert_eq!((kept.closure, kept.finding.route, kept.finding.peak), (None, None, None));
}

#[test]
fn erasing_a_route_removes_its_past_incidents_and_closes_its_silence() {
    let mut stored = Stored::new();
    let past = naming("cart", "/pay");
    let mut silent = incident("login");
    silent.finding.scope.clone_from(&past.finding.scope);
    let ended = Incident { closure: closed("cart").incident().closure, ..past.clone() };
    stored.round(&[Change::Opened(past), Change::Closed(ended), Change::Opened(silent)], NOW);
    let all = Selection::Prefix(String::new(), Hour(0)..Hour(u32::MAX));
    stored.change(|state| state.erase(&all, Route::new("/pay").map(ErasedSeries::Route).as_ref(), LATER));
    assert!(stored.state().incidents.is_empty());
    assert_eq!(stored.pending("ops"), ["Opened cart", "Closed cart", "Opened login", "Closed login"]);
}

#[test]
fn a_stale_evaluator_neither_duplicates_nor_revives_an_incident() {
    let mut stored = Stored::new();
    let second = Change::Opened(Incident::open(incident("cart").finding, EventTime(NOW.0 + 1)));
    let changes = [opened("cart"), second, escalated("cart"), Change::Updated(incident("cart"))];
    stored.round(&changes, NOW);
    assert_eq!(stored.round(&changes, NOW), 0);
    stored.change(|state| state.dismiss(incident("cart").id, LATER));
    assert_eq!(stored.round(&changes, LATER), 0);
    assert_eq!(stored.round(&[closed("cart")], LATER), 0);
    assert_eq!(stored.pending("ops"), ["Opened cart", "Escalated cart", "Closed cart"]);
}

#[test]
fn a_mute_delays_openings_but_not_the_closing_of_an_announced_incident() {
    let mut stored = Stored::new();
    stored.round(&[opened("cart")], NOW);
    stored.change(|state| state.mute(&Apps::all().into(), Some(LATER), NOW).unwrap());
    stored.round(&[escalated("cart"), opened("brief"), opened("lasting")], NOW);
    assert_eq!(stored.repeats("ops", NOW), [(Event::Opened, 0)]);
    stored.round(&[closed("cart"), closed("brief")], NOW);
    assert_eq!(stored.pending("ops"), ["Opened cart", "Closed cart"]);
    stored.round(&[], LATER);
    assert_eq!(stored.pending("ops"), ["Opened cart", "Closed cart", "Opened lasting"]);
}

#[test]
fn a_new_receiver_is_told_of_the_open_incidents_of_its_apps() {
    let mut stored = Stored::new();
    stored.round(&[opened("cart"), opened("checkout"), closed("checkout"), opened("login")], NOW);
    stored.change(|state| state.add_receiver("shop", &receiver(2, "c"), NOW).unwrap());
    assert_eq!(stored.pending("shop"), ["Opened cart"]);
    assert_eq!(stored.change(|state| state.add_receiver("shop", &receiver(3, "c"), NOW).unwrap()), 0, "a retry");
    assert_eq!(stored.state().add_receiver("shop", &receiver(3, ""), NOW), Err(Error::ReceiverExists("shop".into())));
    stored.change(|state| state.remove_receiver("ops"));
    assert_eq!(stored.state().outbox.len(), 1);
}

#[test]
fn a_notification_stays_until_it_is_delivered_or_rejected_and_repeated_outcomes_write_nothing() {
    let mut stored = Stored::new();
    stored.round(&[opened("cart"), opened("login")], NOW);
    let failure = |is_rejected| Err(SendError { message: "failed".to_owned(), retry_after: None, is_rejected });
    for (end, outcome, pending, dropped) in [(1, failure(false), 2, 0), (1, Ok(()), 1, 0), (2, failure(true), 0, 1)] {
        stored.change(|state| state.record_attempt(1, end, &outcome, NOW));
        assert_eq!(stored.change(|state| state.record_attempt(1, end, &outcome, LATER)), 0);
        let state = stored.state();
        assert_eq!((state.outbox.len(), state.receiver("ops").unwrap().dropped), (pending, dropped));
        assert_eq!(state.health(NOW).failing.is_empty(), outcome.is_ok());
    }
}

#[test]
fn the_outbox_and_the_history_are_bounded() {
    let mut stored = Stored::new();
    let apps: Vec<_> = (0..=CLOSED_MAX).map(|number| format!("app-{number}")).collect();
    stored.round(&apps.iter().map(|app| opened(app)).collect::<Vec<_>>(), NOW);
    stored.round(&apps.iter().map(|app| closed(app)).collect::<Vec<_>>(), LATER);
    let state = stored.state();
    let ops = state.receiver("ops").unwrap();
    assert_eq!((ops.pending(), ops.dropped), (2 * PENDING_MAX, apps.len() as u64 - PENDING_MAX));
    assert_eq!(state.incidents.len(), CLOSED_MAX);
    stored.round(&[], EventTime(LATER.0 + CLOSED_RETENTION_MS));
    assert!(stored.state().incidents.is_empty());
}

#[test]
fn settings_are_bounded() {
    let mut state = State::empty();
    for number in 0..=OBJECTIVES_MAX {
        let name = number.to_string();
        let target = ObjectiveTarget { app: name.clone(), is_prefix: false, route: None, environment: None };
        assert_eq!(
            state.set_objective(&Objective { target, percent: 99.0, below: None, service_hours: None }).is_ok(),
            number < OBJECTIVES_MAX
        );
        assert_eq!(state.add_receiver(&name, &receiver(number as u64, ""), NOW).is_ok(), number < RECEIVERS_MAX);
        assert_eq!(state.set_link(&name, "").is_ok(), number < LINKS_MAX);
        assert_eq!(state.mute(&Apps { text: name, is_prefix: false }.into(), None, NOW).is_ok(), number < MUTES_MAX);
    }
    assert_eq!(state.set_link("0", "replaced"), Ok(()));
}

#[test]
fn a_scoped_key_leaves_room_for_the_objectives_of_others() {
    let mut state = State::empty();
    let mut set = |prefix: &str, number: usize| {
        let target =
            ObjectiveTarget { app: format!("{prefix}{number}"), is_prefix: false, route: None, environment: None };
        let objective = Objective { target, percent: 99.0, below: None, service_hours: None };
        state.set_scoped_objective(&objective, |target| target.app.starts_with(prefix))
    };
    for (prefix, share) in [("shop-", 250), ("mail-", 125)] {
        assert!((0..share).all(|number| set(prefix, number).is_ok()));
        assert_eq!(set(prefix, share), Err(Error::ShareUsed(share)));
        assert_eq!(set(prefix, 0), Ok(()), "an objective can still be replaced");
    }
}

#[test]
fn erased_names_leave_the_records_and_their_incidents_are_still_closed() {
    let mut stored = Stored::new();
    let label = Label::new("tenant", "acme").unwrap();
    let mut caused = incident("cart");
    caused.finding.cause = Some(Group::Label(label.clone()));
    stored.round(&[Change::Opened(caused), opened("login")], NOW);
    let until = |end| Selection::Prefix(String::new(), Hour(0)..end);
    stored.change(|state| state.erase(&until(NOW.hour()), None, NOW));
    assert!(stored.has_text("acme"), "other hours were erased");
    stored.change(|state| state.erase(&until(Hour(u32::MAX)), Some(&ErasedSeries::Value(label.clone())), NOW));
    assert!(!stored.has_text("acme"));
    assert_eq!(stored.pending("ops"), ["Opened cart", "Opened login"], "the problem goes on");
    stored.round(&[closed("cart")], NOW);
    stored.change(|state| state.incidents.delete(&incident("cart").id.to_string()));
    assert_eq!(stored.pending("ops"), ["Opened cart", "Opened login", "Closed cart"]);
    let count = |stored: &Stored| stored.state().count_erased(&until(Hour(u32::MAX)), None, NOW);
    assert_eq!(count(&stored), 2, "only notifications still name cart");
    stored.change(|state| state.erase(&until(Hour(u32::MAX)), None, NOW));
    assert_eq!(count(&stored), 0);
    assert!(!stored.has_text("login") && !stored.has_text("cart"));
    assert_eq!(stored.pending("ops")[3], "Closed (erased)");
}

#[test]
fn a_restored_cluster_has_no_secret_and_no_outbox_and_is_muted() {
    let mut stored = Stored::new();
    stored.round(&[opened("cart")], NOW);
    let mut restored = Stored(for_restore(for_backup(&stored.0).unwrap()));
    assert!(stored.has_text("token") && !restored.has_text("token"));
    assert!(restored.state().receivers(NOW).receivers[0].error.is_some());
    restored.change(|state| state.add_receiver("ops", &receiver(2, ""), NOW).unwrap());
    assert!(restored.state().outbox.is_empty() && restored.state().health(NOW).muted);
    restored.change(|state| state.unmute(&Apps::all().into(), NOW));
    assert_eq!(restored.pending("ops"), ["Opened cart"]);
}

#[test]
fn the_layouts_of_records_are_stable() {
    let route = Route::new("GET /cart");
    let label = Label::new("version", "1.5.0").unwrap();
    let finding = Finding {
        scope: route.clone().map(Group::Route),
        excess: 12.0,
        deploy: Some(Deploy { version: label.value.clone(), first_seen: Minute(7), is_rollback: false }),
        cause: Some(Group::Label(label)),
        route: route.clone(),
        of_route: true,
        usual: Some(Numbers {
            count: 9,
            error_rate: Some(0.1),
            p95_ms: Some(95.0),
            p99_ms: Some(99.0),
            rejection_rate: Some(0.4),
        }),
        ..incident("cart").finding
    };
    let target = ObjectiveTarget { app: "c".to_owned(), is_prefix: true, route, environment: None };
    let objective = Objective { target, percent: 99.9, below: Some(ResponseTime(300)), service_hours: None };
    let mut stored = Stored::new();
    stored.round(&[Change::Opened(Incident::open(finding, NOW)), opened("login"), closed("login")], NOW);
    stored.change(|state| {
        state.record_attempt(1, 1, &Ok(()), NOW);
        state.record_attempt(1, 2, &Err(SendError::from("failed".to_owned())), LATER);
        state.set_objective(&objective).unwrap();
        state.mute(&Apps::all().into(), Some(LATER), NOW).unwrap();
        state.set_link("Logs", "https://logs.example").unwrap();
        state.counters.put("erasures", 3);
    });
    stored.check_without_history("incident-records-v1");
    assert_eq!(stored.pending("ops"), ["Opened login", "Closed login"]);
}

#[test]
fn stored_variants_keep_their_numbers_and_fields() {
    #[derive(serde::Serialize)]
    struct StoredCriterion(#[serde(with = "crate::stored::enums::CriterionV1")] Criterion);
    #[derive(serde::Serialize)]
    struct StoredProblem(#[serde(with = "crate::stored::enums::ProblemV1")] Problem);
    #[derive(serde::Serialize)]
    struct StoredEnding(#[serde(with = "crate::stored::enums::EndingV1")] Ending);

    let url = || "url".to_owned();
    let receivers = [
        (ReceiverKind::Webhook, Destination::Webhook { url: url(), secret: "secret".to_owned() }),
        (ReceiverKind::Slack, Destination::Slack { url: url() }),
        (ReceiverKind::PagerDuty, Destination::PagerDuty { url: url(), routing_key: "key".to_owned() }),
        (ReceiverKind::Alertmanager, Destination::Alertmanager { url: url() }),
        (ReceiverKind::Heartbeat, Destination::Heartbeat { url: url() }),
    ];
    let shares = [Symptom::Failed, Symptom::Rejected, Symptom::SlowerThan(ResponseTime(300))]
        .map(|symptom| Criterion::Share { symptom, usual: 0.1, tolerated: 0.2, found: 0.3 });
    let budget = Criterion::Budget { percent: 99.9, burn_rate: 6.0 };
    let problems =
        [Problem::Failing, Problem::Silent, Problem::Rejecting, Problem::Slower, Problem::Quieter, Problem::Burning];
    let endings = [Ending::Recovered, Ending::Withdrawn, Ending::Dismissed, Ending::Expired, Ending::Superseded];
    let events = [Event::Opened, Event::Escalated, Event::Closed];
    golden::check(
        "incident-variants-v1",
        &codec::seal_value(
            1,
            &(
                receivers,
                shares.map(StoredCriterion),
                StoredCriterion(budget),
                problems.map(StoredProblem),
                endings.map(StoredEnding),
                events,
            ),
        ),
    );
}

fn all_of(app: &str) -> Selection {
    let hours = Hour(0)..Hour(u32::MAX);
    Selection::Named([(AppId::new(app).unwrap(), vec![hours])].into())
}

/// Returns an incident that has this name as its route, its cause and both of its versions.
fn naming(app: &str, name: &str) -> Incident {
    let route = Route::new(name);
    let deploy = route.clone().map(|version| Deploy { version, first_seen: Minute(7), is_rollback: true });
    let criterion = Criterion::Share { symptom: Symptom::Failed, usual: 0.0, tolerated: 0.1, found: 0.9 };
    let scope = route.clone().map(Group::Route);
    let finding =
        Finding { criterion, cause: scope.clone(), scope, route, deploy: deploy.clone(), ..incident(app).finding };
    Incident { remedy: deploy, ..Incident::open(finding, NOW) }
}

#[test]
fn erasures_during_a_round_cost_it_only_the_erased_names() {
    let mut stored = Stored::new();
    let series =
        [ErasedSeries::Route(Route::new("acme").unwrap()), ErasedSeries::Value(Label::new("version", "acme").unwrap())];
    for series in &series {
        stored.change(|state| state.erase(&all_of("crm"), Some(series), NOW));
    }
    stored.change(|state| state.erase(&all_of("gone"), None, NOW));
    stored.change(|state| state.erase(&Selection::Prefix("tmp-".to_owned(), Hour(0)..Hour(u32::MAX)), None, NOW));
    stored.change(|state| state.erase(&Selection::Prefix(String::new(), Hour(0)..NOW.hour()), None, NOW));
    let found = [
        naming("cart", "/pay"),
        naming("crm", "acme"),
        incident("gone"),
        incident("tmp-1"),
        notice(unchecked(&["gone"])),
    ];
    let changes = found.map(Change::Opened);
    stored.change(|state| state.record_round(&changes, &watch("gone"), 0, NOW));
    assert_eq!(stored.pending("ops"), ["Opened cart", "Opened crm", "Opened (hourmark)"]);
    assert!(stored.has_text("/pay") && !["acme", "gone", "tmp-"].iter().any(|name| stored.has_text(name)));

    stored.change(|state| state.record_round(&[], &watch("cart"), state.erasures(), NOW));
    assert!(stored.state().traces.is_empty());
    stored.change(|state| state.record_round(&[opened("gone")], &watch("cart"), 0, NOW));
    assert!(!stored.has_text("gone"), "without its trace, an erasure may have had any name");
}

#[test]
fn an_erased_app_leaves_the_notices_and_the_traces_are_bounded() {
    let mut stored = Stored::new();
    stored.change(|state| state.record_round(&[Change::Opened(notice(unchecked(&["gone"])))], &watch("gone"), 0, NOW));
    assert_eq!(
        stored.state().health(NOW).detection.iter().filter(|warning| warning.detail.contains("gone")).count(),
        2
    );
    stored.change(|state| (0..=TRACES_MAX).for_each(|_| state.erase(&all_of("gone"), None, NOW)));
    assert!(!stored.has_text("gone"));
    assert_eq!(stored.state().traces.len() as u64, TRACES_MAX);
}

#[test]
fn a_pager_gets_open_incidents_first_and_is_not_woken_for_closed_ones() {
    let mut stored = Stored::new();
    stored.round(&[opened("a"), opened("b"), closed("a"), escalated("b"), closed("b"), opened("new")], NOW);
    let all = stored.pending("ops");
    let mut sent = BTreeSet::new();
    let mut order = Vec::new();
    loop {
        let state = stored.state();
        let pager = state.receiver("ops").unwrap();
        let Some(step) = state.next_for_pager(pager, &sent) else { break };
        let end = match step {
            PagerStep::DiscardBefore(end) => end,
            PagerStep::Send(sequence) => {
                sent.insert(sequence);
                order.push(all[sequence as usize].as_str());
                if sequence == pager.queue.start { sequence + 1 } else { 0 }
            }
        };
        stored.change(|state| _ = state.dequeue(1, end));
    }
    assert_eq!(order, ["Opened new", "Closed a", "Closed b"]);
}

#[test]
fn alertmanager_gets_escalations_and_closings_repeated_until_its_alerts_would_expire() {
    let mut stored = Stored::new();
    stored.add("alerts", 2, ReceiverKind::Alertmanager);
    stored.round(&[opened("cart"), escalated("cart")], NOW);
    assert_eq!(stored.repeats("alerts", NOW), [(Event::Opened, 1)]);
    stored.change(|state| state.dismiss(incident("cart").id, LATER));
    assert_eq!(stored.repeats("alerts", LATER), [(Event::Closed, 1)]);
    assert_eq!(stored.repeats("alerts", EventTime(LATER.0 + ALERT_LIFETIME_MS)), []);
}

fn watch(app: &str) -> Watch {
    Watch {
        checked: Some(NOW),
        outages: Some(Outages { first: NOW, last: LATER, count: 2 }),
        lapses: vec![Lapse { notice: unchecked(&[app]), since: NOW, until: None, paused_ms: 5 }],
        forgotten: [(2, Forgotten { before: Hour(9), largest: vec![(AppId::new(app).unwrap(), 0.9)] })].into(),
    }
}

#[test]
fn version_2_is_stable() {
    let reading =
        Reading { degree: 0.5, span_minutes: 2.0, median_ms: Some(3.0), is_given_up: true, ..Reading::default() };
    let mut full =
        Incident { part_of: Some(incident("x").id), scope_erased: Some(NOW), escalations: 2, ..naming("cart", "1.5") };
    let peak = Some(Reading { is_stale: true, ..reading });
    full.finding = Finding {
        usual_median_ms: Some(1.0),
        latest: Some(reading),
        peak,
        kind: FindingKind::Burn { objective: Some(7), is_slow: true },
        ..full.finding
    };
    let notices = [
        Notice::Partitions(vec![1]),
        unchecked(&["cart"]),
        Notice::Interrupted { until: Minute(3) },
        Notice::Failing,
        Notice::MinutesOff,
        Notice::Unstable,
        Notice::NoTelemetry { stopped: 3, steady: 4, names: Vec::new() },
    ];
    let changes: Vec<Change> = notices.into_iter().map(notice).chain([full.clone()]).map(Change::Opened).collect();
    let record = |state: &mut State| {
        state.record_round(&changes, &watch("cart"), 0, NOW);
        state.erase(&all_of("other"), None, NOW);
    };
    let mut stored = Stored::new();
    stored.change(record);
    stored.check_without_history("incident-records-v2");
    assert_eq!(Stored(for_backup(&stored.0).unwrap()).state().incident(full.id), Some(&full));
}

#[test]
fn a_burn_without_the_key_of_its_objective_stays_a_burn_of_version_1() {
    let criterion = Criterion::Budget { percent: 99.9, burn_rate: 6.0 };
    let finding = Finding::new(AppId::new("cart").unwrap(), Problem::Burning, Minute::at(NOW), criterion);
    let burn = Incident::open(finding, NOW);
    let mut stored = Stored::new();
    stored.round(&[Change::Opened(burn.clone())], NOW);
    assert!(stored.0.values().all(|value| value[0] == 1));
    assert_eq!(burn.finding.kind, FindingKind::Burn { objective: None, is_slow: false });
    assert_eq!(stored.state().incident(burn.id), Some(&burn));
}
