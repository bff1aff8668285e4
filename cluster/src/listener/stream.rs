//! The stream of a connection that was accepted.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

/// A stream that fails a write with `TimedOut` when the peer has read nothing for `timeout`. Without the timeout, a peer that never reads
/// its response, or that a network split has cut off, would hold its connection forever.
pub struct WatchedStream<S> {
    stream: S,
    timeout: Duration,
    waiting: Option<Pin<Box<Sleep>>>,
}

impl<S> WatchedStream<S> {
    /// Wraps `stream`, so that a write fails after `timeout` without progress.
    pub fn new(stream: S, timeout: Duration) -> WatchedStream<S> {
        WatchedStream { stream, timeout, waiting: None }
    }

    /// Runs the timer while a write makes no progress.
    fn watch<T>(&mut self, context: &mut Context<'_>, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            self.waiting = None;
            return polled;
        }
        let timeout = self.timeout;
        let waiting = self.waiting.get_or_insert_with(|| Box::pin(tokio::time::sleep(timeout)));
        std::task::ready!(waiting.as_mut().poll(context));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the peer has stopped reading")))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WatchedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WatchedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.watch(context, polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut joined = [0; JOINED_BYTES_MAX];
        let polled = match join(slices, &mut joined) {
            Some(bytes) => Pin::new(&mut self.stream).poll_write(context, bytes),
            None => Pin::new(&mut self.stream).poll_write_vectored(context, slices),
        };
        self.watch(context, polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_flush(context);
        self.watch(context, polled)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_shutdown(context);
        self.watch(context, polled)
    }
}

/// A header and a body of up to this total size are copied into one piece. The kernel handles one piece faster than two, which saves some 4
/// % of the time of a whole response to a query for one hour.
const JOINED_BYTES_MAX: usize = 1024;

/// Copies the slices into `buffer` as one piece, if they fit.
fn join<'a>(slices: &[io::IoSlice<'_>], buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    let mut end = 0;
    for slice in slices {
        buffer.get_mut(end..end + slice.len())?.copy_from_slice(slice);
        end += slice.len();
    }
    Some(&buffer[..end])
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_does_not_read_is_cut_off_and_one_that_does_is_not() {
        let (ours, mut theirs) = tokio::io::duplex(4);
        let mut guarded = WatchedStream::new(ours, Duration::from_secs(3));
        let (written, read) = tokio::join!(guarded.write_all(b"12345678"), async {
            let mut all = [0; 8];
            theirs.read_exact(&mut all[..4]).await.unwrap();
            tokio::time::sleep(Duration::from_secs(2)).await;
            theirs.read_exact(&mut all[4..]).await.map(|_| all)
        });
        written.unwrap();
        assert_eq!(&read.unwrap(), b"12345678");

        let error = guarded.write_all(b"nobody reads this").await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }

    #[test]
    fn slices_are_joined_if_they_fit() {
        let slices = [io::IoSlice::new(b"head"), io::IoSlice::new(b""), io::IoSlice::new(b"body")];
        assert_eq!(join(&slices, &mut [0; 9]), Some(&b"headbody"[..]));
        assert_eq!(join(&slices, &mut [0; 8]), Some(&b"headbody"[..]));
        assert_eq!(join(&slices, &mut [0; 7]), None);
    }
}
