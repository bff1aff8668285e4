//! Bodies of other forms than the usual lines, mappings, and strict requests.

use super::*;

const CSV: &str =
    "Report\nservice,time,took_s\na,1795346103,0.5\nb,2261-01-01T00:00:00Z,1\na,soon,1\n\nb,1795346103,2\n";

fn lines_and_codes(seen: &Seen) -> Vec<String> {
    let errors = seen.json()["errors"].as_array().unwrap().clone();
    errors.iter().map(|error| format!("{} {}", error["line"], error["code"].as_str().unwrap())).collect()
}

fn detail(seen: &Seen) -> String {
    seen.json()["detail"].as_str().unwrap().to_owned()
}

#[tokio::test(start_paused = true)]
async fn a_table_is_answered_for_by_its_own_lines_and_counts_once() {
    let site = Site::new();
    let identity = [(PRODUCER, "p"), (SEQUENCE, "1")];
    let seen = site.post(&identity, CSV).await;
    assert_eq!(counts(&seen), (200, [2, 0, 2]));
    assert_eq!(lines_and_codes(&seen), ["4 timestamp_in_future", "5 bad_timestamp"]);
    assert_eq!(seen.json()["read_as"], "CSV (app: service; timestamp: time; response time: took_s in s)");
    for media_type in ["text/csv", "text/plain; charset=utf-8", "application/x-www-form-urlencoded"] {
        let headers = [&identity[..], &[("Content-Type", media_type)]].concat();
        assert_eq!(counts(&site.post(&headers, gzip(CSV)).await), (200, [0, 2, 2]), "{media_type}");
    }
    assert_eq!(site.log.events().into_values().collect::<Vec<_>>(), [1, 1]);
    assert_eq!(site.metrics.in_flight_bytes.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn lines_that_are_declared_so_are_judged_one_by_one_and_told_what_else_would_do() {
    let site = Site::new();
    for body in [CSV.to_owned(), format!("[{}]", GOOD.trim()), GOOD.replace("timestamp", "time")] {
        let seen = site.post_lines(body.clone()).await;
        assert_eq!(seen.refusal(), (400, "all_lines_rejected".to_owned()));
        assert!(detail(&seen).contains("Without that header, it would be read as"), "{seen:?}");
        assert_eq!(site.post(&[], body).await.status, StatusCode::OK);
    }
}

#[tokio::test(start_paused = true)]
async fn a_body_that_is_not_read_is_told_why_once() {
    let site = Site::new();
    for (path, media_type, body, code, part) in [
        ("", "text/csv", "time,y\n1797970503,2\n".repeat(100), "unreadable_body", "?value=FIELD"),
        ("?value=took", LINES, GOOD.to_owned(), "unreadable_body", "app_id, timestamp, response_time_ms"),
        ("", "application/x-www-form-urlencoded", CSV.replace('\n', ""), "unreadable_body", "--data-binary"),
        ("", "application/octet-stream", "PAR1\u{15}PAR1".to_owned(), "unsupported_media_type", "hourmark send"),
        ("?unit=min", LINES, GOOD.to_owned(), "bad_parameter", "s, ms, us or ns"),
        ("?timezone=Mars", LINES, GOOD.to_owned(), "bad_parameter", "Europe/Berlin"),
        ("?app=a&fixed_app=b", LINES, GOOD.to_owned(), "bad_parameter", "fixed_app"),
        ("?strict=yes", LINES, GOOD.to_owned(), "bad_parameter", "true or false"),
    ] {
        let seen = site.post_to(&format!("/v1/events{path}"), &[("Content-Type", media_type)], body).await;
        assert!(seen.refusal().1 == code && detail(&seen).contains(part), "{seen:?}");
    }
    assert_eq!(site.log.appends(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_compressed_file_has_the_limit_of_any_body() {
    let site = Site::with(Settings { body_bytes_max: 10_000, ..Settings::default() });
    let seen = site.post(&[("Content-Type", "application/gzip")], gzip(&CSV.repeat(1000))).await;
    assert_eq!(seen.refusal(), (413, "too_large".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_strict_request_counts_whole_or_not_at_all_and_keeps_its_sequence() {
    let early = CSV.replace("soon", "1795346103");
    for identity in [&[][..], &[(PRODUCER, "p"), (SEQUENCE, "1")]] {
        let site = Site::new();
        for (body, rejected) in [(format!("{GOOD}x\n"), 1), (CSV.to_owned(), 2), (early.clone(), 1)] {
            let seen = site.post_to("/v1/events?strict=true", identity, body).await;
            assert_eq!(
                (seen.refusal().1.as_str(), counts(&seen)),
                ("lines_rejected", (400, [0, 0, rejected])),
                "{seen:?}"
            );
        }
        assert_eq!(site.log.appends(), 0);
        assert_eq!(counts(&site.post_to("/v1/events?strict=true", identity, GOOD).await), (200, [1, 0, 0]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_time_of_days_gets_a_warning_until_its_unit_is_given() {
    let (site, body) = (Site::new(), GOOD.repeat(3) + &GOOD.replace("12.75", "433331475") + GOOD);
    let seen = site.post_lines(body.clone()).await;
    assert!(seen.json()["warnings"][0].as_str().unwrap().contains("?unit="), "{seen:?}");
    let seen = site.post_to("/v1/events?unit=ns", &[("Content-Type", LINES)], body).await;
    assert_eq!((counts(&seen), seen.json().get("warnings")), ((200, [5, 0, 0]), None));
}
