//! Every stored combination of labels and routes on one node, compared with statistics computed from the events.

use crate::support::{Node, eventually, hourmark, request, single};
use hourmark_client::encode;
use jiff::Timestamp;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::ops::Range;

/// The route and the labels, with their values. One value begins with another, and some need escapes.
const FIELDS: [(&str, [&str; 2]); 4] = [
    ("route", ["/cart", "/cart/pay"]),
    ("version", ["1.5", "1.5.1"]),
    ("instance", ["10.0.0.1:80", "pod 2"]),
    ("tier", ["=gold", "é,b"]),
];

/// The count, the number of errors and the sum in ms of each group.
type Totals = BTreeMap<String, [u64; 3]>;

struct Event {
    /// Since the Unix epoch.
    minute: i64,
    value_ms: u64,
    weight: u64,
    has_failed: bool,
    fields: BTreeMap<&'static str, &'static str>,
}

impl Event {
    fn line(&self) -> String {
        let mut line = json!({"app_id": "shop", "timestamp": time(self.minute), "response_time_ms": self.value_ms,
            "weight": self.weight, "error": self.has_failed});
        for (&name, &value) in &self.fields {
            let object = if name == "route" { &mut line } else { &mut line["labels"] };
            object[name] = value.into();
        }
        format!("{line}\n")
    }

    fn field(&self, name: &str) -> Option<String> {
        self.fields.get(name).map(|value| (*value).to_owned())
    }
}

/// Generates each combination of values and missing fields in five minutes of two hours.
fn generate(first_minute: i64) -> Vec<Event> {
    let event = |number: usize| {
        let fields = FIELDS.into_iter().zip([1_usize, 3, 9, 27]);
        Event {
            minute: first_minute + [0, 31, 59, 60, 100][number % 5],
            value_ms: 1 + number as u64,
            weight: [1, 1, 1, 10][number % 4],
            has_failed: number.is_multiple_of(7),
            fields: fields.filter_map(|((name, values), unit)| Some((name, *values.get(number / unit % 3)?))).collect(),
        }
    };
    (0..81 * 5).map(event).collect()
}

fn time(minute: i64) -> String {
    Timestamp::from_second(minute * 60).unwrap().to_string()
}

fn total<'a>(events: impl IntoIterator<Item = &'a Event>) -> [u64; 3] {
    events.into_iter().fold([0; 3], |[count, errors, sum_ms]: [u64; 3], event| {
        let weight = event.weight;
        [count + weight, errors + weight * u64::from(event.has_failed), sum_ms + weight * event.value_ms]
    })
}

fn expected(events: &[&Event], group: impl Fn(&Event) -> Option<String>) -> Totals {
    let mut groups = BTreeMap::<String, Vec<&Event>>::new();
    for &event in events {
        if let Some(name) = group(event) {
            groups.entry(name).or_default().push(event);
        }
    }
    groups.into_iter().map(|(name, events)| (name, total(events))).collect()
}

fn numbers(row: &Value) -> [u64; 3] {
    ["count", "error_count", "sum_ms"].map(|name| row[name].as_f64().unwrap() as u64)
}

fn found(rows: &Value, key: &str) -> Totals {
    let rows = rows.as_array().unwrap();
    let totals: Totals = rows.iter().map(|row| (row[key].as_str().unwrap().to_owned(), numbers(row))).collect();
    assert_eq!(totals.len(), rows.len(), "a group has several rows: {rows:?}");
    totals
}

/// Returns the events of a query that pass one more filter, and its new parameters.
fn select<'a>(events: &[&'a Event], parameters: &str, name: &str, value: &str) -> (Vec<&'a Event>, String) {
    let filter = if name == "route" { "route=".to_owned() } else { format!("label={name}:") };
    let selected = events.iter().copied().filter(|event| event.field(name).as_deref() == Some(value));
    (selected.collect(), format!("{parameters}&{filter}{}", encode(value)))
}

/// Checks the ranking of a field, and the summary and series of each of its values.
fn check_field(node: &Node, parameters: &str, step_minutes: i64, events: &[&Event], name: &str) {
    let (rows, key, rest) = match name {
        "route" => ("routes", "route", "count_without_route"),
        _ => ("groups", "value", "count_without_label"),
    };
    let path = format!("/v1/top?{parameters}&group_by={name}");
    let top = node.query(&path);
    let groups = expected(events, |event| event.field(name));
    assert_eq!(found(&top[rows], key), groups, "{path}");
    assert_eq!(numbers(&top["total"]), total(events.iter().copied()), "{path}");
    assert_eq!(top[rest], total(events.iter().copied().filter(|event| event.field(name).is_none()))[0], "{path}");
    assert_eq!((&top["overflowed"], top.get("coverage")), (&json!(false), None), "{path}");
    for (value, totals) in groups {
        let (events, parameters) = select(events, parameters, name, &value);
        assert_eq!(numbers(&node.query(&format!("/v1/summary?{parameters}"))), totals, "{parameters}");
        let path = format!("/v1/series?{parameters}&step={}", if step_minutes == 1 { "1m" } else { "hour" });
        let steps = expected(&events, |event| Some(time(event.minute - event.minute % step_minutes)));
        assert_eq!(found(&node.query(&path)["points"], "from"), steps, "{path}");
    }
}

fn check_lists(node: &Node, parameters: &str, events: &[&Event]) {
    let mut names = Vec::new();
    for name in ["instance", "tier", "version"] {
        let groups = expected(events, |event| event.field(name));
        let values: Value = groups.iter().map(|(value, totals)| json!({"value": value, "count": totals[0]})).collect();
        let path = format!("/v1/labels/values?{parameters}&name={name}");
        assert_eq!(node.query(&path)["values"], values, "{path}");
        let count: u64 = groups.values().map(|totals| totals[0]).sum();
        names.push(json!({"name": name, "count": count}));
    }
    assert_eq!(node.query(&format!("/v1/labels?{parameters}"))["labels"], json!(names), "{parameters}");
}

/// Checks whole hours, and a range that begins and ends within an hour.
fn check(node: &Node, hours: &Range<i64>, events: &[Event], consistency: &str) {
    for (minutes, step_minutes) in [(hours.clone(), 60), (hours.start + 31..hours.start + 61, 1)] {
        let events: Vec<_> = events.iter().filter(|event| minutes.contains(&event.minute)).collect();
        let parameters = format!("app_id=shop&from={}&to={}&{consistency}", time(minutes.start), time(minutes.end));
        check_lists(node, &parameters, &events);
        for (name, _) in FIELDS {
            check_field(node, &parameters, step_minutes, &events, name);
        }
        let pairs = [(0, "version"), (1, "route"), (1, "tier"), (2, "tier"), (3, "version")];
        for ((name, values), other) in pairs.map(|(field, other)| (FIELDS[field], other)) {
            for value in values {
                let (events, parameters) = select(&events, &parameters, name, value);
                check_field(node, &parameters, step_minutes, &events, other);
            }
        }
        let (events, parameters) = select(&events, &parameters, "version", "1.5");
        let (events, parameters) = select(&events, &parameters, "tier", "é,b");
        check_field(node, &parameters, step_minutes, &events, "instance");
    }
}

/// Runs a command that must exit with `code`. Returns its stdout if it succeeds, and otherwise its stderr.
fn run(node: &Node, line: &str, code: i32) -> String {
    let output = hourmark(&line.split(' ').chain(["--server", node.http.as_str()]).collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    String::from_utf8(if code == 0 { output.stdout } else { output.stderr }).unwrap()
}

fn check_commands(node: &Node, events: &[&Event]) {
    let tiers = expected(events, |event| event.field("tier"));
    let export = run(node, "export --app shop --group-by tier --format ndjson", 0);
    let rows: Value = export.lines().map(|line| line.parse::<Value>().unwrap()).collect();
    assert_eq!(found(&rows, "value"), tiers);
    let gold = tiers["=gold"][0];
    let gold_of_version = expected(&select(events, "", "version", "1.5").0, |event| event.field("tier"))["=gold"][0];
    for (line, code, part) in [
        ("export --group-by tier", 0, ",tier,'=gold".to_owned()),
        ("labels shop tier -o csv", 0, format!("value,count\n'=gold,{gold}\n")),
        ("top --app shop --last 1d --group-by tier -o csv", 0, format!("\nshop,tier,'=gold,{gold},")),
        ("top --last 1d --group-by tier -o csv", 0, format!("\nshop,tier,'=gold,{gold},")),
        ("top --group-by route --label region:eu", 2, "routes are stored only together".to_owned()),
        (
            "top --last 1d --group-by tier --label version:1.5 -o csv",
            0,
            format!("\nshop,tier,'=gold,{gold_of_version},"),
        ),
        ("top --last 1d --label tier==gold -o csv", 0, format!("\nshop,{gold},")),
        ("query shop --step total --label version:9", 3, "and label \"version:9\"".to_owned()),
        ("query shop --label version:9", 3, "(label version:9)".to_owned()),
        ("query shop --step total --label version:1.5 --label tier==gold -o csv", 0, format!(",{gold_of_version},")),
        ("query shop --label tier:b --label tier:a", 2, "--label: an event has only one value".to_owned()),
    ] {
        let text = run(node, line, code);
        assert!(text.contains(&part), "{line}: {text}");
    }
}

/// The app `mail` has one event, with the version 1.5.
fn check_lists_of_several_apps(node: &Node, events: &[&Event]) {
    let count = expected(events, |event| event.field("version"))["1.5"][0] + 1;
    let first = node.query("/v1/labels/values?name=version&limit=1");
    assert_eq!(first["values"], json!([{"value": "1.5", "count": count}]));
    assert_eq!(first["truncated"], true);

    let bearer = format!("Bearer {}", run(node, "key create mail --can read --apps mail", 0).trim());
    run(node, "key create ops --can admin", 0);
    let get = |path: &str| request(&node.http, "GET", path, &[("authorization", bearer.as_str())], &[]).unwrap();
    assert_eq!(get("/v1/labels").body["labels"], json!([{"name": "version", "count": 1}]));
    assert_eq!(get("/v1/labels/values?name=version").body["values"], json!([{"value": "1.5", "count": 1}]));
    assert_eq!(get("/v1/top?last=1d&label=version:1.5").body["total"]["count"], 1);
    for path in
        ["labels?", "labels/values?name=tier&", "top?group_by=tier&", "deploys?", "compare?version=1.5.1&baseline=1.5&"]
    {
        assert_eq!(get(&format!("/v1/{path}app_id=shop")).status, 403, "{path}");
    }
}

#[test]
fn labels_are_exact_before_and_after_a_checkpoint_and_keys_see_only_their_apps() {
    let mut cluster = single(&["--checkpoint-interval", "60s"]);
    let node = &mut cluster.nodes[0];
    // This waits for the feature level of labels.
    assert_eq!(node.query("/v1/labels")["labels"], json!([]));
    let end = Timestamp::now().as_second() / 3600 * 60;
    let hours = end - 120..end;
    let events = generate(hours.start);
    let mail =
        json!({"app_id": "mail", "timestamp": time(end - 1), "response_time_ms": 1, "labels": {"version": "1.5"}});
    let body: String = events.iter().map(Event::line).chain([format!("{mail}\n")]).collect();
    let headers = [("content-type", "application/x-ndjson"), ("hourmark-producer", "p"), ("hourmark-sequence", "1")];
    let post = || request(&node.http, "POST", "/v1/events?weight_field=weight", &headers, body.as_bytes());
    let written = eventually("an acknowledgment", || post().filter(|response| response.status == 200)).body;
    check(node, &hours, &events, "consistency=linearizable");

    node.signal("KILL");
    node.set("--checkpoint-interval", "50ms");
    node.start();
    check(node, &hours, &events, &format!("consistency=local&after={}", encode(written["token"].as_str().unwrap())));

    let events: Vec<_> = events.iter().collect();
    check_commands(node, &events);
    check_lists_of_several_apps(node, &events);
}

#[test]
fn split_environments_rename_new_events_but_no_retries_and_an_import_can_be_undone() {
    let cluster = single(&["--partitions", "3"]);
    let node = &cluster.nodes[0];
    let split = |flag: &str, is_split: bool| {
        run(node, &format!("settings --split-environments {flag}"), 0);
        eventually("the setting", || {
            (node.query("/v1/labels?prefix=~")["split_environments"] == is_split).then_some(())
        });
    };
    let apps = || {
        let top = node.query("/v1/top?last=1d");
        let rows = top["apps"].as_array().unwrap().iter();
        rows.map(|row| (row["app_id"].as_str().unwrap().to_owned(), row["count"].clone())).collect::<Value>()
    };
    // This waits for the feature level of labels.
    assert_eq!(node.query("/v1/labels")["split_environments"], false);
    let timestamp = time(Timestamp::now().as_second() / 60 - 90);
    let line =
        json!({"app_id": "shop", "timestamp": timestamp, "response_time_ms": 1, "labels": {"environment": "prod"}});
    let line = format!("{line}\n");
    node.post_surely("p", 1, &line);

    split("on", true);
    node.post_surely("p", 1, &line);
    node.post_surely("p", 2, &line);
    let file = cluster.directory.path().join("events.csv");
    std::fs::write(&file, format!("app_id,timestamp,response_time_ms,stage\nshop,{timestamp},1,dev\n")).unwrap();
    let import = format!("{} --label environment=stage", file.display());
    run(node, &format!("send {import}"), 0);
    assert_eq!(apps(), json!({"shop": 1, "prod/shop": 1, "dev/shop": 1}));
    run(node, &format!("erase --yes --file {import}"), 0);

    split("off", false);
    node.post_surely("p", 2, &line);
    assert_eq!(apps(), json!({"shop": 1, "prod/shop": 1}));
}
