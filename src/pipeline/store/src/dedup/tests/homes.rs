//! Bodies with homes of their own, and the handover from the shared home.

use super::*;
use bodies::{GENERATION_REQUESTS, REQUESTS_MIN};

impl Log {
    pub(super) fn send_homed(&mut self, hash: u64) -> DedupResult {
        self.send(RequestKey::HomedBody { home: 5, hash: 0 }.into_stored().0.as_str(), hash, 0)
    }

    fn look_up(&mut self, hash: u64) -> DedupResult {
        self.send(RequestKey::Handover { hash }.into_stored().0.as_str(), hash, 0)
    }
}

#[test]
fn a_body_is_recognised_for_two_hours_and_after_an_outage_but_not_after_a_day() {
    let mut log = Log::new();
    log.now_ms += HOUR_MS - 1;
    assert_eq!([log.send_homed(9), log.send_body(8)], [Accepted; 2]);
    for hour in 1..=2 {
        log.now_ms += HOUR_MS;
        assert_eq!([100 + hour, 9, 8].map(|hash| log.send_homed(hash)), [Accepted, repeat(1), repeat(2)]);
    }
    log.now_ms += 1;
    assert_eq!([200, 9, 8].map(|hash| log.send_homed(hash)), [Accepted; 3]);
    log.now_ms += 23 * HOUR_MS;
    assert_eq!([201, 200].map(|hash| log.send_homed(hash)), [Accepted, repeat(9)]);
    log.now_ms += HOUR_MS;
    assert_eq!(log.send_homed(200), Accepted);
}

#[test]
fn a_body_outlasts_600_000_others_in_bounded_space_and_only_new_pages_are_written() {
    let mut log = Log::new();
    let producer = RequestKey::HomedBody { home: 5, hash: 0 }.into_stored().0;
    let total = (REQUESTS_MIN + GENERATION_REQUESTS + 512) as u64;
    for number in 0..total / 512 {
        log.now_ms += 1000;
        let parts = (number * 512..(number + 1) * 512).map(|hash| Some(identity(producer.as_str(), hash, 0)));
        assert_eq!(log.entry(7, number, parts.collect()).acceptance(), Acceptance::All);
    }
    assert_eq!(log.identities.bodies.horizon(log.now_ms).as_secs(), REQUESTS_MIN as u64 / 512);
    log.identities.bodies.pages.take_dirty();
    assert_eq!(log.send_homed(total - 600_001), repeat((total - 600_001) / 512 + 1));
    assert_eq!([0, 1, 2].map(|hash| log.send_homed(hash)), [Accepted; 3], "the oldest generation is gone");
    assert_eq!(log.identities.bodies.pages.dirty(), 1);
}

#[test]
fn a_lookup_closes_the_shared_home_which_is_needed_for_two_more_hours() {
    assert_eq!(Log::new().look_up(1), Reused, "it never had a request");
    let mut log = Log::new();
    assert_eq!(log.send_body(1), Accepted);
    assert_eq!([log.look_up(2), log.send_homed(2), log.look_up(2)], [Accepted; 3]);
    assert_eq!([log.send_body(2), log.send_body(1)], [TableFull, repeat(1)]);
    log.now_ms += 3 * HOUR_MS - 1;
    assert_eq!([log.look_up(1), log.look_up(3)], [repeat(1), Accepted]);
    log.now_ms += 1;
    assert_eq!(log.look_up(3), Reused);
}
