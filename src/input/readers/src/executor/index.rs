//! A hash table that numbers distinct keys, with linear probing.
//!
//! The compiler does not inline the search of hashbrown's table into the loop over the lines, and a call would make that loop reload all
//! its vector registers for each line.

use super::key::Word;
use std::hash::{BuildHasher, RandomState};

/// At least this many slots for each key, so that most keys are in their first slot.
const SLOTS_PER_KEY: usize = 3;

/// The slots of a new table. A power of two, like every later size.
const SLOTS_MIN: usize = 256;

/// Numbers distinct keys from 0.
pub struct Index {
    slots: Vec<Option<Entry>>,
    /// The number of keys.
    len: usize,
    /// All keys, one after the other.
    words: Vec<Word>,
    /// Random, because the requests of all clients share a cache. No result depends on them.
    seeds: [u64; 2],
}

/// A key in the index.
#[derive(Clone, Copy)]
pub struct Entry {
    pub number: u32,
    /// The place of the key in [`Index::words`], and its length.
    start: u32,
    words: u8,
    pub profile: u8,
    tag: Tag,
}

/// Some bits of a key's hash, which rule out most other keys without reading them.
type Tag = std::num::NonZeroU16;

impl Default for Index {
    fn default() -> Index {
        let state = RandomState::new();
        let seeds = [0, 1].map(|number| state.hash_one(number));
        Index { slots: vec![None; SLOTS_MIN], len: 0, words: Vec::new(), seeds }
    }
}

impl Index {
    /// Returns the number of keys.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns the size of all keys together.
    pub fn key_bytes(&self) -> usize {
        size_of_val(&self.words[..])
    }

    /// Returns the entry of a key.
    #[inline(always)]
    pub fn find(&self, key: &[Word]) -> Option<Entry> {
        // For a constant length, the compiler removes the loops over the words.
        match key.len() {
            1 => self.probe(&key[..1]),
            2 => self.probe(&key[..2]),
            4 => self.probe(&key[..4]),
            _ => self.probe(key),
        }
    }

    /// Returns the entry that probably has this key. Only two slots are read, and no branch waits for them.
    #[inline(always)]
    pub fn guess(&self, key: &[Word]) -> Option<Entry> {
        let hash = if let Some(four) = key.as_array::<4>() { self.hash(four) } else { self.hash(key) };
        let is_first = self.slot(hash).is_some_and(|entry| entry.tag == tag(hash));
        self.slot(hash.wrapping_add(u64::from(!is_first)))
    }

    /// Returns a combination of bytes from both ends of an entry's key.
    #[inline(always)]
    pub fn load(&self, entry: Entry) -> u8 {
        let byte = |word: usize, place: usize| self.words.get(word).map_or(0, |word| word[place]);
        let start = entry.start as usize;
        byte(start, 0) ^ byte((start + usize::from(entry.words)).wrapping_sub(1), size_of::<Word>() - 1)
    }

    /// Returns whether an entry has this key.
    #[inline(always)]
    pub fn has_key(&self, entry: Entry, key: &[Word]) -> bool {
        let known = self.key(entry);
        if let Some(four) = key.as_array::<4>() { is_equal(known, four) } else { is_equal(known, key) }
    }

    /// Adds a key with the next number. Returns false if the key is already known.
    pub fn insert(&mut self, key: &[Word], profile: u8) -> bool {
        if self.find(key).is_some() {
            return false;
        }
        if (self.len + 1) * SLOTS_PER_KEY > self.slots.len() {
            let larger = vec![None; 2 * self.slots.len()];
            for entry in std::mem::replace(&mut self.slots, larger).into_iter().flatten() {
                self.place(self.hash(self.key(entry)), entry);
            }
        }
        let (hash, start) = (self.hash(key), self.words.len() as u32);
        self.place(hash, Entry { number: self.len as u32, start, words: key.len() as u8, profile, tag: tag(hash) });
        self.words.extend_from_slice(key);
        self.len += 1;
        true
    }

    #[inline(always)]
    fn probe(&self, key: &[Word]) -> Option<Entry> {
        let hash = self.hash(key);
        let mut place = hash;
        // Some slots are always empty, so this ends.
        loop {
            let entry = self.slot(place)?;
            if is_equal(self.key(entry), key) {
                return Some(entry);
            }
            place = place.wrapping_add(1);
        }
    }

    fn place(&mut self, hash: u64, entry: Entry) {
        let mask = self.slots.len() - 1;
        let mut place = hash as usize & mask;
        while self.slots[place].is_some() {
            place = (place + 1) & mask;
        }
        self.slots[place] = Some(entry);
    }

    #[inline(always)]
    fn slot(&self, place: u64) -> Option<Entry> {
        self.slots[place as usize & (self.slots.len() - 1)]
    }

    #[inline(always)]
    fn key(&self, entry: Entry) -> &[Word] {
        &self.words[entry.start as usize..entry.start as usize + usize::from(entry.words)]
    }

    /// One folded multiplication for each word, as in wyhash. Whole words need none of the cases that a general hash function has.
    #[inline(always)]
    fn hash(&self, key: &[Word]) -> u64 {
        let [start, seed] = self.seeds;
        let fold = |one: u64, other: u64| {
            let product = u128::from(one) * u128::from(other);
            product as u64 ^ (product >> 64) as u64
        };
        let words = key.iter().map(|word| u128::from_le_bytes(*word));
        fold(words.fold(start, |hash, word| fold(word as u64 ^ hash, (word >> 64) as u64 ^ seed)), seed)
    }
}

/// Takes the upper bits, because the lower ones select the slot.
#[inline(always)]
fn tag(hash: u64) -> Tag {
    Tag::MIN | (hash >> 48) as u16
}

/// A loop over a few words is faster than a call of `memcmp`.
#[inline(always)]
fn is_equal(known: &[Word], key: &[Word]) -> bool {
    known.len() == key.len() && known.iter().zip(key).all(|(one, other)| one == other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn keys_keep_their_numbers_while_the_table_grows(keys in prop::collection::vec(prop::collection::vec(0u8..4, 0..7), 0..2000)) {
            let (mut index, mut numbers) = (Index::default(), BTreeMap::new());
            for key in keys {
                let key: Vec<Word> = key.into_iter().map(|byte| [byte; _]).collect();
                let known = numbers.get(&key).copied();
                prop_assert_eq!(index.find(&key).map(|entry| entry.number), known);
                prop_assert_eq!(index.insert(&key, 0), known.is_none());
                let next = numbers.len() as u32;
                numbers.entry(key).or_insert(next);
            }
            for (key, number) in &numbers {
                prop_assert_eq!(index.find(key).map(|entry| entry.number), Some(*number));
                let confirmed = index.guess(key).filter(|entry| index.has_key(*entry, key));
                prop_assert!(confirmed.is_none_or(|entry| entry.number == *number));
            }
        }
    }
}
