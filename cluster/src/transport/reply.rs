//! Sends responses to requests, and queues the responses that a connection has not written yet.

use super::frame::{FailureReason, Frame, FrameType, Payload, bytes_of};
use super::limits::Limits;
use super::message::{CallError, Outcome, Pending, Response};
use cluster_base::GroupId;
use cluster_base::environment::lock;
use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::task::yield_now;

/// The handle for responding to one request. Dropping the handle without a response tells the caller that no response will come.
pub struct Reply {
    destination: Option<Destination>,
}

enum Destination {
    Connection { outbox: Arc<Outbox>, id: u64, request_bytes: usize },
    Local(Outcome),
}

impl Reply {
    /// A reply to a caller on this node, for requests that need no connection.
    pub fn local() -> (Reply, Pending) {
        let (outcome, pending) = Pending::new();
        (Reply { destination: Some(Destination::Local(outcome)) }, pending)
    }

    /// Sends the response, without confirming that it arrives. If the response exceeds a frame's size limits, an error is logged and the
    /// caller gets [`CallError::Unanswered`].
    pub fn send(mut self, response: Response) {
        match self.destination.take() {
            Some(Destination::Connection { outbox, id, request_bytes }) => outbox.answer(id, request_bytes, response),
            Some(Destination::Local(outcome)) => {
                // The caller may have stopped waiting.
                let _ = outcome.send(Ok(response));
            }
            None => {}
        }
    }

    /// Tells a caller without an identity that only nodes may send this request.
    pub(super) fn reject_unknown_peer(mut self) {
        if let Some(Destination::Connection { outbox, id, request_bytes }) = self.destination.take() {
            outbox.fail(id, request_bytes, FailureReason::NotForUnknownPeers);
        }
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        match self.destination.take() {
            Some(Destination::Connection { outbox, id, request_bytes }) => {
                outbox.fail(id, request_bytes, FailureReason::Unanswered);
            }
            Some(Destination::Local(outcome)) => {
                // The caller may have stopped waiting.
                let _ = outcome.send(Err(CallError::Unanswered));
            }
            None => {}
        }
    }
}

impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reply").finish_non_exhaustive()
    }
}

/// The unwritten responses of one connection, and the number and size of the peer's pending requests.
///
/// A request is pending from its arrival until its response is written. Once the response is queued, the response's bytes count instead of
/// the request's. So this node slows down a peer that does not read its responses, or whose requests are handled slowly.
pub(super) struct Outbox {
    state: Mutex<PendingReply>,
    /// Notified when a response is queued.
    queued: Notify,
    /// Notified when a response is queued or written, because there may then be room for more requests.
    room: Notify,
    limits: Limits,
}

#[derive(Debug, Default)]
struct PendingReply {
    queue: VecDeque<Frame>,
    requests: usize,
    bytes: usize,
    is_closed: bool,
}

impl Outbox {
    pub(super) fn new(limits: Limits) -> Arc<Outbox> {
        Arc::new(Outbox { state: Mutex::default(), queued: Notify::new(), room: Notify::new(), limits })
    }

    /// Counts a request as pending, and returns the handle for its response.
    pub(super) fn open(self: &Arc<Self>, id: u64, request_bytes: usize) -> Reply {
        let mut owed = self.owed();
        owed.requests += 1;
        owed.bytes += request_bytes;
        drop(owed);
        Reply { destination: Some(Destination::Connection { outbox: self.clone(), id, request_bytes }) }
    }

    /// Waits until another request may be read.
    pub(super) async fn room(&self) {
        loop {
            {
                let owed = self.owed();
                if owed.requests < self.limits.unanswered_max && owed.bytes < self.limits.unanswered_bytes_max {
                    return;
                }
            }
            self.room.notified().await;
        }
    }

    /// Waits for responses, and takes about `write_bytes_max` bytes from the queue.
    pub(super) async fn take(&self) -> Vec<Frame> {
        loop {
            let frames = self.owed().take(self.limits.write_bytes_max);
            if !frames.is_empty() {
                return frames;
            }
            self.queued.notified().await;
            // Yielding lets other tasks add their responses to the same write.
            yield_now().await;
        }
    }

    /// Records that `answers` responses, with `bytes` bytes in total, were written.
    pub(super) fn written(&self, answers: usize, bytes: usize) {
        let mut owed = self.owed();
        owed.requests -= answers;
        owed.bytes -= bytes;
        drop(owed);
        self.room.notify_one();
    }

    /// Returns whether any request is waiting for its response to be produced or written.
    pub(super) fn is_owing(&self) -> bool {
        self.owed().requests > 0
    }

    /// Drops all queued and future responses, because the connection has ended.
    pub(super) fn close(&self) {
        let mut owed = self.owed();
        owed.is_closed = true;
        owed.queue.clear();
    }

    fn answer(&self, id: u64, request_bytes: usize, response: Response) {
        let Response { header, body } = response;
        let (header_bytes, body_bytes) = (header.len(), bytes_of(&body));
        if header_bytes > self.limits.header_bytes_max || body_bytes > self.limits.body_bytes_max {
            tracing::error!(header_bytes, body_bytes, "a response exceeds the frame size limit");
            return self.fail(id, request_bytes, FailureReason::Unanswered);
        }
        let payload = Payload::new(header, body);
        self.queue(request_bytes, Frame::new(FrameType::Response, GroupId::METADATA, id, payload));
    }

    fn fail(&self, id: u64, request_bytes: usize, reason: FailureReason) {
        let frame = Frame::new(FrameType::Failure(reason), GroupId::METADATA, id, Payload::default());
        self.queue(request_bytes, frame);
    }

    fn queue(&self, request_bytes: usize, frame: Frame) {
        let mut owed = self.owed();
        if owed.is_closed {
            return;
        }
        owed.bytes += frame.len();
        owed.bytes -= request_bytes;
        owed.queue.push_back(frame);
        drop(owed);
        self.queued.notify_one();
        self.room.notify_one();
    }

    fn owed(&self) -> MutexGuard<'_, PendingReply> {
        lock(&self.state)
    }
}

impl PendingReply {
    fn take(&mut self, bytes_max: usize) -> Vec<Frame> {
        let mut bytes = 0;
        let mut frames = Vec::new();
        while let Some(frame) = self.queue.pop_front_if(|next| bytes == 0 || bytes + next.len() <= bytes_max) {
            bytes += frame.len();
            frames.push(frame);
        }
        frames
    }
}
