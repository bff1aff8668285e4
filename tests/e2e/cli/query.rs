//! `hourmark query` and `hourmark export`.

use super::fake::Fake;
use super::{file, hourmark};

#[tokio::test]
async fn query_pages_through_hours_and_merges_days_on_the_server() {
    let fake = Fake::start().await;
    let common = ["query", "check out/1", "--server", &fake.address];
    let ran = hourmark(&[&common[..], &["-o", "csv"]].concat(), b"").await;
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    let hours: Vec<_> = ran.stdout.lines().skip(1).map(|line| &line[..13]).collect();
    assert_eq!(hours, ["2026-11-22T22", "2026-11-22T23", "2026-11-23T00"]);

    let ran = hourmark(&[&common[..], &["--step", "day", "--from", "2026-11-22T22"]].concat(), b"").await;
    let ranges: Vec<_> = ran.json()["days"].as_array().unwrap().iter().map(|day| day["asked"].clone()).collect();
    assert_eq!(ranges, ["2026-11-22T22..2026-11-23", "2026-11-23..2026-11-24"]);

    let range = ["--step", "day", "--from", "2026-11-01", "--to", "2026-12-01T00:00:00Z"];
    let ran = hourmark(&[&common[..], &range].concat(), b"").await;
    let ranges: Vec<_> = ran.json()["days"].as_array().unwrap().iter().map(|day| day["asked"].clone()).collect();
    assert_eq!(ranges, ["2026-11-22..2026-11-23", "2026-11-23..2026-11-24"], "no day is longer than a day");

    let ran = hourmark(&[&common[..], &["--step", "total", "--to", "2026-11-23"]].concat(), b"").await;
    assert_eq!(ran.json()["asked"], "..2026-11-23");
}

#[tokio::test]
async fn query_says_what_is_not_there_and_exits_with_3() {
    let fake = Fake::start().await;
    for (app, part) in [("nobody", "no app"), ("idle", "no events for app \"idle\" until 2026-11-22")] {
        let ran = hourmark(&["query", app, "--to", "2026-11-22", "--server", &fake.address], b"").await;
        assert_eq!((ran.code, ran.stdout.as_str()), (3, ""));
        assert!(ran.stderr.contains(part), "{}", ran.stderr);
    }
}

#[tokio::test]
async fn an_export_that_breaks_off_fails_and_leaves_the_file_as_it_was() {
    let fake = Fake::start().await;
    let directory = tempfile::tempdir().unwrap();
    let path = file(&directory, "apps.csv", b"earlier");
    for target in [path.as_str(), "-"] {
        let ran = hourmark(&["export", target, "--server", &fake.address], b"").await;
        assert!(ran.code == 4 && ran.stderr.contains("is incomplete"), "{}", ran.stderr);
    }
    assert_eq!(std::fs::read_to_string(&path).unwrap(), "earlier");
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
}
