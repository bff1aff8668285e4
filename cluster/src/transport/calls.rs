//! Tracks the calls in flight to one peer on one lane: the calls that wait to be written or for a response, and their deadlines.
//!
//! This is pure state, without a socket, clock or task. Ids ascend in the order of [`Calls::add`], which is also the order of writing:
//!
//! ```text
//!   id:  … answered or failed … │ taken: written or being written │ queued │ next
//!                               └──────────── waiting ─────────────────────┘
//! ```

use super::frame::{Frame, FrameError, FrameType, Payload};
use super::message::{CallError, Outcome, Pending};
use cluster_base::GroupId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use tokio::time::Instant;

/// The bounds of [`Calls`].
#[derive(Debug, Clone, Copy)]
pub(super) struct CallLimits {
    pub calls_max: usize,
    pub queue_bytes_max: usize,
}

/// The calls in flight.
#[derive(Debug)]
pub(super) struct Calls {
    limits: CallLimits,
    next_id: u64,
    queue: VecDeque<(u64, Frame)>,
    /// The bytes that are queued, or that the writer has taken and not yet reported as written.
    unwritten_bytes: usize,
    waiting: BTreeMap<u64, Waiting>,
    deadlines: BTreeSet<(Instant, u64)>,
    /// The writer has taken all calls with a lower id.
    taken: u64,
    /// How many responses the peer has sent, including late ones.
    answers: u64,
}

#[derive(Debug)]
struct Waiting {
    outcome: Outcome,
    deadline: Instant,
    /// [`Calls::answers`] when the call was queued.
    answers_before: u64,
}

/// The result of failing the calls whose deadline has passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Expired {
    /// How many calls have failed.
    pub calls: usize,
    /// Whether the connection may be dead, because the peer has sent no response at all since an expired call was queued.
    ///
    /// If other responses have arrived, the connection works and only this call is slow. Closing the connection would then needlessly fail
    /// the other calls, including heartbeats. If the connection broke after those responses, the next deadline detects the failure.
    pub is_stalled: bool,
}

impl Calls {
    pub(super) fn new(limits: CallLimits) -> Calls {
        Calls {
            limits,
            next_id: 1,
            queue: VecDeque::new(),
            unwritten_bytes: 0,
            waiting: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            taken: 1,
            answers: 0,
        }
    }

    /// Queues a call after all earlier calls. Fails with `Overloaded` if too many calls are in flight, or too many bytes are unwritten.
    pub(super) fn add(
        &mut self,
        kind: u8,
        group: GroupId,
        payload: Payload,
        deadline: Instant,
    ) -> Result<Pending, CallError> {
        let frame = Frame::new(FrameType::Request(kind), group, self.next_id, payload);
        let is_over_bytes =
            self.unwritten_bytes > 0 && self.unwritten_bytes + frame.len() > self.limits.queue_bytes_max;
        if is_over_bytes || self.waiting.len() >= self.limits.calls_max {
            return Err(CallError::Overloaded);
        }
        let (outcome, pending) = Pending::new();
        self.unwritten_bytes += frame.len();
        self.queue.push_back((self.next_id, frame));
        self.waiting.insert(self.next_id, Waiting { outcome, deadline, answers_before: self.answers });
        self.deadlines.insert((deadline, self.next_id));
        self.next_id += 1;
        Ok(pending)
    }

    /// Takes the next frames to write, up to `bytes_max` bytes. The first frame is taken even if it is larger. Skips the calls that have
    /// missed their deadline.
    pub(super) fn take(&mut self, bytes_max: usize) -> Vec<Frame> {
        let mut frames = Vec::new();
        let mut bytes = 0;
        while let Some((id, frame)) = self.queue.pop_front_if(|(_, next)| bytes == 0 || bytes + next.len() <= bytes_max)
        {
            self.taken = id + 1;
            if self.waiting.contains_key(&id) {
                bytes += frame.len();
                frames.push(frame);
            } else {
                self.unwritten_bytes -= frame.len();
            }
        }
        frames
    }

    /// Records that bytes of taken frames were written. If all calls have failed in the meantime, the count is already zero.
    pub(super) fn written(&mut self, bytes: usize) {
        self.unwritten_bytes = self.unwritten_bytes.saturating_sub(bytes);
    }

    /// Records that the peer has responded to call `id`. Returns where to send the outcome, or `None` if the call has missed its deadline.
    pub(super) fn answer(&mut self, id: u64) -> Result<Option<Outcome>, FrameError> {
        if id == 0 || id >= self.taken {
            return Err(FrameError::NeverAsked(id));
        }
        self.answers += 1;
        let waiting = self.waiting.remove(&id);
        Ok(waiting.map(|waiting| {
            self.deadlines.remove(&(waiting.deadline, id));
            waiting.outcome
        }))
    }

    /// Returns the earliest deadline of the calls in flight.
    pub(super) fn earliest(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Fails every call whose deadline is not after `now`.
    pub(super) fn expire(&mut self, now: Instant) -> Expired {
        let mut expired = Expired { calls: 0, is_stalled: false };
        while let Some(&(deadline, id)) = self.deadlines.first()
            && deadline <= now
        {
            self.deadlines.pop_first();
            let waiting = self.waiting.remove(&id).expect("every deadline belongs to a waiting call");
            expired.calls += 1;
            expired.is_stalled |= waiting.answers_before == self.answers;
            // The caller may have stopped waiting.
            let _ = waiting.outcome.send(Err(CallError::Deadline));
        }
        expired
    }

    /// Fails every call, and returns the number of calls. Calls that the writer has taken fail with `lost`. The other calls cannot have
    /// reached the peer, and fail with `unreachable`.
    pub(super) fn fail_all(&mut self, lost: &CallError, unreachable: &CallError) -> usize {
        let failed = std::mem::take(&mut self.waiting);
        let count = failed.len();
        for (id, waiting) in failed {
            let error = if id < self.taken { lost } else { unreachable };
            // The caller may have stopped waiting.
            let _ = waiting.outcome.send(Err(error.clone()));
        }
        self.queue.clear();
        self.deadlines.clear();
        self.unwritten_bytes = 0;
        self.taken = self.next_id;
        count
    }

    /// Returns whether no call is waiting for a response.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use futures::FutureExt;
    use proptest::prelude::*;
    use std::time::Duration;

    const LIMITS: CallLimits = CallLimits { calls_max: 10, queue_bytes_max: 1000 };

    fn add(calls: &mut Calls, bytes: usize, deadline: Instant) -> Result<Pending, CallError> {
        calls.add(1, GroupId(1), Payload::new(Bytes::from(vec![0; bytes]), Vec::new()), deadline)
    }

    fn lost() -> CallError {
        CallError::Lost { peer: "p".into(), reason: "r".into() }
    }

    fn unreachable() -> CallError {
        CallError::Unreachable { peer: "p".into(), reason: "r".into() }
    }

    #[test]
    fn frames_are_taken_in_order_up_to_a_size_but_at_least_one() {
        let (mut calls, deadline) = (Calls::new(LIMITS), Instant::now());
        let _pending: Vec<_> = [100, 100, 100, 500].map(|bytes| add(&mut calls, bytes, deadline).unwrap()).into();
        assert_eq!(calls.take(2 * 132).len(), 2);
        assert_eq!(calls.take(1).len(), 1);
        assert_eq!(calls.take(1).len(), 1);
        assert!(calls.take(1).is_empty());
    }

    #[test]
    fn failing_all_tells_apart_what_was_taken_and_what_was_not() {
        let (mut calls, deadline) = (Calls::new(LIMITS), Instant::now());
        let (taken, queued) = (add(&mut calls, 1, deadline).unwrap(), add(&mut calls, 1, deadline).unwrap());
        calls.take(1);
        assert_eq!(calls.fail_all(&lost(), &unreachable()), 2);
        assert_eq!(taken.now_or_never(), Some(Err(lost())));
        assert_eq!(queued.now_or_never(), Some(Err(unreachable())));
        assert!(calls.is_empty() && calls.take(1).is_empty() && calls.earliest().is_none());
        assert_eq!(calls.answer(3).unwrap_err(), FrameError::NeverAsked(3));
    }

    #[test]
    fn call_that_expires_in_the_queue_is_not_sent() {
        let (mut calls, start) = (Calls::new(LIMITS), Instant::now());
        let late = add(&mut calls, 900, start).unwrap();
        assert_eq!(add(&mut calls, 900, start).unwrap_err(), CallError::Overloaded);
        assert_eq!(calls.expire(start), Expired { calls: 1, is_stalled: true });
        assert_eq!(late.now_or_never(), Some(Err(CallError::Deadline)));
        assert!(calls.take(usize::MAX).is_empty());
        assert!(add(&mut calls, 900, start).is_ok(), "its bytes do not count any more");
    }

    #[test]
    fn only_calls_that_were_taken_can_be_answered_and_only_once() {
        let (mut calls, deadline) = (Calls::new(LIMITS), Instant::now());
        let _pending = add(&mut calls, 1, deadline).unwrap();
        assert_eq!(calls.answer(1).unwrap_err(), FrameError::NeverAsked(1));
        calls.take(1);
        assert!(calls.answer(1).unwrap().is_some());
        assert!(calls.answer(1).unwrap().is_none());
        assert_eq!(calls.answer(0).unwrap_err(), FrameError::NeverAsked(0));
    }

    proptest! {
        /// Whatever happens in whatever order, each call has exactly one outcome, and the bounds hold.
        #[test]
        fn every_call_ends_once(steps in prop::collection::vec((0..6_u8, 0..400_u64), 0..80)) {
            let (mut calls, start) = (Calls::new(LIMITS), Instant::now());
            let mut now = start;
            let mut unwritten = 0;
            let mut pending = Vec::new();
            for (step, number) in steps {
                match step {
                    0 | 1 => {
                        let deadline = now + Duration::from_millis(number);
                        pending.extend(add(&mut calls, number as usize, deadline));
                    }
                    2 => unwritten += calls.take(number as usize).iter().map(Frame::len).sum::<usize>(),
                    3 => calls.written(std::mem::take(&mut unwritten)),
                    4 => {
                        if let Ok(Some(outcome)) = calls.answer(number % 40) {
                            prop_assert!(outcome.send(Ok(Default::default())).is_ok());
                        }
                    }
                    _ => {
                        now += Duration::from_millis(number);
                        calls.expire(now);
                        prop_assert!(calls.earliest().is_none_or(|earliest| earliest > now));
                    }
                }
                prop_assert!(calls.waiting.len() <= LIMITS.calls_max);
                prop_assert_eq!(calls.waiting.len(), calls.deadlines.len());
                let queued: usize = calls.queue.iter().map(|(_, frame)| frame.len()).sum();
                prop_assert_eq!(calls.unwritten_bytes, queued + unwritten);
            }
            calls.fail_all(&lost(), &unreachable());
            for pending in pending {
                prop_assert!(pending.now_or_never().is_some_and(|outcome| outcome != Err(CallError::Stopped)));
            }
        }
    }
}
