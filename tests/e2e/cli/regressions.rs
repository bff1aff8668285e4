//! `hourmark report --baseline` as a gate in CI.

use crate::support::hourmark;
use serde_json::{Value, json};

/// A run of k6 with this many requests for each URL, which take from `ms` to 10 ms more.
fn k6(count: u64, urls: &[(&str, u64)]) -> String {
    let line = |number: u64, (url, ms): &(&str, u64)| {
        let data = json!({"time": 1_797_970_503_000 + number, "value": ms + number % 11, "tags": {"method": "GET", "name": url, "status": "200"}});
        format!("{}\n", json!({"metric": "http_req_duration", "type": "Point", "data": data}))
    };
    (0..count).flat_map(|number| urls.iter().map(move |url| line(number, url))).collect()
}

/// Returns the exit code, stdout followed by stderr, and the page.
fn compare(before: &str, now: &str, condition: &str) -> (i32, String, String) {
    let directory = tempfile::tempdir().unwrap();
    let [old, new, page] = ["old", "new", "page"].map(|name| directory.path().join(name).to_str().unwrap().to_owned());
    std::fs::write(&old, before).unwrap();
    std::fs::write(&new, now).unwrap();
    let output =
        hourmark(&["report", &new, "--baseline", &old, "--fail-if", condition, "-o", "table", "--html", &page]);
    (
        output.status.code().unwrap(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        std::fs::read_to_string(page).unwrap_or_default(),
    )
}

fn case(name: &str) -> String {
    format!("{}/tests/data/formats/cases/{name}", env!("CARGO_MANIFEST_DIR"))
}

#[test]
fn a_regression_fails_across_hosts_ports_and_ids() {
    let before = k6(500, &[("http://localhost:8001/cart", 20), ("http://localhost:8001/orders/7", 100)]);
    let now = k6(500, &[("https://pr-2.example/cart", 20), ("https://pr-2.example/orders/8", 150)]);
    for (condition, code, text) in [
        ("p95>+10%", 1, "p95 changed from"),
        ("p95>+60%", 0, "passed"),
        ("rate<-10%", 0, "passed"),
        ("errors>+10%", 0, "passed"),
        ("route:median>+10%", 1, r#"in route "GET /orders/{id}""#),
        ("route=GET /cart:p95>+10%", 0, "passed"),
        ("route=/orders/{id}:average>+10%", 1, "average changed"),
        ("app=https://pr-2.example/cart:p95>25ms", 1, "p95 ="),
        ("route=/typo:p95>+10%", 1, "no row has that name"),
        ("max>+10%", 2, "use a percentile"),
    ] {
        let (found, output, _) = compare(&before, &now, condition);
        assert!(found == code && output.contains(text), "{condition}: {output}");
        assert!(!output.contains("Only in the baseline") && !output.contains("  GET /cart"), "{output}");
    }
    assert_eq!(compare(&before, &before.replacen("\"200\"", "\"500\"", 50), "errors>+10%").0, 1);
}

#[test]
fn a_change_that_chance_can_explain_passes_with_a_note() {
    let (code, output, _) = compare(&k6(3, &[("/cart", 20)]), &k6(3, &[("/cart", 40)]), "p95>+10%");
    assert!(code == 0 && output.contains("chance can explain"), "{output}");
}

#[test]
fn runs_that_hardly_match_say_so_first_and_fail() {
    let before = k6(50, &[("/cart", 20)]);
    for (first, start) in [("/pay", "Nothing matches the baseline"), ("/cart", "Only 50 of 150 requests match")] {
        let (code, output, page) = compare(&before, &k6(50, &[(first, 20), ("/a", 20), ("/b", 20)]), "p95>+10%");
        assert!(code == 1 && output.starts_with(start) && page.contains(start), "{output}");
    }
}

#[test]
fn many_ids_match_few() {
    let [new, old] = ["json", "baseline.json"].map(|end| case(&format!("74-ids-differ-between-runs.{end}")));
    let report: Value = serde_json::from_slice(&hourmark(&["report", &new, "--baseline", &old]).stdout).unwrap();
    let app = &report["apps"][0];
    assert_eq!(
        json!([report["app_count"], app["average_ms"], app["change"]["before"]["average_ms"]]),
        json!([1, 207.0, 27.0])
    );
    assert_eq!(hourmark(&["report", &new, "--fail-if", "p95>+10%"]).status.code(), Some(2));
}

#[test]
fn errors_cannot_be_checked_if_the_format_omits_them() {
    let file = case("88-hey-omits-failures.csv");
    let code = |condition| {
        hourmark(&["report", &file, "--fixed-app", "shop", "--start", "2026-12-22T20:15:00Z", "--fail-if", condition])
            .status
            .code()
    };
    assert_eq!(["errors>0", "count<3"].map(code), [Some(1), Some(0)]);
}

#[test]
fn a_short_run_that_is_slower_throughout_fails_at_any_percentile() {
    for condition in ["p95>+10%", "route:p99>+10%", "p99.9>+10%"] {
        assert_eq!(compare(&k6(30, &[("/cart", 20)]), &k6(30, &[("/cart", 200)]), condition).0, 1, "{condition}");
    }
}

#[test]
fn a_condition_fails_if_unknown_outcomes_could_make_it_true() {
    let run = k6(10, &[("/cart", 20)]);
    for (unknown, condition, expected, words) in [
        (1, "errors>1", 0, "passed"),
        (1, "errors>0", 1, "because 1 request without an outcome could make it true"),
        (9, "errors>50%", 1, "because 9 requests without an outcome could make it true"),
    ] {
        let (code, output, _) = compare(&run, &run.replacen("\"200\"", "\"pending\"", unknown), condition);
        assert!(code == expected && output.contains(words), "{output}");
    }
}
