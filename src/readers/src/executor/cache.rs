//! Maps keys to the results of the reference reader, in bounded memory.

use super::key::Word;
use crate::doubts::Profile;
use crate::labels::RawLabels;
use crate::record::{Record, Skip};
use crate::sink::Sink;
use hashbrown::HashTable;
use hourmark_model::domain::{Outcome, RouteTemplates, Weight};
use hourmark_model::format::LabelSet;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

/// The memory limit for the series, and separately for the labels. It allows about 75,000 of each.
const BYTES_MAX: usize = 16 << 20;

/// The memory of an entry apart from its texts.
const ENTRY_BYTES: usize = 128;

/// A full cache is emptied after this many further misses, to make room for the keys that are now in use.
const OVERFLOWS_MAX: usize = 1 << 17;

/// With more keys, the entries no longer fit into the processor's own caches.
const SMALL_KEYS_MAX: usize = 2048;

/// The index of the labels of a line that has none.
pub const NO_LABELS: u32 = u32::MAX;

/// The keys of a line.
#[derive(Clone, Copy)]
pub struct Keys<'a> {
    pub series: &'a [Word],
    /// Empty for a line without labels.
    pub labels: &'a [Word],
}

/// The entries that the keys of a line probably have.
#[derive(Clone, Copy)]
pub struct Guess {
    series: Entry,
    labels: Entry,
}

/// The cache of one executor.
#[derive(Default)]
pub struct Cache {
    pub entries: Entries,
    series: Index,
    labels: Index,
    /// The index of each app and route in [`Entries::names`].
    names: [BTreeMap<String, u32>; 2],
    /// The known profiles, numbered from 1.
    profiles: Vec<Profile>,
    /// A bit for each profile that the reference reader has seen in this text. The first line of a profile raises its warnings.
    checked: u64,
    overflows: usize,
}

/// The cached values.
#[derive(Default)]
pub struct Entries {
    pub series: Vec<Series>,
    pub labels: Vec<(RawLabels<'static>, Option<LabelSet>)>,
    /// The number that each app and each route has in the current batch, once it has one. Many series share a name.
    pub names: Vec<Option<u32>>,
}

/// What events have in common apart from their labels.
#[derive(Default)]
pub struct Series {
    /// The app and the route. They are seldom read, so they are kept out of the processor's cache.
    names: Box<[String; 2]>,
    skip: Option<Skip>,
    /// How the requests ended.
    pub outcome: Outcome,
    /// How many requests an event stands for.
    pub weight: Weight,
    /// The numbers that the receiver of the events has looked up for the app and the route.
    pub numbers: Option<[u32; 2]>,
    /// The indexes of the app and the route in [`Entries::names`]. Both are out of range if the lines of this series are skipped.
    pub(super) name_indexes: [u32; 2],
}

/// Numbers distinct keys from 0.
struct Index {
    table: HashTable<Entry>,
    words: Vec<Word>,
    /// Random, because the requests of all clients share a cache. No result depends on them.
    seeds: [u64; 2],
}

#[derive(Clone, Copy, Default)]
struct Entry {
    number: u32,
    start: u32,
    words: u8,
    profile: u8,
}

impl Cache {
    /// Prepares for another text. Earlier indexes become invalid.
    pub fn begin(&mut self) {
        if self.overflows > OVERFLOWS_MAX {
            *self = Cache::default();
        }
        self.checked = 1;
    }

    /// Returns the indexes of the series and of the labels.
    #[inline(always)]
    pub fn find(&self, keys: Keys<'_>) -> Option<(u32, u32)> {
        let series = self.series.find(keys.series).filter(|entry| self.checked >> entry.profile & 1 == 1)?;
        let labels = if keys.labels.is_empty() { NO_LABELS } else { self.labels.find(keys.labels)?.number };
        Some((series.number, labels))
    }

    /// Returns whether a lookup would mostly wait for memory.
    pub fn is_large(&self) -> bool {
        self.entries.series.len() + self.entries.labels.len() > SMALL_KEYS_MAX
    }

    /// Returns the entries that probably have these keys. Only the hash table is read, and no branch waits for an entry.
    #[inline(always)]
    pub fn guess(&self, keys: Keys<'_>) -> Guess {
        let labels = if keys.labels.is_empty() { Entry::default() } else { self.labels.guess(keys.labels) };
        Guess { series: self.series.guess(keys.series), labels }
    }

    /// Loads the memory that [`Cache::confirm`] and the output will need, and returns a meaningless number that depends on it.
    ///
    /// Safe Rust has no instruction to prefetch. But no branch depends on these loads, so the loads of consecutive calls overlap.
    #[inline(always)]
    pub fn load(&self, guess: Guess) -> u32 {
        let series = self.entries.series.get(guess.series.number as usize).map_or(0, |series| series.name_indexes[0]);
        series ^ u32::from(self.series.load(guess.series) ^ self.labels.load(guess.labels))
    }

    /// Like [`Cache::find`], but needs no hash if the guess is right.
    #[inline(always)]
    pub fn confirm(&self, keys: Keys<'_>, Guess { series, labels }: Guess) -> Option<(u32, u32)> {
        let is_right = is_equal(series.key(&self.series.words), keys.series)
            && is_equal(labels.key(&self.labels.words), keys.labels)
            && self.checked >> series.profile & 1 == 1;
        if is_right && !keys.series.is_empty() {
            return Some((series.number, if keys.labels.is_empty() { NO_LABELS } else { labels.number }));
        }
        std::hint::cold_path();
        self.find(keys)
    }

    /// Remembers the record of a line with these keys, if there is room.
    pub fn insert(&mut self, keys: Keys<'_>, record: &Record<'_>, templates: &RouteTemplates) {
        let Some(profile) = record.profile.map_or(Some(0), |profile| self.number(profile)) else { return };
        self.checked |= 1 << profile;
        self.overflows += usize::from(self.series.is_full() || self.labels.is_full());
        if self.series.insert(keys.series, profile) {
            let mut series = Series::default();
            series.set(record, templates);
            series.name_indexes = match series.skip {
                None => [0, 1].map(|kind| self.name_index(kind, &series.names[kind])),
                Some(_) => [u32::MAX; 2],
            };
            self.entries.series.push(series);
        }
        if !keys.labels.is_empty() && self.labels.insert(keys.labels, 0) {
            self.entries.labels.push((record.optional.labels.to_static(), None));
        }
    }

    /// Returns the index of a name in [`Entries::names`], and adds the name if it is new. `kind` is 0 for an app, and 1 for a route.
    fn name_index(&mut self, kind: usize, name: &str) -> u32 {
        if let Some(index) = self.names[kind].get(name) {
            return *index;
        }
        let index = self.entries.names.len() as u32;
        self.entries.names.push(None);
        self.names[kind].insert(name.to_owned(), index);
        index
    }

    fn number(&mut self, profile: &Profile) -> Option<u8> {
        if self.profiles.len() < 63 && !self.profiles.contains(profile) {
            self.profiles.push(profile.clone());
        }
        self.profiles.iter().position(|known| known == profile).map(|index| index as u8 + 1)
    }
}

impl Series {
    /// Returns the app.
    pub fn app(&self) -> &str {
        &self.names[0]
    }

    /// Returns the name of the route, which may be empty.
    pub fn route(&self) -> &str {
        &self.names[1]
    }

    pub(crate) fn set(&mut self, record: &Record<'_>, templates: &RouteTemplates) {
        self.numbers = None;
        self.skip = record.event.err();
        let Ok(event) = &record.event else { return };
        let [app, route] = &mut *self.names;
        event.app_id.clone_into(app);
        templates.write_name(record.optional.route_kind, event.details.method, event.details.route, route);
        self.outcome = event.details.outcome;
        self.weight = event.details.weight;
    }

    /// Returns the series if its lines are events. Otherwise returns `None`, and reports a left-out line to the sink.
    #[inline(always)]
    pub(crate) fn unless_skipped(&mut self, sink: &mut Sink<'_>) -> Option<&mut Series> {
        let Some(skip) = self.skip else { return Some(self) };
        if let Skip::LeftOut(kind) = skip {
            sink.leave_out(kind);
        }
        None
    }
}

impl Default for Index {
    fn default() -> Index {
        let state = RandomState::new();
        Index { table: HashTable::new(), words: Vec::new(), seeds: [0, 1].map(|number| state.hash_one(number)) }
    }
}

impl Index {
    #[inline(always)]
    fn find(&self, key: &[Word]) -> Option<&Entry> {
        // For a constant length, the compiler removes the loops.
        match key.len() {
            1 => self.probe(&key[..1]),
            2 => self.probe(&key[..2]),
            4 => self.probe(&key[..4]),
            _ => self.probe(key),
        }
    }

    /// Returns the first entry that may have this key, or else an entry with an empty key.
    #[inline(always)]
    fn guess(&self, key: &[Word]) -> Entry {
        let hash = if let Some(four) = key.as_array::<4>() { hash(four, self.seeds) } else { hash(key, self.seeds) };
        self.table.find(hash, |_| true).copied().unwrap_or_default()
    }

    /// Returns a combination of bytes from both ends of an entry's key.
    #[inline(always)]
    fn load(&self, entry: Entry) -> u8 {
        let key = entry.key(&self.words).as_flattened();
        key.first().zip(key.last()).map_or(0, |(first, last)| first ^ last)
    }

    #[inline(always)]
    fn probe(&self, key: &[Word]) -> Option<&Entry> {
        self.table.find(hash(key, self.seeds), |entry| is_equal(entry.key(&self.words), key))
    }

    /// Adds a key with the next number. Returns false if the key is already known, or the index is full.
    fn insert(&mut self, key: &[Word], profile: u8) -> bool {
        if self.is_full() || self.find(key).is_some() {
            return false;
        }
        let Index { table, words, seeds } = self;
        let entry = Entry { number: table.len() as u32, start: words.len() as u32, words: key.len() as u8, profile };
        words.extend_from_slice(key);
        table.insert_unique(hash(key, *seeds), entry, |entry| hash(entry.key(words), *seeds));
        true
    }

    /// Returns whether the memory limit is reached. Keys count twice, because the texts of a value are about as long as its key.
    fn is_full(&self) -> bool {
        2 * size_of_val(&self.words[..]) + ENTRY_BYTES * self.table.len() >= BYTES_MAX
    }
}

impl Entry {
    #[inline(always)]
    fn key<'a>(&self, words: &'a [Word]) -> &'a [Word] {
        &words[self.start as usize..self.start as usize + usize::from(self.words)]
    }
}

/// A loop over a few words is faster than a call of `memcmp`.
#[inline(always)]
fn is_equal(known: &[Word], key: &[Word]) -> bool {
    known.len() == key.len() && known.iter().zip(key).all(|(one, other)| one == other)
}

/// One folded multiplication for each word, as in wyhash. Whole words need none of the cases that a general hash function has.
#[inline(always)]
fn hash(key: &[Word], [start, seed]: [u64; 2]) -> u64 {
    let fold = |one: u64, other: u64| {
        let product = u128::from(one) * u128::from(other);
        product as u64 ^ (product >> 64) as u64
    };
    let words = key.iter().map(|word| u128::from_le_bytes(*word));
    fold(words.fold(start, |hash, word| fold(word as u64 ^ hash, (word >> 64) as u64 ^ seed)), seed)
}
