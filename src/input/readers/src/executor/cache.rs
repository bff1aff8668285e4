//! Maps keys to the results of the reference reader, in bounded memory.

use super::index::{Entry, Index};
use super::key::Word;
use crate::doubts::Profile;
use crate::labels::RawLabels;
use crate::record::{Record, Skip};
use crate::sink::Sink;
use hourmark_model::domain::{Outcome, RouteTemplates, Weight};
use hourmark_model::format::LabelSet;
use std::collections::BTreeMap;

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
    series: Option<Entry>,
    labels: Option<Entry>,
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
    pub labels: Vec<RawLabels<'static>>,
    /// The number that each of `labels` has in the current batch, once it has one.
    pub label_sets: Vec<Option<LabelSet>>,
    /// The indexes of `label_sets` that have a number, and the numbering to which these numbers belong.
    pub numbered_sets: Vec<u32>,
    pub numbering: Option<u64>,
    /// The number that each app and each route has in the current batch, once it has one. Many series share a name.
    pub names: Vec<Option<u32>>,
}

impl Entries {
    /// Forgets the numbers of label sets, unless they belong to this [numbering](hourmark_model::format::LabelSets::numbering).
    #[inline]
    pub fn use_numbering(&mut self, numbering: u64) {
        if self.numbering.replace(numbering) != Some(numbering) {
            self.numbered_sets.drain(..).for_each(|index| self.label_sets[index as usize] = None);
        }
    }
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
        let labels = if keys.labels.is_empty() { None } else { self.labels.guess(keys.labels) };
        Guess { series: self.series.guess(keys.series), labels }
    }

    /// Loads the memory that [`Cache::confirm`] and the output will need, and returns a meaningless number that depends on it.
    ///
    /// Safe Rust has no instruction to prefetch. But no branch depends on these loads, so the loads of consecutive calls overlap.
    #[inline(always)]
    pub fn load(&self, guess: &Guess) -> u32 {
        let Some(entry) = guess.series else { return 0 };
        let series = self.entries.series.get(entry.number as usize).map_or(0, |series| series.name_indexes[0]);
        series ^ u32::from(self.series.load(entry) ^ guess.labels.map_or(0, |labels| self.labels.load(labels)))
    }

    /// Like [`Cache::find`], but needs no hash if the guess is right.
    #[inline(always)]
    pub fn confirm(&self, keys: Keys<'_>, guess: &Guess) -> Option<(u32, u32)> {
        if let Some(series) = guess.series
            && self.series.has_key(series, keys.series)
            && self.checked >> series.profile & 1 == 1
        {
            if keys.labels.is_empty() {
                return Some((series.number, NO_LABELS));
            }
            if let Some(labels) = guess.labels
                && self.labels.has_key(labels, keys.labels)
            {
                return Some((series.number, labels.number));
            }
        }
        self.find_after_wrong_guess(keys)
    }

    #[cold]
    #[inline(never)]
    fn find_after_wrong_guess(&self, keys: Keys<'_>) -> Option<(u32, u32)> {
        self.find(keys)
    }

    /// Remembers the record of a line with these keys, if there is room.
    pub fn insert(&mut self, keys: Keys<'_>, record: &Record<'_>, templates: &RouteTemplates) {
        let Some(profile) = record.profile.map_or(Some(0), |profile| self.number(profile)) else { return };
        self.checked |= 1 << profile;
        self.overflows += usize::from(is_full(&self.series) || is_full(&self.labels));
        if !is_full(&self.series) && self.series.insert(keys.series, profile) {
            let mut series = Series::default();
            series.set(record, templates);
            series.name_indexes = match series.skip {
                None => [0, 1].map(|kind| self.name_index(kind, &series.names[kind])),
                Some(_) => [u32::MAX; 2],
            };
            self.entries.series.push(series);
        }
        if !keys.labels.is_empty() && !is_full(&self.labels) && self.labels.insert(keys.labels, 0) {
            self.entries.labels.push(record.optional.labels.to_static());
            self.entries.label_sets.push(None);
        }
    }

    /// Returns the index of a name in [`Entries::names`], and adds the name if it is new. `kind` is 0 for an app, and 1 for a route.
    fn name_index(&mut self, kind: usize, name: &str) -> u32 {
        *self.names[kind].entry(name.to_owned()).or_insert_with(|| {
            self.entries.names.push(None);
            self.entries.names.len() as u32 - 1
        })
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

/// Returns whether the memory limit is reached. Keys count twice, because the texts of a value are about as long as its key.
fn is_full(index: &Index) -> bool {
    2 * index.key_bytes() + ENTRY_BYTES * index.len() >= BYTES_MAX
}
