//! The memory that all sources of a node share. A query reserves it first, and its response must fit that reservation.

use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The most JSON in a response. A page aims at a fifth of it.
pub const RESPONSE_BYTES_MAX: usize = 48 << 20;

/// A response of this size needs no reservation. Each poll begins with such a query, so a server that hangs holds up no other source.
const RESPONSE_BYTES_FREE: usize = 256 << 10;

/// The memory for each byte of JSON until its page has counted. That holds for many series with few samples, which need the most.
const BYTES_PER_RESPONSE_BYTE: usize = 5;

/// The memory of a node's sources. Cheap to clone.
#[derive(Clone)]
pub struct Memory {
    free_kib: Arc<Semaphore>,
    all_kib: usize,
}

/// The memory for one response, and for everything that is made of it. Its owner must not wait for a second one.
pub struct Reservation {
    memory: Memory,
    response_bytes: usize,
    permit: Option<OwnedSemaphorePermit>,
}

impl Memory {
    /// Creates the budget of a node.
    pub fn new(bytes: usize) -> Memory {
        Memory { free_kib: Arc::new(Semaphore::new(bytes >> 10)), all_kib: bytes >> 10 }
    }

    /// Waits until a response of this size fits.
    pub(crate) async fn reserve(&self, response_bytes: usize) -> Reservation {
        let mut reservation = Reservation { memory: self.clone(), response_bytes: 0, permit: None };
        reservation.grow_to(response_bytes.max(RESPONSE_BYTES_FREE)).await;
        reservation
    }
}

impl Reservation {
    /// Returns the most JSON that fits.
    pub fn response_bytes(&self) -> usize {
        self.response_bytes
    }

    /// Gives its memory back, and waits for more. Returns false if it already has that much, or the most.
    pub async fn grow_to(&mut self, response_bytes: usize) -> bool {
        let response_bytes = response_bytes.min(RESPONSE_BYTES_MAX);
        if response_bytes <= self.response_bytes {
            return false;
        }
        self.permit = None;
        if response_bytes > RESPONSE_BYTES_FREE {
            let kib = ((response_bytes * BYTES_PER_RESPONSE_BYTE) >> 10).min(self.memory.all_kib);
            let permit = self.memory.free_kib.clone().acquire_many_owned(kib as u32).await;
            self.permit = Some(permit.expect("nothing closes the semaphore"));
        }
        self.response_bytes = response_bytes;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;

    #[tokio::test]
    async fn large_responses_wait_for_each_other_and_small_ones_never_wait() {
        let memory = Memory::new(128 << 20);
        let mut largest = memory.reserve(usize::MAX).await;
        assert!(!largest.grow_to(usize::MAX).await);
        assert!(memory.reserve(1 << 20).now_or_never().is_none());
        assert!(memory.reserve(0).now_or_never().is_some());
        drop(largest);
        assert!(memory.reserve(1 << 20).now_or_never().is_some());
    }
}
