//! Routes, outcomes, weights and labels in each kind of body.

use super::*;
use hourmark_readers::Layout;

const LINE: &str =
    r#"{"app_id":"a","timestamp":1795346103,"response_time_ms":1,"method":"GET","route":"/cart/7","status":503,"n":4}"#;
const TABLE: &str = "app,time,took_ms,method,route,status,n\na,1795346103,1,GET,/cart/7,503,4\n";
const BATCH: &str = "application/vnd.hourmark.batch.v2";
const LABELED_BATCH: &str = "application/vnd.hourmark.batch.v2.labels";

fn batch(lines: &str, weight_field: Option<&str>) -> Bytes {
    Layout::default().with_weights(weight_field).encode(lines.as_bytes()).batch
}

/// The path, the media type and the body of the same event in each format.
fn requests(weight_field: Option<&str>) -> [(String, &'static str, Bytes); 4] {
    let path = weight_field.map_or("/v1/events".to_owned(), |field| format!("/v1/events?weight_field={field}"));
    [
        (path.clone(), LINES, LINE.into()),
        (path.clone(), "application/json", format!("[{LINE}]").into()),
        (path, "text/csv", TABLE.into()),
        ("/v1/events".to_owned(), BATCH, batch(LINE, weight_field)),
    ]
}

#[tokio::test(start_paused = true)]
async fn every_format_has_routes_and_outcomes_and_weights_on_request() {
    for (weight_field, weight) in [(None, 1), (Some("n"), 4)] {
        let site = Site::new();
        for (path, media_type, body) in requests(weight_field) {
            assert_eq!(counts(&site.post_to(&path, &[("Content-Type", media_type)], body).await), (200, [1, 0, 0]));
        }
        assert_eq!(site.log.details(), vec![("GET /cart/{id}".to_owned(), Some(503), weight); 4]);
    }
}

#[tokio::test(start_paused = true)]
async fn every_format_has_labels() {
    let line = LINE.replace('}', r#","labels":{"code":503,"version":4}}"#);
    let site = Site::new();
    for (path, media_type, body) in [
        ("/v1/events", LABELED_BATCH, batch(&line, None)),
        ("/v1/events", LINES, line.clone().into()),
        ("/v1/events", "application/json", format!("[{line}]").into()),
        ("/v1/events?label=version=n&label=code:status", "text/csv", TABLE.into()),
    ] {
        assert_eq!(counts(&site.post_to(path, &[("Content-Type", media_type)], body).await), (200, [1, 0, 0]));
    }
    assert_eq!(site.log.labels(), [["code:503"; 4], ["version:4"; 4]].concat());
    assert_eq!(site.log.details(), vec![("GET /cart/{id}".to_owned(), Some(503), 1); 4]);
}

#[tokio::test(start_paused = true)]
async fn a_batch_is_the_same_request_with_and_without_its_labels() {
    let site = Site::new();
    let headers = |media_type| [("Content-Type", media_type), (PRODUCER, "p"), (SEQUENCE, "1")];
    let labeled = batch(&LINE.replace('}', r#","labels":{"version":4}}"#), None);
    assert_eq!(counts(&site.post(&headers(BATCH), batch(LINE, None)).await), (200, [1, 0, 0]));
    assert_eq!(counts(&site.post(&headers(LABELED_BATCH), labeled).await), (200, [0, 1, 0]));
}

/// Older versions identify a table by its batch without details, and `hourmark send` has sent that batch.
#[tokio::test(start_paused = true)]
async fn a_request_is_a_duplicate_of_the_batch_that_older_versions_made_of_it() {
    let site = Site::new();
    let headers = |media_type| [("Content-Type", media_type), (PRODUCER, "p"), (SEQUENCE, "1")];
    let old = Layout::default().encode_without_details(LINE.as_bytes()).batch;
    assert_eq!(counts(&site.post(&headers("application/vnd.hourmark.batch"), old).await), (200, [1, 0, 0]));
    assert_eq!(counts(&site.post(&headers(BATCH), batch(LINE, None)).await), (200, [0, 1, 0]));
    assert_eq!(counts(&site.post(&headers("text/csv"), TABLE).await), (200, [0, 1, 0]));
}

#[tokio::test(start_paused = true)]
async fn a_request_with_weights_has_a_lower_limit_and_is_told_to_split() {
    // Long names that all differ reach the limit with few events.
    let lines: String = (0..4500).map(|app| LINE.replace("\"a\"", &format!("\"{app:0250}\"")) + "\n").collect();
    let seen = Site::new().post(&[("Content-Type", BATCH)], batch(&lines, Some("n"))).await;
    assert_eq!(seen.refusal(), (413, "too_large".to_owned()));
    assert!(seen.json()["detail"].as_str().unwrap().contains("with weights: split"), "{seen:?}");
}

#[tokio::test(start_paused = true)]
async fn parameters_name_the_route_and_the_status_and_exclude_routes() {
    let site = Site::new();
    let rows = ["/health", "/cart/7", "/ping/1"].map(|path| format!("a,1795346103,1,{path},503\n")).concat();
    let path = "/v1/events?exclude=/health*&route_field=x&exclude=%2Fping%2F%7Bid%7D&status_field=y";
    let seen = site.post_to(path, &[], format!("app,time,took_ms,x,y\n{rows}")).await;
    assert_eq!(counts(&seen), (200, [1, 0, 0]));
    assert!(seen.json()["warnings"][0].as_str().unwrap().contains("left out"), "{seen:?}");
    assert_eq!(site.log.details(), [("/cart/{id}".to_owned(), Some(503), 1)]);

    let seen = site.post_to("/v1/events?exclude=/cart/*", &[("Content-Type", LINES)], LINE).await;
    assert_eq!(counts(&seen), (200, [0, 0, 0]), "also in the native format");
    for query in [
        "start=soon".to_owned(),
        "exclude=a&".repeat(33),
        "label=a=n&".repeat(13),
        format!("log_format={}", "x".repeat(2049)),
    ] {
        let seen = site.post_to(&format!("/v1/events?{query}"), &[], TABLE).await;
        assert_eq!(seen.refusal(), (400, "bad_parameter".to_owned()), "{query}");
    }
}

/// Older versions read neither routes nor statuses from an access log, and counted WebSockets as requests.
#[tokio::test(start_paused = true)]
async fn a_log_that_an_older_version_has_counted_never_counts_again() {
    let line = |status| {
        format!("::1 - - [22/Nov/2026:11:15:03 +0000] \"GET /a/7 HTTP/1.1\" {status} 5 \"-\" \"curl\" 0.001\n")
    };
    let old = |events: usize| {
        batch(&"{\"app_id\":\"/a\",\"timestamp\":1795346103,\"response_time_ms\":1}\n".repeat(events), None)
    };
    let site = Site::new();
    for (sequence, events) in [("1", 1), ("2", 2)] {
        let headers = [("Content-Type", "application/vnd.hourmark.batch"), (PRODUCER, "p"), (SEQUENCE, sequence)];
        assert_eq!(site.post(&headers, old(events)).await.status, StatusCode::OK);
    }
    assert_eq!(counts(&site.post(&[(PRODUCER, "p"), (SEQUENCE, "1")], line(500)).await), (200, [0, 1, 0]));
    let seen = site.post(&[(PRODUCER, "p"), (SEQUENCE, "2")], line(200) + &line(101)).await;
    assert_eq!(seen.refusal(), (409, "sequence_reused".to_owned()));
}
