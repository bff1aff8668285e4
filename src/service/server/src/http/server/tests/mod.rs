//! Connections of well-behaved and of bad clients.

mod arrival;
mod otlp;
mod retirement;

use super::*;
use crate::access::KeyGate;
use crate::http::Shortcut;
use async_trait::async_trait;
use axum::Router;
use axum::body::Body;
use axum::http::{Response, StatusCode};
use axum::response::IntoResponse;
use axum::routing::{get, post};
use cluster::environment::{Accepted, Clock, Network, Stream, SystemDisk, SystemEntropy, Tasks, ThreadPool, WallClock};
use cluster::{KeySource, Secret};
use futures::FutureExt;
use futures::future::{BoxFuture, pending, ready};
use hourmark_metrics::{AccessMetrics, Resource};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::{Mutex, mpsc};

/// A network of in-memory pipes. A client connects by sending one end of a pipe.
struct Pipes {
    ends: std::sync::Mutex<Option<mpsc::Receiver<Box<dyn Stream>>>>,
}

struct PipeListener(Mutex<mpsc::Receiver<Box<dyn Stream>>>);

#[async_trait]
impl Network for Pipes {
    async fn listen(&self, _: &str) -> io::Result<Box<dyn Listener>> {
        let ends = self.ends.lock().unwrap().take().unwrap();
        Ok(Box::new(PipeListener(Mutex::new(ends))))
    }

    async fn connect(&self, _: &str) -> io::Result<Box<dyn Stream>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[async_trait]
impl Listener for PipeListener {
    async fn accept(&self) -> io::Result<Accepted> {
        match self.0.lock().await.recv().await {
            Some(end) => Ok(Accepted { stream: end, address: "pipe".to_owned(), is_local: true }),
            None => std::future::pending().await,
        }
    }

    fn local_address(&self) -> io::Result<String> {
        Ok("pipe:1".to_owned())
    }
}

struct Noon;
impl Clock for Noon {
    fn since_epoch(&self) -> Duration {
        Duration::from_secs(1_795_348_800)
    }
}

/// How long slow handlers take.
const SLOW: Duration = Duration::from_secs(5);

/// A shortcut for paths that begin with `/short`.
struct Short;

impl Shortcut for Short {
    fn answer(&self, request: &mut Request<Body>) -> Option<BoxFuture<'static, Response<Body>>> {
        Some(match request.uri().path() {
            "/short" => ready("short".into_response()).boxed(),
            "/short-panic" => async { panic!("planted") }.boxed(),
            "/short-panic-at-once" => panic!("planted"),
            "/short-hang" => pending().boxed(),
            _ => return None,
        })
    }
}

/// Lets everything pass.
struct Open;

impl Gate for Open {
    fn pass(&self, request: Request<Body>, _: &Peer, routes: &Routes) -> BoxFuture<'static, Response<Body>> {
        routes.answer(request)
    }
}

struct Site {
    connect: mpsc::Sender<Box<dyn Stream>>,
    server: Server,
    environment: Environment,
    metrics: HttpMetrics,
}

impl Site {
    async fn start(limits: Limits) -> Site {
        Site::start_behind(limits, |_| Open).await
    }

    async fn start_behind<G: Gate>(limits: Limits, gate: impl FnOnce(&Environment) -> G) -> Site {
        let (connect, ends) = mpsc::channel(16);
        let environment = Environment {
            network: Arc::new(Pipes { ends: std::sync::Mutex::new(Some(ends)) }),
            disk: Arc::new(SystemDisk::new(std::env::temp_dir()).unwrap()),
            clock: WallClock::new(Noon),
            entropy: Arc::new(SystemEntropy),
            tasks: Tasks::new(Arc::new(ThreadPool::default())),
        };
        let router = Router::new()
            .route("/hello", get(|| async { "hello" }))
            .route("/healthz", get(|| async { "healthy" }))
            .route("/echo", post(|body: bytes::Bytes| async { body }))
            .route("/v1/events", post(|body: bytes::Bytes| async move { format!("{} bytes", body.len()) }))
            .route("/unavailable", get(|| async { StatusCode::SERVICE_UNAVAILABLE }))
            .route("/refuse", post(|| async { StatusCode::PAYLOAD_TOO_LARGE }))
            .route("/broken", get(|| async { Body::from_stream(futures::stream::iter([Ok("part"), Err("planted")])) }))
            .route(
                "/endless",
                get(|| async { Body::from_stream(futures::stream::repeat(Ok::<_, Infallible>("part"))) }),
            )
            .route("/slow", get(|| tokio::time::sleep(SLOW)).delete(|| tokio::time::sleep(SLOW)))
            .route(
                "/panic",
                get(|| async {
                    if true {
                        panic!("planted")
                    }
                }),
            );
        let server = BoundServer::listen(&environment, "anywhere:0").await.unwrap();
        let metrics = HttpMetrics::default();
        let server = server.reporting_to(metrics.clone());
        assert_eq!(server.address(), "pipe:1");
        let guard = Guard { tls: None, origins: Origins::default(), gate: Arc::new(gate(&environment)) };
        let server = server.serve(Routes::new(router, vec![Arc::new(Short)]), limits, guard);
        Site { connect, server, environment, metrics }
    }

    async fn connect(&self) -> DuplexStream {
        let (ours, theirs) = tokio::io::duplex(64 * 1024);
        self.connect.send(Box::new(theirs)).await.unwrap();
        ours
    }
}

/// Reads until the answer so far ends with `end`, or the connection closes.
async fn read_until(stream: &mut DuplexStream, end: &str) -> String {
    let mut text = Vec::new();
    while !text.ends_with(end.as_bytes()) {
        match stream.read_u8().await {
            Ok(byte) => text.push(byte),
            Err(_) => break,
        }
    }
    String::from_utf8(text).unwrap()
}

/// Encodes a frame of HTTP/2.
fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
}

/// Reads frames of HTTP/2 until one is of this kind, and returns its payload.
async fn read_frame(stream: &mut DuplexStream, kind: u8) -> Vec<u8> {
    loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head).await.unwrap();
        let mut payload = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
        stream.read_exact(&mut payload).await.unwrap();
        if head[3] == kind {
            return payload;
        }
    }
}

/// The start of a connection of HTTP/2, with empty settings.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

const HELLO: &[u8] = b"GET /hello HTTP/1.1\r\nhost: x\r\n\r\n";

#[tokio::test(start_paused = true)]
async fn http_2_sends_a_streamed_body_as_it_comes_and_resets_one_that_fails() {
    const DATA: u8 = 0;
    const RESET: u8 = 3;
    let site = Site::start(Limits::default()).await;
    for (path, awaited) in [("/endless", DATA), ("/broken", RESET)] {
        let mut stream = site.connect().await;
        let get = [b"\x82\x86\x04", &[path.len() as u8][..], path.as_bytes(), b"\x01\x01x"].concat();
        let request = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), frame(4, 0, 0, b""), frame(1, 5, 1, &get)];
        stream.write_all(&request.concat()).await.unwrap();
        let mut head = [u8::MAX; 9];
        while head[3] != awaited {
            stream.read_exact(&mut head).await.unwrap();
            stream.read_exact(&mut vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))]).await.unwrap();
            assert!(head[8] != 1 || head[4] & 1 == 0, "{path} has ended as if it was whole");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_connection_is_kept_and_the_date_is_the_nodes_own() {
    let site = Site::start(Limits::default()).await;
    let mut stream = site.connect().await;
    for _ in 0..2 {
        stream.write_all(HELLO).await.unwrap();
        let text = read_until(&mut stream, "\r\n\r\nhello").await;
        assert!(text.contains("date: Sun, 22 Nov 2026 12:00:00 GMT\r\n"), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_shortcut_is_bounded_as_the_router_is() {
    let site = Site::start(Limits::default()).await;
    let mut stream = site.connect().await;
    for (path, end, begins) in [
        ("/short", "\r\n\r\nshort", "HTTP/1.1 200"),
        ("/short-panic", "}", "HTTP/1.1 500"),
        ("/short-panic-at-once", "}", "HTTP/1.1 500"),
        ("/short-hang", "}", "HTTP/1.1 408"),
        // The body that the shortcut did not read is not taken for the beginning of this request.
        ("/hello", "\r\n\r\n", "HTTP/1.1 405"),
        ("/short", "\r\n\r\nshort", "HTTP/1.1 200"),
    ] {
        let request = format!("POST {path} HTTP/1.1\r\nhost: x\r\ncontent-length: 1\r\n\r\nx");
        stream.write_all(request.as_bytes()).await.unwrap();
        let text = read_until(&mut stream, end).await;
        assert!(text.starts_with(begins) && text.contains("date: Sun, 22 Nov 2026 12:00:00 GMT"), "{request}{text}");
    }
    assert!(site.environment.tasks.failed().now_or_never().is_none());
}

#[tokio::test(start_paused = true)]
async fn requests_of_all_kinds_share_a_connection_however_they_are_cut() {
    let site = Site::start(Limits::default()).await;
    let all = concat!(
        "GET /short HTTP/1.1\r\nhost: x\r\n\r\n",
        "POST /echo HTTP/1.1\r\nhost: x\r\ncontent-length: 4\r\n\r\necho",
        "POST /echo HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n4\r\nmore\r\n0\r\n\r\n",
        "GET /hello HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n",
    );
    for cut in 0..all.len() {
        let mut stream = site.connect().await;
        stream.write_all(&all.as_bytes()[..cut]).await.unwrap();
        tokio::time::sleep(Duration::from_millis(1)).await;
        stream.write_all(&all.as_bytes()[cut..]).await.unwrap();
        let text = read_until(&mut stream, "never").await;
        let bodies = text.split("\r\n\r\n").skip(1).map(|rest| rest.split("HTTP/1.1 200 OK").next().unwrap());
        assert_eq!(bodies.collect::<Vec<_>>(), ["short", "echo", "more", "hello"], "{cut}: {text}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_connection_is_closed() {
    let site = Site::start(Limits::default()).await;
    let mut stream = site.connect().await;
    tokio::time::sleep(Limits::default().header_timeout / 4).await;
    stream.write_all(HELLO).await.unwrap();
    read_until(&mut stream, "hello").await;
    let begin = tokio::time::Instant::now();
    read_until(&mut stream, "never").await;
    assert_eq!(begin.elapsed().as_secs(), Limits::default().header_timeout.as_secs());
}

#[tokio::test(start_paused = true)]
async fn a_header_that_never_ends_is_cut_off() {
    let site = Site::start(Limits::default()).await;
    let mut stream = site.connect().await;
    let begin = tokio::time::Instant::now();
    stream.write_all(b"GET /hello HTTP/1.1\r\n").await.unwrap();
    read_until(&mut stream, "never").await;
    assert_eq!(begin.elapsed().as_secs(), Limits::default().header_timeout.as_secs());
}

#[tokio::test(start_paused = true)]
async fn a_body_that_never_ends_is_refused() {
    let site = Site::start(Limits::default()).await;
    let mut stream = site.connect().await;
    stream.write_all(b"POST /echo HTTP/1.1\r\nhost: x\r\ncontent-length: 9\r\n\r\n1234").await.unwrap();
    let text = read_until(&mut stream, "}").await;
    assert!(text.starts_with("HTTP/1.1 408") && text.contains("request_timeout"), "{text}");
}

fn refused(bytes: usize, header: &str) -> Vec<u8> {
    format!("POST /refuse HTTP/1.1\r\nhost: x\r\ncontent-length: {bytes}\r\n{header}\r\n").into()
}

#[tokio::test(start_paused = true)]
async fn a_client_that_sends_everything_first_sees_its_refusal() {
    let site = Site::start(Limits { drain_bytes_max: 1 << 20, ..Limits::default() }).await;
    let mut stream = site.connect().await;
    for _ in 0..2 {
        stream.write_all(&[refused(1 << 20, ""), vec![b'x'; 1 << 20]].concat()).await.unwrap();
        assert!(read_until(&mut stream, "\r\n\r\n").await.starts_with("HTTP/1.1 413"));
    }
    stream.write_all(HELLO).await.unwrap();
    assert!(read_until(&mut stream, "hello").await.starts_with("HTTP/1.1 200"));
}

#[tokio::test(start_paused = true)]
async fn no_more_is_thrown_away_than_the_bounds_allow() {
    let limits = Limits { drain_bytes_max: 1 << 20, ..Limits::default() };
    let site = Site::start(limits.clone()).await;
    // A body over the limit, and a client that waits for `100 Continue`: both are answered at once.
    for request in [refused((1 << 20) + 1, ""), refused(9, "expect: 100-continue\r\n")] {
        let mut stream = site.connect().await;
        let begin = tokio::time::Instant::now();
        stream.write_all(&request).await.unwrap();
        let text = read_until(&mut stream, "never").await;
        assert!(text.starts_with("HTTP/1.1 413"), "{text}");
        assert_eq!(begin.elapsed(), Duration::ZERO);
    }
    let mut stream = site.connect().await;
    let begin = tokio::time::Instant::now();
    stream.write_all(&refused(9, "")).await.unwrap();
    assert!(read_until(&mut stream, "\r\n\r\n").await.starts_with("HTTP/1.1 413"));
    assert_eq!(begin.elapsed().as_secs(), limits.drain_timeout.as_secs());
}

#[tokio::test(start_paused = true)]
async fn headers_over_the_bound_are_refused() {
    let site = Site::start(Limits { header_bytes_max: 1024, ..Limits::default() }).await;
    let mut stream = site.connect().await;
    let request = format!("GET /hello?{} HTTP/1.1\r\nhost: x\r\n\r\n", "x".repeat(2000));
    stream.write_all(request.as_bytes()).await.unwrap();
    let text = read_until(&mut stream, "\r\n\r\n").await;
    assert!(text.starts_with("HTTP/1.1 4"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_a_handler_costs_one_answer_and_not_the_node() {
    let site = Site::start(Limits::default()).await;
    let mut stream = site.connect().await;
    stream.write_all(b"GET /panic HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
    let text = read_until(&mut stream, "}").await;
    assert!(text.starts_with("HTTP/1.1 500") && text.contains("\"internal\""), "{text}");
    assert!(site.environment.tasks.failed().now_or_never().is_none());
}

#[tokio::test(start_paused = true)]
async fn connections_over_the_bound_are_told_to_come_back() {
    let site = Site::start(Limits { connections_max: 1, refusals_max: 1, ..Limits::default() }).await;
    let mut first = site.connect().await;
    first.write_all(HELLO).await.unwrap();
    read_until(&mut first, "hello").await;

    let mut second = site.connect().await;
    second.write_all(HELLO).await.unwrap();
    let text = read_until(&mut second, "never").await;
    assert!(text.starts_with("HTTP/1.1 503") && text.contains("retry-after: 1\r\n"), "{text}");

    drop(first);
    while site.server.connections.available_permits() == 0 {
        tokio::task::yield_now().await;
    }
    let mut third = site.connect().await;
    third.write_all(HELLO).await.unwrap();
    assert!(read_until(&mut third, "hello").await.starts_with("HTTP/1.1 200"));
}

impl Site {
    /// Opens a connection, sends `request`, and lets the server do all that it can.
    async fn begin(&self, request: &str) -> DuplexStream {
        let mut stream = self.connect().await;
        stream.write_all(request.as_bytes()).await.unwrap();
        tokio::time::sleep(Duration::from_millis(1)).await;
        stream
    }
}

fn request(line: &str) -> String {
    format!("{line} HTTP/1.1\r\nhost: x\r\n\r\n")
}

#[tokio::test(start_paused = true)]
async fn a_new_connection_takes_the_place_of_the_longest_idle_one() {
    let http2 = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    let unfinished_body = String::from_utf8(refused(9, "")).unwrap();
    for idle in ["", "GET /hello HTTP/1.1\r\nhost", &request("GET /hello"), &unfinished_body, http2] {
        let site = Site::start(Limits { connections_max: 4, ..Limits::default() }).await;
        let mut slow = site.begin(&request("GET /slow")).await;
        let mut streaming = site.begin(&request("GET /endless")).await;
        let mut oldest = site.begin(idle).await;
        let mut newer = site.begin("").await;
        tokio::time::sleep(SLOW / 2).await;

        let start = tokio::time::Instant::now();
        let mut new = site.begin(&request("GET /hello")).await;
        assert!(read_until(&mut new, "hello").await.starts_with("HTTP/1.1 200"), "{idle}");
        oldest.read_to_end(&mut Vec::new()).await.unwrap();
        assert_eq!(start.elapsed().as_secs(), 0, "{idle}");
        assert_eq!((site.metrics.overload.count(Resource::Connections), site.metrics.connections.get()), (1, 4));

        newer.write_all(HELLO).await.unwrap();
        assert!(read_until(&mut newer, "hello").await.starts_with("HTTP/1.1 200"));
        streaming.read_exact(&mut vec![0; 1 << 20]).await.unwrap();
        assert!(read_until(&mut slow, "\r\n").await.starts_with("HTTP/1.1 200"));
    }
}

#[tokio::test(start_paused = true)]
async fn the_health_check_is_served_when_all_connections_are_busy() {
    let site = Site::start(Limits { connections_max: 1, ..Limits::default() }).await;
    let _slow = site.begin(&request("GET /slow")).await;
    tokio::time::sleep(SLOW / 2).await;
    for (line, status) in [("GET /hello", "HTTP/1.1 503"), ("GET /healthz", "HTTP/1.1 200")] {
        assert!(read_until(&mut site.begin(&request(line)).await, "never").await.starts_with(status), "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_query_ends_when_its_client_hangs_up_but_an_operators_request_does_not() {
    let site = Site::start(Limits::default()).await;
    for (line, status, seconds) in
        [("GET /hello", 200, 0), ("GET /slow", 408, 2), ("DELETE /slow", 200, SLOW.as_secs())]
    {
        let start = tokio::time::Instant::now();
        let mut stream = site.begin(&request(line)).await;
        stream.shutdown().await.unwrap();
        assert!(read_until(&mut stream, "\r\n").await.starts_with(&format!("HTTP/1.1 {status}")), "{line}");
        assert_eq!(start.elapsed().as_secs(), seconds, "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn watching_for_a_hang_up_loses_no_byte_of_the_next_request() {
    let site = Site::start(Limits::default()).await;
    let mut stream = site.begin(&request("GET /slow")).await;
    tokio::time::sleep(SLOW / 2).await;
    stream.write_all(HELLO).await.unwrap();
    assert_eq!(read_until(&mut stream, "hello").await.matches("HTTP/1.1 200").count(), 2);
}

/// `query` relies on this to limit the memory of answers that slow clients have not read.
#[tokio::test(start_paused = true)]
async fn an_answer_is_held_until_it_is_read_or_its_client_is_cut_off() {
    let site = Site::start(Limits::default()).await;
    let page: Arc<[u8]> = [vec![b'x'; 1 << 20], b"end".to_vec()].concat().into();
    let held = page.clone();
    let answer = get(move || ready(bytes::Bytes::from_owner(held.clone())));
    site.server.switch(Router::new().route("/page", answer).into());
    let holders = Arc::strong_count(&page);
    for is_read in [true, false] {
        let mut stream = site.connect().await;
        stream.write_all(b"GET /page HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
        read_until(&mut stream, "\r\n\r\n").await;
        tokio::time::sleep(Limits::default().write_stall_timeout / 2).await;
        assert_eq!(Arc::strong_count(&page), holders + 1);
        if is_read {
            read_until(&mut stream, "end").await;
        }
        tokio::time::sleep(Limits::default().write_stall_timeout).await;
        assert_eq!(Arc::strong_count(&page), holders, "read: {is_read}");
    }
}

struct NoStoredKeys;

impl KeySource for NoStoredKeys {
    fn revision(&self) -> u64 {
        0
    }

    fn keys(&self) -> (u64, bytes::Bytes) {
        (0, bytes::Bytes::new())
    }
}

#[tokio::test(start_paused = true)]
async fn an_unread_response_counts_toward_the_requests_in_progress_of_its_key() {
    const PAGE_BYTES: usize = 256 << 10;
    let gate = |environment: &Environment| {
        let gate = KeyGate::new(
            environment,
            crate::access::Policy { admin_key: Some(Secret::new("secret")), ..Default::default() },
            AccessMetrics::default(),
            Default::default(),
        );
        gate.follow(Arc::new(NoStoredKeys));
        gate.limit_requests_per_key(1);
        gate
    };
    let site = Site::start_behind(Limits::default(), gate).await;
    let page = || ready(vec![b'x'; PAGE_BYTES]);
    let stream = || ready(Body::from_stream(futures::stream::repeat(Ok::<_, Infallible>(vec![b'x'; PAGE_BYTES]))));
    site.server.switch(Router::new().route("/page", get(page)).route("/stream", get(stream)).into());
    let with_key = |path: &str| format!("GET {path} HTTP/1.1\r\nhost: x\r\nauthorization: Bearer secret\r\n\r\n");

    let mut unread = site.begin(&with_key("/page")).await;
    assert!(read_until(&mut unread, "\r\n\r\n").await.starts_with("HTTP/1.1 200"));
    assert!(read_until(&mut site.begin(&with_key("/page")).await, "\r\n").await.starts_with("HTTP/1.1 429"));
    unread.read_exact(&mut vec![0; PAGE_BYTES]).await.unwrap();

    let mut unread = site.begin(&with_key("/stream")).await;
    assert!(read_until(&mut unread, "\r\n").await.starts_with("HTTP/1.1 200"), "the page has been read");
    assert!(read_until(&mut site.begin(&with_key("/page")).await, "\r\n").await.starts_with("HTTP/1.1 429"));
    drop(unread);
    // Time is paused: this returns once the server has noticed that the client is gone.
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert!(read_until(&mut site.begin(&with_key("/page")).await, "\r\n").await.starts_with("HTTP/1.1 200"));
}

#[tokio::test(start_paused = true)]
async fn shutdown_lets_a_request_finish_and_takes_no_new_one() {
    let site = Site::start(Limits::default()).await;
    let (mut slow, mut idle) = (site.connect().await, site.connect().await);
    slow.write_all(b"GET /slow HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
    while site.server.connections.available_permits() > site.server.limits.connections_max - 2 {
        tokio::task::yield_now().await;
    }
    let (all_done, text, _) = tokio::join!(
        site.server.shutdown(Duration::from_secs(10)),
        read_until(&mut slow, "never"),
        read_until(&mut idle, "never")
    );
    assert!(all_done);
    assert!(text.starts_with("HTTP/1.1 200") && text.contains("connection: close\r\n"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn shutdown_gives_up_after_its_grace() {
    let site = Site::start(Limits::default()).await;
    let mut stream = site.connect().await;
    stream.write_all(b"GET /slow HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
    while site.server.connections.available_permits() == site.server.limits.connections_max {
        tokio::task::yield_now().await;
    }
    // Let the request reach its handler before the server is told to stop.
    tokio::time::sleep(Duration::from_millis(10)).await;
    assert!(!site.server.shutdown(Duration::from_secs(1)).await);
}

/// Begins HTTP/2 with a window of no bytes, so that no answer can be sent, and asks for `/hello` so often.
async fn ask_without_reading(site: &Site, requests: u8) -> DuplexStream {
    let mut bytes = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &frame(4, 0, 0, &[0, 4, 0, 0, 0, 0])].concat();
    bytes.extend((0..requests).flat_map(|number| frame(1, 5, 2 * number + 1, b"\x82\x86\x04\x06/hello\x01\x01x")));
    let mut stream = site.connect().await;
    stream.write_all(&bytes).await.unwrap();
    // Time is paused: this returns once the server has done all that it can.
    tokio::time::sleep(Duration::from_millis(1)).await;
    stream
}

#[tokio::test(start_paused = true)]
async fn unread_answers_of_http_2_count_as_connections_until_their_client_is_cut_off() {
    let limits = Limits { connections_max: 4, ..Limits::default() };
    let site = Site::start(limits.clone()).await;
    let hello = async || {
        let mut stream = site.connect().await;
        stream.write_all(HELLO).await.unwrap();
        read_until(&mut stream, "\r\n").await
    };
    let (mut stuck, begin) = (ask_without_reading(&site, 3).await, tokio::time::Instant::now());
    assert!(hello().await.contains("503"));
    stuck.read_to_end(&mut Vec::new()).await.unwrap();
    assert!(begin.elapsed() <= limits.header_timeout + limits.request_timeout);
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert!(hello().await.contains("200"));
}

#[tokio::test(start_paused = true)]
async fn an_idle_client_of_http_2_does_not_hold_a_shutdown_up() {
    let site = Site::start(Limits::default()).await;
    let _idle = ask_without_reading(&site, 0).await;
    assert!(site.server.shutdown(Duration::from_secs(1)).await);
}
