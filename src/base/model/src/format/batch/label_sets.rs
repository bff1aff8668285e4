//! Numbers for the labels of a batch. Most events have the same labels as many others, so an event refers to its whole set by one number.

use super::names::Names;
use crate::domain::{EVENT_LABELS_MAX, Label, LabelName};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

/// Separates a name from its value. It occurs in no name.
const SEPARATOR: char = ':';

/// Texts beyond this many bytes are not remembered. If there are so many different ones, they hardly repeat.
const TEXTS_BYTES_MAX: usize = 1 << 20;

/// Sets that take more than this many bytes are not kept for the next batch. Encoding a batch takes time for each set that is kept.
const KEPT_BYTES_MAX: usize = 2 << 20;

/// The number of a set of labels within one batch or builder, from 1. The default is the empty set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LabelSet(pub(super) u32);

/// Numbers the distinct sets of labels.
#[derive(Default)]
pub struct LabelSets {
    /// Each is a name, [`SEPARATOR`] and a value.
    labels: Names,
    /// Each is the numbers of its labels, in four bytes each.
    sets: Names,
    /// Sets as a format writes them.
    texts: Names,
    /// The set of each of `texts`.
    text_sets: Vec<LabelSet>,
    /// See [`LabelSets::numbering`].
    numbering: Option<u64>,
    /// See [`LabelSets::forget_with_batch`].
    ends_with_batch: bool,
    /// Scratch memory for one of `labels`.
    label: Vec<u8>,
    /// Scratch memory for one of `sets`.
    set: Vec<u8>,
}

/// The labels that each [`LabelSet`] of a batch stands for.
#[derive(Debug, Default)]
pub struct LabelTable<'a> {
    /// Valid names and values, which may repeat.
    pub(super) labels: Vec<(&'a str, &'a str)>,
    /// Indexes into `labels`, set after set.
    pub(super) members: Vec<u32>,
    /// Where each set ends in `members`.
    pub(super) ends: Vec<usize>,
}

impl LabelSet {
    /// The set of an event without labels.
    pub const EMPTY: LabelSet = LabelSet(0);

    /// Returns its index among the sets of its table; `None` for the empty set.
    #[inline]
    pub fn index(self) -> Option<usize> {
        (self.0 as usize).checked_sub(1)
    }
}

impl LabelSets {
    /// Returns the number of the set with these names and values, which are [normalized](Label::normalize).
    ///
    /// If a name repeats, its last value counts. Of too many labels, the standard ones and then the first ones by name are kept.
    pub fn number<'l>(&mut self, labels: impl IntoIterator<Item = (&'l str, &'l str)>) -> LabelSet {
        let mut labels: Vec<_> = labels.into_iter().filter_map(|(name, value)| Label::normalize(name, value)).collect();
        labels.reverse();
        labels.sort_by(|one, other| one.0.cmp(&other.0));
        labels.dedup_by(|later, earlier| later.0 == earlier.0);
        if labels.len() > EVENT_LABELS_MAX {
            labels.sort_by_key(|(name, _)| !LabelName::STANDARD.contains(&name.as_ref()));
            labels.truncate(EVENT_LABELS_MAX);
            labels.sort_unstable();
        }
        self.set.clear();
        for (name, value) in labels {
            self.label.clear();
            self.label.extend_from_slice(name.as_bytes());
            self.label.push(SEPARATOR as u8);
            self.label.extend_from_slice(value.as_bytes());
            self.set.extend_from_slice(&self.labels.number(&self.label).to_le_bytes());
        }
        if self.set.is_empty() { LabelSet::EMPTY } else { LabelSet(self.sets.number(&self.set) + 1) }
    }

    /// Returns the set that a format writes as `text`, such as a JSON object. `parse` is called only if the text is new.
    #[inline]
    pub fn number_of_text(&mut self, text: &[u8], parse: impl FnOnce(&mut LabelSets) -> LabelSet) -> LabelSet {
        if let Some(known) = self.known_text(text) {
            return known;
        }
        let set = parse(self);
        if self.texts.total_bytes() < TEXTS_BYTES_MAX {
            self.texts.number(text);
            self.text_sets.push(set);
        }
        set
    }

    /// Returns the set that [`LabelSets::number_of_text`] remembers for `text`.
    #[inline]
    pub fn known_text(&self, text: &[u8]) -> Option<LabelSet> {
        self.texts.find(text).map(|known| self.text_sets[known as usize])
    }

    /// Returns the value of the label `environment` in a set.
    pub fn environment(&self, set: LabelSet) -> Option<&str> {
        let (numbers, _) = self.sets.name(set.0.checked_sub(1)?).as_chunks::<4>();
        numbers.iter().find_map(|number| {
            let label = self.labels.name(u32::from_le_bytes(*number));
            let value = label.strip_prefix(LabelName::ENVIRONMENT.as_bytes())?.strip_prefix(&[SEPARATOR as u8])?;
            str::from_utf8(value).ok()
        })
    }

    /// Identifies the numbers of its sets within this process. A number that was returned under one numbering stays valid under it.
    #[inline]
    pub fn numbering(&mut self) -> u64 {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        *self.numbering.get_or_insert_with(|| NEXT.fetch_add(1, Ordering::Relaxed))
    }

    /// Keeps the sets from outliving the current batch, so that the next batch parses their texts again.
    pub fn forget_with_batch(&mut self) {
        self.ends_with_batch = true;
    }

    /// Returns whether the next batch may use these sets too.
    pub(super) fn can_be_kept(&self) -> bool {
        // With no room for further texts, the sets that are now in use might never be remembered.
        let has_room = self.texts.total_bytes() < TEXTS_BYTES_MAX;
        has_room && self.labels.total_bytes() + self.sets.total_bytes() < KEPT_BYTES_MAX && !self.ends_with_batch
    }

    /// Returns what the sets so far stand for.
    pub fn table(&self) -> LabelTable<'_> {
        let mut table = LabelTable::default();
        for label in self.labels.iter() {
            let parts = str::from_utf8(label).ok().and_then(|label| label.split_once(SEPARATOR));
            table.labels.push(parts.expect("it was joined from two texts"));
        }
        for set in self.sets.iter() {
            table.members.extend(set.as_chunks().0.iter().map(|number| u32::from_le_bytes(*number)));
            table.ends.push(table.members.len());
        }
        table
    }

    /// Returns the bytes of memory that are allocated.
    pub(super) fn memory_bytes(&self) -> usize {
        self.labels.memory_bytes()
            + self.sets.memory_bytes()
            + self.texts.memory_bytes()
            + self.text_sets.capacity() * size_of::<LabelSet>()
    }

    /// Forgets all sets, but keeps the memory.
    pub(super) fn clear(&mut self) {
        self.labels.clear();
        self.sets.clear();
        self.texts.clear();
        self.text_sets.clear();
        self.numbering = None;
        self.ends_with_batch = false;
    }
}

impl<'a> LabelTable<'a> {
    /// Returns the names and values that the sets consist of.
    pub fn labels(&self) -> &[(&'a str, &'a str)] {
        &self.labels
    }

    /// Returns the labels of a set as indexes into [`LabelTable::labels`], ascending by name. No name repeats.
    #[inline]
    pub fn members(&self, set: LabelSet) -> &[u32] {
        &self.members[self.places(set)]
    }

    /// Returns where the labels of a set are among [those of all sets](LabelTable::member_count).
    #[inline]
    pub fn places(&self, set: LabelSet) -> Range<usize> {
        match set.index() {
            None => 0..0,
            Some(0) => 0..self.ends[0],
            Some(index) => self.ends[index - 1]..self.ends[index],
        }
    }

    /// Returns the number of sets, without the empty one.
    pub fn set_count(&self) -> usize {
        self.ends.len()
    }

    /// Returns the sum of the sizes of all sets.
    pub fn member_count(&self) -> usize {
        self.members.len()
    }

    /// Returns whether one of the labels is an `environment`.
    pub fn has_environments(&self) -> bool {
        self.labels.iter().any(|(name, _)| *name == LabelName::ENVIRONMENT)
    }

    /// Returns the value of the label `environment` in a set.
    pub fn environment(&self, set: LabelSet) -> Option<&'a str> {
        self.of(set).find(|(name, _)| *name == LabelName::ENVIRONMENT).map(|(_, value)| value)
    }

    /// Returns the names and values of a set, ascending by name.
    pub fn of(&self, set: LabelSet) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.members(set).iter().map(|label| self.labels[*label as usize])
    }
}
