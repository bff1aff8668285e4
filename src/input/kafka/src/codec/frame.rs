//! Frames: a size of four bytes, a header and a message.

use super::wire::{self, Malformed, Message, Request, Wire};
use bytes::Bytes;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

/// Topics and partitions in one request. Each costs a broker far more memory than its few bytes on the wire.
const REQUEST_ELEMENTS_MAX: usize = 1024;

/// Elements of all arrays in one response: enough for the replicas of 100,000 partitions.
const RESPONSE_ELEMENTS_MAX: usize = 1 << 20;

/// The size is written when the frame is complete.
const SIZE_PLACEHOLDER: [u8; 4] = [0; 4];

/// The header of a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Header {
    /// See [`Request::KEY`].
    pub key: i16,
    /// The version of the request and of its response.
    pub version: i16,
    /// The number that the response repeats.
    pub correlation_id: i32,
    /// The client's name for itself.
    pub client_id: Option<String>,
}

impl Message for Header {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.key)?;
        wire.field(&mut self.version)?;
        wire.field(&mut self.correlation_id)?;
        wire.field(&mut self.client_id)
    }
}

/// Returns the frame of a request, with its size.
pub fn encode_request<R: Request>(request: R, version: i16, correlation_id: i32, client_id: &str) -> Vec<u8> {
    let header = Header { key: R::KEY, version, correlation_id, client_id: Some(client_id.to_owned()) };
    with_size(wire::write(wire::write(SIZE_PLACEHOLDER.to_vec(), header, 0), request, version))
}

/// Returns the frame of the response to a request, with its size.
pub fn encode_response(header: &Header, response: impl Message) -> Vec<u8> {
    with_size(wire::write(wire::write(SIZE_PLACEHOLDER.to_vec(), header.correlation_id, 0), response, header.version))
}

/// Splits the frame of a request, without its size, into the header and the body.
pub fn decode_header(frame: Bytes) -> Result<(Header, Bytes), Malformed> {
    wire::read(frame, 0, 0)
}

/// Reads the body of a request. Like Kafka, it ignores bytes after the last field.
pub fn decode_request<R: Request>(header: &Header, body: Bytes) -> Result<R, Malformed> {
    if header.key != R::KEY || !R::VERSIONS.contains(&header.version) {
        return Err(Malformed("the version of the request is not supported"));
    }
    wire::read(body, header.version, REQUEST_ELEMENTS_MAX).map(|(request, _)| request)
}

/// Reads the frame of a response, without its size.
pub fn decode_response<R: Request>(frame: Bytes, version: i16, correlation_id: i32) -> Result<R::Response, Malformed> {
    let (repeated, body) = wire::read::<i32>(frame, 0, 0)?;
    if repeated != correlation_id {
        return Err(Malformed("the response belongs to another request"));
    }
    wire::read(body, version, RESPONSE_ELEMENTS_MAX).map(|(response, _)| response)
}

/// Reads a frame, and returns it without its size. The caller sets the deadline.
pub async fn read_frame(stream: &mut (impl AsyncRead + Unpin), bytes_max: usize) -> io::Result<Bytes> {
    let size = read_size(stream, bytes_max).await?;
    let mut frame = Vec::new();
    read_up_to(stream, &mut frame, size).await?;
    Ok(frame.into())
}

/// Reads the size of a frame. The error is `InvalidData` if the size exceeds `bytes_max`.
pub(crate) async fn read_size(stream: &mut (impl AsyncRead + Unpin), bytes_max: usize) -> io::Result<usize> {
    let size = stream.read_u32().await? as usize;
    if size > bytes_max {
        let why = format!(
            "a Kafka message has {size} bytes, but the limit is {bytes_max}; check that both sides use Kafka's \
             protocol, with the same TLS setting"
        );
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    Ok(size)
}

/// Reads until `frame` has `size` bytes. It grows only as they arrive.
pub(crate) async fn read_up_to(
    stream: &mut (impl AsyncRead + Unpin),
    frame: &mut Vec<u8>,
    size: usize,
) -> io::Result<()> {
    let missing = size.saturating_sub(frame.len());
    (&mut *stream).take(missing as u64).read_to_end(frame).await?;
    if frame.len() < size { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(()) }
}

fn with_size(mut frame: Vec<u8>) -> Vec<u8> {
    let size = i32::try_from(frame.len() - SIZE_PLACEHOLDER.len()).expect("frames are smaller than 2 GiB");
    frame[..SIZE_PLACEHOLDER.len()].copy_from_slice(&size.to_be_bytes());
    frame
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::Pin;
    use std::task::{Context, Poll};
    use tokio::io::ReadBuf;

    /// Pauses before each piece of an endless stream.
    struct Halting {
        piece_bytes: usize,
        polls: usize,
    }

    impl AsyncRead for Halting {
        fn poll_read(
            mut self: Pin<&mut Self>,
            context: &mut Context<'_>,
            buffer: &mut ReadBuf<'_>,
        ) -> Poll<io::Result<()>> {
            self.polls += 1;
            if self.polls % 2 == 1 {
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            buffer.put_slice(&vec![7; self.piece_bytes.min(buffer.remaining())]);
            Poll::Ready(Ok(()))
        }
    }

    #[tokio::test]
    async fn pauses_and_small_pieces_cost_one_read_for_each_piece() {
        const SIZE: usize = 100_000;
        for piece_bytes in [100, SIZE] {
            let mut stream = Halting { piece_bytes, polls: 0 };
            let mut frame = Vec::new();
            read_up_to(&mut stream, &mut frame, SIZE).await.unwrap();
            assert_eq!(frame, [7; SIZE]);
            // Each doubling of the frame can add a read.
            assert!(stream.polls / 2 <= SIZE / piece_bytes + 20, "{} polls", stream.polls);
        }
    }
}
