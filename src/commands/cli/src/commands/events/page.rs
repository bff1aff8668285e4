//! Buffers a page of events until its response is complete.

use bytes::Bytes;
use std::fs::File;
use std::io::{self, Seek as _, Write};

/// The rest of a larger page waits in a temporary file.
const PAGE_MEMORY_BYTES: usize = 32 << 20;

/// A response. It is written only when it is complete, because a pipe cannot take lines back.
#[derive(Default)]
pub struct FetchedPage {
    pub next: String,
    pub has_more: bool,
    pub events: u64,
    parts: Vec<Bytes>,
    pub bytes: usize,
    rest: Option<File>,
}

impl FetchedPage {
    pub fn push(&mut self, part: Bytes) -> io::Result<()> {
        self.events += memchr::memchr_iter(b'\n', &part).count() as u64;
        self.bytes += part.len();
        match &mut self.rest {
            Some(rest) => rest.write_all(&part)?,
            None if self.bytes > PAGE_MEMORY_BYTES => self.rest.insert(tempfile::tempfile()?).write_all(&part)?,
            None => self.parts.push(part),
        }
        Ok(())
    }

    pub fn write_to(&self, mut out: impl Write) -> io::Result<()> {
        self.parts.iter().try_for_each(|part| out.write_all(part))?;
        if let Some(mut rest) = self.rest.as_ref() {
            rest.rewind()?;
            io::copy(&mut rest, &mut out)?;
        }
        out.flush()
    }
}
