//! Batches entries on their way into Raft. Entries that arrive while other entries are in flight are sent together, in a round.
//!
//! ```text
//!  appends ──▶ waiting ── a round begins when none is in flight and a pause is over, or with its bytes ──▶ Raft: one
//!  answers ◀──────────────────────────────────────────────────────────── write, one fsync, one message a member
//! ```
//!
//! A round costs all members the same work, whether it carries one small entry or a hundred. So small entries wait until the previous round
//! is done. If that round had entries of several clients, these clients are about to write again. The next round then waits until most of
//! the clients have written, or for as long as the previous round took. There is no such pause after a single event. Large entries are
//! worth their own round, and do not wait for other entries.
//!
//! Live and bulk entries wait in separate queues, because bulk entries are held while the log's reader on this node is too far behind
//! ([`super::lag`]). A round takes the live entries first.

#[cfg(test)]
mod test_backpressure;

use super::lag::{Lag, Size};
use crate::log::Allowed;
use crate::raft::{Group, READ_BYTES_MAX, WriteError, Written};
use bytes::Bytes;
use cluster_base::{Offset, ReaderPosition};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

/// A round with this many bytes begins without a pause, even while other rounds are in flight, because its bytes cost more than the round
/// itself.
const ROUND_BYTES: usize = 8 << 10;
/// A single entry with more bytes than this usually has events of several clients, because one event takes some 120 bytes.
const LONE_BYTES_MAX: usize = 256;
/// The most bytes in a round, apart from the first entry of each queue. Replication reads as much from the log at a time.
const ROUND_BYTES_MAX: usize = READ_BYTES_MAX;
/// The longest pause, so that the round after a stalled round does not wait as long again.
const PAUSE_MAX: Duration = Duration::from_millis(10);
/// How long a paced entry waits for the entries of other nodes. This covers the usual clock skew, and a trip between zones.
const GATHERING: Duration = Duration::from_millis(10);
/// Most rounds in flight.
const ROUNDS_MAX: usize = 8;
/// Most entries that are taken from the channel at a time.
const TAKEN_MAX: usize = 1024;

/// Whether an append gives way to other appends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Priority {
    /// The append overtakes waiting bulk appends, and is never stopped by the log's reader.
    Live,
    /// Like `Live`, but other nodes append at the same moment, so the append waits briefly for their entries.
    Paced,
    /// The append waits while the log's reader is too far behind.
    Bulk,
    /// Like `Live`, for an entry that may free space. The entry is accepted on a full disk, as long as the log's files have room for it.
    Maintenance,
}

/// An entry that waits for Raft.
pub(super) struct Proposal {
    pub payload: Bytes,
    pub priority: Priority,
    /// Held until Raft is done with the entry, also when the caller has stopped waiting.
    pub credit: OwnedSemaphorePermit,
    /// The allowance of a client's entry, which is held as long as `credit`.
    pub allowed: Option<Allowed>,
    pub done: oneshot::Sender<Result<Written, WriteError>>,
}

/// Entries that wait for a round.
#[derive(Default)]
struct Waiting {
    live: Queue,
    bulk: Queue,
    /// The pause after the last round, if there is one.
    pause: Option<Pause>,
    /// Until when the live queue is held, because all its entries are paced.
    gathering: Option<Instant>,
    /// How far the log's reader is behind.
    lag: Lag,
}

/// The waiting entries of one priority, oldest first.
#[derive(Default)]
struct Queue {
    proposals: VecDeque<Proposal>,
    bytes: usize,
}

/// A pause ends when `bytes` bytes of entries are waiting, or at `until` at the latest.
struct Pause {
    bytes: usize,
    until: Instant,
}

/// What is remembered of a round until Raft is done with it.
struct Round {
    began: Instant,
    /// Whether the round has small entries of several clients.
    is_shared: bool,
    size: Size,
    /// The round's last entry that was appended, if any.
    last: Option<Offset>,
}

impl Round {
    fn begin(proposals: &[Proposal]) -> Round {
        let size = size(proposals);
        // The senders of paced entries are not about to write again.
        let is_paced = proposals.iter().any(|proposal| proposal.priority == Priority::Paced);
        let is_shared = !is_paced && (proposals.len() > 1 || size.total > LONE_BYTES_MAX) && size.total < ROUND_BYTES;
        Round { began: Instant::now(), is_shared, size, last: None }
    }
}

fn size(proposals: &[Proposal]) -> Size {
    let bytes = |proposal: &Proposal| proposal.payload.len();
    let live = proposals.iter().filter(|proposal| proposal.priority != Priority::Bulk);
    Size { total: proposals.iter().map(bytes).sum(), live: live.map(bytes).sum() }
}

impl Queue {
    fn push(&mut self, proposal: Proposal) {
        self.bytes += proposal.payload.len();
        self.proposals.push_back(proposal);
    }

    /// Drops the entries whose callers have stopped waiting.
    fn drop_abandoned(&mut self) {
        self.proposals.retain(|proposal| !proposal.done.is_closed());
        self.bytes = size(self.proposals.make_contiguous()).total;
    }

    /// Moves the oldest entries into `round` while they fit. Entries whose callers have stopped waiting are dropped.
    fn fill(&mut self, round: &mut Vec<Proposal>) {
        let mut bytes = size(round).total;
        // Live entries must not keep a large bulk entry out of every round, so the first entry of each queue always fits.
        let before = round.len();
        while let Some(next) =
            self.proposals.pop_front_if(|next| round.len() == before || bytes + next.payload.len() <= ROUND_BYTES_MAX)
        {
            self.bytes -= next.payload.len();
            if !next.done.is_closed() {
                bytes += next.payload.len();
                round.push(next);
            }
        }
        assert!(!self.proposals.is_empty() || self.bytes == 0, "the queue is empty, but counts {} bytes", self.bytes);
    }
}

impl Waiting {
    fn push(&mut self, proposal: Proposal) {
        match proposal.priority {
            Priority::Live | Priority::Maintenance => {
                self.gathering = None;
                self.live.push(proposal);
            }
            Priority::Paced => {
                if self.live.proposals.is_empty() {
                    self.gathering = Some(Instant::now() + GATHERING);
                }
                self.live.push(proposal);
            }
            Priority::Bulk => {
                // The sender of a held entry times out and resends the entry. The abandoned copies must not pile up.
                if self.bulk.proposals.front().is_some_and(|oldest| oldest.done.is_closed()) {
                    self.bulk.drop_abandoned();
                }
                self.bulk.push(proposal);
            }
        }
    }

    fn holds_live_until(&self, now: Instant) -> Option<Instant> {
        self.lag.holds_live_until(now).max(self.gathering.filter(|until| now < *until))
    }

    /// The queues that have entries and are not held, in the order in which a round takes them.
    fn ready(&mut self, now: Instant) -> impl Iterator<Item = &mut Queue> {
        let live = self.holds_live_until(now).is_none().then_some(&mut self.live);
        let bulk = (!self.lag.holds_bulk()).then_some(&mut self.bulk);
        live.into_iter().chain(bulk).filter(|queue| !queue.proposals.is_empty())
    }

    /// The bytes of the entries that are not held. `None` if there is no such entry.
    fn ready_bytes(&mut self, now: Instant) -> Option<usize> {
        self.ready(now).map(|queue| queue.bytes).reduce(|sum, bytes| sum + bytes)
    }

    fn finished(&mut self, round: &Round, now: Instant) {
        self.lag.finished(round.last, round.size);
        let until = now + (now - round.began).min(PAUSE_MAX);
        // Entries that are already waiting count too. Otherwise two groups of clients that write in turn would never merge into one round.
        // The pause ends at three quarters, because the last clients may take long. Half, seven eighths and all were no faster.
        let bytes = (round.size.total + self.ready_bytes(now).unwrap_or(0)) / 4 * 3;
        self.pause = round.is_shared.then_some(Pause { bytes, until });
    }

    /// When the next round may begin if nothing else happens before.
    fn due(&mut self, in_flight: usize, now: Instant) -> Option<Instant> {
        let may_begin = in_flight == 0 && self.ready_bytes(now).is_some();
        let pause = self.pause.as_ref().filter(|_| may_begin).map(|pause| pause.until);
        let hold = self.holds_live_until(now).filter(|_| !self.live.proposals.is_empty());
        pause.into_iter().chain(hold).min()
    }

    /// The entries of the next round, if it may begin now. Entries whose callers have stopped waiting are dropped.
    fn next_round(&mut self, in_flight: usize, now: Instant) -> Option<Vec<Proposal>> {
        let bytes = self.ready_bytes(now)?;
        let is_pause_over = self.pause.as_ref().is_none_or(|pause| pause.until <= now || pause.bytes <= bytes);
        let may_begin = (in_flight == 0 && is_pause_over) || (bytes >= ROUND_BYTES && in_flight < ROUNDS_MAX);
        if !may_begin {
            return None;
        }
        let mut round = Vec::new();
        self.ready(now).for_each(|queue| queue.fill(&mut round));
        self.lag.begin(size(&round), now);
        Some(round)
    }
}

/// Runs rounds until the replica is closed.
pub(super) async fn run(
    group: Arc<Group>,
    reader: watch::Receiver<ReaderPosition>,
    arrivals: mpsc::UnboundedReceiver<Proposal>,
    backlog_bytes_max: usize,
) {
    run_rounds(arrivals, reader, Lag::up_to(backlog_bytes_max), |round| run_round(&group, round)).await;
}

async fn run_rounds<R: Future<Output = Round>>(
    mut arrivals: mpsc::UnboundedReceiver<Proposal>,
    mut reader: watch::Receiver<ReaderPosition>,
    lag: Lag,
    run_round: impl Fn(Vec<Proposal>) -> R,
) {
    let mut waiting = Waiting { lag, ..Waiting::default() };
    let mut rounds = FuturesUnordered::new();
    let mut arrived = Vec::new();
    loop {
        let now = Instant::now();
        waiting.lag.reader_at(*reader.borrow_and_update(), now);
        while let Some(round) = waiting.next_round(rounds.len(), now) {
            // A round is empty if all its callers have stopped waiting.
            if !round.is_empty() {
                rounds.push(run_round(round));
            }
        }
        let due = waiting.due(rounds.len(), now);
        tokio::select! {
            biased;
            count = arrivals.recv_many(&mut arrived, TAKEN_MAX) => {
                if count == 0 {
                    return;
                }
                arrived.drain(..).for_each(|proposal| waiting.push(proposal));
            }
            Some(round) = rounds.next() => waiting.finished(&round, Instant::now()),
            Ok(()) = reader.changed(), if waiting.lag.needs_reader_updates() => {}
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
        }
    }
}

async fn run_round(group: &Group, proposals: Vec<Proposal>) -> Round {
    let mut round = Round::begin(&proposals);
    let payloads = proposals.iter().map(|proposal| proposal.payload.clone()).collect();
    // If the group stops, there are fewer outcomes than entries.
    let mut outcomes = group.write_many(payloads).await.fuse();
    for Proposal { credit, allowed, done, .. } in proposals {
        let outcome = outcomes.next().await.unwrap_or(Err(WriteError::Stopped));
        drop((credit, allowed));
        round.last = outcome.as_ref().ok().map(|written| written.offset).max(round.last);
        // The caller may have given up at its deadline.
        let _ = done.send(outcome);
    }
    round
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use tokio::sync::Semaphore;

    fn waiting(sizes: &[usize]) -> (Waiting, Vec<oneshot::Receiver<Result<Written, WriteError>>>) {
        let credit = Arc::new(Semaphore::new(sizes.len()));
        let mut waiting = Waiting::default();
        let callers = sizes.iter().map(|size| {
            let (done, caller) = oneshot::channel();
            let credit = credit.clone().try_acquire_owned().unwrap();
            waiting.push(Proposal {
                payload: vec![0; *size].into(),
                priority: Priority::Live,
                credit,
                allowed: None,
                done,
            });
            caller
        });
        let callers = callers.collect();
        (waiting, callers)
    }

    fn sizes(round: Option<Vec<Proposal>>) -> Option<Vec<usize>> {
        round.map(|round| round.iter().map(|proposal| proposal.payload.len()).collect())
    }

    /// A round that began then is done; `shared`: its bytes, if several small entries went together.
    fn finish(waiting: &mut Waiting, began: Instant, shared: Option<usize>, now: Instant) {
        let bytes = shared.unwrap_or(ROUND_BYTES);
        let size = Size { total: bytes, live: bytes };
        waiting.lag.begin(size, began);
        waiting.finished(&Round { began, is_shared: shared.is_some(), size, last: None }, now);
    }

    #[test]
    fn small_entries_wait_for_the_round_before_theirs_and_go_together() {
        let (mut waiting, _callers) = waiting(&[10, 20, 30]);
        assert_eq!(sizes(waiting.next_round(1, Instant::now())), None);
        assert_eq!(sizes(waiting.next_round(0, Instant::now())), Some(vec![10, 20, 30]));
        assert_eq!(sizes(waiting.next_round(0, Instant::now())), None, "nothing is left");
    }

    #[test]
    fn after_several_that_went_together_the_next_wait_for_most_of_them_or_as_long_again() {
        let (mut waiting, _callers) = waiting(&[10, 20]);
        let began = Instant::now();
        let ms = |ms| began + Duration::from_millis(ms);
        assert_eq!(waiting.due(0, began), None);
        finish(&mut waiting, began, Some(30), ms(3));
        assert_eq!(waiting.due(0, ms(3)), Some(ms(6)));
        assert_eq!(sizes(waiting.next_round(0, ms(5))), None);
        assert_eq!(sizes(waiting.next_round(0, ms(6))), Some(vec![10, 20]));
        assert_eq!(waiting.due(0, ms(3)), None, "nothing waits");

        // Of 30 bytes that wait and 30 that went, most are 45.
        for (back, round) in [(14, None), (15, Some(vec![10, 20, 15]))] {
            let ((mut waiting, _callers), (mut more, _caller)) = (self::waiting(&[10, 20]), self::waiting(&[back]));
            finish(&mut waiting, began, Some(30), ms(3));
            waiting.push(more.live.proposals.remove(0).unwrap());
            assert_eq!(sizes(waiting.next_round(0, ms(4))), round);
        }
    }

    #[test]
    fn what_several_clients_wrote_is_shared_also_in_one_entry() {
        let is_shared = |sizes: &[usize]| {
            let (waiting, _callers) = waiting(sizes);
            Round::begin(&Vec::from(waiting.live.proposals)).is_shared
        };
        assert!(is_shared(&[120, 120]) && is_shared(&[LONE_BYTES_MAX + 1]));
        assert!(!is_shared(&[120]) && !is_shared(&[ROUND_BYTES]) && !is_shared(&[ROUND_BYTES, 120]));
    }

    #[test]
    fn the_pause_has_a_bound_and_neither_lone_nor_large_entries_wait() {
        let (mut waiting, _callers) = waiting(&[10, ROUND_BYTES]);
        let began = Instant::now();
        let late = began + Duration::from_secs(1);
        finish(&mut waiting, began, Some(ROUND_BYTES - 1), late);
        assert_eq!(waiting.due(0, late), Some(late + PAUSE_MAX));
        assert_eq!(sizes(waiting.next_round(1, late)), Some(vec![10, ROUND_BYTES]), "its bytes are worth a round");
        let (mut waiting, _callers) = self::waiting(&[10]);
        finish(&mut waiting, began, None, late);
        assert_eq!(sizes(waiting.next_round(0, late)), Some(vec![10]), "it is alone");
    }

    #[tokio::test(start_paused = true)]
    async fn many_small_writers_share_rounds_with_pauses_between_them() {
        let (arrivals, taken) = mpsc::unbounded_channel();
        let rounds = std::cell::RefCell::new(Vec::new());
        let start = Instant::now();
        let (_, reader) = watch::channel(ReaderPosition::default());
        let turns = run_rounds(taken, reader, Lag::default(), async |proposals| {
            let round = Round::begin(&proposals);
            rounds.borrow_mut().push((start.elapsed().as_millis(), proposals.len()));
            sleep_until(round.began + Duration::from_millis(4)).await;
            round
        });
        let writes = async {
            let mut callers = Vec::new();
            let small = [0, 1, 2, 9, 20, 21, 22, 29].map(|at| (at, 7));
            let back = [40, 41, 42, 46, 50, 51].map(|at| (at, 7));
            for (at, size) in small.into_iter().chain([(30, ROUND_BYTES), (35, 7)]).chain(back) {
                sleep_until(start + Duration::from_millis(at)).await;
                let (mut one, caller) = waiting(&[size]);
                callers.extend(caller);
                arrivals.send(one.live.proposals.remove(0).unwrap()).unwrap();
            }
            sleep_until(start + Duration::from_millis(60)).await;
            drop(arrivals);
        };
        tokio::join!(turns, writes);
        // One entry alone; two when that is done, then a pause until 12. The same again, then a large entry, which takes along a
        // small one that waits and is followed by no pause. Once more, with a pause that ends when most clients have written again.
        let expected = [(0, 1), (4, 2), (12, 1), (20, 1), (24, 2), (30, 2), (35, 1), (40, 1), (44, 2), (51, 3)];
        assert_eq!(*rounds.borrow(), expected);
    }

    #[test]
    fn a_round_takes_live_entries_first_and_at_least_one_bulk_entry() {
        let (mut bulk, _callers) = waiting(&[ROUND_BYTES_MAX, 30]);
        let (mut waiting, _more_callers) = waiting(&[10, 20]);
        bulk.live.proposals.drain(..).for_each(|entry| waiting.push(Proposal { priority: Priority::Bulk, ..entry }));
        assert_eq!(sizes(waiting.next_round(0, Instant::now())), Some(vec![10, 20, ROUND_BYTES_MAX]));
        assert_eq!(sizes(waiting.next_round(0, Instant::now())), Some(vec![30]));
    }

    #[test]
    fn large_entries_do_not_wait_until_too_many_are_in_flight() {
        let (mut waiting, _callers) = waiting(&[ROUND_BYTES, ROUND_BYTES_MAX, 3 * ROUND_BYTES_MAX, 7]);
        assert_eq!(sizes(waiting.next_round(ROUNDS_MAX, Instant::now())), None);
        assert_eq!(sizes(waiting.next_round(1, Instant::now())), Some(vec![ROUND_BYTES]));
        assert_eq!(sizes(waiting.next_round(2, Instant::now())), Some(vec![ROUND_BYTES_MAX]));
        assert_eq!(sizes(waiting.next_round(3, Instant::now())), Some(vec![3 * ROUND_BYTES_MAX]));
        assert_eq!(sizes(waiting.next_round(1, Instant::now())), None);
        assert_eq!(sizes(waiting.next_round(0, Instant::now())), Some(vec![7]));
    }

    #[tokio::test(start_paused = true)]
    async fn paced_entries_gather_but_delay_no_live_entry() {
        for (last, wait) in [(Priority::Paced, GATHERING), (Priority::Live, Duration::ZERO)] {
            let (entries, _callers) = waiting(&[ROUND_BYTES, 20]);
            let mut waiting = Waiting::default();
            for (entry, priority) in entries.live.proposals.into_iter().zip([Priority::Paced, last]) {
                assert_eq!(sizes(waiting.next_round(0, Instant::now())), None);
                waiting.push(Proposal { priority, ..entry });
            }
            let now = Instant::now();
            assert_eq!(waiting.due(0, now).unwrap_or(now), now + wait);
            assert_eq!(sizes(waiting.next_round(0, now + wait)), Some(vec![ROUND_BYTES, 20]));
        }
    }

    #[test]
    fn entries_that_nobody_waits_for_are_left_out() {
        let (mut waiting, mut callers) = waiting(&[1, 2, 3]);
        callers.remove(1);
        assert_eq!(sizes(waiting.next_round(0, Instant::now())), Some(vec![1, 3]));
        assert_eq!(waiting.live.bytes, 0);
    }
}
