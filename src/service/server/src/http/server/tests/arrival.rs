//! The number of reads for a request depends only on how many pieces arrive, and not on the pauses between them.

use super::*;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use tokio::io::{AsyncRead, ReadBuf};

/// The body fits into the initial window of HTTP/2.
const PART: [u8; 15_000] = [b'x'; 15_000];

/// Counts the reads that do not have to wait.
struct Counted<R>(R, Arc<AtomicUsize>);

impl<R: AsyncRead + Unpin> AsyncRead for Counted<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.0).poll_read(context, buffer);
        self.1.fetch_add(usize::from(read.is_ready()), Ordering::Relaxed);
        read
    }
}

/// Returns a request with a body of 60,000 bytes in each framing.
fn requests() -> [(&'static str, Vec<u8>); 3] {
    let head = |framing| format!("POST /v1/events HTTP/1.1\r\nhost: x\r\n{framing}\r\n\r\n").into_bytes();
    let chunk = [b"3a98\r\n", &PART[..], b"\r\n"].concat();
    let headers = frame(1, 4, 1, b"\x83\x86\x04\x0a/v1/events\x01\x01x");
    [
        ("length", [head("content-length: 60000"), PART.repeat(4)].concat()),
        ("chunked", [head("transfer-encoding: chunked"), chunk.repeat(4), b"0\r\n\r\n".to_vec()].concat()),
        ("HTTP/2", [PREFACE.to_vec(), headers, frame(0, 0, 1, &PART).repeat(3), frame(0, 1, 1, &PART)].concat()),
    ]
}

#[tokio::test(start_paused = true)]
async fn pauses_and_small_pieces_cost_at_most_two_reads_for_each_piece() {
    let site = Site::start(Limits::default()).await;
    for (framing, request) in requests() {
        for (pause_seconds, piece_bytes) in [(0, 60_000), (3, 60_000), (0, 100), (3, 100)] {
            let (mut stream, theirs) = tokio::io::duplex(64 << 10);
            let (reader, writer) = tokio::io::split(theirs);
            let reads = Arc::new(AtomicUsize::new(0));
            site.connect.send(Box::new(tokio::io::join(Counted(reader, reads.clone()), writer))).await.unwrap();

            let (start, rest) = request.split_at(1000);
            stream.write_all(start).await.unwrap();
            tokio::time::sleep(Duration::from_secs(pause_seconds)).await;
            for piece in rest.chunks(piece_bytes) {
                stream.write_all(piece).await.unwrap();
                tokio::time::sleep(Duration::from_millis(1)).await;
            }

            let mut response = Vec::new();
            while !response.ends_with(b"60000 bytes") {
                response.push(stream.read_u8().await.unwrap());
            }
            // A large piece takes a few reads, because buffers start small.
            let reads_max = 2 * rest.len().div_ceil(piece_bytes) + 20;
            let reads = reads.load(Ordering::Relaxed);
            assert!(reads <= reads_max, "{framing}, {pause_seconds} s, pieces of {piece_bytes}: {reads} reads");
        }
    }
}
