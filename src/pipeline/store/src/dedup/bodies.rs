//! Recognises retries of requests that have no sequence number, by the hash of their body. Pure.
//!
//! Hashes have no order, so they are appended to [pages](BodyPage) as they arrive, and a flush writes only the newest pages. The pages of a
//! *generation* form one window, so they are stored, snapshotted and digested like any other window. A generation ends with its hour or
//! when it is full, and is forgotten as a whole. Its index exists only in memory.
//!
//! A request is remembered until [`REQUESTS_MIN`] newer requests have arrived, or until requests have arrived in [`HOURS`] later hours. The
//! hours of an outage therefore do not count, but no request is recognised after a day. A request is never rejected for lack of room:
//! senders would retry it forever.

use super::body_page::{Attempt, BodyPage, PAGE_REQUESTS};
use super::clock::Hours;
use super::sequence_windows::{Owner, SequenceWindow, SequenceWindows};
use crate::stored::shared_home::is_recent;
use hashbrown::HashTable;
use hourmark_model::domain::MS_PER_HOUR;
use hourmark_model::format::PARTS_MAX;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

/// The capacity of a hash table with 65,536 buckets.
pub const GENERATION_REQUESTS: usize = 57_344;
const _: () = assert!(GENERATION_REQUESTS <= u16::MAX as usize && PARTS_MAX < GENERATION_REQUESTS);

/// A collector retries for five minutes. This many requests cover five minutes at 2,000 requests a second, and take about 15 MB.
pub const REQUESTS_MIN: usize = 11 * GENERATION_REQUESTS;

/// How many hours with requests are kept. The guarantee is one hour less: a request from 10:59 can be forgotten at 13:00.
const HOURS: usize = 3;

pub type Generation = SequenceWindow<BodyPage>;

/// The remembered requests of a partition.
#[derive(Debug, Clone)]
pub struct Bodies {
    /// A generation's name is the log's clock at its start, and a number (big endian). The clock of a restored generation is 0.
    pub pages: SequenceWindows<BodyPage>,
    /// The position of each hash in its generation.
    indexes: BTreeMap<Owner, HashTable<u16>>,
    /// The hasher is random, because senders can choose their hashes. Replicas still agree, because no result depends on the order of an
    /// index.
    hasher: RandomState,
}

impl Bodies {
    pub fn new() -> Bodies {
        Bodies { pages: SequenceWindows::new(), indexes: BTreeMap::new(), hasher: RandomState::new() }
    }

    /// Returns a copy that shares the pages, and does not record changes.
    pub fn untracked(&self) -> Bodies {
        Bodies { pages: self.pages.untracked(), indexes: self.indexes.clone(), hasher: self.hasher.clone() }
    }

    /// Builds the indexes of pages that were loaded.
    pub fn index_all(&mut self) {
        for (name, generation) in self.pages.owners().clone() {
            (0..length(&generation)).for_each(|position| self.index(&name, position));
        }
    }

    /// Returns the newest record of a request, if it is still recognised in this hour.
    pub fn find(&self, hash: u64, hour: u32) -> Option<Attempt> {
        let key = self.hasher.hash_one(hash);
        self.pages.owners().values().zip(self.indexes.values()).rev().find_map(|(generation, index)| {
            let position = index.find(key, |position| hash_at(generation, *position) == Some(hash))?;
            let (page, place) = locate(generation, *position).filter(|_| is_recent(generation.seen_hour(), hour))?;
            page.attempts().nth(place)
        })
    }

    /// Remembers a request that [`Bodies::find`] does not know. If the request begins a new generation, returns the first hour that is
    /// kept.
    pub fn remember(&mut self, attempt: Attempt, clock_ms: u64, hours: Hours) -> Option<u32> {
        let hour = hours.latest;
        if let Some(name) =
            self.open_generation(|name, generation| !is_restored(name) && generation.seen_hour() == hour)
        {
            self.append(&name, attempt, attempt.offset);
            return None;
        }
        // An entry has fewer parts than a generation has requests, so an entry begins at most one generation, and its offset is a unique
        // name.
        let name = name(clock_ms.max(1), attempt.offset);
        self.pages.admit(&name, hour);
        self.append(&name, attempt, attempt.offset);
        Some(self.forget_old(hours.reached))
    }

    /// Renames the generations that began later than the log's clock, after the entry at `offset` has set that clock back. The generations
    /// keep their order.
    pub fn correct_names(&mut self, clock_ms: u64, offset: u64) {
        let clock_ms = clock_ms.max(1);
        for (old, generation) in self.pages.owners().clone() {
            if began_ms(&old) <= clock_ms {
                continue;
            }
            let new = name(clock_ms, old.last_chunk().copied().map_or(0, u64::from_be_bytes));
            self.pages.evict(&old);
            self.pages.admit(&new, generation.seen_hour());
            for (number, page) in generation.slots() {
                self.pages.insert(&new, number, page.clone(), offset);
            }
            let index = self.indexes.remove(&old).unwrap_or_default();
            self.indexes.insert(new, index);
        }
    }

    /// Adds a request from a backup, dated `hour`, and replaces any earlier record of its hash. `offset` is the offset of the restore step.
    pub fn restore(&mut self, attempt: Attempt, hour: u32, offset: u64) {
        let name = self.open_generation(|_, _| true).unwrap_or_else(|| {
            let name = name(0, self.indexes.len() as u64);
            self.pages.admit(&name, hour);
            name
        });
        self.pages.see(&name, hour);
        self.append(&name, attempt, offset);
    }

    /// Returns the age up to which no request has been forgotten. This age falls below the time limit only once the table is full.
    pub fn horizon(&self, clock_ms: u64) -> Duration {
        let guaranteed_ms = (HOURS as u64 - 1) * MS_PER_HOUR;
        let filled_ms = self.oldest_needed().map_or(u64::MAX, |name| clock_ms.saturating_sub(began_ms(name)));
        Duration::from_millis(guaranteed_ms.min(filled_ms))
    }

    fn open_generation(&self, fits: impl Fn(&Owner, &Generation) -> bool) -> Option<Owner> {
        let (name, generation) = self.pages.owners().last_key_value()?;
        (length(generation) < GENERATION_REQUESTS && fits(name, generation)).then(|| name.clone())
    }

    fn append(&mut self, name: &Owner, attempt: Attempt, offset: u64) {
        let generation = self.pages.window(name).expect("the generation has begun");
        let position = length(generation);
        let number = (position / PAGE_REQUESTS) as u64;
        let page = generation.get(number).unwrap_or(&BodyPage::default()).with(attempt);
        if page.len() > 1 {
            self.pages.remove(name, number, offset);
        }
        self.pages.insert(name, number, page, offset);
        self.index(name, position);
    }

    fn index(&mut self, name: &Owner, position: usize) {
        let generation = self.pages.window(name).expect("the generation has begun");
        let hash = |position: &u16| hash_at(generation, *position).unwrap_or_default();
        let key = |position: &u16| self.hasher.hash_one(hash(position));
        let position = position as u16;
        let index = self.indexes.entry(name.clone()).or_default();
        index.entry(key(&position), |other| hash(other) == hash(&position), key).insert(position);
    }

    /// Forgets old generations, and returns the first hour that is kept. `hour` is an hour that has certainly been reached.
    fn forget_old(&mut self, hour: u32) -> u32 {
        let hours: BTreeSet<u32> = self.live().map(|(_, generation)| generation.seen_hour()).collect();
        // A wrong clock can date requests in many different hours, so the time must really have passed too.
        let first_hour = hours.into_iter().nth_back(HOURS - 1).unwrap_or(0).min(hour.saturating_sub(HOURS as u32 - 1));
        let oldest_needed = self.oldest_needed().cloned().unwrap_or_default();
        for (name, generation) in self.pages.owners().clone() {
            if name < oldest_needed || generation.seen_hour() < first_hour || !is_recent(generation.seen_hour(), hour) {
                self.pages.evict(&name);
                self.indexes.remove(&name);
            }
        }
        first_hour
    }

    /// Returns the oldest generation that is needed to keep the newest [`REQUESTS_MIN`] requests, or `None` if there are fewer requests.
    fn oldest_needed(&self) -> Option<&Owner> {
        let mut count = 0;
        self.live().rev().find_map(|(name, generation)| {
            count += length(generation);
            (count >= REQUESTS_MIN).then_some(name)
        })
    }

    /// Returns the generations that were not restored. Restored requests are not ordered by age, so they must not displace each other.
    fn live(&self) -> impl DoubleEndedIterator<Item = (&Owner, &Generation)> {
        self.pages
            .owners()
            .iter()
            .filter(|(name, _)| !is_restored(name))
            .map(|(name, generation)| (name, &**generation))
    }
}

fn name(began_ms: u64, number: u64) -> Owner {
    [began_ms.to_be_bytes(), number.to_be_bytes()].as_flattened().into()
}

fn began_ms(name: &[u8]) -> u64 {
    name.first_chunk().copied().map_or(0, u64::from_be_bytes)
}

fn is_restored(name: &[u8]) -> bool {
    began_ms(name) == 0
}

/// Returns the number of requests in a generation. Only its last page can be partly filled.
fn length(generation: &Generation) -> usize {
    generation.slots().next_back().map_or(0, |(_, last)| (generation.count() as usize - 1) * PAGE_REQUESTS + last.len())
}

fn locate(generation: &Generation, position: u16) -> Option<(&BodyPage, usize)> {
    let place = usize::from(position) % PAGE_REQUESTS;
    let page = generation.get((usize::from(position) / PAGE_REQUESTS) as u64)?;
    (place < page.len()).then_some((page, place))
}

fn hash_at(generation: &Generation, position: u16) -> Option<u64> {
    locate(generation, position).map(|(page, place)| page.hash(place))
}
