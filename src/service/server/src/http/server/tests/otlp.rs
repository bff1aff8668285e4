//! OTLP clients on real connections.

use super::*;
use crate::http::connections::PAUSE_MIN;
use crate::http::otlp::{OtlpOnly, Transport};
use crate::http::pacing::{Paced, Periodic};
use hourmark_ingest::until_paced_reading;
use hourmark_otlp::{PartialSuccess, Signal};
use tokio::time::{Instant, sleep};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const END_STREAM: u8 = 1;

const EXPORT: &[u8] =
    b"POST /v1/traces HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\ncontent-length: 2\r\n\r\n{}";

/// Answers every request with a successful gRPC response.
struct Succeeding;

impl Gate for Succeeding {
    fn pass(&self, _: Request<Body>, _: &Peer, _: &Routes) -> BoxFuture<'static, Response<Body>> {
        ready(Transport::Grpc.success(&PartialSuccess::default())).boxed()
    }
}

/// Like [`Succeeding`]. It records which requests are periodic, and says that those have waited for a tick.
struct Pacing(Arc<std::sync::Mutex<Vec<bool>>>);

impl Gate for Pacing {
    fn pass(&self, request: Request<Body>, _: &Peer, _: &Routes) -> BoxFuture<'static, Response<Body>> {
        let is_periodic = request.extensions().get::<Periodic>().is_some();
        self.0.lock().unwrap().push(is_periodic);
        let mut response = Transport::of(request.uri(), request.headers()).unwrap().success(&PartialSuccess::default());
        if is_periodic {
            response.extensions_mut().insert(Paced);
        }
        ready(response).boxed()
    }
}

fn frame(kind: u8, flags: u8, id: u8, body: &[u8]) -> Vec<u8> {
    [&[0, 0, body.len() as u8, kind, flags, 0, 0, 0, id], body].concat()
}

async fn connect_http2(site: &Site) -> DuplexStream {
    let mut stream = site.connect().await;
    stream.write_all(&[b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), frame(4, 0, 0, b"")].concat()).await.unwrap();
    stream
}

async fn frame_types(site: &Site) -> Vec<u8> {
    call(&mut connect_http2(site).await, 1).await
}

/// Makes a gRPC call with a stream ID, and returns the types of the response's frames.
async fn call(stream: &mut DuplexStream, id: u8) -> Vec<u8> {
    let path = Signal::Traces.grpc_path().as_bytes();
    let post = [b"\x83\x86\x04", &[path.len() as u8][..], path, b"\x01\x01x\x0f\x10\x10application/grpc"].concat();
    stream.write_all(&[frame(HEADERS, 4, id, &post), frame(DATA, END_STREAM, id, &[0; 5])].concat()).await.unwrap();
    let mut types = Vec::new();
    loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head).await.unwrap();
        stream.read_exact(&mut vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))]).await.unwrap();
        if head[8] == id {
            types.push(head[3]);
            if head[4] & END_STREAM != 0 {
                return types;
            }
        }
    }
}

fn starting_gate(environment: &Environment) -> KeyGate {
    KeyGate::new(environment, Default::default(), AccessMetrics::default(), Default::default())
}

#[tokio::test(start_paused = true)]
async fn a_grpc_response_ends_with_trailers_and_an_error_has_only_trailers() {
    let site = Site::start_behind(Limits::default(), |_| Succeeding).await;
    assert_eq!(frame_types(&site).await, [HEADERS, DATA, HEADERS]);
    let site = Site::start_behind(Limits::default(), starting_gate).await;
    assert_eq!(frame_types(&site).await, [HEADERS]);
}

#[tokio::test(start_paused = true)]
async fn an_otlp_port_has_the_same_gate_and_serves_no_other_routes() {
    let gate = |environment: &Environment| OtlpOnly(Arc::new(starting_gate(environment)));
    let site = Site::start_behind(Limits::default(), gate).await;
    let mut stream = site.connect().await;
    stream.write_all(EXPORT).await.unwrap();
    let text = read_until(&mut stream, "}").await;
    assert!(text.starts_with("HTTP/1.1 503") && text.contains(r#"{"code":14,"message":"not_ready: "#), "{text}");
    let mut stream = site.connect().await;
    stream.write_all(HELLO).await.unwrap();
    assert!(read_until(&mut stream, "}").await.starts_with("HTTP/1.1 404"));
}

#[tokio::test(start_paused = true)]
async fn only_a_request_after_a_paced_export_and_a_pause_is_read_late_over_http_and_grpc() {
    for is_grpc in [false, true] {
        let periodic = Arc::default();
        let site = Site::start_behind(Limits::default(), |_| Pacing(Arc::clone(&periodic))).await;
        let mut stream = if is_grpc { connect_http2(&site).await } else { site.connect().await };
        let pauses = [false, true, true, true, false, true];
        let mut waits = Vec::new();
        for (id, has_pause) in (1..).step_by(2).zip(pauses) {
            sleep(if has_pause { PAUSE_MIN } else { Duration::ZERO }).await;
            let began = Instant::now();
            if is_grpc {
                call(&mut stream, id).await;
            } else {
                stream.write_all(EXPORT).await.unwrap();
                assert!(read_until(&mut stream, "}").await.starts_with("HTTP/1.1 200"));
            }
            waits.push(began.elapsed() >= until_paced_reading(Noon.since_epoch()));
        }
        assert_eq!(*periodic.lock().unwrap(), pauses, "gRPC: {is_grpc}");
        assert_eq!(waits, [false, false, true, true, false, false], "gRPC: {is_grpc}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_export_that_waits_to_be_read_survives_a_lack_of_connections_and_a_shutdown() {
    let site = Site::start_behind(Limits { connections_max: 1, ..Limits::default() }, |_| Pacing(Arc::default())).await;
    let mut stream = site.connect().await;
    sleep(PAUSE_MIN).await;
    stream.write_all(EXPORT).await.unwrap();
    read_until(&mut stream, "}").await;
    sleep(Duration::from_secs(5)).await;
    stream.write_all(EXPORT).await.unwrap();
    sleep(Duration::from_millis(1)).await;
    let mut other = site.connect().await;
    other.write_all(EXPORT).await.unwrap();
    assert!(read_until(&mut other, "}").await.starts_with("HTTP/1.1 503"));
    assert!(site.server.shutdown(Duration::from_secs(1)).await);
    assert!(read_until(&mut stream, "}").await.starts_with("HTTP/1.1 200"));
}
