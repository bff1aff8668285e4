//! Compresses answers for clients that ask for it.

use super::negotiation::weight;
use axum::body::Body;
use axum::http::header::{self, HeaderValue};
use axum::http::{HeaderMap, Response, StatusCode};
use bytes::Bytes;
use hourmark_auth::Workers;
use hourmark_auth::account::InProgress;
use hyper::body::Body as _;
use std::io::Write as _;
use std::sync::Arc;

/// Smaller answers fit into one packet as they are.
const BYTES_MIN: u64 = 1400;

/// Larger answers are compressed off the async threads: this many bytes take gzip some 100 µs.
const INLINE_BYTES_MAX: usize = 16 << 10;

/// A way to compress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    Gzip,
    Zstd,
}

/// An extension of a response that is never compressed.
#[derive(Debug, Clone, Copy)]
pub struct Uncompressed;

/// A compressed answer. It holds the original, which counts towards the limit of unread answers until it is dropped.
struct Compressed {
    bytes: Vec<u8>,
    _original: Bytes,
}

impl AsRef<[u8]> for Compressed {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Encoding {
    /// The one that a request names with the higher weight. gzip wins a tie: Grafana forwards the browser's `Accept-Encoding`, but
    /// cannot decode zstd.
    pub fn wanted(headers: &HeaderMap) -> Option<Encoding> {
        headers.get(header::ACCEPT_ENCODING)?;
        let [gzip, zstd] = ["gzip", "zstd"].map(|name| weight(headers, &header::ACCEPT_ENCODING, name));
        (gzip.max(zstd) > 0.0).then_some(if zstd > gzip { Encoding::Zstd } else { Encoding::Gzip })
    }

    fn name(self) -> &'static str {
        match self {
            Encoding::Gzip => "gzip",
            Encoding::Zstd => "zstd",
        }
    }

    fn compress(self, original: Bytes) -> Bytes {
        let bytes = match self {
            Encoding::Zstd => zstd::bulk::compress(&original, 1),
            Encoding::Gzip => {
                let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::new(2));
                encoder.write_all(&original).and_then(|()| encoder.finish())
            }
        };
        let mut bytes = bytes.expect("compressing into memory does not fail");
        bytes.shrink_to_fit();
        Bytes::from_owner(Compressed { bytes, _original: original })
    }
}

/// Whether an answer gains by being compressed.
pub fn is_worthwhile(response: &Response<Body>) -> bool {
    response.status() == StatusCode::OK
        && response.body().size_hint().exact().is_some_and(|bytes| bytes >= BYTES_MIN)
        && response.extensions().get::<Uncompressed>().is_none()
}

/// Compresses an answer that [`is_worthwhile`].
pub async fn compress(response: Response<Body>, encoding: Encoding, workers: &Workers) -> Response<Body> {
    let (mut head, body) = response.into_parts();
    let original = axum::body::to_bytes(body, usize::MAX).await.expect("a body of a known size is in memory");
    let compressed = match original.len() {
        ..=INLINE_BYTES_MAX => encoding.compress(original),
        _ => {
            let key = head.extensions.get::<Arc<InProgress>>().map(|request| request.key_name());
            workers.acquire(key).await.run(move || encoding.compress(original)).await
        }
    };
    head.headers.remove(header::CONTENT_LENGTH);
    head.headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static(encoding.name()));
    head.headers.append(header::VARY, HeaderValue::from_static("accept-encoding"));
    // A strong tag promises the very same bytes.
    if let Some(tag) = head.headers.get_mut(header::ETAG).filter(|tag| !tag.as_bytes().starts_with(b"W/")) {
        *tag = HeaderValue::from_bytes(&[b"W/", tag.as_bytes()].concat()).expect("a header's value stays one");
    }
    Response::from_parts(head, compressed.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::SecretHash;
    use cluster::environment::{Tasks, ThreadPool};
    use futures::future::join_all;
    use hourmark_auth::key::Key;
    use hourmark_auth::quota::Quota;
    use hourmark_auth::{Account, Scope};
    use hourmark_metrics::{Overload, Resource};
    use std::time::Duration;
    use tokio::time::timeout;

    /// A response to a request with this key, too large to be compressed without a worker.
    fn large_response(key_name: &str) -> Response<Body> {
        let hash = SecretHash::of(b"");
        let key = Key {
            hash,
            permissions: [].into(),
            apps: Scope::all(),
            created_ms: 0,
            expires_ms: None,
            quota: Quota::default(),
        };
        let request = Arc::new(Account::new(key_name, key)).begin_request(1).unwrap();
        let mut response = Response::new(Body::from(vec![b'x'; INLINE_BYTES_MAX + 1]));
        response.extensions_mut().insert(Arc::new(request));
        response
    }

    /// Paused time stands still while a worker runs, so only a wait for a worker reaches a timeout.
    #[tokio::test(start_paused = true)]
    async fn one_key_cannot_take_all_compression_workers() {
        const WAIT: Duration = Duration::from_secs(1);
        let tasks = Tasks::new(Arc::new(ThreadPool::default()));
        let workers = Workers::new(&tasks, Resource::QueryCpu, &Overload::default());
        let compressed = |key_name: &str| timeout(WAIT, compress(large_response(key_name), Encoding::Gzip, &workers));
        let busy = join_all((0..tasks.cores().unwrap()).map(|_| workers.acquire(Some("greedy")))).await;
        assert!(compressed("greedy").await.is_err(), "the key has used up its share");
        assert_eq!(compressed("other").await.unwrap().headers()[header::CONTENT_ENCODING], "gzip");
        drop(busy);
        assert!(compressed("greedy").await.is_ok());
    }

    #[test]
    fn zstd_is_used_only_if_the_client_prefers_it() {
        for (accepted, expected) in [
            ("gzip, deflate, br, zstd", Some(Encoding::Gzip)),
            ("zstd, gzip", Some(Encoding::Gzip)),
            ("zstd, gzip;q=0.9", Some(Encoding::Zstd)),
            ("zstd", Some(Encoding::Zstd)),
            ("br", None),
        ] {
            let headers = HeaderMap::from_iter([(header::ACCEPT_ENCODING, HeaderValue::from_static(accepted))]);
            assert_eq!(Encoding::wanted(&headers), expected, "{accepted}");
        }
    }
}
