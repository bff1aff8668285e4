//! Pools for the buffers of large bodies, and for the builders that read them.
//!
//! Allocating a megabyte costs as much as filling it: the operating system zeroes each page at its first use, and takes the pages back
//! when the buffer is freed. So large buffers return to a pool when the last reference to their body is dropped.

use bytes::Bytes;
use cluster_base::environment::lock;
use hourmark_model::format::BatchBuilder;
use std::sync::{Arc, Mutex};

/// The smallest body with a pooled buffer. Buffers are a multiple of this, so that bodies of about the same size can use the same
/// one.
pub const POOLED_BYTES_MIN: usize = 64 * 1024;
/// The largest body with a pooled buffer: 90,000 lines. Larger ones are rare.
pub const POOLED_BYTES_MAX: usize = 8 << 20;
/// Buffers in the pool.
const BUFFERS_MAX: usize = 64;
/// Bytes of all buffers in the pool: enough for a dozen bodies of 50,000 lines.
const POOL_BYTES_MAX: usize = 64 << 20;

const _: () = assert!(POOLED_BYTES_MIN <= POOLED_BYTES_MAX && 2 * POOLED_BYTES_MAX <= POOL_BYTES_MAX);

/// Keeps unused buffers. Cheap to clone; all clones share them.
#[derive(Clone, Default)]
pub struct BufferPool {
    kept: Arc<Mutex<Vec<Vec<u8>>>>,
}

impl BufferPool {
    /// An empty buffer for a body of `bytes`, if that is known. Only large bodies get one from the pool.
    pub fn take(&self, bytes: Option<usize>) -> Vec<u8> {
        let Some(bytes) = bytes.filter(|bytes| (POOLED_BYTES_MIN..=POOLED_BYTES_MAX).contains(bytes)) else {
            return Vec::new();
        };
        let mut kept = lock(&self.kept);
        // Of those that fit best, the one that came back last: most of it may still be in the CPU's caches. A much larger buffer would
        // hold more memory than the body's permit accounts for.
        let fitting = (0..kept.len()).rev().filter(|place| (bytes..=2 * bytes).contains(&kept[*place].capacity()));
        match fitting.min_by_key(|place| kept[*place].capacity()) {
            Some(place) => kept.remove(place),
            // The operating system provides memory only for the part that is written to.
            None => Vec::with_capacity(bytes.next_multiple_of(POOLED_BYTES_MIN)),
        }
    }

    /// Turns a buffer into a body. The buffer returns to the pool when the last reference to the body is dropped.
    pub fn freeze(&self, buffer: Vec<u8>) -> Bytes {
        if (POOLED_BYTES_MIN..=2 * POOLED_BYTES_MAX).contains(&buffer.capacity()) {
            Bytes::from_owner(PooledBuffer { buffer, buffers: self.clone() })
        } else {
            buffer.into()
        }
    }
}

struct PooledBuffer {
    buffer: Vec<u8>,
    buffers: BufferPool,
}

impl AsRef<[u8]> for PooledBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

impl Drop for PooledBuffer {
    fn drop(&mut self) {
        let mut kept = lock(&self.buffers.kept);
        self.buffer.clear();
        kept.push(std::mem::take(&mut self.buffer));
        // Large buffers cost most to allocate.
        while kept.len() > BUFFERS_MAX || kept.iter().map(Vec::capacity).sum::<usize>() > POOL_BYTES_MAX {
            let smallest = (0..kept.len()).min_by_key(|place| kept[*place].capacity());
            kept.remove(smallest.expect("more than none are kept"));
        }
    }
}

/// Builders in the pool: on most machines no more bodies than this are read at a time.
const BUILDERS_MAX: usize = 8;
/// The largest builder that returns to the pool: 130,000 events of a thousand apps take 5.2 MB.
const BUILDER_BYTES_MAX: usize = 6 << 20;

/// Keeps unused builders. All bodies are read with a few builders, whose memory stays in the CPU's caches. Reading a body while it
/// arrives would take one builder for each connection, and is slower: their memory is not in the caches.
#[derive(Default)]
pub struct BuilderPool {
    kept: Mutex<Vec<BatchBuilder>>,
}

impl BuilderPool {
    /// Runs `work` with an empty builder. The builder returns to the pool if `work` leaves it empty and not too large.
    pub fn with<T>(&self, work: impl FnOnce(&mut BatchBuilder) -> T) -> T {
        let mut builder = self.lock().pop().unwrap_or_default();
        let done = work(&mut builder);
        let mut kept = self.lock();
        if builder.is_empty() && builder.memory_bytes() <= BUILDER_BYTES_MAX {
            kept.push(builder);
        }
        if kept.len() > BUILDERS_MAX {
            // Large builders cost most to make.
            let smallest = (0..kept.len()).min_by_key(|place| kept[*place].memory_bytes());
            kept.remove(smallest.expect("more than none are kept"));
        }
        done
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Vec<BatchBuilder>> {
        lock(&self.kept)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::{EventTime, ResponseTime};

    #[test]
    fn a_buffer_comes_back_when_its_last_reference_is_dropped() {
        let buffers = BufferPool::default();
        let lend = |bytes: usize| {
            let mut buffer = buffers.take(Some(bytes));
            buffer.resize(bytes, 7);
            buffers.freeze(buffer)
        };
        let first = lend(100_000);
        let (address, slice) = (first.as_ptr(), first.slice(5..9));
        drop(first);
        assert_ne!(lend(110_000).as_ptr(), address, "a slice is still held");
        assert_eq!(slice[..], [7; 4]);
        drop(slice);
        let again = lend(90_000);
        assert_eq!((again.as_ptr(), again.len()), (address, 90_000), "one that was given back");
        drop(again);
        assert_eq!(lend(2 * POOLED_BYTES_MIN).as_ptr(), address, "bodies of about the same size share one");
        let large = lend(16 * POOLED_BYTES_MIN).as_ptr();
        assert_ne!(lend(7 * POOLED_BYTES_MIN).as_ptr(), large, "a body of less than half as much is left to another");
    }

    #[test]
    fn builders_are_kept_while_they_are_few_and_small() {
        let builders = BuilderPool::default();
        let fill = |builder: &mut BatchBuilder, count: u64| {
            (0..count).for_each(|time| builder.add("a", EventTime(time), ResponseTime(1)));
            builder.finish();
            builder.memory_bytes()
        };
        let bytes = builders.with(|builder| fill(builder, 130_000));
        assert_eq!(builders.with(|builder| builder.memory_bytes()), bytes);
        builders.with(|builder| builder.add("a", EventTime(1), ResponseTime(1)));
        assert_eq!(builders.lock().len(), 0, "it is not empty");
        assert!(builders.with(|builder| fill(builder, 200_000)) > BUILDER_BYTES_MAX);
        assert_eq!(builders.lock().len(), 0, "it is too large");
        fn nested(builders: &BuilderPool, depth: usize) {
            builders.with(|_| {
                if depth > 0 {
                    nested(builders, depth - 1)
                }
            });
        }
        builders.with(|grown| {
            fill(grown, 1000);
            nested(&builders, 2 * BUILDERS_MAX);
        });
        assert_eq!(builders.lock().len(), BUILDERS_MAX);
        assert!(builders.lock().iter().any(|builder| builder.memory_bytes() > 0), "the grown one is kept");
    }

    #[test]
    fn what_is_kept_is_bounded() {
        let buffers = BufferPool::default();
        let lend =
            |count, bytes| drop((0..count).map(|_| buffers.freeze(Vec::with_capacity(bytes))).collect::<Vec<_>>());
        lend(9, POOLED_BYTES_MAX);
        assert_eq!(buffers.kept.lock().unwrap().len(), POOL_BYTES_MAX / POOLED_BYTES_MAX);
        buffers.kept.lock().unwrap().clear();
        lend(BUFFERS_MAX + 9, POOLED_BYTES_MIN);
        drop(buffers.freeze(Vec::with_capacity(POOLED_BYTES_MIN - 1)));
        drop(buffers.freeze(Vec::with_capacity(2 * POOLED_BYTES_MAX + 1)));
        assert_eq!(buffers.kept.lock().unwrap().len(), BUFFERS_MAX);
        assert_eq!(buffers.take(Some(POOLED_BYTES_MAX + 1)).capacity(), 0);
        assert_eq!(buffers.take(None).capacity(), 0);
    }
}
