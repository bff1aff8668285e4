//! A step that rewrites a stream on its way to one record a line, and the reader that drives it.

use std::io::{self, Read};

/// The most that a stage holds of its input, or makes of it at once. Only a document of OTLP comes near it.
pub const HELD_BYTES_MAX: usize = 64 << 20;

const BLOCK_BYTES: usize = 128 << 10;

/// Rewrites a stream. What it writes must not depend on how the bytes arrive.
pub trait Stage: Send {
    /// Appends to `out` what the start of `input` becomes, and returns how many bytes that has used. The others come again, with more
    /// behind them. `is_end`: there are no more.
    fn step(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize>;
}

/// An error in the input after which nothing more can be read.
pub fn invalid(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.into())
}

/// Reads a source through a stage. After an error of the source, such as `WouldBlock`, it can go on.
pub struct Staged<R> {
    source: R,
    stage: Box<dyn Stage>,
    input: Vec<u8>,
    output: Vec<u8>,
    /// Bytes of `output` that were handed on.
    taken: usize,
    is_at_end: bool,
}

impl<R> Staged<R> {
    pub fn new(source: R, stage: Box<dyn Stage>) -> Staged<R> {
        Staged { source, stage, input: Vec::new(), output: Vec::new(), taken: 0, is_at_end: false }
    }
}

impl<R: Read> Read for Staged<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.taken == self.output.len() && !self.is_at_end {
            let held = self.input.len();
            if held > HELD_BYTES_MAX {
                return Err(invalid("one of its records is larger than 64 MiB: have it written in smaller ones"));
            }
            self.input.resize(held + BLOCK_BYTES, 0);
            let read = self.source.read(&mut self.input[held..]);
            self.input.truncate(held + *read.as_ref().unwrap_or(&0));
            self.is_at_end = read? == 0;
            self.output.clear();
            self.taken = 0;
            let used = self.stage.step(&self.input, self.is_at_end, &mut self.output)?;
            self.input.drain(..used);
        }
        let count = (&self.output[self.taken..]).read(buffer)?;
        self.taken += count;
        Ok(count)
    }
}

/// Appends a text as a JSON string.
pub fn put_json_string(out: &mut Vec<u8>, text: &str) {
    serde_json::to_writer(out, text).expect("a text can be written to memory");
}
