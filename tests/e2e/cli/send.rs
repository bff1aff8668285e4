//! `hourmark send`: input formats, rejected lines and retries.

use super::fake::Fake;
use super::{file, hourmark};
use crate::support::reserve_address;
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use serde_json::json;

#[test]
fn a_forgotten_sequence_gets_no_advice_to_resume() {
    let expired = || async { (StatusCode::CONFLICT, Json(json!({"code": "sequence_expired", "detail": "forgotten"}))) };
    let server = crate::support::serve(Router::new().route("/v1/events", post(expired)));
    let input = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&input, crate::support::event("shop", "2026-03-01T10:15:03Z", "1")).unwrap();
    for flags in [&[][..], &["--producer", "import"]] {
        let output =
            crate::support::hourmark(&[&["send", input.path().to_str().unwrap(), "--server", &server], flags].concat());
        let told = String::from_utf8(output.stderr).unwrap();
        assert!(
            output.status.code() == Some(1) && told.contains("no longer remembers") && !told.contains("resume"),
            "{told}"
        );
    }
}

/// `count` events, one per line.
fn events(count: usize) -> String {
    (1_795_378_503_000..)
        .take(count)
        .map(|i: u64| format!("{{\"app_id\":\"a\",\"timestamp\":{i},\"response_time_ms\":1}}\n"))
        .collect()
}

#[tokio::test]
async fn sending_nothing_succeeds() {
    let fake = Fake::start().await;
    for stdin in [&b""[..], b"\n \n\r\n"] {
        let ran = hourmark(&["send", "--server", &fake.address, "-o", "json"], stdin).await;
        assert_eq!((ran.code, ran.counts()), (0, [0, 0, 0]), "{}", ran.stderr);
        assert_eq!(ran.json()["token"], "-", "what `query --after` takes");
    }
}

#[tokio::test]
async fn plain_compressed_and_piped_input_is_the_same_to_send() {
    let fake = Fake::start().await;
    let directory = tempfile::tempdir().unwrap();
    let plain = events(1000);
    let zstd = file(&directory, "events.zst", &zstd::encode_all(plain.as_bytes(), 1).unwrap());
    let raw = file(&directory, "events", plain.as_bytes());
    for (path, compress) in [(raw.as_str(), "zstd"), (&zstd, "none"), ("-", "gzip")] {
        let arguments =
            ["send", path, "--server", &fake.address, "-o", "csv", "--body-bytes", "5KiB", "--compress", compress];
        let ran = hourmark(&arguments, plain.as_bytes()).await;
        assert_eq!(ran.code, 0, "{}", ran.stderr);
        let line = ran.stdout.lines().nth(1).unwrap();
        assert!(line.starts_with(&format!("1000,0,0,{},", plain.len())), "{line}");
        assert_eq!(fake.take_events(), 1000);
    }
}

#[tokio::test]
async fn rejected_lines_carry_the_files_line_numbers_in_order() {
    let directory = tempfile::tempdir().unwrap();
    let mut lines: Vec<String> = events(500).lines().map(str::to_owned).collect();
    for bad in [3, 77, 499] {
        lines[bad - 1] = "bad".into();
    }
    lines[99] = String::new();
    lines[199] = "x".repeat((1 << 20) + 3);
    let path = file(&directory, "events", lines.join("\n").as_bytes());
    let rejects = directory.path().join("rejects").display().to_string();
    for format in ["ndjson", "binary"] {
        let fake = Fake::start().await;
        let common = ["send", &path, "--server", &fake.address, "--body-bytes", "1KiB", "--format", format];

        let ran = hourmark(&[&common[..], &["-o", "json"]].concat(), b"").await;
        assert_eq!((ran.code, ran.counts()), (1, [495, 0, 4]));
        let (rejected, advice) = ran.stderr.split_once("To undo this import").unwrap();
        assert!(advice.ends_with(" --lines 3,77,200,499\n"), "{advice}");
        let told: Vec<_> =
            rejected.lines().map(|line| line.split(": ").take(2).collect::<Vec<_>>().join(" ")).collect();
        assert_eq!(
            told,
            ["line 3 invalid_json", "line 77 invalid_json", "line 200 line_too_long", "line 499 invalid_json"]
        );
        assert_eq!(fake.take_events(), 495);

        let ran = hourmark(&[&common[..], &["--rejects", &rejects]].concat(), b"").await;
        assert_eq!((ran.code, ran.stderr), (1, format!("To undo this import{advice}")));
        let written: Vec<serde_json::Value> = std::fs::read_to_string(&rejects)
            .unwrap()
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        assert_eq!(written.iter().map(|row| row["line"].as_u64().unwrap()).collect::<Vec<_>>(), [3, 77, 200, 499]);
        assert_eq!(written[2]["code"], "line_too_long");
    }
}

#[tokio::test]
async fn more_bad_lines_than_an_answer_lists_by_itself_are_all_told() {
    let fake = Fake::start().await;
    let (send, input) = (["send", "--server", &fake.address, "-o", "json", "--keep-going"], b"x\n".repeat(40_000));
    let ran = hourmark(&send[..5], &input).await;
    assert_eq!((ran.code, ran.counts(), ran.stderr.lines().count()), (1, [0, 0, 0], 1), "one cause: {}", ran.stderr);
    let ran = hourmark(&send, &input).await;
    assert_eq!((ran.code, ran.counts()), (1, [0, 0, 40_000]));
    assert_eq!(ran.stderr.lines().count(), 40_000);
    assert!(ran.stderr.ends_with("line 40000: invalid_json: not JSON\n"));
}

#[tokio::test]
async fn lost_answers_and_busy_or_dead_servers_cost_nothing_and_count_once() {
    for format in ["ndjson", "binary"] {
        let fake = Fake::start().await;
        fake.lose_answers(3);
        fake.refuse(3, 429);
        let servers = format!("{},{}", reserve_address(), fake.address);
        let flags = ["-o", "json", "--body-bytes", "1KiB", "--connections", "3", "--format", format];
        let arguments = [&["send", "--server", &servers], &flags[..]].concat();
        let ran = hourmark(&arguments, events(2000).as_bytes()).await;
        assert_eq!(ran.code, 0, "{}", ran.stderr);
        let [accepted, duplicate, rejected] = ran.counts();
        assert!(duplicate > 0, "no answer was lost");
        assert_eq!((accepted + duplicate, rejected), (2000, 0));
        assert_eq!(fake.take_events(), 2000);
    }
}

#[tokio::test]
async fn a_run_that_failed_midway_goes_on_without_counting_twice() {
    let check = async |format: &str| {
        let fake = Fake::start().await;
        fake.refuse_from(5, 503);
        let input = events(2000);
        let common = ["send", "--server", &fake.address, "-o", "json", "--body-bytes", "1KiB", "--connections", "2"];
        let ran = hourmark(&[&common[..], &["--timeout", "5s", "--format", format]].concat(), input.as_bytes()).await;
        assert_eq!(ran.code, 4, "{}", ran.stderr);
        let sent_before = ran.counts()[0];
        assert!(sent_before > 0 && sent_before < 2000);
        let hint: Vec<_> =
            ran.stderr.lines().find(|line| line.contains("--producer")).unwrap().split_whitespace().collect();

        fake.refuse_from(usize::MAX, 503);
        let again: Vec<&str> = common[..5].iter().chain(&hint).copied().collect();
        let ran = hourmark(&again, input.as_bytes()).await;
        assert_eq!(ran.code, 0, "{}", ran.stderr);
        assert_eq!(ran.counts()[0] + sent_before, 2000);
        assert_eq!(fake.take_events(), 2000);
    };
    tokio::join!(check("ndjson"), check("binary"));
}

#[tokio::test]
async fn a_refusal_for_good_is_not_repeated() {
    let fake = Fake::start().await;
    fake.refuse(1, 413);
    let ran = hourmark(&["send", "--server", &fake.address], events(1).as_bytes()).await;
    assert_eq!(ran.code, 1);
    assert!(ran.stderr.contains("lines 1 to 1 of stdin") && ran.stderr.contains("413"), "{}", ran.stderr);
}

const RESULTS: &[u8] = b"app,time,took_ms,method,route,status\n\
    shop,2026-03-01T10:00:00Z,12.5,GET,/cart/7,200\n\
    shop,2026-03-01T10:00:01Z,9000,GET,/live,101\n\
    shop,soon,1,GET,/,200\n\
    shop,2026-03-01T10:00:02Z,1,GET,/health,200\n\
    bank,2026-03-01T10:09:00Z,30,POST,/pay,503\n";

#[tokio::test]
async fn a_dry_run_shows_the_first_events_and_sends_nothing() {
    let fake = Fake::start().await;
    let dry_run = ["send", "--dry-run", "--server", &fake.address, "--exclude", "/health"];
    let ran = hourmark(&dry_run, RESULTS).await;
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    let document = ran.json();
    let file = &document["files"][0];
    assert!(file["read_as"].as_str().unwrap().starts_with("CSV"), "{file}");
    let first = json!({"line": 2, "timestamp": "2026-03-01T10:00:00.000Z", "app_id": "shop", "route": "GET /cart/{id}",
        "status": 200, "failed": false, "response_time_ms": 12.5});
    assert_eq!(file["events"][0], first);
    let lines =
        |kind: &str| file[kind].as_array().unwrap().iter().map(|row| row["line"].as_u64().unwrap()).collect::<Vec<_>>();
    assert_eq!(["events", "rejected", "left_out"].map(lines), [vec![2, 6], vec![4], vec![3, 5]]);

    let ran = hourmark(&[&dry_run[..], &["-o", "csv"]].concat(), events(500).as_bytes()).await;
    assert_eq!((ran.code, ran.stdout.lines().count()), (0, 11), "{}", ran.stderr);
    assert_eq!(hourmark(&dry_run, &b"Dear all\n".repeat(200)).await.code, 1);
    assert_eq!(fake.take_events(), 0);
}

#[tokio::test]
async fn send_ends_with_what_came_in_and_where_to_see_it() {
    let node = crate::support::single(&[]);
    let server = &node.nodes[0].http;
    let input = [RESULTS, b"late,2261-01-01T00:00:00Z,1,GET,/,500\n".as_slice()].concat();
    let ran = hourmark(&["send", "--server", server, "--exclude", "/health"], &input).await;
    assert_eq!((ran.code, ran.counts()), (1, [2, 0, 2]), "{}", ran.stderr);
    for expected in [
        "2 events of 2 apps (bank, shop) from 2026-03-01T10:00:00Z to 2026-03-01T10:09:00Z; 1 of 2 failed",
        "left out 1 WebSocket connection",
        "left out 1 excluded request",
        format!("http://{server}/#from=2026-03-01T10:00:00Z&to=2026-03-01T10:10:00Z").as_str(),
        "hourmark top --from 2026-03-01T10:00:00Z --to 2026-03-01T11:00:00Z",
        "erase --file - --events 2 --yes --exclude /health",
    ] {
        assert!(ran.stderr.contains(expected), "{expected}: {}", ran.stderr);
    }
    assert_eq!(ran.stderr.matches("left out").count(), 2, "{}", ran.stderr);
}

/// Older versions sent every file in bodies of 1 MiB, and NDJSON as it is.
#[tokio::test]
async fn a_large_file_counts_once_in_large_bodies_and_after_small_ones() {
    let node = crate::support::single(&[]);
    // Blank lines make a file large without the cost of parsing events.
    let padding = format!("{}\n", " ".repeat(1 << 19)).repeat(17);
    let line = |app| crate::support::event(app, "2026-03-01T10:00:00Z", "1");
    let large = |app| {
        file(
            &node.directory,
            app,
            [line(app), padding.clone(), line(app), padding.clone(), line(app)].concat().as_bytes(),
        )
    };
    let send = async |path: &str, flags: &[&str]| {
        let ran = hourmark(&[&["send", path, "--server", &node.nodes[0].http], flags].concat(), b"").await;
        assert_eq!(ran.code, 0, "{}", ran.stderr);
        (ran.counts(), ran.json()["requests"].as_u64().unwrap())
    };
    let new = large("new");
    assert_eq!(send(&new, &[]).await, ([3, 0, 0], 2));
    assert_eq!(send(&new, &[]).await, ([0, 3, 0], 2));
    // A named producer gets small bodies. None of them may be stored under a sequence that the large ones have not used.
    let command = ["send", new.as_str(), "--server", node.nodes[0].http.as_str()];
    let producer = hourmark(&command, b"").await.json()["producer"].as_str().unwrap().to_owned();
    let named = hourmark(&[&command[..], &["--producer", producer.as_str()]].concat(), b"").await;
    assert_eq!((named.code, named.json()["requests"].as_u64()), (1, Some(0)), "{}", named.stderr);
    let old = large("old");
    let (counts, requests) = send(&old, &["--body-bytes", "1MiB", "--format", "ndjson"]).await;
    assert_eq!(counts, [3, 0, 0]);
    assert_eq!(send(&old, &[]).await, ([0, 3, 0], requests));
}

#[tokio::test]
async fn a_document_is_resumed_only_at_the_lines_where_the_failed_run_has_cut_it() {
    let fake = Fake::start().await;
    let sample = |number| format!("<httpSample t=\"5\" ts=\"177235920000{number}\" lb=\"a\"/>\n");
    let input = format!(
        "<?xml version=\"1.0\"?>\n<testResults version=\"1.2\">\n{}</testResults>\n",
        (0..6).map(sample).collect::<String>()
    );
    let common = ["send", "--server", &fake.address];
    let send = async |flags: &[&str]| hourmark(&[&common[..], flags].concat(), input.as_bytes()).await;
    let old = send(&["--producer", "p", "--resume-at", "2", "--body-bytes", "1"]).await;
    assert!(old.code == 2 && old.stderr.contains("older version"), "{}", old.stderr);

    fake.refuse_from(2, 403);
    let failed = send(&["--producer", "p", "--body-bytes", "1", "--connections", "1"]).await;
    fake.refuse_from(usize::MAX, 403);
    let hint = failed.stderr.lines().find(|line| line.contains("--cuts")).unwrap();
    let resumed = send(&hint.split_whitespace().collect::<Vec<_>>()).await;
    assert_eq!((failed.counts()[0], resumed.counts()[0], fake.take_events()), (2, 4, 6), "{}", resumed.stderr);
}
