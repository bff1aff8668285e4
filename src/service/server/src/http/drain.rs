//! Reads what is left of a refused request's body, so that its client sees the refusal.
//!
//! Most clients send all of a body before they read a byte of the answer. A server that answers early and closes makes them
//! fail in the middle of sending, with a broken pipe and no answer. So what a handler left unread is read and discarded,
//! within limits, and the connection serves the next request. Beyond them the answer is sent first, and the connection [`linger`]s.

use axum::http::{HeaderMap, header};
use bytes::Bytes;
use cluster::environment::lock;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// How long a client may pause while what it sends is discarded.
const LINGER_PAUSE_MAX: Duration = Duration::from_secs(5);

/// Ends a connection, but reads until the client has, too. Closing with unread bytes would reset it, and the last answer with it.
pub async fn linger(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    // hyper has done this already, unless the request was malformed.
    let _ = stream.shutdown().await;
    let mut discarded = Vec::with_capacity(16 << 10);
    while let Ok(Ok(1..)) = tokio::time::timeout(LINGER_PAUSE_MAX, stream.read_buf(&mut discarded)).await {
        discarded.clear();
    }
}

/// A request's body, shared with its handler, so that the rest can be read when the handler is done.
#[derive(Clone)]
pub struct SharedBody(Arc<Mutex<Inner>>);

struct Inner {
    body: Incoming,
    /// The client sent `Expect: 100-continue` and waits. The first poll of the body tells it to go on.
    is_held_back: bool,
}

impl SharedBody {
    /// The body of a request with these headers.
    pub fn new(body: Incoming, headers: &HeaderMap) -> SharedBody {
        SharedBody(Arc::new(Mutex::new(Inner { body, is_held_back: headers.contains_key(header::EXPECT) })))
    }

    /// Reads and discards the rest of the body. Gives up if the client waits for `100 Continue`, announces or sends more than
    /// `bytes_max`, or takes longer than `time_max`.
    pub async fn drain(mut self, bytes_max: u64, time_max: Duration) {
        let is_over = self.is_end_stream();
        if is_over || self.lock().is_held_back || self.size_hint().lower() > bytes_max {
            return;
        }
        let read = async {
            let mut bytes = 0;
            while let Some(Ok(frame)) = self.frame().await {
                bytes += frame.data_ref().map_or(0, |data| data.len() as u64);
                if bytes > bytes_max {
                    break;
                }
            }
        };
        let _ = tokio::time::timeout(time_max, read).await;
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        lock(&self.0)
    }
}

impl Body for SharedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let mut inner = self.lock();
        inner.is_held_back = false;
        Pin::new(&mut inner.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.lock().body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.lock().body.size_hint()
    }
}
