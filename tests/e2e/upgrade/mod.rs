//! Data directories of earlier releases, with their responses. The scripts in `tests/data/golden` made them.

mod clusters;
mod release_0_6;
mod release_0_7;
mod release_0_8;

use crate::support::{Node, eventually, hourmark, single, unpack, without_placement};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

/// The fields that responses gained with errors.
const ERROR_FIELDS: [&str; 4] = ["error_count", "error_rate", "outcome_count", "statuses"];

/// The last release that stored routes and minutes in sled. Its events are in the year 2200, so their minutes do not expire.
const BEFORE_SEGMENTS: &str = "3dcaa15a";

/// The first release with segments, labels and incidents. `tests/data/golden/incidents_directory.py` explains why its incident stays open,
/// and why its pending notification is never sent. A test must not unmute this fixture.
const WITH_INCIDENTS: &str = "46bea7d3";

/// The first release with exemplars, calls, retained events, zones and acknowledgements. Its events arrived in the year 2200, so they
/// stay retained. `tests/data/golden/events_directory.py` lists its further files.
const WITH_EVENTS: &str = "0.3.0";

/// The first release with the operations of calls and with shared pages. Its fixture also has many producers.
const WITH_OPERATIONS: &str = "0.4.0";

/// The first release with the sites of calls and with severities. One of its partitions has a capacity for producers.
const WITH_SITES: &str = "0.5.0";

/// The zone of the node that wrote [`WITH_EVENTS`].
const ZONE: &str = "eu-west-1a";

/// What a node logs when it begins to convert a partition of [`BEFORE_SEGMENTS`].
const CONVERTING: &str = "converting stored routes and minutes to segments";

/// Removes the error fields from all statistics in a response, and asserts that they are null: the old events have no outcome.
fn without_errors(response: &Value) -> Value {
    match response {
        Value::Array(all) => all.iter().map(without_errors).collect(),
        Value::Object(fields) => {
            let mut others = fields.clone();
            if fields.contains_key("sum_ms") {
                for name in ERROR_FIELDS {
                    assert_eq!(others.remove(name), Some(Value::Null), "{name} in {response}");
                }
            }
            others.into_iter().map(|(name, value)| (name, without_errors(&value))).collect()
        }
        other => other.clone(),
    }
}

fn without_quantiles(answer: &Value) -> Value {
    match answer {
        Value::Array(all) => all.iter().map(without_quantiles).collect(),
        Value::Object(fields) => {
            let others = fields.iter().filter(|(name, _)| !matches!(name.as_str(), "median_ms" | "quantiles"));
            others.map(|(name, value)| (name.clone(), without_quantiles(value))).collect()
        }
        other => other.clone(),
    }
}

/// 0.1.0 gave the value of the rank `floor(q·(n−1))`, where quantiles are interpolated now. Asked for that very rank, a node gives the same.
fn check_quantiles(node: &Node, old: &Value) {
    let what = old["hour"].as_str().map_or("summary".to_owned(), |hour| format!("hours/{}", &hour[..13]));
    let last = (old["count"].as_f64().unwrap() - 1.0).max(1.0);
    for quantile in old["quantiles"].as_array().unwrap() {
        let q = (quantile["q"].as_f64().unwrap() * last).floor() / last;
        let path = format!("/v1/apps/{}/{what}?q={q}", old["app_id"].as_str().unwrap());
        let new = eventually(&path, || node.get(&path).filter(|answer| answer.status != 503)).body;
        for field in ["value_ms", "low_ms", "high_ms"] {
            let (new, old) = (new["quantiles"][0][field].as_f64().unwrap(), quantile[field].as_f64().unwrap());
            assert!((new - old).abs() <= old * 1e-9, "{path}: {field} is {new}, and was {old}");
        }
    }
}

#[test]
fn a_directory_of_the_first_release_opens_with_every_answer_equal() {
    let directory = unpack("0.1.0");
    let read = |name| std::fs::read_to_string(directory.path().join(name)).unwrap();
    let answers: BTreeMap<String, Value> = serde_json::from_str(&read("answers.json")).unwrap();
    assert!(answers.len() > 20);

    let mut node = Node::moved(&directory.path().join("data"));
    for _ in 0..2 {
        node.start();
        for (path, expected) in &answers {
            let answer = eventually(path, || node.get(path).filter(|answer| answer.status != 503));
            let body = without_placement(answer.body);
            assert_eq!(without_quantiles(&without_errors(&body)), without_quantiles(expected), "{path}");
            let rollups = expected["hours"].as_array().map_or(std::slice::from_ref(expected), Vec::as_slice);
            rollups.iter().filter(|old| old["count"].is_u64()).for_each(|old| check_quantiles(&node, old));
        }
        assert_eq!(node.post_surely("golden", 0, &read("request-0.ndjson")).body["accepted"], 0);
        node.wait_for_breakdowns();
        node.signal("TERM");
    }
    node.start();
    let erased = hourmark(&["erase", "app-3", "--yes", "--server", &node.http, "-o", "json"]);
    let erased: Value = serde_json::from_slice(&erased.stdout).unwrap();
    assert_eq!(erased["events"], answers["/v1/apps/app-3/summary"]["count"]);
    let metadata = std::fs::read(directory.path().join("data/metadata")).unwrap();
    assert_eq!(metadata[4], 6, "0.1.0 does not start on any version but 1");
}

#[test]
fn a_directory_from_before_routes_keeps_its_numbers_and_gains_routes_and_errors() {
    let directory = unpack("7cac122");
    let read = |name| std::fs::read_to_string(directory.path().join(name)).unwrap();
    let responses: BTreeMap<String, Value> = serde_json::from_str(&read("answers.json")).unwrap();
    assert!(responses.len() > 20);

    let mut node = Node::moved(&directory.path().join("data"));
    node.start();
    node.wait_for_breakdowns();
    for (path, expected) in &responses {
        assert_eq!(without_errors(&without_placement(node.query(path))), *expected, "{path}");
    }
    assert_eq!(node.post_surely("golden", 0, &read("request-0.ndjson")).body["accepted"], 0);
    let settings = node.query("/v1/settings?minutes=true");
    assert_eq!(settings["window"], "15m");
    assert_eq!(settings["retention_by_prefix"], json!({"app-7": "7d"}));
    assert_eq!(settings["minute_retention"], "8d");

    let range = "app_id=app-0&from=2026-01-01T04&to=2026-01-01T05";
    let old_count = responses["/v1/apps/app-0/hours/2026-01-01T04"]["count"].as_u64().unwrap();
    let events = [200, 500].map(|status| {
        let time = "2026-01-01T04:20:00Z";
        json!({"app_id": "app-0", "timestamp": time, "response_time_ms": 2, "route": "/cart/7", "status": status})
    });
    node.post_surely("new", 0, &format!("{}\n{}\n", events[0], events[1]));
    for is_restarted in [false, true] {
        if is_restarted {
            node.signal("TERM");
            node.start();
        }
        let summary = node.query(&format!("/v1/summary?{range}"));
        assert_eq!(summary["count"], old_count + 2);
        // Nearly all events of this hour lack an outcome, so they count as successes beside its failure.
        let errors = json!([1, 1.0 / (old_count + 2) as f64, old_count + 2, {"200": 1, "500": 1}]);
        assert_eq!(json!(ERROR_FIELDS.map(|name| &summary[name])), errors);
        let top = node.query(&format!("/v1/top?{range}&group_by=route"));
        assert_eq!(top["count_without_route"], old_count);
        assert_eq!(
            json!([top["route_count"], top["routes"][0]["route"], top["routes"][0]["count"]]),
            json!([1, "/cart/{id}", 2])
        );
        let quarters = node.query(&format!("/v1/series?{range}&step=15m"));
        let counts = quarters["points"].as_array().unwrap().iter().map(|point| point["count"].as_u64().unwrap());
        assert_eq!(counts.sum::<u64>(), old_count + 2);
        let minutes = node.get(&format!("/v1/series?{range}&step=1m")).unwrap();
        assert_eq!(minutes.refusal(), (400, "bad_parameter"), "the old events have no minutes");
    }
    let verified = hourmark(&["verify", "--server", &node.http, "--timeout", "120s"]);
    assert!(verified.status.success(), "{verified:?}");
}

/// Returns the modification time and the checksum of everything under a path.
fn fingerprints(path: &Path) -> BTreeMap<PathBuf, (SystemTime, u32)> {
    let checksum = if path.is_dir() { 0 } else { crc32c::crc32c(&std::fs::read(path).unwrap()) };
    let mut all = BTreeMap::from([(path.to_owned(), (path.metadata().unwrap().modified().unwrap(), checksum))]);
    for entry in path.read_dir().into_iter().flatten() {
        all.extend(fingerprints(&entry.unwrap().path()));
    }
    all
}

#[test]
fn old_directories_are_backed_up_without_a_change_and_restore_their_numbers() {
    for version in ["0.1.0", "7cac122"] {
        let directory = unpack(version);
        let read = |name| std::fs::read_to_string(directory.path().join(name)).unwrap();
        let [data, target] = ["data", "backup"].map(|name| directory.path().join(name).display().to_string());
        let before = fingerprints(Path::new(&data));
        let backed_up = hourmark(&["backup", "--from-data-dir", &data, &target]);
        assert!(backed_up.status.success(), "{version}: {backed_up:?}");
        assert!(String::from_utf8_lossy(&backed_up.stderr).contains("warning: "), "{version}: {backed_up:?}");
        assert_eq!(fingerprints(Path::new(&data)), before);
        assert_eq!(directory.path().read_dir().unwrap().count(), 4, "the temporary copy is removed");

        let cluster = single(&["--partitions", "2"]);
        let node = &cluster.nodes[0];
        node.wait_for_breakdowns();
        let restored = hourmark(&["restore", &target, "--server", &node.http]);
        assert!(restored.status.success(), "{version}: {restored:?}");
        let responses: BTreeMap<String, Value> = serde_json::from_str(&read("answers.json")).unwrap();
        // Quantiles have been interpolated since 0.1.0.
        let comparable =
            |response: &Value| if version == "0.1.0" { without_quantiles(response) } else { response.clone() };
        for (path, expected) in &responses {
            assert_eq!(
                comparable(&without_errors(&without_placement(node.query(path)))),
                comparable(expected),
                "{version}: {path}"
            );
        }
        assert_eq!(node.post_surely("golden", 0, &read("request-0.ndjson")).body["accepted"], 0);
    }
}

/// Returns the sorted lines of an export, whose rows have no order. Exports are chunked, which `Node::get` does not decode.
fn export_lines(node: &Node, path: &str) -> Value {
    let url = format!("http://{}{path}", node.http);
    let arguments = ["--disable", "--silent", "--fail", "--noproxy", "*", "--write-out", "%{stderr}%{http_code}"];
    let output = eventually(path, || {
        let output = Command::new("curl").args(arguments).arg(&url).output().unwrap();
        (output.stderr != b"503").then_some(output)
    });
    assert!(output.status.success(), "{path}: {output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    json!(lines)
}

/// Asserts that a node gives the responses of the fixture in `directory`, remembers its producer, and passes `verify`.
fn check_responses(node: &Node, directory: &Path) {
    let read = |name| std::fs::read_to_string(directory.join(name)).unwrap();
    let responses: BTreeMap<String, Value> = serde_json::from_str(&read("answers.json")).unwrap();
    assert!(responses.len() > 50);
    for (path, expected) in &responses {
        let mut response = if path.starts_with("/v1/export") { export_lines(node, path) } else { node.query(path) };
        if path.starts_with("/v1/settings") {
            // Each cluster counts its own changes of the settings.
            response.as_object_mut().unwrap().remove("revision");
        }
        // Fixtures from before `WITH_EVENTS` lack these fields.
        for list in ["incidents", "apps"].into_iter().filter(|list| expected[*list][0].get("page").is_none()) {
            for entry in response
                .get_mut(list)
                .and_then(Value::as_array_mut)
                .into_iter()
                .flatten()
                .filter_map(Value::as_object_mut)
            {
                assert!(entry.remove("origin").is_none_or(|origin| origin.is_null()));
                assert!(entry.remove("page").is_none_or(|page| page == entry["id"]));
            }
        }
        // Fixtures from before `WITH_OPERATIONS` lack this field.
        for (index, entry) in response.get_mut("calls").and_then(Value::as_array_mut).into_iter().flatten().enumerate()
        {
            if expected["calls"][index].get("shared_as").is_none() {
                entry.as_object_mut().unwrap().remove("shared_as");
            }
        }
        // Fixtures up to 0.4.0 lack the severity, which must stay that of the incident's kind.
        for (index, entry) in
            response.get_mut("incidents").and_then(Value::as_array_mut).into_iter().flatten().enumerate()
        {
            if expected["incidents"][index].get("severity").is_none() {
                let fields = entry.as_object_mut().unwrap();
                let (severity, reason) =
                    (fields.remove("severity").unwrap(), fields.remove("severity_reason").unwrap());
                assert!(reason.as_str().unwrap().contains("its kind"), "{severity}: {reason}");
            }
        }
        // Fixtures up to 0.7.0 lack these fields.
        for field in ["gaps", "others"].into_iter().filter(|field| expected.get(field).is_none()) {
            response.as_object_mut().and_then(|fields| fields.remove(field));
        }
        // Fixtures up to 0.7.0 lack the first of these fields, and those up to 0.6.0 the second.
        for (list, field) in [("apps", "severity"), ("incidents", "muted")] {
            for (index, entry) in response.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten().enumerate()
            {
                if expected[list][index].get(field).is_none() {
                    entry.as_object_mut().and_then(|fields| fields.remove(field));
                }
            }
        }
        // The logs of these fixtures are in the future. A node corrects that in its first seconds, which opens their hours again.
        for (index, entry) in response.get_mut("hours").and_then(Value::as_array_mut).into_iter().flatten().enumerate()
        {
            if entry["state"] == "open" && entry["hour"].as_str() > Some("2199") {
                entry["state"] = expected["hours"][index]["state"].clone();
            }
        }
        remove_new_mutes(&mut response, expected);
        undo_corrections(&mut response, expected);
        assert_eq!(without_placement(response), *expected, "{path}");
    }
    assert_eq!(node.post_surely("golden", 0, &read("request-0.ndjson")).body["accepted"], 0);
    let verified = hourmark(&["verify", "--server", &node.http, "--timeout", "120s"]);
    assert!(verified.status.success(), "{verified:?}");
}

/// A node notes the fixture's mute in its incidents when it first evaluates them, which may be before or after a query.
fn remove_new_mutes(response: &mut Value, expected: &Value) {
    for (index, entry) in response.get_mut("incidents").and_then(Value::as_array_mut).into_iter().flatten().enumerate()
    {
        let Some(actions) = entry.get_mut("actions").and_then(Value::as_array_mut) else { continue };
        let stored = expected["incidents"][index]["actions"].as_array();
        actions.retain(|action| action["action"] != "muted" || stored.is_some_and(|stored| stored.contains(action)));
        if actions.is_empty() && stored.is_none() {
            entry.as_object_mut().unwrap().remove("actions");
        }
    }
}

/// Checks that the bounds of a value still contain it and lie within the earlier ones, and puts those back.
fn undo_narrowing(found: &mut Value, before: &Value, [low, value, high]: [&str; 3]) {
    let ascending = [&before[low], &found[low], &found[value], &found[high], &before[high]];
    assert!(ascending.is_sorted_by_key(|number| number.as_f64()), "{found} was {before}");
    [low, high].into_iter().for_each(|bound| found[bound] = before[bound].clone());
}

/// Undoes what later releases have corrected: what a histogram may lack is marked, its bounds are tighter, and calls are divided only by
/// the requests of their time.
fn undo_corrections(response: &mut Value, expected: &Value) {
    match response {
        Value::Array(all) => {
            all.iter_mut().enumerate().for_each(|(index, one)| undo_corrections(one, &expected[index]))
        }
        // The line of an export.
        Value::String(line) => {
            if let Some((row, count)) = line.split_once(r#","coverage":{"without_outcome":"#)
                && count.strip_suffix("}}").is_some_and(|count| count.parse::<u64>().is_ok())
            {
                *line = format!("{row}}}");
            }
        }
        Value::Object(fields) => {
            // Earlier releases have stored no losses, so a coverage can only repeat what `outcome_count` or a source's position says.
            let is_derived = |value: &Value| {
                ["without_outcome", "read_until"].iter().any(|name| *value == json!({*name: value[name]}))
            };
            fields.retain(|name, value| !(name.ends_with("coverage") && is_derived(value)));
            if expected["from_buckets"] == true {
                let marks = ["min_unknown", "max_unknown", "sum_estimated"];
                fields.retain(|name, _| !marks.contains(&name.as_str()) || expected.get(name).is_some());
                let quantiles = fields.get_mut("quantiles").and_then(Value::as_array_mut).into_iter().flatten();
                for (found, before) in quantiles.zip(expected["quantiles"].as_array().into_iter().flatten()) {
                    undo_narrowing(found, before, ["low_ms", "value_ms", "high_ms"]);
                }
                if let Some(found) = fields.get_mut("below") {
                    undo_narrowing(found, &expected["below"], ["count_low", "count", "count_high"]);
                    undo_narrowing(found, &expected["below"], ["share_low", "share", "share_high"]);
                }
            }
            for (name, value) in fields {
                if name.ends_with("_per_request") && expected[name].is_number() {
                    // It is null if the time of the calls has no request.
                    assert!(
                        value.is_null() || value.as_f64() >= expected[name].as_f64(),
                        "{name} is {value}, and was {}",
                        expected[name]
                    );
                    *value = expected[name].clone();
                }
                undo_corrections(value, &expected[name]);
            }
        }
        _ => {}
    }
}

/// Asserts that a node has everything of the [`BEFORE_SEGMENTS`] fixture in `directory`: its responses, its source and its producer.
fn check_routes_and_minutes(node: &Node, directory: &Path) {
    check_responses(node, directory);
    let sources = node.query("/v1/sources");
    let source = &sources["sources"][0];
    assert_eq!(json!([source["name"], source["state"]]), json!(["requests", "paused"]));
    let offsets = source["partitions"].as_array().unwrap().iter().map(|one| one["offset"].as_u64().unwrap());
    assert_eq!(offsets.sum::<u64>(), 200);
}

/// Returns the files in the `segments` directory, which may not exist yet.
fn segment_files(data: &Path) -> BTreeSet<PathBuf> {
    data.join("segments").read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

#[test]
fn a_directory_from_before_segments_is_converted_once_and_keeps_its_responses() {
    let directory = unpack(BEFORE_SEGMENTS);
    let data = directory.path().join("data");
    let mut node = Node::moved(&data);
    node.start();
    check_routes_and_minutes(&node, directory.path());
    let conversions = node.told().matches(CONVERTING).count();
    assert!(conversions > 0);
    assert!(!segment_files(&data).is_empty());

    for signal in ["KILL", "TERM"] {
        node.signal(signal);
        node.start();
        check_routes_and_minutes(&node, directory.path());
    }
    assert_eq!(node.told().matches(CONVERTING).count(), conversions);
}

#[test]
fn a_conversion_to_segments_that_is_killed_repeatedly_keeps_the_responses() {
    // A kill that comes late hits another moment of the start, after which the responses must be equal too.
    for new_files in 0..4 {
        let directory = unpack(BEFORE_SEGMENTS);
        let data = directory.path().join("data");
        let mut node = Node::moved(&data);
        for _ in 0..4 {
            let before = segment_files(&data);
            node.kill_while_starting(|log| {
                log.contains(CONVERTING) && segment_files(&data).difference(&before).count() >= new_files
            });
        }
        node.start();
        check_routes_and_minutes(&node, directory.path());
        assert!(node.told().contains(CONVERTING));
    }
}

/// Restores a fixture's own backup and a new backup of its data directory, and calls `check` for each restored node.
fn check_backups(version: &str, check: fn(&Node, &Path)) {
    let directory = unpack(version);
    let [data, by_old_release, of_old_directory] =
        ["data", "backup", "offline-backup"].map(|name| directory.path().join(name).display().to_string());
    let before = fingerprints(Path::new(&data));
    let backed_up = hourmark(&["backup", "--from-data-dir", &data, &of_old_directory]);
    assert!(backed_up.status.success(), "{backed_up:?}");
    assert_eq!(fingerprints(Path::new(&data)), before);

    for backup in [by_old_release, of_old_directory] {
        let cluster = single(&["--partitions", "2"]);
        let node = &cluster.nodes[0];
        node.wait_for_breakdowns();
        let restored = hourmark(&["restore", &backup, "--server", &node.http]);
        assert!(restored.status.success(), "{backup}: {restored:?}");
        check(node, directory.path());
    }
}

#[test]
fn backups_from_before_segments_restore_their_responses() {
    check_backups(BEFORE_SEGMENTS, check_routes_and_minutes);
}

/// Returns the only receiver of the [`WITH_INCIDENTS`] fixture.
fn receiver(node: &Node) -> Value {
    eventually("the receiver", || node.query("/v1/receivers")["receivers"].get(0).cloned())
}

#[test]
fn a_directory_with_incidents_keeps_its_responses_and_its_pending_notification() {
    let directory = unpack(WITH_INCIDENTS);
    let data = directory.path().join("data");
    assert!(!segment_files(&data).is_empty());
    let mut node = Node::moved(&data);
    node.start();
    check_responses(&node, directory.path());
    for signal in ["KILL", "TERM"] {
        node.signal(signal);
        node.start();
        check_responses(&node, directory.path());
    }
    assert!(!node.told().contains(CONVERTING));
    let stored = receiver(&node);
    assert_eq!(json!([stored["name"], stored["pending"], stored["error"]]), json!(["team", 1, null]));

    // A receiver is notified of a closing only if the incident remembers that the receiver was notified of the opening.
    let open = node.query("/v1/incidents?to=2200-01-03&open=true");
    let closed =
        hourmark(&["incidents", "close", open["incidents"][0]["id"].as_str().unwrap(), "--server", &node.http]);
    assert!(closed.status.success(), "{closed:?}");
    eventually("the notification of the closing", || (receiver(&node)["pending"] == 2).then_some(()));
}

#[test]
fn backups_with_incidents_restore_their_responses_without_the_pending_notification() {
    check_backups(WITH_INCIDENTS, |node, directory| {
        let restored = receiver(node);
        assert_eq!(json!([restored["name"], restored["pending"]]), json!(["team", 0]));
        check_responses(node, directory);
    });
}

/// Returns the lines of retained events in the only order that is guaranteed: the order of arrival within each app.
fn by_app(lines: &str) -> Vec<Value> {
    let mut events: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    events.sort_by(|one, other| one["app_id"].as_str().cmp(&other["app_id"].as_str()));
    events
}

/// Returns the events that `hourmark events` prints with these flags.
fn retained_events(node: &Node, flags: &[&str]) -> Vec<Value> {
    let output = hourmark(&[&["events", "--server", node.http.as_str(), "--timeout", "120s"][..], flags].concat());
    assert!(output.status.success(), "{output:?}");
    by_app(&String::from_utf8(output.stdout).unwrap())
}

/// Asserts that a node has what only the data directory of the [`WITH_EVENTS`] fixture has, and its backup lacks.
fn check_exemplars_and_events(node: &Node, directory: &Path) {
    let read = |name| std::fs::read_to_string(directory.join(name)).unwrap();
    let responses: BTreeMap<String, Value> = serde_json::from_str(&read("directory-answers.json")).unwrap();
    assert!(responses.len() > 10);
    for (path, expected) in &responses {
        let mut response = node.query(path);
        // This field is newer than the fixture.
        for exemplar in response.get_mut("exemplars").and_then(Value::as_array_mut).into_iter().flatten() {
            assert!(exemplar.as_object_mut().unwrap().remove("error_group").is_some(), "{path}");
        }
        assert_eq!(response, *expected, "{path}");
    }
    assert_eq!(retained_events(node, &[]), by_app(&read("events.ndjson")));

    // The command advances the cursor, so it gets a copy.
    let state = directory.join("resumed.state");
    std::fs::write(&state, read("events.state")).unwrap();
    let resumed = retained_events(node, &["--state", state.to_str().unwrap()]);
    assert_eq!(resumed, by_app(&read("events-after-cursor.ndjson")));
}

#[test]
fn a_directory_with_retained_events_keeps_its_responses_its_cursor_and_its_zone() {
    let directory = unpack(WITH_EVENTS);
    let mut node = Node::moved(&directory.path().join("data"));
    node.set("--zone", ZONE);
    for signal in [None, Some("KILL"), Some("TERM")] {
        if let Some(signal) = signal {
            node.signal(signal);
        }
        node.start();
        check_responses(&node, directory.path());
        check_exemplars_and_events(&node, directory.path());
    }
    let zones = &node.query("/v1/replication")["zones"];
    assert_eq!(json!([zones[0]["name"], zones[0]["nodes"], zones[1]]), json!([ZONE, [1], null]));
    assert!(!node.told().contains("updated this node's zone"), "the zone must come from the directory");

    let new = json!({"app_id": "new", "timestamp": "2026-01-01T12:00:00.000Z", "response_time_ms": 2});
    node.post_surely("new", 0, &format!("{new}\n"));
    let state = directory.path().join("resumed.state");
    assert_eq!(retained_events(&node, &["--state", state.to_str().unwrap()]), [new]);
}

#[test]
fn a_directory_with_a_zone_warns_if_its_node_starts_without_one() {
    let directory = unpack(WITH_EVENTS);
    let mut node = Node::moved(&directory.path().join("data"));
    node.start();
    eventually("the warning", || node.told().contains("this node no longer has a zone").then_some(()));
}

#[test]
fn backups_with_calls_and_acknowledgements_restore_their_responses_without_exemplars_events_and_zones() {
    check_backups(WITH_EVENTS, |node, directory| {
        check_responses(node, directory);
        assert_eq!(node.query("/v1/exemplars?app_id=shop&from=2200-01-01&to=2200-01-03")["exemplars"], json!([]));
        assert_eq!(node.query("/v1/replication")["zones"], json!([]));

        // The partitions learn of the restored retention in the background.
        eventually("the retention", || node.query("/v1/events/retention")["since"].is_string().then_some(()));
        assert_eq!(retained_events(node, &[]), Vec::<Value>::new());
        let state: Value = serde_json::from_slice(&std::fs::read(directory.join("events.state")).unwrap()).unwrap();
        let path = format!("/v1/events?cursor={}", state["cursor"].as_str().unwrap());
        let response = eventually(&path, || node.get(&path).filter(|response| response.status != 503));
        assert_eq!(response.refusal(), (410, "cursor_expired"));
    });
}

/// Asserts that a node has everything of the [`WITH_OPERATIONS`] fixture in `directory`, including the exact windows of its producers.
fn check_operations_and_producers(node: &Node, directory: &Path) {
    check_responses(node, directory);
    let body = std::fs::read_to_string(directory.join("pod.ndjson")).unwrap();
    for (pod, sequence) in [("pod-0", 14), ("pod-0", 4100), ("pod-0", 4109), ("pod-19", 0), ("pod-19", 9)] {
        assert_eq!(node.post_surely(pod, sequence, &body).body["duplicate"], 1, "{pod}, {sequence}");
    }
    let forgotten = node.post(&[("hourmark-producer", "pod-0"), ("hourmark-sequence", "13")], &body).unwrap();
    assert_eq!(forgotten.refusal(), (409, "sequence_expired"));
}

#[test]
fn a_directory_with_operations_keeps_its_responses_its_shared_page_and_its_producers() {
    let directory = unpack(WITH_OPERATIONS);
    let mut node = Node::moved(&directory.path().join("data"));
    for _ in 0..2 {
        node.start();
        check_operations_and_producers(&node, directory.path());
        node.signal("TERM");
    }
}

#[test]
fn backups_with_operations_restore_their_responses_their_shared_page_and_their_producers() {
    check_backups(WITH_OPERATIONS, check_operations_and_producers);
}

/// Asserts that a node has everything of the [`WITH_SITES`] fixture in `directory`.
fn check_sites_and_workers(node: &Node, directory: &Path) {
    check_operations_and_producers(node, directory);
    let body = std::fs::read_to_string(directory.join("pod.ndjson")).unwrap();
    for worker in ["worker-0", "worker-15999"] {
        assert_eq!(node.post_surely(worker, 0, &body).body["duplicate"], 1, "{worker}");
    }
}

#[test]
fn a_directory_with_sites_keeps_its_responses_its_severities_and_its_producers() {
    let directory = unpack(WITH_SITES);
    let mut node = Node::moved(&directory.path().join("data"));
    for _ in 0..2 {
        node.start();
        check_sites_and_workers(&node, directory.path());
        node.signal("TERM");
    }
}

#[test]
fn backups_with_sites_restore_their_responses_their_severities_and_their_producers() {
    check_backups(WITH_SITES, check_sites_and_workers);
}
