//! Maps keys to what the reference reader made of them, in bounded memory.

use super::key::{Key, Word};
use crate::doubts::Profile;
use crate::labels::RawLabels;
use crate::record::{Record, Skip};
use crate::sink::Sink;
use hashbrown::HashTable;
use hourmark_model::domain::{Outcome, RouteTemplates, Weight};
use hourmark_model::format::LabelSet;
use std::hash::{BuildHasher, RandomState};

/// The limit for the series, and the same for the labels: about 75,000 of each.
const BYTES_MAX: usize = 16 << 20;

/// The memory of an entry apart from its texts.
const ENTRY_BYTES: usize = 128;

/// A full cache is emptied after so many further misses. That makes room for the keys that are current.
const OVERFLOWS_MAX: usize = 1 << 17;

/// The index of the labels of a line that has none.
pub const NO_LABELS: u32 = u32::MAX;

/// The cache of one executor.
#[derive(Default)]
pub struct Cache {
    pub entries: Entries,
    series: Index,
    labels: Index,
    /// They are numbered from 1.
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
    /// What the receiver of the events has looked up by the names.
    pub numbers: Option<[u32; 2]>,
}

/// Numbers distinct keys from 0.
struct Index {
    table: HashTable<Entry>,
    words: Vec<Word>,
    /// Random, because the requests of all clients share a cache. No result depends on them.
    seeds: [u64; 2],
}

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
    pub fn find(&self, key: &Key, label_key: &Key) -> Option<(u32, u32)> {
        let series = self.series.find(key.words()).filter(|entry| self.checked >> entry.profile & 1 == 1)?;
        let labels = if label_key.words().is_empty() { NO_LABELS } else { self.labels.find(label_key.words())?.number };
        Some((series.number, labels))
    }

    /// Remembers the record of a line with these keys, if there is room.
    pub fn insert(&mut self, key: &Key, label_key: &Key, record: &Record<'_>, templates: &RouteTemplates) {
        let Some(profile) = record.profile.map_or(Some(0), |profile| self.number(profile)) else { return };
        self.checked |= 1 << profile;
        self.overflows += usize::from(self.series.is_full() || self.labels.is_full());
        if self.series.insert(key.words(), profile) {
            let mut series = Series::default();
            series.set(record, templates);
            self.entries.series.push(series);
        }
        if !label_key.words().is_empty() && self.labels.insert(label_key.words(), 0) {
            self.entries.labels.push((record.optional.labels.to_static(), None));
        }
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

    /// Returns itself if its lines are events, and tells the sink of a line that is left out.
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
            _ => self.probe(key),
        }
    }

    #[inline(always)]
    fn probe(&self, key: &[Word]) -> Option<&Entry> {
        // A loop over a few words is faster than a call of `memcmp`.
        let is_equal =
            |known: &[Word]| known.len() == key.len() && known.iter().zip(key).all(|(one, other)| one == other);
        self.table.find(hash(key, self.seeds), |entry| is_equal(entry.key(&self.words)))
    }

    /// Returns whether the key has got the next number.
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

    /// The texts of a value are about as long as its key.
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
