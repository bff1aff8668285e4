//! The bytes of an input that were read but not cut off yet.
//!
//! Fresh memory must be mapped and cleared, which costs more than reading into it. So the memory of a body returns here when the body is
//! dropped.

use bytes::Bytes;
use std::io::{self, Read};
use std::mem;
use std::ops::Deref;
use std::sync::mpsc::{Receiver, Sender, channel};

/// A queue of bytes whose start can be taken without a copy.
#[derive(Debug)]
pub struct Buffer {
    /// Its first `length` bytes are the content.
    memory: Vec<u8>,
    length: usize,
    /// The size of new memory.
    capacity: usize,
    home: Sender<Vec<u8>>,
    returned: Receiver<Vec<u8>>,
}

/// The memory of a body.
struct Lent {
    memory: Vec<u8>,
    length: usize,
    home: Sender<Vec<u8>>,
}

impl Buffer {
    /// Creates an empty buffer that usually holds up to `capacity` bytes.
    pub fn new(capacity: usize) -> Buffer {
        let (home, returned) = channel();
        Buffer { memory: vec![0; capacity], length: 0, capacity, home, returned }
    }

    /// Reads until the buffer has `wanted` bytes. Returns false if the source ends first. After an error, it keeps what it has read.
    pub fn fill(&mut self, source: &mut impl Read, wanted: usize) -> io::Result<bool> {
        self.reserve(wanted);
        while self.length < wanted {
            match source.read(&mut self.memory[self.length..wanted]) {
                Ok(0) => return Ok(false),
                Ok(count) => self.length += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    /// Keeps at most the first `length` bytes.
    pub fn truncate(&mut self, length: usize) {
        self.length = self.length.min(length);
    }

    /// Removes and returns the first `count` bytes. The others are copied.
    pub fn take(&mut self, count: usize) -> Bytes {
        let next = self.returned.try_recv().unwrap_or_else(|_| vec![0; self.capacity]);
        let memory = mem::replace(&mut self.memory, next);
        let rest = &memory[count..self.length];
        self.reserve(rest.len());
        self.memory[..rest.len()].copy_from_slice(rest);
        self.length = rest.len();
        Bytes::from_owner(Lent { memory, length: count, home: self.home.clone() })
    }

    fn reserve(&mut self, bytes: usize) {
        if self.memory.len() < bytes {
            self.memory.resize(bytes, 0);
        }
    }
}

impl Deref for Buffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.memory[..self.length]
    }
}

impl AsRef<[u8]> for Lent {
    fn as_ref(&self) -> &[u8] {
        &self.memory[..self.length]
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        // Fails only if the buffer is gone, and then the memory is freed.
        let _ = self.home.send(mem::take(&mut self.memory));
    }
}
