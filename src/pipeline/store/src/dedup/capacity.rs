//! Keeps the table of producers within its size. Pure.
//!
//! 1. From half of the capacity on, producers that were silent for [`IDLE_HOURS`] are forgotten, longest silence first. A producer is
//!    never forgotten earlier, because its retries would count twice.
//! 2. Above the [`ProducerCapacity`], the oldest sequences of all clients are forgotten, except for each client's highest
//!    [`SEQUENCES_KEPT`]. The floor of the window rises with them, so a retry of a forgotten sequence is expired, and never counts.
//! 3. A new producer is rejected only if [`PRODUCERS_MAX`] others are not idle.
//! 4. Beyond that, there is a reserve, so that an app with too many producers does not lock out the others. An app gets places from the
//!    reserve as long as the app has taken fewer places than are left. For example, the first app gets 16,384 of 32,768 places, and the
//!    second app gets 8,192.
//!
//! Until the log sets a capacity, the rules of releases before 0.5.0 apply instead of the last three: new producers are rejected from
//! [`REMEMBERED_MAX`] on, and windows cannot grow beyond twice that size.

use super::sequence_windows::{Owner, SequenceWindow, SequenceWindows};
use super::sources::raise;
use super::{IDLE_HOURS, Identities, PRODUCER_WEIGHT, ProducerSlot, REMEMBERED_MAX};
use hourmark_model::domain::{Coverage, ProducerId, ProducerKind, SEQUENCES_KEPT};
use hourmark_model::format::{PARTS_MAX, ProducerCapacity, WriteId};
use std::collections::{BTreeMap, BTreeSet};

/// The full capacity of a table. Older releases reject known producers at this size, so no window is shortened that those releases would
/// keep. The capacity is itself stored in a window, and includes the weight of that window.
pub const PRODUCER_CAPACITY: ProducerCapacity = ProducerCapacity(2 * REMEMBERED_MAX + PRODUCER_WEIGHT);

/// How many producers a partition remembers.
pub const PRODUCERS_MAX: u64 = REMEMBERED_MAX / PRODUCER_WEIGHT;

/// The size of the reserve is [`PRODUCERS_MAX`] divided by this number.
const RESERVE_DIVISOR: u64 = 4;

const _: () = assert!(
    (PRODUCERS_MAX + PRODUCERS_MAX / RESERVE_DIVISOR) * (PRODUCER_WEIGHT + SEQUENCES_KEPT) < PRODUCER_CAPACITY.0
);

/// A node's tables together take as much memory as this many full tables. The number is the default number of partitions.
const FULL_TABLES_PER_NODE: u64 = 3;

/// Each table gets at least the full capacity divided by this number, because one app can have most of the producers.
const SHARES_MAX: u64 = 8;

/// Returns the capacity for each table of a node that has this many replicas: the full capacity for up to 3 replicas, half of it for 6, and
/// an eighth for 24 or more.
pub fn capacity_share(full: ProducerCapacity, replicas: usize) -> ProducerCapacity {
    let replicas = (replicas as u64).clamp(FULL_TABLES_PER_NODE, SHARES_MAX * FULL_TABLES_PER_NODE);
    ProducerCapacity((FULL_TABLES_PER_NODE * full.0).div_ceil(replicas))
}

/// The name of an empty window whose floor holds the capacity, so that the capacity is stored, snapshotted and digested like any other
/// window. No producer has this name.
const CAPACITY: &[u8] = b"\x02";

/// Each app that uses the reserve has an empty window, whose floor counts the places that the app has taken. The window's name is this
/// byte, followed by the app's hash. The window becomes idle like a producer, at the same time as the app's first producer in the reserve.
const RESERVE_PREFIX: u8 = 3;

/// How full a table of producers is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerUsage {
    /// The producers that are not idle.
    pub producers: u64,
    /// The size of the table, in sequences.
    pub size: u64,
    /// The capacity that the log has set.
    pub capacity: Option<ProducerCapacity>,
}

/// The clients whose windows can be shortened, ordered by the log offset of their lowest sequence. The order is derived from the table, so
/// it is not stored.
#[derive(Debug, Clone, Default)]
pub(super) struct ShorteningOrder {
    offsets: BTreeMap<Owner, u64>,
    ordered: BTreeSet<(u64, Owner)>,
}

impl ShorteningOrder {
    pub fn of(table: &SequenceWindows<ProducerSlot>) -> ShorteningOrder {
        let mut order = ShorteningOrder::default();
        for owner in table.owners().keys() {
            order.update(table, owner);
        }
        order
    }

    /// Must be called after each change to the sequences of a client.
    pub fn update(&mut self, table: &SequenceWindows<ProducerSlot>, owner: &[u8]) {
        let new = table.window(owner).filter(|window| window.count() > SEQUENCES_KEPT).and_then(lowest_offset);
        if new == self.offsets.get(owner).copied() {
            return;
        }
        let owner = match self.offsets.remove_entry(owner) {
            Some((owner, old)) => self.ordered.take(&(old, owner)).expect("both have the same owners").1,
            None if is_client(owner) => Owner::from(owner),
            None => return,
        };
        if let Some(new) = new {
            self.offsets.insert(owner.clone(), new);
            self.ordered.insert((new, owner));
        }
    }
}

impl Identities {
    /// Applies the entry at `offset`, which sets a capacity.
    pub fn raise_capacity(&mut self, offset: u64, capacity: ProducerCapacity) {
        raise(&mut self.producers, CAPACITY, capacity.0, offset);
    }

    /// Returns how full the table of producers is. Takes time in proportion to the number of producers.
    pub fn usage(&self) -> ProducerUsage {
        let producers = self.producers.seen_since(self.hour().saturating_sub(IDLE_HOURS - 1)) as u64;
        ProducerUsage { producers, size: self.size(), capacity: self.capacity() }
    }

    /// Returns whether the result for a request of the next entry may depend on its app.
    pub fn may_need_reserve(&self, identity: &WriteId) -> bool {
        PRODUCER_WEIGHT * (self.producers.owners().len() + 2 * PARTS_MAX) as u64 >= self.limits.remembered_max
            && identity.producer().is_some_and(|producer| {
                matches!(ProducerKind::of(producer), ProducerKind::Client | ProducerKind::Kafka)
                    && self.producers.window(producer.as_str().as_bytes()).is_none()
            })
    }

    /// Forgets idle producers if needed, and returns whether a new producer is accepted. `app` is the hash of the first app in its request.
    pub(super) fn make_room_for_producer(&mut self, offset: u64, app: u64) -> bool {
        self.forget_idle();
        if self.capacity().is_none() {
            return self.size() < self.limits.remembered_max;
        }
        let count = self.producers.owners().len() as u64;
        PRODUCER_WEIGHT * count < self.limits.remembered_max || self.take_from_reserve(offset, app)
    }

    /// Returns whether an app gets another place from the reserve.
    fn take_from_reserve(&mut self, offset: u64, app: u64) -> bool {
        let producers_max = self.limits.remembered_max / PRODUCER_WEIGHT;
        let left =
            (producers_max + producers_max / RESERVE_DIVISOR).saturating_sub(self.producers.owners().len() as u64);
        let owner = [&[RESERVE_PREFIX], &app.to_be_bytes()[..]].concat();
        let taken = self.producers.window(&owner).map(SequenceWindow::floor);
        // Replicas of older releases have no reserve. A clock mark in the log shows that no such replica is left.
        if self.clock.marked.is_none() || taken.unwrap_or(0) >= left {
            return false;
        }
        if taken.is_none() {
            self.producers.admit(&owner, self.date());
        }
        self.producers.raise_floor(&owner, taken.unwrap_or(0) + 1, offset);
        true
    }

    /// Forgets idle producers if needed, and returns whether the window of a known producer may grow.
    pub(super) fn make_room_for_sequence(&mut self) -> bool {
        self.forget_idle();
        self.size() < 2 * self.limits.remembered_max || self.capacity().is_some()
    }

    /// Forgets the oldest sequences until the table is within its capacity, because of the entry at `offset`.
    pub(super) fn shorten_windows(&mut self, offset: u64) {
        let Some(ProducerCapacity(capacity)) = self.capacity() else { return };
        while self.size() > capacity
            && let Some((_, owner)) = self.shortening.ordered.first().cloned()
        {
            let window = self.producers.window(&owner).expect("a forgotten producer has left the order");
            assert!(window.count() > SEQUENCES_KEPT, "a window of {} sequences must not be shortened", window.count());
            let lowest = window.lowest().expect("the window has sequences");
            if cluster_base::planted::has("shortens-without-floor") {
                self.producers.remove(&owner, lowest, offset);
            } else {
                self.producers.raise_floor(&owner, lowest + 1, offset);
            }
            self.shortening.update(&self.producers, &owner);
        }
    }

    fn forget_idle(&mut self) {
        // Idle producers must not fill a small table, and so shorten the windows of the active ones.
        let most = self.limits.remembered_max;
        let is_crowded = |table: &Identities| {
            table.size() >= most / SHARES_MAX
                && table.size() >= table.capacity().map_or(most, |capacity| most.min(capacity.0 / 2))
        };
        while is_crowded(self)
            && let Some((seen_hour, idle)) = self.producers.oldest()
            && self.hour() >= seen_hour.saturating_add(IDLE_HOURS)
        {
            self.producers.evict(&idle);
            self.shortening.update(&self.producers, &idle);
        }
    }

    fn capacity(&self) -> Option<ProducerCapacity> {
        self.producers.window(CAPACITY).map(|window| ProducerCapacity(window.floor()))
    }

    /// Returns the size of the table of producers, in sequences.
    fn size(&self) -> u64 {
        self.producers.remembered() + PRODUCER_WEIGHT * self.producers.owners().len() as u64
    }
}

/// Returns the log offset of a window's lowest sequence. A restored request has a coverage in place of its offset, and counts as offset 0,
/// because it is older than the whole log.
fn lowest_offset(window: &SequenceWindow<ProducerSlot>) -> Option<u64> {
    let (_, lowest) = window.slots().next()?;
    Some(if Coverage::from_offset(lowest.offset).is_some() { 0 } else { lowest.offset })
}

/// Returns whether a window belongs to a client. The other kinds of windows have their own rules for forgetting.
fn is_client(owner: &[u8]) -> bool {
    let producer = str::from_utf8(owner).ok().and_then(ProducerId::new);
    producer.is_some_and(|producer| ProducerKind::of(&producer) == ProducerKind::Client)
}
