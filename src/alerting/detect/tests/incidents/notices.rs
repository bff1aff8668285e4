//! Outages of the cluster and of telemetry give one notice, and hide no app's own outage.

use super::START;
use futures::FutureExt as _;
use hourmark_detect::{Closure, Ending, Evaluator, IncidentView, Known, Notice, Round};
use hourmark_detect_testing::Memory;
use hourmark_model::domain::{AppId, EventTime, Minute, Outcome, ResponseTime};
use std::ops::Range;

const ALL: Range<u64> = 0..10;
const NONE: Range<u64> = 0..0;

/// Ten apps. The first five send an event every second, and the others every five seconds.
struct Fleet {
    memory: Memory,
    known: Known,
    second: u64,
}

impl Fleet {
    /// Runs a round every 20 seconds. The apps export each finished minute `delay` seconds after its end, until the second `end`.
    fn run_with_exports(&mut self, seconds: u64, delay: u64, sent: &mut u64, end: u64) {
        for _ in 0..seconds / 20 {
            let exported = ((self.second + 20 - delay) / 60 * 60).clamp(*sent, end);
            self.send(*sent..exported, ALL);
            *sent = exported;
            self.run(20, 0..0);
        }
    }

    fn new(second_of_minute: u64) -> Fleet {
        let known = Known { has_receivers: true, ..Known::default() };
        let mut fleet = Fleet { memory: Memory::default(), known, second: u64::from(START) * 60 + second_of_minute };
        fleet.send(fleet.second - 3600..fleet.second, ALL);
        fleet.run(60, ALL);
        fleet
    }

    fn send(&mut self, seconds: Range<u64>, apps: Range<u64>) {
        for app in apps {
            let name = AppId::new(&format!("app-{app}")).unwrap();
            for second in seconds.clone().filter(|second| app < 5 || second % 5 == 0) {
                let minute = Minute::at(EventTime(second * 1000));
                self.memory.record(&name, minute, None, &[], ResponseTime(1_000_000), Outcome::new(Some(200), None));
            }
        }
    }

    /// Runs a round every 20 seconds, while these apps send events.
    fn run(&mut self, seconds: u64, apps: Range<u64>) {
        for _ in 0..seconds / 20 {
            self.send(self.second..self.second + 20, apps.clone());
            self.second += 20;
            let round = Evaluator::default().round(&self.memory, self.now(), &self.known).now_or_never();
            self.record(round.unwrap().unwrap());
        }
    }

    /// Runs rounds that cannot read a partition. No app is in it, but it holds up their senders.
    fn run_without_leader(&mut self, seconds: u64) {
        for _ in 0..seconds / 20 {
            self.second += 20;
            self.record(Round::of_notices(vec![Notice::Partitions(vec![1])], self.now(), &self.known));
        }
    }

    fn record(&mut self, round: Round) {
        self.known.watch = round.watch;
        for change in round.changes {
            self.known.incidents.retain(|incident| incident.id != change.incident().id);
            self.known.incidents.push(change.incident().clone());
        }
    }

    fn now(&self) -> EventTime {
        EventTime(self.second * 1000)
    }

    /// Returns the incidents that receivers get, sorted.
    fn pages(&self) -> Vec<String> {
        let views = self.known.incidents.iter().map(IncidentView::from).filter(|view| view.part_of.is_none());
        let name =
            |view: IncidentView| view.notice.unwrap_or(view.finding.app_id) + view.until.map_or("", |_| " closed");
        let mut pages: Vec<String> = views.map(name).collect();
        pages.sort();
        pages
    }
}

#[test]
fn an_outage_of_the_cluster_is_one_notice_whether_senders_retry_or_not() {
    for (down, is_resent) in [(110, true), (110, false), (600, true), (600, false)] {
        let mut fleet = Fleet::new(17);
        let began = fleet.second;
        fleet.second += down;
        fleet.run(100, NONE);
        assert_eq!(fleet.pages(), ["interrupted"]);
        fleet.send(began..fleet.second, if is_resent { 1..10 } else { NONE });
        fleet.run(900, 1..10);
        assert_eq!(fleet.pages(), ["app-0", "interrupted closed"], "{down} s, resent: {is_resent}");
    }
}

#[test]
fn a_partition_is_one_notice_if_it_stays_down_or_flaps() {
    let mut fleet = Fleet::new(0);
    fleet.run_without_leader(40);
    fleet.run(400, ALL);
    assert!(fleet.pages().is_empty());
    for _ in 0..3 {
        fleet.run_without_leader(120);
        fleet.run(60, NONE);
        assert_eq!(fleet.pages(), ["partitions_unchecked"]);
    }
    fleet.run(600, ALL);
    assert_eq!(fleet.pages(), ["partitions_unchecked closed"]);
}

#[test]
fn short_outages_in_a_row_are_a_notice_because_they_hide_silences() {
    for is_whole_cluster in [true, false] {
        let mut fleet = Fleet::new(0);
        for _ in 0..4 {
            if is_whole_cluster {
                fleet.second += 40
            } else {
                fleet.run_without_leader(40)
            }
            fleet.run(160, 1..10);
        }
        assert_eq!(fleet.pages(), ["unstable"]);
        fleet.run(400, 1..10);
        assert_eq!(fleet.pages(), ["app-0", "unstable closed"]);
    }
}

#[test]
fn single_failed_rounds_neither_page_nor_delay_a_page() {
    let mut fleet = Fleet::new(0);
    fleet.run_without_leader(20);
    fleet.run(100, 1..10);
    fleet.run_without_leader(20);
    assert_eq!(fleet.pages(), ["app-0"]);
}

#[test]
fn a_dismissed_notice_does_not_return() {
    let mut fleet = Fleet::new(0);
    fleet.run_without_leader(120);
    let closed = fleet.now();
    fleet.known.incidents[0].closure = Some(Closure { end: Minute::at(closed), closed, ending: Ending::Dismissed });
    fleet.run_without_leader(600);
    assert_eq!(fleet.pages(), ["partitions_unchecked closed"]);
}

#[test]
fn a_restored_cluster_waits_for_its_senders() {
    let mut fleet = Fleet::new(0);
    fleet.known.is_restored = true;
    fleet.run(600, NONE);
    fleet.run(60, 1..10);
    fleet.known.is_restored = false;
    fleet.run(600, 1..10);
    assert_eq!(fleet.pages(), ["app-0"]);
}

#[test]
fn the_silence_of_most_apps_is_one_page_and_an_app_that_stays_silent_is_another() {
    for (second, silence, is_resent) in [(0, 300, false), (7, 300, true), (33, 600, false), (58, 3 * 3600, false)] {
        let mut fleet = Fleet::new(second);
        let began = fleet.second;
        fleet.run(120, 9..10);
        assert_eq!(fleet.pages(), ["no_telemetry"], "from second {second}");
        fleet.run(silence, 9..10);
        assert_eq!(fleet.pages(), ["no_telemetry"], "from second {second}");
        fleet.send(began..fleet.second, if is_resent { 2..9 } else { NONE });
        fleet.run(60, 2..10);
        for seconds in [360, 900] {
            fleet.run(seconds, 1..10);
            assert_eq!(fleet.pages(), ["app-0", "no_telemetry closed"], "from second {second}");
        }
    }
}

#[test]
fn an_import_that_catches_up_slowly_leaves_no_incident() {
    for behind in [300, 2400] {
        let mut fleet = Fleet::new(7);
        fleet.known.has_receivers = false;
        let began = fleet.second;
        fleet.run(behind, NONE);
        assert_eq!(fleet.pages(), ["no_telemetry"]);
        fleet.send(began..fleet.second, ALL);
        fleet.run(100, ALL);
        let endings =
            Vec::from_iter(fleet.known.incidents.iter().map(|incident| incident.closure.map(|closure| closure.ending)));
        assert_eq!(endings, [Some(Ending::Withdrawn); 11]);
    }
}

#[test]
fn a_minority_of_silent_apps_pages_for_each_without_delay() {
    let mut fleet = Fleet::new(7);
    fleet.run(100, 3..10);
    assert_eq!(fleet.pages(), ["app-0", "app-1", "app-2"]);
}

#[test]
fn late_exports_of_histograms_open_nothing_and_missing_ones_do() {
    let mut false_alarms_without_waiting = 0;
    for (second_of_minute, delay) in [(0, 47), (7, 38), (13, 59), (13, 100)] {
        let run = |has_histograms| {
            let mut fleet = Fleet::new(second_of_minute);
            fleet.memory.has_histograms = has_histograms;
            let (mut sent, end) = (fleet.second, fleet.second + 600);
            fleet.run_with_exports(600, delay, &mut sent, end);
            (fleet, sent)
        };
        false_alarms_without_waiting += run(false).0.known.incidents.len();
        let (mut fleet, mut sent) = run(true);
        assert_eq!(fleet.pages(), [""; 0], "{delay} s late");
        let end = sent;
        fleet.run_with_exports(240, delay, &mut sent, end);
        assert_eq!(fleet.pages(), ["no_telemetry"]);
    }
    assert!(false_alarms_without_waiting > 0);
}

#[test]
fn a_source_that_is_stuck_opens_nothing_and_one_that_reads_on_shows_a_silence() {
    for (is_stuck, pages) in [(true, vec![]), (false, vec!["app-0"])] {
        let mut fleet = Fleet::new(7);
        fleet.memory.has_histograms = true;
        let began = fleet.second;
        for _ in 0..20 {
            let read_until = if is_stuck { began } else { fleet.second - 30 };
            fleet.memory.read_until = Some(hourmark_model::domain::EventTime(read_until * 1000));
            fleet.run(60, if is_stuck { NONE } else { 1..10 });
        }
        assert_eq!(fleet.pages(), pages);
    }
}

#[test]
fn a_source_that_gets_stuck_leaves_the_numbers_of_missing_traffic_as_they_are() {
    let mut fleet = Fleet::new(7);
    fleet.memory.has_histograms = true;
    fleet.run(600, 1..10);
    let reading = |fleet: &Fleet| Vec::from_iter(fleet.known.incidents.iter().map(|incident| incident.finding.clone()));
    let before = reading(&fleet);
    assert_eq!(fleet.pages(), ["app-0"]);
    fleet.memory.read_until = Some(EventTime((fleet.second - 200) * 1000));
    fleet.run(1800, 1..10);
    assert_eq!(reading(&fleet), before);
}
