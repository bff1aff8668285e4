//! Wrong clocks in a log with clock marks.

use super::*;
use hourmark_model::format::ClockMark;

const YEAR_MS: u64 = 365 * 24 * HOUR_MS;

impl Log {
    pub(super) fn mark(&mut self, reached_ms: u64, latest_ms: u64, is_certain: bool) {
        self.offset += 1;
        self.identities.mark_time(self.offset, ClockMark { reached_ms, latest_ms, is_certain, is_revocable: true });
    }

    /// Sends a body and a producer's request, and returns whether they were new. Other producers then push out whoever is idle.
    fn send_both(&mut self, number: u64) -> [bool; 2] {
        let results = [self.send_homed(number), self.send(&format!("pod-{number}"), 0, 0)];
        for other in 0..5 {
            self.send(&format!("other-{other}"), self.offset, 0);
        }
        results.map(|result| result == Accepted)
    }
}

#[test]
fn no_stamp_makes_a_request_age() {
    let mut log = Log::new();
    let now_ms = log.now_ms;
    log.mark(now_ms, now_ms, true);
    assert_eq!(log.send_both(1), [true; 2]);
    for (hash, ahead_ms) in (2..).zip([2 * HOUR_MS, 5 * HOUR_MS, 48 * HOUR_MS, YEAR_MS]) {
        log.now_ms = now_ms + ahead_ms;
        assert_eq!(log.send_homed(hash), Accepted);
        assert_eq!(log.send_both(1), [false; 2], "{ahead_ms} ms ahead");
    }
}

#[test]
fn a_request_with_an_early_stamp_is_not_old_when_the_time_is_confirmed() {
    let mut log = Log::new();
    let true_ms = log.now_ms + YEAR_MS;
    log.mark(log.now_ms, true_ms, false);
    assert_eq!(log.send_both(1), [true; 2]);
    log.mark(true_ms, true_ms, true);
    assert_eq!(log.send_both(1), [false; 2]);
}

#[test]
fn requests_from_the_future_are_remembered_for_their_whole_period_after_the_correction_and_no_longer() {
    let mut log = Log::new();
    let now_ms = log.now_ms;
    log.now_ms += YEAR_MS;
    assert_eq!(log.send_both(1), [true; 2]);

    log.now_ms = now_ms;
    log.mark(now_ms, now_ms, false);
    assert_eq!(log.identities.clock.stamp_ms, now_ms + YEAR_MS, "this node's clock may be behind");
    log.mark(now_ms, now_ms, true);
    assert_eq!(log.identities.clock.latest_ms(), now_ms);
    assert_eq!(log.send_homed(2), Accepted);

    log.mark(now_ms + 23 * HOUR_MS, now_ms + 23 * HOUR_MS, true);
    assert_eq!([log.send_homed(1), log.send_homed(2)].map(|result| result == Accepted), [false; 2]);
    assert!(log.identities.usage().producers > 0);
    log.mark(now_ms + 25 * HOUR_MS, now_ms + 25 * HOUR_MS, true);
    assert_eq!(log.identities.usage().producers, 0);
    assert_eq!(log.send_homed(1), Accepted);
}

#[test]
fn clocks_that_are_behind_make_no_request_older_however_long_they_run_and_however_they_are_repaired() {
    for errors_in_hours in [&[3][..], &[72], &[490_000], &[490_000, 72], &[72, 40, 10]] {
        for running_minutes in [0, 5, 600] {
            let mut log = Log::new();
            let mut true_ms = 500_000 * HOUR_MS;
            log.now_ms = true_ms;
            log.mark(true_ms, true_ms, true);
            assert_eq!(log.send_both(1), [true; 2]);
            // The machines were off for a month, which must not count for the requests that arrive after it.
            true_ms += if errors_in_hours == [490_000] { 720 * HOUR_MS } else { 0 };
            for error_ms in errors_in_hours.iter().map(|hours| hours * HOUR_MS) {
                for _ in 0..=running_minutes / errors_in_hours.len() / 5 {
                    true_ms += 4 * 60_000;
                    log.now_ms = true_ms - error_ms;
                    log.mark(log.now_ms, log.now_ms, true);
                }
                log.send_both(2);
            }

            log.now_ms = true_ms;
            log.mark(true_ms, true_ms, true);
            assert_eq!([log.send_both(1), log.send_both(2)], [[false; 2]; 2], "{errors_in_hours:?}, {running_minutes}");
            // Only an exact repair ends the lead. Running time counts in any case.
            let is_exact = matches!(errors_in_hours, [3] | [72]);
            assert_eq!(log.identities.clock.step_ms_max().is_none(), is_exact, "{errors_in_hours:?}");
            for time_ms in (true_ms..=true_ms + 26 * HOUR_MS).step_by(5 * 60_000) {
                log.mark(time_ms, time_ms, true);
            }
            assert_eq!(log.send_homed(1), Accepted, "time counts again");
        }
    }
}

#[test]
fn a_single_clock_that_is_ahead_does_not_use_up_the_lead() {
    let mut log = Log::new();
    let true_ms = log.now_ms;
    log.mark(true_ms, true_ms, true);
    log.send_both(1);
    let behind_ms = true_ms - 72 * HOUR_MS;
    log.mark(behind_ms, behind_ms, true);
    log.mark(behind_ms, true_ms + YEAR_MS, true);
    log.mark(behind_ms, behind_ms, true);
    log.mark(true_ms, true_ms, true);
    assert_eq!(log.send_both(1), [false; 2]);
}

#[test]
fn a_short_error_is_repaired_in_a_log_that_was_once_years_ahead() {
    let mut log = Log::new();
    let true_ms = log.now_ms;
    for time_ms in [true_ms + 10 * YEAR_MS, true_ms] {
        log.mark(time_ms, time_ms, true);
    }
    log.send_both(1);
    for time_ms in [true_ms - 72 * HOUR_MS, true_ms] {
        log.mark(time_ms, time_ms, true);
    }
    assert_eq!(log.send_both(1), [false; 2]);
}

#[test]
fn downtimes_while_the_clocks_are_behind_do_not_hide_their_repair() {
    for downtimes in [&[36, 36][..], &[80], &[8, 100, 30]] {
        let mut log = Log::new();
        let error_ms = 72 * HOUR_MS;
        log.mark(log.now_ms, log.now_ms, true);
        log.now_ms -= error_ms;
        for hours in [0].iter().chain(downtimes) {
            log.now_ms += hours * HOUR_MS;
            log.mark(log.now_ms, log.now_ms, true);
        }
        log.send_both(1);
        log.now_ms += error_ms;
        log.mark(log.now_ms, log.now_ms, true);
        assert_eq!(log.send_both(1), [false; 2], "{downtimes:?}");
    }
}
