//! Gives appends more time on a link that is too narrow for their usual timeout. No I/O.
//!
//! A short timeout detects a dead connection quickly. But at 256 KiB/s, an append of 1 MiB takes four seconds, and would time out in every
//! attempt. So for a while after a large append was slow, appends to that node get the time that their bytes need.

use cluster_base::NodeId;
use cluster_base::environment::lock;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// The lowest rate at which a replica can catch up.
const BYTES_PER_SECOND_MIN: u64 = 64 << 10;

/// A link counts as narrow for this long after its last slow append.
const NARROW_FOR: Duration = Duration::from_mins(1);

/// The links of one node, which all groups of the node share. Clones share the same state.
#[derive(Clone, Default)]
pub struct NarrowLinks(Arc<Mutex<BTreeMap<NodeId, Link>>>);

#[derive(Default)]
struct Link {
    in_flight_bytes: u64,
    narrow_until: Option<Instant>,
}

/// A guard that counts an append as in flight until the guard is dropped.
pub struct InFlight {
    links: NarrowLinks,
    to: NodeId,
    bytes: u64,
    /// How long this append and the earlier appends in flight take at the lowest rate, in whole seconds.
    transfer_max: Duration,
    is_narrow: bool,
    sent_at: Instant,
}

impl NarrowLinks {
    /// Records that an append is sent.
    pub fn begin(&self, to: NodeId, bytes: u64) -> InFlight {
        let sent_at = Instant::now();
        let mut links = lock(&self.0);
        let link = links.entry(to).or_default();
        link.in_flight_bytes += bytes;
        let transfer_max = Duration::from_secs(link.in_flight_bytes / BYTES_PER_SECOND_MIN);
        InFlight { links: self.clone(), to, bytes, transfer_max, is_narrow: link.narrow_until > Some(sent_at), sent_at }
    }
}

impl InFlight {
    /// Returns the time that the append gets in addition to the usual timeout.
    pub fn extra_time(&self) -> Duration {
        if self.is_narrow { self.transfer_max } else { Duration::ZERO }
    }

    /// Records that the append has ended while its receiver was alive. `usual` is the usual timeout.
    pub fn end(self, usual: Duration) {
        if self.sent_at.elapsed() >= usual && self.transfer_max >= usual {
            self.update(|link| link.narrow_until = Some(Instant::now() + NARROW_FOR));
        }
    }

    /// Records that the receiver has fallen silent. The connection may be dead, and only the usual timeout detects that quickly.
    pub fn abandon(self) {
        self.update(|link| link.narrow_until = None);
    }

    fn update(&self, change: impl FnOnce(&mut Link)) {
        change(lock(&self.links.0).entry(self.to).or_default());
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.update(|link| link.in_flight_bytes -= self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn only_a_slow_and_large_append_gives_the_next_ones_time_for_their_bytes() {
        let (links, usual) = (NarrowLinks::default(), Duration::from_secs(3));
        let send = |bytes| links.begin(NodeId(2), bytes);
        for (bytes, expected) in [(1000, [0, 0]), (1 << 20, [16, 32])] {
            let slow = send(bytes);
            advance(usual).await;
            slow.end(usual);
            assert_eq!([send(1 << 20), send(1 << 20)].each_ref().map(|append| append.extra_time().as_secs()), expected);
        }
        assert_eq!(links.begin(NodeId(3), 1 << 20).extra_time(), Duration::ZERO);
        advance(NARROW_FOR).await;
        assert_eq!(send(1 << 20).extra_time(), Duration::ZERO);
    }
}
