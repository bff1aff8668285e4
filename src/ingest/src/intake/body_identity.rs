//! Derives an identity from the content of a request, for senders that cannot number their requests, such as log shippers.
//!
//! The hash covers the body as the client wrote it, not the events that are parsed from it: two requests that differ only in ignored
//! fields, such as a host name, are different requests. It does not cover the compression, which may differ between attempts.

use super::translate::{Declared, Sent};
use super::{Error, Intake};
use crate::admission::Permit;
use crate::body;
use hourmark_model::domain::{ProducerId, Sequence};
use hourmark_readers::{Encoding, Format};
use xxhash_rust::xxh3::xxh3_64_with_seed;

impl Intake {
    /// Decompresses a body, and returns the identity under which its retries are recognised. `options` is the text that says how the
    /// body is parsed: with other options or another content type, the same body has other events.
    ///
    /// Returns [`Error::Unsupported`] only while some nodes cannot identify a request by its body.
    pub async fn identify_by_body(
        &self,
        mut sent: Sent,
        options: &str,
        mut permit: Permit,
    ) -> Result<(Sent, Permit, (ProducerId, Sequence)), Error> {
        if !self.shared.append.identifies_bodies() {
            return Err(Error::Unsupported("some nodes are too old to deduplicate it".to_owned()));
        }
        let seed = xxh3_64_with_seed(options.as_bytes(), type_number(sent.declared));
        let bytes_max = self.settings().body_bytes_max;
        let worker = self.shared.workers.acquire(permit.allowance().key_name()).await;
        let identify = move || {
            let encoding = std::mem::replace(&mut sent.encoding, Encoding::Identity);
            sent.bytes = body::decompress(sent.bytes, encoding, bytes_max, &mut permit)?;
            let sequence = Sequence(xxh3_64_with_seed(&sent.bytes, seed));
            Ok((sent, permit, (ProducerId::of_bodies(), sequence)))
        };
        worker.run(identify).await
    }
}

/// These numbers are part of stored hashes, so they must not change.
fn type_number(declared: Declared) -> u64 {
    match declared {
        Declared::Nothing => 0,
        Declared::Table => 1,
        Declared::Form => 2,
        Declared::Other => 3,
        Declared::Format(Format::Lines) => 4,
        Declared::Format(Format::Json) => 5,
        Declared::Format(Format::Batch) => 6,
    }
}
