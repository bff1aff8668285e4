//! Opens the events to send, from a file or stdin. Compression is detected from the first bytes.

use super::pipe::{Pipe, Stop, is_stop};
use flate2::bufread::MultiGzDecoder;
use hourmark_readers::{Encoding, compression_of};
use std::fs::File;
use std::io::{self, BufReader, Cursor, Read};
use std::os::fd::AsFd as _;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use twox_hash::XxHash3_128;

/// The number of bytes needed to detect compression.
pub const MAGIC_BYTES: usize = 4;

/// The compressed bytes that are read at a time. zstd reads as many by default.
const GZIP_BUFFER_BYTES: usize = 128 << 10;

/// The bytes that a thread reads and then hashes at a time. They fit into the cache of its core.
const HASHED_BYTES: usize = 1 << 20;

/// A stream of bytes.
pub struct ByteStream {
    /// Reads the decompressed stream.
    pub reader: Box<dyn Read + Send>,
    /// Bytes read so far, before decompression.
    pub position: Arc<AtomicU64>,
    /// Length before decompression, of a regular file with a name.
    pub length: Option<u64>,
    /// Whether `reader` decompresses gzip or zstd, so that its bytes differ from those of the file.
    pub is_compressed: bool,
}

impl ByteStream {
    /// Opens a file, or stdin if the path is `None` or `-`.
    pub fn open(path: Option<&Path>) -> io::Result<ByteStream> {
        ByteStream::open_until(path, None)
    }

    /// Like [`ByteStream::open`]. With `stop` it is read as a live [`Pipe`].
    pub(crate) fn open_until(path: Option<&Path>, stop: Option<Stop>) -> io::Result<ByteStream> {
        let (file, length) = match path {
            Some(path) if path != Path::new("-") => {
                let file = File::open(path)?;
                let metadata = file.metadata()?;
                if metadata.is_dir() {
                    return Err(io::ErrorKind::IsADirectory.into());
                }
                (file, metadata.is_file().then_some(metadata.len()))
            }
            // Without the buffer of `io::stdin`, whose bytes `poll` would not see.
            _ => (io::stdin().as_fd().try_clone_to_owned()?.into(), None),
        };
        match stop {
            Some(stop) => ByteStream::new(Pipe::new(file, stop), length),
            None => ByteStream::new(file, length),
        }
    }

    fn new(raw: impl Read + Send + 'static, length: Option<u64>) -> io::Result<ByteStream> {
        let position = Arc::new(AtomicU64::new(0));
        let (reader, is_compressed) = decompressed(Counted { raw, position: position.clone() })?;
        Ok(ByteStream { reader, position, length, is_compressed })
    }
}

/// The content of a stream, and whether it is compressed.
pub fn decompressed(mut raw: impl Read + Send + 'static) -> io::Result<(Box<dyn Read + Send>, bool)> {
    let mut start = Vec::new();
    while let Err(error) = (&mut raw).take((MAGIC_BYTES - start.len()) as u64).read_to_end(&mut start) {
        match error.kind() {
            io::ErrorKind::WouldBlock => {}
            _ if is_stop(&error) => break,
            _ => return Err(error),
        }
    }
    let compression = compression_of(&start);
    let whole = Cursor::new(start).chain(raw);
    Ok(match compression {
        Encoding::Gzip => (Box::new(MultiGzDecoder::new(BufReader::with_capacity(GZIP_BUFFER_BYTES, whole))), true),
        Encoding::Zstd => (Box::new(zstd::stream::read::Decoder::new(whole)?), true),
        // Snappy is never detected, because a block has no magic number.
        Encoding::Identity | Encoding::Snappy => (Box::new(whole), false),
    })
}

/// Returns a hasher that has read a file's bytes.
///
/// Nothing can be sent before it is known. Hashing is sequential but reading is not, so two threads read alternate blocks and pass the
/// hasher back and forth.
pub fn fingerprint(path: &Path) -> io::Result<XxHash3_128> {
    let file = &File::open(path)?;
    let (to_even, from_odd) = channel();
    let (to_odd, from_even) = channel();
    to_even.send(XxHash3_128::new()).expect("the receiver is still here");
    let (even, odd) = std::thread::scope(|scope| {
        let odd = scope.spawn(move || hash_alternate_blocks(file, 1, from_even, to_even));
        (hash_alternate_blocks(file, 0, from_odd, to_odd), odd.join().expect("hashing does not panic"))
    });
    Ok(even?.or(odd?).expect("one thread has reached the end of the file"))
}

/// Returns the [`fingerprint`] that a file would have without its compression.
pub fn fingerprint_of_content(path: &Path) -> io::Result<XxHash3_128> {
    let mut content = ByteStream::open(Some(path))?.reader;
    let mut hasher = XxHash3_128::new();
    let mut block = vec![0; HASHED_BYTES];
    while let count @ 1.. = content.read(&mut block)? {
        hasher.write(&block[..count]);
    }
    Ok(hasher)
}

/// Hashes every other block from `first` on. Returns the hasher if the file ends in one of these blocks.
fn hash_alternate_blocks(
    file: &File,
    first: u64,
    from_other: Receiver<XxHash3_128>,
    to_other: Sender<XxHash3_128>,
) -> io::Result<Option<XxHash3_128>> {
    let mut block = vec![0; HASHED_BYTES];
    for number in (first..).step_by(2) {
        let start = number * HASHED_BYTES as u64;
        let mut length = 0;
        while length < HASHED_BYTES
            && let count @ 1.. = file.read_at(&mut block[length..], start + length as u64)?
        {
            length += count;
        }
        let Ok(mut hasher) = from_other.recv() else { break };
        hasher.write(&block[..length]);
        if length < HASHED_BYTES {
            return Ok(Some(hasher));
        }
        if to_other.send(hasher).is_err() {
            break;
        }
    }
    Ok(None)
}

/// Counts the bytes that are read.
struct Counted<R> {
    raw: R,
    position: Arc<AtomicU64>,
}

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.raw.read(buffer)?;
        self.position.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write as _;

    fn read(bytes: Vec<u8>) -> io::Result<Vec<u8>> {
        let length = bytes.len() as u64;
        let mut source = ByteStream::new(Cursor::new(bytes), None)?;
        let mut read = Vec::new();
        source.reader.read_to_end(&mut read)?;
        assert_eq!(source.position.load(Ordering::Relaxed), length);
        Ok(read)
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn plain_gzip_and_zstd_are_told_apart_by_content() {
        for plain in [b"".as_slice(), b"x", b"{\"a\":1}\n{\"a\":2}\n"] {
            assert_eq!(read(plain.to_vec()).unwrap(), plain);
            assert_eq!(read(gzip(plain)).unwrap(), plain);
            assert_eq!(read(zstd::encode_all(plain, 1).unwrap()).unwrap(), plain);
        }
    }

    /// Clusters recognize files by this hash, also those that an older version has sent.
    #[test]
    fn the_fingerprint_is_the_hash_of_all_bytes_in_order() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let bytes: Vec<u8> = (0..=250).cycle().take(2 * HASHED_BYTES + 1).collect();
        for length in (0..300).chain([1020, 1024, HASHED_BYTES - 4, HASHED_BYTES, HASHED_BYTES + 1, bytes.len()]) {
            std::fs::write(file.path(), &bytes[..length]).unwrap();
            let expected = xxhash_rust::xxh3::xxh3_128(&[&bytes[..length], b"user".as_slice()].concat());
            let mut hasher = fingerprint(file.path()).unwrap();
            hasher.write(b"user");
            assert_eq!(hasher.finish_128(), expected, "{length}");
        }
    }

    #[test]
    fn concatenated_streams_are_one() {
        assert_eq!(read([gzip(b"a\n"), gzip(b"b\n")].concat()).unwrap(), b"a\nb\n");
        let frames = [zstd::encode_all(&b"a\n"[..], 1).unwrap(), zstd::encode_all(&b"b\n"[..], 1).unwrap()].concat();
        assert_eq!(read(frames).unwrap(), b"a\nb\n");
    }

    #[test]
    fn a_stream_that_is_cut_short_is_an_error() {
        let whole = gzip(&b"some text that is long enough\n".repeat(100));
        assert!(read(whole[..whole.len() - 9].to_vec()).is_err());
    }
}
