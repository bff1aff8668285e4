//! OTLP clients on real connections.

use super::*;
use crate::http::otlp::{OtlpOnly, Transport};
use hourmark_otlp::{PartialSuccess, Signal};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const END_STREAM: u8 = 1;

/// Answers every request with a successful gRPC response.
struct Succeeding;

impl Gate for Succeeding {
    fn pass(&self, _: Request<Body>, _: &Peer, _: &Routes) -> BoxFuture<'static, Response<Body>> {
        ready(Transport::Grpc.success(&PartialSuccess::default())).boxed()
    }
}

/// Makes a gRPC call, and returns the types of the response's frames.
async fn frame_types(site: &Site) -> Vec<u8> {
    let frame = |kind, flags, id, body: &[u8]| [&[0, 0, body.len() as u8, kind, flags, 0, 0, 0, id], body].concat();
    let path = Signal::Traces.grpc_path().as_bytes();
    let post = [b"\x83\x86\x04", &[path.len() as u8][..], path, b"\x01\x01x\x0f\x10\x10application/grpc"].concat();
    let preface = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), frame(4, 0, 0, b"")];
    let call = [frame(HEADERS, 4, 1, &post), frame(DATA, END_STREAM, 1, &[0; 5])];
    let mut stream = site.connect().await;
    stream.write_all(&[preface, call].concat().concat()).await.unwrap();
    let mut types = Vec::new();
    loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head).await.unwrap();
        stream.read_exact(&mut vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))]).await.unwrap();
        if head[8] == 1 {
            types.push(head[3]);
            if head[4] & END_STREAM != 0 {
                return types;
            }
        }
    }
}

fn starting_gate(environment: &Environment) -> KeyGate {
    KeyGate::new(environment, None, false, AccessMetrics::default())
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
    let export = "POST /v1/traces HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\ncontent-length: 2\r\n\r\n{}";
    stream.write_all(export.as_bytes()).await.unwrap();
    let text = read_until(&mut stream, "}").await;
    assert!(text.starts_with("HTTP/1.1 503") && text.contains(r#"{"code":14,"message":"not_ready: "#), "{text}");
    stream.write_all(HELLO).await.unwrap();
    assert!(read_until(&mut stream, "}").await.starts_with("HTTP/1.1 404"));
}
