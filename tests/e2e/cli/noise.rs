//! Relative conditions on runs with slow phases, drift, a coarse clock, or rows that cannot be compared.

use crate::support::{Node, hourmark, single};
use serde_json::{Value, json};

/// Ten requests a second for ten minutes. `request` returns the route, the response time and the status for a number.
fn run(request: impl Fn(u64) -> (String, f64, u16)) -> String {
    let line = |number: u64| {
        let (route, ms, status) = request(number);
        let timestamp = 1_797_970_500_000 + number * 100;
        json!({"app_id": "shop", "timestamp": timestamp, "route": route, "response_time_ms": ms, "status": status})
            .to_string()
            + "\n"
    };
    (0..6000).map(line).collect()
}

/// Requests that take from 100 to 200 ms, times the factor for their half minute.
fn timed(factor: impl Fn(u64) -> f64) -> String {
    run(|number| ("/cart".to_owned(), (100 + number * 37 % 101) as f64 * factor(number / 300), 200))
}

/// Further flags may follow the condition.
fn report(baselines: &[&str], now: &str, condition: &str) -> Value {
    let directory = tempfile::tempdir().unwrap();
    let mut arguments =
        Vec::from_iter(["report", "--fail-if"].into_iter().chain(condition.split(' ')).map(str::to_owned));
    for (number, lines) in [now].iter().chain(baselines).enumerate() {
        let path = directory.path().join(number.to_string());
        std::fs::write(&path, lines).unwrap();
        arguments.push(format!("{}{}", if number == 0 { "" } else { "--baseline=" }, path.display()));
    }
    let output = hourmark(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["conditions"][0]["failed"], !output.status.success());
    report
}

/// Returns why the condition fails, or an empty text.
fn reason(baselines: &[&str], now: &str, condition: &str) -> String {
    report(baselines, now, condition)["conditions"][0]["reasons"][0].as_str().unwrap_or_default().to_owned()
}

#[test]
fn a_change_within_the_variation_of_a_run_passes_and_says_what_could_have_been_found() {
    let phases = |factor: f64| timed(|phase| factor * 1.06_f64.powi((phase * 7 % 20) as i32));
    for condition in ["p95>+10%", "route:p95>+10%", "average>+10%"] {
        let passed = report(&[&phases(1.0)], &phases(1.15), condition);
        assert_eq!(
            [&passed["conditions"][0]["failed"], &passed["change"]["average"]["is_significant"]],
            [false; 2],
            "{condition}"
        );
        let detectable = passed["conditions"][0]["detectable_change"].as_f64().unwrap();
        assert!(
            reason(&[&phases(1.0)], &phases(1.0 + 1.3 * detectable), condition).contains("changed"),
            "{condition}: {detectable}"
        );
        assert!(reason(&[&timed(|_| 1.0)], &timed(|_| 1.15), condition).contains("changed"), "{condition}");
    }
}

#[test]
fn noise_excuses_only_a_quarter_of_the_total_or_the_limit() {
    let phases = |factor: f64| timed(|phase| factor * 1.12_f64.powi((phase * 7 % 20) as i32));
    let (baseline, slower) = (phases(1.0), phases(1.35));
    assert!(reason(&[&baseline], &slower, "average>+10%").contains("noise excuses at most 25%"));
    assert_eq!(reason(&[&baseline], &slower, "route:average>+10%"), "");
    for condition in ["average>+10% --noise-max off", "average>+10% --noise-max 50%"] {
        assert_eq!(reason(&[&baseline], &slower, condition), "", "{condition}");
    }
    let passed = report(&[&baseline], &phases(1.2), "average>+10%")["conditions"][0].clone();
    assert!(passed["failed"] == false && passed.to_string().contains("three baselines"), "{passed}");
}

#[test]
fn a_new_stall_or_burst_of_errors_does_not_excuse_itself() {
    let steady = timed(|_| 1.0);
    let stalled = timed(|phase| if phase / 2 == 4 { 30.0 } else { 1.0 });
    for condition in ["p95>+10%", "average>+10%"] {
        assert!(reason(&[&steady], &stalled, condition).contains("changed"), "{condition}");
    }
    let failing = |burst: u64| {
        run(|number| ("/cart".to_owned(), 5.0, if number % 500 == 0 || number < burst { 500 } else { 200 }))
    };
    assert!(reason(&[&failing(0)], &failing(100), "errors>+50%").contains("changed"));
}

#[test]
fn an_incident_in_the_baseline_excuses_no_regression() {
    let incident = run(|number| {
        let ms = (100 + number * 37 % 101) as f64;
        if number / 200 == 7 { ("/cart".to_owned(), 10.0 * ms, 500) } else { ("/cart".to_owned(), ms, 200) }
    });
    assert!(reason(&[&incident], &timed(|_| 2.0), "p95>+10%").contains("changed"));
    let failing = run(|number| ("/cart".to_owned(), 5.0, if number % 10 == 0 { 500 } else { 200 }));
    assert!(reason(&[&incident], &failing, "errors>+50%").contains("changed"));
}

#[test]
fn the_variation_between_baselines_sets_the_margin() {
    let [quick, usual, slow, slower, regressed] = [0.88, 1.0, 1.12, 1.2, 1.6].map(|factor| timed(|_| factor));
    let baselines = [quick.as_str(), &usual, &slow];
    let alone = report(&[&usual], &slower, "p95>+10%");
    assert!(alone["conditions"][0]["failed"] == true && alone["caveat"].is_string());
    for condition in ["p95>+10%", "route:median>+10%", "count<-5%", "rate<-5%"] {
        let together = report(&baselines, &slower, condition);
        assert!(together["conditions"][0]["failed"] == false && together["caveat"].is_null(), "{condition}");
    }
    assert!(reason(&baselines, &regressed, "p95>+10%").contains("changed"));
    assert!(reason(&baselines, &usual.repeat(2), "count>+50%").contains("from 6000 to 12000"));
}

#[test]
fn one_tick_of_the_clock_is_no_change() {
    let ticks =
        |percent: u64, ms: f64| run(|number| ("/cart".to_owned(), if number % 100 < percent { ms } else { 2.0 }, 200));
    assert_eq!(reason(&[&ticks(3, 3.0)], &ticks(7, 3.0), "p95>+20%"), "");
    assert!(reason(&[&ticks(3, 3.0)], &ticks(7, 4.0), "p95>+20%").contains("changed"));
}

#[test]
fn a_route_needs_more_evidence_among_many() {
    let errors = |count: u64| {
        run(|number| {
            (
                format!("/r{}", number % 50),
                5.0,
                if number % 50 == 0 && number / 50 * 11 % 120 < count { 500 } else { 200 },
            )
        })
    };
    assert!(reason(&[&errors(0)], &errors(8), "route=/r0:errors>+50%").contains("changed"));
    assert_eq!(reason(&[&errors(0)], &errors(8), "route:errors>+50%"), "");
    assert!(reason(&[&errors(0)], &errors(20), "route:errors>+50%").contains("changed"));
}

#[test]
fn one_off_paths_cannot_be_checked_by_route() {
    let slug =
        |number: u64| -> String { number.to_string().bytes().map(|digit| char::from(digit + b'g' - b'0')).collect() };
    let slugs = |name: &str, ms: f64| {
        run(|number| {
            if number % 3 == 0 {
                (format!("/users/{name}-{}", slug(number / 9)), ms, 200)
            } else {
                ("/feed".to_owned(), 500.0, 200)
            }
        })
    };
    let unique = run(|number| (format!("/users/{}", slug(number)), 5.0, 200));
    assert!(reason(&[&unique], &unique, "route:p95>+10%").contains("100% of the requests"));
    for name in ["old", "new"] {
        assert!(
            reason(&[&slugs("old", 40.0)], &slugs(name, 400.0), "route:p95>+10%").contains("--route-template"),
            "{name}"
        );
    }
}

#[test]
fn a_run_of_health_checks_cannot_be_checked() {
    let orders =
        |every: u64| run(|number| (if (number + 1) % every == 0 { "/orders" } else { "/health" }.to_owned(), 5.0, 200));
    for (every, condition) in [(u64::MAX, "errors>+1%"), (3000, "errors>+1%"), (u64::MAX, "route:p95>+10%")] {
        assert!(
            reason(&[&orders(2)], &orders(every), condition).contains(r#"missing or nearly so, such as "/orders""#),
            "{condition}"
        );
    }
    assert!(reason(&[&orders(10)], &orders(u64::MAX), "errors>+1%").contains("missing"));
    assert_eq!(reason(&[&orders(2)], &orders(u64::MAX), "route=/health:p95>+10%"), "");
}

#[test]
fn a_condition_on_errors_says_which_rate_it_would_have_found() {
    let failing = |every: u64| run(|number| ("/cart".to_owned(), 5.0, if number % every == 0 { 500 } else { 200 }));
    let usual = failing(100);
    let factor = 1.0 + report(&[&usual], &usual, "errors>+1%")["conditions"][0]["detectable_change"].as_f64().unwrap();
    assert_eq!(reason(&[&usual], &failing((115.0 / factor) as u64), "errors>+1%"), "");
    assert!(reason(&[&usual], &failing((85.0 / factor) as u64), "errors>+1%").contains("changed"));
}

#[test]
fn the_saved_runs_pass_or_fail_for_the_right_reason() {
    for (name, variant, format, condition, message) in [
        ("runs-with-slow-phases", "", "csv", "p95>+10%", "passed:"),
        ("runs-with-slow-phases", ".slower", "csv", "p95>+10%", "p95 changed"),
        ("one-tick-of-the-clock", "", "csv", "p95>+20%", "passed:"),
        ("one-tick-of-the-clock", ".slower", "csv", "p95>+20%", "p95 changed"),
        ("slugs-hide-a-slowdown", "", "log", "route:p95>+10%", "--route-template"),
        ("only-health-checks", "", "log", "errors>+1%", "cannot be checked"),
    ] {
        let file = |variant: &str| {
            format!("{}/tests/data/formats/comparisons/{name}{variant}.{format}.gz", env!("CARGO_MANIFEST_DIR"))
        };
        let output = hourmark(&["report", &file(variant), "--baseline", &file(".baseline"), "--fail-if", condition]);
        let told = String::from_utf8_lossy(&output.stderr);
        assert!(told.contains(message) && output.status.success() == (message == "passed:"), "{name}{variant}: {told}");
    }
}

/// Sends two hours of a version. `minute` returns the number of requests in a minute, and the factor for their response times.
fn send(node: &Node, start_s: i64, app: &str, version: &str, minute: impl Fn(i64) -> (i64, f64)) {
    let mut lines = String::new();
    for offset in 0..120 {
        let (count, factor) = minute(offset);
        for number in 0..count {
            let event = json!({
                "app_id": app, "timestamp": start_s + 60 * offset, "route": format!("/r{}", number % 2), "status": 200,
                "response_time_ms": (100.5 + (((offset * count + number) * 37) % 101) as f64) * factor, "labels": {"version": version},
            });
            lines += &format!("{event}\n");
        }
    }
    node.post_surely(&format!("{app}-{version}"), 0, &lines);
}

#[test]
fn a_cluster_tells_changes_from_slow_phases() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let start_s = (jiff::Timestamp::now().as_second() / 3600 - 3) * 3600;
    let phase = |minute: i64| 1.15_f64.powi((minute / 5 * 5 % 12) as i32);
    let assert_worse = |app: &str, is_side_by_side: bool, is_worse: bool| {
        let compared = node.query(&format!("/v1/compare?app_id={app}&version=new&baseline=old&last=30d"));
        assert_eq!(compared["side_by_side"], is_side_by_side, "{app}");
        for (row, scope) in [(&compared["total"], ""), (&compared["routes"][0], "route:")] {
            assert_eq!(row["significant"]["median"], json!(is_worse.then_some("worse")), "{app}");
            for statistic in ["median", "average"] {
                let line = format!(
                    "compare {app} --version new --baseline old --fail-if {scope}{statistic}>+10% --server {}",
                    node.http
                );
                assert_eq!(
                    hourmark(&line.split(' ').collect::<Vec<_>>()).status.code(),
                    Some(is_worse.into()),
                    "{line}"
                );
            }
        }
    };

    for (app, factor, is_worse) in [("drifting", 1.2, false), ("regressed", 4.0, true)] {
        send(node, start_s, app, "old", |minute| (100 * i64::from(minute < 60), phase(minute)));
        send(node, start_s, app, "new", |minute| (100 * i64::from(minute >= 60), factor * phase(minute)));
        assert_worse(app, false, is_worse);
        let [from, to] = [3600, 7200].map(|offset| jiff::Timestamp::from_second(start_s + offset).unwrap());
        let read = |path: &str| node.query(&format!("/v1/{path}app_id={app}&from={from}&to={to}&compare=hour"));
        for row in
            [&read("summary?"), &read("top?"), &read("top?")["apps"][0], &read("top?group_by=route&")["routes"][0]]
        {
            assert_eq!(row["change"]["average"]["is_significant"], is_worse, "{app}");
        }
    }

    // The same small change is found in a canary, although the baseline was slower before the canary began.
    send(node, start_s, "canary", "old", |minute| (100, if minute < 70 { 9.0 } else { phase(minute) }));
    send(node, start_s, "canary", "new", |minute| (100 * i64::from(minute >= 70), 1.2 * phase(minute)));
    assert_worse("canary", true, true);

    // A rollout gives the new version most of its requests while a shared dependency is slow.
    send(node, start_s, "rollout", "old", |minute| if minute < 90 { (100, 1.0) } else { (20, 3.0) });
    send(node, start_s, "rollout", "new", |minute| if minute < 90 { (10, 1.0) } else { (100, 3.0) });
    assert_worse("rollout", true, false);
}
