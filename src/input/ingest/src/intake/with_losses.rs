//! The source for a batch whose sender has put [the lines that it has rejected](LostLines) in front of it.

use super::Error;
use super::source::{BodyHash, Native, Source};
use crate::request::check_size;
use bytes::Bytes;
use hourmark_readers::{Format, LostLines, Sink};
use std::sync::Arc;

struct WithLosses {
    line: Bytes,
    batch: Native,
}

/// Returns the source for a body, which may be a batch with losses.
pub(super) fn source_of(body: Native) -> Arc<dyn Source> {
    match (body.format == Format::Batch).then(|| LostLines::split(&body.bytes)) {
        Some((line, bytes)) if !line.is_empty() => Arc::new(WithLosses { line, batch: Native { bytes, ..body } }),
        _ => Arc::new(body),
    }
}

impl Source for WithLosses {
    fn bytes(&self) -> usize {
        self.line.len() + self.batch.bytes()
    }

    fn hash_omits_labels(&self) -> bool {
        self.batch.hash_omits_labels()
    }

    fn read(&self, sink: &mut Sink<'_>, hash: &mut BodyHash) -> Result<(), Error> {
        check_size(&self.line)?;
        let invalid = |error| Error::Unread(format!("the losses before the batch are invalid: {error}"));
        sink.push_lost_lines(LostLines::parse(&self.line).map_err(invalid)?);
        self.batch.read(sink, hash)
    }
}
