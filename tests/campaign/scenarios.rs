//! Checks that fixed bugs stay fixed, and that scenarios pass and reach the situations that they are written for.

use crate::command::{simulate, text};
use crate::for_each_in_parallel;
use std::path::Path;

/// Every file in `simulation/regressions` is a plan that failed before a bug was fixed.
#[test]
fn fixed_bugs_stay_fixed() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("simulation/regressions");
    let paths: Vec<_> = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(paths.len() >= 10, "{} regressions are left", paths.len());
    for_each_in_parallel(&paths, |path| {
        let ran = simulate(&["--schedule", path.to_str().unwrap()]);
        assert!(ran.status.success(), "{}: {}{}", path.display(), text(&ran.stdout), text(&ran.stderr));
    });
}

#[test]
fn new_nodes_join_the_real_cluster_while_the_first_node_lacks_its_disk() {
    assert_reaches("disk-not-mounted", &["joined_beside_empty_node"]);
}

#[test]
fn a_run_with_keys_and_tls_reaches_what_it_is_about_and_can_be_repeated() {
    let run = || text(&simulate(&["--scenario", "bad-certificates", "--seed", "2", "-o", "json"]).stdout);
    let (once, again) = (run(), run());
    assert_eq!(once, again);
    for expected in ["\"violated\":null", "plain_text_ended", "certificate_replaced", "key_removed", "over_quota"] {
        assert!(once.contains(expected), "{expected} in {once}");
    }
}

#[test]
fn late_replies_from_a_reverted_log_lose_no_events() {
    // Most seeds reach both situations, but a change to the product changes which ones do.
    let is_reached = (1..=10).any(|seed| {
        let ran = simulate(&["--scenario", "log-reverts", "--seed", &seed.to_string(), "-o", "json"]);
        let report = text(&ran.stdout);
        assert!(ran.status.success(), "{report}{}", text(&ran.stderr));
        report.contains("late_reply_from_reverted_log") && report.contains("body_was_duplicate")
    });
    assert!(is_reached, "no seed of log-reverts reaches its situations");
}

#[test]
fn minutes_expire_under_faults_by_retention_and_by_disk_budget() {
    // Odd seeds shorten the retention, and even seeds set a budget.
    for_each_in_parallel(&["1", "2"], |seed| {
        let ran = simulate(&["--scenario", "minutes-expire", "--seed", seed, "-o", "json"]);
        let report = text(&ran.stdout);
        assert!(ran.status.success(), "{report}{}", text(&ran.stderr));
        assert!(report.contains("minutes_expired"), "{report}");
    });
}

#[test]
fn retried_otlp_exports_count_once() {
    // Nearly every seed reaches the situation, but a change to the product changes which ones do.
    let is_reached = (1..=10).any(|seed| {
        let ran = simulate(&["--scenario", "otlp-retries", "--seed", &seed.to_string(), "-o", "json"]);
        let report = text(&ran.stdout);
        assert!(ran.status.success(), "{report}{}", text(&ran.stderr));
        report.contains("export_retried")
    });
    assert!(is_reached, "no seed of otlp-retries retries an export");
}

/// Runs seeds, which must all pass, until they have together reached these situations.
fn assert_reaches(scenario: &str, situations: &[&str]) {
    let mut missing = situations.to_vec();
    let is_reached = (1..=10).any(|seed| {
        let ran = simulate(&["--scenario", scenario, "--seed", &seed.to_string(), "-o", "json"]);
        let report = text(&ran.stdout);
        assert!(ran.status.success(), "{report}{}", text(&ran.stderr));
        missing.retain(|situation| !report.contains(*situation));
        missing.is_empty()
    });
    assert!(is_reached, "no seed of {scenario} reaches {missing:?}");
}

#[test]
fn an_impatient_operator_loses_nothing() {
    assert_reaches("impatient-operator", &["removed_node_switched_off", "source_fenced"]);
}

#[test]
fn bodies_count_once_across_a_sleep_with_wrong_clocks() {
    assert_reaches("sleep-with-wrong-clock", &["body_repeated_after_sleep", "slept_with_lead", "export_retried"]);
    assert_reaches("clocks-stay-behind", &["most_clocks_behind", "body_was_duplicate"]);
}

#[test]
fn retried_kafka_batches_count_once() {
    assert_reaches("kafka-retries", &["kafka_batch_retried", "kafka_batch_moved", "kafka_sequence_wrapped"]);
}

#[test]
fn a_source_counts_each_committed_record_once() {
    let situations = [
        "records_fetched_again",
        "aborted_transaction_skipped",
        "added_partition_read",
        "source_retried",
        "source_resumed",
        "source_moved",
    ];
    assert_reaches("source-restarts", &situations);
}

#[test]
fn a_prometheus_source_counts_each_scraped_request_once() {
    let situations = [
        "prometheus_down",
        "query_too_large",
        "result_incomplete",
        "import_paused",
        "source_added_again",
        "scraped_app_erased",
        "source_retried",
        "source_moved",
    ];
    assert_reaches("prometheus-restarts", &situations);
}

#[test]
fn no_notification_is_lost_with_the_evaluator() {
    assert_reaches("evaluator-lost", &["delivery_failed", "delivery_repeated", "delivery_interrupted"]);
}

#[test]
fn long_outages_hide_no_failure_and_page_for_no_healthy_app() {
    assert_reaches("pager", &["notice_delivered", "caller_acknowledged", "worse_during_mute"]);
}

#[test]
fn a_restored_cluster_counts_each_event_once() {
    // Seeds 1 to 3 back up the running cluster, all disks and one disk.
    let situations =
        ["backup_restored", "all_disks_copied", "one_disk_copied", "restore_interrupted", "request_partly_restored"];
    assert_reaches("backup-and-restore", &situations);
}

#[test]
fn neither_full_disks_nor_damaged_files_leave_a_cluster_stuck() {
    assert_reaches("disks-stay-full", &["erased_on_full_disk", "writes_resumed"]);
    assert_reaches("files-stay-damaged", &["served_beside_damage", "damaged_file_put_back"]);
}

#[test]
fn an_erased_name_is_counted_in_every_store_and_leaves_it() {
    assert_reaches("forgetting", &["name_outside_rollups"]);
}

#[test]
fn a_connected_majority_serves_during_lasting_faults() {
    let ran = simulate(&["--scenario", "liveness", "--seed", "1..4"]);
    assert!(ran.status.success(), "{}{}", text(&ran.stdout), text(&ran.stderr));
}
