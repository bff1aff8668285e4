//! Tracks how far the log's reader on the leader is behind, and which appends have to wait for the reader. Pure.
//!
//! A query waits until the reader has read everything that was acknowledged before the query, so this backlog must be short. The backlog's
//! limit is the number of bytes that the reader has read in the last [`WINDOW`], because the cost of a byte varies too much for a fixed
//! limit.
//!
//! - Bulk appends wait while the backlog exceeds the limit, however long that takes. While queries arrive, their limit is much lower.
//! - Live appends count only their own bytes against the limit, so they never wait because of bulk appends. Above the limit, live appends
//!   slow down, but never stop.
//! - The limit is at most a quarter of a log segment. On a full disk, the last segment is reserved for what the reader writes about the
//!   backlog, and only after that can older segments be purged.

use cluster_base::{Offset, ReaderPosition};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// The backlog may be as large as what the reader has read in this time. A query should wait at most one second, and this is half of that
/// time, because live appends can add as much again.
const WINDOW: Duration = Duration::from_millis(500);
/// The reader's progress is remembered in steps of this length, which bounds the number of steps.
const STEP: Duration = Duration::from_millis(20);
/// The lowest limit, which applies when the reader has read little, as after a quiet time. This is some 150,000 events, or two rounds of
/// the largest size.
const LIMIT_BYTES_MIN: usize = 2 << 20;
/// While queries arrive, bulk appends wait if the log has more unread bytes than this: some 20,000 events.
const AWAITED_BYTES_MAX: usize = 256 << 10;
/// Like [`AWAITED_BYTES_MAX`], but includes the rounds in flight. This limit is larger, because rounds have to follow each other closely.
const AWAITED_WITH_IN_FLIGHT_BYTES_MAX: usize = 1 << 20;
const _: () = assert!(AWAITED_BYTES_MAX < AWAITED_WITH_IN_FLIGHT_BYTES_MAX);
const _: () = assert!(AWAITED_WITH_IN_FLIGHT_BYTES_MAX < LIMIT_BYTES_MIN);
/// Live appends continue at this many bytes per second, no matter how far the reader is behind, so a reader that hangs does not stop them.
/// Even a reader with a tenth of a core is faster.
const TRICKLE_BYTES: f64 = (128 << 10) as f64;
/// The shortest and the longest pause between two rounds at that rate. The longest pause is shorter than the time after which entries are
/// resent.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_millis(1500);
/// The most rounds that are remembered individually. Further rounds are merged into the last round.
const ROUNDS_MAX: usize = 1024;

/// The bytes of some entries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Size {
    pub total: usize,
    /// The share of live appends in `total`.
    pub live: usize,
}

impl Size {
    fn add(&mut self, other: Size) {
        self.total += other.total;
        self.live += other.live;
    }

    fn subtract(&mut self, other: Size) {
        self.total -= other.total;
        self.live -= other.live;
    }
}

/// The reader's backlog and speed.
#[derive(Default)]
pub(super) struct Lag {
    reader: ReaderPosition,
    /// Rounds that have begun and are not done.
    in_flight: Size,
    /// Rounds that are done and not read, each with its last offset.
    rounds: VecDeque<(Offset, Size)>,
    /// The sum of `rounds`.
    unread: Size,
    /// The start of each recent [`STEP`], and the bytes that the reader has read in it. Oldest first.
    steps: VecDeque<(Instant, usize)>,
    /// When the pause after the last round with live appends ends. The pause applies only above the limit.
    trickle_at: Option<Instant>,
    limit_bytes_max: Option<usize>,
}

impl Lag {
    /// Caps the limit, however fast the reader is.
    pub fn up_to(bytes: usize) -> Lag {
        Lag { limit_bytes_max: Some(bytes), ..Lag::default() }
    }

    /// Records that a round begins.
    pub fn begin(&mut self, size: Size, now: Instant) {
        self.in_flight.add(size);
        if size.live > 0 {
            let pause = Duration::from_secs_f64(size.live as f64 / TRICKLE_BYTES);
            self.trickle_at = Some(now + pause.clamp(PAUSE_MIN, PAUSE_MAX));
        }
    }

    /// Records that a round is done. `last` is its last entry in the log, if any was appended.
    pub fn finished(&mut self, last: Option<Offset>, size: Size) {
        self.in_flight.subtract(size);
        let Some(last) = last else { return };
        self.unread.add(size);
        if self.rounds.len() < ROUNDS_MAX {
            self.rounds.push_back((last, size));
        } else if let Some((newest, newest_size)) = self.rounds.back_mut() {
            *newest = last.max(*newest);
            newest_size.add(size);
        }
    }

    /// Records the reader's position. The bytes that the reader has passed count as read at `now`.
    pub fn reader_at(&mut self, reader: ReaderPosition, now: Instant) {
        self.reader = reader;
        while self.steps.pop_front_if(|(start, _)| now - *start >= WINDOW).is_some() {}
        let Some(offset) = reader.offset else {
            self.rounds.clear();
            self.unread = Size::default();
            return;
        };
        while let Some((_, size)) = self.rounds.pop_front_if(|(last, _)| *last <= offset) {
            self.unread.subtract(size);
            match self.steps.back_mut() {
                Some((start, bytes)) if now - *start < STEP => *bytes += size.total,
                _ => self.steps.push_back((now, size.total)),
            }
        }
        // Bytes that belong to no round would never be subtracted, and could hold bulk appends permanently.
        assert!(
            !self.rounds.is_empty() || self.unread == Size::default(),
            "all rounds are read, but {:?} remains",
            self.unread
        );
    }

    /// Returns whether [`Lag::reader_at`] must be called as soon as the reader moves. A small backlog needs no prompt calls: it holds no
    /// appends, and noticing its end late does not distort the reader's speed.
    pub fn needs_reader_updates(&self) -> bool {
        self.unread.total + self.in_flight.total > AWAITED_BYTES_MAX
    }

    /// Whether bulk appends have to wait for the reader.
    pub fn holds_bulk(&self) -> bool {
        let backlog = self.unread.total + self.in_flight.total;
        if self.reader.is_awaited && self.reader.offset.is_some() {
            return self.unread.total > AWAITED_BYTES_MAX || backlog > AWAITED_WITH_IN_FLIGHT_BYTES_MAX;
        }
        self.exceeds_limit(backlog)
    }

    /// The time until which live appends have to wait, unless the reader catches up. `None` if they need not wait at `now`.
    pub fn holds_live_until(&self, now: Instant) -> Option<Instant> {
        self.trickle_at.filter(|until| now < *until && self.exceeds_limit(self.unread.live + self.in_flight.live))
    }

    fn exceeds_limit(&self, bytes: usize) -> bool {
        self.reader.offset.is_some()
            && bytes > LIMIT_BYTES_MIN
            && (bytes > self.steps.iter().map(|(_, bytes)| bytes).sum()
                || self.limit_bytes_max.is_some_and(|max| bytes > max))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(offset: u64) -> ReaderPosition {
        ReaderPosition { offset: Some(Offset(offset)), is_awaited: false }
    }

    fn awaited(offset: u64) -> ReaderPosition {
        ReaderPosition { is_awaited: true, ..at(offset) }
    }

    fn bulk(bytes: usize) -> Size {
        Size { total: bytes, live: 0 }
    }

    fn live(bytes: usize) -> Size {
        Size { total: bytes, live: bytes }
    }

    /// A lag behind `reader`, with rounds that are done at offsets 1, 2, and so on.
    fn lag(reader: ReaderPosition, rounds: &[Size], now: Instant) -> Lag {
        let mut lag = Lag::default();
        for (offset, size) in (1..).zip(rounds) {
            lag.begin(*size, now);
            lag.finished(Some(Offset(offset)), *size);
        }
        lag.reader_at(reader, now);
        lag
    }

    #[test]
    fn the_limit_is_what_the_reader_has_read_recently() {
        let now = Instant::now();
        assert!(!lag(at(0), &[bulk(LIMIT_BYTES_MIN)], now).holds_bulk());
        assert!(lag(at(0), &[bulk(LIMIT_BYTES_MIN), live(1)], now).holds_bulk());
        let rounds = [bulk(LIMIT_BYTES_MIN); 10];
        assert!(lag(at(4), &rounds, now).holds_bulk());
        let mut lag = lag(at(5), &rounds, now);
        lag.reader_at(at(5), now + WINDOW - STEP);
        assert!(!lag.holds_bulk());
        lag.reader_at(at(5), now + WINDOW);
        assert!(lag.holds_bulk(), "the reader has stalled");
    }

    #[test]
    fn bulk_appends_stay_close_to_the_reader_while_queries_arrive() {
        let now = Instant::now();
        let mut lag = lag(awaited(0), &[bulk(AWAITED_BYTES_MAX), bulk(1)], now);
        assert!(lag.holds_bulk() && lag.needs_reader_updates());
        lag.reader_at(awaited(2), now);
        lag.begin(bulk(AWAITED_WITH_IN_FLIGHT_BYTES_MAX), now);
        assert!(!lag.holds_bulk());
        lag.begin(bulk(1), now);
        assert!(lag.holds_bulk(), "rounds in flight count too");
        lag.finished(None, bulk(1));
        assert!(!lag.holds_bulk(), "a failed round leaves nothing to read");
    }

    #[test]
    fn live_appends_pause_only_for_their_own_backlog_and_longer_after_larger_rounds() {
        let now = Instant::now();
        let mut lag = lag(awaited(0), &[bulk(100 * LIMIT_BYTES_MIN), live(LIMIT_BYTES_MIN)], now);
        assert_eq!(lag.holds_live_until(now), None);
        for (bytes, pause) in [(1, PAUSE_MIN), (128 << 10, Duration::from_secs(1)), (1 << 20, PAUSE_MAX)] {
            lag.begin(live(bytes), now);
            assert_eq!(lag.holds_live_until(now), Some(now + pause));
            assert_eq!(lag.holds_live_until(now + pause), None);
        }
    }

    #[test]
    fn nothing_waits_without_a_reader() {
        let now = Instant::now();
        let mut lag = lag(ReaderPosition::default(), &[live(2 * LIMIT_BYTES_MIN)], now);
        assert_eq!(lag.unread, Size::default());
        lag.begin(live(2 * LIMIT_BYTES_MIN), now);
        assert!(!lag.holds_bulk());
        assert_eq!(lag.holds_live_until(now), None);
    }

    #[test]
    fn a_reader_that_hangs_costs_little_memory_and_is_forgiven_once_it_has_caught_up() {
        let now = Instant::now();
        let mut lag = lag(awaited(0), &[live(AWAITED_BYTES_MAX); 3 * ROUNDS_MAX], now);
        assert_eq!(lag.rounds.len(), ROUNDS_MAX);
        let last = 3 * ROUNDS_MAX as u64;
        lag.reader_at(awaited(last - 1), now);
        assert!(lag.holds_bulk());
        lag.reader_at(awaited(last), now);
        assert!(!lag.holds_bulk());
        assert_eq!((lag.unread, lag.steps.len()), (Size::default(), 1));
    }

    #[test]
    fn even_a_fast_reader_gets_no_backlog_beyond_the_reserved_room() {
        let fast = || lag(at(7), &[bulk(LIMIT_BYTES_MIN); 10], Instant::now());
        let holds = |rounds: usize| Lag { limit_bytes_max: Some(rounds * LIMIT_BYTES_MIN), ..fast() }.holds_bulk();
        assert_eq!([2, 3].map(holds), [true, false]);
    }
}
