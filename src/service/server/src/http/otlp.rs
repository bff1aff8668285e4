//! What the server itself must know about OTLP. Its clients cannot read a [`Problem`], and retry by other rules than Hourmark's own.
//!
//! The gate, the limits and the routes all report errors as usual, and [`translate_error`] converts them just before they are sent.

use super::error::Problem;
use super::gate::{Gate, Peer};
use super::routes::Routes;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri, header};
use axum::response::IntoResponse;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, stream};
use hourmark_metrics::{RejectedExport, RejectedExports};
use hourmark_otlp::{Code, Encoding, PartialSuccess, Signal, Status, grpc};
use hourmark_readers::look_up;
use http_body_util::StreamBody;
use hyper::body::Frame;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;

const GRPC_MEDIA_TYPE: &str = "application/grpc";

const GRPC_TYPES: [(&str, Transport); 2] =
    [(GRPC_MEDIA_TYPE, Transport::Grpc), ("application/grpc+proto", Transport::Grpc)];

const HTTP_TYPES: [(&str, Transport); 3] = [
    ("application/x-protobuf", Transport::Http(Encoding::Protobuf)),
    ("application/protobuf", Transport::Http(Encoding::Protobuf)),
    ("application/json", Transport::Http(Encoding::Json)),
];

/// The bytes that are escaped in `grpc-message`, besides those that are not ASCII.
const GRPC_ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// Keeps the headers of a gRPC error below the 8 KiB that clients accept. They have the message twice.
const MESSAGE_BYTES_MAX: usize = 1024;

/// How a client speaks OTLP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    Http(Encoding),
    Grpc,
}

impl Transport {
    /// Returns `None` unless both the path and the `Content-Type` are those of OTLP.
    pub fn of(uri: &Uri, headers: &HeaderMap) -> Option<Transport> {
        let is_grpc = Signal::of_path(uri.path())?.grpc_path() == uri.path();
        let media_type = headers.get(header::CONTENT_TYPE)?.to_str().ok()?.split(';').next()?.trim();
        if is_grpc { look_up(&GRPC_TYPES, media_type) } else { look_up(&HTTP_TYPES, media_type) }
    }

    /// Returns the response to a request that has succeeded, fully or in part.
    pub fn success(self, success: &PartialSuccess) -> Response<Body> {
        if let Transport::Http(encoding) = self {
            return ([(header::CONTENT_TYPE, encoding.media_type())], success.encode(encoding)).into_response();
        }
        let message = Bytes::from(grpc::frame(&success.encode(Encoding::Protobuf)));
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", HeaderValue::from_static("0"));
        // A stream, because the server would copy a body of known size without its trailers.
        let frames = [Frame::data(message), Frame::trailers(trailers)].map(Ok::<_, Infallible>);
        let mut response = Response::new(Body::new(StreamBody::new(stream::iter(frames))));
        add_grpc_headers(response.headers_mut());
        response
    }
}

/// Returns whether a request is meant to export spans. With a wrong endpoint, an SDK sends the path twice or not at all.
pub fn is_export(method: &Method, uri: &Uri, headers: &HeaderMap) -> bool {
    let is_of_sdk = || headers.get(header::USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"OTel-OTLP-"));
    let path = uri.path().trim_end_matches('/');
    method == Method::POST
        && (path.ends_with(Signal::Traces.http_path())
            || path == Signal::Traces.grpc_path()
            || (path.is_empty() && is_of_sdk()))
}

/// Reports the response to an export if it is an error.
pub fn report_error(exports: &RejectedExports, response: &Response<Body>, client: &str) {
    if let Some(problem) = response.extensions().get::<Problem>() {
        let is_retryable = status_of(problem).retry_after_seconds.is_some();
        exports.report(RejectedExport { cause: &problem.code, detail: &problem.detail, client, is_retryable });
    }
}

/// Converts the error response to an OTLP request, and keeps its other headers. Returns any other response unchanged.
pub fn translate_error(transport: Option<Transport>, mut response: Response<Body>) -> Response<Body> {
    let Some(transport) = transport else { return response };
    let Some(problem) = response.extensions_mut().remove::<Problem>() else { return response };
    let status = status_of(&problem);
    let (mut head, _) = response.into_parts();
    head.headers.remove(header::CONTENT_LENGTH);
    let Transport::Http(encoding) = transport else {
        // gRPC's "Trailers-Only" form. Java's exporter retries only if the status is in the first headers.
        head.status = StatusCode::OK;
        add_grpc_headers(&mut head.headers);
        add_grpc_status(&mut head.headers, &status);
        return Response::from_parts(head, Body::empty());
    };
    if status.code == Code::Unavailable {
        head.status = StatusCode::SERVICE_UNAVAILABLE;
    }
    if let Some(seconds) = status.retry_after_seconds {
        head.headers.insert(header::RETRY_AFTER, seconds.into());
    }
    head.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(encoding.media_type()));
    Response::from_parts(head, status.encode(encoding).into())
}

/// A retry is always safe, because it is deduplicated. So an error is retryable if its outcome is unknown, or its cause can pass.
fn status_of(problem: &Problem) -> Status {
    let code = match problem.status {
        _ if problem.code == "incomplete_body" => Code::Unavailable,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 | 405 | 415 => Code::Unimplemented,
        409 => Code::FailedPrecondition,
        429 => Code::ResourceExhausted,
        408 | 500.. => Code::Unavailable,
        // Also for 413: some SDKs retry RESOURCE_EXHAUSTED even without a delay.
        _ => Code::InvalidArgument,
    };
    let mut message = format!("{}: {}", problem.code, problem.detail);
    message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
    let is_retryable = matches!(code, Code::Unavailable | Code::ResourceExhausted);
    Status { code, message, retry_after_seconds: is_retryable.then_some(problem.retry_after.unwrap_or(1)) }
}

fn add_grpc_headers(headers: &mut HeaderMap) {
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(GRPC_MEDIA_TYPE));
    headers.insert("grpc-accept-encoding", HeaderValue::from_static("gzip,zstd,snappy"));
}

fn add_grpc_status(headers: &mut HeaderMap, status: &Status) {
    let value = |text: String| HeaderValue::try_from(text).expect("encoded text is printable ASCII");
    headers.insert("grpc-status", HeaderValue::from(status.code as u16));
    headers.insert("grpc-message", value(utf8_percent_encode(status.message.trim(), GRPC_ESCAPED).to_string()));
    headers.insert("grpc-status-details-bin", value(STANDARD_NO_PAD.encode(status.encode(Encoding::Protobuf))));
    if let Some(retry_info) = status.retry_info() {
        // Python's exporter looks for the delay only here.
        headers.insert("google.rpc.retryinfo-bin", value(STANDARD_NO_PAD.encode(retry_info)));
    }
}

/// The gate of the OTLP ports. An operator who opens them to a network does not expect to open queries and administration too.
pub struct OtlpOnly(pub Arc<dyn Gate>);

impl Gate for OtlpOnly {
    fn pass(&self, request: Request<Body>, peer: &Peer, routes: &Routes) -> BoxFuture<'static, Response<Body>> {
        let path = request.uri().path();
        if Signal::of_path(path).is_some() || matches!(path, "/healthz" | "/readyz" | "/startupz") {
            return self.0.pass(request, peer, routes);
        }
        let detail = "this port serves only OTLP: send spans to /v1/traces, and other requests to the node's HTTP port";
        ready(Problem::new(StatusCode::NOT_FOUND, "not_found", detail).into_response()).boxed()
    }
}
