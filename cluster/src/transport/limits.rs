//! The bounds of the transport, each with its unit and its reason.

use super::frame::{BODY_BYTES_MAX, FrameLimits, HEADER_BYTES_MAX};
use std::time::Duration;

/// Bounds of everything that the transport holds or waits for.
#[derive(Debug, Clone)]
pub struct Limits {
    /// The largest header of a frame, in bytes; at most [`HEADER_BYTES_MAX`]. A peer that announces a larger header is disconnected.
    pub header_bytes_max: usize,
    /// The largest body of a frame, in bytes; at most [`BODY_BYTES_MAX`].
    pub body_bytes_max: usize,
    /// The largest header and the largest body in an unknown peer's request, in bytes. The limit is low, because anyone can send such a
    /// request.
    pub stranger_bytes_max: usize,
    /// The most calls in flight to one peer on one lane. Further calls fail with `Overloaded`.
    pub calls_max: usize,
    /// The most bytes that may wait to be written to one peer on one lane. An empty queue accepts a request even if it exceeds this limit.
    pub queue_bytes_max: usize,
    /// The most bytes in one vectored write, unless the first frame alone is larger.
    pub write_bytes_max: usize,
    /// This node stops reading from a connection while this many of its requests are waiting for a response.
    pub unanswered_max: usize,
    /// This node stops reading from a connection while its pending requests and unwritten responses have this many bytes.
    pub unanswered_bytes_max: usize,
    /// The total size of the large receive buffers that are kept for reuse, in bytes, for all connections together. Buffers in use count
    /// too, so the limit should exceed the size of the received payloads that caches hold. A buffer that fits no further frame stays until
    /// newer buffers displace it.
    pub receive_buffers_bytes_max: usize,
    /// The most connections that this node accepts from nodes of its cluster. Each peer needs two, and more while a connection is being
    /// replaced.
    pub connections_max: usize,
    /// The most connections without a node identity, including connections that have not sent a hello yet.
    pub strangers_max: usize,
    /// How long connecting to one IP address may take. The DNS lookup has its own limit.
    pub connect_timeout: Duration,
    /// How long the handshake may take, from connecting to the response. This also limits the wait for the first byte.
    pub handshake_timeout: Duration,
    /// How long a started frame may make no progress, in either direction.
    pub stall_timeout: Duration,
    /// This node closes an outgoing connection after this long without a call. The server waits three times as long, so that the server
    /// never closes a connection while a request is in flight.
    pub idle_timeout: Duration,
    /// The delay after the first failed attempt to connect. The delay doubles with each further failure, and half of it is random.
    pub backoff_min: Duration,
    /// The longest delay between attempts to connect. A node may need this long to notice that the network works again.
    pub backoff_max: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            header_bytes_max: HEADER_BYTES_MAX,
            body_bytes_max: BODY_BYTES_MAX,
            stranger_bytes_max: 64 * 1024,
            calls_max: 16 * 1024,
            queue_bytes_max: 64 * 1024 * 1024,
            write_bytes_max: 1024 * 1024,
            unanswered_max: 4096,
            unanswered_bytes_max: 64 * 1024 * 1024,
            receive_buffers_bytes_max: 64 * 1024 * 1024,
            connections_max: 1024,
            strangers_max: 64,
            connect_timeout: Duration::from_secs(1),
            handshake_timeout: Duration::from_secs(1),
            stall_timeout: Duration::from_secs(10),
            idle_timeout: Duration::from_secs(60),
            backoff_min: Duration::from_millis(20),
            backoff_max: Duration::from_millis(500),
        }
    }
}

impl Limits {
    /// Returns the size limits for frames from a node of this cluster.
    pub(super) fn of_nodes(&self) -> FrameLimits {
        FrameLimits { header_bytes_max: self.header_bytes_max, body_bytes_max: self.body_bytes_max }
    }

    /// Returns the size limits for frames from an unknown peer.
    pub(super) fn of_unknown_peers(&self) -> FrameLimits {
        FrameLimits {
            header_bytes_max: self.stranger_bytes_max.min(self.header_bytes_max),
            body_bytes_max: self.stranger_bytes_max.min(self.body_bytes_max),
        }
    }

    /// Panics if a limit is invalid. That would be a bug, because the limits are constants or come from validated configuration.
    pub(super) fn check(&self) {
        assert!(self.header_bytes_max <= HEADER_BYTES_MAX, "header_bytes_max {} is too large", self.header_bytes_max);
        assert!(self.body_bytes_max <= BODY_BYTES_MAX, "body_bytes_max {} is too large", self.body_bytes_max);
        assert!(self.calls_max > 0 && self.unanswered_max > 0, "no call could be made");
        assert!(self.connections_max > 0 && self.strangers_max > 0, "no connection could be taken in");
        assert!(self.backoff_min <= self.backoff_max, "backoff_min {:?} is above the maximum", self.backoff_min);
    }
}
