//! Decompresses the current file and the next few, each on its own thread and a bounded amount ahead of its reader.
//!
//! The files are still parsed one after the other, and an error appears at its place in the stream. So neither the results nor the
//! messages depend on the threads.

use super::buffer::Buffer;
use super::source::{ByteStream, MAGIC_BYTES};
use bytes::{Buf as _, Bytes};
use hourmark_console::process::cores;
use hourmark_readers::{Encoding, compression_of};
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

/// A block is still in the core's cache when its checksum is computed.
const BLOCK_BYTES: usize = 256 << 10;

/// The queue of a file that is read immediately, 4 MiB. It only has to cover the pauses of the reader.
const CURRENT_BLOCKS: usize = 16;

/// The queue of a file that waits for its turn, 32 MiB. Only this much of it is decompressed in parallel with earlier files.
const WAITING_BLOCKS: usize = 128;

/// The files that are decompressed at a time. Their queues take up to 128 MiB.
const FILES_MAX: usize = 4;

/// Yields each path in order, with its source if it is a compressed file.
///
/// The caller opens all other inputs, including files that could not be opened here.
pub fn prefetch(paths: &[PathBuf]) -> impl Iterator<Item = (&PathBuf, Option<ByteStream>)> {
    let files = cores().min(FILES_MAX);
    let mut unopened = paths.iter();
    let mut started: VecDeque<Option<(Version, ByteStream)>> = VecDeque::new();
    paths.iter().map(move |path| {
        for next in unopened.by_ref().take(files - started.len()) {
            let blocks = if started.is_empty() { CURRENT_BLOCKS } else { WAITING_BLOCKS };
            started.push_back(start(next, blocks));
        }
        // Logs may have been rotated in the meantime. The producer ID comes from the file that has the name now.
        let current = started.pop_front().flatten().filter(|(version, _)| Version::of(path) == Some(*version));
        (path, current.map(|(_, source)| source))
    })
}

/// Changes when a file is replaced or written.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Version {
    inode: u64,
    length: u64,
    modified: (i64, i64),
}

impl Version {
    /// Returns `None` unless the path names a regular file.
    fn of(path: &Path) -> Option<Version> {
        let file = path.metadata().ok().filter(|file| file.is_file() && path != Path::new("-"))?;
        Some(Version { inode: file.ino(), length: file.len(), modified: (file.mtime(), file.mtime_nsec()) })
    }
}

/// A part of the decompressed stream.
#[derive(Default)]
struct Block {
    bytes: Bytes,
    /// The [`ByteStream::position`] after these bytes.
    position: u64,
    is_last: bool,
}

/// Reads the blocks of a thread. Dropping it ends the thread.
struct Blocks {
    queue: Receiver<io::Result<Block>>,
    current: Block,
    position: Arc<AtomicU64>,
}

impl Read for Blocks {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.bytes.is_empty() && !self.current.is_last {
            self.current = self.queue.recv().map_err(|_| io::Error::other("decompression has stopped"))??;
            self.position.store(self.current.position, Ordering::Relaxed);
        }
        let count = buffer.len().min(self.current.bytes.len());
        self.current.bytes.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}

/// Starts to decompress a file into a queue of `blocks` blocks, if it is compressed.
fn start(path: &Path, blocks: usize) -> Option<(Version, ByteStream)> {
    let version = Version::of(path)?;
    let mut magic = [0; MAGIC_BYTES];
    // A plain read would consume the bytes of /dev/stdin on macOS.
    File::open(path).ok()?.read_exact_at(&mut magic, 0).ok()?;
    if matches!(compression_of(&magic), Encoding::Identity) {
        return None;
    }
    let source = ByteStream::open(Some(path)).ok()?;
    let length = source.length;
    let (sender, queue) = sync_channel(blocks);
    std::thread::Builder::new().name("decompress".to_owned()).spawn(move || decompress(source, &sender)).ok()?;
    let position = Arc::new(AtomicU64::new(0));
    let reader = Box::new(Blocks { queue, current: Block::default(), position: position.clone() });
    Some((version, ByteStream { reader, position, length, is_compressed: true }))
}

/// Fills the queue until the source ends or fails, or the reader is dropped.
fn decompress(mut source: ByteStream, queue: &SyncSender<io::Result<Block>>) {
    let mut buffer = Buffer::new(BLOCK_BYTES);
    loop {
        let filled = buffer.fill(&mut source.reader, BLOCK_BYTES);
        let is_last = matches!(filled, Ok(false));
        let count = buffer.len();
        let block = Block { bytes: buffer.take(count), position: source.position.load(Ordering::Relaxed), is_last };
        if queue.send(Ok(block)).is_err() || is_last {
            return;
        }
        if let Err(error) = filled {
            // Fails only if the reader is gone.
            let _ = queue.send(Err(error));
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compressed(text: &[u8]) -> Vec<u8> {
        zstd::encode_all(text, 1).unwrap()
    }

    fn content(mut source: ByteStream) -> Vec<u8> {
        let mut text = Vec::new();
        source.reader.read_to_end(&mut text).unwrap();
        assert_eq!(Some(source.position.load(Ordering::Relaxed)), source.length);
        text
    }

    #[test]
    fn compressed_files_come_in_order_and_other_inputs_are_left_to_the_caller() {
        let folder = tempfile::tempdir().unwrap();
        let paths = ["long", "plain", "empty", "short", "missing"].map(|name| folder.path().join(name));
        let long = b"abcdef\n".repeat(CURRENT_BLOCKS * BLOCK_BYTES / 6);
        let files = [compressed(&long), b"plain".to_vec(), compressed(b""), compressed(b"x")];
        paths.iter().zip(files).for_each(|(path, bytes)| std::fs::write(path, bytes).unwrap());
        let texts: Vec<_> = prefetch(&paths).map(|(_, source)| source.map(content)).collect();
        assert!(texts == [Some(long), None, Some(Vec::new()), Some(b"x".to_vec()), None]);
    }

    #[test]
    fn an_error_follows_the_bytes_before_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), [compressed(b"a\n"), b"not a frame".to_vec()].concat()).unwrap();
        let (_, mut source) = start(file.path(), 1).unwrap();
        let mut text = Vec::new();
        assert!(source.reader.read_to_end(&mut text).is_err());
        assert_eq!(text, b"a\n");
    }

    #[test]
    fn a_file_that_is_replaced_before_its_turn_is_not_used() {
        let folder = tempfile::tempdir().unwrap();
        let paths = ["1", "2"].map(|name| folder.path().join(name));
        std::fs::write(&paths[0], compressed(b"new")).unwrap();
        std::fs::write(&paths[1], compressed(b"old")).unwrap();
        let mut sources = prefetch(&paths);
        assert!(sources.next().is_some());
        std::fs::rename(&paths[0], &paths[1]).unwrap();
        assert!(sources.next().unwrap().1.is_none_or(|source| content(source) == b"new"));
    }
}
