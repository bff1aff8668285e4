//! `hourmark report`, which needs no server.

use super::{file, hourmark};
use crate::support::single;
use serde_json::{Value, json};
use std::io::Write as _;

/// 2025-03-10T12:00:00Z.
const START_MS: u64 = 1_741_608_000_000;

fn event(app: &str, route: &str, offset_ms: u64, value_ms: u64, status: u16) -> String {
    let timestamp = START_MS + offset_ms;
    json!({"app_id": app, "timestamp": timestamp, "response_time_ms": value_ms, "route": route, "status": status})
        .to_string()
        + "\n"
}

/// 100 seconds in which 2% of the requests of `shop` fail. Its route `/pay` takes `pay_ms`.
fn load_test(pay_ms: u64) -> String {
    let mut lines = String::new();
    for number in 0..1000 {
        let (route, value_ms) = if number % 2 == 0 { (format!("/cart/{number}"), 20) } else { ("/pay".into(), pay_ms) };
        lines += &event("shop", &route, number * 100, value_ms + number % 7, if number % 50 == 0 { 500 } else { 200 });
    }
    lines + &event("mail", "/send", 100_000, 900, 200)
}

#[tokio::test]
async fn the_numbers_are_those_of_a_cluster() {
    let mut lines = load_test(100);
    lines.extend((0..1100).map(|number| event("scanned", &format!("/p{number}"), number, number, 404)));
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.post_surely("test", 0, &lines);
    let report = hourmark(&["report"], lines.as_bytes()).await.json();

    let assert_same = |top: &Value, own: &Value| {
        for (name, value) in top.as_object().unwrap().iter().filter(|(name, _)| *name != "late") {
            assert_eq!(own[name], *value, "{name} of {top}");
        }
    };
    let named = |rows: &Value, key: &str, name: &Value| {
        rows.as_array().unwrap().iter().find(|row| row[key] == *name).unwrap().clone()
    };
    let top = node.query("/v1/top?from=2025-03-10&to=2025-03-11");
    assert_same(&top["total"], &report["total"]);
    for app in top["apps"].as_array().unwrap() {
        assert_same(app, &named(&report["apps"], "app_id", &app["app_id"]));
    }
    for app in ["shop", "scanned"] {
        let top = node.query(&format!("/v1/top?from=2025-03-10&to=2025-03-11&app_id={app}&group_by=route&by=count"));
        let own = named(&report["apps"], "app_id", &app.into());
        assert_eq!((&own["route_count"], &own["overflowed"]), (&top["route_count"], &top["overflowed"]));
        for route in top["routes"].as_array().unwrap() {
            assert_same(route, &named(&own["routes"], "route", &route["route"]));
        }
    }
    assert_eq!(report["total"]["rate_per_second"], 21.01);
}

#[tokio::test]
async fn conditions_decide_the_exit_code_and_never_pass_unchecked() {
    let full = load_test(100);
    let bare = r#"{"app_id":"a","timestamp":"2025-03-10T12:00:00Z","response_time_ms":1}"#;
    let mixed = full.clone() + &event("batch", "", 0, 5000, 200);
    let damaged = full.clone() + &"{\"app_id\":\"shop\"}\n".repeat(20);
    let cases = [
        (full.as_str(), "p95>300ms", 0, "passed"),
        // Rejected lines give the exit code 1 by themselves.
        (damaged.as_str(), "p95>300ms", 1, "passed"),
        (damaged.as_str(), "p99>300ms", 1, "because 20 lost requests could make it true"),
        (damaged.as_str(), "errors>3%", 1, "because 20 lost requests could make it true"),
        (full.as_str(), "app:p95>0.3s", 1, "p95 = 900 ms in app \"mail\""),
        (full.as_str(), "app:errors>2%", 0, "passed"),
        (full.as_str(), "app:errors >= 2%", 1, "errors = 2% in app \"shop\""),
        (full.as_str(), "route:errors>19", 1, "errors = 20 in route \"/cart/{id}\""),
        (mixed.as_str(), "route:max>1s", 1, "max = 5000 ms in app \"batch\""),
        (full.as_str(), "rate<11/s", 1, "rate = 10.01/s"),
        (full.as_str(), "errors>0.01", 2, "percentage"),
        (full.as_str(), "p95", 2, "quotes"),
        (bare, "errors>1%", 1, "cannot be checked"),
        (bare, "route:max>1s", 1, "cannot be checked"),
        (bare, "rate>1", 1, "cannot be checked"),
        ("", "p95>300ms", 1, "stdin"),
    ];
    for (input, condition, code, message) in cases {
        let ran = hourmark(&["report", "--fail-if", condition], input.as_bytes()).await;
        assert!(ran.code == code && ran.stderr.contains(message), "{condition}: {} {}", ran.code, ran.stderr);
    }
}

#[tokio::test]
async fn offsets_count_from_the_earliest_event_wherever_it_is() {
    // Newest first, and longer than a chunk.
    let lines: String = (0..7000).rev().map(|number| event("shop", "/", number * 100, 5, 200)).collect();
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(lines.as_bytes()).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let path = file(&directory, "run.ndjson.gz", &gzip.finish().unwrap());
    let ran = hourmark(&["report", "--baseline", &path, "--from", "2m", "--to", "5m"], lines.as_bytes()).await;
    let report = ran.json();
    assert_eq!([&report["total"]["count"], &report["change"]["before"]["count"]], [1800, 1800]);
    assert_eq!(report["from"], "2025-03-10T12:02:00.000Z");

    let ran = hourmark(&["report", &path, "--from", "2025-03-10 13:11", "--tz", "Europe/Paris"], b"").await;
    assert_eq!(ran.json()["total"]["count"], 400);
    let ran = hourmark(&["report", &path, "--from", "2025-03-11T00:00:00Z"], b"").await;
    assert!(ran.code == 3 && ran.stderr.contains("the events are from 2025-03-10T12:00"), "{}", ran.stderr);
}

#[tokio::test]
async fn a_baseline_shows_which_differences_are_beyond_chance() {
    let directory = tempfile::tempdir().unwrap();
    let baseline = file(&directory, "old.ndjson", (load_test(100) + &event("gone", "/", 0, 1, 200)).as_bytes());
    let lines = load_test(300);
    let report = hourmark(&["report", "--baseline", &baseline], lines.as_bytes()).await.json();
    let routes = &report["apps"][0]["routes"];
    assert_eq!([&routes[0]["route"], &routes[1]["route"]], ["/cart/{id}", "/pay"]);
    assert_eq!([0, 1].map(|route| &routes[route]["change"]["median"]["is_significant"]), [false, true]);
    assert_eq!(report["missing"], json!([{"app_id": "gone", "route": null}]));

    let table = hourmark(&["report", "--baseline", &baseline, "-o", "table"], lines.as_bytes()).await.stdout;
    let is_marked = |route: &str| table.lines().any(|line| line.contains(route) && line.contains('*'));
    assert!(is_marked("/pay") && !is_marked("/cart") && table.contains("Only in the baseline: gone"), "{table}");
}

#[tokio::test]
async fn names_stay_text_in_every_output() {
    let lines = event("=a|`</script>\u{202e}", "", 0, 1, 200);
    let directory = tempfile::tempdir().unwrap();
    let html = file(&directory, "report.html", b"");
    for (format, name) in [
        ("table", "=a|`</script>\\u{202e} "),
        ("csv", "app,'=a|`</script>\u{202e},"),
        ("markdown", "| `` =a\\|`</script>\\u{202e} `` |"),
    ] {
        let ran = hourmark(&["report", "-o", format, "--html", &html], lines.as_bytes()).await;
        assert!(ran.code == 0 && ran.stdout.contains(name), "{}{}", ran.stdout, ran.stderr);
    }
    assert!(std::fs::read_to_string(&html).unwrap().contains("=a|`\\u003c/script>"));
}

#[tokio::test]
async fn lines_that_do_not_count_are_reported_and_inputs_are_not_overwritten() {
    let lines = load_test(100) + "nonsense\n";
    let directory = tempfile::tempdir().unwrap();
    let path = file(&directory, "run.ndjson", lines.as_bytes());
    let ran = hourmark(&["report", &path, "--exclude", "/pay"], b"").await;
    assert_eq!((ran.code, ran.json()["total"]["count"].as_u64()), (1, Some(501)));
    assert!(ran.stderr.contains("line 1002: ") && ran.stderr.contains("left out 500 excluded"), "{}", ran.stderr);

    let ran = hourmark(&["report", &path, "-"], b"").await;
    assert!(ran.stderr.contains("warning: stdin has no events"), "{}", ran.stderr);

    assert_eq!(hourmark(&["report", &path, "--html", &path], b"").await.code, 2);
    assert_eq!(std::fs::read_to_string(&path).unwrap(), lines);
}

fn with_labels(lines: &str, labels: &Value) -> String {
    lines.replace("}\n", &format!(",\"labels\":{labels}}}\n"))
}

#[tokio::test]
async fn labels_split_and_filter_a_report_with_bounded_values() {
    let bare = event("shop", "/pay", 0, 5, 200);
    let mut lines = bare.clone() + &with_labels(&bare, &json!({"region": "eu"})).repeat(2);
    lines.extend((0..1010).map(|pod| with_labels(&bare, &json!({"region": "eu", "pod": format!("p{pod}")}))));
    let report =
        hourmark(&["report", "--group-by", "pod", "--where-label", "region:eu"], lines.as_bytes()).await.json();
    assert_eq!([&report["app_count"], &report["total"]["count"]], [1002, 1012]);
    let busiest = [0, 1, 2].map(|index: usize| &report["apps"][index]);
    assert_eq!(busiest.map(|app| &app["app_id"]), ["shop [pod:(other)]", "shop [no pod]", "shop [pod:p0]"]);
    assert_eq!(busiest.map(|app| &app["routes"][0]["count"]), [10, 2, 1]);
    assert_eq!(hourmark(&["report", "--where-label", "region:us"], lines.as_bytes()).await.code, 3);
}

#[tokio::test]
async fn a_cluster_finds_a_deploy_and_compares_its_versions_like_two_files() {
    let hour_ms = (jiff::Timestamp::now().as_millisecond().cast_unsigned() / 3_600_000 - 1) * 3_600_000;
    let minute = |version: &str, start_ms: u64, value_ms: u64| {
        let events = (0..200).map(|number| event("shop", "/pay", start_ms - START_MS + number, value_ms + number, 200));
        with_labels(&events.collect::<String>(), &json!({"version": version}))
    };
    let deploy_ms = hour_ms + 7 * 60_000;
    let old = minute("old", hour_ms, 100);
    let new = minute("new", deploy_ms, 300);
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.post_surely("test", 0, &(minute("old", hour_ms - 30 * 86_400_000, 100) + &old + &new));
    let time = jiff::Timestamp::from_millisecond(deploy_ms.cast_signed()).unwrap().to_string();
    let deploy =
        json!({"version": "new", "first_seen": time, "took_over": time, "previous": "old", "resolution": "1m"});
    assert_eq!(node.query("/v1/deploys?app_id=shop")["deploys"], json!([deploy]));
    let compared = node.query("/v1/compare?app_id=shop&version=new&baseline=old");
    assert_eq!(compared["routes"][0]["significant"]["p95"], "worse");

    let directory = tempfile::tempdir().unwrap();
    let baseline = file(&directory, "old.ndjson", old.as_bytes());
    let compare = async |version: &str, condition: &str| {
        let line =
            format!("compare shop --version {version} --baseline old --fail-if {condition} --server {}", node.http);
        hourmark(&line.split(' ').collect::<Vec<_>>(), b"").await
    };
    for (condition, code) in [("route:p80>+10%", 1), ("errors>+1%", 0)] {
        let files = hourmark(&["report", "--baseline", &baseline, "--fail-if", condition], new.as_bytes()).await;
        let versions = compare("new", condition).await;
        assert_eq!((versions.code, versions.stderr.lines().last()), (code, files.stderr.lines().last()));
    }
    let ran = compare("typo", "errors>+1%").await;
    assert!(ran.code == 1 && ran.stderr.contains(r#"Versions in this range: "new", "old""#), "{}", ran.stderr);
}

#[tokio::test]
async fn below_adds_the_share_of_fast_events() {
    let event = |ms: u32| format!("{{\"app_id\":\"a\",\"timestamp\":1741608000000,\"response_time_ms\":{ms}}}\n");
    let events = [100, 200, 250, 900].map(event).concat();
    let ran = hourmark(&["report", "--below", "0.3s", "-o", "markdown"], events.as_bytes()).await;
    assert!(ran.stdout.contains(" | <300ms |\n") && ran.stdout.contains(" | 75.00% |\n"), "{}", ran.stdout);
}

#[tokio::test]
async fn lines_that_several_files_have_count_once() {
    let directory = tempfile::tempdir().unwrap();
    let lines = load_test(100);
    let log = file(&directory, "access.log", lines.as_bytes());
    let compressed = file(&directory, "access.log.zst", &zstd::encode_all(lines.as_bytes(), 1).unwrap());
    let [short, long] =
        [300, 30_000].map(|bytes| file(&directory, &format!("copy-{bytes}"), &lines.as_bytes()[..bytes]));
    let windows = file(&directory, "windows.log", format!("\u{feff}{}", lines.replace('\n', "\r\n")).as_bytes());
    for files in
        [[&log, &log], [&compressed, &log], [&short, &compressed], [&log, &long], [&long, &log], [&windows, &log]]
    {
        let ran = hourmark(&["report", files[0], files[1]], b"").await;
        assert_eq!((ran.code, &ran.json()["total"]["count"]), (0, &json!(1001)), "{files:?}");
        assert!(ran.stderr.contains("has the same lines"), "{}", ran.stderr);
    }

    let other_end = file(&directory, "other.log", lines.replace("mail", "post").as_bytes());
    let empty = file(&directory, "empty.log", b"");
    let ran = hourmark(&["report", &log, &other_end, &empty], b"").await;
    assert_eq!(ran.json()["total"]["count"], 2002);
    assert!(ran.stderr.contains("empty.log has no events"), "{}", ran.stderr);

    let compared = hourmark(&["report", &log, "--baseline", &log, "--baseline", &compressed], b"").await.json();
    assert_eq!(compared["compared"]["files"], json!([log]));
}

#[tokio::test]
async fn a_zone_selects_and_shows_the_local_hours_of_a_log_in_utc() {
    let log = "#Software: Microsoft Internet Information Services 10.0\n\
               #Fields: date time s-sitename s-ip cs-uri-stem time-taken\n\
               2026-12-22 17:05:00 shop 192.0.2.1 /cart 20\n2026-12-22 17:35:00 shop 192.0.2.1 /cart 40\n";
    let report = ["report", "--tz", "America/Los_Angeles", "--from", "2026-12-22T09:00", "--to", "2026-12-22T10:00"];
    let ran = hourmark(&[&report[..], &["-o", "table"]].concat(), log.as_bytes()).await;
    assert!(
        ran.stdout.contains("from 2026-12-22 09:05:00 to 09:35:00 America/Los_Angeles"),
        "{}{}",
        ran.stdout,
        ran.stderr
    );
}

#[tokio::test]
async fn the_last_week_and_month_of_a_cluster_follow_the_calendar_of_the_zone() {
    use cluster::environment::{SystemClock, WallClock};
    use jiff::{Timestamp, ToSpan as _, tz::TimeZone};

    // Midnight is hours away in this zone, so the date does not change during the test.
    let now = Timestamp::from_millisecond(WallClock::new(SystemClock).now_ms().cast_signed()).unwrap();
    let (zone, hours) = if TimeZone::UTC.to_datetime(now).hour() < 12 { ("+06:00", 6) } else { ("-06:00", -6) };
    let rules = TimeZone::fixed(jiff::tz::offset(hours));
    let today = rules.to_datetime(now).date();
    let monday = today - today.weekday().to_monday_zero_offset().days();
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    for (date, end, length) in [("last-week", monday, 1.week()), ("last-month", today.first_of_month(), 1.month())] {
        let [from, to] = [end - length, end].map(|day| rules.to_timestamp(day.into()).unwrap().as_millisecond());
        let line =
            |(time, ms): (i64, u64)| json!({"app_id": date, "timestamp": time, "response_time_ms": ms}).to_string();
        node.post_surely(date, 0, &[(from - 1, 9000), (from, 20), (to - 1, 40), (to, 9000)].map(line).join("\n"));
        let range = format!("--date {date} --tz {zone} --prefix {date} -o json");
        for command in ["report --cluster", "report", "top"] {
            let result: Value = serde_json::from_str(&node.run(0, &format!("{command} {range}"))).unwrap();
            assert_eq!((&result["total"]["count"], result["total"]["average_ms"].as_f64()), (&json!(2), Some(30.0)));
        }
        let query = format!("/v1/apps/{date}/summary?date={date}&tz={}", zone.replace('+', "%2B"));
        assert_eq!(node.query(&query)["count"], 2);
        assert_eq!(node.get(&format!("{query}&hour=9")).unwrap().refusal(), (400, "bad_parameter"));
        node.run(2, &format!("top {range} --hour 9"));
    }
}
