//! Writes frames to a stream, many in one system call.

use super::frame::Frame;
use super::stats::Counters;
use bytes::{Buf, Bytes, BytesMut};
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::time::Duration;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// Slices up to this size are copied next to their prelude, which is cheaper than one more slice in the system call.
const COPIED_BYTES_MAX: usize = 1024;
/// The most slices in one vectored write. Linux allows 1024, but more than 64 were not faster.
const SLICES_MAX: usize = 64;

/// Writes frames in order. Fails if the peer accepts no bytes for `stall_timeout`.
pub(super) async fn write_frames<W: AsyncWrite + Unpin>(
    stream: &mut W,
    frames: Vec<Frame>,
    stall_timeout: Duration,
    counters: &Counters,
) -> io::Result<()> {
    // A stream without vectored writes would need one write per slice, so all bytes are copied into one piece.
    let copied_max = if stream.is_write_vectored() { COPIED_BYTES_MAX } else { usize::MAX };
    let mut pieces = gather(frames, copied_max);
    while !pieces.is_empty() {
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        let count = pieces.len().min(SLICES_MAX);
        for (slice, piece) in slices.iter_mut().zip(&pieces) {
            *slice = IoSlice::new(piece);
        }
        let written = with_timeout(stall_timeout, stream.write_vectored(&slices[..count])).await?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        counters.bytes_out.add(written);
        advance(&mut pieces, written);
    }
    with_timeout(stall_timeout, stream.flush()).await
}

async fn with_timeout<T>(stall_timeout: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(stall_timeout, work).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// Returns the bytes of the frames in as few pieces as is cheap: small slices are joined, and large slices are not copied. No piece is
/// empty.
fn gather(frames: Vec<Frame>, copied_max: usize) -> VecDeque<Bytes> {
    let mut pieces = VecDeque::new();
    let mut joined = BytesMut::new();
    for frame in frames {
        joined.extend_from_slice(&frame.prelude);
        for part in frame.parts() {
            if part.len() <= copied_max {
                joined.extend_from_slice(&part);
            } else {
                pieces.push_back(joined.split().freeze());
                pieces.push_back(part);
            }
        }
    }
    pieces.push_back(joined.freeze());
    pieces.retain(|piece: &Bytes| !piece.is_empty());
    pieces
}

fn advance(pieces: &mut VecDeque<Bytes>, mut written: usize) {
    while let Some(piece) = pieces.front_mut() {
        if written < piece.len() {
            piece.advance(written);
            return;
        }
        written -= piece.len();
        pieces.pop_front();
    }
    assert_eq!(written, 0, "a stream wrote more than it was given");
}
