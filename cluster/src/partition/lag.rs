//! How far the log's reader on the leader is behind, and when appends have to wait for it. Pure.
//!
//! The aggregator reads the log on the leader, and shares its cores with everything that appends. Without a bound it falls behind
//! for seconds while clients write as fast as they can, and queries for what was just written wait as long.
//! So appends keep close to it while queries come. At other times they may run ahead for a burst, but not for a whole import.

use cluster_base::{Offset, ReaderPosition};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// Rounds wait while the reader has more bytes of the log than this before it: some 20,000 events, or about a millisecond of work.
const BYTES_MAX: usize = 256 << 10;
/// The same, including what is on its way into the log. Larger than [`BYTES_MAX`], because rounds have to follow each other
/// closely.
const BYTES_WITH_UNDER_WAY_MAX: usize = 1 << 20;
const _: () = assert!(BYTES_MAX < BYTES_WITH_UNDER_WAY_MAX);
/// While nobody waits for the reader, it may be this much time of appending behind.
const BURST: Duration = Duration::from_secs(3);
/// Appends go on at this many bytes a second however far the reader is behind, so one that hangs does not stop them. A reader with
/// a tenth of a core is faster.
const TRICKLE_BYTES: f64 = (128 << 10) as f64;
/// The time between two rounds then, at least and at most. The longest is below the time after which entries are sent again.
const PAUSE: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_millis(1500);
/// Most rounds that are remembered one by one; further ones are added to the last.
const ROUNDS_MAX: usize = 1024;

/// What the reader has not read yet.
#[derive(Default)]
pub(super) struct Lag {
    reader: ReaderPosition,
    /// Bytes of rounds that have begun and are not done.
    under_way: usize,
    /// Rounds that are done: the last offset and the bytes of each, and when the newest round had begun by then.
    rounds: VecDeque<(Offset, usize, Option<Instant>)>,
    /// Their bytes together.
    bytes: usize,
    /// When the last round began.
    began: Option<Instant>,
    /// Its bytes.
    began_bytes: usize,
}

impl Lag {
    /// A round of so many bytes begins.
    pub fn begin(&mut self, bytes: usize, now: Instant) {
        self.under_way += bytes;
        (self.began, self.began_bytes) = (Some(now), bytes);
    }

    /// A round of so many bytes is done. `last` is its last entry in the log. Without one, this node does not lead any more, and
    /// nobody reads here.
    pub fn finished(&mut self, last: Option<Offset>, bytes: usize) {
        self.under_way -= bytes;
        let Some(last) = last else {
            self.rounds.clear();
            self.bytes = 0;
            return;
        };
        self.bytes += bytes;
        if self.rounds.len() < ROUNDS_MAX {
            self.rounds.push_back((last, bytes, self.began));
        } else if let Some(newest) = self.rounds.back_mut() {
            *newest = (last.max(newest.0), newest.1 + bytes, newest.2);
        }
    }

    /// The reader has come this far.
    pub fn reader_at(&mut self, reader: ReaderPosition) {
        self.reader = reader;
        while let Some((_, bytes, _)) =
            self.rounds.pop_front_if(|(last, ..)| reader.offset.is_none_or(|read| *last <= read))
        {
            self.bytes -= bytes;
        }
    }

    /// The time before which no round may begin, unless the reader catches up.
    pub fn holds_until(&self) -> Option<Instant> {
        let is_far = self.bytes > BYTES_MAX || self.bytes + self.under_way > BYTES_WITH_UNDER_WAY_MAX;
        let began = self.began.filter(|_| is_far && self.reader.offset.is_some())?;
        let is_burst_over = self.rounds.front().and_then(|(.., at)| *at).is_some_and(|oldest| began - oldest > BURST);
        let pause = Duration::from_secs_f64(self.began_bytes as f64 / TRICKLE_BYTES).clamp(PAUSE, PAUSE_MAX);
        (self.reader.is_awaited || is_burst_over).then(|| began + pause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn awaited(offset: u64) -> ReaderPosition {
        ReaderPosition { offset: Some(Offset(offset)), is_awaited: true }
    }

    /// A lag behind a reader at offset 0, with rounds of so many bytes done at 1, 2, and so on.
    fn lag(rounds: &[usize], now: Instant) -> Lag {
        let mut lag = Lag::default();
        lag.reader_at(awaited(0));
        for (before, bytes) in rounds.iter().enumerate() {
            lag.begin(*bytes, now);
            lag.finished(Some(Offset(before as u64 + 1)), *bytes);
        }
        lag
    }

    #[test]
    fn rounds_wait_while_much_is_before_the_reader_but_not_for_long() {
        let now = Instant::now();
        assert_eq!(lag(&[BYTES_MAX], now).holds_until(), None);
        let mut lag = lag(&[BYTES_MAX, 1], now);
        assert_eq!(lag.holds_until(), Some(now + PAUSE));
        lag.reader_at(awaited(0));
        assert_eq!(lag.holds_until(), Some(now + PAUSE));
        lag.reader_at(awaited(1));
        assert_eq!(lag.holds_until(), None);
    }

    #[test]
    fn what_is_under_way_counts_until_it_is_done() {
        let now = Instant::now();
        let mut lag = lag(&[], now);
        lag.begin(BYTES_WITH_UNDER_WAY_MAX, now);
        assert_eq!(lag.holds_until(), None);
        lag.begin(1, now);
        assert_eq!(lag.holds_until(), Some(now + PAUSE));
        lag.finished(Some(Offset(1)), 1);
        lag.finished(Some(Offset(2)), BYTES_WITH_UNDER_WAY_MAX);
        lag.reader_at(awaited(2));
        assert_eq!(lag.holds_until(), None);
    }

    #[test]
    fn nothing_waits_where_nobody_asks_or_nobody_leads() {
        let now = Instant::now();
        let mut unasked = lag(&[BYTES_MAX, BYTES_MAX], now);
        unasked.reader_at(ReaderPosition { is_awaited: false, ..awaited(0) });
        assert_eq!(unasked.holds_until(), None);
        let mut deposed = lag(&[BYTES_MAX, BYTES_MAX], now);
        deposed.begin(7, now);
        deposed.finished(None, 7);
        assert_eq!(deposed.holds_until(), None);
    }

    #[test]
    fn a_reader_that_hangs_costs_little_memory_and_is_forgiven_once_it_has_caught_up() {
        let mut lag = lag(&[BYTES_MAX; 3 * ROUNDS_MAX], Instant::now());
        assert_eq!(lag.rounds.len(), ROUNDS_MAX);
        let last = 3 * ROUNDS_MAX as u64;
        lag.reader_at(awaited(last - 1));
        assert!(lag.holds_until().is_some());
        lag.reader_at(awaited(last));
        assert_eq!((lag.holds_until(), lag.bytes), (None, 0));
    }

    #[test]
    fn an_import_waits_although_nobody_asks_and_the_longer_the_larger_its_rounds_are() {
        let (mut lag, later) = (lag(&[BYTES_MAX; 9], Instant::now()), Instant::now() + 2 * BURST);
        lag.reader_at(ReaderPosition { is_awaited: false, ..awaited(0) });
        for (bytes, pause) in [(1, PAUSE), (128 << 10, Duration::from_secs(1)), (4 << 20, PAUSE_MAX)] {
            lag.begin(bytes, later);
            assert_eq!(lag.holds_until(), Some(later + pause));
        }
        lag.reader_at(ReaderPosition { is_awaited: false, ..awaited(9) });
        assert_eq!(lag.holds_until(), None);
    }
}
