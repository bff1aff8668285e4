//! What can happen to one process and its targets. The stories are [scripts](super::script).

use super::generator::view::View;
use super::node::Counted;
use super::scene::{BEGIN_MS, INTERVAL_MS, MINUTE_MS, Scene};
use super::script::play;

/// Reads a script live, as history, and with the end of the history after each of its first four scrapes.
fn read_in_all_ways(script: &'static str) -> Vec<(String, Scene, Counted)> {
    let read = |way: &str, start_ms, added_ms: Option<u64>| {
        let scene = play(script.split_whitespace(), start_ms);
        let counted = scene.read(View::Replica(0), added_ms.unwrap_or(scene.end_ms));
        (way.to_owned(), scene, counted)
    };
    let mut results = vec![read("live", BEGIN_MS, Some(BEGIN_MS)), read("as history", BEGIN_MS, None)];
    let live_from_ms = BEGIN_MS + 2 * MINUTE_MS;
    for scrapes in 1..=4 {
        let way = format!("with {scrapes} scrapes of history");
        results.push(read(&way, live_from_ms - scrapes * INTERVAL_MS - 5000, Some(live_from_ms + MINUTE_MS)));
    }
    results
}

/// Reports all stories and ways of reading for which `holds` fails. It gets the result, and the requests and errors that were served.
#[track_caller]
fn check(scripts: &[&'static str], holds: impl Fn(Counted, [u64; 2]) -> bool) {
    let mut failures = Vec::new();
    for script in scripts {
        for (way, Scene { served, .. }, counted) in read_in_all_ways(script) {
            if !holds(counted, served) {
                failures.push(format!("`{script}` {way}: {counted:?} of {served:?}"));
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[track_caller]
fn assert_exact(scripts: &[&'static str]) {
    check(scripts, |counted, served| counted == Counted::exactly(served));
}

/// Checks that all but the `doubtful` requests count, and that any of these which do not count are recorded as lost.
#[track_caller]
fn assert_loses_at_most(doubtful: u64, scripts: &[&'static str]) {
    check(scripts, |Counted { requests: [count, errors], lost }, [served, failed]| {
        (served - doubtful..=served).contains(&count) && count + lost >= served && errors <= failed
    });
}

#[test]
fn the_first_error_of_a_process_counts() {
    assert_exact(&["200*900 . 200*9 500*1 . 500*1 .", "200*900 . . 500*300 . 500*1 ."]);
}

#[test]
fn a_restarted_process_counts_in_full() {
    assert_exact(&[
        "200*900 500*2 . restart 200*30 . 500*1 .",
        // Higher counts hide the restart.
        "200*10 500*2 . restart 200*150 500*3 .",
        // Only a bucket shows it.
        "200*100 . restart bucket:1 200*120 .",
        "200*900 . restart 200*300 . restart 200*20 . 200*5 .",
    ]);
}

#[test]
fn a_restart_without_a_start_time_counts_if_the_counts_halve() {
    assert_exact(&[
        "no-start 200*90 500*2 . 200*900 . restart 200*30 . 500*3 .",
        "no-start 200*40 . 200*70 . 200*70 . restart 200*15 . 200*10 . outage 200*280 . restart 200*16 .",
    ]);
}

#[test]
fn the_restart_of_a_sidecar_is_no_restart() {
    assert_exact(&["200*900 . sidecar-restart 200*10 . 200*10 ."]);
}

#[test]
fn a_start_time_that_shifts_by_a_second_is_no_restart() {
    assert_exact(&["200*500 . 200*5 jitter 200*5 . 200*600 jitter 200*5 .", "200*5 jitter 200*50 . 200*500 jitter"]);
}

#[test]
fn the_next_scrape_heals_a_gap() {
    assert_exact(&[
        "200*500 . 200*5 missed 500*1 missed 200*5 .",
        "200*500 . outage 200*800 500*1 . 200*1 .",
        "200*50 . outage 200*10 . 200*1 .",
    ]);
}

#[test]
fn the_next_whole_scrape_heals_a_partial_one() {
    assert_exact(&[
        "200*5 500*300 . 500*1 without:500 200*1 500*1 .",
        "200*500 . 200*5 without:_sum 200*5 .",
        "200*500 . bucket:1 200*5 without:0.25 200*5 .",
        "200*500 . 200*5 without:+Inf 200*5 .",
        "200*500 . 200*5 without:up 200*5 .",
        "200*500 . 200*5 without:start_time_seconds 200*5 .",
        "200*50 . 200*5 without:start_time_seconds 200*5 .",
        "200*500 . restart 200*5 without:start_time_seconds 200*5 .",
    ]);
}

#[test]
fn a_process_does_not_count_again_after_a_day_without_scrapes() {
    // Reading it live takes a day of polls, so the other ways are left out.
    let scene = play("200*50 . day-off 200*10 .".split(' '), BEGIN_MS);
    for added_ms in [BEGIN_MS, scene.end_ms] {
        assert_eq!(scene.read(View::Replica(0), added_ms), Counted::exactly(scene.served));
    }
}

#[test]
fn a_last_bucket_that_dips_as_with_micrometer_loses_nothing() {
    assert_exact(&["bucket:2 200*1 bucket:0 200*500 . 200*700 dip 200*700 . 200*700 dip 200*700 dip 200*5 ."]);
}

#[test]
fn a_target_with_other_labels_continues() {
    assert_exact(&[
        "200*500 . targets:job=a,zone=eu 200*5 . 200*5 .",
        "200*500 . targets:job=b 200*5 . 200*5 . 200*5 . 200*5 .",
    ]);
}

#[test]
fn a_renamed_job_continues_under_the_name_of_its_new_app() {
    assert_exact(&["targets:job=a,app= 200*500 . targets:job=b,app= 200*5 . 200*5 . 200*5 . 200*5 ."]);
}

#[test]
fn two_jobs_of_one_app_count_a_process_once() {
    assert_exact(&[
        "targets:job=b;job=a 200*500 . 200*5 500*1 . 200*5 .",
        "targets:job=b;job=a 200*9 . 200*170 . . restart 200*11 . .",
    ]);
}

#[test]
fn two_jobs_that_name_different_apps_count_a_process_once() {
    assert_exact(&[
        "targets:job=b,app=;job=a,app= 200*500 . 200*5 500*1 . 200*5 .",
        "targets:job=b,app=;job=a,app= 200*9 . 200*170 . . restart 200*11 . .",
    ]);
}

#[test]
fn one_of_two_replicas_can_stop() {
    assert_exact(&[
        "no-start targets:job=a,replica=1;job=a,replica=2 200*50 . 200*500 . targets:job=a,replica=2 200*5 . . 200*5 .",
    ]);
}

#[test]
fn the_lifetime_of_an_old_process_is_lost_rather_than_counted_at_its_first_scrape() {
    check(&["no-start 200*5000 . 200*7 ."], |counted, _| counted == Counted { requests: [7, 0], lost: 5000 });
    // No sample says how many of these requests are from before the history, so any share of them may be lost.
    check(&["old 200*5000 . 200*7 ."], |counted, _| counted.requests == [7, 0] && (1..=5000).contains(&counted.lost));
}

#[test]
fn a_renamed_series_does_not_count_again() {
    assert_loses_at_most(0, &["200*5000 . rename:/basket . 200*7 ."]);
    assert_loses_at_most(3, &["200*5000 . rename:/basket 200*3 . 200*7 ."]);
}

#[test]
fn a_small_fall_without_a_start_time_is_recorded_as_a_loss() {
    assert_loses_at_most(87, &["no-start 200*100 . restart 200*80 . 200*7 ."]);
}
