//! Remembers what some bytes of an export mean, because the spans of one query or one route often repeat them exactly.

use xxhash_rust::xxh3::xxh3_64;

/// An export has a few dozen kinds of spans. With more slots, preparing them would cost a small export more than they save.
const SLOTS: usize = 64;

/// The name of a span, its attributes, and its kind.
pub type Key<'a> = (&'a [u8], &'a [u8], u64);

/// A direct-mapped cache: a new key displaces the one in its slot, so keys that never repeat cost only their hash.
pub struct Memo<'a, T> {
    /// For each slot, 1 more than the position of its entry, or 0.
    slots: [u8; SLOTS],
    entries: Vec<(Key<'a>, T)>,
}

impl<T> Default for Memo<'_, T> {
    fn default() -> Self {
        Memo { slots: [0; SLOTS], entries: Vec::new() }
    }
}

impl<'a, T> Memo<'a, T> {
    /// Returns the value of a key. `compute` is called unless that is remembered.
    #[inline]
    pub fn get<E>(&mut self, key: Key<'a>, compute: impl FnOnce() -> Result<T, E>) -> Result<&T, E> {
        let (name, attributes, _) = key;
        let slot = &mut self.slots[xxh3_64(attributes).wrapping_add(name.len() as u64) as usize % SLOTS];
        let position = usize::from(*slot).checked_sub(1).unwrap_or(self.entries.len());
        match self.entries.get_mut(position) {
            Some((known, _)) if *known == key => {}
            Some(entry) => *entry = (key, compute()?),
            None => {
                self.entries.push((key, compute()?));
                *slot = self.entries.len() as u8;
            }
        }
        Ok(&self.entries[position].1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_gets_its_own_value_and_a_repeated_one_is_computed_once() {
        let texts = Vec::from_iter((0..10 * SLOTS).map(|number| number.to_string()));
        let mut memo = Memo::default();
        for (text, kind) in texts.iter().flat_map(|text| [(text, 3), (text, 4)]) {
            for key in [(&b"name"[..], text.as_bytes(), kind), (text.as_bytes(), &b"attributes"[..], kind)] {
                assert_eq!(memo.get(key, || Err(())), Err(()));
                assert_eq!(memo.get(key, || Ok::<_, ()>(key)), Ok(&key));
                assert_eq!(memo.get(key, || Err(())), Ok(&key));
            }
        }
        assert!(memo.entries.len() <= SLOTS);
    }
}
