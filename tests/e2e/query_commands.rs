//! `top`, `query`, `apps` and `export` with real nodes, as people and programs see them.

use crate::support::{Node, binary, event, eventually, hourmark, request, single, three};
use jiff::{Timestamp, ToSpan as _};
use serde_json::{Value, json};
use std::io::Write as _;
use std::process::{Command, Stdio};

/// Runs a command at a node. Returns its exit code, stdout and stderr.
fn run(node: &Node, line: &str) -> (i32, String, String) {
    let ran = hourmark(&line.split(' ').chain(["--server", &node.http]).collect::<Vec<_>>());
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (ran.status.code().unwrap(), text(ran.stdout), text(ran.stderr))
}

/// Repeats a command until its stderr contains `hint`. The command omits a hint that takes long to find, as on a busy machine.
fn run_until_hint(node: &Node, line: &str, hint: &str) -> (i32, String, String) {
    eventually(hint, || Some(run(node, line)).filter(|(_, _, stderr)| stderr.contains(hint)))
}

/// The stdout of a command that succeeds.
fn printed(node: &Node, line: &str) -> String {
    let (code, stdout, stderr) = run(node, line);
    assert_eq!(code, 0, "{line}: {stderr}");
    stdout
}

/// One field of each element of a list in the JSON that a command prints.
fn each(node: &Node, line: &str, list: &str, field: &str) -> Vec<Value> {
    let answer: Value = printed(node, line).parse().unwrap();
    answer[list].as_array().unwrap().iter().map(|element| element[field].clone()).collect()
}

fn send(node: &Node, sequence: u64, events: &[(&str, &str, &str)]) {
    let body: String = events.iter().map(|(app, time, ms)| event(app, time, ms)).collect();
    assert_eq!(node.post_surely("looking", sequence, &body).body["accepted"], events.len());
}

/// The first cells of the rows of a CSV, sorted.
fn names(csv: &str) -> Vec<&str> {
    let mut names: Vec<_> = csv.lines().skip(1).filter_map(|line| line.split(',').next()).collect();
    names.sort_unstable();
    names
}

#[test]
fn hints_lead_from_an_empty_cluster_to_what_got_slower() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let (code, _, told) = run_until_hint(node, "top", "no events yet");
    assert!(code == 3 && told.contains("no events yet") && told.contains(" send FILE --server "), "{told}");
    let (before, after) = ("2026-03-03T10:00:00Z", "2026-03-10T10:00:00Z");
    let long = "決済サービス".repeat(9);
    send(
        node,
        1,
        &[("cart", before, "10"), ("cart", after, "30"), ("search", before, "900"), ("search", after, "900")],
    );
    send(node, 2, &[(&long, after, "1")]);

    let (code, stdout, told) = run_until_hint(node, "top --compare week --by p95_change", "newest events");
    assert!(
        code == 3 && stdout.is_empty() && told.contains("newest events are in the hour starting 2026-03-10 10:00 UTC"),
        "{told}"
    );
    let (_, hint) = told.lines().last().unwrap().split_once("hourmark ").unwrap();
    let hint = hint.strip_suffix(&format!(" --server {}", node.http)).unwrap();
    assert_eq!(each(node, hint, "apps", "app_id"), ["cart", "search", &long]);
    let table = printed(node, &format!("{hint} -o table"));
    let mut changes = table.lines().rev().skip(1).zip([" new", " +0.0%", " +200%"]);
    assert!(changes.all(|(line, change)| line.trim_end().ends_with(change)), "{table}");
    let width = |line: &str| line.chars().map(|letter| if letter.is_ascii() { 1 } else { 2 }).sum::<usize>();
    assert!(table.contains("\n(all apps) ") && table.lines().all(|line| width(line) <= 80), "{table}");

    let (code, _, told) = run_until_hint(node, "query serach", "Did you mean");
    assert!(code == 3 && told.ends_with("\nDid you mean search?\n"), "{told}");
    let (code, _, told) = run_until_hint(node, "query cart --from -1h --step week", "has events in");
    assert!(code == 3 && told.contains("from 2026-03-03 10:00 to 2026-03-10 11:00 UTC"), "{told}");
    assert_eq!(each(node, "apps --contains AR", "apps", "app_id"), ["cart", "search"]);
    assert_eq!(names(&printed(node, "apps -n 1 -o csv")), ["cart"]);
}

#[test]
fn other_spellings_of_flags_and_values_give_the_same_results() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let time = "2026-03-10T10:00:00Z";
    send(node, 1, &[("cart", time, "10"), ("cart", time, "30"), ("search", time, "25")]);
    let range = "--from 2026-03-10 --to 2026-03-11";
    for (alias, original) in [
        ("top --by avg --since 2026-03-10 --to 2026-03-11 -o csv", &*format!("top --by average {range} -o csv")),
        ("query cart --quantiles p95,p99.9 -o csv", "query cart --quantiles 0.95,0.999 -o csv"),
        ("query cart --since 1000w -o csv", "query cart --last 1000w -o csv"),
        ("query cart --timezone Asia/Tokyo -o table", "query cart --tz Asia/Tokyo -o table"),
        ("apps --timezone Asia/Tokyo -o table", "apps --tz Asia/Tokyo -o table"),
    ] {
        assert_eq!(printed(node, alias), printed(node, original), "{alias}");
    }
    let file = cluster.directory.path().join("local.csv");
    std::fs::write(&file, "app,time,duration_ms\nlocal,2026-03-10 19:00:00,5\n").unwrap();
    printed(node, &format!("send {} --tz Asia/Tokyo", file.display()));
    assert_eq!(each(node, "query local", "hours", "hour"), [time]);
}

#[test]
fn a_misspelt_app_is_found_among_more_than_a_page() {
    let cluster = single(&[]);
    let (node, now) = (&cluster.nodes[0], Timestamp::now().to_string());
    let apps: Vec<_> = (0..2500).map(|number| format!("api-{number}")).chain(["warehouse".to_owned()]).collect();
    send(node, 1, &apps.iter().map(|app| (app.as_str(), now.as_str(), "1")).collect::<Vec<_>>());
    for misspelt in ["warehuose", "Warehouse"] {
        // A hint is left out if it takes long, as it may on a busy machine.
        eventually(misspelt, || {
            run(node, &format!("query {misspelt}")).2.ends_with("Did you mean warehouse?\n").then_some(())
        });
    }
    assert_eq!(each(node, "apps", "apps", "app_id").len(), apps.len());
    assert_eq!(names(&printed(node, "export")).len(), apps.len());
}

#[test]
fn days_are_those_of_the_zone_and_a_cut_is_told() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let start: Timestamp = "2025-10-24T22:00:00Z".parse().unwrap();
    let hours: Vec<_> = (0..73).map(|hour: i32| (start + hour.hours()).to_string()).collect();
    send(node, 1, &hours.iter().map(|hour| ("cart", hour.as_str(), "10")).collect::<Vec<_>>());
    assert_eq!(each(node, "query cart --step day --tz Europe/Paris", "days", "count"), [24, 25, 24]);
    assert_eq!(each(node, "query cart --step week --tz Europe/Paris", "weeks", "count"), [49, 24]);
    assert_eq!(each(node, "query cart --step day", "days", "hours"), [2, 24, 24, 23]);
    assert_eq!(each(node, "query cart --below 20 --to 2025-10-25", "hours", "below")[1]["share"], 1.0);
    let (_, table, told) = run(node, "query cart --step day --tz Europe/Paris -o table");
    assert!(table.contains("\nSun 2025-10-26 (25 h) ") && told.is_empty(), "{table}{told}");
    for command in ["query cart", "query cart --step day", "query cart --step total", "top", "export"] {
        let (code, _, told) = run(node, &format!("{command} --from 2025-10-25T10:30:00Z --to 2025-10-25T13"));
        assert_eq!(
            (code, told.as_str()),
            (0, "note: range rounded to whole hours, from 2025-10-25 11:00 to 13:00 UTC\n")
        );
        let (_, _, told) = run(node, &format!("{command} --from 2025-10-25T10:10 --to 2025-10-25T10:40"));
        assert!(told.contains("the nearest possible range is from 2025-10-25T10:00:00Z"), "{command}: {told}");
    }
    let (code, _, told) = run(node, "query cart --step 15m");
    assert!(code == 2 && told.contains("--step: ") && told.contains("settings --window 15m"), "{told}");

    let path = cluster.directory.path().join("days.parquet").display().to_string();
    let (code, _, told) =
        run(node, &format!("export {path} --from 2025-10-25 --step day --tz Europe/Paris --to 2025-11-01"));
    assert!(code == 0 && told.starts_with(&format!("{path}: 3 rows from 2025-10-25 00:00 to ")), "{told}");
}

#[test]
fn quarters_are_turned_on_in_a_running_cluster_and_survive_a_restart() {
    let mut cluster = three();
    send(&cluster.nodes[0], 1, &[("old", "2026-03-01T10:05:00Z", "1"), ("old", "2026-03-01T10:50:00Z", "3")]);
    printed(&cluster.nodes[1], "settings --window 15m");
    let is_on = |node: &Node| node.get("/v1/settings").is_some_and(|answer| answer.body["window"] == "15m");
    eventually("quarters at every node", || cluster.nodes.iter().all(is_on).then_some(()));
    let at = ["05", "35", "40"].map(|minute| format!("2026-03-01T10:{minute}:00Z"));
    send(&cluster.nodes[2], 2, &[("new", &at[0], "10"), ("new", &at[1], "20"), ("new", &at[2], "40")]);
    let check = |node: &Node| {
        assert_eq!(each(node, "query new --step 15m", "quarters", "median_ms"), [10.0, 30.0]);
        assert_eq!(each(node, "query new", "hours", "count"), [3]);
        let half = "--from 2026-03-01T10:00 --to 2026-03-01T10:30";
        assert_eq!(each(node, &format!("top --prefix new {half}"), "apps", "count"), [1]);
        // One hour has no quarters, so all apps are answered in hours.
        let (_, csv, told) = run(node, "export --from 2026-03-01T09:00 --to 2026-03-01T10:30");
        assert!(csv.contains("\nnew,2026-03-01 09:00:00,2026-03-01 11:00:00,3,"), "{csv}");
        assert!(names(&csv) == ["new", "old"] && told.contains("rounded to whole hours"), "{csv}{told}");
        assert_eq!(each(node, "query new --from 2026-03-01T10:30 --to 2026-03-01T10:45", "hours", "count"), [2]);
        let (_, table, told) = run(node, "query old --step 15m -o table");
        assert!(table.starts_with("old by hour") && told.contains("have no 15-minute windows"), "{table}{told}");
    };
    cluster.nodes.iter().for_each(check);
    cluster.wait_identical();
    cluster.nodes.iter_mut().for_each(|node| _ = node.signal("KILL"));
    cluster.nodes.iter_mut().for_each(|node| _ = node.launch());
    cluster.wait_whole(3);
    eventually("quarters after the restart", || cluster.nodes.iter().all(is_on).then_some(()));
    cluster.nodes.iter().for_each(check);
}

#[test]
fn a_failing_route_is_found_and_followed_by_minute() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let has_minutes = || node.get("/v1/series?step=1m&last=1m").filter(|answer| answer.status == 200);
    eventually("minutes", has_minutes);
    let now = Timestamp::now().to_string();
    let line = |route: &str, status: u16, weight: u16| {
        let event = json!({"app_id": "shop", "timestamp": now, "response_time_ms": 5, "route": route, "status": status,
            "weight": weight});
        format!("{event}\n")
    };
    let body =
        [line("/cart/7", 200, 10), line("/pay", 200, 1), line("/pay", 503, 1), event("shop", &now, "5")].concat();
    let headers = [("content-type", "application/x-ndjson"), ("hourmark-producer", "p"), ("hourmark-sequence", "1")];
    let post = || request(&node.http, "POST", "/v1/events?weight_field=weight", &headers, body.as_bytes());
    eventually("an acknowledgment", || post().filter(|answer| answer.status == 200));

    let ranking = "top --app shop --group-by route --by error_rate";
    assert_eq!(each(node, ranking, "routes", "route"), ["/pay", "/cart/{id}"]);
    let (_, table, told) = run(node, &format!("{ranking} -o table"));
    assert!(table.lines().any(|line| line.starts_with("/pay ") && line.contains(" 50.00% ")), "{table}");
    assert!(told.contains("in the total only: 1\n") && told.contains("(events received: 4)"), "{told}");
    assert_eq!(each(node, "query shop --step 1m --route /pay", "minutes", "error_count"), [1]);
    let (_, _, told) = run(node, "query shop --last 5m");
    assert!(told.contains("--step 1m") || !told.contains("whole hours"), "{told}");
    assert_eq!(each(node, "query shop --route /cart/8", "hours", "count"), [10]);
    assert_eq!(each(node, "query shop --outcome ok", "hours", "count"), [11]);
    assert_eq!(names(&printed(node, "export --group-by route --outcome error")), ["shop"]);
    assert_eq!(run_until_hint(node, "query shop --route /pya", "Did you mean /pay?").0, 3);

    // Audits and erasures count the events that were received, not their weights.
    assert_eq!(printed(node, "erase shop --dry-run").parse::<Value>().unwrap()["events"], 4);
    printed(node, "erase shop --yes");
    let (code, _, told) = run(node, "verify");
    assert!(code == 0 && told.starts_with("4 of the counted events were erased"), "{told}");
}

#[test]
fn a_failing_app_needs_attention() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    eventually("minutes", || {
        node.get("/v1/attention").filter(|list| list.status == 200 && list.body["unavailable"].is_null())
    });
    let time = Timestamp::now() - 5.minutes();
    let line = |app: &str, status: u16| {
        let event = json!({"app_id": app, "timestamp": time.to_string(), "response_time_ms": 5, "route": "/pay", "status": status});
        format!("{event}\n").repeat(30)
    };
    let body = line("cart", 500) + &line("mail", 200);
    let headers = [("content-type", "application/x-ndjson"), ("hourmark-producer", "p"), ("hourmark-sequence", "1")];
    let post = || request(&node.http, "POST", "/v1/events", &headers, body.as_bytes());
    eventually("an acknowledgment", || post().filter(|response| response.status == 200));

    let list = format!("top --attention --to {}", (time + 1.minute()).strftime("%FT%TZ"));
    assert_eq!(each(node, &list, "apps", "route"), ["/pay"]);
    assert_eq!(names(&printed(node, &format!("{list} -o csv"))), ["cart"]);
    assert!(printed(node, &format!("{list} -o table")).starts_with("1 of 2 apps needs attention"));
    assert!(printed(node, &format!("{list} --app mail -o table")).starts_with("Nothing needs attention"));
    for flags in ["--by p95", "--last 1h", "--to soon"] {
        let (code, _, told) = run(node, &format!("top --attention {flags}"));
        assert!(code == 2 && told.contains(flags.split(' ').next().unwrap()), "{told}");
    }

    let key = printed(node, "key create tenant --can read --apps mail").trim().to_owned();
    printed(node, "key create ops --can admin");
    assert!(each(node, &format!("{list} --key {key}"), "apps", "app_id").is_empty());
}

#[test]
fn a_key_sees_its_own_apps_alone() {
    let cluster = single(&[]);
    let (node, now) = (&cluster.nodes[0], Timestamp::now().to_string());
    send(node, 1, &[("shop-cart", &now, "1"), ("shop-pay", &now, "2"), ("bank-pay", &now, "900"), ("mail", &now, "4")]);
    let key = printed(node, "key create tenant --can read --apps shop-*,mail").trim().to_owned();
    printed(node, "key create ops --can admin");
    for command in ["top -o csv", "apps -o csv", "export"] {
        let seen = |more: &str| printed(node, &format!("{command} --key {key}{more}"));
        assert_eq!(names(&seen("")), ["mail", "shop-cart", "shop-pay"], "{command}");
        assert_eq!(names(&seen(" --contains pay")), ["shop-pay"], "{command}");
    }
    let ask = |path| request(&node.http, "GET", path, &[("authorization", &format!("Bearer {key}"))], &[]).unwrap();
    assert_eq!(ask("/v1/top").body["total"]["sum_ms"], 7.0);
    assert_eq!(ask("/v1/series").body["points"][0]["sum_ms"], 7.0);
    assert_eq!(ask("/v1/export?format=parquet").status, 200);
    for path in ["/v1/series?app_id=bank-pay", "/v1/export?app_id=bank-pay"] {
        assert_eq!(ask(path).refusal(), (403, "app_not_allowed"));
    }
    let (code, csv, told) = run(node, &format!("export --prefix bank --key {key}"));
    assert!(code == 0 && names(&csv).is_empty() && !told.contains(&key), "{csv}{told}");
    let (code, _, told) = run(node, &format!("query shop-bank-pay --key {key}"));
    assert!(code == 3 && !told.contains("mean"), "{told}");
}

#[test]
#[cfg(target_os = "linux")]
fn watch_gets_a_table_and_a_program_below_it_json() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    send(node, 1, &[("cart", &Timestamp::now().to_string(), "1")]);
    // A shell of that name does what counts of `watch`, and needs no terminal: it reads the pipe that its command writes to.
    let watch = cluster.directory.path().join("watch");
    std::os::unix::fs::symlink("/bin/sh", &watch).unwrap();
    let watched = |rest: &str| {
        let mut shell = Command::new(&watch);
        shell.env_clear().envs([("TERM", "xterm"), ("LANG", "C.UTF-8"), ("COLUMNS", "60"), ("PATH", "/usr/bin:/bin")]);
        let mut shell = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let command = format!("'{}' top --server {}{rest}", binary().display(), node.http);
        writeln!(shell.stdin.take().unwrap(), "echo \"$(sh -c \"{command}\")\"").unwrap();
        String::from_utf8(shell.wait_with_output().unwrap().stdout).unwrap()
    };
    let table = watched("");
    assert!(table.starts_with("1 app by p99") && table.contains('█') && !table.contains('\x1b'), "{table}");
    assert!(table.lines().all(|line| line.chars().count() <= 60), "{table}");
    assert_eq!(watched(" | cat").parse::<Value>().unwrap()["app_count"], 1);
}
