//! Stages, which rewrite a stream step by step until it has one record per line, and the reader that drives a stage.

pub mod encoding;
pub mod indented;
pub mod json_values;

use std::io::{self, Read};

/// The most input that a stage may hold back, and the most output that it may produce in one step. Only an OTLP document comes near this
/// limit.
pub const HELD_BYTES_MAX: usize = 64 << 20;

const BLOCK_BYTES: usize = 128 << 10;

/// Usually enough to complete the line that crosses the end of the caller's buffer.
const SMALL_BLOCK_BYTES: usize = 2 << 10;

/// How often a source may return `WouldBlock` while the same lines are held back. A live pipe returns it 20 times a second.
const WAITS_MAX: usize = 20;

/// Rewrites a stream. The output must not depend on how the input is divided into blocks.
pub trait Stage: Send {
    /// Converts the start of `input`, appends the result to `out`, and returns how many bytes were used. The unused bytes are passed again
    /// in the next call, followed by more input. `is_end` says that no more input follows.
    fn step(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize>;

    /// Processes held-back lines like [`Stage::step`], but without waiting for what follows them. It is called when the source pauses or
    /// fails.
    fn give_up(&mut self, _lines: &[u8], _out: &mut Vec<u8>) -> io::Result<usize> {
        Ok(0)
    }

    /// Returns whether the stage implements [`Stage::pass`]. Its input is then read directly into the caller's buffer.
    fn can_pass(&self) -> bool {
        false
    }

    /// Uses bytes at the start of `input` that [`Stage::step`] would only copy, and returns how many. It may stop early.
    fn pass(&mut self, _input: &[u8]) -> usize {
        0
    }
}

/// An error in the input after which nothing more can be read.
pub fn invalid(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.into())
}

/// Reads a source through a stage. After an error of the source, such as `WouldBlock`, reading can continue.
pub struct Staged<R> {
    source: R,
    stage: Box<dyn Stage>,
    /// The first `held` bytes are unused input. The rest is kept, so that a short read does not pay for zeroing a block.
    input: Vec<u8>,
    held: usize,
    output: Vec<u8>,
    /// Bytes of `output` that were handed on.
    taken: usize,
    is_at_end: bool,
    waits: usize,
    /// An error to return after `output` has been read.
    error: Option<io::Error>,
}

impl<R> Staged<R> {
    pub fn new(source: R, stage: Box<dyn Stage>) -> Staged<R> {
        Staged {
            source,
            stage,
            input: Vec::new(),
            held: 0,
            output: Vec::new(),
            taken: 0,
            is_at_end: false,
            waits: 0,
            error: None,
        }
    }

    /// Stores an error of the source, and tells the stage to give up its held lines if no more input is expected soon.
    fn after_error(&mut self, error: io::Error) -> io::Result<usize> {
        let whole = memchr::memrchr(b'\n', &self.input[..self.held]).map_or(0, |end| end + 1);
        let is_pause = matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted);
        self.waits += usize::from(whole > 0);
        self.error = Some(error);
        if is_pause && self.waits < WAITS_MAX {
            Ok(0)
        } else {
            self.stage.give_up(&self.input[..whole], &mut self.output)
        }
    }
}

impl<R: Read> Staged<R> {
    /// Reads from the source once. Returns how many bytes have passed the stage and are at the start of `buffer`. The others are held.
    fn read_source(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.stage.can_pass() {
            return self.hold_more(BLOCK_BYTES).map(|()| 0);
        }
        if buffer.len() < self.held + SMALL_BLOCK_BYTES {
            // The reads grow with a long line, because the stage scans it again after each one.
            return self.hold_more(self.held.clamp(SMALL_BLOCK_BYTES, BLOCK_BYTES)).map(|()| 0);
        }
        let end = buffer.len().min(self.held + BLOCK_BYTES);
        let count = self.source.read(&mut buffer[self.held..end])?;
        self.is_at_end = count == 0;
        buffer[..self.held].copy_from_slice(&self.input[..self.held]);
        let input = &buffer[..self.held + count];
        let passed = self.stage.pass(input);
        self.held = input.len() - passed;
        self.reserve(self.held);
        self.input[..self.held].copy_from_slice(&input[passed..]);
        Ok(passed)
    }

    fn hold_more(&mut self, bytes_max: usize) -> io::Result<()> {
        let end = self.held + bytes_max;
        self.reserve(end);
        let count = self.source.read(&mut self.input[self.held..end])?;
        self.is_at_end = count == 0;
        self.held += count;
        Ok(())
    }

    fn reserve(&mut self, bytes: usize) {
        // Unlike `resize`, this is also fast without optimization.
        self.input.append(&mut vec![0; bytes.saturating_sub(self.input.len())]);
    }
}

impl<R: Read> Read for Staged<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.taken == self.output.len() {
            if let Some(error) = self.error.take() {
                return Err(error);
            }
            if self.is_at_end {
                break;
            }
            if self.held > HELD_BYTES_MAX {
                return Err(invalid("a record is larger than 64 MiB; split it into smaller records"));
            }
            let read = self.read_source(buffer);
            let passed = *read.as_ref().unwrap_or(&0);
            self.output.clear();
            self.taken = 0;
            let used = match read {
                Ok(_) => self.stage.step(&self.input[..self.held], self.is_at_end, &mut self.output),
                Err(error) => self.after_error(error),
            };
            match used {
                Ok(0) => {}
                Ok(used) => {
                    self.input.copy_within(used..self.held, 0);
                    self.held -= used;
                    self.waits = 0;
                }
                Err(error) => (self.error, self.is_at_end) = (Some(error), true),
            }
            if passed > 0 {
                self.waits = 0;
                return Ok(passed);
            }
        }
        let count = (&self.output[self.taken..]).read(buffer)?;
        self.taken += count;
        Ok(count)
    }
}

/// The output of a stage for `input`, cut off after `bytes_max`. `is_end`: nothing follows `input`.
///
/// The stage gets one block at a time, because the output for a binary format can be a hundred times as large as the input.
pub fn output_start(mut stage: Box<dyn Stage>, input: &[u8], is_end: bool, bytes_max: usize) -> io::Result<Vec<u8>> {
    let (mut output, mut used, mut end) = (Vec::new(), 0, 0);
    while end < input.len() && output.len() < bytes_max {
        end = input.len().min(end + BLOCK_BYTES);
        used += stage.step(&input[used..end], is_end && end == input.len(), &mut output)?;
    }
    output.truncate(bytes_max);
    output.shrink_to_fit();
    Ok(output)
}

/// Appends a text as a JSON string.
pub fn put_json_string(out: &mut Vec<u8>, text: &str) {
    serde_json::to_writer(out, text).expect("a text can be written to memory");
}
