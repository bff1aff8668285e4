//! Tracks the open connections, so that an idle one can make room for a new one, and a request can notice that its client is gone.
//!
//! A load balancer distributes only new connections. So that senders move, a connection is *retired* when it is old, or when this node
//! cannot serve it: its client is told to connect again.

use super::gate::Peer;
use axum::body::Body;
use axum::http::Response;
use bytes::Bytes;
use cluster::environment::{Stream, lock};
use cluster::listener::WatchedStream;
use hourmark_auth::account::InProgress;
use hourmark_metrics::{HttpMetrics, Resource};
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

/// A connection is not evicted before it has been idle for this long: its request may be on the way.
const IDLE_MIN: Duration = Duration::from_secs(1);

/// A pause between requests is longer than a round trip, and shorter than the usual intervals of SDKs, which are one and five seconds.
pub const PAUSE_MIN: Duration = Duration::from_millis(500);

/// The age at which a connection is retired. A restarted node thus has its share of the senders again within this time.
pub const AGE_MAX: Duration = Duration::from_mins(5);

/// How long a new connection waits for the place of an evicted one.
const EVICTION_WAIT: Duration = Duration::from_secs(1);

/// The connections of a server.
pub struct Connections {
    /// One permit for each connection, and for each request of HTTP/2.
    places: Arc<Semaphore>,
    open: Mutex<BTreeMap<u64, Arc<Link>>>,
    next_id: AtomicU64,
    metrics: HttpMetrics,
}

/// One connection.
pub struct Link {
    pub peer: Peer,
    socket: Mutex<Socket>,
    activity: Mutex<Activity>,
    opened: Instant,
    evicted: Notify,
    retired: Notify,
}

struct Socket {
    stream: WatchedStream<Box<dyn Stream>>,
    /// A byte that [`Link::closed`] has read, and hyper has not.
    peeked: Option<u8>,
    /// Whether hyper has read anything since the last response.
    has_read: bool,
    /// Whether a whole request has ever been read before the response to the previous one.
    is_pipelined: bool,
}

struct Activity {
    requests: usize,
    idle_since: Instant,
    /// Whether a pause has just ended, and no request has claimed that yet.
    has_paused: bool,
    /// Whether the last request was an export that has waited for a tick.
    is_paced: bool,
    /// Whether input is waiting to be read.
    is_waiting: bool,
}

impl Activity {
    fn is_pausing(&self) -> bool {
        self.requests == 0 && self.idle_since.elapsed() >= PAUSE_MIN
    }
}

/// Keeps a connection in the list of open connections.
pub struct Registration<'a> {
    connections: &'a Connections,
    id: u64,
}

/// A request in progress, which protects its connection from eviction.
pub struct Busy(pub Arc<Link>);

/// The bytes of a connection.
pub struct LinkStream(pub Arc<Link>);

impl Connections {
    pub fn new(places: Arc<Semaphore>, metrics: HttpMetrics) -> Connections {
        metrics.connections_max.set(places.available_permits() as u64);
        Connections { places, open: Mutex::default(), next_id: AtomicU64::new(0), metrics }
    }

    /// Adds a connection that has a place.
    pub fn register(&self, link: &Arc<Link>) -> Registration<'_> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        lock(&self.open).insert(id, link.clone());
        self.metrics.connections.inc();
        Registration { connections: self, id }
    }

    /// Returns a place. If all are taken, closes the connection that has been idle for the longest time. `None` if none is idle.
    pub async fn acquire_place(&self) -> Option<OwnedSemaphorePermit> {
        if let Ok(place) = self.places.clone().try_acquire_owned() {
            return Some(place);
        }
        self.report_full();
        self.evict_longest_idle()?;
        timeout(EVICTION_WAIT, self.places.clone().acquire_owned()).await.ok()?.ok()
    }

    /// Reports that a connection or request has found all places taken.
    pub fn report_full(&self) {
        self.metrics.overload.report(Resource::Connections, None);
    }

    fn evict_longest_idle(&self) -> Option<()> {
        let mut open = lock(&self.open);
        let idle = open.iter().filter_map(|(id, link)| Some((link.idle_since()?, *id)));
        let (_, id) = idle.min().filter(|(since, _)| since.elapsed() >= IDLE_MIN)?;
        open.remove(&id)?.evicted.notify_one();
        Some(())
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        lock(&self.connections.open).remove(&self.id);
        self.connections.metrics.connections.dec();
    }
}

impl Link {
    pub fn new(peer: Peer, stream: WatchedStream<Box<dyn Stream>>) -> Arc<Link> {
        Arc::new(Link {
            peer,
            socket: Mutex::new(Socket { stream, peeked: None, has_read: false, is_pipelined: false }),
            activity: Mutex::new(Activity {
                requests: 0,
                idle_since: Instant::now(),
                has_paused: false,
                is_paced: false,
                is_waiting: false,
            }),
            opened: Instant::now(),
            evicted: Notify::new(),
            retired: Notify::new(),
        })
    }

    pub fn begin_request(self: &Arc<Self>) -> Busy {
        let mut activity = lock(&self.activity);
        activity.has_paused |= activity.is_pausing();
        activity.is_paced = false;
        activity.requests += 1;
        Busy(self.clone())
    }

    /// Notes that a response of HTTP/1 is ready, and returns whether the connection has become too old for another request.
    ///
    /// A connection with pipelined requests has no maximum age, because the requests behind its last response would fail.
    pub fn finish_exchange(&self) -> bool {
        let mut socket = lock(&self.socket);
        socket.is_pipelined |= !std::mem::take(&mut socket.has_read);
        !socket.is_pipelined && self.opened.elapsed() >= AGE_MAX
    }

    /// Tells a client of HTTP/2 to use another connection for its next requests.
    pub fn retire(&self) {
        self.retired.notify_one();
    }

    /// Returns after [`Link::retire`].
    pub async fn retired(&self) {
        self.retired.notified().await;
    }

    /// Returns `true` once after each pause that a request has ended.
    pub fn take_pause(&self) -> bool {
        std::mem::take(&mut lock(&self.activity).has_paused)
    }

    /// Notes that the request in progress has waited for a tick.
    pub fn mark_paced(&self) {
        lock(&self.activity).is_paced = true;
    }

    /// Returns whether the connection has paused after a paced export. If so, it is not evicted until [`Link::end_waiting`].
    pub fn begin_waiting(&self) -> bool {
        let mut activity = lock(&self.activity);
        activity.is_waiting = activity.is_paced && activity.is_pausing();
        activity.is_waiting
    }

    pub fn end_waiting(&self) {
        let mut activity = lock(&self.activity);
        activity.is_waiting = false;
        activity.is_paced = false;
    }

    /// Returns when the connection must close to make room for another one. A request that arrived in the same instant is cut off, as
    /// at the idle timeout.
    pub async fn evicted(&self) {
        self.evicted.notified().await;
    }

    /// Returns when the client has closed its side of the connection. Must be polled by the task that reads the connection, because a
    /// socket wakes only one reader.
    pub async fn closed(&self) {
        poll_fn(|context| {
            let mut socket = lock(&self.socket);
            if socket.peeked.is_some() {
                return Poll::Pending;
            }
            let mut byte = [0];
            let mut buffer = ReadBuf::new(&mut byte);
            let read = std::task::ready!(Pin::new(&mut socket.stream).poll_read(context, &mut buffer));
            if read.is_err() || buffer.filled().is_empty() {
                return Poll::Ready(());
            }
            // hyper may be waiting for this byte.
            socket.peeked = Some(byte[0]);
            context.waker().wake_by_ref();
            Poll::Pending
        })
        .await;
    }

    fn idle_since(&self) -> Option<Instant> {
        let activity = lock(&self.activity);
        (activity.requests == 0 && !activity.is_waiting).then_some(activity.idle_since)
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let mut activity = lock(&self.0.activity);
        activity.requests -= 1;
        activity.idle_since = Instant::now();
    }
}

impl AsyncRead for LinkStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut socket = lock(&self.0.socket);
        let peeked = socket.peeked.take_if(|_| buffer.remaining() > 0);
        buffer.put_slice(peeked.as_slice());
        // The rest must come with the peeked byte. Otherwise `Link::closed` would take the next one, and so each byte of a body.
        let read = match Pin::new(&mut socket.stream).poll_read(context, buffer) {
            Poll::Pending if peeked.is_some() => Poll::Ready(Ok(())),
            read => read,
        };
        socket.has_read |= read.is_ready();
        read
    }
}

impl AsyncWrite for LinkStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut lock(&self.0.socket).stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut lock(&self.0.socket).stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        lock(&self.0.socket).stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.0.socket).stream).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.0.socket).stream).poll_shutdown(context)
    }
}

/// Returns the same response, which keeps `guard` and its place among its API key's requests until its body is sent or its client is gone.
pub async fn hold_until_sent(response: Response<Body>, guard: impl Send + 'static) -> Response<Body> {
    struct Unsent<T>(Bytes, T);
    impl<T> AsRef<[u8]> for Unsent<T> {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }

    let (mut head, body) = response.into_parts();
    let guard = (guard, head.extensions.remove::<Arc<InProgress>>());
    // A streamed body may be of any size, and may fail.
    if body.size_hint().exact().is_none() {
        let body = body.map_frame(move |frame| {
            let _held = &guard;
            frame
        });
        return Response::from_parts(head, Body::new(body));
    }
    // hyper drops a body as soon as it has taken its bytes, so the guard goes with the bytes.
    let bytes = axum::body::to_bytes(body, usize::MAX).await.expect("a body of a known size is in memory");
    Response::from_parts(head, Bytes::from_owner(Unsent(bytes, guard)).into())
}
