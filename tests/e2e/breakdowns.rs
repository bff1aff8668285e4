//! Errors, routes and minutes on three nodes that are killed, compared with statistics computed from the events.

use crate::support::{Node, Nodes, hourmark, request, three_with};
use hourmark_client::encode;
use jiff::Timestamp;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::ops::Range;

const APPS: [&str; 3] = ["shop", "search", "mail"];

/// The method and path of a request, and the name of its route.
const ROUTES: [(&str, &str, &str); 3] = [
    ("GET", "/cart/77?coupon=1", "GET /cart/{id}"),
    ("post", "/cart/8", "POST /cart/{id}"),
    ("", "/health", "/health"),
];

#[derive(Clone, Copy)]
struct Event {
    app: &'static str,
    /// Since the Unix epoch.
    minute: i64,
    value_ms: u32,
    /// An index into [`ROUTES`].
    route: Option<usize>,
    /// The status, and whether the request failed.
    outcome: Option<(u16, bool)>,
}

impl Event {
    fn line(&self) -> String {
        let timestamp = self.minute * 60_000 + i64::from(self.value_ms) * 59;
        let mut line = json!({"app_id": self.app, "timestamp": timestamp, "response_time_ms": self.value_ms});
        if let Some(route) = self.route {
            line["method"] = ROUTES[route].0.into();
            line["route"] = ROUTES[route].1.into();
        }
        if let Some((status, has_failed)) = self.outcome {
            line["status"] = status.into();
            if has_failed != (status >= 500) {
                line["error"] = has_failed.into();
            }
        }
        format!("{line}\n")
    }
}

/// Generates the events of a request. The first route of the first app has enough events per minute to need a sketch.
fn generate(seed: u64, minutes: Range<i64>) -> Vec<Event> {
    let mut state = seed;
    let mut below = |end: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % end
    };
    let outcomes = [None, Some((500, true)), Some((200, true)), Some((503, false))];
    let events = minutes.flat_map(|minute| std::iter::repeat_n(minute, 250)).map(|minute| Event {
        app: APPS[below(6).saturating_sub(3)],
        minute,
        value_ms: 1 + below(1000) as u32,
        route: [Some(0), Some(0), Some(0), Some(1), Some(2), None][below(6)],
        outcome: outcomes.get(below(20)).copied().unwrap_or(Some((200, false))),
    });
    events.collect()
}

fn time(minute: i64) -> String {
    Timestamp::from_second(minute * 60).unwrap().to_string()
}

fn check_numbers(numbers: &Value, events: &[&Event], what: &str) {
    let mut values: Vec<f64> = events.iter().map(|event| f64::from(event.value_ms)).collect();
    values.sort_by(f64::total_cmp);
    let outcomes: Vec<_> = events.iter().filter_map(|event| event.outcome).collect();
    let mut statuses = BTreeMap::<String, u64>::new();
    outcomes.iter().for_each(|(status, _)| *statuses.entry(status.to_string()).or_default() += 1);
    let is_known = !outcomes.is_empty();
    let errors = outcomes.iter().filter(|(_, has_failed)| *has_failed).count();
    let exact = [
        ("count", json!(events.len())),
        ("sum_ms", json!(values.iter().sum::<f64>())),
        ("outcome_count", json!(is_known.then_some(outcomes.len()))),
        ("error_count", json!(is_known.then_some(errors))),
        ("statuses", json!(is_known.then_some(statuses))),
    ];
    for (name, expected) in exact {
        assert_eq!(numbers[name], expected, "{name} of {what}");
    }
    for quantile in numbers["quantiles"].as_array().unwrap() {
        let rank = quantile["q"].as_f64().unwrap() * (values.len() - 1) as f64;
        let [below, above] = [rank.floor(), rank.ceil()].map(|rank| values[rank as usize]);
        let expected = below + rank.fract() * (above - below);
        let error = (quantile["value_ms"].as_f64().unwrap() - expected).abs();
        assert!(error <= expected * (0.01 + 1e-9), "{what}: {quantile}, but the true value is {expected}");
    }
}

/// Checks that `rows` has exactly one row for each group of events, and that its field `key` names the group.
fn check_rows(rows: &Value, key: &str, events: &[&Event], group: impl Fn(&Event) -> Option<String>, what: &str) {
    let mut groups = BTreeMap::<String, Vec<&Event>>::new();
    for &event in events {
        if let Some(name) = group(event) {
            groups.entry(name).or_default().push(event);
        }
    }
    for row in rows.as_array().unwrap() {
        let name = row[key].as_str().unwrap();
        let events = groups.remove(name).unwrap_or_else(|| panic!("{what} has a row without events: {row}"));
        check_numbers(row, &events, &format!("{name} in {what}"));
    }
    assert!(groups.is_empty(), "{what} lacks {:?}", groups.keys());
}

/// Compares the route ranking of an app, its minutes and those of its routes with the events.
fn check_app(node: &Node, app: &str, minutes: &Range<i64>, events: &[Event]) {
    let events: Vec<_> = events.iter().filter(|event| event.app == app && minutes.contains(&event.minute)).collect();
    let range = format!("app_id={app}&from={}&to={}", time(minutes.start), time(minutes.end));
    let path = format!("/v1/top?{range}&group_by=route");
    let top = node.query(&path);
    check_rows(&top["routes"], "route", &events, |event| Some(ROUTES[event.route?].2.to_owned()), &path);
    check_numbers(&top["total"], &events, &path);
    assert_eq!(top["count_without_route"], events.iter().filter(|event| event.route.is_none()).count(), "{path}");
    assert_eq!(top["overflowed"], false, "{path}");

    let path = format!("/v1/series?{range}&step=1m");
    check_rows(&node.query(&path)["points"], "from", &events, |event| Some(time(event.minute)), &path);
    for (route, (_, _, name)) in ROUTES.into_iter().enumerate() {
        let path = format!("{path}&route={}", encode(name));
        let minute = |event: &Event| (event.route == Some(route)).then(|| time(event.minute));
        check_rows(&node.query(&path)["points"], "from", &events, minute, &path);
    }
}

/// Checks each app on another node, and the replicas.
fn check(cluster: &Nodes, minutes: &Range<i64>, events: &[Event]) {
    for (node, app) in cluster.nodes.iter().zip(APPS) {
        check_app(node, app, minutes, events);
    }
    run(&cluster.nodes[0], &["verify"]);
}

fn run(node: &Node, arguments: &[&str]) {
    let output = hourmark(&[arguments, &["--server", &node.http, "--timeout", "120s"]].concat());
    assert!(output.status.success(), "{arguments:?}: {output:?}");
}

/// Kills a node while it receives a request, which may or may not be stored.
fn kill_during_request(node: &mut Node, sequence: u64, body: &str) {
    let address = node.http.clone();
    let sequence = sequence.to_string();
    let headers = [
        ("content-type", "application/x-ndjson"),
        ("hourmark-producer", "p"),
        ("hourmark-sequence", sequence.as_str()),
    ];
    std::thread::scope(|scope| {
        scope.spawn(|| request(&address, "POST", "/v1/events", &headers, body.as_bytes()));
        node.signal("KILL");
    });
}

#[test]
fn routes_and_minutes_stay_exact_through_kills_retries_late_events_and_erasure() {
    // With frequent checkpoints, a killed node has some events in checkpoints and others only in the log.
    let mut cluster = three_with(&["--checkpoint-interval", "200ms"]);
    cluster.nodes.iter().for_each(Node::wait_for_breakdowns);
    let now = Timestamp::now().as_second() / 60;
    let old_hour = (now / 60 - 4) * 60;
    let backlog = (now - 60..now).step_by(6).map(|first| first..first + 6);
    // The backlog seals the old hour, so the second request for it is late.
    let late = [old_hour + 1..old_hour + 4, now - 58..now - 55];
    let requests = std::iter::once(old_hour..old_hour + 3).chain(backlog).chain(late);

    let mut events = Vec::new();
    for (sequence, minutes) in (0u64..).zip(requests) {
        let new = generate(sequence, minutes);
        let body: String = new.iter().map(Event::line).collect();
        let victim = sequence as usize / 4 % 3;
        if sequence % 4 == 1 {
            kill_during_request(&mut cluster.nodes[victim], sequence, &body);
        }
        cluster.nodes[(victim + 1) % 3].post_surely("p", sequence, &body);
        assert_eq!(cluster.nodes[(victim + 2) % 3].post_surely("p", sequence, &body).body["duplicate"], new.len());
        if sequence % 4 == 2 {
            cluster.nodes[victim].start();
            cluster.wait_whole(3);
        }
        events.extend(new);
    }
    let all = old_hour..now;
    check(&cluster, &all, &events);
    check_app(&cluster.nodes[0], APPS[0], &(now - 22..now - 7), &events);

    run(&cluster.nodes[0], &["erase", APPS[0], "--yes"]);
    run(&cluster.nodes[0], &["erase", APPS[1], "--yes", "--from", &time(old_hour), "--to", &time(old_hour + 60)]);
    events.retain(|event| event.app == APPS[2] || (event.app == APPS[1] && event.minute >= old_hour + 60));
    // A new event in an erased minute must not bring back the erased ones.
    let new = Event { app: APPS[0], minute: now - 10, value_ms: 5, route: Some(0), outcome: None };
    cluster.nodes[1].post_surely("after", 0, &new.line());
    events.push(new);
    check(&cluster, &all, &events);
    cluster.wait_identical();
    check(&cluster, &all, &events);
}
