//! Limits on the memory that large questions take: rows that are being read, and answers that clients have not read yet.

use super::error::Error;
use super::request::Consistency;
use bytes::Bytes;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

/// Limits how many questions for more than one hour are answered at a time: each may hold a thousand rows.
///
/// Local questions are counted separately. They need no leader, and must not wait behind questions that wait for one.
pub struct RangeLimit {
    linearizable: Semaphore,
    local: Semaphore,
}

impl RangeLimit {
    /// Allows `ranges_max` questions of each consistency at a time.
    pub fn new(ranges_max: usize) -> RangeLimit {
        RangeLimit { linearizable: Semaphore::new(ranges_max), local: Semaphore::new(ranges_max) }
    }

    /// Waits until the question may be answered, at most until `deadline`. The permit counts it until it is dropped.
    pub async fn acquire(&self, consistency: &Consistency, deadline: Instant) -> Result<SemaphorePermit<'_>, Error> {
        let semaphore = match consistency {
            Consistency::Linearizable => &self.linearizable,
            Consistency::Local(_) => &self.local,
        };
        match timeout_at(deadline, semaphore.acquire()).await {
            Ok(Ok(permit)) => Ok(permit),
            _ => Err(Error::Unavailable("this node is running too many large queries: retry later".to_owned())),
        }
    }
}

/// Answers up to this size are not counted: each connection may have one.
pub const SMALL_BYTES_MAX: usize = 64 * 1024;

/// Limits the bytes of large answers that clients have not read yet. Clients that read slowly can thus block other large answers,
/// but never small ones.
pub struct UnreadLimit {
    bytes: Arc<Semaphore>,
}

/// An answer's body, counted until it is dropped.
struct CountedBody {
    body: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for CountedBody {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl UnreadLimit {
    /// Allows `bytes_max` bytes of large answers.
    pub fn new(bytes_max: usize) -> UnreadLimit {
        UnreadLimit { bytes: Arc::new(Semaphore::new(bytes_max)) }
    }

    /// Returns the same bytes. A large answer counts until they are dropped, which the HTTP server does when they are sent or the
    /// client is gone.
    pub fn count(&self, body: Bytes) -> Result<Bytes, Error> {
        if body.len() <= SMALL_BYTES_MAX {
            return Ok(body);
        }
        let bytes = u32::try_from(body.len()).unwrap_or(u32::MAX);
        match Arc::clone(&self.bytes).try_acquire_many_owned(bytes) {
            Ok(permit) => Ok(Bytes::from_owner(CountedBody { body, _permit: permit })),
            Err(_) => Err(Error::Unavailable(
                "this node has too many large responses that clients have not read yet: retry later".to_owned(),
            )),
        }
    }
}
